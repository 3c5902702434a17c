//go:build linux

package relay

import (
	"bytes"
	"crypto/rand"
	"io"
	"net"
	"testing"
	"time"
)

// dialEcho starts a line to a server that returns its input, and connects to it.
func dialEcho(t *testing.T, l *Line) *net.TCPConn {
	t.Helper()
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Close() })
	go func() {
		if c, err := server.Accept(); err == nil {
			_, _ = io.Copy(c, c)
			_ = c.Close()
		}
	}()
	l.Target = server.Addr().String()
	if err := l.Listen("127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Close)
	c, err := net.Dial("tcp", l.Address())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if err := c.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	return c.(*net.TCPConn)
}

func roundTrip(t *testing.T, c net.Conn, text string) time.Duration {
	t.Helper()
	began := time.Now()
	if _, err := c.Write([]byte(text)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(c, make([]byte, len(text))); err != nil {
		t.Fatal(err)
	}
	return time.Since(began)
}

func TestLineIsNeverEarly(t *testing.T) {
	const delay = time.Millisecond
	c := dialEcho(t, &Line{Delay: delay})
	for range 50 {
		if took := roundTrip(t, c, "x"); took < 2*delay {
			t.Fatalf("a round trip took %v, want at least %v", took, 2*delay)
		}
	}
}

func TestLineKeepsBytesInFlight(t *testing.T) {
	const delay, chunks = 100 * time.Millisecond, 128
	c, sent := dialEcho(t, &Line{Delay: delay}), make([]byte, chunks*chunkBytes)
	_, _ = rand.Read(sent) // It never fails.
	began := time.Now()
	go func() {
		_, _ = c.Write(sent) // The comparison shows a failure.
		_ = c.CloseWrite()
	}()
	got, err := io.ReadAll(c)
	if err != nil || !bytes.Equal(got, sent) {
		t.Fatalf("got %d bytes and the error %v, want the %d that were sent", len(got), err, len(sent))
	}
	if took := time.Since(began); took >= chunks*delay {
		t.Errorf("the bytes took %v, as if each chunk had waited for the one before", took)
	}
}

func TestLineSelectsConnections(t *testing.T) {
	for first, want := range map[string]int64{"a fetcher": 1, "a coordinator": 0} {
		t.Run(first, func(t *testing.T) {
			l := &Line{Delay: time.Millisecond, Only: "fetcher"}
			if roundTrip(t, dialEcho(t, l), first); l.Delayed() != want {
				t.Errorf("%d connections were delayed, want %d", l.Delayed(), want)
			}
		})
	}
}

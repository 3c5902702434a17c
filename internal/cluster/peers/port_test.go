package peers

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const hellosMax = 1000

const rawEcho = "POST /echo HTTP/1.1\r\nHost: peer\r\nConnection: close\r\nContent-Length: 3\r\n\r\n\"x\""

func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// rawConfig returns a configuration for calls that does not verify the other side.
func rawConfig(secret []byte) *tls.Config {
	c := must(tlsConfig(secret))
	c.NextProtos, c.VerifyConnection = []string{callProtocol}, nil
	return c
}

// sendRaw sends text to p, and returns what arrives until p closes the connection. A nil config disables TLS.
func sendRaw(t *testing.T, p *Port, config *tls.Config, text string) string {
	t.Helper()
	nc := must(net.Dial("tcp", p.Addr().String()))
	defer nc.Close()
	if config != nil {
		nc = tls.Client(nc, config)
	}
	_ = nc.SetDeadline(time.Now().Add(helloMax / 2))
	_, _ = io.WriteString(nc, text)
	got, err := io.ReadAll(nc)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the connection remained open")
	}
	return string(got)
}

func TestOnlyBrokersOfTheClusterMayCall(t *testing.T) {
	p, other := openPort(t, testSecret), []byte("another secret")
	runs := handleEcho(echo, p.Mux())
	p.Mux().HandleStream(echoStream)
	wantNotSent(t, call(t.Context(), echo, openPort(t, other), p.Addr().String(), "x"), errUnknownPeer.Error())
	anonymous, stream := rawConfig(testSecret), rawConfig(other)
	anonymous.Certificates, stream.NextProtos = nil, []string{streamProtocol}
	for name, config := range map[string]*tls.Config{"another secret": rawConfig(other), "no certificate": anonymous, "plain HTTP": nil} {
		if got := sendRaw(t, p, config, rawEcho); got != "" || runs.Load() != 0 {
			t.Errorf("%s: got %q after %d runs", name, got, runs.Load())
		}
	}
	if got := sendRaw(t, p, stream, "\x00\x01x"); got != "" {
		t.Errorf("a stream with another secret got %q", got)
	}
	if got := sendRaw(t, p, rawConfig(testSecret), rawEcho); !strings.HasSuffix(got, `"x"`) {
		t.Errorf("the right secret got %q", got)
	}
}

func TestIncompleteRequests(t *testing.T) {
	p, quick := openPort(t, testSecret), echo
	quick.Timeout = 200 * time.Millisecond
	runs := handleEcho(quick, p.Mux())
	head, _, _ := strings.Cut(rawEcho, "Content-Length")
	for _, request := range []string{rawEcho[:len(rawEcho)-1], head + "Transfer-Encoding: chunked\r\n\r\n3\r\n\"x\"\r\n0\r\n\r\n"} {
		if got := sendRaw(t, p, rawConfig(testSecret), request); !strings.HasPrefix(got, "HTTP/1.1 503") || runs.Load() != 0 {
			t.Errorf("%q: got %q after %d runs", request, got, runs.Load())
		}
	}
}

func TestConnectionLimits(t *testing.T) {
	a, b := openPort(t, testSecret), openPort(t, testSecret)
	ctx, to := t.Context(), b.Addr().String()
	handleEcho(echo, b.Mux())
	b.Mux().HandleStream(echoStream)
	fill := func(s slots, n int) {
		for range n {
			s <- struct{}{} // blocks if a slot has leaked
		}
	}
	wantOK(t, must(a.Stream(ctx, to, nil)).Close())
	fill(b.streams, streamsMax)
	if _, err := a.Stream(ctx, to, nil); !errors.Is(err, errNoStream) {
		t.Errorf("a stream above the limit: %v", err)
	}
	wantOK(t, call(ctx, echo, a, to, "x"))
	sendRaw(t, b, rawConfig(testSecret), rawEcho)
	fill(b.callConns, callConnsMax-1)
	if got := sendRaw(t, b, rawConfig(testSecret), rawEcho); got != "" {
		t.Errorf("a connection above the limit got %q", got)
	}
	fill(b.hellos, hellosMax)
	sendRaw(t, b, nil, "")
	wantOK(t, call(ctx, echo, a, to, "x")) // on the established connection
}

func TestPanicFailsOnlyTheCall(t *testing.T) {
	p := openPort(t, testSecret)
	echo.Handle(p.Mux(), func(context.Context, *string) (*string, error) { panic("on purpose") })
	wantUnknown(t, call(t.Context(), echo, p, p.Addr().String(), "x"), "on purpose")
	wantUnknown(t, call(t.Context(), echo, p.Mux(), "", "x"), "on purpose")
}

// fakePeer calls f for each request, with the number of its connection. It returns its address.
func fakePeer(t *testing.T, config *tls.Config, f func(number int, nc net.Conn)) string {
	l := tls.NewListener(listen(t), config)
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for number := 0; ; number++ {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer nc.Close()
				for r := bufio.NewReader(nc); ; f(number, nc) {
					req, err := http.ReadRequest(r)
					if err != nil {
						return
					}
					_ = req.Body.Close()
				}
			}()
		}
	}()
	return l.Addr().String()
}

func respondEcho(nc net.Conn) {
	_, _ = io.WriteString(nc, "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\n\"x\"")
}

func TestOlderBrokerGetsNoCall(t *testing.T) {
	to := fakePeer(t, must(tlsConfig(testSecret)), func(_ int, nc net.Conn) { respondEcho(nc) })
	wantNotSent(t, call(t.Context(), echo, openPort(t, testSecret), to, "x"), "older version")
}

// net/http would repeat an idempotent request in this case, and the repetition would succeed.
func TestCallIsNotResent(t *testing.T) {
	var requests atomic.Int64
	to := fakePeer(t, rawConfig(testSecret), func(_ int, nc net.Conn) {
		if requests.Add(1) == 2 {
			_ = nc.Close()
		}
		respondEcho(nc)
	})
	p := openPort(t, testSecret)
	wantOK(t, call(t.Context(), echo, p, to, "x"))
	wantUnknown(t, call(t.Context(), echo, p, to, "x"), "")
	wantOK(t, call(t.Context(), echo, p, to, "x"))
}

// TestDeadConnectionsFailOneCall fills a pool with connections that then go silent, while new connections work.
func TestDeadConnectionsFailOneCall(t *testing.T) {
	const conns = 8 // All handshakes must finish within dialMax, also under the race detector.
	var dead atomic.Bool
	var arrived sync.WaitGroup
	arrived.Add(conns)
	to := fakePeer(t, rawConfig(testSecret), func(number int, nc net.Conn) {
		if !dead.Load() {
			arrived.Done()
			arrived.Wait()
		} else if number < conns {
			return
		}
		respondEcho(nc)
	})
	p, quick := openPort(t, testSecret), echo
	var calls []<-chan error
	for range conns {
		calls = append(calls, start(t.Context(), echo, p, to))
	}
	for _, done := range calls {
		wantOK(t, <-done)
	}
	dead.Store(true)
	quick.Timeout = 300 * time.Millisecond
	wantUnknown(t, call(t.Context(), quick, p, to, "x"), "deadline")
	wantOK(t, call(t.Context(), echo, p, to, "x"))
}

// TestStaleNameIsResolvedAgain gives the pool of an address a connection to another broker, as a stale name does.
func TestStaleNameIsResolvedAgain(t *testing.T) {
	for _, advertises := range []bool{true, false} {
		from, meant, wrong := openPort(t, testSecret), openPort(t, testSecret), openPort(t, testSecret)
		to := meant.Addr().String()
		meant.Advertise(to)
		runs := handleEcho(echo, meant.Mux())
		handleEcho(echo, wrong.Mux())
		stale := from.pool(wrong.Addr().String())
		from.pools.byAddress[to] = stale
		if advertises {
			wrong.Advertise("other:9093")
		} else {
			stale.created = time.Now().Add(time.Hour)
			wantOK(t, call(t.Context(), echo, from, to, "x"))
			stale.created = time.Now().Add(-unconfirmedMax)
		}
		wantOK(t, call(t.Context(), echo, from, to, "x"))
		renewed := from.pool(to)
		renewed.created = time.Now().Add(-time.Hour)
		wantOK(t, call(t.Context(), echo, from, to, "x"))
		if kept := from.pool(to) == renewed; runs.Load() != 1 || !kept {
			t.Errorf("advertises=%t: the right broker got %d calls; its pool was kept: %t", advertises, runs.Load(), kept)
		}
	}
}

func TestUnknownCallAtWrongBroker(t *testing.T) {
	p := openPort(t, testSecret)
	p.Advertise("other:9093")
	err := call(t.Context(), echo, openPort(t, testSecret), p.Addr().String(), "x")
	if !IsUnknownCall(err) || !strings.Contains(err.Error(), "leads to the broker other:9093") {
		t.Error(err)
	}
}

func TestSilentHandshake(t *testing.T) {
	l, quick := listen(t), echo
	defer l.Close()
	quick.Timeout = 20 * time.Millisecond
	wantNotSent(t, call(t.Context(), quick, openPort(t, testSecret), l.Addr().String(), "x"), "deadline")
}

func BenchmarkCall(b *testing.B) {
	from, p := openPort(b, testSecret), openPort(b, testSecret)
	handleEcho(echo, p.Mux())
	to := p.Addr().String()
	once := func(b *testing.B) {
		if err := call(b.Context(), echo, from, to, "a small request"); err != nil {
			b.Error(err)
		}
	}
	b.Run("serial", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			once(b)
		}
	})
	b.Run("parallel", func(b *testing.B) {
		b.SetParallelism(100)
		b.RunParallel(func(pb *testing.PB) {
			for pb.Next() {
				once(b)
			}
		})
	})
}

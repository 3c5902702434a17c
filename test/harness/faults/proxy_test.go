package faults

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"ottla/test/harness"
)

// TestProxy checks that a cut has an effect. A proxy that always forwards would let every cluster pass.
func TestProxy(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	defer l.Close()
	p := &proxy{target: l.Addr().String()}
	must(harness.FreeAddresses(&p.address))
	defer p.refuse()
	connect := func() (client, server net.Conn) {
		must(p.listen())
		client, err := net.Dial("tcp", p.address)
		must(err)
		server, err = l.Accept()
		must(err)
		t.Cleanup(func() { _, _ = client.Close(), server.Close() })
		must(server.SetDeadline(time.Now().Add(time.Minute)))
		return client, server
	}

	_, server := connect()
	p.refuse()
	if _, err := server.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("an open connection after refuse: %v", err)
	}
	if _, err := net.Dial("tcp", p.address); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a new connection after refuse: %v", err)
	}

	client, server := connect()
	resume := p.stall()
	_, err = io.WriteString(client, "late")
	must(errors.Join(err, client.Close(), server.SetDeadline(time.Now().Add(50*time.Millisecond))))
	if got, err := io.ReadAll(server); len(got) > 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("during the stall: %q, %v", got, err)
	}
	resume()
	must(server.SetDeadline(time.Now().Add(time.Minute)))
	if got, err := io.ReadAll(server); string(got) != "late" || err != nil {
		t.Errorf("after the stall: %q, %v", got, err)
	}
}

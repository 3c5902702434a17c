package peers

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ottla/internal/cluster/objects"
)

// TestRelay checks that a client that connects to a standby is forwarded to the serving broker, even after a takeover.
// The serving broker must see the client's address, not the standby's.
func TestRelay(t *testing.T) {
	store, logger := objects.NewMem(), slog.New(slog.DiscardHandler)
	secret, err := Secret(t.Context(), store)
	if err != nil {
		t.Fatal(err)
	}
	if again, err := Secret(t.Context(), store); string(again) != string(secret) || err != nil {
		t.Fatalf("the second broker has another secret, %v", err)
	}
	var owner atomic.Value
	owner.Store("")
	relay, err := StartRelay(RelayOptions{
		Endpoints: []Endpoint{{Listener: listen(t), Name: "PLAINTEXT"}}, Secret: secret, ConnectionsMax: 10,
		Owner: func() string { return owner.Load().(string) }, Logger: logger,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer relay.Stop()
	for _, name := range []string{"first", "second"} {
		// The relay holds the connection until an owner is reachable.
		client, err := net.Dial("tcp", relay.options.Endpoints[0].Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		port, err := Listen("127.0.0.1:0", secret, hellosMax, logger)
		if err != nil {
			t.Fatal(err)
		}
		listener := port.Listeners([]string{"PLAINTEXT"})["PLAINTEXT"]
		owner.Store(port.Addr().String())
		if _, err := fmt.Fprintln(client, "who am I?"); err != nil {
			t.Fatal(err)
		}
		nc, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		if text, err := bufio.NewReader(nc).ReadString('\n'); text != "who am I?\n" || err != nil {
			t.Errorf("%s got %q, %v", name, text, err)
		}
		fmt.Fprintln(nc, name, nc.RemoteAddr())
		if text, err := bufio.NewReader(client).ReadString('\n'); text != fmt.Sprintln(name, client.LocalAddr()) || err != nil {
			t.Errorf("the client got %q, %v", text, err)
		}
		_ = nc.Close()
		if n, err := client.Read(make([]byte, 1)); n > 0 || err == nil {
			t.Error("the client's connection was not closed")
		}
		_ = listener.Close()
		port.Close()
	}
}

// TestSilentOwner checks that clients are not stuck on an unresponsive broker after a takeover. Forwarded connections
// are closed, and pending ones go to the new owner.
func TestSilentOwner(t *testing.T) {
	secret, logger := make([]byte, secretBytes), slog.New(slog.DiscardHandler)
	var owner atomic.Value
	serve := func() net.Listener {
		port, err := Listen("127.0.0.1:0", secret, hellosMax, logger)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(port.Close)
		owner.Store(port.Addr().String())
		return port.Listeners([]string{"PLAINTEXT"})["PLAINTEXT"]
	}
	first := serve()
	defer first.Close()
	relay, err := StartRelay(RelayOptions{
		Endpoints: []Endpoint{{Listener: listen(t), Name: "PLAINTEXT"}}, Secret: secret, ConnectionsMax: 10,
		Owner: func() string { return owner.Load().(string) }, Logger: logger,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer relay.Stop()
	connect := func() net.Conn {
		client, err := net.Dial("tcp", relay.options.Endpoints[0].Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = client.Close() })
		_ = client.SetDeadline(time.Now().Add(ownerMax / 2)) // shorter than the relay's own timeout
		return client
	}
	passedOn := connect()
	if _, err := first.Accept(); err != nil {
		t.Fatal(err)
	}
	silent := listen(t)
	defer silent.Close()
	owner.Store(silent.Addr().String())
	if _, err := passedOn.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a connection to the broker that served before: %v", err)
	}
	waiting := connect()
	if _, err := silent.Accept(); err != nil { // accept, but never complete the handshake
		t.Fatal(err)
	}
	second := serve()
	defer second.Close()
	go func() {
		if nc, err := second.Accept(); err == nil {
			fmt.Fprintln(nc, "served")
		}
	}()
	if text, err := bufio.NewReader(waiting).ReadString('\n'); text != "served\n" {
		t.Errorf("a client that waited for the silent broker got %q, %v", text, err)
	}
}

// TestWrongSecret checks that both sides reject a peer with a different secret.
func TestWrongSecret(t *testing.T) {
	port, err := Listen("127.0.0.1:0", make([]byte, secretBytes), hellosMax, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer port.Close()
	listener := port.Listeners([]string{"PLAINTEXT"})["PLAINTEXT"]
	defer listener.Close()
	other, err := tlsConfig([]byte("another secret"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := tls.Dial("tcp", port.Addr().String(), other); err == nil || !strings.Contains(err.Error(), errUnknownPeer.Error()) {
		t.Errorf("the client accepted a peer with the wrong secret: %v", err)
	}
	other.VerifyConnection = nil
	nc, err := tls.Dial("tcp", port.Addr().String(), other)
	if err != nil {
		t.Fatal(err)
	}
	_ = writeHello(nc, &Client{Listener: "PLAINTEXT", Address: "127.0.0.1:1"})
	_ = nc.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := nc.Read(make([]byte, 1)); err == nil || !strings.Contains(err.Error(), "bad certificate") {
		t.Errorf("the port accepted a peer with the wrong secret: %v", err)
	}
}

// TestCloseWithPendingConnection checks that Close returns even if a forwarded connection was never accepted.
func TestCloseWithPendingConnection(t *testing.T) {
	secret := make([]byte, secretBytes)
	port, err := Listen("127.0.0.1:0", secret, hellosMax, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	port.Listeners([]string{"PLAINTEXT"})
	config, err := tlsConfig(secret)
	if err != nil {
		t.Fatal(err)
	}
	nc, err := tls.Dial("tcp", port.Addr().String(), config)
	if err != nil {
		t.Fatal(err)
	}
	if err := writeHello(nc, &Client{Listener: "PLAINTEXT", Address: "127.0.0.1:1"}); err != nil {
		t.Fatal(err)
	}
	port.Close()
	if _, err := nc.Read(make([]byte, 1)); err == nil {
		t.Error("the connection is open")
	}
}

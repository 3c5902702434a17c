package membership

import (
	"errors"
	"net"
	"strings"
	"testing"
)

// listenOnLoopback returns a listener on a free port, which ends with the test.
func listenOnLoopback(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

func TestAwaitTokenFails(t *testing.T) {
	other := listenOnLoopback(t)
	go func() {
		for c, err := other.Accept(); err == nil; c, err = other.Accept() {
			_ = c.Close()
		}
	}()
	closed := listenOnLoopback(t)
	_ = closed.Close()
	for name, c := range map[string]struct{ address, cause string }{
		"no process listens":      {closed.Addr().String(), "dial tcp"},
		"another process accepts": {other.Addr().String(), "not by this broker"},
	} {
		t.Run(name, func(t *testing.T) {
			bound, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			err = awaitToken(t.Context(), bound, c.address, func(cause error) error { return cause })
			if err == nil || !strings.Contains(err.Error(), c.cause) {
				t.Errorf("got %v, want an error with %q", err, c.cause)
			}
			if err := bound.Close(); !errors.Is(err, net.ErrClosed) {
				t.Error("the listener is still open, so the broker could not bind its address")
			}
		})
	}
}

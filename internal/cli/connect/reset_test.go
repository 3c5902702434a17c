package connect

import (
	"errors"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestResetNamesTheConnectionLimit(t *testing.T) {
	f := &Client{reach: &DialTracker{Seeds: []string{"seed:9092"}}}
	reset := &net.OpError{Op: "read", Err: syscall.ECONNRESET}
	f.reach.record("advertised:9092", reset) // in a TLS handshake
	if err := f.Explain(reset); !strings.Contains(err.Error(), "max.connections") || !errors.Is(err, reset) {
		t.Errorf("a reset: %v", err)
	}
	stdout := &os.PathError{Op: "write", Path: "/dev/stdout", Err: syscall.EPIPE}
	if err := f.Explain(stdout); err.Error() != stdout.Error() {
		t.Errorf("a closed output: %v", err)
	}
}

package cli

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"ottla/internal/base/longtest"
)

// TestQuotaDeleteDuringAConnectionRush checks that a connection quota can be deleted by a client whose own address
// exceeds it. Rejected connections do not count against the quota, so some new ones are still accepted, and the command
// retries until it succeeds.
func TestQuotaDeleteDuringAConnectionRush(t *testing.T) {
	b := newRecordsBroker(t)
	b.ok("", "quota set --ip 127.0.0.1 connection_creation_rate=10")
	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel()
	rejected, reject := context.WithTimeout(ctx, time.Minute)
	defer reject()
	for range longtest.Or(5, 20) {
		clients.Go(func() {
			for ctx.Err() == nil {
				conn, err := net.Dial("tcp", b.addr)
				if err != nil {
					continue
				}
				// Send EOF, so that the broker closes an accepted connection cleanly. A read error then means that the
				// broker rejected the connection with a reset.
				_ = conn.(*net.TCPConn).CloseWrite()
				if _, err := io.Copy(io.Discard, conn); err != nil {
					reject()
				}
				conn.Close()
				<-time.After(50 * time.Millisecond)
			}
		})
	}
	if <-rejected.Done(); !errors.Is(rejected.Err(), context.Canceled) {
		t.Fatal("no connection was rejected")
	}
	b.ok("", "quota delete --ip 127.0.0.1")
	if left := b.ok("", "quota list"); strings.Contains(left, "127.0.0.1") {
		t.Errorf("the quota remains: %s", left)
	}
}

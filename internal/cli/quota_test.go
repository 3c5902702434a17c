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

	"ottla/internal/longtest"
)

// Rejected connections are not charged, so the address still gets its share of new ones, and the command keeps trying
// until it has enough of them.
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
				_ = conn.(*net.TCPConn).CloseWrite() // An admitted connection now ends cleanly.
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

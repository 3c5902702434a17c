package cli

import (
	"context"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestRefusedConnectionsAreRetriedOnlyDuringTakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &dialTracker{seeds: []string{"seed:1"}}
		dial := r.awaitTakeover(func(context.Context, string, string) (net.Conn, error) {
			return nil, &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
		})
		for i, want := range []bool{false, true, true, false} {
			if _, err := dial(t.Context(), "tcp", "dead:1"); kgo.IsRetryableBrokerErr(err) != want {
				t.Errorf("dial %d: %v; want retriable: %v", i, err, want)
			}
			r.record("seed:1", nil) // from now on, there is a cluster that could take over
		}
	})
}

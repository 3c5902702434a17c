package server

import (
	"context"
	"errors"
	"syscall"
	"testing"

	"ottla/internal/wire"
)

// TestAbort checks that Session.Abort cancels the connection's requests. A client without any response so far must see
// a reset, because it would take a normal close for a missing login.
func TestAbort(t *testing.T) {
	cancelled := make(chan error, 1)
	c := startTCP(t, func(ctx context.Context, r *wire.Request) wire.Reply {
		r.Session.Abort()
		cancelled <- ctx.Err()
		return echo(ctx, r)
	}, false).dialTCP(t)
	c.send(cluster())
	if _, _, err := c.receive(); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("got %v, want a reset", err)
	}
	if <-cancelled == nil {
		t.Error("the request's context is not cancelled")
	}
}

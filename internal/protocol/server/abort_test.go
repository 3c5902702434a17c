package server

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/protocol/wire"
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

// lingering is a reply that outlasts its connection by a second.
type lingering struct{ events chan<- string }

func (l lingering) Wait(ctx context.Context) (wire.Response, error) {
	<-ctx.Done()
	<-time.After(time.Second)
	l.events <- "reply"
	return nil, ctx.Err()
}

func TestOnCloseFollowsTheLastReply(t *testing.T) {
	var events chan string
	bubble(t, func(_ context.Context, r *wire.Request) wire.Reply {
		r.Session.OnClose = func(*wire.Session) { events <- "close" }
		return lingering{events}
	}, Options{}, func(t *testing.T, f *fixture) {
		events = make(chan string, 2)
		c := f.pipes.dial(t)
		c.send(cluster())
		synctest.Wait()
		_ = c.Close()
		if first, second := <-events, <-events; first != "reply" || second != "close" {
			t.Errorf("got %s, then %s", first, second)
		}
	})
}

package control

import (
	"context"
)

// signal wakes the goroutines that wait for a change of some state. It is guarded by the lock of that state.
type signal struct{ raised chan struct{} }

// next returns a channel that is closed by the next call of raise.
func (s *signal) next() <-chan struct{} {
	if s.raised == nil {
		s.raised = make(chan struct{})
	}
	return s.raised
}

func (s *signal) raise() {
	if s.raised != nil {
		close(s.raised)
		s.raised = nil
	}
}

// either returns a context that is cancelled when ctx or other is.
func either(ctx, other context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(other, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

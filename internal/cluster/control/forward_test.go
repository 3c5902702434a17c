package control

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/broker"
	"ottla/internal/cluster/peers"
)

// failingController returns a controller whose home counts forwarded requests, and fails them with err.
func failingController(served *int, err error) *Controller {
	c := &Controller{started: time.Now()}
	c.mu.forwarded = map[uint64]time.Duration{}
	c.Resume(Home{Serve: func(context.Context, *broker.Forwarded) (*broker.ForwardResult, error) {
		*served++
		return nil, err
	}})
	return c
}

func TestForwardErrors(t *testing.T) {
	for _, test := range []struct {
		key     kmsg.Key
		bytes   int
		cause   error
		retried bool
	}{
		{kmsg.InitProducerID, 0, io.ErrClosedPipe, true},
		{kmsg.InitProducerID, 0, broker.ErrInvalidForward, false},
		{kmsg.CreateTopics, 0, broker.ErrInvalidForward, false},
		{kmsg.CreateTopics, forwardBytesMax, peers.ErrTooLarge, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			mux, served, start := &peers.Mux{}, 0, time.Now()
			forwardCall.Handle(mux, failingController(&served, test.cause).forward)
			f := NewFollower(FollowerOptions{Transport: mux, Mux: mux})
			f.mu.link.received = start
			_, err := f.Forward(t.Context(), &broker.Forwarded{Key: int16(test.key), Body: make([]byte, test.bytes)})
			if err == nil || !strings.Contains(err.Error(), test.cause.Error()) ||
				errors.Is(err, broker.ErrNoController) != test.retried || (time.Since(start) > 0) != test.retried {
				t.Errorf("%+v: %v after %d attempts and %v", test, err, served, time.Since(start))
			}
		})
	}
}

func TestDeclinedChangeIsNotExecutedLater(t *testing.T) {
	served := 0
	c := failingController(&served, io.ErrClosedPipe)
	call := &forwardRequest{Expires: stamp{Clock: time.Hour}, Request: &broker.Forwarded{Key: int16(kmsg.DeleteTopics)}}
	c.Suspend(t.Context())
	if resp, err := c.forward(t.Context(), call); err != nil || resp.Result != nil {
		t.Fatalf("while suspended: %v, %v", resp, err)
	}
	c.Resume(c.mu.home.Home)
	if _, err := c.forward(t.Context(), call); err == nil || served > 0 {
		t.Errorf("a late copy was served %d times: %v", served, err)
	}
}

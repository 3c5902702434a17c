package control

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"ottla/internal/broker"
	"ottla/internal/cluster/peers"
)

const (
	// controllerWaitMax is how long a forwarded request waits for a controller. It covers the takeover from one that
	// is frozen.
	controllerWaitMax = 15 * time.Second
	// arrivalMax is how long after it was sent the controller still starts a forwarded change.
	arrivalMax = 5 * time.Second
	// spreadMax is how long the response to a change waits until all reachable brokers have it.
	spreadMax = time.Second
	// startedMax limits the forwarded changes that the controller remembers, which are those of the last arrivalMax.
	startedMax = 1 << 20
)

// Forward implements broker.Cluster.
func (f *Follower) Forward(ctx context.Context, request *broker.Forwarded) (*broker.ForwardResult, error) {
	waiting, cancel := context.WithTimeout(ctx, controllerWaitMax)
	defer cancel()
	var l link
	responds := func() bool {
		l = f.link()
		return time.Since(l.received) < callMax
	}
	for f.Await(waiting, responds) == nil {
		if result, err := f.forwardTo(ctx, &l, request); result != nil || err != nil {
			return result, err
		}
		if !pause(waiting, retryPause) {
			break
		}
	}
	return nil, broker.ErrNoController
}

// forwardTo makes one attempt. It returns neither a result nor an error if the request may be sent again.
func (f *Follower) forwardTo(ctx context.Context, l *link, request *broker.Forwarded) (*broker.ForwardResult, error) {
	calling, cancel := either(ctx, l.ctx)
	defer cancel()
	if request.Changes() {
		// A change may take long, but a controller that is working on it still responds to follow calls.
		go func() {
			defer cancel()
			_ = f.Await(calling, func() bool { return time.Since(f.link().received) >= controllerWaitMax })
		}()
	} else {
		calling, cancel = context.WithTimeout(calling, arrivalMax)
		defer cancel()
	}
	// The controller's clock has advanced at least as far as ours since its response, so the stamp never expires later
	// than our own deadline.
	expires := time.Now().Add(arrivalMax)
	resp, err := forwardCall.Do(calling, f.o.Transport, l.Address, &forwardRequest{
		ID: rand.Uint64(), Expires: stamp{l.stamp.Epoch, l.stamp.Clock + expires.Sub(l.received)}, Request: request,
	})
	switch {
	case err == nil && (resp.Result == nil || !request.Changes()):
		return resp.Result, nil
	case err == nil:
		waiting, cancel := context.WithTimeout(ctx, controllerWaitMax)
		defer cancel()
		if err := f.awaitRevision(waiting, resp.Revision); err != nil {
			return nil, fmt.Errorf("wait for a forwarded change to reach this broker: %w", err)
		}
		return resp.Result, nil
	case errors.Is(err, peers.ErrNotSent) || !request.Changes():
		return nil, nil
	}
	// The call may still be on its way. Keep the client waiting until it can no longer start, or it could overtake the
	// client's next change.
	waiting, cancel := context.WithDeadline(ctx, expires)
	defer cancel()
	_ = f.Await(waiting, func() bool { return f.Epoch() > l.stamp.Epoch })
	return nil, err
}

// forward handles forwardCall.
func (c *Controller) forward(ctx context.Context, r *forwardRequest) (*forwardResponse, error) {
	if r.Request == nil {
		return nil, errors.New("the call has no request")
	}
	if r.Expires.Epoch != c.o.Epoch {
		return &forwardResponse{}, nil
	}
	h := c.enterHome()
	if h == nil {
		return &forwardResponse{}, nil
	}
	defer h.calls.Done()
	ctx, cancel := either(ctx, h.requests)
	defer cancel()
	if r.Request.Changes() {
		if err := c.start(r); err != nil {
			return nil, err
		}
	}
	result, err := h.Serve(ctx, r.Request)
	if err != nil {
		return nil, err
	}
	revision := h.Catalog.Revision()
	if r.Request.Changes() {
		c.awaitSpread(ctx, revision)
	}
	return &forwardResponse{result, revision}, nil
}

// start returns nil the first time that it sees a change, if the change has not expired.
func (c *Controller) start(r *forwardRequest) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch _, repeated := c.mu.started[r.ID]; {
	case c.now().Clock >= r.Expires.Clock:
		return errors.New("the forwarded request arrived too late")
	case repeated:
		return errors.New("the forwarded request arrived twice")
	case len(c.mu.started) >= startedMax:
		return errors.New("the controller receives too many changes")
	}
	c.mu.started[r.ID] = r.Expires.Clock
	return nil
}

// awaitSpread waits until all brokers that are in contact have a revision, but at most for spreadMax.
func (c *Controller) awaitSpread(ctx context.Context, revision uint64) {
	for timeout := time.After(spreadMax); ; {
		c.mu.Lock()
		reported, lagging := c.mu.reported.next(), false
		for _, p := range c.mu.peers {
			lagging = lagging || p.Revision < revision && !p.isOffline() && time.Since(p.heard) < callMax
		}
		c.mu.Unlock()
		if !lagging {
			return
		}
		select {
		case <-reported:
		case <-timeout:
			return
		case <-ctx.Done():
			return
		case <-c.ctx.Done():
			return
		}
	}
}

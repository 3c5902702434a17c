package control

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"ottla/internal/base/timing"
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
	err := notExecuted(errUnknownController)
	for {
		l, found := f.awaitController(waiting)
		if !found {
			return nil, err
		}
		var result *broker.ForwardResult
		result, err = f.forwardTo(ctx, &l, request)
		if !errors.Is(err, broker.ErrNoController) || !timing.Sleep(waiting, retryPause) {
			return result, err
		}
	}
}

// awaitController returns the link once its controller has responded within callMax. found is false if ctx ends first.
func (f *Follower) awaitController(ctx context.Context) (l link, found bool) {
	err := f.Await(ctx, func() bool {
		l = f.link() // The result must be the link that was checked, not a later one.
		return time.Since(l.received) < callMax
	})
	return l, err == nil
}

func notExecuted(cause error) error { return fmt.Errorf("%w: %w", broker.ErrNoController, cause) }

// forwardTo makes one attempt. The error wraps broker.ErrNoController if another attempt is safe, and may succeed.
func (f *Follower) forwardTo(ctx context.Context, l *link, request *broker.Forwarded) (*broker.ForwardResult, error) {
	calling, abandon := either(ctx, l.ctx)
	defer abandon()
	if request.Changes() {
		// A change may take long, but a controller that is working on it still responds to follow calls.
		go func() {
			defer abandon()
			_ = f.Await(calling, func() bool { return time.Since(f.link().received) >= controllerWaitMax })
		}()
	} else {
		var cancel context.CancelFunc
		calling, cancel = context.WithTimeout(calling, arrivalMax)
		defer cancel()
	}
	// The controller's clock has advanced at least as far as ours since its response, so the stamp never expires later
	// than our own deadline.
	expires := time.Now().Add(arrivalMax)
	resp, err := forwardCall.Do(calling, f.options.Transport, l.Address, &forwardRequest{
		ID:      rand.Uint64(),
		Expires: stamp{Epoch: l.stamp.Epoch, Clock: l.stamp.Clock + expires.Sub(l.received)},
		Request: request,
	})
	switch {
	case errors.Is(err, peers.ErrTooLarge):
		return nil, err
	case err == nil && resp.Invalid != "":
		return nil, errors.New(resp.Invalid)
	case err == nil && resp.Result == nil:
		return nil, notExecuted(fmt.Errorf("the broker at %s does not serve volume 0", l.Address))
	case err == nil && !request.Changes():
		return resp.Result, nil
	case err == nil:
		waiting, cancel := context.WithTimeout(ctx, controllerWaitMax)
		defer cancel()
		if err := f.awaitRevision(waiting, resp.Revision); err != nil {
			return nil, fmt.Errorf("wait for a forwarded change to reach this broker: %w", err)
		}
		return resp.Result, nil
	case errors.Is(err, peers.ErrNotSent) || !request.Changes():
		return nil, notExecuted(err)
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
	if r.Expires.Epoch != c.options.Epoch {
		return &forwardResponse{}, nil
	}
	// Record the change even if there is no home. The broker then repeats it under a new id, and a late copy of this
	// call must not execute it a second time.
	if r.Request.Changes() {
		if err := c.start(r); err != nil {
			return nil, err
		}
	}
	h := c.enterHome()
	if h == nil {
		return &forwardResponse{}, nil
	}
	defer h.calls.Done()
	ctx, cancel := either(ctx, h.requests)
	defer cancel()
	result, err := h.Serve(ctx, r.Request)
	if errors.Is(err, broker.ErrInvalidForward) {
		return &forwardResponse{Invalid: err.Error()}, nil
	}
	if err != nil {
		return nil, err
	}
	revision := h.Catalog.Revision()
	if r.Request.Changes() {
		c.awaitSpread(ctx, revision)
	}
	return &forwardResponse{Result: result, Revision: revision}, nil
}

// start returns nil the first time that it sees a change, if the change has not expired. A late copy could undo a later
// change, for example by granting a permission again. The expiry also bounds how long an id must be remembered.
func (c *Controller) start(r *forwardRequest) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch _, repeated := c.mu.forwarded[r.ID]; {
	case c.now().Clock >= r.Expires.Clock:
		return errors.New("the forwarded request arrived too late")
	case repeated:
		return errors.New("the forwarded request arrived twice")
	case len(c.mu.forwarded) >= startedMax:
		return errors.New("the controller receives too many changes")
	}
	c.mu.forwarded[r.ID] = r.Expires.Clock
	return nil
}

// awaitSpread waits until all brokers that are in contact have a revision, but at most for spreadMax.
func (c *Controller) awaitSpread(ctx context.Context, revision uint64) {
	timeout := time.After(spreadMax)
	for {
		c.mu.Lock()
		reported := c.mu.reported.next() // taken with the revisions, so that no report is missed
		lagging := false
		for _, p := range c.mu.peers {
			inContact := !p.isOffline() && time.Since(p.heard) < callMax
			if inContact && p.Revision < revision {
				lagging = true
			}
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

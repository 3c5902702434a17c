package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/timing"
	"ottla/internal/cluster/peers"
	"ottla/internal/node/membership"
	"ottla/internal/protocol/schemacall"
	"ottla/internal/registry"
	"ottla/internal/security/audit"
)

// The home that has the partition of the registry's topic handles all requests. While there is no such topic, that is
// the home of volume 0, which can create it.

const (
	// registryWaitMax is how long a request is retried while the partition changes leaders.
	registryWaitMax = 25 * time.Second
	// registryRetryPause is the pause between two attempts.
	registryRetryPause = 100 * time.Millisecond
	// registryCatchUpMax limits the wait for the controller's changes before a retry.
	registryCatchUpMax = time.Second
)

type registryRequest struct {
	Caller  schemacall.Caller   `json:"caller"`
	Request *schemacall.Request `json:"request"`
	Number  uint64              `json:"number"` // the internal number of the partition, or 0 if there is no topic
	// Revision is that of the sender's catalog, which the receiver's home must have reached.
	Revision uint64 `json:"revision"`
	// Authorizes is set if the sender enforces ACLs, so that a leader that was started without them does not lift them.
	Authorizes bool `json:"authorizes"`
	// ByBroker is set for a request that a broker makes for itself. It has no caller, and ACLs do not apply.
	ByBroker bool `json:"by_broker,omitempty"`
}

type registryResponse struct {
	Response *schemacall.Response `json:"response"`
	// Skipped replaces Response with the reason why the request has had no effect, and should be routed again.
	Skipped string `json:"skipped,omitempty"`
}

// registryCall takes a request to the leader. Its sizes allow for Base64, which adds a third to the bodies.
var registryCall = peers.Call[registryRequest, registryResponse]{
	Name:             "schema-registry",
	RequestBytesMax:  4 * registry.BodyBytesMax,
	ResponseBytesMax: 2 * registry.ResponseBytesMax,
	Timeout:          12 * time.Second,
}

// serve has the leader handle a request, and waits through a takeover.
func (s *schemaRegistry) serve(
	ctx context.Context, caller schemacall.Caller, req *schemacall.Request,
) *schemacall.Response {
	ctx, cancel := context.WithTimeout(ctx, registryWaitMax)
	defer cancel()
	resp, err := s.retry(ctx, &registryRequest{Caller: caller, Request: req, Authorizes: s.rules != nil})
	if err != nil {
		resp = s.reject(caller, req, err)
	}
	s.counters.Count(resp.Status)
	return resp
}

// hasSchema implements manager.Options.HasSchema.
func (s *schemaRegistry) hasSchema(ctx context.Context, id int32) (bool, error) {
	if !s.On() { // An outside registry may own the topic, and even a read can make the built-in one write to it.
		return false, errors.New("the built-in registry is off, so compare the ids yourself")
	}
	get := &schemacall.Request{Method: http.MethodGet, Path: fmt.Sprint("/schemas/ids/", id)}
	resp, err := s.retry(ctx, &registryRequest{Request: get, ByBroker: true})
	if err != nil {
		return false, err
	}
	if resp.Status != http.StatusOK && resp.Status != http.StatusNotFound {
		return false, fmt.Errorf("the registry responded with %.300s", resp.Body)
	}
	return resp.Status == http.StatusOK, nil
}

// reject returns the response to a request for which the leader has given none. Otherwise the leader records the event.
func (s *schemaRegistry) reject(caller schemacall.Caller, req *schemacall.Request, err error) *schemacall.Response {
	resp := registry.Failure(err)
	registry.Audit(s.trail, caller, req, registry.Result{Response: resp})
	return resp
}

// retry routes a request until the leader has handled it, or ctx is done.
func (s *schemaRegistry) retry(ctx context.Context, req *registryRequest) (*schemacall.Response, error) {
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	case <-ctx.Done():
		return nil, errors.New("this broker is busy with other requests; try again")
	}
	for attempt := 0; ; attempt++ {
		resp, err := s.attempt(ctx, req)
		switch {
		case err == nil && resp.Response != nil:
			return resp.Response, nil
		case err == nil:
			err = errors.New(resp.Skipped)
		case req.Request.Method == http.MethodDelete && !errors.Is(err, peers.ErrNotSent):
			// All other requests can be repeated. A second deletion of the latest version would delete another.
			return nil, fmt.Errorf("the deletion may or may not have taken effect: %w", err)
		}
		if retries := s.awaitRetry(ctx, attempt); !retries {
			return nil, fmt.Errorf("the leader of the topic %s has not handled the request: %w", registry.Topic, err)
		}
	}
}

// awaitRetry waits until a request should be routed again, and reports whether it should. attempt counts from 0. The
// first retry has no pause, because the request may only have created the topic.
func (s *schemaRegistry) awaitRetry(ctx context.Context, attempt int) (retries bool) {
	if s.cluster == nil {
		return attempt == 0 // A single broker has no other leader to wait for.
	}
	if attempt > 0 {
		if slept := timing.Sleep(ctx, registryRetryPause); !slept {
			return false
		}
	}
	ctx, cancel := context.WithTimeout(ctx, registryCatchUpMax)
	defer cancel()
	_ = s.cluster.Follower.CatchUp(ctx) // After a failure, the next attempt is skipped again.
	return true
}

// attempt routes a request once, to the leader that this broker knows.
func (s *schemaRegistry) attempt(ctx context.Context, req *registryRequest) (*registryResponse, error) {
	req.Number = 0
	if t, found := s.catalog.Topic(registry.Topic); found {
		req.Number = t.Number(0)
	}
	if s.cluster == nil {
		return s.lead(ctx, req)
	}
	req.Revision = s.catalog.Revision()
	address, err := s.cluster.OwnerOf(req.Number)
	if err != nil {
		return &registryResponse{Skipped: err.Error()}, nil
	}
	if address == s.cluster.Address() {
		return s.lead(ctx, req)
	}
	return registryCall.Do(ctx, s.cluster, address, req)
}

// lead handles a request if this broker has its partition. After an error, the outcome is unknown.
func (s *schemaRegistry) lead(ctx context.Context, req *registryRequest) (resp *registryResponse, err error) {
	if err := s.outdated(); err != nil {
		return &registryResponse{Skipped: err.Error()}, nil
	}
	if req.Request == nil || (req.Authorizes && s.rules == nil) {
		return &registryResponse{
			Skipped: "the leader does not enforce ACLs; set authorizer.class.name on all brokers",
		}, nil
	}
	may := s.broker.PermissionsOf(req.Caller)
	if req.ByBroker {
		may = func(kmsg.ACLOperation, kmsg.ACLResourceType, string, bool) bool { return true }
	}
	for h := range s.homes.all {
		if h.share.Has(req.Number) {
			err = useHome(ctx, h, func(ctx context.Context, h *home) (err error) {
				resp, err = h.serveRegistry(ctx, req, may, s.trail)
				return err
			})
			return resp, err
		}
	}
	return &registryResponse{Skipped: membership.ErrNotHere.Error()}, nil
}

func (h *home) serveRegistry(
	ctx context.Context, req *registryRequest, may registry.Permissions, trail *audit.Trail,
) (*registryResponse, error) {
	if h.mode == modeCluster {
		if err := h.awaitRevision(ctx, req.Revision); err != nil {
			return &registryResponse{Skipped: err.Error()}, nil
		}
	}
	r := h.schemas.open(h)
	if r == nil {
		return &registryResponse{Skipped: membership.ErrNotHere.Error()}, nil
	}
	result := r.Serve(ctx, req.Request, may)
	if result.Repeat != nil {
		return &registryResponse{Skipped: result.Repeat.Error()}, nil
	}
	// A result that is not proven may lack the changes of a later leader.
	if !result.Proven && h.mode != modeSingle {
		if err := errors.Join(h.listed.Err(), h.volume.ConfirmOwnership(ctx)); err != nil {
			return nil, fmt.Errorf("failed to confirm that the broker still leads the topic %s: %w", registry.Topic, err)
		}
	}
	registry.Audit(trail, req.Caller, req.Request, result)
	return &registryResponse{Response: result.Response}, nil
}

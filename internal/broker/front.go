package broker

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/protocol/wire"
)

// A front is a Broker whose catalog is a copy of the controller's, and whose homes come and go. It runs the same
// handlers as a single broker. This file holds the additional state that it keeps for each connection and request.
//
// A response waits for the ownership checks of only the homes that its request has used. While a volume is not served,
// lists of groups, transactions and log directories carry a retriable error on every broker, because a partial list
// must not look complete.

// Cluster connects a front to the controller.
type Cluster interface {
	// Current reports whether the copy of the catalog is recent enough to serve clients.
	Current(now time.Time) bool
	// CatchUp returns nil once the copy has every change that was committed before the call.
	CatchUp(ctx context.Context) error
	// Forward has the controller serve a request, within a bounded time. On success, the copy has the request's
	// changes. After any error except ErrNoController, the outcome is unknown.
	Forward(ctx context.Context, f *Forwarded) (*ForwardResult, error)
}

// ErrNoController reports that a forwarded request was certainly not executed.
var ErrNoController = errors.New("no controller is available")

// changeWaitMax is how long a request waits for an earlier change on its connection. The connection is then closed.
const changeWaitMax = time.Minute

// frontSession is a front's state for one connection. It is stored in Session.State. Except for deferred, it is used
// only within Handle.
type frontSession struct {
	// closing is set once a reply is going to close the connection. The server reads on until that reply's turn, and
	// the later requests must have no effect: a producer's second batch would be appended without its first.
	closing bool
	changed chan struct{} // closed when the last forwarded change is complete; nil if there is none
	// deferred counts the unfinished requests that may still act in their second phase. Wait decrements it.
	deferred atomic.Int32
	missed   map[firstBatch]struct{} // see overtakes
	pipeline producePipeline
	informed time.Time // of the first request, or of the last prompt; see takePrompt
}

func frontSessionOf(s *wire.Session) *frontSession {
	f, _ := s.State.(*frontSession)
	if f == nil {
		f = &frontSession{informed: time.Now()}
		s.State = f
	}
	return f
}

// awaitChanges waits for the connection's forwarded changes, so that the next request sees them.
func (s *frontSession) awaitChanges(v *visit) bool {
	if s.changed == nil {
		return true
	}
	defer v.waitedSince(time.Now())
	ctx, cancel := context.WithTimeout(v.ctx, changeWaitMax)
	defer cancel()
	select {
	case <-s.changed:
		s.changed = nil
		return true
	case <-ctx.Done():
		return false
	}
}

// disconnect returns a reply that closes the connection so that the client retries. It must be called within Handle.
func disconnect(r *wire.Request) wire.Reply {
	frontSessionOf(r.Session).closing = true
	return replyFunc(func(context.Context) (wire.Response, error) {
		r.Session.Abort()
		return nil, wire.ErrCloseConnection
	})
}

// visit is a front's state for one request. It is stored in Request.State. Other brokers need none, because their
// catalog is always current and their home never closes: there it is nil.
//
// It is owned by the goroutine that runs the current phase of the request. Only wake may be called concurrently.
type visit struct {
	ctx     context.Context // of the current phase
	session *wire.Session
	homes   []*openHome   // the homes that the request has used
	counted *frontSession // the session that counts the request as deferred; nil after actEarly

	removed  chan struct{} // closed when one of the homes is removed
	wakeOnce sync.Once

	askedController, caughtUp bool          // see catchUp
	lagDeadline               time.Time     // see awaitCatalog
	waitTime                  time.Duration // spent waiting for other brokers or for earlier changes
	uncertain                 bool          // a lookup could not determine whether a topic or partition exists

	admissions *admissions // of a transactional Produce request; nil until needed
}

func newVisit(ctx context.Context, s *wire.Session) *visit {
	return &visit{ctx: ctx, session: s, removed: make(chan struct{})}
}

func visitOf(r *wire.Request) *visit {
	v, _ := r.State.(*visit)
	return v
}

// hold keeps a home open until release. It returns false if the home was removed.
func (v *visit) hold(h *openHome) bool {
	if v == nil || slices.Contains(v.homes, h) {
		return true
	}
	if !h.enter(v) {
		return false
	}
	v.homes = append(v.homes, h)
	return true
}

// release lets go of all homes. It may be called repeatedly.
func (v *visit) release() {
	if v == nil {
		return
	}
	for _, h := range v.homes {
		h.leave(v)
	}
	v.homes = nil
}

func (v *visit) wake() { v.wakeOnce.Do(func() { close(v.removed) }) }

// homeRemoved returns a channel that is closed when the request should stop waiting, because RemoveHome waits for it.
func (v *visit) homeRemoved() <-chan struct{} {
	if v == nil {
		return nil
	}
	return v.removed
}

// waited returns the part of the handling time that is not charged to the request_percentage quota.
func (v *visit) waited() time.Duration {
	if v == nil {
		return 0
	}
	return v.waitTime
}

func (v *visit) waitedSince(start time.Time) { v.waitTime += time.Since(start) }

// actEarly reports whether the request can take effect within Handle without overtaking an earlier one of its
// connection. If so, its second phase must only wait, because later requests may then act early too.
func (v *visit) actEarly() bool {
	if v == nil {
		return false
	}
	wasAlone := v.counted.deferred.CompareAndSwap(1, 0) // The one deferred request is this one.
	if !wasAlone {
		return false
	}
	v.counted = nil
	return true
}

func (v *visit) isUncertain() bool { return v != nil && v.uncertain }

// handleInFront forwards a change, or runs the request's handler.
func (b *Broker) handleInFront(ctx context.Context, a *api, r *wire.Request) (reply wire.Reply) {
	s := frontSessionOf(r.Session)
	v := newVisit(ctx, r.Session)
	r.State = v
	forwards := a.route == forwarded && !onlyReloads(r.Body)
	if s.closing {
		return disconnect(r)
	}
	if !forwards { // A change need not wait for earlier ones here, because it is forwarded in the second phase.
		if complete := s.awaitChanges(v); !complete {
			return disconnect(r)
		}
	}
	if !b.o.Cluster.Current(time.Now()) {
		return disconnect(r)
	}
	if forwards {
		s.changed = make(chan struct{})
		return b.forwardChange(r, s.changed)
	}
	v.counted = s
	s.deferred.Add(1)
	defer func() {
		if reply == nil { // the handler panicked
			v.release()
		}
	}()
	handled := b.audited(r, a.handle(b, ctx, r))
	checked := checkedReply{Reply: handled, broker: b, request: r, policy: a.check, recentIDs: true}
	return visitReply{checkedReply: checked, visit: v}
}

// visitReply releases the homes of a request as soon as its response no longer needs them.
type visitReply struct {
	checkedReply
	visit *visit
}

// Wait implements wire.Reply.
func (p visitReply) Wait(ctx context.Context) (resp wire.Response, err error) {
	p.visit.ctx = ctx
	defer func() {
		if s := p.visit.counted; s != nil {
			s.deferred.Add(-1)
		}
		if f, is := resp.(*fetch); is && len(f.Files()) > 0 {
			f.holdsHomes = true // The records are sent from the homes' files, which must remain open until then.
		} else {
			p.visit.release()
		}
	}()
	return p.checkedReply.Wait(ctx)
}

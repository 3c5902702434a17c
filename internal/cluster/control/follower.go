package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/backoff"
	"ottla/internal/base/timing"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/peers"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/layout"
)

// FollowerOptions configure a Follower. All fields are required.
type FollowerOptions struct {
	Transport peers.Transport
	Mux       *peers.Mux
	Catalog   *catalog.Catalog // the copy
	ID        int32
	Process   uint64
	// Status returns the state of this broker. Call Follower.Report when it has changed.
	Status func() Status
	// Published returns the controller according to the heartbeats in the store, or a zero Location.
	Published func() Location
	// Followed is called after each attempt to reach the controller, on the goroutine of Run.
	Followed func()
}

// Follower is a broker's connection to the controller. It implements broker.Cluster, and is safe for concurrent use.
type Follower struct {
	options  FollowerOptions
	layout   atomic.Pointer[layout.Layout]
	complete atomic.Pointer[time.Time] // the copy has all changes that were acknowledged before this time
	orders   atomic.Pointer[Orders]
	catchUps catchUps

	// The following fields are owned by the goroutine of Run.
	sequence, version uint64
	published         Location
	joined            int32         // the epoch of the last controller that has accepted a report
	changesMax        time.Duration // the timeout of the next transfer of changes

	mu struct {
		sync.Mutex
		link      link
		epoch     int32              // the highest epoch of a controller that has responded
		failure   error              // the result of the last attempt to reach the controller
		interrupt context.CancelFunc // ends the follow call in progress
		changed   signal
	}
}

// link is the controller that a Follower calls.
type link struct {
	Location
	ctx      context.Context // cancelled when the link is replaced
	cancel   context.CancelFunc
	stamp    stamp     // from the last response
	received time.Time // when that response arrived
	closed   bool      // the controller has responded that it has stepped down
}

var (
	errUnknownController = errors.New("no broker is known to be the controller")
	errForkedCopy        = errors.New("this broker's copy of the catalog contradicts the controller's, as after a loss of commits; start it again, and run `ottla cluster check`")
)

// fatalError wraps an error after which the copy can never be current again.
type fatalError struct{ error }

// NewFollower returns a Follower with an empty layout. It does nothing before Run.
func NewFollower(o FollowerOptions) *Follower {
	f := &Follower{options: o, changesMax: callMax}
	f.layout.Store(&layout.Layout{Controller: layout.None})
	f.complete.Store(&time.Time{})
	f.orders.Store(&Orders{})
	f.mu.link.ctx, f.mu.link.cancel = context.WithCancel(context.Background())
	f.mu.interrupt = func() {}
	f.mu.failure = errUnknownController
	announceCall.Handle(o.Mux, func(_ context.Context, at *Location) (*int32, error) {
		f.Follow(*at)
		return &o.ID, nil
	})
	callBackCall.Handle(o.Mux, f.callBack)
	return f
}

// callBack handles callBackCall. A broker that could not replace the controller does not give it a reason to resign.
func (f *Follower) callBack(ctx context.Context, at *Location) (*string, error) {
	if s := f.options.Status(); s.Drained || (s.Health != nil && s.Health.Problem != "") {
		return nil, errors.New("this broker cannot become the controller")
	}
	problem := ""
	if _, err := announceCall.Do(ctx, f.options.Transport, at.Address, at); err != nil {
		problem = err.Error()
	}
	return &problem, nil
}

// Layout returns the latest layout.
func (f *Follower) Layout() *layout.Layout { return f.layout.Load() }

// Orders are the volumes that the controller has assigned to a broker.
type Orders struct {
	Volumes []layout.Share // Modulus is the modulus to which a volume is to be split, or 0
	Asked   time.Time      // the controller gave these orders after this time
}

// Has reports whether a volume is assigned to the broker.
func (o *Orders) Has(number uint32) bool {
	return slices.ContainsFunc(o.Volumes, func(s layout.Share) bool { return s.Number == number })
}

// Fresh reports whether the broker may take over a volume on these orders. The controller gives the volumes of a silent
// broker to others, and older orders would take them back.
func (o *Orders) Fresh() bool { return time.Since(o.Asked) < silenceMax }

// Orders returns the latest orders.
func (f *Follower) Orders() *Orders { return f.orders.Load() }

// Abandoned reports whether the last controller has stepped down within the last seconds, and no other has responded.
func (f *Follower) Abandoned() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.link.closed && time.Since(f.mu.link.received) < silenceMax
}

// Complete returns the last time at which the copy was known to be complete, or the zero time.
func (f *Follower) Complete() time.Time { return *f.complete.Load() }

// Current implements broker.Cluster.
func (f *Follower) Current(now time.Time) bool { return now.Sub(f.Complete()) < LeaseMax }

// Epoch returns the highest epoch of a controller that has responded.
func (f *Follower) Epoch() int32 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.epoch
}

// Obstacle returns the reason why the lease is not being extended. It is meaningful only if Current is false.
func (f *Follower) Obstacle() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.failure != nil {
		return f.mu.failure
	}
	return fmt.Errorf("the broker at %s has not confirmed that it is still the controller", f.mu.link.Address)
}

// Follow switches to the given controller, unless a later one has responded.
func (f *Follower) Follow(at Location) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if at.Address == "" || at.Epoch < f.mu.epoch || at == f.mu.link.Location {
		return
	}
	f.mu.link.cancel()
	f.mu.link = link{Location: at}
	f.mu.link.ctx, f.mu.link.cancel = context.WithCancel(context.Background())
	f.mu.changed.raise()
}

// Report sends the broker's status to the controller soon. It does not wait.
func (f *Follower) Report() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.interrupt()
}

// Await blocks until done returns true. It calls done after each attempt to reach the controller.
func (f *Follower) Await(ctx context.Context, done func() bool) error {
	for {
		f.mu.Lock()
		changed := f.mu.changed.next()
		f.mu.Unlock()
		if done() {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (f *Follower) link() link {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.link
}

// Run follows the controller until ctx is cancelled, and then reports that this broker leaves. It returns an error only
// if the copy cannot follow the controller's catalog.
func (f *Follower) Run(ctx context.Context) error {
	defer f.leave(context.WithoutCancel(ctx))
	for ctx.Err() == nil {
		if at := f.options.Published(); at != f.published {
			f.published = at
			f.Follow(at)
		}
		if err := f.attempt(ctx); err != nil {
			return err
		}
	}
	return nil
}

// attempt makes one follow call, and pauses if it fails. It returns only fatal errors.
func (f *Follower) attempt(ctx context.Context) error {
	f.mu.Lock()
	l := f.mu.link
	ctx, cancel := either(ctx, l.ctx)
	defer cancel()
	polling, interrupt := context.WithCancel(ctx)
	defer interrupt()
	f.mu.interrupt = interrupt
	f.mu.Unlock()

	sent := time.Now()
	n, err := f.poll(polling, &l)
	if err == nil && n.Accepted {
		err = f.apply(ctx, &l, n, sent)
	}
	if fatal, is := errors.AsType[fatalError](err); is {
		return fatal.error
	}
	f.mu.Lock()
	if polling.Err() == nil { // An interrupted call shows nothing about the controller.
		f.mu.failure = err
	}
	f.mu.Unlock()
	// Call Followed before the waiters of Await wake up, so that they see its effects.
	f.options.Followed()
	f.mu.Lock()
	f.mu.changed.raise()
	f.mu.Unlock()
	if err != nil {
		timing.Sleep(polling, retryPause) // Report and Follow end the pause.
	}
	return nil
}

func (f *Follower) nextReport(l *link) *report {
	f.sequence++
	return &report{
		Status:   f.options.Status(),
		Process:  f.options.Process,
		Sequence: f.sequence,
		Stamp:    l.stamp,
		Revision: f.options.Catalog.Revision(),
		Version:  f.version,
	}
}

// poll sends a report, and waits for news.
func (f *Follower) poll(ctx context.Context, l *link) (*news, error) {
	if l.Address == "" {
		return nil, errUnknownController
	}
	n, err := followCall.Do(ctx, f.options.Transport, l.Address, f.nextReport(l))
	if err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if n.Closed && f.mu.link.Location == l.Location {
		f.mu.link.closed = true
	}
	if n.Closed || n.Stamp.Epoch < f.mu.epoch {
		return nil, fmt.Errorf("the broker at %s is a former controller", l.Address)
	}
	f.mu.epoch = n.Stamp.Epoch
	if !n.Accepted {
		f.version = 0 // each controller numbers its own layouts
	}
	if f.mu.link.Location == l.Location {
		f.mu.link.stamp = n.Stamp
		f.mu.link.received = time.Now()
	}
	return n, nil
}

// apply updates the copy and the layout, and extends the lease. sent is the time at which the call started.
func (f *Follower) apply(ctx context.Context, l *link, n *news, sent time.Time) error {
	own := f.options.Catalog.Revision()
	// A copy below FirstRevision gets a snapshot, which Apply compares with it. Nothing would check any other.
	if f.joined != n.Stamp.Epoch && n.FirstRevision > 0 && own >= n.FirstRevision {
		return fatalError{fmt.Errorf("%w: %w: the copy has revision %d, but the controller has started with %d",
			errForkedCopy, catalog.ErrCorrupt, own, n.FirstRevision)}
	}
	f.joined = n.Stamp.Epoch
	if own > n.Revision {
		return fatalError{fmt.Errorf("%w: the controller's catalog has revision %d, but this broker has seen revision %d", member.ErrRestored, n.Revision, own)}
	}
	for f.options.Catalog.Revision() < n.Revision {
		if err := f.fetchChanges(ctx, l); err != nil {
			return err
		}
	}
	if n.Layout != nil {
		f.version = n.Version
		f.layout.Store(n.Layout)
	}
	f.orders.Store(&Orders{Volumes: n.Orders, Asked: sent})
	if at := sent.Add(-n.CheckAge); at.After(f.Complete()) {
		f.complete.Store(&at)
	}
	return nil
}

// transfer makes a changes call. Its timeout starts short, so that a lost call costs little, and doubles up to limit.
func (f *Follower) transfer(
	ctx context.Context, l *link, r *changesRequest, limit time.Duration,
) (*changesResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, min(f.changesMax, limit))
	defer cancel()
	resp, err := changesCall.Do(ctx, f.options.Transport, l.Address, r)
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		f.changesMax = backoff.Doubled(f.changesMax, 1, changesCall.Timeout)
	}
	return resp, err
}

// fetchChanges applies one update to the copy. It waits long only for an update that is known to be large.
func (f *Follower) fetchChanges(ctx context.Context, l *link) error {
	before := f.options.Catalog.Revision()
	r := &changesRequest{Epoch: f.Epoch(), After: before}
	resp, err := f.transfer(ctx, l, r, quickUpdateMax)
	if err == nil && resp.Large {
		r.Large = true
		resp, err = f.transfer(ctx, l, r, changesCall.Timeout)
	}
	if err != nil {
		return err
	}
	f.changesMax = callMax
	if len(resp.Update) == 0 {
		return fmt.Errorf("the controller at %s has no changes after revision %d", l.Address, before)
	}
	err = f.options.Catalog.Apply(resp.Update)
	// Unlike a failed transfer, an update that does not apply is not retried.
	if errors.Is(err, catalog.ErrCorrupt) {
		return fatalError{fmt.Errorf("%w: %w", errForkedCopy, err)}
	}
	if err != nil {
		return fatalError{fmt.Errorf("failed to apply the controller's changes to the copy of the catalog: %w", err)}
	}
	return nil
}

// leave removes this broker from the layout immediately. If the call fails, the controller notices the closed port.
func (f *Follower) leave(ctx context.Context) {
	l := f.link()
	defer l.cancel()
	if l.received.IsZero() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, pollMax)
	defer cancel()
	r := f.nextReport(&l)
	r.Leaves = true
	_, _ = followCall.Do(ctx, f.options.Transport, l.Address, r)
}

package lag

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"ottla/internal/base/metrics"
	"ottla/internal/base/timing"
	"ottla/internal/coordination/coordinator"
	"ottla/internal/protocol/backlog"
)

// The estimated processor time of a tracker's steps. A clock would also count the waits for disks and brokers.
const (
	entryCost       = 600 * time.Nanosecond // an entry of the cold store
	censusGroupCost = time.Microsecond
	groupCost       = 70 * time.Microsecond // two seeks in a large cold store
	probeCost       = 2 * time.Microsecond
	shareCost       = 5 * time.Microsecond // in addition to probeCost
	searchCost      = 20 * time.Microsecond

	// freeSearches is the number of searches that cause no pause after a start, when every position needs one. It
	// applies only to partitions whose lag is not known yet.
	freeSearches = partitionsMin

	// The passes and the censuses of a broker each use at most one part in this many of a core.
	passShare   = 150
	censusShare = 200
	// busyPassShare replaces passShare where that would keep the passes more than slowPassInterval apart. It suffices
	// for a search at each of partitionsMin positions.
	busyPassShare = 25
)

const (
	// wakePause lets the deletions of a retention check arrive in batches.
	wakePause = 50 * time.Millisecond
	// reportsMax limits the concurrent calls of Report, each of which may hold groupPartitionsMax probes.
	reportsMax = 4
)

// Groups has the methods of coordinator.Coordinator that a tracker uses.
type Groups interface {
	Loaded() <-chan struct{}
	Changes() uint64
	Coordinates(id string) bool
	WithMembers() map[string]bool
	Positions(id string, sizeMax int) (*coordinator.Positions, error)
	EachStored(ctx context.Context, offset func(*coordinator.StoredOffset), share func(string, int64)) (int, error)
}

// Prober has the home of each partition call Respond. Probes remain Unavailable if that fails. It returns the number of
// homes that it has called.
type Prober func(ctx context.Context, queries []Query) (calls int)

// Options configure a Tracker. All fields but Logger are required.
type Options struct {
	Groups Groups
	// NewProber returns a Prober for one pass or request, which may skip the homes that have failed in it.
	NewProber func() Prober
	// IsOwner reports whether this broker still serves the home, as far as it knows. It must not block.
	IsOwner func() bool
	Pool    *Pool
	Metrics *metrics.Lag
	Logger  *slog.Logger
}

// Tracker tracks the groups of one coordinator. Its methods are safe for concurrent use.
type Tracker struct {
	opts    Options
	started int64 // in milliseconds
	wake    chan struct{}
	reports chan struct{} // a semaphore
	losses  history

	mu          sync.Mutex
	watched     map[string]*groupState // Only Run modifies it, and so may read it without mu.
	inbox       []*Deletion
	inboxWeight int

	// The remaining fields are owned by Run.
	claim                *claim
	census               census
	pending              pendingDeletions
	counters             map[lossKey]int64 // the lost offsets of the watched groups
	searches             int64             // how many of freeSearches are used
	refused              map[string]bool   // see refusals
	nextPass, nextCensus time.Time
}

// New returns a tracker, which exports nothing until Run.
func New(o Options) *Tracker {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return &Tracker{
		opts:     o,
		started:  time.Now().UnixMilli(),
		wake:     make(chan struct{}, 1),
		reports:  make(chan struct{}, reportsMax),
		watched:  map[string]*groupState{},
		counters: map[lossKey]int64{},
	}
}

// Run tracks the groups until ctx is cancelled, and then removes their series.
func (t *Tracker) Run(ctx context.Context) {
	// Until the shards have loaded, their groups would seem to be absent.
	select {
	case <-t.opts.Groups.Loaded():
	case <-ctx.Done():
		return
	}
	t.claim = t.opts.Pool.join()
	defer t.opts.Pool.leave(t.claim)
	defer t.opts.Metrics.Set(nil)
	for timing.Sleep(ctx, wakePause) {
		t.receive(time.Now())
		if t.isCensusDue(time.Now()) {
			t.takeCensus(ctx, time.Now())
		}
		if !time.Now().Before(t.nextPass) {
			t.runPass(ctx, time.Now())
		}
		next := t.nextPass
		// Only pending deletions are worth waking up for a census. Otherwise it waits for the next pass.
		if t.pending.weight > 0 && t.nextCensus.Before(next) {
			next = t.nextCensus
		}
		select {
		case <-time.After(max(time.Until(next)-wakePause, time.Millisecond)):
		case <-t.wake:
		case <-ctx.Done():
		}
	}
}

// Reporter returns a function that measures a group now, whether it is watched or not. Its report has only the topics
// that visible accepts. The function serves one request, and is not safe for concurrent use.
func (t *Tracker) Reporter(visible func(topic string) bool) func(context.Context, string) (*backlog.Report, error) {
	probe := t.opts.NewProber()
	return func(ctx context.Context, name string) (*backlog.Report, error) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		select {
		case t.reports <- struct{}{}:
			defer func() { <-t.reports }()
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		positions, err := t.opts.Groups.Positions(name, groupPartitionsMax)
		if err != nil {
			return nil, err
		}
		isHidden := func(topic coordinator.TopicPositions) bool { return !visible(topic.Name) }
		positions.Topics = slices.DeleteFunc(positions.Topics, isHidden)
		t.mu.Lock()
		before := t.watched[name]
		t.mu.Unlock()
		// The new state is discarded, and before is not modified, so a report does not disturb the passes.
		m := newMeasurement(time.Now().UnixMilli(), name, positions, before)
		probe(ctx, m.queries)
		r := m.finish(time.Now().UnixMilli(), t.started)
		for i := range r.Topics {
			addLoss(&r.Topics[i], t.losses.get(lossKey{name, positions.Topics[i].ID}))
		}
		return r, nil
	}
}

// addLoss adds the remembered loss of a group to its report on a topic.
func addLoss(t *backlog.Topic, l loss) {
	if l.records > 0 {
		t.Lost = l.records
		t.LostAt = time.UnixMilli(l.at).UTC()
	}
	for index := range t.Partitions {
		t.Partitions[index].HasLost = l.has(int32(index))
	}
}

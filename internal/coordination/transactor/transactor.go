// Package transactor is the transaction coordinator for all transactional ids. It appends state changes to
// __transaction_state, responds when they are durable, and writes commit and abort markers to the partitions of each
// transaction. In the background, it aborts transactions that time out, completes those that a shutdown interrupted,
// and expires unused ids.
//
// The log is the source of truth. The cold store holds a compacted view of it, with a checkpoint. A transactional id is
// in memory only while a request uses it or one of its records is waiting to be applied, so idle ids cost only disk
// space.
//
// The package must not depend on sockets, request handlers or the way topics are stored. The rules for state
// transitions belong in package txn.
//
// Invariants:
//
//  1. A goroutine that changes a transaction holds the per-id lock from reading the state until the change is complete,
//     including its markers. If a partition does not accept its marker in time, the lock is released, the transaction
//     remains in its Prepare state, and watch retries later.
//
//  2. A response is sent only after the record of its state change is durable.
//
//  3. A transactional batch is appended to a partition only after the record that adds the partition to the transaction
//     is durable, and only while the transaction cannot complete (see Begin). Every partition with records of an open
//     transaction therefore gets a marker, even after a crash.
//
//  4. Each marker is written at least once. A duplicate has no effect.
//
// Where Options.InOrder is set, an append to this volume need not wait for the record that permits it; see sharing.go.
//
// In a cluster with several volumes, the lock cannot cover appends to the partitions of other volumes. There, a guard
// in the partition upholds invariants 3 and 4; see admit.go and deliver.go.
package transactor

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/iolock"
	"ottla/internal/base/metrics"
	"ottla/internal/coordination/statelog"
	"ottla/internal/coordination/txn"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/partition"
	"ottla/internal/storage/seglog"
	"ottla/internal/storage/sourcestore"
)

// Topic is the name of the internal topic that holds transactions.
const Topic = "__transaction_state"

const (
	// lockWaitMax is how long a request waits for the per-id lock, which an earlier request or its markers may hold.
	// After that, the client gets a retriable error.
	lockWaitMax = 5 * time.Second
	// PendingBytesMaxDefault limits the size of the records waiting to be applied to the cold store. Above it, clients
	// get a retriable error.
	PendingBytesMaxDefault = 64 << 20
)

// Config holds the settings that an operator can change.
type Config struct {
	TimeoutMillisMax int32         // transaction.max.timeout.ms
	Expiration       time.Duration // transactional.id.expiration.ms
	CheckInterval    time.Duration // transaction.abort.timed.out.transaction.cleanup.interval.ms
	// KeepMillis, if set, returns the expiration that the other brokers of a cluster require. The longer one applies.
	KeepMillis func() int64
}

// Options configure a Coordinator. All fields except Peers, InOrder, CommitInterval, PossibleLoss, RestoredIDs, Sources
// and Logger are required.
type Options struct {
	// OnOffline, if set, receives the error that takes the coordinator offline, instead of the log. It must not block.
	OnOffline func(error)

	statelog.Topic
	// Target returns a partition that a transaction has written to, or nil if this volume does not have it.
	Target func(txn.Partition) *partition.Partition
	// EndOffsets appends a marker to a partition of __consumer_offsets, which commits or discards the transaction's
	// offsets.
	EndOffsets func(ctx context.Context, index int32, marker batch.Batch, since *partition.Point) (seglog.Ticket, error)
	NewID      txn.NewID
	// Sources identifies the client that created a producer, for log messages. It may be nil.
	Sources sourcestore.Tracker
	// Peers is nil if this volume has all partitions.
	Peers Peers
	// PendingBytesMax replaces PendingBytesMaxDefault, unless it is 0.
	PendingBytesMax int64
	// InOrder specifies that no append to the volume becomes durable before an earlier one; see seglog.Store.InOrder.
	InOrder bool
	// CommitInterval returns the shortest time between two commits of the volume.
	CommitInterval func() time.Duration
	// PossibleLoss is when the volume last continued although it may have lost commits, or the zero time.
	PossibleLoss time.Time
	// RestoredIDs is the end of the producer ids that the volume had when it was last restored from a backup, or 0. A
	// topic that is copied back from a later backup or a standby may know higher epochs of them than the coordinator.
	RestoredIDs int64
	// Level returns the current level of the feature transaction.version.
	Level   func() int16
	Config  Config
	Metrics *metrics.Transactions
	Logger  *slog.Logger // nil disables logging
}

// Coordinator manages all transactions. It is safe for concurrent use.
type Coordinator struct {
	opts  Options
	log   *slog.Logger
	host  *statelog.Host[*shard]
	queue *statelog.Queue[*pending]
	mu    struct {
		sync.Mutex
		closed    bool   // set by Close; prevents new background work
		nextCheck *check // the ownership check that has yet to start, or nil
	}
	checks, deliveries chan struct{} // semaphores; see checksMax and deliveriesMax

	ctx     context.Context // cancelled by Close and SetOffline
	cancel  context.CancelFunc
	running sync.WaitGroup
	// activity is read-locked for as long as a per-id lock is held or awaited. WhileIdle write-locks it to block all
	// changes.
	activity iolock.RWMutex
}

// shard is one partition of __transaction_state.
type shard struct {
	statelog.Shard
	live map[string]*live
}

// idLock is the mutex that serializes requests for one transactional id. Waiting for it can be cancelled with a
// context.
type idLock chan struct{}

func newIDLock() idLock {
	l := make(idLock, 1)
	l <- struct{}{}
	return l
}

func (l idLock) acquire(ctx context.Context) error {
	select {
	case <-l:
		return nil
	case <-ctx.Done():
	}
	select {
	case <-l:
		return nil
	default:
		return context.Cause(ctx)
	}
}

func (l idLock) release() { l <- struct{}{} }

// live is the in-memory state of a transactional id.
type live struct {
	coordinator *Coordinator
	shard       *shard
	id          string
	refs        int // refs counts the goroutines that hold or wait for lock. It is guarded by the shard's lock.
	lock        idLock
	// delivering is set while lock is held for live.deliver.
	delivering atomic.Bool
	// The next three fields are guarded by lock.
	partition *partition.Partition // the partition from which state was loaded; nil if not loaded yet
	state     *txn.Txn             // nil if the id does not exist
	last      seglog.Ticket        // completes when the id's latest log record is durable
	// pending holds the records that are not yet applied to the cold store, oldest first. It is guarded by the shard's
	// lock.
	pending []*pending
}

// New returns a coordinator. It does nothing before Start.
func New(o Options) *Coordinator {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	c := &Coordinator{
		opts:       o,
		log:        o.Logger,
		checks:     make(chan struct{}, checksMax),
		deliveries: make(chan struct{}, deliveriesMax),
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.host = statelog.NewHost(statelog.HostOptions[*shard]{
		Topic:      o.Topic,
		What:       "transactions",
		New:        func() *shard { return &shard{live: map[string]*live{}} },
		Load:       c.replay,
		LoadErrors: o.Metrics.LoadErrors,
		Logger:     o.Logger,
	})
	c.queue = statelog.NewQueue(c.queueOptions())
	return c
}

// Start starts the background work, which includes completing the transactions that the last shutdown interrupted.
func (c *Coordinator) Start() {
	go c.queue.Run()
	c.running.Go(c.watch)
}

// Close stops the background work. The next startup writes any outstanding markers. Close must be called once, after
// Start, and before the log and the cold store are closed.
func (c *Coordinator) Close() {
	c.mu.Lock()
	c.mu.closed = true
	c.mu.Unlock()
	c.cancel()
	c.host.Close()
	c.running.Wait()
	c.queue.Close()
}

// SetOffline makes all further state changes fail with COORDINATOR_NOT_AVAILABLE. It does not block.
func (c *Coordinator) SetOffline(error) { c.cancel() }

// inBackground runs do in a new goroutine and returns true, unless the coordinator is closed or offline.
func (c *Coordinator) inBackground(do func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.closed || c.ctx.Err() != nil {
		return false
	}
	c.running.Go(do)
	return true
}

// Ready reports whether __transaction_state exists.
func (c *Coordinator) Ready() bool { return c.opts.Partitions() > 0 }

// EnsureTopic creates __transaction_state if it does not exist. It blocks on disk I/O.
func (c *Coordinator) EnsureTopic() error {
	if c.Ready() {
		return nil
	}
	return c.opts.EnsureTopic()
}

// shard returns the shard responsible for id and its partition, after waiting for the shard to load.
func (c *Coordinator) shard(ctx context.Context, id string) (*shard, *partition.Partition, error) {
	s, found := c.host.For(id)
	if !found {
		return nil, nil, kerr.NotCoordinator
	}
	p, err := c.enter(ctx, s)
	return s, p, err
}

// enter waits until a shard is loaded, and returns its partition.
func (c *Coordinator) enter(ctx context.Context, s *shard) (*partition.Partition, error) {
	p, err := c.host.Enter(ctx, s)
	switch {
	case errors.Is(err, statelog.ErrGone):
		return nil, kerr.NotCoordinator
	case err != nil:
		return nil, kerr.CoordinatorLoadInProgress
	}
	return p, nil
}

// acquire locks a transactional id and returns its state. The caller must call release, possibly from another
// goroutine.
func (c *Coordinator) acquire(ctx context.Context, id string) (*live, error) {
	if c.ctx.Err() != nil {
		return nil, kerr.CoordinatorNotAvailable
	}
	if c.queue.Bytes() >= cmp.Or(c.opts.PendingBytesMax, PendingBytesMaxDefault) {
		return nil, kerr.CoordinatorLoadInProgress
	}
	c.activity.RLock()
	l, err := c.lockAndLoad(ctx, id)
	if err != nil {
		c.activity.RUnlock()
	}
	return l, err
}

func (c *Coordinator) lockAndLoad(ctx context.Context, id string) (*live, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, lockWaitMax, kerr.ConcurrentTransactions)
	defer cancel()
	s, p, err := c.shard(ctx, id)
	if err != nil {
		return nil, err
	}
	s.Lock()
	l := s.live[id]
	if l == nil {
		l = &live{coordinator: c, shard: s, id: id, lock: newIDLock()}
		s.live[id] = l
	}
	l.refs++
	s.Unlock()
	if err := l.lock.acquire(ctx); err != nil {
		l.unref()
		return nil, err
	}
	s.Lock()
	replaced := s.P != p
	s.Unlock()
	// The topic was replaced while this request waited for the lock. A later request may already have loaded the new
	// topic's state, which must not be overwritten.
	if replaced {
		l.lock.release()
		l.unref()
		return nil, kerr.NotCoordinator
	}
	if l.partition != p {
		if l.state, err = c.read(p, id); err != nil {
			l.lock.release()
			l.unref()
			c.log.Warn("failed to read the state of a transaction; the client must retry", "id", id, "error", err)
			return nil, kerr.CoordinatorNotAvailable
		}
		l.partition = p
	}
	return l, nil
}

func (l *live) release() {
	l.lock.release()
	l.unref()
	l.coordinator.activity.RUnlock()
}

// unref drops a reference, and removes the id from memory if it is no longer in use.
func (l *live) unref() {
	l.shard.Lock()
	defer l.shard.Unlock()
	l.refs--
	l.forgetLocked()
}

func (l *live) forgetLocked() {
	if l.refs == 0 && len(l.pending) == 0 {
		delete(l.shard.live, l.id)
	}
}

// write appends a record with the transactional id's next state, or a tombstone if next is nil. The holder of the id's
// lock sees the new state immediately. Other readers see it once the record is durable, which the returned ticket
// signals.
func (l *live) write(next *txn.Txn) (seglog.Ticket, error) {
	return l.writeWithin(l.coordinator.commitDelay(next), next)
}

// writeWithin is like write, but requests the commit only after delay, unless another append does so earlier.
func (l *live) writeWithin(delay time.Duration, next *txn.Txn) (seglog.Ticket, error) {
	c := l.coordinator
	now := time.Now()
	r := batch.Record{Timestamp: now.UnixMilli(), Key: txn.Key(l.id)}
	if next != nil {
		r.Value = next.Value(c.opts.Level())
	}
	h := batch.Header{ProducerID: batch.NoProducerID, ProducerEpoch: -1, BaseSequence: batch.NoSequence}
	p := &pending{live: l, state: next, value: coldValue(next), before: c.due(l.state), due: c.due(next)}
	// Apply the batch size limit only to records with the state Ongoing. A transaction can then always commit or abort,
	// however many partitions it has.
	ends := next == nil || next.State != txn.Ongoing
	l.shard.Lock()
	defer l.shard.Unlock()
	if l.shard.P != l.partition { // the topic was deleted after the per-id lock was acquired
		return seglog.Ticket{}, kerr.CoordinatorNotAvailable
	}
	how := partition.AppendOptions{AcksAll: true, Hurry: delay <= 0, Now: now, AnySize: ends}
	err := c.queue.AppendLocked(c.ctx, &l.shard.Shard, h, []batch.Record{r}, how, p)
	if errors.Is(err, batch.ErrTooLarge) { // the transaction has too many partitions
		return seglog.Ticket{}, kerr.UnknownServerError
	}
	if err != nil {
		if !errors.Is(err, seglog.ErrDiskFull) && c.ctx.Err() == nil { // seglog already reports a full disk
			c.log.Warn("failed to append the state of a transaction to the log", "id", l.id, "error", err)
		}
		return seglog.Ticket{}, kerr.CoordinatorNotAvailable
	}
	if delay > 0 {
		time.AfterFunc(delay, p.Ticket.Hurry)
	}
	l.state = next
	l.last = p.Ticket
	l.pending = append(l.pending, p)
	return p.Ticket, nil
}

// awaitDurable waits until the ticket's record is durable or ctx is cancelled.
func awaitDurable(ctx context.Context, t seglog.Ticket) error {
	select {
	case <-t.Done():
	case <-ctx.Done():
		select {
		case <-t.Done():
		default:
			return context.Cause(ctx)
		}
	}
	if t.Err() != nil {
		return kerr.CoordinatorNotAvailable
	}
	return nil
}

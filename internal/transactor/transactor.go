// Package transactor hosts transactions: it is Kafka's transaction coordinator for all transactional ids. It appends the records of
// their state machine to __transaction_state, answers when they are durable, writes the markers that end a transaction to its
// partitions, and sees to those that take too long, were decided before a stop, or are not used any more.
//
// The log is the truth; the cold store is the compacted view of it, together with the offset up to which that holds. A transactional
// id is in memory while a request is about it, or a record of it is on its way to the cold store: a million of them cost disk.
//
// The package must not know sockets, request handlers, what a producer may do when (package txn), or how topics are kept.
//
// Invariants:
//
//  1. Who changes a transaction has its turn, from the look at its state until what it has decided is done: markers included. For a
//     partition that cannot take its marker the turn is kept a while only. The transaction stays decided, and watch comes back to it.
//  2. An answer leaves after the record of its step is durable.
//  3. A partition gets a record of a transaction only after the record that names the partition is durable, and while the transaction
//     cannot end (Begin). So every partition that holds records of an undecided transaction gets a marker, whatever stops when.
//  4. Markers may be written twice, never not at all: the second one changes nothing.
package transactor

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/batch"
	"ottla/internal/metrics"
	"ottla/internal/partition"
	"ottla/internal/seglog"
	"ottla/internal/sources"
	"ottla/internal/statelog"
	"ottla/internal/txn"
)

// Topic is the name of the internal topic that holds transactions.
const Topic = "__transaction_state"

const (
	// turnWaitMax is how long a request waits for the one before it, or for markers, until the client is told to try again.
	turnWaitMax = 5 * time.Second
	// pendingBytesMax bounds the records on their way to the cold store. Above it clients are told to try again.
	pendingBytesMax = 64 << 20
)

// Config is what an operator may set.
type Config struct {
	TimeoutMillisMax int32         // transaction.max.timeout.ms
	Expiration       time.Duration // transactional.id.expiration.ms
	CheckInterval    time.Duration // transaction.abort.timed.out.transaction.cleanup.interval.ms
}

// Options say what a coordinator is made of. All are required but Logger.
type Options struct {
	statelog.Topic
	// Target returns a partition that a transaction has written to; nil if it is gone.
	Target func(txn.Partition) *partition.Partition
	// EndOffsets appends a marker to a partition of __consumer_offsets, whose committed offsets it decides.
	EndOffsets func(ctx context.Context, index int32, marker batch.Batch) (seglog.Ticket, error)
	NewID      txn.NewID
	// Sources knows who has made which producer; nil: nobody.
	Sources *sources.Registry
	// Level is the feature transaction.version that is in force.
	Level   func() int16
	Config  Config
	Metrics *metrics.Transactions
	Logger  *slog.Logger // nil: nothing is logged
}

// Coordinator hosts all transactions. It is safe for concurrent use.
type Coordinator struct {
	o     Options
	log   *slog.Logger
	host  *statelog.Host[*shard]
	queue *statelog.Queue[*pending]
	mu    struct {
		sync.Mutex
		closed bool // nothing more is started
	}
	ctx     context.Context // ends when the coordinator closes
	cancel  context.CancelFunc
	running sync.WaitGroup
	// held is locked for reading by who has or waits for the turn of an id.
	held sync.RWMutex
}

// shard is one partition of __transaction_state.
type shard struct {
	statelog.Shard
	live map[string]*live
}

// turn is a lock that one can stop waiting for.
type turn chan struct{}

func newTurn() turn {
	t := make(turn, 1)
	t <- struct{}{}
	return t
}

func (t turn) take(ctx context.Context) error {
	select {
	case <-t:
		return nil
	case <-ctx.Done():
	}
	select {
	case <-t:
		return nil
	default:
		return context.Cause(ctx)
	}
}

func (t turn) give() { t <- struct{}{} }

// live is a transactional id in memory.
type live struct {
	c    *Coordinator
	s    *shard
	id   string
	refs int // who has or waits for the turn; guarded by the shard's lock
	turn turn
	// Of who has the turn:
	p     *partition.Partition // that state is of; nil: the state is not known
	state *txn.Txn             // nil: the id is not known
	last  seglog.Ticket        // of the last record, which state is durable with
	// pending are the records that the cold store does not have yet, in their order; guarded by the shard's lock.
	pending []*pending
}

// New returns a coordinator. It does nothing before Start.
func New(o Options) *Coordinator {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	c := &Coordinator{o: o, log: o.Logger}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.host = statelog.NewHost(statelog.HostOptions[*shard]{
		Topic: o.Topic, What: "transactions", New: func() *shard { return &shard{live: map[string]*live{}} },
		Load: c.replay, LoadErrors: o.Metrics.LoadErrors, Logger: o.Logger,
	})
	c.queue = statelog.NewQueue(c.queueOptions())
	return c
}

// Start begins to answer, and to complete what was decided before the last stop.
func (c *Coordinator) Start() {
	go c.queue.Run()
	c.running.Go(c.watch)
}

// Close ends the background work. What was decided is completed by the next start. The log must still be open; the cold store is
// closed by its owner afterwards. It is called once, after Start.
func (c *Coordinator) Close() {
	c.mu.Lock()
	c.mu.closed = true
	c.mu.Unlock()
	c.cancel()
	c.host.Close()
	c.running.Wait()
	c.queue.Close()
}

// SetOffline has everything answered with COORDINATOR_NOT_AVAILABLE from now on. It waits for nothing.
func (c *Coordinator) SetOffline(error) { c.cancel() }

// inBackground runs something unless the coordinator closes. It says whether it does.
func (c *Coordinator) inBackground(do func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.closed || c.ctx.Err() != nil {
		return false
	}
	c.running.Go(do)
	return true
}

// Ready says whether there is a topic to keep transactions in.
func (c *Coordinator) Ready() bool { return c.o.Partitions() > 0 }

// EnsureTopic makes __transaction_state if it does not exist. It waits for the disk.
func (c *Coordinator) EnsureTopic() error {
	if c.Ready() {
		return nil
	}
	return c.o.EnsureTopic()
}

// shard returns the shard of an id, loaded, and its partition.
func (c *Coordinator) shard(ctx context.Context, id string) (*shard, *partition.Partition, error) {
	s, found := c.host.For(id)
	if !found {
		return nil, nil, kerr.NotCoordinator
	}
	p, err := c.enter(ctx, s)
	return s, p, err
}

// enter returns the partition of a shard when its records are in the cold store.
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

// hold gives the caller the turn of a transactional id, with its state. It is to be released, by whoever has it then.
func (c *Coordinator) hold(ctx context.Context, id string) (*live, error) {
	if c.ctx.Err() != nil {
		return nil, kerr.CoordinatorNotAvailable
	}
	if c.queue.Bytes() >= pendingBytesMax {
		return nil, kerr.CoordinatorLoadInProgress
	}
	c.held.RLock()
	l, err := c.holdIn(ctx, id)
	if err != nil {
		c.held.RUnlock()
	}
	return l, err
}

func (c *Coordinator) holdIn(ctx context.Context, id string) (*live, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, turnWaitMax, kerr.ConcurrentTransactions)
	defer cancel()
	s, p, err := c.shard(ctx, id)
	if err != nil {
		return nil, err
	}
	s.Lock()
	l := s.live[id]
	if l == nil {
		l = &live{c: c, s: s, id: id, turn: newTurn()}
		s.live[id] = l
	}
	l.refs++
	s.Unlock()
	if err := l.turn.take(ctx); err != nil {
		l.unref()
		return nil, err
	}
	s.Lock()
	replaced := s.P != p
	s.Unlock()
	if replaced { // while the turn was waited for; whoever came later may have read the state of the new topic
		l.turn.give()
		l.unref()
		return nil, kerr.NotCoordinator
	}
	if l.p != p {
		if l.state, err = c.read(p, id); err != nil {
			l.turn.give()
			l.unref()
			c.log.Warn("a transaction could not be read", "id", id, "error", err)
			return nil, kerr.CoordinatorNotAvailable
		}
		l.p = p
	}
	return l, nil
}

func (l *live) release() {
	l.turn.give()
	l.unref()
	l.c.held.RUnlock()
}

// unref forgets an id that nobody is about.
func (l *live) unref() {
	l.s.Lock()
	defer l.s.Unlock()
	l.refs--
	l.forgetLocked()
}

func (l *live) forgetLocked() {
	if l.refs == 0 && len(l.pending) == 0 {
		delete(l.s.live, l.id)
	}
}

// write appends the record of the next state, nil to forget the id. For who has the turn the state is in force at once, for all others
// when the ticket is done.
func (l *live) write(next *txn.Txn) (seglog.Ticket, error) {
	c, now := l.c, time.Now()
	r := batch.Record{Timestamp: now.UnixMilli(), Key: txn.Key(l.id)}
	if next != nil {
		r.Value = next.Value(c.o.Level())
	}
	h := batch.Header{ProducerID: batch.NoProducerID, ProducerEpoch: -1, BaseSequence: batch.NoSequence}
	p := &pending{l: l, state: next, value: coldValue(next), before: c.due(l.state), due: c.due(next)}
	ends := next == nil || next.State != txn.Ongoing // what has begun can end, however many partitions it has
	l.s.Lock()
	defer l.s.Unlock()
	if l.s.P != l.p { // the topic was deleted since the turn began
		return seglog.Ticket{}, kerr.CoordinatorNotAvailable
	}
	err := c.queue.AppendLocked(c.ctx, &l.s.Shard, h, []batch.Record{r}, partition.AppendOptions{AcksAll: true, Hurry: true, Now: now, AnySize: ends}, p)
	if errors.Is(err, batch.ErrTooLarge) { // for so many partitions
		return seglog.Ticket{}, kerr.UnknownServerError
	}
	if err != nil {
		if !errors.Is(err, seglog.ErrDiskFull) && c.ctx.Err() == nil { // of which the log has told
			c.log.Warn("the state of a transaction could not be appended", "id", l.id, "error", err)
		}
		return seglog.Ticket{}, kerr.CoordinatorNotAvailable
	}
	l.state, l.last = next, p.Ticket
	l.pending = append(l.pending, p)
	return p.Ticket, nil
}

// awaitDurable returns when a record is, or when ctx ends.
func (c *Coordinator) awaitDurable(ctx context.Context, t seglog.Ticket) error {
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

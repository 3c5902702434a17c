// Package partition joins a partition's log with its producer state.
//
// It owns the one lock that makes "check the producer, append the batch, remember
// the batch" a single step, the loading of a partition at its first use, and the
// fetches that wait for records. It must not know requests, error codes, topics
// as a collection, or how bytes and entries are stored.
package partition

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/iolock"
	"ottla/internal/base/metrics"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/coldstate"
	"ottla/internal/storage/pidstore"
	"ottla/internal/storage/producer"
	"ottla/internal/storage/seglog"
)

var (
	// ErrLoading says that the partition is still being recovered and that the
	// caller's context ended first. The client may retry.
	ErrLoading = errors.New("partition is still loading")
	// ErrUncommitted says that what was appended was not durable when the caller's
	// context ended. The client may retry.
	ErrUncommitted = errors.New("the last records are not durable yet")
	// ErrDeleted says that the partition's topic was deleted.
	ErrDeleted = errors.New("partition is deleted")
	// ErrReadOnly reports that a write was rejected because of Settings.ReadOnly.
	ErrReadOnly = errors.New("topic is read-only while it is copied from another cluster")
)

// Settings are what the topic's configuration means for its partitions. They are
// immutable and shared by all partitions of the topic.
type Settings struct {
	Log   *seglog.Config
	Rules batch.Rules
	// ReadOnly is set while the topic is copied from another cluster. Only the import methods change the log then:
	// appends and DeleteRecords fail with ErrReadOnly, and retention and compaction do nothing.
	ReadOnly bool
	// HoldCompaction is set while another broker of the cluster would not compact the topic.
	HoldCompaction bool
	// HoldRemoval suspends retention and compaction, and keeps a copy from following the log start of its source.
	HoldRemoval bool
}

// Options say what a partition is made of. Logs, Producers and Metrics are shared
// by the whole broker.
type Options struct {
	Topic       string
	Index       int32
	TopicID     [16]byte
	Num         uint64 // internal number, never reused
	CreatedPID  int64  // every producer id below it was issued before the partition existed
	Logs        *seglog.Store
	Producers   *pidstore.Store
	Settings    *Settings
	LeaderEpoch int32 // the broker's run number
	EpochBase   int32 // see seglog.OpenOptions
	Unclean     bool  // the previous run did not stop cleanly: recover before use
	Fresh       bool  // created in this run, so it is empty until it is loaded
	Metrics     *metrics.Partitions
	// HoldTombstones keeps records without a value in a compacted log until SetTombstoneBound says how far they may go.
	HoldTombstones bool
	// LoadSlots bounds how many partitions are recovered at the same time, so that
	// the rebuild of a lost store reads the disk sequentially. Nil: no bound.
	LoadSlots chan struct{}
}

// Partition is one partition of a topic. It costs no I/O until its first use. All
// methods are safe for concurrent use.
//
// Invariants:
//
//  1. appendMu is held from the producer check until the append is remembered, so
//     that no two batches of a producer are judged by the same state.
//  2. Only imports hold a lock while waiting for durability: Append returns a ticket.
//  3. State changes only after the write succeeded: a failed append leaves no trace.
type Partition struct {
	o        Options
	settings atomic.Pointer[Settings]
	log      atomic.Pointer[seglog.Log] // nil until loaded
	prod     *pidstore.Partition
	// leaderEpoch and epochBase start with the values of Options; see RaiseEpochs.
	leaderEpoch, epochBase atomic.Int32
	// transacts says that a transaction was open at some time since the load: else the last stable offset costs a fetch nothing.
	transacts atomic.Bool
	// untouched is set from Options.Fresh until the first load starts.
	untouched atomic.Bool

	// imports serializes the methods that import. It is taken before appendMu, and held while they wait.
	imports struct {
		iolock.Mutex
		unflushed bool // transactions were closed in the cold store, perhaps not durably
	}
	appendMu iolock.Mutex
	traffic  traffic

	tombstoneBound atomic.Pointer[func() int64] // see SetTombstoneBound

	load struct {
		sync.Mutex
		running chan struct{} // closed when the load under way ends; nil: none
		err     error         // of the last load
		deleted bool
		dying   *seglog.Log // being deleted, until that has succeeded
	}
	watch struct {
		sync.Mutex
		// A fetch may watch thousands of partitions, so the first waiter needs no map.
		first  *Waiter
		others map[*Waiter]struct{} // nil if empty
	}
}

// New returns the partition without touching the disk.
func New(o Options) *Partition {
	p := &Partition{o: o, prod: o.Producers.AddPartition(o.Num, o.CreatedPID)}
	p.settings.Store(o.Settings)
	p.leaderEpoch.Store(o.LeaderEpoch)
	p.epochBase.Store(o.EpochBase)
	p.untouched.Store(o.Fresh)
	p.prod.SetOwner(p)
	return p
}

// Topic returns the name of the partition's topic.
func (p *Partition) Topic() string { return p.o.Topic }

// TopicID returns the id of the partition's topic.
func (p *Partition) TopicID() [16]byte { return p.o.TopicID }

// Index returns the partition's number within its topic.
func (p *Partition) Index() int32 { return p.o.Index }

// Num returns the internal number, which is unique in the life of a data directory.
func (p *Partition) Num() uint64 { return p.o.Num }

// String returns what the log and errors call the partition.
func (p *Partition) String() string { return p.Dir() }

// Dir returns the name of the partition's directory, as Kafka names it.
func (p *Partition) Dir() string { return fmt.Sprintf("%s-%d", p.o.Topic, p.o.Index) }

// LeaderEpoch returns the epoch under which this broker leads the partition.
func (p *Partition) LeaderEpoch() int32 { return p.leaderEpoch.Load() }

// Settings returns the settings in force.
func (p *Partition) Settings() *Settings { return p.settings.Load() }

func (p *Partition) readOnly() bool { return p.settings.Load().ReadOnly }

// SetSettings puts new settings in force for everything that follows.
func (p *Partition) SetSettings(s *Settings) {
	p.load.Lock() // a load that ends at this moment gives the log the settings that it has read
	defer p.load.Unlock()
	p.settings.Store(s)
	if l := p.log.Load(); l != nil {
		l.SetConfig(s.Log)
	}
}

// Loaded says whether the partition has been recovered and is in use.
func (p *Partition) Loaded() bool { return p.log.Load() != nil }

// Load recovers the partition if nobody has: the log from its checkpoint, and the
// producer state from the batches behind it. It returns ErrLoading when ctx ends
// first; the recovery goes on. A failed load is tried again by the next call.
func (p *Partition) Load(ctx context.Context) error {
	_, err := p.open(ctx)
	return err
}

// open returns the log, or an error; never neither of them.
func (p *Partition) open(ctx context.Context) (*seglog.Log, error) {
	for {
		if l := p.log.Load(); l != nil {
			return l, nil
		}
		running, err := p.startLoad()
		if err != nil {
			return nil, err
		}
		select {
		case <-running:
		case <-ctx.Done():
			return nil, fmt.Errorf("%s: %w", p.Dir(), ErrLoading)
		}
		if l, err := p.loaded(); l != nil || err != nil {
			return l, err
		}
		// The log was closed since: the next load says so.
	}
}

// loaded returns what the last load has brought about. Log and error change together, under the lock: the load that the caller has waited for
// may have failed, and the next one succeeded.
func (p *Partition) loaded() (*seglog.Log, error) {
	p.load.Lock()
	defer p.load.Unlock()
	if p.load.deleted {
		return nil, ErrDeleted
	}
	if l := p.log.Load(); l != nil {
		return l, nil
	}
	return nil, p.load.err
}

// startLoad returns a channel that closes when the load under way has ended.
func (p *Partition) startLoad() (chan struct{}, error) {
	p.load.Lock()
	defer p.load.Unlock()
	if p.load.deleted {
		return nil, ErrDeleted
	}
	if p.load.running != nil {
		return p.load.running, nil
	}
	running := make(chan struct{})
	if p.log.Load() != nil {
		close(running)
		return running, nil
	}
	p.load.running = running
	p.untouched.Store(false)
	go p.runLoad(running)
	return running, nil
}

func (p *Partition) runLoad(running chan struct{}) {
	if p.o.LoadSlots != nil {
		p.o.LoadSlots <- struct{}{}
		defer func() { <-p.o.LoadSlots }()
	}
	began := time.Now()
	l, err := p.recover()
	p.o.Metrics.LoadSeconds.Observe(time.Since(began).Seconds())
	p.load.Lock()
	defer p.load.Unlock()
	if err != nil {
		p.o.Metrics.LoadErrors.Inc()
		err = fmt.Errorf("load %s: %w", p.Dir(), err)
	}
	p.load.err = err
	if err == nil {
		p.o.Metrics.Loaded.Inc()
		p.log.Store(l)
		// Settings may have changed since the log was opened. SetSettings waits for the lock.
		l.SetConfig(p.settings.Load().Log)
		l.SetEpochs(p.LeaderEpoch(), p.epochBase.Load())
	}
	p.load.running = nil
	close(running)
}

// recover opens the log at the checkpoint of the producer state and folds what
// follows it. The same code serves a clean start, a crash and a lost store: they
// differ only in where the checkpoint is.
func (p *Partition) recover() (*seglog.Log, error) {
	c, found, err := p.prod.Load()
	if err != nil {
		return nil, err
	}
	l, err := p.o.Logs.OpenLog(seglog.OpenOptions{
		Name:          p.Dir(),
		TopicID:       p.o.TopicID,
		Config:        p.settings.Load().Log,
		Checkpoint:    seglog.Position{Offset: c.Offset, SegmentBase: c.SegmentBase, Position: c.Position},
		HasCheckpoint: found,
		Unclean:       p.o.Unclean,
		LeaderEpoch:   p.LeaderEpoch(),
		EpochBase:     p.epochBase.Load(),
		Replay:        p.replay,
		ReplayControl: p.replayControl,
		Listener:      p,
		BeforeTrim:    p.prod.BeforeTrim,
		AbortedTxns:   p.abortedTxns,
	})
	if err != nil {
		return nil, err
	}
	p.prod.LogStartsAt(l.Start())
	if l.Start() > c.Offset {
		p.RecordStateLoss(fmt.Sprintf("the producer state of its deleted offsets %d to %d is lost", c.Offset, l.Start()-1))
	}
	if err := p.prod.ReplayDone(checkpoint(l.Position())); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	p.prod.LogStartMoved(l.Start())
	p.transacts.Store(p.prod.Stable(l.Committed()) < l.Committed())
	return l, nil
}

// RecordLoss counts a loss of the partition's records, and keeps it for a later check. The caller logs it.
func (p *Partition) RecordLoss(text string) { p.o.Logs.RecordLoss(true, "%s: %s", p.Dir(), text) }

// RecordStateLoss keeps a loss of state that is derived from the partition for a later check. The caller logs and
// counts it.
func (p *Partition) RecordStateLoss(text string) { p.o.Logs.RecordStateLoss("%s: %s", p.Dir(), text) }

func (p *Partition) replay(h batch.Header) error {
	in, tracked := incomingOfHeader(h)
	if !tracked {
		return nil
	}
	return p.prod.Replay(h.ProducerID, in, producer.StoredOf(h))
}

func (p *Partition) replayControl(b batch.Batch) error {
	in, tracked, err := incoming(b)
	if err != nil || !tracked {
		return err
	}
	h := b.Header()
	return p.prod.Replay(h.ProducerID, in, producer.StoredOf(h))
}

// incoming returns the effect of a stored batch on its producer's entry. tracked is false if it has none.
func incoming(b batch.Batch) (in producer.Incoming, tracked bool, err error) {
	h := b.Header()
	if in, tracked = incomingOfHeader(h); tracked && h.Control() && h.RecordCount > 0 {
		return marker(b)
	}
	return in, tracked, nil
}

// incomingOfHeader is like incoming, without the records. A marker whose record was compacted away or is corrupt still
// ends its transaction, and counts as a commit.
func incomingOfHeader(h batch.Header) (in producer.Incoming, tracked bool) {
	if in = producer.IncomingOf(h); h.Control() {
		in.Marker = producer.Commit
	}
	return in, pidstore.Tracks(h.ProducerID, in)
}

// Committed implements seglog.Listener: consumers may now see more.
func (p *Partition) Committed(int64) { p.wake() }

// StableMoved implements pidstore.Owner: consumers with read_committed may now see more.
func (p *Partition) StableMoved() { p.wake() }

// Durable implements seglog.Listener: what lies below the position may be written
// to the cold store.
func (p *Partition) Durable(pos seglog.Position) { p.prod.Durable(checkpoint(pos)) }

func checkpoint(p seglog.Position) coldstate.Checkpoint {
	return coldstate.Checkpoint{Offset: p.Offset, SegmentBase: p.SegmentBase, Position: p.Position}
}

// Close releases the log. What is appended must be durable before (the store's
// final pass does that).
func (p *Partition) Close() error {
	if l := p.swapOut(); l != nil {
		return l.Close()
	}
	return nil
}

func (p *Partition) swapOut() *seglog.Log {
	l := p.log.Swap(nil)
	if l != nil {
		p.o.Metrics.Loaded.Dec()
	}
	return l
}

// Delete removes the partition's data and every memory of its producers. Readers
// that are under way finish on the unlinked files. The caller has already made the
// deletion of the topic durable.
func (p *Partition) Delete() error {
	p.load.Lock()
	p.load.deleted = true
	running := p.load.running
	p.load.Unlock()
	if running != nil {
		<-running
	}
	p.appendMu.Lock()
	l := p.swapOut()
	p.appendMu.Unlock()
	p.wake()
	return errors.Join(p.deleteLog(l), p.prod.Drop())
}

// deleteLog deletes the log, or tries again with the one of the last attempt: its name
// is taken until it is deleted.
func (p *Partition) deleteLog(l *seglog.Log) error {
	p.load.Lock()
	if l != nil {
		p.load.dying = l
	}
	l = p.load.dying
	p.load.Unlock()
	err := p.o.Logs.DeleteLog(p.Dir(), l)
	if err == nil {
		p.load.Lock()
		p.load.dying = nil
		p.load.Unlock()
	}
	return err
}

// Retain applies retention by time and size and rolls a segment that is due. It
// loads the partition if need be.
func (p *Partition) Retain(ctx context.Context, now time.Time) (deletedSegments int, err error) {
	if p.readOnly() || p.settings.Load().HoldRemoval {
		return 0, nil
	}
	l, err := p.open(ctx)
	if err != nil {
		return 0, err
	}
	p.appendMu.Lock()
	err = l.RollIfDue(now)
	p.appendMu.Unlock()
	if err != nil {
		return 0, err
	}
	n, err := l.Retain(now)
	moved := false
	if err == nil {
		moved, err = l.RetainInside(now)
	}
	if n > 0 || moved {
		p.prod.LogStartMoved(l.Start())
	}
	return n, err
}

// RequestSync asks for an fsync of the log, if it is in use.
func (p *Partition) RequestSync() {
	if l := p.log.Load(); l != nil {
		l.RequestSync()
	}
}

// Settle returns when the producers of everything below offset are durable in the
// cold store, so that a start after a crash replays none of it.
func (p *Partition) Settle(offset int64) error { return p.prod.BeforeTrim(offset) }

package statelog

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"

	"ottla/internal/base/iolock"
	"ottla/internal/storage/coldstate"
	"ottla/internal/storage/partition"
)

// Errors for a shard that is not ready for use.
var (
	ErrGone    = errors.New("the topic does not exist or was recreated")
	ErrLoading = errors.New("the partition is still loading")
)

// Shard is one partition of an internal topic. A coordinator embeds it in the type that holds the partition's in-memory
// state.
type Shard struct {
	// The mutex guards the in-memory state. It is also held during appends, so that the Queue receives records in log
	// order.
	iolock.Mutex
	Index int32
	// P is nil until the shard is loaded, that is, until the cold store has caught up with the log.
	P       *partition.Partition
	loading chan struct{} // closed when the current load finishes; nil if no load is running
	buffer  []byte        // reused for encoding batches
}

// Base returns s. It lets types that embed a Shard implement Hosted.
func (s *Shard) Base() *Shard { return s }

// Hosted is a type that embeds a Shard and adds a coordinator's in-memory state.
type Hosted interface {
	comparable
	Base() *Shard
}

// Topic provides access to an internal topic and its cold store. Local and EnsureTopic are optional.
type Topic struct {
	// Store holds the compacted view of the topic. It may be shared with other topics.
	Store *coldstate.Store
	// Partition returns a partition by index. It is called for every request, so it must be cheap. A changed result
	// means that the topic was deleted and recreated.
	Partition func(index int32) (*partition.Partition, error)
	// Partitions returns the number of partitions, or 0 if the topic does not exist. The number must not shrink while
	// the topic exists, and must be constant if Host.For is used.
	Partitions func() int32
	// Local reports whether a partition is in this volume. nil means that all are.
	Local func(index int32) bool
	// EnsureTopic creates the topic if it does not exist. It blocks on disk I/O.
	EnsureTopic func() error
}

// HostOptions configure a Host. All fields except Lost and LoadsMax are required.
type HostOptions[S Hosted] struct {
	Topic
	// What describes the topic's contents in log messages, for example "transactions".
	What string
	// New returns an empty shard.
	New func() S
	// Load replays a partition's log into the cold store. The Host calls the returned function, with the shard's lock
	// held, when the shard becomes ready.
	Load func(ctx context.Context, s S, p *partition.Partition) (use func(), err error)
	// Lost is called, with the shard's lock held, when the partition of a loaded shard has been deleted.
	Lost func(s S)
	// LoadsMax is the number of shards that load at the same time. The default of 1 keeps disk reads sequential.
	LoadsMax   int
	LoadErrors interface{ Inc() }
	Logger     *slog.Logger
}

// Host manages the shards of an internal topic, and loads them on demand.
type Host[S Hosted] struct {
	opts    HostOptions[S]
	ctx     context.Context // cancelled by Close
	cancel  context.CancelFunc
	running sync.WaitGroup
	slot    chan struct{} // slot is a semaphore for LoadsMax.
	mu      struct {      // mu may be acquired while a shard's lock is held.
		sync.Mutex
		shards []S // by partition index; kept after the topic is deleted
		closed bool
	}
}

// NewHost returns a new Host. The caller must close it.
func NewHost[S Hosted](o HostOptions[S]) *Host[S] {
	h := &Host[S]{opts: o, slot: make(chan struct{}, max(o.LoadsMax, 1))}
	h.ctx, h.cancel = context.WithCancel(context.Background())
	return h
}

// Close cancels running loads and prevents new ones. It waits for background work, including the cleanup of deleted
// partitions.
func (h *Host[S]) Close() {
	h.mu.Lock()
	h.mu.closed = true
	h.mu.Unlock()
	h.cancel()
	h.running.Wait()
}

// All returns the shards of this volume, ordered by index.
func (h *Host[S]) All() []S {
	return slices.DeleteFunc(slices.Clone(h.byIndex()), func(s S) bool { return !h.isLocal(s.Base().Index) })
}

func (h *Host[S]) isLocal(index int32) bool { return h.opts.Local == nil || h.opts.Local(index) }

// byIndex returns a shard for each partition of the topic. Those of other volumes are never loaded.
func (h *Host[S]) byIndex() []S {
	n := int(h.opts.Partitions())
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := len(h.mu.shards); i < n; i++ {
		s := h.opts.New()
		s.Base().Index = int32(i)
		h.mu.shards = append(h.mu.shards, s)
	}
	return h.mu.shards[:n:n]
}

// Seen returns all shards that were ever created, including those of a deleted topic.
func (h *Host[S]) Seen() []S {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clip(h.mu.shards)
}

// For returns the shard responsible for id. found is false if the topic does not exist, or if the shard is in another
// volume.
func (h *Host[S]) For(id string) (s S, found bool) {
	all := h.byIndex()
	if len(all) == 0 {
		return s, false
	}
	return h.pick(all, partition.ForName(id, int32(len(all))))
}

// At is like For, but takes the index of a partition.
func (h *Host[S]) At(index int32) (s S, found bool) { return h.pick(h.byIndex(), index) }

func (h *Host[S]) pick(all []S, index int32) (s S, found bool) {
	if index < 0 || int(index) >= len(all) || !h.isLocal(index) {
		return s, false
	}
	return all[index], true
}

// EnterLocked returns nil if the shard is ready, and ErrGone if its partition was deleted or replaced. Otherwise it
// starts loading the shard, if necessary, and returns ErrLoading. The caller must hold the shard's lock.
func (h *Host[S]) EnterLocked(s S) error {
	b := s.Base()
	lost, err := h.CheckLocked(s)
	switch {
	case lost || err != nil:
		return ErrGone
	case b.P != nil:
		return nil
	case b.loading == nil:
		b.loading = make(chan struct{})
		started := h.start(func() { h.load(s) })
		if !started {
			close(b.loading)
		}
	}
	return ErrLoading
}

// start runs do in a new goroutine, unless the host is closed.
func (h *Host[S]) start(do func()) (started bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.mu.closed {
		h.running.Go(do)
	}
	return !h.mu.closed
}

// CheckLocked unloads the shard if its partition was deleted or replaced, and reports whether it did. err is set if the
// partition does not currently exist. The caller must hold the shard's lock.
func (h *Host[S]) CheckLocked(s S) (lost bool, err error) {
	b := s.Base()
	p, err := h.opts.Partition(b.Index)
	if b.P == nil || (err == nil && p == b.P) {
		return false, err
	}
	if h.opts.Lost != nil {
		h.opts.Lost(s)
	}
	gone := b.P.Num()
	b.P = nil
	h.start(func() { h.drop(gone) }) // if the host is closed, the next startup cleans up
	return true, err
}

// drop removes a deleted partition's entries from the cold store. It blocks while the disk is full, so it must not be
// called with a lock held or from a request handler.
func (h *Host[S]) drop(gone uint64) {
	if err := dropViews(h.opts.Store, gone); err != nil {
		h.opts.Logger.Warn(
			"failed to remove the stored "+h.opts.What+" of a deleted internal topic; the next startup will retry",
			"error", err)
	}
}

// Enter is like EnterLocked, but acquires the lock itself and waits for the shard to load. It returns ErrLoading if the
// load fails or ctx is cancelled first.
func (h *Host[S]) Enter(ctx context.Context, s S) (*partition.Partition, error) {
	b := s.Base()
	b.Lock()
	err := h.EnterLocked(s)
	p := b.P
	loading := b.loading
	b.Unlock()
	if !errors.Is(err, ErrLoading) {
		return p, err
	}
	// The load needs the lock to publish its result, so this waits without it.
	select {
	case <-loading:
	case <-ctx.Done():
	}
	b.Lock()
	defer b.Unlock()
	if b.P == nil {
		return nil, ErrLoading
	}
	return b.P, nil
}

// EnterAll waits until every shard has loaded or failed to load, or until ctx is cancelled.
func (h *Host[S]) EnterAll(ctx context.Context) {
	all := h.All()
	var workers sync.WaitGroup
	for first := range min(cap(h.slot), len(all)) {
		workers.Go(func() {
			for i := first; i < len(all); i += cap(h.slot) {
				if _, err := h.Enter(ctx, all[i]); errors.Is(err, ErrGone) {
					_, _ = h.Enter(ctx, all[i]) // Load the recreated topic, if any. The next request reports any error.
				}
			}
		})
	}
	workers.Wait()
}

// load loads a shard and marks it ready.
func (h *Host[S]) load(s S) {
	// The log is read without the shard's lock, which is needed only to publish the result.
	h.slot <- struct{}{}
	defer func() { <-h.slot }()
	b := s.Base()
	var use func()
	p, err := h.opts.Partition(b.Index)
	if err == nil {
		use, err = h.opts.Load(h.ctx, s, p)
	}
	b.Lock()
	defer b.Unlock()
	close(b.loading)
	b.loading = nil
	switch {
	case err == nil:
		b.P = p
		use()
	case p != nil && !errors.Is(err, partition.ErrDeleted) && h.ctx.Err() == nil:
		h.opts.LoadErrors.Inc()
		h.opts.Logger.Warn("failed to load "+h.opts.What+"; the next request will retry",
			"partition", p.Dir(), "error", err)
	}
}

// DropOrphans removes the cold store entries of partitions that no longer exist, and returns the number of such
// partitions. The callback reports whether the partition with a given number still exists.
func DropOrphans(store *coldstate.Store, live func(num uint64) bool) (int, error) {
	orphans, err := store.Orphans(live)
	if err != nil {
		return 0, err
	}
	return len(orphans), dropViews(store, orphans...)
}

func dropViews(store *coldstate.Store, nums ...uint64) error {
	b := store.NewBatch()
	defer b.Close()
	for _, num := range nums {
		b.DeletePartition(num)
	}
	return b.Commit()
}

package statelog

import (
	"context"
	"sync/atomic"

	"ottla/internal/protocol/batch"
	"ottla/internal/storage/coldstate"
	"ottla/internal/storage/partition"
	"ottla/internal/storage/seglog"
)

const (
	// applyCountMax is how many items are applied in one batch of the cold store.
	applyCountMax = 4096
	// bufferBytesMax is the largest buffer that a shard keeps between two appends.
	bufferBytesMax = 64 << 10
)

// Record describes one batch that was appended to a shard's partition.
type Record struct {
	Shard  *Shard
	P      *partition.Partition // the shard's partition at the time of the append
	Ticket seglog.Ticket
	End    int64 // the offset after the batch
	bytes  int64
}

// InLog returns r. It lets types that embed a Record implement Item.
func (r *Record) InLog() *Record { return r }

// Item is a type that embeds a Record and adds a coordinator's own data.
type Item interface{ InLog() *Record }

// QueueOptions configure a Queue. All fields are required.
type QueueOptions[T Item] struct {
	Store *coldstate.Store
	// Put adds an item's changes to the cold store batch b. It may call b.Commit, although the queue has not yet
	// advanced the checkpoint past the item. After a crash the changes are then applied again, which is harmless.
	Put func(b *coldstate.Batch, item T) error
	// Done is called, with the shard's lock held, when an item has been applied to the cold store or discarded.
	Done func(item T, failed bool)
	// Fail is called once, with the error that stopped the queue from applying items.
	Fail func(error)
}

// Queue applies appended batches to the cold store, in log order, once they are durable. After a failure it applies
// nothing more, because that would leave a gap. The next startup replays the log from the checkpoint.
type Queue[T Item] struct {
	*follower[T]
	opts   QueueOptions[T]
	batch  *coldstate.Batch
	failed bool
	bytes  atomic.Int64
}

// NewQueue returns a new Queue. The caller must call Run, which applies items until Close.
func NewQueue[T Item](o QueueOptions[T]) *Queue[T] {
	q := &Queue[T]{opts: o, batch: o.Store.NewBatch()}
	q.follower = newFollower(applyCountMax, func(item T) <-chan struct{} { return item.InLog().Ticket.Done() }, q.take)
	return q
}

// Bytes returns the total size of the batches that are not yet applied. The queue has no limit itself, so callers must
// check Bytes before they append.
func (q *Queue[T]) Bytes() int64 { return q.bytes.Load() }

// AppendLocked appends records to the log as one batch, and queues item to apply them. The shard must be loaded, and
// the caller must hold its lock.
func (q *Queue[T]) AppendLocked(
	ctx context.Context, s *Shard, h batch.Header, records []batch.Record, o partition.AppendOptions, item T,
) error {
	raw, err := batch.Build(s.buffer[:0], h, batch.CodecNone, records)
	if err != nil {
		return err
	}
	s.buffer = raw
	if cap(raw) > bufferBytesMax {
		s.buffer = nil
	}
	b, err := batch.ParseTrusted(raw)
	if err != nil {
		return err
	}
	return q.AppendBatchLocked(ctx, s, b, o, item)
}

// AppendBatchLocked is like AppendLocked, for a batch that is already encoded.
func (q *Queue[T]) AppendBatchLocked(
	ctx context.Context, s *Shard, b batch.Batch, o partition.AppendOptions, item T,
) error {
	o.Claim = seglog.ClaimState
	a, err := s.P.Append(ctx, b, o)
	if err != nil {
		return err
	}
	*item.InLog() = Record{
		Shard:  s,
		P:      s.P,
		Ticket: a.Ticket,
		End:    a.BaseOffset + int64(b.Header().LastOffsetDelta) + 1,
		bytes:  int64(b.Size()),
	}
	q.bytes.Add(int64(b.Size()))
	q.Push(item)
	return nil
}

// Close waits until all queued items have been applied or discarded. Run must have been called.
func (q *Queue[T]) Close() {
	q.follower.Close()
	q.batch.Close()
}

// take applies items whose appends have completed, unless the queue has failed. It calls Done for each in either case.
func (q *Queue[T]) take(items []T) {
	if !q.failed {
		if err := q.apply(items); err != nil {
			q.failed = true
			q.batch.Reset()
			q.opts.Fail(err)
		}
	}
	for len(items) > 0 {
		s := items[0].InLog().Shard
		s.Lock()
		for len(items) > 0 && items[0].InLog().Shard == s {
			q.bytes.Add(-items[0].InLog().bytes)
			q.opts.Done(items[0], q.failed)
			items = items[1:]
		}
		s.Unlock()
	}
}

func (q *Queue[T]) apply(items []T) error {
	for _, item := range items {
		r := item.InLog()
		if err := r.Ticket.Err(); err != nil {
			return err
		}
		if !r.isCurrent() {
			continue
		}
		if err := q.opts.Put(q.batch, item); err != nil {
			return err
		}
		// The checkpoint must be written after the changes that it covers.
		q.batch.SetCheckpoint(r.P.Num(), coldstate.Checkpoint{Offset: r.End})
		if q.batch.Bytes() >= q.opts.Store.BatchBytesMax() {
			if err := q.batch.Commit(); err != nil {
				return err
			}
		}
	}
	return q.batch.Commit()
}

// isCurrent reports whether the shard still uses the partition to which the record was appended.
func (r *Record) isCurrent() bool {
	r.Shard.Lock()
	defer r.Shard.Unlock()
	return r.Shard.P == r.P
}

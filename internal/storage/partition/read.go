package partition

import (
	"context"
	"fmt"

	"ottla/internal/protocol/batch"
	"ottla/internal/storage/pidstore"
	"ottla/internal/storage/producer"
	"ottla/internal/storage/seglog"
)

// Waiter is one fetch that waits for records, on any number of partitions.
type Waiter struct {
	// C has room for one signal: that something was committed somewhere.
	C chan struct{}
}

// NewWaiter returns a waiter that no partition knows yet.
func NewWaiter() *Waiter { return &Waiter{C: make(chan struct{}, 1)} }

// Notify signals w without blocking. A pending signal has the same effect.
func (w *Waiter) Notify() {
	select {
	case w.C <- struct{}{}:
	default:
	}
}

// Watch has w signalled whenever records are committed, until Unwatch. Watch
// first and read afterwards, else a commit in between is missed.
func (p *Partition) Watch(w *Waiter) {
	p.watch.Lock()
	defer p.watch.Unlock()
	if _, twice := p.watch.others[w]; twice || p.watch.first == w {
		return
	}
	p.o.Metrics.Waiters.Inc()
	if p.watch.first == nil {
		p.watch.first = w
		return
	}
	if p.watch.others == nil {
		p.watch.others = make(map[*Waiter]struct{}, 1)
	}
	p.watch.others[w] = struct{}{}
}

// Unwatch ends Watch. A waiter that does not watch is ignored.
func (p *Partition) Unwatch(w *Waiter) {
	p.watch.Lock()
	defer p.watch.Unlock()
	if p.watch.first == w {
		p.watch.first = nil
		p.o.Metrics.Waiters.Dec()
	}
	if _, watches := p.watch.others[w]; watches {
		delete(p.watch.others, w)
		p.o.Metrics.Waiters.Dec()
	}
	if len(p.watch.others) == 0 {
		p.watch.others = nil // an idle partition keeps no map
	}
}

func (p *Partition) wake() {
	p.watch.Lock()
	defer p.watch.Unlock()
	if p.watch.first != nil {
		p.watch.first.Notify()
	}
	for w := range p.watch.others {
		w.Notify()
	}
}

// State are the offsets of a partition at one moment.
type State struct {
	LogStart      int64
	HighWatermark int64 // consumers see below it
	Stable        int64 // the last stable offset: those with read_committed see below it
	End           int64 // appended, perhaps not durable
}

// State loads the partition if need be and returns its offsets.
func (p *Partition) State(ctx context.Context) (State, error) {
	l, err := p.open(ctx)
	if err != nil {
		return State{}, err
	}
	return p.state(l), nil
}

// Peek returns the offsets and the size of the partition, and reports whether they are known without loading it.
func (p *Partition) Peek() (s State, sizeBytes int64, known bool) {
	if l := p.log.Load(); l != nil {
		return p.state(l), l.SizeBytes(), true
	}
	return State{}, 0, p.untouched.Load()
}

// state reads the start first: the offsets only grow, so that start <= high
// watermark <= end holds in the answer whatever happens in between.
func (p *Partition) state(l *seglog.Log) State {
	s := State{LogStart: l.Start()}
	s.HighWatermark = l.Committed()
	if s.Stable = s.HighWatermark; p.transacts.Load() {
		s.Stable = max(p.prod.Stable(s.HighWatermark), s.LogStart)
	}
	s.End = l.End()
	return s
}

// CaughtUp is State when everything that was appended before the call is committed, and counts for the last stable offset.
// A producer that does not wait for the disk (acks 0 and 1) may ask for its records as
// soon as it is answered. It returns ErrUncommitted when ctx ends first.
func (p *Partition) CaughtUp(ctx context.Context) (State, error) {
	l, err := p.open(ctx)
	if err != nil {
		return State{}, err
	}
	if !l.CatchUp(ctx) {
		return State{}, fmt.Errorf("%s: %w", p.Dir(), ErrUncommitted)
	}
	if p.transacts.Load() {
		p.prod.AwaitStable(ctx, l.Committed())
	}
	return p.state(l), nil
}

// ReadResult is what one partition contributes to a fetch.
type ReadResult struct {
	Data []byte // the destination with whole batches appended
	State
}

// Read appends whole batches from offset to dst, up to the high watermark and to
// bytesMax bytes; the first batch may be larger if atLeastOne is set. An offset
// outside the log is seglog.ErrOffsetOutOfRange; State is valid in that case too.
func (p *Partition) Read(ctx context.Context, dst []byte, offset int64, bytesMax int, atLeastOne bool) (ReadResult, error) {
	l, err := p.open(ctx)
	if err != nil {
		return ReadResult{Data: dst}, err
	}
	data, err := l.ReadContext(ctx, dst, offset, bytesMax, atLeastOne)
	// The offsets are taken after the read, so that the high watermark is never
	// behind the records that go with it.
	return ReadResult{Data: data, State: p.state(l)}, err
}

// SpansSegments is seglog.Log.SpansSegments for a loaded partition.
func (p *Partition) SpansSegments(from, to int64) bool {
	l := p.log.Load()
	return l != nil && l.SpansSegments(from, to)
}

// Prefetch prepares a Read of a loaded partition; see seglog.Log.Prefetch.
func (p *Partition) Prefetch(ctx context.Context, offset, bytesMax int64) int64 {
	if l := p.log.Load(); l != nil {
		return l.Prefetch(ctx, offset, bytesMax)
	}
	return 0
}

// Summarize prepares the lookups by time of a loaded partition's next owner; see seglog.Log.Summarize.
func (p *Partition) Summarize(ctx context.Context) {
	if l := p.log.Load(); l != nil {
		l.Summarize(ctx)
	}
}

// Located is a result of Locate.
type Located struct {
	*seglog.Span
	State
	Aborted []pidstore.Aborted // only with readCommitted
}

// Locate is like Read or ReadCommitted, but leaves the batches in their file. If it returns no Span, the caller must use
// one of those methods instead; see seglog.Log.Locate.
func (p *Partition) Locate(ctx context.Context, offset int64, bytesMax int, readCommitted bool) (r Located) {
	l, err := p.open(ctx)
	if err != nil {
		return r
	}
	forgetting := p.prod.Forgetting()
	r.State = p.state(l)
	if !readCommitted {
		r.Span = l.Locate(offset, r.HighWatermark, bytesMax)
		return r
	}
	if r.Span = l.Locate(offset, r.Stable, bytesMax); r.Span == nil {
		return r
	}
	// As in ReadCommitted, the list is incomplete if compaction has dropped aborted transactions in the meantime.
	if r.Aborted, err = p.prod.Aborted(offset, r.Next); err != nil || p.prod.Forgetting() != forgetting {
		r.Release()
		return Located{}
	}
	return r
}

// walkReadBytes is how much of a log Walk reads at a time.
const walkReadBytes = 1 << 20

// Walk calls fn for the batches that hold offsets in [from, end), in their order, and returns the offset behind the last. What is
// not committed is not there. A batch is valid during the call.
func (p *Partition) Walk(ctx context.Context, from, end int64, fn func(batch.Batch) error) (next int64, err error) {
	var buf []byte
	for next = from; next < end; {
		if err := ctx.Err(); err != nil {
			return next, err
		}
		r, err := p.Read(ctx, buf[:0], next, walkReadBytes, true)
		if err != nil || len(r.Data) == 0 {
			return next, err // nothing: compacted away up to the end
		}
		buf = r.Data
		for data := r.Data; len(data) > 0; {
			b, err := batch.Parse(data)
			if err != nil {
				if l := p.log.Load(); l != nil {
					l.ReportCorrupt(err, "offset", next)
				}
				return next, err
			}
			data = data[b.Size():]
			if err := fn(b); err != nil {
				return next, err
			}
			next = b.Header().LastOffset() + 1
		}
	}
	return next, nil
}

// OffsetForTimestamp returns the first record whose timestamp is at least ts.
func (p *Partition) OffsetForTimestamp(ctx context.Context, ts int64) (batch.TimestampOffset, bool, error) {
	l, err := p.open(ctx)
	if err != nil {
		return batch.TimestampOffset{}, false, err
	}
	return l.OffsetForTimestamp(ctx, ts)
}

// MaxTimestamp returns the record with the largest timestamp.
func (p *Partition) MaxTimestamp(ctx context.Context) (batch.TimestampOffset, bool, error) {
	l, err := p.open(ctx)
	if err != nil {
		return batch.TimestampOffset{}, false, err
	}
	return l.MaxTimestamp(ctx)
}

// EpochEnd answers OffsetForLeaderEpoch: the asked epoch and the offset at which it
// ended, or -1 and -1 for one that was never in force.
func (p *Partition) EpochEnd(ctx context.Context, epoch int32) (epochOut int32, endOffset int64, err error) {
	l, err := p.open(ctx)
	if err != nil {
		return -1, -1, err
	}
	epochOut, endOffset = l.EpochEnd(epoch)
	return epochOut, endOffset, nil
}

// EpochAt returns the leader epoch under which the record at offset was written.
func (p *Partition) EpochAt(ctx context.Context, offset int64) (int32, error) {
	l, err := p.open(ctx)
	if err != nil {
		return -1, err
	}
	return l.EpochAt(offset), nil
}

// HighWatermarkOffset stands for the high watermark in DeleteRecords.
const HighWatermarkOffset = -1

// DeleteRecords moves the log start to before, or to the high watermark, durably,
// and returns it. The producers of the deleted records stay known until they have
// been idle for the expiration.
func (p *Partition) DeleteRecords(ctx context.Context, before int64) (low int64, err error) {
	low, _, err = p.MoveLogStart(ctx, before)
	return low, err
}

// MoveLogStart is like DeleteRecords, and also reports whether the log start has moved.
func (p *Partition) MoveLogStart(ctx context.Context, before int64) (low int64, moved bool, err error) {
	if p.readOnly() {
		return -1, false, ErrReadOnly
	}
	l, err := p.open(ctx)
	if err != nil {
		return -1, false, err
	}
	if !l.CatchUp(ctx) {
		return -1, false, fmt.Errorf("delete records of %s: %w", p.Dir(), ErrUncommitted)
	}
	hw := l.Committed()
	if before == HighWatermarkOffset {
		before = hw
	}
	if before < 0 || before > hw {
		return -1, false, fmt.Errorf("delete records before offset %d, valid range is [%d, %d]: %w", before, l.Start(), hw, seglog.ErrOffsetOutOfRange)
	}
	start := l.Start()
	low, err = l.DeleteRecords(before)
	if err == nil {
		p.prod.LogStartMoved(low)
	}
	return low, err == nil && low > start, err
}

// SizeBytes returns the size of the segments.
func (p *Partition) SizeBytes(ctx context.Context) (int64, error) {
	l, err := p.open(ctx)
	if err != nil {
		return 0, err
	}
	return l.SizeBytes(), nil
}

// DescribeProducers calls fn for the known producers, the most recently active
// first, at most limit of them. No lock is held while fn runs.
func (p *Partition) DescribeProducers(ctx context.Context, limit int, fn func(pid int64, e producer.Entry) error) error {
	if _, err := p.open(ctx); err != nil {
		return err
	}
	return p.prod.Describe(limit, fn)
}

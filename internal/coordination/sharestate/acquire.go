package sharestate

import (
	"context"
	"errors"
	"time"

	"ottla/internal/coordination/share"
	"ottla/internal/storage/partition"
	"ottla/internal/storage/seglog"
)

// readsMax is how often one call of Acquire reads the log while it finds only gaps and aborted records.
const readsMax = 64

// Position specifies which offsets a member would read next.
type Position struct {
	// From is the first offset that can be acquired, and To is the end of the offsets that the group may read.
	From, To int64
	// Started must be awaited before any response. Otherwise a crash could move a start offset of "latest" past records
	// that were produced after the response.
	Started Receipt
	// New is set if the start offset was unresolved before the call.
	New bool
}

// Available reports whether there may be records to acquire.
func (p Position) Available() bool { return p.From < p.To }

// Position returns the offsets that a member would read next, without reading records. Its first call resolves the
// start offset.
func (q *Queue) Position(ctx context.Context) (Position, error) {
	cfg := q.manager.opts.Config(q.group)
	p, err := q.plan(ctx, &cfg, nil)
	return p.Position, err
}

// plan is the preparation of one read.
type plan struct {
	Position
	horizon int64        // see share.State.Horizon
	end     int64        // of the window
	state   *share.State // the plan is void if a Change replaces it
}

// plan returns the offsets to read next. It resolves the start offset, and moves it past deleted records. It sets the
// horizon only if r is not nil. While memory is exhausted, it sets cfg.LocksMax to 0, so that the window cannot grow.
func (q *Queue) plan(ctx context.Context, cfg *share.Config, r *share.Request) (p plan, err error) {
	log, err := q.partition.State(ctx)
	if err != nil {
		return p, err
	}
	q.shard.Lock()
	defer q.shard.Unlock()
	isNew := q.checkLocked() == nil && q.state.Start() == share.Unresolved
	if err := q.resolveLocked(ctx, cfg); err != nil {
		return p, err
	}
	from, ok := q.state.Next(cfg)
	if from < log.LogStart {
		var out share.Outcome
		q.state.SkipTo(log.LogStart, &out)
		_, _ = q.applyLocked(&out) // The log's start implies this change, so it need not be durable.
		from, ok = q.state.Next(cfg)
		ok = ok && from >= log.LogStart // Records that wait for their dead letters keep the window before the log.
	}
	p = plan{
		Position: Position{From: from, To: log.HighWatermark, Started: *q.started, New: isNew},
		end:      q.state.End(),
		state:    q.state,
	}
	if cfg.ReadCommitted {
		p.To = log.Stable
	}
	if ok && p.To > q.state.End() && q.manager.exceeds(growPercentMax) {
		// Redeliveries need no memory, and let the window shrink.
		p.To = q.state.End()
		cfg.LocksMax = 0
		_ = q.manager.busy() // only for its warning; the fetch continues
	}
	if !ok {
		p.To = from
	}
	if r != nil && p.Available() {
		p.horizon = min(q.state.Horizon(cfg, r), p.To-1)
	}
	return p, nil
}

// resolveLocked ensures that the state is usable, and that its start offset is resolved and appended. It may release
// the lock temporarily.
func (q *Queue) resolveLocked(ctx context.Context, cfg *share.Config) error {
	if err := q.checkLocked(); err != nil {
		return err
	}
	var out share.Outcome
	if q.state.Start() == share.Unresolved {
		// The search may read the log, and must not block the shard's other queues.
		q.shard.Unlock()
		start, err := startOffset(ctx, q.partition, cfg)
		q.shard.Lock()
		if err := errors.Join(err, q.checkLocked()); err != nil {
			return err
		}
		if q.state.Start() == share.Unresolved { // Another request may have resolved it while the lock was released.
			q.state.SkipTo(start, &out)
			q.state.LeaderEpoch = q.epoch
			q.started = nil
		}
	}
	if q.started != nil {
		return nil
	}
	_, err := q.applyLocked(&out)
	return err
}

// startOffset applies share.auto.offset.reset.
func startOffset(ctx context.Context, p *partition.Partition, cfg *share.Config) (int64, error) {
	log, err := p.CaughtUp(ctx)
	switch {
	case err != nil || cfg.Reset == share.ResetEarliest:
		return log.LogStart, err
	case cfg.Reset == share.ResetByDuration:
		first, found, err := p.OffsetForTimestamp(ctx, max(time.Now().Add(-cfg.ResetAge).UnixMilli(), 0))
		if err != nil || found {
			return first.Offset, err
		}
	}
	return log.HighWatermark, nil
}

// Fetch is a member's request for the records of one partition.
type Fetch struct {
	share.Request
	BytesMax   int
	AtLeastOne bool // the first batch may exceed BytesMax
	// Reserve is called before the data grows to the given size, and returns the size for which there is memory. The
	// data exceeds that by at most one batch. It must not block. nil means no limit.
	Reserve func(bytes int) int
}

// Fetched is the result of Acquire.
type Fetched struct {
	Data     []byte // the batches that hold the acquired records
	Acquired []share.Acquired
	Started  Receipt // see Position
}

// Acquire reads records into buffer, which may be nil, and locks them for a member. It does not wait for records.
func (q *Queue) Acquire(ctx context.Context, f *Fetch, buffer []byte) (Fetched, error) {
	cfg := q.manager.opts.Config(q.group)
	q.reading.Lock()
	defer q.reading.Unlock()
	result := Fetched{Data: buffer[:0]}
	for range readsMax {
		p, err := q.plan(ctx, &cfg, &f.Request)
		result.Started = p.Started
		if err != nil || !p.Available() || f.RecordsMax <= 0 {
			return result, err
		}
		read, err := q.read(ctx, &cfg, f, p, result.Data)
		if errors.Is(err, seglog.ErrOffsetOutOfRange) { // The start of the log has moved.
			continue
		}
		if err != nil || (len(read.batches) == 0 && !f.AtLeastOne) {
			return result, err
		}
		result.Acquired, err = q.lock(&cfg, f, p, read.batches)
		result.Data = read.keep(result.Acquired)
		if err != nil || len(result.Data) > 0 {
			return result, err
		}
		// Any acquired offsets are between batches. A response without data would leave them locked.
		for _, a := range result.Acquired {
			// As in Queue.lock, the log implies this change, so it need not be durable.
			_, _ = q.Acknowledge(f.Member, []share.Ack{{Range: a.Range, Types: []int8{share.Gap}}})
		}
		result.Acquired = nil
	}
	q.shard.Lock()
	defer q.shard.Unlock()
	q.wakeLocked() // A waiting fetch continues here.
	return result, nil
}

// lock acquires records of the batches that were read for a plan.
func (q *Queue) lock(cfg *share.Config, f *Fetch, p plan, batches []share.Batch) ([]share.Acquired, error) {
	q.shard.Lock()
	defer q.shard.Unlock()
	if err := q.checkLocked(); err != nil || q.state != p.state {
		return nil, err
	}
	first := p.To
	if len(batches) > 0 {
		first = batches[0].First
	}
	var out share.Outcome
	q.state.LeaderEpoch = q.epoch
	q.state.Missing(cfg, p.From, first, &out)
	acquired := q.state.Acquire(time.Now(), cfg, &f.Request, batches, &out)
	for _, a := range acquired {
		q.manager.opts.Metrics.Delivered.Add(float64(a.Last - a.First + 1))
	}
	_, _ = q.applyLocked(&out) // The log implies these changes, so they need not be durable.
	return acquired, nil
}

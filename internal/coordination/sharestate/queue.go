package sharestate

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/iolock"
	"ottla/internal/coordination/share"
	"ottla/internal/storage/partition"
)

// Queue is a share partition in memory. It is safe for concurrent use.
type Queue struct {
	manager   *Manager
	shard     *shard
	partition *partition.Partition // the partition with the records
	group     string
	epoch     int32 // for share.State.LeaderEpoch

	// reading is held during Acquire, because concurrent members would all read the same records.
	reading iolock.Mutex
	sizes   sizes // guarded by reading

	// The following fields are guarded by the shard's lock.
	state   *share.State // nil if the share partition is not initialized
	dirty   bool         // the state has changed since its last append
	last    Receipt      // for the last append
	started *Receipt     // for the append that has the resolved start offset; nil while that is outstanding
	waiters []*partition.Waiter
	posting bool           // an attempt to write dead letters is scheduled or running
	failure *letterFailure // nil unless the last attempt has failed
	usage
}

// Open returns the share partition of a group. It waits for its load until ctx is cancelled. The caller must close the
// result at the end of its request.
func (m *Manager) Open(ctx context.Context, group string, topic [16]byte, index int32) (*Queue, error) {
	return m.open(ctx, group, topic, index, forMember)
}

// OpenBriefly is like Open, but never returns ErrBusy. The caller must not acquire records, or wait before it closes
// the result.
func (m *Manager) OpenBriefly(ctx context.Context, group string, topic [16]byte, index int32) (*Queue, error) {
	return m.open(ctx, group, topic, index, forOneStep)
}

// purpose specifies why a queue is opened.
type purpose uint8

const (
	forMember  purpose = iota
	forOneStep         // brief, so it needs no space in the budget
	forChange          // like forOneStep, and it replaces a corrupt state
)

func (m *Manager) open(ctx context.Context, group string, topic [16]byte, index int32, why purpose) (*Queue, error) {
	s, p, err := m.enter(ctx, topic, index)
	if err != nil {
		return nil, err
	}
	s.Lock()
	defer s.Unlock()
	if q := s.queues[group]; q != nil {
		q.users++
		return q, nil
	}
	if s.queues == nil {
		return nil, ErrGone
	}
	if why == forMember && m.exceeds(openPercentMax) {
		return nil, m.busy()
	}
	// After a return to an older catalog, the broker's epoch can be below the log's, which then continues.
	logEpoch, err := p.EpochAt(m.ctx, math.MaxInt64)
	var state *share.State
	if err == nil {
		state, err = m.readLocked(s, p, group)
	}
	replace := why == forChange && errors.Is(err, share.ErrCorrupt)
	switch {
	case errors.Is(err, partition.ErrDeleted):
		return nil, ErrGone
	case err != nil && !replace:
		m.opts.Logger.Warn("failed to read the state of a share partition; its records are not delivered",
			"group", group, "topic", p.Topic(), "partition", index, "error", err)
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	q := &Queue{
		manager:   m,
		shard:     s,
		partition: p,
		group:     strings.Clone(group),
		epoch:     max(p.LeaderEpoch(), logEpoch),
		state:     state,
		dirty:     replace,
		started:   &Receipt{},
	}
	q.addLocked()
	return q, nil
}

// Close ends a use that Open has started.
func (q *Queue) Close() {
	q.shard.Lock()
	defer q.shard.Unlock()
	q.usedAt = time.Now()
	q.users--
	q.settleLocked()
}

// checkLocked returns an error if the queue's state cannot be used.
func (q *Queue) checkLocked() error {
	switch {
	case q.manager.ctx.Err() != nil:
		return ErrUnavailable
	case q.removed:
		return ErrGone
	case q.state == nil:
		return ErrUninitialized
	}
	return nil
}

// Acknowledge applies a member's acknowledgements, which must have passed share.Validate. It does not wait for the
// disk.
func (q *Queue) Acknowledge(member string, acks []share.Ack) (Receipt, error) {
	return q.step(func(cfg *share.Config, out *share.Outcome) error {
		return q.state.Acknowledge(time.Now(), cfg, member, acks, out)
	})
}

// Abandon releases all records of a member whose session has ended. It does not wait for the disk.
func (q *Queue) Abandon(member string) (Receipt, error) {
	return q.step(func(cfg *share.Config, out *share.Outcome) error {
		q.state.Abandon(cfg, member, out)
		return nil
	})
}

func (q *Queue) step(do func(*share.Config, *share.Outcome) error) (Receipt, error) {
	cfg := q.manager.opts.Config(q.group)
	q.shard.Lock()
	defer q.shard.Unlock()
	if err := q.checkLocked(); err != nil {
		return Receipt{}, err
	}
	var out share.Outcome
	if err := do(&cfg, &out); err != nil {
		return Receipt{}, err
	}
	return q.applyLocked(&out)
}

// applyLocked reports and stores the outcome of a step.
func (q *Queue) applyLocked(out *share.Outcome) (Receipt, error) {
	if out.Changed {
		q.dirty = true
		q.report(out)
		q.wakeLocked()
	}
	defer q.settleLocked()
	return q.saveLocked()
}

func (q *Queue) report(out *share.Outcome) {
	m := q.manager.opts.Metrics
	m.Accepted.Add(float64(out.Accepted))
	m.Released.Add(float64(out.Released))
	m.Rejected.Add(float64(out.Rejected))
	m.Abandoned.Add(float64(out.Abandoned))
	for _, r := range out.Exhausted {
		m.Exhausted.Add(float64(r.Last - r.First + 1))
		q.manager.opts.Logger.Warn("a record has used up its deliveries; its share group will not receive it again",
			"group", q.group, "topic", q.partition.Topic(), "partition", q.partition.Index(),
			"offset", r.First, "records", r.Last-r.First+1)
	}
}

// Watch signals w when records may have become available, until Unwatch. The caller must watch first, and check
// afterwards.
//
// New records in the log signal all waiters. Any other change signals only the one that has waited longest, which
// passes the signal on when it leaves. So members take turns while the window is full.
func (q *Queue) Watch(w *partition.Waiter) {
	q.partition.Watch(w)
	q.shard.Lock()
	defer q.shard.Unlock()
	q.waiters = append(q.waiters, w)
}

// Unwatch ends Watch.
func (q *Queue) Unwatch(w *partition.Waiter) {
	q.partition.Unwatch(w)
	q.shard.Lock()
	defer q.shard.Unlock()
	if i := slices.Index(q.waiters, w); i >= 0 {
		q.waiters = slices.Delete(q.waiters, i, i+1)
		if i == 0 {
			q.wakeLocked()
		}
	}
}

func (q *Queue) wakeLocked() {
	if len(q.waiters) > 0 {
		q.waiters[0].Notify()
	}
}

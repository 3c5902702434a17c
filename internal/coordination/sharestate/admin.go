package sharestate

import (
	"context"
	"errors"

	"ottla/internal/coordination/share"
)

// Apply executes a coordinator's decision for partitions of this volume, and waits until the result is durable. After
// an error, the caller must repeat it. It returns ErrUninitialized if this volume does not have the state topic yet.
//
// Apply always appends, so its success also proves that the broker owned the volume.
func (m *Manager) Apply(ctx context.Context, c *share.Change) error {
	receipts := make([]Receipt, len(c.Partitions))
	for i, p := range c.Partitions {
		q, err := m.open(ctx, string(c.Group), c.Topic, p.Partition, forChange)
		if err != nil {
			return err
		}
		receipts[i], err = q.replace(c, p.Offset)
		q.Close()
		if err != nil {
			return err
		}
	}
	// Wait only after all appends, so that they can share a commit.
	for _, r := range receipts {
		if err := r.Wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (q *Queue) replace(c *share.Change, start int64) (Receipt, error) {
	log, err := q.partition.State(q.manager.ctx)
	if err != nil {
		return Receipt{}, err
	}
	q.shard.Lock()
	defer q.shard.Unlock()
	if err := q.checkLocked(); err != nil && !errors.Is(err, ErrUninitialized) {
		return Receipt{}, err
	}
	if q.state == nil || c.Stamp.After(q.state.Stamp) {
		if q.state != nil && q.state.Waiting() > 0 {
			return Receipt{}, errLettersWait
		}
		q.state = share.New(c.Stamp, start)
		if c.Delete {
			q.state = nil
		} else if start <= log.End { // The log may still lose the records before start, and reuse their offsets.
			q.state.LeaderEpoch = q.epoch
		}
	}
	return q.applyLocked(&share.Outcome{Changed: true})
}

// Summary describes the share partition of a group. In a cluster, the caller must confirm afterwards that the broker
// still owns the volume.
func (m *Manager) Summary(ctx context.Context, group string, topic [16]byte, index int32) (share.Summary, error) {
	summary := share.Summary{Start: share.Unresolved, Lag: -1, LeaderEpoch: -1}
	if m.opts.Config(group).DeadLetters {
		summary.Letters = new(0)
	}
	q, err := m.OpenBriefly(ctx, group, topic, index)
	if errors.Is(err, ErrUninitialized) {
		return summary, nil
	}
	if err != nil {
		return summary, err
	}
	defer q.Close()
	log, err := q.partition.State(ctx) // This may wait for the partition to load, so it precedes the lock.
	if err != nil {
		return summary, err
	}
	q.shard.Lock()
	defer q.shard.Unlock()
	summary.LeaderEpoch = q.partition.LeaderEpoch()
	if s := q.state; s != nil && s.Start() != share.Unresolved {
		summary.Start = s.Start()
		summary.Lag = s.Lag(log.LogStart, log.HighWatermark)
		summary.Locked = s.Locked()
		summary.Finished = s.Finished()
		if s.Waiting() > 0 {
			summary.Letters = new(s.Waiting())
		}
		if s.Waiting() > 0 && q.failure != nil {
			summary.Blocked = q.failure.cause
		}
	}
	return summary, nil
}

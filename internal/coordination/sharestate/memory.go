package sharestate

import (
	"time"

	"ottla/internal/coordination/share"
)

// This file determines how long a queue remains in memory, and runs its timer.

// Each of these uses stops at a percentage of Options.MemoryBytes. The order leaves space for the open queues to make
// progress, which frees memory.
const (
	keepPercentMax = 50  // keeping an idle queue
	openPercentMax = 75  // loading a queue for a member
	growPercentMax = 100 // acquiring records after a window
)

const (
	// queueBytes is the approximate size of a queue with its timer and an empty state.
	queueBytes = 640
	// idleTimeMax is how long an unused queue remains in memory.
	idleTimeMax = 10 * time.Second
	// retryInterval is the time after which a failed append is retried.
	retryInterval = time.Second
)

// usage is the bookkeeping of a queue. It is guarded by the shard's lock.
type usage struct {
	users   int // requests and pending writes
	usedAt  time.Time
	removed bool
	bytes   int64 // as counted in the manager
	locked  int   // the number of acquired records, as counted in the metrics
	blocked int   // likewise, the records whose dead letters cannot be written
	timer   *time.Timer
	due     time.Time // when the timer fires; zero if it is not running
}

func (m *Manager) exceeds(percent int64) bool { return m.bytes.Load() > m.opts.MemoryBytes/100*percent }

// busy reports that a member has to wait for memory, and returns ErrBusy.
func (m *Manager) busy() error {
	m.opts.Logger.Warn("share groups are waiting for memory; raise share.state.memory.bytes", "bytes", m.opts.MemoryBytes)
	return ErrBusy
}

// addLocked registers a new queue with one user.
func (q *Queue) addLocked() {
	q.shard.queues[q.group] = q
	q.manager.opts.Metrics.Partitions.Inc()
	q.users = 1
	q.restoreFailureLocked()
	q.settleLocked()
}

func (q *Queue) removeLocked() {
	delete(q.shard.queues, q.group)
	q.manager.opts.Metrics.Partitions.Dec()
	q.countLocked(0, 0, 0)
	q.removed = true
	if q.timer != nil {
		q.timer.Stop()
	}
	q.wakeLocked()
}

func (q *Queue) countLocked(bytes int64, locked, blocked int) {
	if bytes == q.bytes && locked == q.locked && blocked == q.blocked {
		return
	}
	q.manager.bytes.Add(bytes - q.bytes)
	q.manager.opts.Metrics.MemoryBytes.Add(float64(bytes - q.bytes))
	q.manager.opts.Metrics.Locked.Add(float64(locked - q.locked))
	q.manager.opts.Metrics.Blocked.Add(float64(blocked - q.blocked))
	q.bytes = bytes
	q.locked = locked
	q.blocked = blocked
}

// settleLocked must follow each change of a queue. It counts its memory, and sets its timer or removes it.
func (q *Queue) settleLocked() {
	if q.removed {
		return
	}
	bytes := int64(queueBytes + len(q.group))
	locked := 0
	waiting := 0
	blocked := 0
	if q.state != nil {
		bytes += q.state.Bytes()
		locked = q.state.Locked()
		waiting = q.state.Waiting()
	}
	if q.failure != nil {
		blocked = waiting
	}
	q.countLocked(bytes, locked, blocked)
	if waiting > 0 {
		q.postLocked()
	}
	// An unsaved change or a lock needs the timer, whether or not the queue is in use.
	if q.dirty {
		q.scheduleLocked(time.Now().Add(retryInterval))
		return
	}
	if locked > 0 {
		deadline, _ := q.state.Deadline()
		q.scheduleLocked(deadline)
		return
	}
	if q.users > 0 || q.posting {
		return // A queue in use must remain in memory.
	}
	switch {
	case waiting > 0:
		if q.manager.exceeds(keepPercentMax) {
			q.unloadLocked()
		}
	case q.state == nil || q.manager.exceeds(keepPercentMax) || time.Since(q.usedAt) >= idleTimeMax:
		q.removeLocked()
	default:
		q.scheduleLocked(q.usedAt.Add(idleTimeMax))
	}
}

// scheduleLocked makes the timer fire no later than at the given time.
func (q *Queue) scheduleLocked(at time.Time) {
	switch {
	case q.timer == nil:
		q.timer = time.AfterFunc(time.Until(at), q.tick)
	case q.due.IsZero() || at.Before(q.due):
		q.timer.Reset(time.Until(at))
	default:
		return
	}
	q.due = at
}

func (q *Queue) tick() {
	cfg := q.manager.opts.Config(q.group)
	q.shard.Lock()
	defer q.shard.Unlock()
	q.due = time.Time{}
	if q.removed || q.manager.ctx.Err() != nil {
		return
	}
	var out share.Outcome
	if q.state != nil {
		q.state.Expire(time.Now(), &cfg, &out)
	}
	_, _ = q.applyLocked(&out) // The next tick retries.
}

package sharestate

import (
	"context"
	"maps"
	"slices"
	"time"

	"ottla/internal/base/backoff"
	"ottla/internal/base/timing"
	"ottla/internal/coordination/share"
)

// A dead-letter topic can be blocked for days, in any number of share partitions. While memory is scarce, their states
// therefore leave it between attempts. The cold store has them, and a sweep loads a few at a time for another attempt.

const (
	// sweepInterval is the pause between two sweeps.
	sweepInterval = 5 * time.Second
	// laneBacklogMax limits the queues that wait in a lane of the poster while memory is scarce, since they cannot be
	// unloaded.
	laneBacklogMax = 32
	// backlogPause is how often a sweep checks whether it may load the next queue.
	backlogPause = 10 * time.Millisecond
)

// unloadedLetters describes the waiting records of a shard's queues that are not in memory.
type unloadedLetters struct {
	records int       // counted as blocked in the metrics
	warnAt  time.Time // replaces letterFailure.warnAt; zero if no attempt has failed
}

// isCrowded reports whether memory is scarce, and a lane of the poster may take no further queue.
func (m *Manager) isCrowded(l *lane) bool {
	if !m.exceeds(keepPercentMax) {
		return false
	}
	m.poster.mu.Lock()
	defer m.poster.mu.Unlock()
	return len(l.due) >= laneBacklogMax
}

// awaitLanes returns false if ctx or the manager is cancelled before another queue may be loaded for its dead letters.
func (m *Manager) awaitLanes(ctx context.Context) bool {
	for m.isCrowded(&m.poster.first) || m.isCrowded(&m.poster.retries) {
		if m.ctx.Err() != nil || !timing.Sleep(ctx, backlogPause) {
			return false
		}
	}
	return true
}

// countUnloadedLocked changes the number of a shard's waiting records that are not in memory.
func (m *Manager) countUnloadedLocked(s *shard, change int) {
	change = max(change, -s.unloaded.records) // A stored state can have more than its truncated copy in memory had.
	s.unloaded.records += change
	m.opts.Metrics.Blocked.Add(float64(change))
}

// storedLetters counts the waiting records in the states of a partition of a state topic.
func (m *Manager) storedLetters(num uint64) (records int, err error) {
	count := func(_, value []byte) ([]byte, error) {
		if !share.HasLetters(value) {
			return nil, nil
		}
		if state, err := share.Decode(value); err == nil { // The load of a corrupt state reports it.
			records += state.Waiting()
		}
		return nil, m.ctx.Err()
	}
	var from []byte
	for more := true; more && err == nil; {
		from, more, err = m.opts.Store.ScanBytes(num, coldKey(nil), from, resumeScanMax, count)
	}
	return records, err
}

// unloadLocked removes a queue that has waiting records, and leaves them to the sweep.
func (q *Queue) unloadLocked() {
	if u := &q.shard.unloaded; q.failure != nil && q.failure.warnAt.After(u.warnAt) {
		u.warnAt = q.failure.warnAt
	}
	q.manager.countUnloadedLocked(q.shard, q.state.Waiting())
	q.removeLocked()
	q.manager.sweepLater(q.shard.topic)
}

// restoreFailureLocked lets a queue that was just loaded continue the failures of those that were unloaded.
func (q *Queue) restoreFailureLocked() {
	u := &q.shard.unloaded
	if q.state != nil && q.state.Waiting() > 0 && !u.warnAt.IsZero() {
		q.failure = &letterFailure{pauses: backoff.Doubling(letterRetryMax, letterRetryMax), warnAt: u.warnAt}
	}
	if u.records == 0 {
		u.warnAt = time.Time{}
	}
}

// awaitUnloadable waits until a state is durable, if memory is scarce. Its queue cannot leave memory before, so this
// keeps a sweep from loading queues faster than they leave.
func (m *Manager) awaitUnloadable(stored Receipt) {
	if m.exceeds(keepPercentMax) {
		ctx, cancel := context.WithTimeout(m.ctx, letterStepTimeout)
		defer cancel()
		_ = stored.Wait(ctx) // The log reports its failures.
	}
}

// sweepLater includes a topic in the next sweep.
func (m *Manager) sweepLater(topic [16]byte) {
	p := &m.poster
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return
	}
	if p.unloaded == nil {
		p.unloaded = map[[16]byte]bool{}
		m.running.Go(m.sweep)
	}
	p.unloaded[topic] = true
}

// sweep runs until no queue was unloaded since the start of its last pass.
func (m *Manager) sweep() {
	for timing.Sleep(m.ctx, sweepInterval) {
		topics := m.poster.takeUnloaded()
		if len(topics) == 0 {
			return
		}
		for _, topic := range topics {
			if !m.resumeTopic(m.ctx, topic) {
				m.sweepLater(topic)
			}
		}
	}
}

// takeUnloaded returns the topics for a pass of the sweep. If there are none, the sweep must exit.
func (p *poster) takeUnloaded() [][16]byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	topics := slices.Collect(maps.Keys(p.unloaded))
	clear(p.unloaded)
	if len(topics) == 0 {
		p.unloaded = nil
	}
	return topics
}

package coordinator

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/backoff"
	"ottla/internal/base/timing"
	"ottla/internal/coordination/share"
)

const (
	// shareCallsMax limits the concurrent calls of ShareStates.Apply. First attempts and retries each have this many,
	// so that retries to an unavailable volume do not delay other groups.
	shareCallsMax = 64
	// shareCallTimeout limits one call.
	shareCallTimeout = 30 * time.Second
	// The pause before a retry doubles from shareRetryMin to shareRetryMax.
	shareRetryMin = 50 * time.Millisecond
	shareRetryMax = 2 * time.Second
	// shareWarnAfter is how long changes must have failed before each warning. It exceeds the time of a takeover.
	shareWarnAfter = time.Minute
)

// changeSender applies the pending changes of share groups. Such a group remains in memory, and has one goroutine here.
type changeSender struct {
	coordinator    *Coordinator
	first, retries chan struct{} // semaphores for shareCallsMax
	running        sync.WaitGroup
	mu             struct {
		sync.Mutex
		// groups has an entry for each goroutine. Entries are added and removed under the lock of their shard, so a
		// goroutine cannot exit while a step relies on it.
		groups map[changingGroup]bool
		closed bool
	}
}

// changingGroup identifies a group by name, because a failed append replaces its live.
type changingGroup struct {
	shard *shard
	id    string
}

func newChangeSender(c *Coordinator) *changeSender {
	w := &changeSender{
		coordinator: c,
		first:       make(chan struct{}, shareCallsMax),
		retries:     make(chan struct{}, shareCallsMax),
	}
	w.mu.groups = map[changingGroup]bool{}
	return w
}

// close waits for the goroutines. The coordinator's context must be cancelled.
func (w *changeSender) close() {
	w.mu.Lock()
	w.mu.closed = true
	w.mu.Unlock()
	w.running.Wait()
}

// admit returns an error if Limits.ChangingGroupsMax is reached, and counts that as a rejected request.
func (w *changeSender) admit() error {
	w.mu.Lock()
	n := len(w.mu.groups)
	w.mu.Unlock()
	if n < w.coordinator.o.Limits.ChangingGroupsMax {
		return nil
	}
	w.coordinator.usage.refused(limitChanging, int64(n))
	return kerr.CoordinatorLoadInProgress
}

// watchLocked starts a goroutine for the group if it needs one. The caller must hold the shard's lock.
func (w *changeSender) watchLocked(s *shard, l *live) {
	if !l.g.HasPendingChanges() || w.coordinator.o.Shares == nil {
		return
	}
	g := changingGroup{s, l.g.ID()}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.mu.closed && !w.mu.groups[g] {
		w.mu.groups[g] = true
		w.running.Go(func() { w.run(g) })
	}
}

// run applies a group's pending changes, and retries failures. It ends when none remain, or the coordinator closes.
func (w *changeSender) run(g changingGroup) {
	slots := w.first
	pauses := backoff.Doubling(shareRetryMin, shareRetryMax)
	since := time.Now()
	for {
		changes, durable := w.next(g)
		if len(changes) == 0 {
			return
		}
		err := ErrOffline
		// A change is sent only when its record is durable, because a crash could otherwise reuse its stamp.
		if durable == nil || awaitChange(w.coordinator.ctx, durable) == 0 {
			var applied []share.Change
			applied, err = w.apply(changes, slots)
			// The changes that have succeeded are recorded even if others have failed.
			recordErr := g.record(applied)
			err = cmp.Or(err, recordErr)
		}
		if err == nil {
			slots = w.first
			pauses.Reset()
			since = time.Now()
			continue
		}
		if !timing.Sleep(w.coordinator.ctx, pauses.Next()) {
			return
		}
		slots = w.retries
		if time.Since(since) >= shareWarnAfter {
			w.coordinator.warn("failed to initialize, reset or delete partitions of a share group; will retry", "group", g.id, "error", err)
			since = time.Now()
		}
	}
}

// liveLocked returns nil if the group is not in memory or not usable. Loading it calls watchLocked again.
func (g changingGroup) liveLocked() *live {
	if g.shard.enterLocked() != 0 {
		return nil
	}
	if l := g.shard.mu.groups[g.id]; l != nil && !l.broken {
		return l
	}
	return nil
}

// next returns the group's pending changes, and a future unless their records are already durable. If there are no
// changes, the goroutine must exit.
func (w *changeSender) next(g changingGroup) ([]share.Change, *Future) {
	g.shard.mu.Lock()
	defer g.shard.mu.Unlock()
	if l := g.liveLocked(); l != nil && l.g.HasPendingChanges() {
		return l.g.PendingChanges(), l.appliedLocked()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.mu.groups, g)
	return nil, nil
}

// apply tries each change once. It returns those that succeeded, and the first error.
func (w *changeSender) apply(changes []share.Change, slots chan struct{}) (applied []share.Change, err error) {
	errs := make([]error, len(changes))
	var calls sync.WaitGroup
	for i := range changes {
		select {
		case slots <- struct{}{}:
		case <-w.coordinator.ctx.Done():
			errs[i] = ErrOffline
			continue
		}
		calls.Go(func() {
			ctx, cancel := context.WithTimeout(w.coordinator.ctx, shareCallTimeout)
			defer cancel()
			errs[i] = w.coordinator.o.Shares.Apply(ctx, &changes[i])
			<-slots
		})
	}
	calls.Wait()
	for i := range changes {
		if errs[i] == nil {
			applied = append(applied, changes[i])
		}
	}
	return applied, cmp.Or(errs...)
}

// record reports applied changes to the group, and appends its records.
func (g changingGroup) record(applied []share.Change) error {
	g.shard.mu.Lock()
	defer g.shard.mu.Unlock()
	l := g.liveLocked()
	if l == nil {
		return ErrOffline
	}
	l.g.ChangesApplied(applied, &g.shard.mu.out)
	g.shard.settleLocked(l, time.Now())
	if l.broken {
		return ErrOffline
	}
	return nil
}

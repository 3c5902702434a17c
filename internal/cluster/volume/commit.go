package volume

import (
	"context"
	"slices"
	"time"

	"ottla/internal/cluster/logdb"
)

const (
	// waitingBytesMax is the amount of buffered changes at which writes block until the next commit starts.
	waitingBytesMax = 128 << 20
	// commitBytes is the amount of buffered changes that triggers a commit without a sync.
	commitBytes = 8 << 20
	// lazyWait is how long changes stay buffered if no sync requests a commit.
	lazyWait = 10 * time.Second
	// idleWait is how long the commit loop sleeps without any work, unless it is woken.
	idleWait = time.Hour
	// syncGrace is how long the commit loop pauses after a commit before it starts another that no sync has requested.
	// A caller whose sync has just returned is likely to sync again. Without the pause, that sync would just miss the
	// next commit, and would wait for both that commit and the one after it.
	syncGrace = 5 * time.Millisecond
	// pauseMax is the longest delay that one call of PauseCommits causes.
	pauseMax = 5 * time.Second
)

// change waits until the volume can accept another change, and then calls do with v.mu held. do must apply the change
// to the local copy and record it.
func (v *Volume) change(do func() error) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	for v.mu.err == nil && (v.fullLocked() || v.mu.splitTo != 0) {
		v.waitLocked()
	}
	if v.mu.err != nil {
		return v.mu.err
	}
	return do()
}

// fullLocked reports whether new changes must wait, either for a commit to empty the buffer or for a checkpoint. The
// latter limits the log that a takeover reads to twice Options.CheckpointBytes.
func (v *Volume) fullLocked() bool {
	waiting := v.mu.changes.bytes
	switch {
	case v.inspected, v.loading:
		return false
	case waiting >= v.waitingLimit():
		return true
	case v.options.CheckpointBytes <= 0 || v.mu.logBytes+waiting < 2*v.checkpointBytes():
		return false
	}
	// After a failed checkpoint, the log may grow a little until the next attempt.
	return v.mu.checkpointing || v.mu.logBytes+waiting >= v.mu.retryBytes
}

// recordLocked applies a change to the in-memory file table, and buffers it for the next commit to the object store.
func (v *Volume) recordLocked(c *change) {
	// Find the file first, because a rename takes its old name out of the table.
	f := v.mu.table.files[c.id]
	if c.kind == kindRename {
		f = v.mu.table.names[c.name]
	}
	v.mu.table.apply(c)
	if v.inspected {
		return
	}
	before := v.mu.changes.bytes
	v.mu.changes.add(c)
	v.mu.count++
	if t := v.tail.Load(); t != nil {
		v.planRowLocked(t, c, f, before)
	}
	if before == 0 {
		v.mu.since = time.Now()
	}
	// Wake the commit loop only if its deadline moves: the first change starts lazyWait, and commitBytes ends it.
	if before == 0 || (before < commitBytes && v.mu.changes.bytes >= commitBytes) {
		v.signal()
	}
}

func (v *Volume) signal() { notify(v.wake) }

func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// run is the commit loop. It makes one commit at a time; changes that arrive during a commit share the next one. It
// ends when a request fails for good, or when v.ctx is cancelled.
func (v *Volume) run() {
	defer close(v.ended)
	var began time.Time // the start of the last commit
	for {
		shrunk := v.shrunk.Swap(false)
		if shrunk {
			v.running.Go(v.evict)
		}
		owned := v.steer()
		if !owned {
			return
		}
		wait, confirming := v.untilCommit(time.Now())
		wait = max(wait, v.Interval()-time.Since(began))
		switch {
		case wait <= 0:
			began = time.Now()
			owned = v.commit()
		case confirming: // This runs in the loop, because no commit may have an unknown outcome during it (rule 5).
			owned = v.confirmPending()
		default:
			select {
			case <-time.After(wait):
			case <-v.wake:
			case <-v.ctx.Done():
				return
			}
		}
		if !owned {
			return
		}
	}
}

// untilCommit returns the time until the next commit, ignoring Options.Interval, and whether a ConfirmOwnership call is
// waiting.
func (v *Volume) untilCommit(now time.Time) (wait time.Duration, confirming bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return max(v.untilDueLocked(now), v.mu.paused.Sub(now), v.mu.rested.Sub(now), 0), len(v.mu.confirmations) > 0
}

// untilDueLocked returns the time until a commit is due, ignoring all pauses. It is negative if one is overdue.
func (v *Volume) untilDueLocked(now time.Time) time.Duration {
	t := v.tail.Load()
	if t != nil && t.ctx.Err() != nil { // The next commit closes the tail.
		return 0
	}
	if t == nil && v.headIsStaleLocked() { // With a tail, bundleLoop writes the header.
		return 0
	}
	if v.mu.wanted > v.mu.done {
		// A confirmation would make its own request during the wait, whereas the commit includes it.
		if v.mu.gather.waits() && len(v.mu.confirmations) == 0 {
			return v.mu.gather.deadline.Sub(now)
		}
		return 0
	}
	if v.needsCommitLocked() {
		return v.mu.committed.Add(syncGrace).Sub(now)
	}
	if v.mu.changes.bytes > 0 {
		return v.mu.since.Add(lazyWait).Sub(now)
	}
	return idleWait
}

// needsCommitLocked reports whether a commit is needed without a sync: to adopt a checkpoint, to empty a large buffer,
// or to start a checkpoint.
func (v *Volume) needsCommitLocked() bool {
	if v.mu.ready != nil || v.mu.changes.bytes >= min(commitBytes, v.waitingLimit()) {
		return true
	}
	return !v.mu.checkpointing && (v.needsCheckpointLocked() || v.fullLocked())
}

// Interval returns the shortest time between the starts of two commits.
func (v *Volume) Interval() time.Duration {
	if v.tail.Load() != nil {
		return max(v.options.RowInterval, 0)
	}
	return max(v.options.Interval, 0)
}

// PauseCommits keeps commits from starting for d, at most pauseMax, so that an export can find the positions that all
// volumes had at one moment. It does not wait for a commit in progress. It replaces an earlier pause, so a d of 0 ends
// one.
func (v *Volume) PauseCommits(d time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.mu.paused = time.Now().Add(min(d, pauseMax))
	v.signal()
}

// confirmPending completes the waiting ConfirmOwnership calls with one request. No commit may be in progress.
func (v *Volume) confirmPending() (owned bool) {
	v.mu.Lock()
	confirmations := v.mu.confirmations
	v.mu.confirmations = nil
	v.mu.Unlock()
	err := v.awaitStore(0, func() error {
		if t := v.tail.Load(); t != nil {
			return v.confirmTail(t)
		}
		return v.log.confirmOwnership(v.ctx)
	})
	return v.settle(confirmations, err)
}

// settle sends err to the given ConfirmOwnership calls. A non-nil err also fails the volume.
func (v *Volume) settle(confirmations []chan error, err error) (owned bool) {
	if err != nil {
		v.fail(err)
		err = v.Err() // If an earlier failure has cancelled the request, report that one.
	}
	for _, result := range confirmations {
		result <- err
	}
	return err == nil
}

// changeSet is the content of one commit.
type changeSet struct {
	changes changeBuffer
	count   int64 // the number of changes recorded so far, including these
	plan    rowPlan
	whole   bool       // the changes go into the log object, however many parts they have
	ready   *base      // an uploaded checkpoint that takes effect with the commit, or nil
	cut     *base      // a checkpoint that starts after the commit, or nil
	row     logdb.Mark // the last row of the database that the commit includes or follows
	missing logdb.Mark // head.Missing; an owner that serves has found all rows, so its commits clear that
	closes  *tail      // the tail that the commit closes, or nil
}

// commit makes all buffered changes durable. It also completes the ConfirmOwnership calls that started before it.
func (v *Volume) commit() (owned bool) {
	v.mu.Lock()
	b := changeSet{changes: v.mu.changes, count: v.mu.count, ready: v.mu.ready}
	// Take the confirmations now. The commit proves nothing for a call that starts after its first attempt (rule 5).
	confirmations := v.mu.confirmations
	v.mu.changes = changeBuffer{previous: b.changes.bytes}
	v.mu.confirmations = nil
	v.mu.ready = nil
	syncs := v.mu.gather.startCommit()
	v.mu.logBytes += b.changes.bytes
	v.mu.started = b.count
	write := v.appendToLog
	if t := v.tail.Load(); t != nil {
		write = func(b changeSet) error { return v.commitToTail(t, b) }
		b.plan = t.plan
		t.plan = rowPlan{}
	} else {
		v.mu.positions++
	}
	// Cut under the same lock that took the changes, so that the snapshot is exactly the state after this commit.
	b.cut = v.cutLocked()
	v.broadcastLocked() // The buffer is empty again, so blocked writers can fill it during this commit.
	v.mu.Unlock()
	started := time.Now()
	err := v.awaitStore(b.changes.bytes, func() error { return write(b) })
	owned = v.settle(confirmations, err)
	if !owned {
		return false
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.mu.done = b.count
	v.mu.committed = time.Now()
	v.mu.gather.endCommit(b.changes.bytes, syncs, started, v.mu.committed)
	v.meter.committed.Add(b.changes.bytes)
	if v.mu.preparing && b.ready == nil { // Leave the link to the checkpoint for as long as the commit has used it.
		v.mu.rested = time.Now().Add(min(time.Since(started), prepareRestMax))
	}
	v.broadcastLocked()
	return true
}

// appendToLog writes a commit to the log in the store, and then adopts and starts its checkpoints.
func (v *Volume) appendToLog(b changeSet) error {
	h := &v.log.head // After a failure, the volume writes no other header.
	h.Format = int(v.level.Load())
	h.Void = v.voidSequences()
	if b.closes != nil {
		v.closeHead(&b, b.closes)
	}
	n, err := v.log.append(v.ctx, b)
	if err != nil {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.last.Store(n)
	v.mu.logged = time.Now()
	v.mu.listed.level = h.Format
	v.mu.listed.void = len(h.Void)
	if b.closes != nil {
		v.mu.void = append(slices.Clip(v.mu.void), h.Void[len(h.Void)-1])
	}
	// A checkpoint takes effect only now that a log object refers to it (rule 3). Until then, the local copy had to
	// keep its bytes, and the sweep the objects that it replaces.
	if b.ready != nil {
		v.adoptLocked(b.ready)
		v.running.Go(v.evict)
		notify(v.adopted)
	}
	// A checkpoint starts only now, because it must name the position that it covers.
	if b.cut != nil {
		b.cut.Covered = n
		b.cut.Fences = slices.Clone(v.log.fences)
		v.running.Go(func() { v.checkpoint(b.cut) })
	}
	return nil
}

// broadcastLocked wakes the goroutines that are waiting for a commit, a checkpoint or buffer space.
func (v *Volume) broadcastLocked() {
	close(v.mu.turned)
	v.mu.turned = make(chan struct{})
}

// sync blocks until all earlier changes are committed.
func (v *Volume) sync() error {
	_, err := v.awaitSync(v.startSync())
	return err
}

// startSync requests a commit of all earlier changes, and returns their number.
func (v *Volume) startSync() int64 {
	v.mu.Lock()
	defer v.mu.Unlock()
	gathering := v.mu.gather.waits()
	if v.mu.count > max(v.mu.wanted, v.mu.started) {
		v.mu.gather.noteSync(v.mu.changes.bytes)
	}
	// Any other sync finds that the commit loop has been woken, or has no work.
	first := v.mu.wanted <= v.mu.done && v.mu.count > v.mu.done
	if first || (gathering && !v.mu.gather.waits()) {
		v.signal()
	}
	v.mu.wanted = v.mu.count
	return v.mu.count
}

// awaitSync blocks until want changes are committed, and returns how many are.
func (v *Volume) awaitSync(want int64) (done int64, err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for v.mu.err == nil && v.mu.done < want {
		v.sleepLocked() // startSync has woken the commit loop.
	}
	if v.mu.done >= want {
		return v.mu.done, nil
	}
	return v.mu.done, v.mu.err
}

// waitLocked is like sleepLocked, but first makes the commit loop check for work.
func (v *Volume) waitLocked() {
	v.signal()
	v.sleepLocked()
}

// sleepLocked releases v.mu until the next call of broadcastLocked.
func (v *Volume) sleepLocked() {
	turned := v.mu.turned
	v.mu.Unlock()
	<-turned
	v.mu.Lock()
}

// ConfirmOwnership returns nil if this process still owned the volume at some point after the call started.
func (v *Volume) ConfirmOwnership(ctx context.Context) error {
	result := make(chan error, 1)
	v.mu.Lock()
	if err := v.mu.err; err != nil {
		v.mu.Unlock()
		return err
	}
	v.mu.confirmations = append(v.mu.confirmations, result)
	v.mu.Unlock()
	v.signal()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		v.mu.Lock()
		defer v.mu.Unlock()
		// Remove the waiter, or abandoned waiters would pile up during an outage of the store.
		v.mu.confirmations = slices.DeleteFunc(v.mu.confirmations, func(c chan error) bool { return c == result })
		return context.Cause(ctx)
	}
}

package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"
)

const (
	// BundleInterval is the time between two bundles, unless one is needed sooner.
	BundleInterval = 2 * time.Second
	// A bundle starts early once it has bundleBytes. Up to bundleObjectMax it is one object, which saves requests,
	// unless a commit waits for it.
	bundleBytes     = 12 << 20
	bundleObjectMax = 16 << 20
	// closeBundleMax is how long Close waits for the last bundle. The next owner can write it too.
	closeBundleMax = 5 * time.Second
)

// enqueue adds a commit to the next bundle. If it is urgent, that does not wait for BundleInterval.
func (v *Volume) enqueue(t *tail, b changeSet, urgent bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	t.last = b.row
	t.bytes += b.changes.bytes
	// A quarter of the limit leaves room for rows during the upload.
	urgent = urgent || t.bytes-t.uploading >= min(bundleBytes, v.tailLimit()/4)
	t.queue = append(t.queue, queued{changeSet: b, at: time.Now(), urgent: urgent})
	if urgent {
		notify(t.wake)
	}
}

// awaitTailRoom blocks while the rows without a bundle are too old or too large.
func (v *Volume) awaitTailRoom(t *tail) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	for v.mu.err == nil && v.tailIsFullLocked(t) {
		v.waitLocked()
	}
	return v.mu.err
}

func (v *Volume) tailIsFullLocked(t *tail) bool {
	return len(t.queue) > 0 && (t.bytes >= v.tailLimit() || time.Since(t.queue[0].at) >= tailAgeMax)
}

// hurryLocked requests a bundle for the commits that are queued.
func (t *tail) hurryLocked() {
	if len(t.queue) > 0 {
		t.queue[len(t.queue)-1].urgent = true
		notify(t.wake)
	}
}

// awaitBundles blocks until the commits that are queued have bundles.
func (v *Volume) awaitBundles(t *tail) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	for v.mu.err == nil && len(t.queue) > 0 {
		t.hurryLocked()
		v.waitLocked()
	}
	return v.mu.err
}

// runTail starts the goroutines of a tail.
func (v *Volume) runTail(t *tail) {
	v.running.Go(func() { v.bundleLoop(t) })
	v.running.Go(func() { v.trimLoop(t) })
}

// bundleLoop writes the bundles until the tail is closed or the volume stops. It does not use the database, so the rows
// also reach the store while that is away.
func (v *Volume) bundleLoop(t *tail) {
	timer := time.NewTimer(BundleInterval)
	defer timer.Stop()
	for {
		due := false
		select {
		case <-t.wake:
		case <-timer.C:
			due = true
		case <-v.ctx.Done():
			v.fail(fs.ErrClosed) // The commit loop may be waiting for a bundle.
			return
		}
		commits := v.nextBundle(t, due)
		if len(commits) == 0 && !due {
			continue
		}
		timer.Reset(BundleInterval) // before the upload, so that the interval is between the starts of two bundles
		var err error
		if len(commits) > 0 {
			err = v.bundle(t, commits)
		} else {
			err = v.checkIdle(t)
		}
		if err != nil {
			v.fail(err)
			return
		}
		if len(commits) > 0 && commits[len(commits)-1].closes != nil { // The commit loop owns the log again.
			return
		}
	}
}

// checkIdle returns ErrLost if the store has another owner's fence. The database cannot show that if it is a former
// primary without a synchronous standby, or one whose loss was accepted. It also writes a changed header,
// for which there may be no bundle.
func (v *Volume) checkIdle(t *tail) error {
	v.mu.Lock()
	stale := v.headIsStaleLocked()
	b := changeSet{row: t.bundled}
	v.mu.Unlock()
	if stale {
		defer v.watchOverdue()()
		return v.appendToLog(b)
	}
	ctx, cancel := context.WithTimeout(v.ctx, BundleInterval)
	defer cancel()
	if err := v.log.confirmOwnership(ctx); errors.Is(err, ErrLost) {
		return err
	}
	return nil
}

// nextBundle returns the commits for the next bundle, or none if it is neither due nor urgent. A checkpoint covers a
// whole log object, so the bundle ends where one starts.
func (v *Volume) nextBundle(t *tail, due bool) (commits []queued) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if i := slices.IndexFunc(t.queue, func(q queued) bool { return q.cut != nil }); i >= 0 {
		commits = slices.Clone(t.queue[:i+1])
	} else if due || slices.ContainsFunc(t.queue, func(q queued) bool { return q.urgent }) {
		commits = slices.Clone(t.queue)
	}
	for _, q := range commits {
		t.uploading += q.changes.bytes
	}
	return commits
}

// joinCommits returns the content of a bundle.
func joinCommits(commits []queued) (b changeSet) {
	for _, q := range commits {
		b.count = q.count
		b.row = q.row
		b.cut = q.cut
		b.closes = q.closes
		if q.ready != nil {
			b.ready = q.ready
		}
		b.changes.parts = append(b.changes.parts, q.changes.parts...)
		b.changes.bytes += q.changes.bytes
	}
	b.whole = b.changes.bytes <= bundleObjectMax && !commits[len(commits)-1].plan.direct
	if !b.whole { // Each part becomes an object, so pack the small commits together.
		b.changes = changeBuffer{}
		for _, q := range commits {
			b.changes.join(q.changes)
		}
	}
	return b
}

// bundle writes the first commits of the queue as one log object.
func (v *Volume) bundle(t *tail, commits []queued) error {
	b := joinCommits(commits)
	stop := v.watchOverdue()
	err := v.appendToLog(b)
	stop()
	if err != nil {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	t.queue = slices.Delete(t.queue, 0, len(commits))
	t.bytes -= b.changes.bytes
	t.bundled = b.row // only after the upload, because trimLoop deletes the rows before this one
	t.uploading = 0
	t.meter.noteBundle(b.changes.bytes, time.Now())
	t.forgetScratchLocked(b.count)
	v.mu.positions++
	v.broadcastLocked()
	v.signal()     // Another checkpoint may be due.
	notify(t.wake) // An urgent commit may remain in the queue.
	notify(t.trim)
	return nil
}

// trimLoop deletes the rows that have a bundle, until the tail ends. It does so after each bundle, because a table that
// fits into the server's shared_buffers costs it much less.
func (v *Volume) trimLoop(t *tail) {
	for trimmed := uint64(0); ; {
		select {
		case <-t.trim:
		case <-time.After(BundleInterval): // to retry after a failure
		case <-t.ctx.Done():
			return
		}
		v.mu.Lock()
		bundled := t.bundled
		v.mu.Unlock()
		if bundled.Number == trimmed {
			continue
		}
		// The database logs a failure, and so does the next sweep.
		if err := v.trim(); err == nil {
			trimmed = bundled.Number
		}
	}
}

// trim makes one attempt to delete the rows that have a bundle. It does nothing without a tail.
func (v *Volume) trim() error {
	t := v.tail.Load()
	if t == nil || t.ctx.Err() != nil {
		return nil
	}
	v.mu.Lock()
	bundled := t.bundled
	v.mu.Unlock()
	if err := t.db.Trim(t.ctx, t.key, bundled); err != nil && t.ctx.Err() == nil {
		return fmt.Errorf("delete rows of the database: %w", err)
	}
	return nil
}

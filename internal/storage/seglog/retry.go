package seglog

import (
	"context"
	"errors"
	"time"

	"ottla/internal/base/disk"
)

const (
	// writeAgainWait is the longest delay between two attempts to write buffered data.
	writeAgainWait = time.Second
	// backoffSteps is the number of failed commit attempts after which the retry delay reaches writeAgainWait. Until
	// then, the delay doubles with each failure.
	backoffSteps = 7
	// freeInodesMin is the number of free inodes required to acknowledge appends before their files exist. It is enough
	// to create all the files even if every write buffer belongs to a new log.
	freeInodesMin = unwrittenBytesMax / unwrittenBufferMin * filesPerLogMax
	// filesPerLogMax is the maximum number of inodes that a newly created log needs for its directory and its first
	// files.
	filesPerLogMax = 8
)

// retriableWriteError wraps a failure to write buffered data that a retry may fix. No data is lost, and none was
// wrongly acknowledged. An fsync error is never retriable.
type retriableWriteError struct{ error }

func (e retriableWriteError) Unwrap() error { return e.error }

// markRetriable wraps err in a retriableWriteError if disk space or file descriptors ran out.
func markRetriable(err error) error {
	if disk.NoSpaceLeft(err) || disk.NoHandleLeft(err) {
		return retriableWriteError{err}
	}
	return err
}

func isRetriable(err error) bool {
	_, again := errors.AsType[retriableWriteError](err)
	return again
}

// StopRetrying ends all waiting for disk space or file descriptors, so that a shutdown cannot hang. Pending writes get
// one more attempt. If that fails, they are left to the recovery at the next startup.
func (s *Store) StopRetrying() {
	s.endWaits.Do(func() { close(s.ending) })
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stalled.Load() != nil {
		s.hurryLocked()
	}
}

func (s *Store) retriesStopped() bool {
	select {
	case <-s.ending:
		return true
	default:
		return false
	}
}

// waitToRetry waits before a retry. It returns false if this retry must be the last, because the store is shutting down
// or offline.
func (s *Store) waitToRetry() bool {
	select {
	case <-s.ending:
		return false
	case <-time.After(s.writeAgainWait):
		return !s.isOffline.Load()
	}
}

// A pass is one run of the committer, which makes the appended batches durable. If it runs out of disk space or file
// descriptors while writing buffered data, it is deferred: its batches neither become visible nor fail. Its logs are
// queued again, and the waiting callers get the result of a later pass. Until then, new appends are rejected before
// they are assigned an offset. All other operations continue, including deletions, which may free the needed space.

// deferPass schedules a retry, within writeAgainWait, of a commit that failed with the retriable error err. It queues
// the affected logs again. The appends that wait on r keep waiting, and get the result of the retry. A batch that
// already has an offset is never dropped.
func (c *committer) deferPass(r *round, err error) {
	s := c.s
	c.waiting = append(c.waiting, r)
	earlier := s.stalled.Swap(&err)
	if earlier == nil && !disk.NoSpaceLeft(err) { // a full disk is logged in reserve.go
		s.metrics.BackgroundErrors.Inc()
		s.logger.Warn("failed to write buffered batches; rejecting appends until a retry succeeds", "dir", s.dir, "error", err)
	}
	for _, t := range c.plan.targets {
		if t.sync {
			t.log.mu.Lock()
			t.log.mu.syncAsked = true
			t.log.mu.Unlock()
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range c.logs {
		if !l.queued {
			l.queued = true
			s.mu.queue = append(s.mu.queue, l)
		}
	}
	wait := s.writeAgainWait >> max(backoffSteps-len(c.waiting), 0) // exponential backoff
	s.dueLocked(&s.mu.due, time.Now().Add(wait))
	if s.mu.putOff != nil {
		close(s.mu.putOff)
		s.mu.putOff = nil
	}
}

// end delivers the result of a commit to the appends that wait on r, and to those still waiting from earlier attempts
// that had to be retried. It also lifts the rejection of new appends that deferPass started.
func (c *committer) end(r *round, err error) {
	c.s.stalled.Store(nil)
	c.waiting = append(c.waiting, r)
	for _, r := range c.waiting {
		r.err = err
		close(r.done)
	}
	clear(c.waiting)
	c.waiting = c.waiting[:0]
}

// sync requests a commit that makes the log durable, and waits for it. If the commit is postponed for lack of disk
// space or file descriptors, sync returns that error instead of waiting for the retry. When it returns, no commit that
// started before the call is still running.
func (l *Log) sync() error {
	s := l.store
	for {
		deferred := s.nextDeferral()
		t := l.requestSync()
		select {
		case <-t.Done():
			return t.Err()
		case <-deferred:
		}
		if why := s.stalled.Load(); why != nil {
			return *why
		}
	}
}

// nextDeferral returns a channel that is closed the next time a commit is postponed for lack of disk space or file
// descriptors.
func (s *Store) nextDeferral() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.putOff == nil {
		s.mu.putOff = make(chan struct{})
	}
	return s.mu.putOff
}

// CatchUp waits until all earlier appends are committed. It also stops waiting if the commit fails or is postponed for
// a retry, because no more data can become visible for now. It returns false only if ctx is done first.
func (l *Log) CatchUp(ctx context.Context) bool {
	if l.committed.Load() == l.end.Load() || l.store.stalled.Load() != nil {
		return true
	}
	deferred := l.store.nextDeferral()
	select {
	case <-l.PendingTicket().Done():
	case <-deferred:
	case <-ctx.Done():
		return false
	}
	return true
}

// refreshFiles records in s.filesFew whether the file system is low on inodes. If the query fails, the flag is
// unchanged.
func (s *Store) refreshFiles() {
	free, err := s.fs.FreeFiles(s.dir)
	if err != nil {
		return
	}
	few := free < freeInodesMin
	wasFew := s.filesFew.Swap(few)
	if few != wasFew {
		// This is not a warning, because no append is rejected yet. If inodes run out, the failing operation reports
		// it.
		s.logger.Debug("free inodes of the data directory", "dir", s.dir, "files", free, "files_made_at_once", few)
	}
}

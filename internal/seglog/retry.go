package seglog

import (
	"context"
	"errors"
	"time"

	"ottla/internal/disk"
)

const (
	// writeAgainWait is the longest delay between two attempts to write buffered data.
	writeAgainWait = time.Second
	// backoffSteps is the number of failed passes after which the delay reaches writeAgainWait. Until then, it doubles
	// with each failure.
	backoffSteps = 7
	// freeInodesMin is the number of free inodes required to acknowledge appends before their files exist. It covers as
	// many new logs as can have a memory buffer.
	freeInodesMin = unwrittenBytesMax / unwrittenBufferMin * filesPerLogMax
	// filesPerLogMax is the most files that a new log has in its first minutes, including its directory.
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

// A pass that runs out of disk space or file descriptors while writing buffered data is deferred: it publishes no
// offsets and fails no appends. Its logs are queued again, and its waiters get the result of a later pass. Until then,
// new appends are rejected before they are assigned an offset. All other operations continue, including deletions,
// which may free the needed space.

// deferPass hands the round and its logs over to the next pass, which it schedules within writeAgainWait.
func (c *committer) deferPass(r *round, err error) {
	s := c.s
	c.waiting = append(c.waiting, r)
	if s.stalled.Swap(&err) == nil && !disk.NoSpaceLeft(err) {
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

// end delivers err to the waiters of r and of all deferred rounds before it.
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

// sync requests a pass that makes the log durable, and waits for it. If a pass is deferred, sync returns the cause
// instead of waiting for the retry. When it returns, no pass that started before the call is still running.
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

// nextDeferral returns a channel that is closed the next time a pass is deferred.
func (s *Store) nextDeferral() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.putOff == nil {
		s.mu.putOff = make(chan struct{})
	}
	return s.mu.putOff
}

// CatchUp waits until all earlier appends are committed. It also stops waiting if a pass fails or is deferred, because
// no more data can become visible for now. It returns false only if ctx is done first.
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

// refreshFiles updates filesFew from the number of free inodes. It ignores errors.
func (s *Store) refreshFiles() {
	free, err := s.fs.FreeFiles(s.dir)
	if err != nil {
		return
	}
	if few := free < freeInodesMin; s.filesFew.Swap(few) != few {
		// This is not a warning, because no append is rejected yet. If inodes run out, the failing operation reports
		// it.
		s.logger.Debug("free inodes of the data directory", "dir", s.dir, "files", free, "files_made_at_once", few)
	}
}

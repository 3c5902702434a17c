package seglog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"ottla/internal/base/fanout"
	"ottla/internal/base/iolock"
	"ottla/internal/base/timing"
)

// Erasure removes the bytes of deleted records from the files, in rounds. A round does not track deletions. It compares
// the directory with what the logs still need, so it also finds what a crash, another owner or an older version left:
//
//	each log            segments below the log start, and leftovers of compaction  (erase_log.go)
//	                    the deleted part of the first segment                       (erase_head.go)
//	the data directory  directories of deleted logs, and the journal
//
// If every step succeeds, ErasedBefore advances to the start of the round. The cold stores are not covered: they hold
// ids, offsets and the metadata of commits, but no record of a user's topic.

const (
	// eraseRoundsPerDeadline is the number of rounds within Options.EraseDeadline. The files may take half of the
	// deadline: a quarter until the next round starts, and a quarter for that round and its retries.
	eraseRoundsPerDeadline = 4
	// eraseFirstWaitMax is the longest wait before the first round, and before the first retry of a failed round.
	eraseFirstWaitMax = 10 * time.Second
	// eraseLogsMax is the number of logs that a round works on concurrently, so that they share syncs and commits.
	eraseLogsMax = 16
)

// eraser holds the state of erasure.
type eraser struct {
	period time.Duration // between two rounds; 0 disables them
	// large is held while a large segment is rewritten, because each rewrite needs disk space for a second copy.
	large iolock.Mutex
	// journal is held while the journal is wiped, and while the committer uses it. The committer does not wait for it.
	journal iolock.Mutex

	mu struct {
		sync.Mutex
		before  time.Time
		problem string
	}
}

// ErasedBefore returns a time such that every record that was durably removed before it has left every file of the data
// directory. It returns the zero time if that is unknown. It does not block.
func (s *Store) ErasedBefore() time.Time {
	s.eraser.mu.Lock()
	defer s.eraser.mu.Unlock()
	return s.eraser.mu.before
}

// EraseProblem returns why ErasedBefore does not advance, with the name of the partition or file, or "" if nothing is
// wrong. It does not block.
func (s *Store) EraseProblem() string {
	s.eraser.mu.Lock()
	defer s.eraser.mu.Unlock()
	return s.eraser.mu.problem
}

func (e *eraser) setProblem(problem string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.mu.problem = problem
}

// RunEraser erases deleted records until ctx is done. It must return before Close is called.
//
// The store cannot tell which logs should exist, so each round starts with prepare. If that returns nil, every log
// that existed at the time of the call must be open or have passed DeleteLog, and so must every log of a topic that was
// deleted by then. After an error, the round erases what it can, but ErasedBefore does not advance.
func (s *Store) RunEraser(ctx context.Context, prepare func(context.Context) error) {
	period := s.eraser.period
	if period <= 0 {
		return
	}
	first := min(period/4, eraseFirstWaitMax)
	var failingSince time.Time
	for wait := first; timing.Sleep(ctx, wait); {
		err := s.eraseRound(ctx, prepare)
		if err == nil {
			failingSince = time.Time{}
			wait = min(max(time.Until(s.ErasedBefore().Add(period)), first), period)
			continue
		}
		if failingSince.IsZero() {
			failingSince = time.Now()
		}
		failing := time.Since(failingSince)
		wait = min(max(failing, first), period)
		if failing >= period && ctx.Err() == nil && !errors.Is(err, ErrOffline) { // brief failures need no operator
			s.logger.Warn("failed to erase deleted records, which may outlast log.erase.deadline.ms; will retry", "dir", s.dir, "error", err)
		}
	}
}

// eraseRound runs one round, and publishes its result. A failed step does not keep the others from running.
func (s *Store) eraseRound(ctx context.Context, prepare func(context.Context) error) error {
	began := time.Now()
	prepared := prepare(ctx)
	before, err := s.eraseLogs(ctx, began)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	// These come last, because they cover the logs that were deleted during the round.
	offline := s.Offline()
	dirsErr := s.eraseDeletedDirs(ctx)
	journalErr := s.wipeJournal()
	err = cmp.Or(offline, prepared, err, dirsErr, journalErr)
	if err == nil {
		err = s.syncFS() // a power loss must not bring a file back
	}
	s.janitor.expedite() // its jobs keep unlinked files open

	e := &s.eraser
	if err != nil {
		e.setProblem(err.Error())
		return err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.mu.problem = ""
	before = before.Round(0) // Compare by the wall clock.
	if before.After(e.mu.before) {
		e.mu.before = before
	}
	return nil
}

// eraseLogs erases all open logs, and returns the earliest of their results. The error is that of the first name.
func (s *Store) eraseLogs(ctx context.Context, began time.Time) (before time.Time, err error) {
	logs := s.openLogs()
	var mu sync.Mutex
	failed := 0
	firstName := ""
	before = began
	// The only error of the fan-out is that of ctx, which the caller checks.
	_ = fanout.UntilError(len(logs), eraseLogsMax, func(i int) error {
		l := logs[i]
		at, logErr := l.erase(ctx, began)
		mu.Lock()
		defer mu.Unlock()
		if logErr != nil {
			failed++
			if failed == 1 || l.name < firstName {
				firstName = l.name
				err = fmt.Errorf("partition %s: %w", l.name, logErr)
			}
		} else if at.Before(before) {
			before = at
		}
		return ctx.Err()
	})
	if failed > 1 {
		err = fmt.Errorf("%w (and %d more partitions)", err, failed-1)
	}
	return before, err
}

// eraseDeletedDirs removes the directories of deleted logs. It does not wait for deletedDirs to do that, whose queue
// may never be empty.
func (s *Store) eraseDeletedDirs(ctx context.Context) error {
	if err := s.Offline(); err != nil {
		return err
	}
	names, err := s.fs.List(s.dir)
	for _, name := range names {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if !isDeletedDir(name) {
			continue
		}
		if removeErr := s.fs.RemoveAll(filepath.Join(s.dir, name)); removeErr != nil && err == nil {
			err = fmt.Errorf("%w: remove %s: %w", ErrIO, name, removeErr)
		}
	}
	return err
}

// wipeJournal makes the journal's data durable in the segments, and overwrites both journal files. Commits continue,
// and sync the segments instead.
func (s *Store) wipeJournal() error {
	s.eraser.journal.Lock()
	defer s.eraser.journal.Unlock()
	if s.journal.Wiped() {
		return nil
	}
	err := s.flusher.flushJournaled()
	if err == nil {
		err = s.journal.Wipe()
	}
	if err != nil {
		return fmt.Errorf("%w: wipe the journal: %w", ErrIO, err)
	}
	return nil
}

package seglog

import (
	"fmt"
	"math"
	"sync"
	"sync/atomic"
)

// This file decides which appends a disk with little space still accepts. Options.FreeBytesMin is the reserve. Records
// stop where it starts. Consumers must be able to drain the backlog then, so the writes that they depend on may use a
// part of it. The last half remains for a startup and for deletions, which both write before they free anything.

// Claim is how much of the reserve an append may use.
type Claim int8

const (
	// ClaimNone is for the records of producers.
	ClaimNone Claim = iota
	// ClaimLetters is for dead letters, without which one rejected record would stop its queue. They can be as large as
	// records, so they stop after a quarter of the reserve, before they endanger ClaimState.
	ClaimLetters
	// ClaimState is for the logs of groups, queues and transactions, and for markers. They stop after half the reserve.
	ClaimState
)

// FreeBytesMin returns the free space below which appends with this claim are rejected.
func (c Claim) FreeBytesMin(reserve int64) int64 {
	switch c {
	case ClaimLetters:
		return reserve - reserve/4
	case ClaimState:
		return reserve - reserve/2
	}
	return reserve
}

const (
	// The free space is checked after as many bytes as were left until the next limit, within these bounds. Otherwise
	// fast producers would use up a small reserve between two checks.
	freeCheckBytesMin = 256 << 10
	freeCheckBytes    = 64 << 20
	// fullChecksMax is the number of checks for which a failed write counts. A quota, or a lack of inodes, rejects
	// writes although there is free space.
	fullChecksMax = 3
)

// stage is how full the disk is.
type stage int8

const (
	stageFree      stage = iota
	stageReserve         // records are rejected
	stageExhausted       // appends with ClaimState fail too
)

// fullness is the result of the checks of the free space.
type fullness struct {
	failed     atomic.Pointer[error] // the last write that found no space, since the last check
	free       atomic.Int64          // bytes
	checkAfter atomic.Int64          // bytes that may be written until the next check

	mu      sync.Mutex
	stage   stage
	why     error // nil in stageFree
	low     bool  // the free space is below the reserve
	failure error // counts while checks is positive
	checks  int
}

// init assumes that there is space, in case the first check fails.
func (f *fullness) init() {
	f.free.Store(math.MaxInt64)
	f.checkAfter.Store(freeCheckBytes)
}

// Full returns why the disk is too full for records, or nil.
func (s *Store) Full() error { return s.full.reached(stageReserve) }

// Exhausted returns why the disk is too full even for appends with ClaimState, or nil.
func (s *Store) Exhausted() error {
	if stalled := s.stalled.Load(); stalled != nil {
		return *stalled
	}
	return s.full.reached(stageExhausted)
}

func (f *fullness) reached(at stage) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stage < at {
		return nil
	}
	return f.why
}

// update records the result of a check. It returns the stage and its cause, and reports whether the stage is new.
func (f *fullness) update(free, reserve int64) (now stage, changed bool, why error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.free.Store(free)
	f.checkAfter.Store(bytesUntilCheck(free, reserve))
	f.checks--
	if f.low && free >= reserve { // The lack of space explains the earlier failures.
		f.checks = 0
	}
	f.low = free < reserve
	if failed := f.failed.Swap(nil); failed != nil {
		f.failure = *failed
		f.checks = fullChecksMax
	}
	stateMin := ClaimState.FreeBytesMin(reserve)
	switch {
	case free < stateMin:
		now = stageExhausted
		why = fmt.Errorf("%w: %d bytes are free; groups need %d, and records %d", ErrDiskFull, free, stateMin, reserve)
	case f.checks > 0:
		now = stageExhausted
		why = fmt.Errorf("%w: %w", ErrDiskFull, f.failure)
	case f.low:
		now = stageReserve
		why = fmt.Errorf("%w: %d bytes are free, %d are needed; consumer groups, queues and transactions stop below %d", ErrDiskFull, free, reserve, stateMin)
	}
	changed = now != f.stage
	f.stage = now
	f.why = why
	return now, changed, why
}

func bytesUntilCheck(free, reserve int64) int64 {
	for _, c := range []Claim{ClaimNone, ClaimLetters, ClaimState} {
		if limit := max(c.FreeBytesMin(reserve), 0); free >= limit {
			return min(max(free-limit, freeCheckBytesMin), freeCheckBytes)
		}
	}
	return freeCheckBytesMin
}

// refreshFree checks the free space, and logs each change of the stage. A check that fails changes nothing.
func (s *Store) refreshFree() {
	s.written.Store(0)
	s.refreshFiles()
	free, err := s.fs.FreeBytes(s.dir)
	if err != nil {
		return
	}
	s.metrics.FreeBytes.Set(float64(free))
	now, changed, why := s.full.update(free, s.freeBytesMin)
	if !changed {
		return
	}
	reserve := max(s.freeBytesMin, 0)
	stateMin := ClaimState.FreeBytesMin(reserve)
	fields := []any{
		"dir", s.dir, "free_bytes", free, "needed_bytes", reserve, "groups_need_bytes", stateMin,
		"key", "log.free.disk.min.bytes",
	}
	switch now {
	case stageFree:
		s.logger.Info("the disk has space again; appends have resumed", "dir", s.dir, "free_bytes", free)
	case stageReserve:
		s.logger.Error("the disk is full; records are rejected, and groups, queues and transactions will stop below groups_need_bytes", fields...)
	case stageExhausted:
		if free >= stateMin { // a quota, or a lack of inodes
			fields = append(fields, "error", why)
		}
		s.logger.Error("the disk is full; records are rejected, and groups, queues and transactions have stopped; only reads without a group continue", fields...)
	}
}

// refreshFreeIfDue checks the free space if the appends since the last check may have reached a limit.
func (s *Store) refreshFreeIfDue() {
	if s.written.Load() >= s.full.checkAfter.Load() {
		s.refreshFree()
	}
}

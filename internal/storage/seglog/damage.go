package seglog

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logfile"
)

// On a local disk, bytes that fail a check may be a torn write, and ErrCorrupt leads to a truncation or a rebuild. A
// cluster keeps its logs on a volume, a file system backed by an object store (see disk.Ordered). A volume has no torn
// writes: corrupt bytes were once stored intact, and the operator can restore them. On a volume, the functions below
// therefore convert ErrCorrupt to ErrDamaged, which every caller returns without changing a file.

// ErrDamaged reports that committed bytes of a volume are missing or corrupt. The error has already been logged.
var ErrDamaged = disk.ErrDamaged

const (
	// After an operation fails with ErrDamaged, its next attempt is delayed by damageRetryWait, or by damageRetryFactor
	// times the duration of the failed attempt if that is longer. The delay is needed because clients retry many times
	// a second, and each attempt reads from the object store.
	damageRetryWait   = 5 * time.Second
	damageRetryFactor = 10
	// damageLogInterval is the minimum interval between two ErrDamaged log lines for one partition.
	damageLogInterval = time.Minute
	// damagesMax limits the failed operations that a Store remembers. Further ones are retried without a delay.
	damagesMax = 16384
)

// NextBatch implements logfile.BatchSource. On a cluster's volume (see disk.Ordered), it also verifies the batch.
func (s *segment) NextBatch(sc *logfile.Scanner) (batch.Header, error) {
	return s.nextBatch(sc, math.MaxInt64)
}

// nextBatch is like NextBatch, but does not verify a batch of more than verifyBytesMax.
func (s *segment) nextBatch(sc *logfile.Scanner, verifyBytesMax int64) (batch.Header, error) {
	at := sc.Pos
	h, err := sc.Next()
	if err == nil && s.log.store.ordered && h.Size() <= verifyBytesMax {
		err = sc.Verify(h)
	}
	return h, s.batchDamage(at, sc.Pos, err)
}

// verifyAt returns ErrDamaged if the batch at pos is corrupt. It checks only on a cluster's volume (see disk.Ordered).
func (v view) verifyAt(pos, size int64) error {
	if !v.s.log.store.ordered {
		return nil
	}
	sc := logfile.NewScanner(v.reader(), pos, size)
	defer sc.Close()
	_, err := v.s.NextBatch(sc)
	return err
}

// batchDamage converts ErrCorrupt from reading the batch in the bytes [from, to) to ErrDamaged, but only on a cluster's
// volume (see disk.Ordered). The range may be empty if the header is unreadable.
func (s *segment) batchDamage(from, to int64, err error) error {
	if !s.log.store.ordered || !errors.Is(err, ErrCorrupt) {
		return err
	}
	return disk.Damaged(s.log.store.fs.FS, s.path(logfile.LogSuffix), from, max(to, from+batch.HeaderSize), err)
}

// textDamage converts a format error in partition.metadata, log-start-offset or leader-epoch-checkpoint to ErrDamaged,
// but only on a cluster's volume (see disk.Ordered).
func (l *Log) textDamage(name string, err error) error {
	if !l.store.ordered || (!errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrVersion) && !errors.Is(err, ErrTopicID)) {
		return err
	}
	return disk.Damaged(l.store.fs.FS, l.path(name), 0, math.MaxInt64, err)
}

// operation identifies a call that keeps failing until the corrupt data is restored.
type operation struct {
	log      string
	topicID  [16]byte
	name     string
	argument int64 // an offset or a timestamp
}

// damages remembers the operations that recently failed with ErrDamaged.
type damages struct {
	any atomic.Bool // true if any failure is remembered; readable without mu

	mu     sync.Mutex
	failed map[operation]damage
	logAt  map[string]time.Time // earliest time of the next log line, by partition
}

type damage struct {
	err     error
	retryAt time.Time
}

// guard calls run, and logs the error if it is ErrDamaged. If the same operation recently failed with ErrDamaged, guard
// returns that error without calling run.
func (l *Log) guard(name string, argument int64, run func() error) error {
	if !l.store.ordered {
		return run()
	}
	d := &l.store.damages
	op := operation{log: l.name, topicID: l.topicID, name: name, argument: argument}
	began := time.Now()
	if err := d.recent(op, began); err != nil {
		return err
	}
	err := run()
	if !errors.Is(err, ErrDamaged) {
		return err
	}
	l.store.metrics.DamageErrors.Inc()
	if d.add(op, err, began, time.Now()) {
		l.store.logger.Error("partition data in the store is corrupt or missing; requests that need it fail until the object is restored",
			"partition", l.name, "operation", name, "error", err)
	}
	return err
}

// guardRead is like guard, for an operation that is safe to repeat. After ErrDamaged it calls run once more, because
// the first call may have read a stale cached copy of data that has since been restored in the object store.
func (l *Log) guardRead(name string, argument int64, run func() error) error {
	return l.guard(name, argument, func() error {
		err := run()
		if errors.Is(err, ErrDamaged) {
			err = run()
		}
		if err != nil && l.deleted.Load() { // DeleteLog discards buffers and renames files without waiting for readers.
			return fmt.Errorf("%w: %s was deleted", ErrClosed, l.name)
		}
		return err
	})
}

// recent returns the last error of op if it is too early to retry op, and nil otherwise.
func (d *damages) recent(op operation, now time.Time) error {
	if !d.any.Load() {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if last := d.failed[op]; now.Before(last.retryAt) {
		return last.err
	}
	return nil
}

// add records a failure, and reports whether it is time to log it.
func (d *damages) add(op operation, err error, began, now time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.failed == nil {
		d.failed = map[operation]damage{}
		d.logAt = map[string]time.Time{}
	}
	if errors.Is(err, disk.ErrUnreadable) { // The attempt took long because it waited, not because it read much.
		began = now
	}
	if len(d.failed) < damagesMax {
		wait := max(damageRetryWait, damageRetryFactor*now.Sub(began))
		d.failed[op] = damage{err: err, retryAt: now.Add(wait)}
		d.any.Store(true)
	}
	if now.Before(d.logAt[op.log]) {
		return false
	}
	d.logAt[op.log] = now.Add(damageLogInterval)
	return true
}

// expire forgets the failures that no longer delay a retry or a log line.
func (d *damages) expire(now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.failed, func(_ operation, last damage) bool { return now.After(last.retryAt) })
	maps.DeleteFunc(d.logAt, func(_ string, at time.Time) bool { return now.After(at) })
	d.any.Store(len(d.failed) > 0)
}

package partition

import (
	"fmt"
	"testing"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/compact"
)

// limitedCopy opens a copy with compact,delete, whose retention.bytes holds about 10 batches.
func (s *stack) limitedCopy() *Partition {
	s.epoch = copyEpoch
	p := s.partition(Options{Num: 1, Unclean: true, EpochBase: copyEpoch})
	log := p.Settings().Log
	log.Compact, log.RetentionMillis, log.RetentionBytes, log.SegmentBytes, log.MinDirtyRatio = true, -1, 750, 300, 1
	return p
}

// newLimitedCopy returns an ended copy with one quiet key, followed by 40 records of another key, or by 40 tombstones.
func newLimitedCopy(t *testing.T, s *stack, tombstones bool) *Partition {
	p := s.limitedCopy()
	p.Settings().ReadOnly = true
	for i := range int64(41) {
		r := batch.Record{Timestamp: 1, Key: fmt.Append(nil, min(i, 1)), Value: []byte("v")}
		if tombstones && i > 0 {
			r.Key, r.Value = fmt.Append(nil, i), nil
		}
		mustImport(t, p, built(t, batch.Header{BaseOffset: i, LeaderEpoch: 3, ProducerID: batch.NoProducerID}, r))
	}
	openForWrites(p)
	return p
}

// retainsStart writes some batches, applies retention, and reports whether offset 0 is left.
func retainsStart(t *testing.T, p *Partition, batches int) bool {
	for range batches {
		mustAppend(t, p, batch.NoProducerID, -1, 1)
	}
	_, err := p.Retain(t.Context(), time.Now())
	noError(t, err)
	state, err := p.CaughtUp(t.Context())
	noError(t, err)
	return state.LogStart == 0
}

func TestRetentionWaitsForTheCompactionOfACopy(t *testing.T) {
	for _, tombstones := range []bool{false, true} {
		mem := disk.NewMem()
		s := newStack(t, mem)
		p := newLimitedCopy(t, s, tombstones)
		if !retainsStart(t, p, 0) {
			t.Fatal("retention has cut the uncompacted copy")
		}
		s.close(t)
		s = newStack(t, mem)
		if p = s.limitedCopy(); !retainsStart(t, p, 1) || !p.AwaitsCompaction() {
			t.Fatal("a restart has ended the wait")
		}
		if _, due, err := p.Cleanable(t.Context(), time.Now()); err != nil || !due {
			t.Fatalf("the cleaner is not due: %v", err)
		}
		_, err := p.Clean(t.Context(), time.Now(), CleanTools{Map: compact.NewOffsetMap(1 << 20)})
		noError(t, err)
		if p.AwaitsCompaction() || !retainsStart(t, p, 0) {
			t.Fatalf("tombstones %v: after the compaction, retention still waits, or has cut the copy", tombstones)
		}
		if retainsStart(t, p, 15) {
			t.Fatalf("tombstones %v: retention has not resumed", tombstones)
		}
		s.close(t)
	}
}

func TestRetentionOfACopyResumesWithoutACleaner(t *testing.T) {
	s := newStack(t, disk.NewMem())
	defer s.close(t)
	p := newLimitedCopy(t, s, false)
	if !retainsStart(t, p, 0) || !retainsStart(t, p, 15) || retainsStart(t, p, 40) {
		t.Fatal("retention must resume when the later batches are larger than the copy")
	}
}

package partition

import (
	"context"
	"slices"
	"testing"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/storage/logcheck"
)

// testEraseDeadline has an effect only while stack.erase runs.
const testEraseDeadline = 20 * time.Millisecond

// erase runs rounds of erasure until they cover all earlier deletions.
func (s *stack) erase(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	began := time.Now()
	s.logs.RunEraser(ctx, func(context.Context) error {
		if s.logs.ErasedBefore().After(began) {
			cancel()
		}
		return nil
	})
	if !s.logs.ErasedBefore().After(began) {
		t.Fatal(s.logs.EraseProblem())
	}
}

// TestEraseKeepsProducersAndOutcomes moves the log start into a producer's batch, and into an aborted, a committed and
// an open transaction.
func TestEraseKeepsProducersAndOutcomes(t *testing.T) {
	mem := disk.NewMem()
	s := newStack(t, mem)
	p := s.partition(Options{Num: 1})
	const aborted, committed, open, gone, straddling = 1, 2, 3, 4, 5
	for sequence := range int32(2) {
		for _, pid := range []int64{aborted, committed, open} {
			mustAppendTxn(t, p, pid, 0, sequence) // offsets 0 to 2, and 7 to 9
		}
		if sequence == 0 {
			mustAppend(t, p, gone, 0, 1)
			mustAppend(t, p, straddling, 0, 3) // 4 to 6
		}
	}
	mustEnd(t, p, aborted, 0, false)
	mustEnd(t, p, committed, 0, true)
	_, err := p.DeleteRecords(t.Context(), 6)
	noError(t, err)
	size := p.log.Load().SizeBytes()
	s.erase(t)
	if p.log.Load().SizeBytes() >= size {
		t.Fatal("the segment was not rewritten")
	}
	for run := range 3 {
		for pid, want := range map[int64][2]int{gone: {3, 1}, straddling: {4, 3}} {
			if a := mustAppend(t, p, pid, 0, want[1]); a.BaseOffset != int64(want[0]) {
				t.Fatalf("run %d: the retry of producer %d got offset %d, want %d", run, pid, a.BaseOffset, want[0])
			}
		}
		if run == 1 {
			mustEnd(t, p, open, 0, false)
		}
		want := []int64{4, 8}
		if run == 0 {
			want = nil
		}
		if got, _ := committedOffsets(t, p); !slices.Equal(got, want) {
			t.Fatalf("run %d: read the batches at %v, want %v", run, got, want)
		}
		crashed := mem.CrashClone(0, 1)
		s.close(t)
		if problems, err := logcheck.Check(mem, "/d/t-0"); err != nil || len(problems) > 0 {
			t.Fatal(problems, err)
		}
		if run < 2 {
			mem, s = crashed, newStack(t, crashed)
			p = s.partition(Options{Num: 1, Unclean: true})
		}
	}
}

// TestEraseDuringCopy checks that a read-only copy is erased too, and continues.
func TestEraseDuringCopy(t *testing.T) {
	mem := disk.NewMem()
	s := newStack(t, mem)
	p := s.readOnlyPartition(1 << 20)
	mustImport(t, p, sourceBatch(t, 10, 1, 0), sourceBatch(t, 20, 2, 0), sourceBatch(t, 30, 3, 0))
	for i, start := range []int64{15, 21, 31} {
		noError(t, p.ImportStart(t.Context(), start))
		size := p.log.Load().SizeBytes()
		s.erase(t)
		if p.log.Load().SizeBytes() >= size {
			t.Fatalf("nothing was erased below %d", start)
		}
		mustImport(t, p, sourceBatch(t, int64(40+10*i), int64(4+i), 0))
	}
	crashed := mem.CrashClone(0, 1)
	s.close(t)
	checkFiles(t, mem)
	s = newStack(t, crashed)
	defer s.close(t)
	p = s.readOnlyPartition(1 << 20)
	if got, _ := committedOffsets(t, p); !slices.Equal(got, []int64{30, 40, 50, 60}) {
		t.Fatalf("read the batches at %v", got)
	}
}

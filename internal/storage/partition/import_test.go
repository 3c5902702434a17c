package partition

import (
	"errors"
	"log/slog"
	"math"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/compact"
	"ottla/internal/storage/seglog"
)

// copyEpoch is the leader epoch of a copy. Its source's epochs are lower.
const copyEpoch = 100

func noError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (s *stack) readOnlyPartition(segmentBytes int64) *Partition {
	s.epoch = copyEpoch
	p := s.partition(Options{Num: 1, Unclean: true})
	settings := p.Settings()
	settings.ReadOnly, settings.Log.SegmentBytes, settings.Log.IndexIntervalBytes = true, segmentBytes, segmentBytes/8
	return p
}

func openForWrites(p *Partition) {
	settings := *p.Settings()
	settings.ReadOnly = false
	p.SetSettings(&settings)
}

func built(t testing.TB, h batch.Header, records ...batch.Record) batch.Batch {
	data, err := batch.Build(nil, h, batch.CodecNone, records)
	noError(t, err)
	b, err := batch.Parse(data)
	noError(t, err)
	return b
}

// sourceBatch returns a producer's first batch, with two records of the same key.
func sourceBatch(t testing.TB, offset, pid int64, attributes int16) batch.Batch {
	r := batch.Record{Timestamp: 1, Key: []byte("k"), Value: []byte("v")}
	return built(t, batch.Header{BaseOffset: offset, LeaderEpoch: 3, ProducerID: pid, Attributes: attributes}, r, r)
}

func mustImport(t testing.TB, p *Partition, batches ...batch.Batch) {
	t.Helper()
	ticket, err := p.Import(t.Context(), batches, 0)
	noError(t, err)
	<-ticket.Done()
	noError(t, ticket.Err())
}

func wantState(t *testing.T, p *Partition, want State) {
	t.Helper()
	if got, err := p.CaughtUp(t.Context()); err != nil || got != want {
		t.Fatalf("got %+v, want %+v: %v", got, want, err)
	}
}

func TestCopyIsReadOnlyUntilTheCutOver(t *testing.T) {
	mem, ctx, now := disk.NewMem(), t.Context(), time.Now()
	s := newStack(t, mem)
	p, tools := s.readOnlyPartition(100), CleanTools{Map: compact.NewOffsetMap(0)}
	mustImport(t, p, sourceBatch(t, 1e12, 7, 0), sourceBatch(t, 1e12+9, math.MaxInt64, 0), sourceBatch(t, 1e15, 8, 0))
	noError(t, p.ImportStart(ctx, 1e12+1))
	_, appendErr := p.Append(ctx, parsed(t, 7, 2, 1), AppendOptions{})
	if _, err := p.DeleteRecords(ctx, 1e15); !errors.Is(err, ErrReadOnly) || !errors.Is(appendErr, ErrReadOnly) {
		t.Fatalf("DeleteRecords: %v; Append: %v", err, appendErr)
	}
	deleted, retainErr := p.Retain(ctx, now)
	_, due, dueErr := p.Cleanable(ctx, now)
	stats, err := p.Clean(ctx, now, tools)
	if err = errors.Join(err, retainErr, dueErr); err != nil || deleted > 0 || due || stats.Segments > 0 {
		t.Fatalf("deleted %d, due %v, compacted %d: %v", deleted, due, stats.Segments, err)
	}
	wantState(t, p, State{1e12 + 1, 1e15 + 2, 1e15 + 2, 1e15 + 2})
	if pid, err := p.HighestProducerID(ctx); err != nil || pid != 8 {
		t.Fatalf("highest producer id %d: %v", pid, err)
	}

	openForWrites(p)
	if _, err := p.ImportEnd(ctx, 2e15); !errors.Is(err, errNotReadOnly) {
		t.Fatalf("import after the cut-over: %v", err)
	}
	if a := mustAppend(t, p, 8, 2, 1); a.BaseOffset != 1e15+2 || a.Seen.Born {
		t.Fatalf("next batch: %+v", a)
	}
	if stats, err := p.Clean(ctx, now, tools); err != nil || stats.Kept != 1 {
		t.Fatalf("compaction: %+v, %v", stats, err)
	}
	if a := mustAppend(t, p, 7, 0, 2); !a.Duplicate || a.BaseOffset != 1e12 {
		t.Fatalf("retry: %+v", a)
	}
	if found, _, err := p.OffsetForTimestamp(ctx, 0); err != nil || found.Offset != 1e15+1 {
		t.Fatalf("first record: %+v, %v", found, err)
	}
	s.close(t)
	checkFiles(t, mem)
}

func TestImportRejectsWhatRecoveryCannotRead(t *testing.T) {
	s := newStack(t, disk.NewMem())
	defer s.close(t)
	p := s.readOnlyPartition(1 << 20)
	mustImport(t, p, sourceBatch(t, 5, 7, 0))
	control := batch.Header{BaseOffset: 9, Attributes: batch.AttributeControl | batch.AttributeTransactional}
	for i, c := range []struct {
		b    batch.Batch
		want error
	}{
		{sourceBatch(t, 6, 7, 0), seglog.ErrOffsetOutOfRange},
		{sourceBatch(t, math.MaxInt64-1, 7, 0), batch.ErrInvalidRecord},
		{built(t, control, batch.Record{Key: []byte{0}}), batch.ErrInvalidRecord},
		{built(t, control, batch.Record{Key: make([]byte, 4), Value: make([]byte, 5000)}), batch.ErrInvalidRecord},
	} {
		if _, err := p.Import(t.Context(), []batch.Batch{c.b}, 0); !errors.Is(err, c.want) {
			t.Errorf("case %d: got %v, want %v", i, err, c.want)
		}
	}
	wantState(t, p, State{0, 7, 7, 7})
}

// TestImportedTransactionsEnd uses more transactions than fit into the overlay, or stay in memory.
func TestImportedTransactionsEnd(t *testing.T) {
	const count, end = 1000, 3*1000 + 2
	mem, ctx := disk.NewMem(), t.Context()
	s := newStack(t, mem)
	defer s.close(t)
	p := s.readOnlyPartition(1 << 20)
	var batches []batch.Batch
	for i := range int64(count + 1) { // Producer 0 writes the first and the last batch.
		batches = append(batches, sourceBatch(t, 3*i, i%count, batch.AttributeTransactional))
	}
	mustImport(t, p, batches...)
	noError(t, p.ImportStart(ctx, 3*201)) // deletes all batches of 200 transactions
	wantState(t, p, State{3 * 201, end, 3 * 201, end})
	if n, err := p.AbortImported(ctx); err != nil || n != count-200 {
		t.Fatalf("aborted %d: %v", n, err)
	}
	want := State{3 * 201, end + 800, end + 800, end + 800}
	wantState(t, p, want)
	for _, lost := range []string{"/d/nothing", "/d/cold"} {
		crashed := mem.CrashClone(0, 0)
		noError(t, crashed.RemoveAll(lost))
		s := newStackWith(t, crashed, 1<<20, slog.New(slog.DiscardHandler))
		p := s.readOnlyPartition(1 << 20)
		wantState(t, p, want)
		if _, aborted, err := p.ReadCommitted(ctx, nil, want.LogStart, 1<<20, true); err != nil || len(aborted) != 800 {
			t.Errorf("without %s: %d aborted: %v", lost, len(aborted), err)
		}
		if _, copied, err := p.EpochEnd(ctx, copyEpoch-1); err != nil || copied != end {
			t.Errorf("without %s: the copied part ends at %d: %v", lost, copied, err)
		}
		s.close(t)
	}
}

// TestImportReadsOnlyReturningProducers uses ids below and above those of the cluster, and restarts during the copy.
func TestImportReadsOnlyReturningProducers(t *testing.T) {
	for _, first := range []int64{0, 1 << 50} {
		mem := disk.NewMem()
		for run := range int64(2) {
			s := newStack(t, mem)
			mustImport(t, s.readOnlyPartition(1<<20), sourceBatch(t, 4*run, first+1+run, 0), sourceBatch(t, 4*run+2, first, 0))
			var hits, misses dto.Metric
			noError(t, errors.Join(s.m.Producers.LookupColdHit.Write(&hits), s.m.Producers.LookupColdMiss.Write(&misses)))
			if hits.Counter.GetValue() != float64(run) || misses.Counter.GetValue() != 0 {
				t.Errorf("ids from %d, run %d: hits %v, misses %v", first, run, &hits, &misses)
			}
			s.close(t)
		}
	}
}

// BenchmarkImport copies small batches of single-use producers to a disk in memory. It includes building them.
func BenchmarkImport(b *testing.B) {
	faults := disk.NewFaults()
	s := newStackWith(b, disk.NewFaulty(disk.NewMem(), faults), 64<<20, nil)
	defer s.close(b)
	p := s.readOnlyPartition(4 << 20)
	var batches []batch.Batch
	for i := range int64(b.N) {
		if batches = append(batches, sourceBatch(b, 2*i, 1<<50+i, 0)); len(batches) == 10_000 {
			mustImport(b, p, batches...)
			batches = batches[:0]
		}
	}
	mustImport(b, p, batches...)
	b.ReportMetric(float64(faults.Ops())/float64(b.N), "fileops/op")
}

func TestHeldCopyKeepsWhatItsSourceHasDeleted(t *testing.T) {
	s := newStack(t, disk.NewMem())
	p := s.readOnlyPartition(100)
	settings := *p.Settings()
	settings.HoldRemoval = true
	p.SetSettings(&settings)
	noError(t, p.ImportStart(t.Context(), 10)) // The log is empty, so this deletes nothing.
	mustImport(t, p, sourceBatch(t, 10, 7, 0))
	if err := p.ImportStart(t.Context(), 12); !errors.Is(err, ErrRemovalHeld) {
		t.Errorf("got %v, want %v", err, ErrRemovalHeld)
	}
	wantState(t, p, State{10, 12, 12, 12})
	s.close(t)
}

package seglog

import (
	"math"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
)

// openingFS counts the files that are opened.
type openingFS struct {
	disk.FS
	opened atomic.Int64
}

func (f *openingFS) Open(name string) (disk.File, error) {
	f.opened.Add(1)
	return f.FS.Open(name)
}

func (f *openingFS) OpenReadWrite(name string, create bool) (disk.File, error) {
	f.opened.Add(1)
	return f.FS.OpenReadWrite(name, create)
}

// readable returns the offsets and timestamps of all records that may be read.
func readable(t *testing.T, l *Log) (out []batch.TimestampOffset) {
	t.Helper()
	for offset := l.Start(); offset < l.Committed(); {
		data, err := l.Read(nil, offset, 1<<20, true)
		if err != nil {
			t.Fatal(err)
		}
		if len(data) == 0 {
			break // the remaining offsets were compacted away
		}
		for len(data) > 0 {
			b, err := batch.Parse(data)
			if err != nil {
				t.Fatal(err)
			}
			if err := b.Records(func(r batch.Record) error {
				if r.Offset >= l.Start() {
					out = append(out, batch.TimestampOffset{Offset: r.Offset, Timestamp: r.Timestamp})
				}
				return nil
			}); err != nil {
				t.Fatal(err)
			}
			offset, data = b.Header().LastOffset()+1, data[b.Size():]
		}
	}
	return out
}

// checkTimes compares every kind of search by time with a linear scan of all records.
func checkTimes(t *testing.T, l *Log, when string) {
	t.Helper()
	records := readable(t, l)
	first := func(ts int64) (batch.TimestampOffset, bool) {
		for _, r := range records {
			if r.Timestamp >= ts {
				return r, true
			}
		}
		return batch.TimestampOffset{}, false
	}
	largest := int64(-1)
	for _, r := range records {
		largest = max(largest, r.Timestamp)
	}
	for ts := testEpochTime - 1; ts <= largest+1; ts += 1 + (largest-testEpochTime)/60 {
		want, some := first(ts)
		got, ok, err := l.OffsetForTimestamp(t.Context(), ts)
		if err != nil || ok != some || got.Offset != want.Offset || got.Timestamp != want.Timestamp {
			t.Fatalf("%s: first record at or after +%d: got %+v, %v, %v, want %+v, %v", when, ts-testEpochTime, got, ok, err, want, some)
		}
	}
	want, some := first(largest)
	some = some && largest >= 0
	if got, ok, err := l.MaxTimestamp(t.Context()); err != nil || ok != some || some && (got.Offset != want.Offset || got.Timestamp != largest) {
		t.Fatalf("%s: largest timestamp: got %+v, %v, %v, want %+v, %v", when, got, ok, err, want, some)
	}
}

// TestSearchByTime compares searches by time with a linear scan, with unordered timestamps, and after appends,
// deletions, compactions and restarts.
func TestSearchByTime(t *testing.T) {
	for seed := range uint64(6) {
		rng := rand.New(rand.NewPCG(seed, 7))
		mem := disk.NewMem()
		s := openStore(t, mem)
		l := openLog(t, s, OpenOptions{Config: cleanConfig()})
		at := testEpochTime
		for range 25 {
			var when string
			switch rng.IntN(6) {
			case 0:
				when = "after a restart"
				closeStore(t, s)
				s = openStore(t, mem)
				l = openLog(t, s, OpenOptions{Config: cleanConfig()})
			case 1:
				when = "after a deletion"
				if _, err := l.DeleteRecords(l.Start() + rng.Int64N(l.Committed()-l.Start()+1)/2); err != nil {
					t.Fatal(err)
				}
			case 2:
				when = "after a compaction"
				mustClean(t, l, time.UnixMilli(at), 0)
			default:
				when = "after appends"
				for range rng.IntN(120) {
					at += rng.Int64N(20)
					r := keyedRecord{timestamp: max(at+rng.Int64N(2000)-1500, testEpochTime), key: string(rune('a' + rng.IntN(26))), value: "v"}
					mustAppend(t, l, keyedBatch(t, batch.CodecNone, plainHeader(), []keyedRecord{r}))
				}
			}
			checkTimes(t, l, when)
		}
		closeStore(t, s)
	}
}

// TestSearchByTimeOfMaxInt64 searches for the largest possible timestamp.
func TestSearchByTimeOfMaxInt64(t *testing.T) {
	s := openStore(t, disk.NewMem())
	l := openLog(t, s, OpenOptions{})
	fill(t, l, 30)
	mustAppend(t, l, mkBatch(t, 1, math.MaxInt64, 20, 1))
	fill(t, l, 30)
	for _, search := range []func() (batch.TimestampOffset, bool, error){
		func() (batch.TimestampOffset, bool, error) { return l.MaxTimestamp(t.Context()) },
		func() (batch.TimestampOffset, bool, error) { return l.OffsetForTimestamp(t.Context(), math.MaxInt64) },
	} {
		if got, ok, err := search(); err != nil || !ok || got.Offset != 90 {
			t.Errorf("got %+v, %v, %v, want 90", got, ok, err)
		}
	}
	closeStore(t, s)
}

// TestSearchByTimeOpensFewFiles checks that only the first search reads every segment. Later ones open only the segment
// with the result, even after segments were added or deleted.
func TestSearchByTimeOpensFewFiles(t *testing.T) { synctest.Test(t, searchByTimeOpensFewFiles) }

func searchByTimeOpensFewFiles(t *testing.T) {
	mem := disk.NewMem()
	s := openTickingStore(t, mem)
	fill(t, openLog(t, s, OpenOptions{}), 400)
	closeStore(t, s)
	counting := &openingFS{FS: mem}
	s = openTickingStore(t, counting)
	l := openLog(t, s, OpenOptions{})
	if n := len(l.Segments()); n < 50 {
		t.Fatalf("%d segments", n)
	}
	search := func(when string, openedMax int64) {
		t.Helper()
		synctest.Wait() // A background flush opens files too.
		for _, offset := range []int64{0, 1, 2, 3, 4, 5} {
			l.ReleaseFiles()
			before := counting.opened.Load()
			want := l.Start() + offset*(l.End()-l.Start()-1)/5
			if got, ok, err := l.OffsetForTimestamp(t.Context(), testEpochTime+want); err != nil || !ok || got.Offset != want {
				t.Fatalf("%s: got %+v, %v, %v, want %d", when, got, ok, err, want)
			}
			if got, ok, err := l.MaxTimestamp(t.Context()); err != nil || !ok || got.Offset != l.End()-1 {
				t.Fatalf("%s: got %+v, %v, %v, want %d", when, got, ok, err, l.End()-1)
			}
			if n := counting.opened.Load() - before; n > openedMax {
				t.Errorf("%s: %d files were opened, want at most %d", when, n, openedMax)
			}
		}
	}
	if _, _, err := l.MaxTimestamp(t.Context()); err != nil {
		t.Fatal(err)
	}
	// Two searches by time may each open two segments, the matching and the active one. A segment has three files.
	const few = 12
	search("open", few)
	if _, err := l.DeleteRecords(l.End() / 2); err != nil {
		t.Fatal(err)
	}
	search("half deleted", few)
	fill(t, l, 100)
	search("more appended", few)
	closeStore(t, s)
}

// BenchmarkSearchByTime measures searches in a log with very many segments.
func BenchmarkSearchByTime(b *testing.B) {
	const segments = 20_000
	s := openStore(b, disk.NewMem())
	cfg := testConfig()
	cfg.SegmentBytes = 100 // one batch per segment
	l := openLog(b, s, OpenOptions{Config: cfg})
	for i := range int64(segments) {
		if _, _, err := l.Append(mkBatch(b, 1, testEpochTime+i, 20, i), AppendOptions{Now: now()}); err != nil {
			b.Fatal(err)
		}
	}
	tk := l.requestSync()
	<-tk.Done()
	for b.Loop() {
		if _, ok, err := l.OffsetForTimestamp(b.Context(), testEpochTime+segments-5); !ok || err != nil {
			b.Fatal(ok, err)
		}
		if _, ok, err := l.MaxTimestamp(b.Context()); !ok || err != nil {
			b.Fatal(ok, err)
		}
	}
	b.StopTimer()
	_ = s.Close()
}

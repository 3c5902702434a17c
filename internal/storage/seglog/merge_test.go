package seglog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logcheck"
	"ottla/internal/storage/logfile"
)

const weekMillis = 7*24*3_600_000 + 1

func slowConfig() *Config {
	cfg := testConfig()
	cfg.SegmentBytes = 1 << 30
	return cfg
}

// appendWeeks appends a batch for each week, which starts a segment.
func appendWeeks(t *testing.T, l *Log, weeks int) {
	for range weeks {
		mustAppend(t, l, mkBatch(t, 1, testEpochTime+l.End()*weekMillis, 20, 1))
	}
}

func mergeAll(t *testing.T, l *Log) (written int64) {
	t.Helper()
	for {
		stats, err := l.Merge(context.Background(), nil)
		if err != nil {
			t.Fatal(err)
		}
		if written += stats.BytesWritten; stats.Segments == 0 {
			return written
		}
	}
}

func TestMergeOverYears(t *testing.T) {
	mem := disk.NewMem()
	s := openStore(t, mem)
	l := openLog(t, s, OpenOptions{Config: slowConfig()})
	var written int64
	most := 0
	for range 260 {
		appendWeeks(t, l, 1)
		written += mergeAll(t, l)
		most = max(most, len(l.Segments()))
	}
	t.Logf("%d segments, at most %d; %.1f copies of each byte", len(l.Segments()), most, float64(written)/float64(l.SizeBytes()))
	if most > 20 || written > 3*l.SizeBytes() || len(readAll(t, l, 1000)) != 260 {
		t.Error("too many segments or copies, or lost batches")
	}
	closeStore(t, s)
	if problems, err := logcheck.Check(mem, "data/t-0"); err != nil || len(problems) > 0 {
		t.Fatal(problems, err)
	}
}

// TestMergeWithLongRetention lets a log with five years of retention expire beside an unmerged twin.
func TestMergeWithLongRetention(t *testing.T) {
	s, cfg := openStore(t, disk.NewMem()), slowConfig()
	defer closeStore(t, s)
	cfg.RetentionMillis = 260 * weekMillis
	l, twin := openLog(t, s, OpenOptions{Config: cfg}), openLog(t, s, OpenOptions{Name: "t-1", Config: cfg})
	for week := range int64(400) {
		appendWeeks(t, l, 1)
		appendWeeks(t, twin, 1)
		mergeAll(t, l)
		at := time.UnixMilli(testEpochTime + week*weekMillis)
		if err := errors.Join(retainAll(l, at), retainAll(twin, at)); err != nil || l.Start() != twin.Start() {
			t.Fatalf("week %d: the merged log starts at %d, the other at %d; %v", week, l.Start(), twin.Start(), err)
		}
	}
	if n := len(l.Segments()); n < mergedPerRetention || n > 45 || l.Start() == 0 {
		t.Errorf("the log starts at %d and has %d segments, the unmerged one %d", l.Start(), n, len(twin.Segments()))
	}
}

// TestMergeKeepsRetention shortens the retention of a merged log and of its unmerged twin.
func TestMergeKeepsRetention(t *testing.T) {
	for _, bySize := range []bool{false, true} {
		s := openStore(t, disk.NewMem())
		logs := []*Log{openLog(t, s, OpenOptions{Config: slowConfig()}), openLog(t, s, OpenOptions{Name: "t-1", Config: slowConfig()})}
		appendWeeks(t, logs[0], 30)
		appendWeeks(t, logs[1], 30)
		size, at := logs[0].SizeBytes(), time.UnixMilli(testEpochTime+30*weekMillis)
		if mergeAll(t, logs[0]) == 0 {
			t.Fatal("nothing was merged")
		}
		for weeks := int64(31); weeks > 1; weeks-- {
			cfg := slowConfig()
			if cfg.RetentionMillis = weeks * weekMillis; bySize {
				cfg.RetentionMillis, cfg.RetentionBytes = -1, size*weeks/31
			}
			for _, l := range logs {
				l.SetConfig(cfg)
				_, err := l.Retain(at)
				if _, inside := l.RetainInside(at); err != nil || inside != nil {
					t.Fatal(err, inside)
				}
			}
			if logs[0].Start() != logs[1].Start() || mergeAll(t, logs[1]) > 0 {
				t.Fatalf("by size %v, %d weeks: the merged log starts at %d, the other at %d", bySize, weeks, logs[0].Start(), logs[1].Start())
			}
		}
		closeStore(t, s)
	}
}

func TestMergeLeavesOut(t *testing.T) {
	mem := disk.NewMem()
	s := openStore(t, mem)
	defer closeStore(t, s)
	l := openLog(t, s, OpenOptions{Config: slowConfig()})
	appendWeeks(t, l, 12)
	mustAppend(t, l, mkBatch(t, 1, batch.NoTimestamp, 20, 1)) // in segment 11
	appendWeeks(t, l, 22)
	f, err := mem.OpenReadWrite("data/t-0/"+logfile.SegmentName(23, logfile.LogSuffix), false)
	if err == nil {
		err = s.flusher.flush([]*Log{l})
	}
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte{24}, 7); err != nil { // the base offset, which has no checksum
		t.Fatal(err)
	}
	for err == nil {
		var stats CleanStats
		if stats, err = l.Merge(context.Background(), nil); err == nil && stats.Segments == 0 {
			break
		}
	}
	wantErr(t, err, ErrCorrupt)
	mergeAll(t, l)
	var bases []int64
	for _, s := range l.Segments() {
		bases = append(bases, s.Base)
	}
	if want := []int64{0, 11, 13, 23, 24, 34}; !slices.Equal(bases, want) {
		t.Errorf("segments start at %v, want %v", bases, want)
	}
}

func TestMergeFaultAtEveryOperation(t *testing.T) {
	for _, kind := range []disk.FaultKind{disk.FaultCrash, disk.FaultError} {
		for at, fired := int64(0), true; fired; at++ {
			mem, faults := disk.NewMem(), disk.NewFaults()
			s := openStore(t, disk.NewFaulty(mem, faults))
			l := openLog(t, s, OpenOptions{Config: slowConfig()})
			appendWeeks(t, l, mergeRunMin+1)
			faults.Add(disk.Fault{Kind: kind, At: at, Path: "t-0"})
			stats, err := l.Merge(context.Background(), nil)
			if fired = faults.Fired() > 0; !fired && (err != nil || stats.Segments != mergeRunMin) {
				t.Fatal(stats, err)
			}
			faults.Crash()
			_ = s.Close() // crashed
			after := mem.CrashClone(float64(at%3)/2, at)
			s = openStore(t, after)
			l = openLog(t, s, OpenOptions{Config: slowConfig(), Unclean: true})
			name := fmt.Sprintf("fault %v at %d", kind, at)
			if got := readAll(t, l, 1000); len(got) != mergeRunMin+1 {
				t.Fatalf("%s: %d batches", name, len(got))
			}
			closed := s.Close()
			if problems, err := logcheck.Check(after, "data/t-0"); errors.Join(err, closed) != nil || len(problems) > 0 {
				t.Fatal(name, problems, err, closed)
			}
		}
	}
}

package seglog

import (
	"errors"
	"testing"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logfile"
)

// retainAll applies retention as a partition does.
func retainAll(l *Log, at time.Time) error {
	_, err := l.Retain(at)
	_, inside := l.RetainInside(at)
	return errors.Join(err, inside)
}

// noteCompacted marks the closed segments as compacted, without changing them.
func noteCompacted(t *testing.T, l *Log) {
	t.Helper()
	segments := l.listed()
	end := segments[len(segments)-1].base
	err := l.store.flusher.flush([]*Log{l})
	if err == nil {
		err = l.noteCleaning(logfile.StartFile{Recovery: end, Holes: end, Cleaned: end})
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestRetainInsideKeepsDamage raises the base offset of the last expired batch, which no checksum covers. The batches
// that it then seems to follow must stay.
func TestRetainInsideKeepsDamage(t *testing.T) {
	for _, compacted := range []bool{false, true} {
		for expired := int64(1); expired <= 2; expired++ {
			mem := disk.NewMem()
			s := openStore(t, mem)
			l := openLog(t, s, OpenOptions{Config: slowConfig()})
			appendWeeks(t, l, 30)
			at := l.SizeBytes()/30*(expired-1) + 7
			if mergeAll(t, l); compacted {
				noteCompacted(t, l)
			}
			f, err := mem.OpenReadWrite("data/t-0/"+logfile.SegmentName(0, logfile.LogSuffix), false)
			if err == nil {
				_, err = f.WriteAt([]byte{byte(expired - 1 + 16)}, at)
			}
			if err != nil {
				t.Fatal(err)
			}
			cfg := slowConfig()
			cfg.RetentionMillis = (30 - expired) * weekMillis
			l.SetConfig(cfg)
			err = retainAll(l, time.UnixMilli(testEpochTime+30*weekMillis))
			if l.Start() > expired || !errors.Is(err, ErrCorrupt) {
				t.Errorf("compacted %v: %d batches have expired, but the log starts at %d; %v", compacted, expired, l.Start(), err)
			}
			closeStore(t, s)
		}
	}
}

// TestMergedSegmentIsRecognized raises segment.ms after a merge, and restarts.
func TestMergedSegmentIsRecognized(t *testing.T) {
	mem := disk.NewMem()
	s := openStore(t, mem)
	l := openLog(t, s, OpenOptions{Config: slowConfig()})
	appendWeeks(t, l, 30)
	mergeAll(t, l)
	crashed := mem.CrashClone(0, 1)
	closeStore(t, s)

	cfg := slowConfig()
	cfg.SegmentMillis, cfg.RetentionMillis = 100*weekMillis, 20*weekMillis
	s = openStore(t, crashed)
	l = openLog(t, s, OpenOptions{Config: cfg, Unclean: true})
	if err := retainAll(l, time.UnixMilli(testEpochTime+30*weekMillis)); err != nil || l.Start() != 10 {
		t.Errorf("the log starts at %d, want 10; %v", l.Start(), err)
	}
	mustDeleteRecords(t, l, 29)
	closeStore(t, s)
	wantSound(t, crashed)
	if _, err := crashed.Stat("data/t-0/00000000000000000000.merged.tmp"); err == nil {
		t.Error("the mark has outlived its segment")
	}
}

// TestSizeLimitSparesCompactedSegment exceeds retention.bytes by less than the first segment. As in Kafka, that must
// not delete the keys of a compacted segment, unless Merge has built it from segments that would go.
func TestSizeLimitSparesCompactedSegment(t *testing.T) {
	for _, merged := range []bool{false, true} {
		s, cfg := openStore(t, disk.NewMem()), slowConfig()
		cfg.Compact = true
		l := openLog(t, s, OpenOptions{Config: cfg})
		want := int64(0)
		if merged {
			appendWeeks(t, l, 9)
			want = 3
		} else {
			for range 9 {
				mustAppend(t, l, mkBatch(t, 1, testEpochTime, 20, 1))
			}
		}
		appendWeeks(t, l, 1)
		noteCompacted(t, l)
		mergeAll(t, l)
		limited := *cfg
		limited.RetentionBytes = l.SizeBytes() / 10 * 7
		l.SetConfig(&limited)
		if err := retainAll(l, now()); err != nil || l.Start() != want {
			t.Errorf("merged %v: the log starts at %d, want %d; %v", merged, l.Start(), want, err)
		}
		closeStore(t, s)
	}
}

// TestTimeLimitSparesCompactedSegment has an expired key in a segment with a newer one.
func TestTimeLimitSparesCompactedSegment(t *testing.T) {
	s, cfg := openStore(t, disk.NewMem()), slowConfig()
	defer closeStore(t, s)
	cfg.Compact, cfg.RetentionMillis = true, 2*weekMillis
	l := openLog(t, s, OpenOptions{Config: cfg})
	mustAppend(t, l, mkBatch(t, 1, testEpochTime, 20, 1))
	mustAppend(t, l, mkBatch(t, 1, testEpochTime+weekMillis/2, 20, 1))
	mustAppend(t, l, mkBatch(t, 1, testEpochTime+2*weekMillis, 20, 1))
	noteCompacted(t, l)
	if err := retainAll(l, time.UnixMilli(testEpochTime+2*weekMillis+1000)); err != nil || l.Start() != 0 || len(l.Segments()) != 2 {
		t.Errorf("the log starts at %d, and has %d segments; %v", l.Start(), len(l.Segments()), err)
	}
}

// TestMergeLeavesOutUndatedCompacted checks a log without retention, which may get it later.
func TestMergeLeavesOutUndatedCompacted(t *testing.T) {
	s, cfg := openStore(t, disk.NewMem()), slowConfig()
	defer closeStore(t, s)
	cfg.Compact, cfg.Delete = true, false
	l := openLog(t, s, OpenOptions{Config: cfg})
	for range 2 * mergeRunMin {
		mustAppend(t, l, mkBatch(t, 1, batch.NoTimestamp, 20, 1))
		if err := l.RollIfDue(time.Now().Add(time.Duration(l.End()*weekMillis) * 2 * time.Millisecond)); err != nil {
			t.Fatal(err)
		}
	}
	noteCompacted(t, l)
	if before := len(l.Segments()); before <= mergeRunMin || mergeAll(t, l) > 0 {
		t.Errorf("%d segments became %d", before, len(l.Segments()))
	}
}

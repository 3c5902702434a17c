package seglog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/compact"
	"ottla/internal/storage/journal"
	"ottla/internal/storage/logcheck"
	"ottla/internal/storage/logfile"
)

func allOpen(context.Context) error { return nil }

func mustErase(t *testing.T, s *Store) {
	t.Helper()
	began := time.Now().Round(0)
	if err := s.eraseRound(t.Context(), allOpen); err != nil {
		t.Fatal(err)
	}
	if s.ErasedBefore().Before(began) || s.EraseProblem() != "" {
		t.Fatalf("erased before %v with the problem %q, want at least %v", s.ErasedBefore(), s.EraseProblem(), began)
	}
}

func mustDeleteRecords(t *testing.T, l *Log, before int64) {
	t.Helper()
	if _, err := l.DeleteRecords(before); err != nil {
		t.Fatal(err)
	}
}

func secret(offset int64) string { return fmt.Sprintf("secret-%d.", offset) }

// appendSecrets appends batches of three records from one producer. A negative timestamp means none.
func appendSecrets(t *testing.T, l *Log, batches int, codec int8, timestamp int64) {
	t.Helper()
	for range batches {
		base := l.End()
		var recs []keyedRecord
		for offset := base; offset < base+3; offset++ {
			recs = append(recs, keyedRecord{timestamp: timestamp, key: secret(offset), value: secret(offset)})
		}
		mustAppend(t, l, keyedBatch(t, codec, batch.Header{ProducerID: 7, BaseSequence: int32(base)}, recs))
	}
}

// storedText returns the content of all files below path, and the records of segments after decompression.
func storedText(t testing.TB, fsys disk.FS, path string) (text []byte) {
	t.Helper()
	if names, err := fsys.List(path); err == nil {
		for _, name := range names {
			text = append(text, storedText(t, fsys, filepath.Join(path, name))...)
		}
		return text
	}
	content, _ := disk.ReadFile(fsys, path, 1<<30) // the janitor may have removed it
	r := compact.NewReader(bytes.NewReader(content), int64(len(content)), func(int) error { return nil })
	for b, err := r.Next(); err == nil; b, err = r.Next() {
		if err := b.Records(func(r batch.Record) error { text = append(text, r.Value...); return nil }); err != nil {
			t.Fatal(err)
		}
	}
	return append(text, content...)
}

// wantErased checks that no file has the secrets below start, even after a power loss.
func wantErased(t *testing.T, mem *disk.Mem, start int64) {
	t.Helper()
	text := storedText(t, mem.CrashClone(0, 1), "data")
	for offset := range start {
		if bytes.Contains(text, []byte(secret(offset))) {
			t.Fatalf("record %d is still stored", offset)
		}
	}
}

func wantSecrets(t *testing.T, l *Log, start, end int64) {
	t.Helper()
	recs, headers := readKeyed(t, l)
	recs = slices.DeleteFunc(recs, func(r keyedRecord) bool { return r.offset < start })
	if l.Start() != start || l.End() != end || int64(len(recs)) != end-start {
		t.Fatalf("%d records in [%d, %d), want [%d, %d)", len(recs), l.Start(), l.End(), start, end)
	}
	for i, r := range recs {
		if r.offset != start+int64(i) || r.value != secret(r.offset) {
			t.Fatalf("record %d is %+v", start+int64(i), r)
		}
	}
	for _, h := range headers {
		if h.ProducerID != 7 || int64(h.BaseSequence) != h.BaseOffset || h.LastOffsetDelta != 2 {
			t.Fatalf("the header has changed: %+v", h)
		}
	}
}

func wantSound(t *testing.T, fsys disk.FS) {
	t.Helper()
	if problems, err := logcheck.Check(fsys, "data/t-0"); err != nil || len(problems) > 0 {
		t.Fatalf("check: %v %v", problems, err)
	}
}

// TestEraseEveryLogStart moves the log start over closed and active segments, between batches and into them.
func TestEraseEveryLogStart(t *testing.T) {
	const end = 24
	for start := int64(1); start <= end; start++ {
		mem, cfg, codec := disk.NewMem(), testConfig(), int8(start%5)
		cfg.SegmentBytes, cfg.FileDeleteDelayMillis = 500, 3600_000
		s := openStore(t, mem)
		l := openLog(t, s, OpenOptions{Config: cfg})
		appendSecrets(t, l, end/3, codec, testEpochTime)
		checkpoint := l.Position()
		mustDeleteRecords(t, l, start)
		mustErase(t, s)
		wantErased(t, mem, start)
		wantSecrets(t, l, start, end)
		appendSecrets(t, l, 1, codec, testEpochTime)

		crashed := mem.CrashClone(0, 1)
		closeStore(t, s)
		wantSound(t, mem)
		s = openStore(t, crashed)
		l = openLog(t, s, OpenOptions{Config: cfg, Unclean: true, Checkpoint: checkpoint, HasCheckpoint: start%2 == 0})
		wantSecrets(t, l, start, end+3)
		closeStore(t, s)
	}
}

// TestEraseAfterStop checks that the first round finds what an earlier process left, with or without a journal now.
func TestEraseAfterStop(t *testing.T) {
	for _, journalBytes := range []int64{testJournalBytes, -1} {
		for _, clean := range []bool{false, true} {
			mem := disk.NewMem()
			s := openStoreWith(t, mem, 0)
			l := openLog(t, s, OpenOptions{})
			appendSecrets(t, l, 10, batch.CodecNone, testEpochTime)
			mustDeleteRecords(t, l, 28)
			killed := mem.KillClone()
			if closeStore(t, s); !clean {
				mem = killed
			}
			s = openStoreWith(t, mem, journalBytes)
			l = openLog(t, s, OpenOptions{Unclean: !clean})
			if !s.ErasedBefore().IsZero() {
				t.Fatal("the time is known before the first round")
			}
			mustErase(t, s)
			wantErased(t, mem, 28)
			wantSecrets(t, l, 28, 30)
			closeStore(t, s)
		}
	}
}

// TestIdleRoundTouchesNoSegment checks that a rewritten segment is recognized without a read, also after a restart.
func TestIdleRoundTouchesNoSegment(t *testing.T) {
	mem, faults := disk.NewMem(), disk.NewFaults()
	s := openStore(t, mem)
	l := openLog(t, s, OpenOptions{})
	appendSecrets(t, l, 3, batch.CodecNone, testEpochTime)
	mustDeleteRecords(t, l, 4)
	mustErase(t, s)
	closeStore(t, s)
	keys := "data/t-0/" + logfile.SegmentName(0, logfile.KeysSuffix) // no leftover, despite its name
	if err := disk.WriteFileSynced(mem, keys, nil); err != nil {
		t.Fatal(err)
	}
	s = openStore(t, disk.NewFaulty(mem, faults))
	openLog(t, s, OpenOptions{})
	mustErase(t, s)
	faults.Add(disk.Fault{Ops: disk.OpRead | disk.OpOpen | disk.OpMutating&^disk.OpSyncFS, Times: disk.Forever})
	mustErase(t, s)
	faults.Clear()
	closeStore(t, s)
	if _, err := mem.Stat(keys); err != nil {
		t.Error(err)
	}
}

func TestEraseDoesNotWaitForReaders(t *testing.T) {
	mem := disk.NewMem()
	s := openStore(t, mem)
	defer closeStore(t, s)
	l := openLog(t, s, OpenOptions{})
	appendSecrets(t, l, 20, batch.CodecNone, testEpochTime)
	l.ReleaseFiles()
	v, _, err := l.viewAt(4)
	if err != nil {
		t.Fatal(err)
	}
	defer v.s.release()
	mustDeleteRecords(t, l, 60)
	mustErase(t, s)
	wantErased(t, mem, 60)
	if b, err := l.readView(nil, v, 4, 1, true); err != nil || !bytes.Contains(b, []byte(secret(4))) {
		t.Fatalf("the reader got %q, %v", b, err)
	}
}

// TestEraseLeftovers checks that each file that cannot be removed is named and holds the time back.
func TestEraseLeftovers(t *testing.T) {
	deleted := "u-0." + strings.Repeat("0", 32) + deletedSuffix
	for _, name := range []string{
		"t-0/" + logfile.CleanedName(0), "t-0/" + logfile.SwapName(0, 3), "t-0/00000000000000000009.log.tmp",
		deleted + "/00000000000000000000.log", journal.Names[0],
	} {
		mem, faults := disk.NewMem(), disk.NewFaults()
		s := openStoreWith(t, disk.NewFaulty(mem, faults), -1)
		l := openLog(t, s, OpenOptions{})
		fill(t, l, 1)
		path := filepath.Join("data", name)
		if err := errors.Join(mem.MkdirAll(filepath.Dir(path)), disk.WriteFileSynced(mem, path, []byte(secret(0))), mem.SyncFS("data")); err != nil {
			t.Fatal(err)
		}
		culprit, _, _ := strings.Cut(name, "/")
		faults.Add(disk.Fault{Ops: disk.OpRemove | disk.OpWrite, Path: culprit, Times: disk.Forever})
		if err := s.eraseRound(t.Context(), allOpen); err == nil || !s.ErasedBefore().IsZero() || !strings.Contains(s.EraseProblem(), culprit) {
			t.Fatalf("%s: erased before %v, problem %q", name, s.ErasedBefore(), s.EraseProblem())
		}
		faults.Clear()
		mustErase(t, s)
		wantErased(t, mem, 1)
		closeStore(t, s)
	}
}

// TestEraseKeepsDamage corrupts the last batch of a partly deleted segment: a record, or the base offset so that the
// batch looks deleted.
func TestEraseKeepsDamage(t *testing.T) {
	for _, at := range []int64{7, batch.HeaderSize + 10} {
		mem := disk.NewMem()
		s := openStore(t, mem)
		l, healthy := openLog(t, s, OpenOptions{}), openLog(t, s, OpenOptions{Name: "u-0"})
		appendSecrets(t, l, 2, batch.CodecNone, testEpochTime)
		at += l.SizeBytes()
		appendSecrets(t, l, 1, batch.CodecNone, testEpochTime)
		fill(t, healthy, 1)
		mustDeleteRecords(t, l, 6)
		mustDeleteRecords(t, healthy, 3)
		l.ReleaseFiles()
		path := "data/t-0/" + logfile.SegmentName(0, logfile.LogSuffix)
		f, err := mem.OpenReadWrite(path, false)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.WriteAt([]byte{0}, at); err != nil {
			t.Fatal(err)
		}
		before, _ := io.ReadAll(io.NewSectionReader(f, 0, 1<<20))
		wantErr(t, errors.Join(f.Close(), s.eraseRound(t.Context(), allOpen)), ErrCorrupt)
		if after, _ := disk.ReadFile(mem, path, 1<<20); !bytes.Equal(before, after) {
			t.Error("the corrupt segment has changed")
		}
		if !s.ErasedBefore().IsZero() || !strings.Contains(s.EraseProblem(), "t-0") || healthy.SizeBytes() != 0 {
			t.Errorf("erased before %v, problem %q, %d bytes in u-0", s.ErasedBefore(), s.EraseProblem(), healthy.SizeBytes())
		}
		closeStore(t, s)
	}
}

// TestEraseDoesNotPostponeRetention rewrites a segment twice whose remaining records have no timestamps.
func TestEraseDoesNotPostponeRetention(t *testing.T) {
	for _, starts := range [][]int64{{1, 6}, {3, 7}, {4, 5}} {
		for _, dated := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				mem, cfg := disk.NewMem(), testConfig()
				cfg.RetentionMillis = 10_000
				s := openStore(t, mem)
				l := openLog(t, s, OpenOptions{Config: cfg})
				first := batch.NoTimestamp
				if dated {
					first = time.Now().UnixMilli()
				}
				appendSecrets(t, l, 1, batch.CodecNone, first)
				appendSecrets(t, l, 2, batch.CodecNone, batch.NoTimestamp)
				l.ReleaseFiles()
				for _, start := range starts {
					advance(4 * time.Second)
					mustDeleteRecords(t, l, start)
					mustErase(t, s)
					wantErased(t, mem, start)
					wantSecrets(t, l, start, 9)
				}
				closeStore(t, s)
				wantSound(t, mem)
				s = openStore(t, mem)
				defer closeStore(t, s)
				l = openLog(t, s, OpenOptions{Config: cfg})
				for want := range 2 {
					advance(1500 * time.Millisecond)
					if n, err := l.Retain(time.Now()); n != want || err != nil {
						t.Fatalf("starts %v, dated %v: deleted %d segments, want %d; %v", starts, dated, n, want, err)
					}
				}
			})
		}
	}
}

// TestEraseOfEmptiedBatchKeepsTime starts the log in the gap at the end of a compacted batch, in a segment without
// timestamps. No batch before it can carry the segment's time.
func TestEraseOfEmptiedBatchKeepsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, cfg := disk.NewMem(), testConfig()
		cfg.RetentionMillis, cfg.SegmentMillis = 10_000, 0
		s := openStore(t, mem)
		l := openLog(t, s, OpenOptions{Config: cfg})
		raw, err := batch.Build(nil, batch.Header{ProducerID: 7, LastOffsetDelta: 2}, batch.CodecNone,
			[]batch.Record{{Timestamp: batch.NoTimestamp, Key: []byte(secret(0)), Value: []byte(secret(0))}})
		if err != nil {
			t.Fatal(err)
		}
		b, err := batch.ParseOne(raw)
		if err != nil {
			t.Fatal(err)
		}
		mustAppend(t, l, b)
		appendSecrets(t, l, 1, batch.CodecNone, batch.NoTimestamp)
		l.ReleaseFiles()
		for start := int64(1); start <= 2; start++ {
			advance(4 * time.Second)
			mustDeleteRecords(t, l, start)
			mustErase(t, s)
			wantErased(t, mem, start)
		}
		if _, headers := readKeyed(t, l); len(headers) != 2 || headers[0].ProducerID != 7 || headers[0].LastOffset() != 2 {
			t.Errorf("headers %+v", headers)
		}
		closeStore(t, s)
		wantSound(t, mem)
		s = openStore(t, mem)
		defer closeStore(t, s)
		l = openLog(t, s, OpenOptions{Config: cfg})
		for want := range 2 {
			advance(1500 * time.Millisecond)
			if n, err := l.Retain(time.Now()); n != want || err != nil {
				t.Fatalf("deleted %d segments, want %d; %v", n, want, err)
			}
		}
	})
}

func TestRetainDropsEmptiedSegment(t *testing.T) {
	s := openStore(t, disk.NewMem())
	defer closeStore(t, s)
	l := openLog(t, s, OpenOptions{})
	fill(t, l, 1)
	mustDeleteRecords(t, l, 3)
	mustAppend(t, l, mkBatch(t, 1, testEpochTime+l.config().SegmentMillis+1000, 20, 0))
	if _, err := l.Retain(now()); err != nil || len(l.Segments()) != 1 || l.Start() != 3 {
		t.Fatalf("segments %v, start %d, %v", l.Segments(), l.Start(), err)
	}
}

// TestEraserUnderConstantDeletion deletes a record each hour. The reported time must be true and recent, and neither
// restarts nor retries may cause many more rewrites than the deadline requires.
func TestEraserUnderConstantDeletion(t *testing.T) {
	const deadline, hours = 32 * time.Hour, 64
	for _, tc := range []struct {
		name        string
		runHours    int64
		prepared    error
		rewritesMax int
	}{
		{"steady", hours, nil, 9}, {"restarts", 1, nil, 16}, {"failing", hours, errors.New("u-0 is not loaded"), 16},
	} {
		synctest.Test(t, func(t *testing.T) {
			mem, cfg, zero := disk.NewMem(), testConfig(), time.Now()
			cfg.SegmentBytes = 1 << 20
			sizes := map[int64]bool{}
			for start := int64(0); start < hours; {
				s := openStore(t, mem)
				s.eraser.period = deadline / eraseRoundsPerDeadline
				l := openLog(t, s, OpenOptions{Config: cfg})
				if start == 0 {
					appendSecrets(t, l, hours, batch.CodecNone, testEpochTime)
				}
				ctx, cancel := context.WithCancel(t.Context())
				var running sync.WaitGroup
				running.Go(func() { s.RunEraser(ctx, func(context.Context) error { return tc.prepared }) })
				for range tc.runHours {
					start++
					mustDeleteRecords(t, l, start) // record n is deleted n hours after zero
					advance(time.Hour)
					synctest.Wait()
					sizes[l.SizeBytes()] = true
					before := s.ErasedBefore()
					if tc.prepared != nil {
						if !before.IsZero() || s.EraseProblem() != tc.prepared.Error() {
							t.Fatalf("%s: erased before %v, problem %q", tc.name, before, s.EraseProblem())
						}
						before = time.Now().Add(-deadline / 2)
					}
					if age := time.Since(before); age > deadline/2 {
						t.Fatalf("%s: erased before %v ago", tc.name, age)
					}
					wantErased(t, mem, int64((before.Sub(zero)+time.Hour-1)/time.Hour))
				}
				cancel()
				running.Wait()
				closeStore(t, s)
			}
			if len(sizes) > tc.rewritesMax {
				t.Errorf("%s: %d rewrites, want at most %d", tc.name, len(sizes), tc.rewritesMax)
			}
		})
	}
}

// TestWipeUnderLoad checks that commits and wipes of the journal can overlap without losing an acknowledged batch.
func TestWipeUnderLoad(t *testing.T) {
	mem := disk.NewMem()
	s := openStore(t, mem)
	l := openLog(t, s, OpenOptions{})
	for range 20 {
		var wipe sync.WaitGroup
		wipe.Go(func() {
			if err := s.wipeJournal(); err != nil {
				t.Error(err)
			}
		})
		appendSecrets(t, l, 2, batch.CodecNone, testEpochTime)
		wipe.Wait()
		crashed := mem.CrashClone(0, 1)
		if _, corrupt, err := journal.Read(crashed, "data"); corrupt || err != nil {
			t.Fatalf("corrupt: %v, %v", corrupt, err)
		}
		next := openStore(t, crashed)
		wantSecrets(t, openLog(t, next, OpenOptions{Unclean: true}), 0, l.End())
		closeStore(t, next)
	}
	closeStore(t, s)
}

// erase runs a round, and checks that it has left no record below the log start.
func (w *cleanWorld) erase() error {
	w.check, w.has = w.log.Position(), true
	if err := w.store.eraseRound(context.Background(), allOpen); err != nil {
		return err
	}
	s := w.log.listed()[0]
	s.refs.Add(1)
	defer s.release()
	return (&cleaning{l: w.log, ctx: context.Background()}).eachBatch(s, func(b batch.Batch) error {
		return b.Records(func(r batch.Record) error {
			if r.Offset < w.log.Start() && r.Key != nil {
				w.t.Fatalf("record %d is below the log start %d", r.Offset, w.log.Start())
			}
			return nil
		})
	})
}

// deleteIntoActive leaves only the last record.
func (w *cleanWorld) deleteIntoActive() error {
	w.start = max(w.start, w.log.Committed()-1)
	w.check, w.has = w.log.Position(), true
	_, err := w.log.DeleteRecords(w.start)
	return err
}

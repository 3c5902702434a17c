package logcheck

import (
	"testing"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logfile"
	"ottla/internal/storage/seglog"
)

// recoverAndCheck recovers a copy of a log, and returns what that truncated and the check of the result.
func recoverAndCheck(t *testing.T, before *disk.Mem) (Truncation, *Checked) {
	t.Helper()
	after := before.KillClone()
	s := openStore(t, after)
	openLog(t, s, seglog.OpenOptions{Unclean: true})
	closeStore(t, s)
	cut, err := FindTruncation(before, after, "data/t-0")
	if err != nil {
		t.Fatal(err)
	}
	checked, err := Log{FS: after, Dir: "data/t-0"}.Check()
	if err != nil {
		t.Fatal(err)
	}
	if salvaged, err := (Log{FS: after, Dir: "data/t-0"}).Salvage(-1); err != nil || len(salvaged.Losses) > 0 {
		t.Fatalf("salvage of a recovered log: %+v, %v", salvaged, err)
	}
	return cut, checked
}

// A power loss can bring back a part of a segment that retention removed before it was synced.
func TestExpiredSegmentIsNoCorruption(t *testing.T) {
	mem := disk.NewMem()
	s := openStore(t, mem)
	defer closeStore(t, s)
	l, err := s.OpenLog(seglog.OpenOptions{Name: "t-0", Config: seglog.DefaultConfig()})
	if err != nil {
		t.Fatal(err)
	}
	fill(t, l, 200)
	if _, err := l.Retain(time.UnixMilli(testEpochTime).AddDate(1, 0, 0)); err != nil || l.Start() != 600 {
		t.Fatalf("log start %d, want 600: %v", l.Start(), err)
	}
	for _, batches := range []int{0, 1} {
		fill(t, l, batches)
		for seed := range int64(100) {
			cut, c := recoverAndCheck(t, mem.CrashClone(float64(seed%3)/2, seed))
			if cut.Readable >= 0 || len(c.Problems) > 0 || c.End != l.End() {
				t.Fatalf("seed %d: %+v, %v, end %d; want no findings and end %d", seed, cut, c.Problems, c.End, l.End())
			}
		}
	}
}

func TestDamageNearTheLogStart(t *testing.T) {
	mem := disk.NewMem()
	s := openStore(t, mem)
	fill(t, openLog(t, s, seglog.OpenOptions{}), 4)
	closeStore(t, s)

	put(t, mem, logfile.StartFileName, logfile.EncodeStart(logfile.StartFile{Start: 15}))
	if problems, err := Check(mem, "data/t-0"); err != nil || len(problems) != 1 {
		t.Errorf("got %v, %v, want a log start past the end", problems, err)
	}

	put(t, mem, logfile.StartFileName, logfile.EncodeStart(logfile.StartFile{Start: 3}))
	name := logfile.SegmentName(0, logfile.LogSuffix)
	b, err := disk.ReadFile(mem, "data/t-0/"+name, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	b[len(b)/4+batch.HeaderSize] ^= 1 // in the second batch
	put(t, mem, name, b)
	if cut, _ := recoverAndCheck(t, mem); cut.Readable != 6 {
		t.Errorf("got %+v, want intact records from offset 6", cut)
	}

	put(t, mem, logfile.StartFileName, logfile.EncodeStart(logfile.StartFile{Start: 3, Recovery: 3}))
	if problems, err := Check(mem, "data/t-0"); err != nil || len(problems) != 1 {
		t.Errorf("got %v, %v, want the wrong checksum in a segment that continues past the recovery point", problems, err)
	}
}

// Recovery does not read a segment that ends at the checkpoint, so a hole in an expired one remains.
func TestHoleInExpiredSegmentIsNoCorruption(t *testing.T) {
	mem := disk.NewMem()
	s := openStore(t, mem)
	fill(t, openLog(t, s, seglog.OpenOptions{}), 4)
	closeStore(t, s)
	name := logfile.SegmentName(0, logfile.LogSuffix)
	b, err := disk.ReadFile(mem, "data/t-0/"+name, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	clear(b[len(b)/4 : len(b)/2])
	put(t, mem, name, b)
	put(t, mem, logfile.StartFileName, logfile.EncodeStart(logfile.StartFile{Start: 12, Recovery: 12}))
	s = openStore(t, mem)
	checkpoint := seglog.Position{Offset: 12, Position: int64(len(b))}
	openLog(t, s, seglog.OpenOptions{Unclean: true, HasCheckpoint: true, Checkpoint: checkpoint})
	closeStore(t, s)
	if problems, err := Check(mem, "data/t-0"); err != nil || len(problems) > 0 {
		t.Errorf("got %v, %v, want no problem", problems, err)
	}

	// An older version may have appended records after the log start.
	put(t, mem, logfile.StartFileName, logfile.EncodeStart(logfile.StartFile{Start: 9, Recovery: 9}))
	if problems, err := Check(mem, "data/t-0"); err != nil || len(problems) == 0 {
		t.Errorf("got %v, %v, want a problem in a segment that continues past the log start", problems, err)
	}
}

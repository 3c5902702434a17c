package logcheck

import (
	"slices"
	"strings"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logfile"
	"ottla/internal/storage/seglog"
)

// epochLog writes a log with the leader epochs 0, 1 and 3, each with four batches of three records. It returns the disk
// and the start of each epoch.
func epochLog(t *testing.T) (*disk.Mem, []logfile.EpochStart) {
	t.Helper()
	mem := disk.NewMem()
	var starts []logfile.EpochStart
	for _, epoch := range []int32{0, 1, 3} {
		s := openStore(t, mem)
		l := openLog(t, s, seglog.OpenOptions{LeaderEpoch: epoch})
		starts = append(starts, logfile.EpochStart{Epoch: epoch, Offset: l.End()})
		fill(t, l, 4)
		closeStore(t, s)
	}
	return mem, starts
}

// TestEpochFileIsComparedWithBatches checks that Check reports the entries of leader-epoch-checkpoint that contradict
// the batches, and that Repair changes only those entries. A missing file is accepted, and so is an epoch that has no
// batches.
func TestEpochFileIsComparedWithBatches(t *testing.T) {
	for name, c := range map[string]struct {
		file, repaired []logfile.EpochStart // repaired is nil if the file is valid
	}{
		"as written":            {file: epochs(0, 0, 1, 12, 3, 24)},
		"epoch without a batch": {file: epochs(0, 0, 1, 12, 2, 24, 3, 24, 9, 36)},
		"begins late":           {epochs(0, 0, 1, 13, 3, 24), epochs(0, 0, 1, 12, 3, 24)},
		"begins early":          {epochs(0, 0, 1, 11, 3, 24), epochs(0, 0, 1, 12, 3, 24)},
		"another epoch":         {epochs(0, 0, 2, 12, 3, 24, 9, 36), epochs(0, 0, 1, 12, 3, 24, 9, 36)},
		"the newest is missing": {epochs(0, 0, 1, 12), epochs(0, 0, 1, 12, 3, 24)},
		"the oldest is missing": {epochs(1, 12, 3, 24), epochs(0, 0, 1, 12, 3, 24)},
		"unused epoch overlaps": {epochs(0, 0, 1, 12, 2, 20, 3, 24), epochs(0, 0, 1, 12, 3, 24)},
	} {
		t.Run(name, func(t *testing.T) {
			mem, starts := epochLog(t)
			if want := epochs(0, 0, 1, 12, 3, 24); !slices.Equal(starts, want) {
				t.Fatalf("epochs %v, want %v", starts, want)
			}
			put(t, mem, logfile.EpochFileName, logfile.EncodeEpochs(c.file))
			problems, err := Check(mem, "data/t-0")
			if err != nil || (len(problems) > 0) != (c.repaired != nil) {
				t.Fatalf("%+v, %v", problems, err)
			}
			if problems, err = Repair(mem, "data/t-0"); err != nil || len(problems) > 0 {
				t.Fatalf("after the repair: %+v, %v", problems, err)
			}
			want := c.repaired
			if want == nil {
				want = c.file
			}
			if got, err := logfile.ReadEpochs(mem, "data/t-0/"+logfile.EpochFileName); err != nil || !slices.Equal(got, want) {
				t.Errorf("%v, %v, want %v", got, err, want)
			}
		})
	}
	mem, _ := epochLog(t)
	if err := mem.Remove("data/t-0/" + logfile.EpochFileName); err != nil {
		t.Fatal(err)
	}
	if problems, err := Check(mem, "data/t-0"); err != nil || len(problems) > 0 {
		t.Errorf("without the file: %+v, %v", problems, err)
	}
}

// TestCorruptBatchKeepsDerivedFiles corrupts each byte of the closed segments in turn, and checks that Repair does not
// rebuild other files from the corrupt data.
func TestCorruptBatchKeepsDerivedFiles(t *testing.T) {
	mem, _ := epochLog(t)
	names, err := mem.List("data/t-0")
	if err != nil {
		t.Fatal(err)
	}
	read := func(name string) string {
		b, err := disk.ReadFile(mem, "data/t-0/"+name, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	before := map[string]string{}
	for _, name := range names {
		before[name] = read(name)
	}
	logs := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !strings.HasSuffix(name, logfile.LogSuffix) })
	if len(logs) < 2 {
		t.Fatalf("%q: no segment is closed", logs)
	}
	for _, name := range logs[:len(logs)-1] {
		for at := range len(before[name]) {
			damaged := []byte(before[name])
			damaged[at] ^= 0x11
			put(t, mem, name, damaged)
			found, err := Log{FS: mem, Dir: "data/t-0", EpochMax: 3}.Check()
			if err != nil || len(found.Problems) == 0 {
				t.Errorf("%s at %d: nothing was found, %v", name, at, err)
			}
			if _, _, err := found.Repair(); err != nil {
				t.Fatal(err)
			}
			for other, want := range before {
				if other != name && read(other) != want {
					t.Fatalf("%s at %d: the repair has changed %s: %+v", name, at, other, found.Problems)
				}
			}
		}
		put(t, mem, name, []byte(before[name]))
	}
}

// epochs builds an epoch list from pairs of epoch and start offset.
func epochs(pairs ...int64) (out []logfile.EpochStart) {
	for ; len(pairs) > 0; pairs = pairs[2:] {
		out = append(out, logfile.EpochStart{Epoch: int32(pairs[0]), Offset: pairs[1]})
	}
	return out
}

// TestOnlyCopiedEpochsMayDescend appends batches without an epoch after those of epoch 3.
func TestOnlyCopiedEpochsMayDescend(t *testing.T) {
	mem, _ := epochLog(t)
	s := openStore(t, mem)
	fill(t, openLog(t, s, seglog.OpenOptions{LeaderEpoch: -1}), 1)
	closeStore(t, s)
	for base, problems := range map[int32]int{0: 1, 3: 1, 4: 0} {
		c, err := Log{FS: mem, Dir: "data/t-0", EpochBase: base, EpochMax: 9}.Check()
		if err != nil || len(c.Problems) != problems {
			t.Errorf("base %d: %v, %v", base, c.Problems, err)
		}
	}
}

// If the log starts in a hole, its first epoch may start anywhere up to the first remaining batch.
func TestLogStartInAHole(t *testing.T) {
	mem := disk.NewMem()
	if err := mem.MkdirAll("data/t-0"); err != nil {
		t.Fatal(err)
	}
	var segment []byte
	for _, offset := range []int64{0, 20, 30} {
		segment = batch.AppendEmpty(segment, batch.Header{BaseOffset: offset, LeaderEpoch: 1, ProducerID: batch.NoProducerID})
	}
	put(t, mem, logfile.SegmentName(0, logfile.LogSuffix), segment)
	put(t, mem, logfile.StartFileName, logfile.EncodeStart(logfile.StartFile{Start: 1, Sparse: 30}))
	for from, want := range map[int64]int{0: 0, 1: 0, 20: 0, 21: 1} {
		put(t, mem, logfile.EpochFileName, logfile.EncodeEpochs([]logfile.EpochStart{{Epoch: 1, Offset: from}}))
		if problems, err := Check(mem, "data/t-0"); err != nil || len(problems) != want {
			t.Errorf("epoch from offset %d: got %v, %v, want %d problems", from, problems, err, want)
		}
	}
}

package seglog

import (
	"slices"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/storage/logcheck"
	"ottla/internal/storage/logfile"
)

// TestLostStartKeepsHoles checks that when a compacted log loses its log-start-offset file, the replacement still
// allows the offset gaps left by compaction. Otherwise, recovery would truncate the log at the first gap.
func TestLostStartKeepsHoles(t *testing.T) {
	mem := disk.NewMem()
	s := openStore(t, mem)
	l := openLog(t, s, OpenOptions{Config: DefaultConfig()})
	fill(t, l, 6)
	closeStore(t, s)
	name := logfile.SegmentName(0, logfile.LogSuffix)
	b, err := disk.ReadFile(mem, "data/t-0/"+name, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	one := len(b) / 6
	put(t, mem, name, slices.Concat(b[:2*one], b[3*one:]))
	put(t, mem, logfile.StartFileName, []byte("damaged"))
	s = openStore(t, mem)
	l = openLog(t, s, OpenOptions{Config: DefaultConfig()})
	if _, err := l.DeleteRecords(3); err != nil {
		t.Fatal(err)
	}
	closeStore(t, s)
	s = openStore(t, mem)
	l = openLog(t, s, OpenOptions{Config: DefaultConfig(), Unclean: true})
	if got := readAll(t, l, 1<<20); len(got) != 4 || l.End() != 18 {
		t.Errorf("%d batches up to %d, want 4 up to 18", len(got), l.End())
	}
	closeStore(t, s)
	if problems, err := logcheck.Check(mem, "data/t-0"); err != nil || len(problems) > 0 {
		t.Errorf("%+v, %v", problems, err)
	}
}

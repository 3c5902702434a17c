package seglog

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/storage/journal"
	"ottla/internal/storage/logcheck"
	"ottla/internal/storage/logfile"
)

// journalConfig makes segments so large, and indexes so rare, that nearly every pass goes to the journal.
func journalConfig() *Config {
	c := testConfig()
	c.SegmentBytes, c.IndexIntervalBytes = 100_000, 50_000
	return c
}

// TestCrashAtEveryOperationOfTheJournal is TestCrashAtEveryOperation with a journal that turns every few passes.
func TestCrashAtEveryOperationOfTheJournal(t *testing.T) {
	longtest.Slow(t)
	kinds := []disk.FaultKind{disk.FaultCrash, disk.FaultError, disk.FaultNoSpace, disk.FaultShortWrite}
	for i, kind := range kinds {
		journalCrashLoop(t, uint64(300+i), disk.Fault{Kind: kind})
	}
}

func journalCrashLoop(t *testing.T, seed uint64, fault disk.Fault) {
	t.Helper()
	turned := 0.0
	crashLoopOf(t, seed, fault, func(fsys disk.FS) (*world, func() error) {
		w := newWorld(t, fsys, seed, false)
		w.cfg = journalConfig()
		return w, func() error {
			err := w.run(40)
			if err == nil {
				awaitCheckpoint(w.store)
				turned += w.turns + counterValue(t, w.store.metrics.JournalCheckpoints)
			}
			return err
		}
	})
	if turned == 0 {
		t.Error("the journals of the histories never turned")
	}
}

// awaitCheckpoint returns when the journal has back the file that it wants.
func awaitCheckpoint(s *Store) { s.flusher.flushPending() }

// passes appends n small batches, each of which is a pass.
func passes(t *testing.T, l *Log, n int) {
	t.Helper()
	for range n {
		mustAppend(t, l, mkBatch(t, 1, testEpochTime+l.End(), 20, l.End()))
	}
}

// journalOf returns what is in the journal of a disk.
func journalOf(t *testing.T, fsys disk.FS) []journal.Record {
	t.Helper()
	records, _, err := journal.Read(fsys, "data")
	if err != nil {
		t.Fatal(err)
	}
	return records
}

// TestJournalAlone: a power loss takes from the segment all that only the journal has, and the next start writes it back; a clean
// stop leaves nothing to write back.
func TestJournalAlone(t *testing.T) {
	mem := disk.NewMem()
	s := openStore(t, mem)
	l := openLog(t, s, OpenOptions{Config: journalConfig(), Unclean: true})
	passes(t, l, 1)
	before := counterValue(t, s.metrics.JournalRecords)
	passes(t, l, 2)
	if n := counterValue(t, s.metrics.JournalRecords) - before; n != 2 {
		t.Fatalf("%v records of 2 passes", n)
	}
	lost := mem.CrashClone(0, 1)
	if _, err := lost.Stat("data/t-0/" + logfile.SegmentName(0, logfile.LogSuffix)); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("the segment without the journal: %v", err)
	}
	if n := len(journalOf(t, lost)); n != 3 {
		t.Fatalf("%d records left", n)
	}
	var out bytes.Buffer
	if err := logcheck.Dump(lost, filepath.Join("data", journal.Names[1]), &out); err != nil || !regexp.MustCompile(`(?s)^run: .*log: t-0 segment: 0 position: \d+ bytes: \d+\n.*\n3 records\n$`).Match(out.Bytes()) {
		t.Errorf("dump: %v\n%s", err, out.String())
	}
	closeStore(t, s)
	if n, err := logcheck.JournalRecords(mem, "data"); n != 0 || err != nil {
		t.Errorf("%d records after a clean stop, %v", n, err)
	}

	again := openStore(t, lost)
	if got := openLog(t, again, OpenOptions{Config: journalConfig(), Unclean: true}); got.End() != 3 || len(readAll(t, got, 1<<20)) != 3 {
		t.Errorf("end %d after the journal was written back", got.End())
	}
	if n := len(journalOf(t, lost)); n != 0 {
		t.Errorf("%d records after they were written back", n)
	}
	closeStore(t, again)
}

// TestJournalWithoutRoom: what does not fit, or has no room on the disk, is synced as without a journal.
func TestJournalWithoutRoom(t *testing.T) {
	mem := disk.NewMem()
	s := openStore(t, mem)
	l := openLog(t, s, OpenOptions{Config: journalConfig(), Unclean: true})
	passes(t, l, 2)
	before := counterValue(t, s.metrics.JournalRecords)
	mustAppend(t, l, mkBatch(t, 1, testEpochTime+2, testJournalBytes, 1))
	if n := counterValue(t, s.metrics.JournalRecords) - before; n != 0 {
		t.Errorf("%v records of a batch that is larger than the journal", n)
	}
	closeStore(t, s)

	small := disk.NewMem()
	small.SetCapacity(spaceFactor * 2 * testJournalBytes)
	s = openStore(t, small)
	l = openLog(t, s, OpenOptions{Config: journalConfig(), Unclean: true})
	passes(t, l, 10)
	if n := counterValue(t, s.metrics.JournalRecords); n != 0 {
		t.Errorf("%v records on a disk that is nearly full", n)
	}
	closeStore(t, s)
}

// TestJournalFailedSync: a record that may or may not be durable takes the store offline.
func TestJournalFailedSync(t *testing.T) {
	mem := disk.NewMem()
	faults := disk.NewFaults()
	s := openStore(t, disk.NewFaulty(mem, faults))
	l := openLog(t, s, OpenOptions{Config: journalConfig(), Unclean: true})
	passes(t, l, 2)
	faults.Add(disk.Fault{Ops: disk.OpSync, Path: "journal-", Kind: disk.FaultError})
	_, tk, err := l.Append(mkBatch(t, 1, testEpochTime+2, 20, 2), AppendOptions{Hurry: true, Now: now()})
	if err != nil {
		t.Fatal(err)
	}
	<-tk.Done()
	if !errors.Is(tk.Err(), ErrOffline) || s.Offline() == nil {
		t.Errorf("ticket: %v, store: %v", tk.Err(), s.Offline())
	}
	if err := s.Close(); !errors.Is(err, ErrOffline) {
		t.Errorf("close: %v", err)
	}
}

// TestJournalOnDisk: on a real file system, past its page cache where it can do that, a kill leaves what the next start writes back.
func TestJournalOnDisk(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	open := func(dir string) *Store {
		s, err := OpenStore(Options{FS: disk.OS(), Dir: dir, FreeBytesMin: -1, Metrics: storeMetrics(), JournalBytes: testJournalBytes})
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	s := open(dir)
	l := openLog(t, s, OpenOptions{Config: journalConfig(), Unclean: true})
	const written = 10 // three turns of the journal
	for range written {
		passes(t, l, 1)
		awaitCheckpoint(s) // a pass that finds one under way has no record
	}
	// A power loss that took the segment's end, and not the journal's.
	killed := filepath.Join(t.TempDir(), "data")
	if err := os.CopyFS(killed, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	records, _, err := journal.Read(disk.OS(), killed)
	if err != nil || len(records) == 0 {
		t.Fatalf("%d records, %v", len(records), err)
	}
	pieces, err := logfile.DecodePieces(records[len(records)-1])
	if err != nil {
		t.Fatal(err)
	}
	last := pieces[0]
	if err := os.Truncate(filepath.Join(killed, "t-0", logfile.SegmentName(0, logfile.LogSuffix)), last.Position); err != nil {
		t.Fatal(err)
	}
	closeStore(t, s)
	again := open(killed)
	if n := len(readAll(t, openLog(t, again, OpenOptions{Config: journalConfig(), Unclean: true}), 1<<20)); n != written {
		t.Errorf("%d batches of %d", n, written)
	}
	closeStore(t, again)
}

// TestJournalUnderLoad: several logs, appended to and deleted at the same time, with checkpoints all the while.
func TestJournalUnderLoad(t *testing.T) {
	mem := disk.NewMem()
	s := openStore(t, mem)
	const logs, rounds = 4, 70
	done := make(chan error, logs)
	for i := range logs {
		go func() { done <- churnLog(t, s, fmt.Sprintf("t-%d", i), rounds) }()
	}
	for range logs {
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
	if counterValue(t, s.metrics.JournalCheckpoints) == 0 {
		t.Error("no checkpoint")
	}
	lost := mem.CrashClone(0, 3)
	closeStore(t, s)
	last := [16]byte{rounds / 20}
	again, err := OpenStore(Options{FS: lost, Dir: "data", FreeBytesMin: -1, Metrics: storeMetrics(), TopicID: func(string) ([16]byte, bool) { return last, true }})
	if err != nil {
		t.Fatal(err)
	}
	for i := range logs {
		l := openLog(t, again, OpenOptions{Name: fmt.Sprintf("t-%d", i), TopicID: last, Config: journalConfig(), Unclean: true})
		if n := len(readAll(t, l, 1<<20)); n != rounds%20 {
			t.Errorf("log %d has %d batches, expected %d", i, n, rounds%20)
		}
	}
	closeStore(t, again)
}

// churnLog appends and waits, round by round, and deletes the log every twentieth time; the last one is not deleted.
func churnLog(t *testing.T, s *Store, name string, rounds int) error {
	o := OpenOptions{Name: name, Config: journalConfig(), Unclean: true}
	l, err := s.OpenLog(o)
	rng := rand.New(rand.NewPCG(1, uint64(len(name))))
	for i := 0; i <= rounds && err == nil; i++ {
		if i%20 == 0 && i > 0 {
			if err = s.DeleteLog(name, l); err == nil {
				o.TopicID[0]++
				l, err = s.OpenLog(o)
			}
			continue
		}
		var tk Ticket
		if _, tk, err = l.Append(mkBatch(t, 1, testEpochTime+l.End(), rng.IntN(80), l.End()), AppendOptions{Hurry: true, AcksAll: i%3 > 0, Now: now()}); err == nil {
			<-tk.Done()
			err = tk.Err()
		}
	}
	return err
}

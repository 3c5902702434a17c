package seglog

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/storage/logfile"
)

var heldID = [16]byte{7}

func openHeld(t *testing.T, s *Store) *Log {
	t.Helper()
	s.janitor.ticker.Stop() // On a slow machine, its next tick would write the batches that the test expects in memory.
	cfg := journalConfig()
	cfg.FileDeleteDelayMillis = 3600_000 // a test calls the janitor itself
	return openLog(t, s, OpenOptions{Config: cfg, TopicID: heldID, Unclean: true})
}

// appendHeld appends a batch with values of so many bytes and waits for it.
func appendHeld(t *testing.T, l *Log, bytes int) {
	t.Helper()
	_, tk, err := l.Append(mkBatch(t, 1, testEpochTime+l.End(), bytes, l.End()), AppendOptions{Hurry: true, AcksAll: true, Now: now()})
	if err != nil {
		t.Fatal(err)
	}
	<-tk.Done()
	if err := tk.Err(); err != nil {
		t.Fatal(err)
	}
}

func hasFile(t *testing.T, fsys disk.FS, base int64) bool {
	t.Helper()
	_, err := fsys.Stat(filepath.Join("data", "t-0", logfile.SegmentName(base, logfile.LogSuffix)))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	return err == nil
}

// wantBatches opens what a disk has after a power loss and counts.
func wantBatches(t *testing.T, mem *disk.Mem, want int) {
	t.Helper()
	s := openStore(t, mem)
	if n := len(readAll(t, openHeld(t, s), 1<<20)); n != want {
		t.Errorf("%d batches, expected %d", n, want)
	}
	if n := counterValue(t, s.metrics.MissingOffsets); n > 0 {
		t.Errorf("%v offsets are missing", n)
	}
	closeStore(t, s)
	if missing, err := logfile.CheckTopicID(mem, filepath.Join("data", "t-0"), heldID); missing || err != nil {
		t.Errorf("topic id missing %v, %v", missing, err)
	}
}

// TestHeldWithoutFile: what is durable by the journal needs none to be read and to be found again; the janitor makes it, and its names
// durable.
func TestHeldWithoutFile(t *testing.T) {
	synctest.Test(t, testHeldWithoutFile) // With a real clock, the janitor could write the batches first.
}

func testHeldWithoutFile(t *testing.T) {
	mem := disk.NewMem()
	s := openTickingStore(t, mem)
	l := openHeld(t, s)
	appendHeld(t, l, 20)
	appendHeld(t, l, 20)
	if hasFile(t, mem, 0) {
		t.Error("a file was made before the answer")
	}
	if n := len(readAll(t, l, 1<<20)); n != 2 {
		t.Errorf("%d batches are read", n)
	}
	wantBatches(t, mem.CrashClone(0, 1), 2)
	wantBatches(t, mem.KillClone(), 2)

	s.flusher.flushPending()
	if n := s.memory.taken.Load(); !hasFile(t, mem, 0) || n != 0 {
		t.Errorf("file %v, %d bytes are in memory", hasFile(t, mem, 0), n)
	}
	if l.newNames.Load() {
		t.Error("the names are not durable")
	}
	if missing, err := logfile.CheckTopicID(mem.CrashClone(0, 1), filepath.Join("data", "t-0"), heldID); missing || err != nil {
		t.Errorf("topic id missing %v, %v", missing, err)
	}
	appendHeld(t, l, 20)
	wantBatches(t, mem.CrashClone(0, 1), 3)
	closeStore(t, s)
	wantBatches(t, mem, 3)
}

// TestHeldWithin: who is answered before his batch is durable, who has a large one and who has no journal gets a file at once.
func TestHeldWithin(t *testing.T) {
	large := mkBatch(t, 1, testEpochTime, unwrittenNewMax, 1)
	small := mkBatch(t, 1, testEpochTime, 20, 1)
	for name, c := range map[string]struct {
		journal int64
		o       AppendOptions
		large   bool
		taken   int64 // of the memory for all of them
		want    bool
	}{
		"held":            {testJournalBytes, AppendOptions{AcksAll: true}, false, 0, false},
		"answered before": {testJournalBytes, AppendOptions{}, false, 0, true},
		"large":           {testJournalBytes, AppendOptions{AcksAll: true}, true, 0, true},
		"no journal":      {-1, AppendOptions{AcksAll: true}, false, 0, true},
		"no memory":       {testJournalBytes, AppendOptions{AcksAll: true}, false, unwrittenBytesMax, true},
	} {
		mem := disk.NewMem()
		s := openStoreWith(t, mem, c.journal)
		l := openHeld(t, s)
		s.memory.taken.Add(c.taken)
		b := small
		if c.large {
			b = large
		}
		c.o.Now = now()
		if _, _, err := l.Append(b, c.o); err != nil {
			t.Fatal(err)
		}
		if has := hasFile(t, mem, 0); has != c.want {
			t.Errorf("%s: file %v, expected %v", name, has, c.want)
		}
		closeStore(t, s)
		if n := s.memory.taken.Load() - c.taken; n != 0 {
			t.Errorf("%s: %d bytes are left in memory", name, n)
		}
	}
}

// TestHeldIsDeleted: it leaves no memory, no file, and nothing in the journal for another of its name.
func TestHeldIsDeleted(t *testing.T) {
	mem := disk.NewMem()
	s := openStore(t, mem)
	l := openHeld(t, s)
	appendHeld(t, l, 20)
	if err := s.DeleteLog("t-0", l); err != nil {
		t.Fatal(err)
	}
	if n := s.memory.taken.Load(); n != 0 || hasFile(t, mem, 0) {
		t.Errorf("%d bytes are in memory, file %v", n, hasFile(t, mem, 0))
	}
	s.flusher.flushPending()
	if _, err := mem.Stat("data/t-0"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("directory of a deleted log: %v", err)
	}
	lost, err := OpenStore(Options{FS: mem.CrashClone(1, 1), Dir: "data", FreeBytesMin: -1, Metrics: storeMetrics(), TopicID: func(string) ([16]byte, bool) { return recreatedID, true }})
	if err != nil {
		t.Fatal(err)
	}
	if again := openHeld(t, lost); again.End() != 0 {
		t.Errorf("the log of the same name ends at %d", again.End())
	}
	closeStore(t, lost)
	closeStore(t, s)
}

// TestUnlinkedSegmentStaysAway: replay makes a file that a record says may be missing, but not one that was unlinked since.
func TestUnlinkedSegmentStaysAway(t *testing.T) {
	mem := disk.NewMem()
	s := openStoreWith(t, mem, largeJournal)
	l := openHeld(t, s)
	appendHeld(t, l, 20)
	appendHeld(t, l, 20)
	if err := l.RollIfDue(time.Now().AddDate(1, 0, 0)); err != nil {
		t.Fatal(err)
	}
	appendHeld(t, l, 20)
	if len(l.Segments()) != 2 || !hasFile(t, mem, 0) || len(journalOf(t, mem)) == 0 {
		t.Fatal("not rolled, or nothing is in the journal")
	}
	if _, err := l.DeleteRecords(2); err != nil {
		t.Fatal(err)
	}
	s.janitor.unlinkDue(time.Now().AddDate(1, 0, 0))
	if hasFile(t, mem, 0) {
		t.Fatal("not unlinked")
	}
	for i, after := range []*disk.Mem{mem.KillClone(), mem.CrashClone(1, 1), mem.CrashClone(0, 1)} {
		again := openStore(t, after)
		if i < 2 && hasFile(t, after, 0) { // the last may have lost the unlinking too
			t.Errorf("the segment came back: %d", i)
		}
		if l := openHeld(t, again); l.Start() != 2 || l.End() != 3 || counterValue(t, again.metrics.MissingOffsets) > 0 {
			t.Errorf("log [%d, %d)", l.Start(), l.End())
		}
		closeStore(t, again)
	}
	closeStore(t, s)
}

// heldModel is a log, and what its only segment has to have.
type heldModel struct {
	t    *testing.T
	mem  *disk.Mem
	s    *Store
	l    *Log
	want []byte
}

func openHeldModel(t *testing.T) *heldModel {
	t.Helper()
	mem := disk.NewMem()
	s, err := OpenStore(Options{FS: mem, Dir: "data", FreeBytesMin: -1, Metrics: storeMetrics(), JournalBytes: 256 << 10, unwrittenTailMax: 4 << 10})
	if err != nil {
		t.Fatal(err)
	}
	cfg := journalConfig()
	cfg.SegmentBytes = 1 << 30
	return &heldModel{t: t, mem: mem, s: s, l: openLog(t, s, OpenOptions{Config: cfg, TopicID: heldID, Unclean: true})}
}

// append appends a batch with a value of so many bytes, and waits if it is to be durable.
func (m *heldModel) append(bytes int, o AppendOptions) {
	m.t.Helper()
	b := mkBatch(m.t, 1, testEpochTime+m.l.End(), bytes, m.l.End())
	o.Now = now()
	_, tk, err := m.l.Append(b, o)
	if err != nil {
		m.t.Fatal(err)
	}
	m.want = append(m.want, b.Bytes()...)
	if o.Hurry {
		<-tk.Done()
		if err := tk.Err(); err != nil {
			m.t.Fatal(err)
		}
	}
}

// inFile is how many bytes the file has.
func (m *heldModel) inFile() int {
	m.t.Helper()
	info, err := m.mem.Stat(filepath.Join("data", "t-0", logfile.SegmentName(0, logfile.LogSuffix)))
	if err != nil {
		m.t.Fatal(err)
	}
	return int(info.Size)
}

// check compares some bytes of the segment.
func (m *heldModel) check(at, size int) {
	m.t.Helper()
	m.l.mu.Lock()
	s := m.l.activeLocked()
	s.acquireLocked()
	m.l.mu.Unlock()
	defer s.release()
	if s.size != int64(len(m.want)) {
		m.t.Fatalf("%d bytes, expected %d", s.size, len(m.want))
	}
	b := make([]byte, size)
	n, err := s.ReadAt(b, int64(at))
	want := m.want[min(at, len(m.want)):min(at+size, len(m.want))]
	if !bytes.Equal(b[:n], want) || (err == nil) != (n == size) {
		m.t.Fatalf("%d bytes at %d of %d: %d bytes, %v", size, at, len(m.want), n, err)
	}
}

// TestHeldTail: whatever of a segment is in its file and what in memory, it is read as one, and found again after a power loss.
func TestHeldTail(t *testing.T) {
	rng := rand.New(rand.NewPCG(7, 7))
	m := openHeldModel(t)
	m.append(20, AppendOptions{}) // the file is there
	held, most := 0, 0
	for i := range 400 {
		switch rng.IntN(12) {
		case 0:
			m.append(20, AppendOptions{Hurry: true}) // acks=1
		case 1:
			m.append(unwrittenBatchMax, AppendOptions{AcksAll: true, Hurry: true})
		case 2:
			if err := m.l.writeOut(); err != nil {
				t.Fatal(err)
			}
		case 3:
			m.l.ReleaseFiles()
		default:
			m.append(rng.IntN(900), AppendOptions{AcksAll: true, Hurry: rng.IntN(4) > 0})
		}
		for range 5 {
			at := rng.IntN(len(m.want) + 1)
			m.check(at, rng.IntN(3000))
			m.check(max(len(m.want)-rng.IntN(6000), 0), rng.IntN(6000))
		}
		if n := len(m.want) - m.inFile(); n > 0 {
			held++
			most = max(most, n)
		}
		if i%50 == 0 {
			<-m.l.requestSync().Done()
			wantBatches(t, m.mem.CrashClone(0, int64(i)), int(m.l.End()))
			wantBatches(t, m.mem.KillClone(), int(m.l.End()))
		}
	}
	if held < 100 || most > 4<<10 || most < 3<<10 {
		t.Errorf("bytes were in memory after %d of 400 steps, at most %d", held, most)
	}
	closeStore(t, m.s)
	if n := m.s.memory.taken.Load(); n != 0 || m.inFile() != len(m.want) {
		t.Errorf("%d bytes are counted as in memory, %d of %d in the file", n, m.inFile(), len(m.want))
	}
}

// TestHeldTailsShareTheMemory: one that is alone grows to many batches for one write; where others have half of the memory each begins
// with little and writes more often, and a batch that needs more gets it.
func TestHeldTailsShareTheMemory(t *testing.T) {
	synctest.Test(t, testHeldTailsShareTheMemory) // With a real clock, the janitor could write the batches first.
}

func testHeldTailsShareTheMemory(t *testing.T) {
	for _, c := range []struct {
		name        string
		taken       int64
		bytes, most int // of a value, and in memory after 100 of them
	}{
		{"alone", 0, 100, unwrittenTailMax},
		{"half is taken", unwrittenBytesMax / 2, 100, unwrittenBufferMin},
		{"half is taken, larger batches", unwrittenBytesMax / 2, 3000, 4 * unwrittenBufferMin},
		{"all is taken", unwrittenBytesMax, 100, 0},
	} {
		m := openHeldModel(t)
		m.s.unwrittenTailMax = unwrittenTailMax
		m.append(20, AppendOptions{})
		m.s.memory.taken.Add(c.taken)
		most := 0
		for range 100 {
			m.append(c.bytes, AppendOptions{AcksAll: true})
			m.check(0, len(m.want))
			most = max(most, len(m.want)-m.inFile())
		}
		if most > c.most || most < c.most/5 {
			t.Errorf("%s: %d bytes were in memory, expected up to %d", c.name, most, c.most)
		}
		closeStore(t, m.s)
		if n := m.s.memory.taken.Load(); n != c.taken || m.inFile() != len(m.want) {
			t.Errorf("%s: %d bytes are counted, %d of %d in the file", c.name, n-c.taken, m.inFile(), len(m.want))
		}
	}
}

// TestHeldTailsLeaveHandles: bytes in memory keep no file open, so that no append lacks a handle.
func TestHeldTailsLeaveHandles(t *testing.T) {
	const openMax, handles = 20, 40
	fsys := &fewHandles{FS: disk.NewMem()}
	fsys.left.Store(handles)
	s, err := OpenStore(Options{FS: fsys, Dir: "data", FreeBytesMin: -1, Metrics: storeMetrics(), OpenFilesMax: openMax, JournalBytes: JournalBytesDefault})
	if err != nil {
		t.Fatal(err)
	}
	logs := make([]*Log, 4*handles)
	for i := range logs {
		logs[i] = openLog(t, s, OpenOptions{Name: fmt.Sprintf("t-%d", i), Config: journalConfig(), TopicID: heldID, Unclean: true})
		mustAppend(t, logs[i], mkBatch(t, 1, testEpochTime, 20, 0))
	}
	for range 2 {
		for _, l := range logs {
			appendHeld(t, l, 20)
			if n := len(readAll(t, l, 1<<20)); n != int(l.End()) {
				t.Fatalf("%s: %d batches of %d", l.Name(), n, l.End())
			}
		}
	}
	closeStore(t, s)
	if n := s.memory.taken.Load(); n != 0 {
		t.Errorf("%d bytes are in memory at the end", n)
	}
}

// TestHeldTailThatCannotBeWritten: an append that finds memory full fails alone, and the next one is as if it had not been.
func TestHeldTailThatCannotBeWritten(t *testing.T) {
	mem, faults := disk.NewMem(), disk.NewFaults()
	s, err := OpenStore(Options{FS: disk.NewFaulty(mem, faults), Dir: "data", FreeBytesMin: -1, Metrics: storeMetrics(), JournalBytes: 256 << 10, unwrittenTailMax: 1 << 10, writeAgainWait: time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	l := openHeld(t, s)
	passes(t, l, 1)
	appendHeld(t, l, 300)
	appendHeld(t, l, 300)
	faults.Add(disk.Fault{Kind: disk.FaultNoSpace, Ops: disk.OpWrite, Path: logfile.LogSuffix, Times: 1})
	b := mkBatch(t, 1, testEpochTime+l.End(), 300, l.End())
	if _, _, err := l.Append(b, AppendOptions{Hurry: true, AcksAll: true, Now: now()}); err == nil {
		t.Fatal("appended")
	}
	if n := len(readAll(t, l, 1<<20)); n != 3 {
		t.Errorf("%d batches are read", n)
	}
	appendHeld(t, l, 300)
	if err := s.Offline(); err != nil {
		t.Error(err)
	}
	wantBatches(t, mem.CrashClone(0, 1), 4)
	closeStore(t, s)
	wantBatches(t, mem, 4)
}

// A read that began before the deletion finds neither the buffer nor a file. That is no failure of the disk.
func TestReadOverlapsDeletion(t *testing.T) {
	s := openStore(t, disk.NewMem())
	l := openHeld(t, s)
	appendHeld(t, l, 20)
	if err := s.DeleteLog("t-0", l); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Read(nil, 0, 1<<20, true); !errors.Is(err, ErrClosed) {
		t.Errorf("Read: %v, want ErrClosed", err)
	}
	v, _, err := l.viewAt(0)
	if err != nil {
		t.Fatal(err)
	}
	defer v.s.release()
	err = l.guardRead("search by time", 0, func() error {
		_, _, err := v.scanTo(0, 0)
		return err
	})
	if !errors.Is(err, ErrClosed) {
		t.Errorf("search: %v, want ErrClosed", err)
	}
}

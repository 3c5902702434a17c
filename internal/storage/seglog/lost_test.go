package seglog

import (
	"encoding/binary"
	"hash/crc32"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/storage/journal"
	"ottla/internal/storage/logfile"
)

// heldWrites is a file system that blocks writes to the segments of one log.
type heldWrites struct {
	disk.FS
	path             string
	entered, proceed chan struct{}
}

type heldFile struct {
	disk.File
	fs *heldWrites
}

func (y *heldWrites) OpenReadWrite(name string, create bool) (disk.File, error) {
	f, err := y.FS.OpenReadWrite(name, create)
	if err != nil || !strings.Contains(name, y.path) {
		return f, err
	}
	return &heldFile{f, y}, nil
}

func (f *heldFile) WriteAt(b []byte, at int64) (int, error) {
	f.fs.entered <- struct{}{}
	<-f.fs.proceed
	return f.File.WriteAt(b, at)
}

// TestDeletedWhileFlushed checks that deleting a log just before a flush writes to it does not take the store offline.
func TestDeletedWhileFlushed(t *testing.T) {
	synctest.Test(t, testDeletedWhileFlushed) // With a real clock, the janitor could write the batches first.
}

func testDeletedWhileFlushed(t *testing.T) {
	fsys := &heldWrites{FS: disk.NewMem(), path: "a-0/", entered: make(chan struct{}), proceed: make(chan struct{})}
	s := openTickingStoreWith(t, fsys, 1<<20)
	logs := make([]*Log, 2)
	for i, name := range []string{"a-0", "b-0"} {
		logs[i] = openLog(t, s, OpenOptions{Name: name, Config: journalConfig(), TopicID: heldID})
		mustAppend(t, logs[i], mkBatch(t, 1, testEpochTime, 20, 0))
	}
	if err := s.flusher.flush(logs); err != nil {
		t.Fatal(err)
	}
	for _, l := range logs {
		appendHeld(t, l, 20)
		s.files.closeFile(l.mu.segments[0])
	}
	flushed, deleted := make(chan error), make(chan error)
	go func() { flushed <- s.flusher.flush(logs) }()
	<-fsys.entered
	go func() { deleted <- s.DeleteLog("b-0", logs[1]) }()
	for !logs[1].closed.Load() {
		runtime.Gosched()
	}
	close(fsys.proceed)
	for _, done := range []chan error{flushed, deleted} {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
	closeStore(t, s)
}

// TestRolledWhileFlushed rolls a segment during a flush. The old segment's count of synced index entries must not be
// applied to the new segment.
func TestRolledWhileFlushed(t *testing.T) {
	s := openStore(t, disk.NewMem())
	l := openLog(t, s, OpenOptions{Config: journalConfig()})
	fill(t, l, 1)
	under := flushedLog{Log: l, indexSynced: 5000}
	if err := l.RollIfDue(time.Now().AddDate(1, 0, 0)); err != nil {
		t.Fatal(err)
	}
	under.flushed()
	if n := l.mu.indexSynced; n != 0 {
		t.Errorf("%d entries of an empty index are synced", n)
	}
	closeStore(t, s)
}

// TestAllDeletedBeforeAPowerLoss checks that recovery reports no missing offsets if the end of a deleted segment was
// only in the journal.
func TestAllDeletedBeforeAPowerLoss(t *testing.T) {
	mem := disk.NewMem()
	s := openStoreWith(t, mem, 1<<20)
	cfg := journalConfig()
	cfg.FileDeleteDelayMillis, cfg.RetentionMillis = 3600_000, 1
	l := openLog(t, s, OpenOptions{Config: cfg, TopicID: heldID})
	fill(t, l, 1)
	if err := s.flusher.flush([]*Log{l}); err != nil {
		t.Fatal(err)
	}
	fill(t, l, 3)
	if n, err := l.Retain(now().AddDate(1, 0, 0)); n != 1 || err != nil {
		t.Fatalf("%d segments deleted, %v", n, err)
	}
	start, position := l.Start(), l.Position()
	lost := mem.CrashClone(0, 1)
	closeStore(t, s)
	s = openStore(t, lost)
	l = openLog(t, s, OpenOptions{Config: cfg, TopicID: heldID, Unclean: true, HasCheckpoint: true, Checkpoint: position})
	if n := counterValue(t, s.metrics.MissingOffsets); n > 0 || l.Start() != start || l.End() != start {
		t.Errorf("%v offsets are missing, log [%d, %d), expected %d", n, l.Start(), l.End(), start)
	}
	closeStore(t, s)
}

// TestEpochsOfAnEmptyLog checks that a log whose records were all deleted still recovers a new leader epoch from the
// journal.
func TestEpochsOfAnEmptyLog(t *testing.T) {
	mem := disk.NewMem()
	s := openStoreWith(t, mem, 1<<20)
	open := func(epoch int32, o OpenOptions) *Log {
		o.Config, o.TopicID, o.LeaderEpoch = journalConfig(), heldID, epoch
		return openLog(t, s, o)
	}
	l := open(1, OpenOptions{})
	fill(t, l, 1)
	if _, err := l.DeleteRecords(l.End()); err != nil {
		t.Fatal(err)
	}
	closeStore(t, s)
	s = openStoreWith(t, mem, 1<<20)
	l = open(1, OpenOptions{})
	s.flusher.flushPending()
	l.epoch.Store(2)
	appendHeld(t, l, 20)
	position := l.Position()
	killed := mem.KillClone()
	closeStore(t, s)
	s = openStore(t, killed)
	if epoch := open(3, OpenOptions{Unclean: true, HasCheckpoint: true, Checkpoint: position}).LatestEpoch(); epoch != 2 {
		t.Errorf("epoch %d, expected 2", epoch)
	}
	closeStore(t, s)
}

// TestRecordOfVersion2 checks that a journal record in format 2 is replayed, even if a power loss has left
// partition.metadata empty.
func TestRecordOfVersion2(t *testing.T) {
	mem := disk.NewMem()
	s := openStore(t, mem)
	fill(t, openLog(t, s, OpenOptions{Config: journalConfig(), TopicID: heldID}), 2)
	closeStore(t, s)
	data, err := disk.ReadFile(mem, filepath.Join("data", "t-0", logfile.SegmentName(0, logfile.LogSuffix)), 1<<20)
	if err != nil {
		t.Fatal(err)
	}

	var b []byte
	b = append(binary.BigEndian.AppendUint16(b, 3), "t-0"...)
	b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, 0), 0) // segment base offset and byte position
	b = binary.BigEndian.AppendUint32(b, uint32(len(data)))
	names := string(heldID[:]) + "0\n1\n0 0\n"
	b = append(binary.BigEndian.AppendUint16(b, uint16(len(names))), names...)
	b = append(b, data...)
	r := binary.BigEndian.AppendUint32([]byte("\x4f\x4c\x4a\x31\x00\x02\x00\x00\x00\x00\x00\x00"), uint32(44+len(b)))
	// Append the journal record's process id (7), generation (1) and sequence number (0).
	r = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(r, 7), 1), 0)
	r = append(binary.BigEndian.AppendUint32(r, 1), b...)
	binary.BigEndian.PutUint32(r[8:], crc32.Checksum(r[12:], crc32.MakeTable(crc32.Castagnoli)))

	old := disk.NewMem()
	for name, content := range map[string][]byte{
		filepath.Join("data", journal.Names[1]):                append(r, make([]byte, 64<<10)...),
		filepath.Join("data", "t-0", logfile.MetadataFileName): nil,
	} {
		if err := old.MkdirAll(filepath.Dir(name)); err != nil {
			t.Fatal(err)
		}
		if err := disk.WriteFileAtomic(old, name, content); err != nil {
			t.Fatal(err)
		}
	}
	wantBatches(t, old, 2)
}

// TestDirectoryThatCannotBeWrittenTo checks that a failure to create one log's text files leaves the store online, and
// is retried.
func TestDirectoryThatCannotBeWrittenTo(t *testing.T) {
	mem, faults := disk.NewMem(), disk.NewFaults()
	s := openStore(t, disk.NewFaulty(mem, faults))
	l := openHeld(t, s)
	faults.Add(disk.Fault{Kind: disk.FaultError, Ops: disk.OpCreate, Path: logfile.TempSuffix, Times: disk.Forever})
	appendHeld(t, l, 20)
	s.flusher.flushPending()
	appendHeld(t, l, 20)
	if err := s.Offline(); err != nil || faults.Fired() == 0 {
		t.Fatalf("%d faults, %v", faults.Fired(), err)
	}
	faults.Clear()
	s.flusher.flushPending()
	if missing, err := logfile.CheckTopicID(mem, l.dir, heldID); missing || err != nil {
		t.Errorf("topic id missing %v, %v", missing, err)
	}
	closeStore(t, s)
	wantBatches(t, mem, 2)
}

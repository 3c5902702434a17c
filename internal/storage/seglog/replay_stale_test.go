package seglog

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/journal"
	"ottla/internal/storage/logcheck"
)

// largeJournal has room for records of many blocks.
const largeJournal = 64 << 10

var recreatedID = [16]byte{8}

// wantAlone opens what a disk has and checks that t-0 holds the batch of the one producer and nothing else.
func wantAlone(t *testing.T, fsys disk.FS, producer int64) {
	t.Helper()
	s, err := OpenStore(Options{FS: fsys, Dir: "data", FreeBytesMin: -1, Metrics: storeMetrics(), TopicID: func(log string) ([16]byte, bool) { return recreatedID, log == "t-0" }})
	if err != nil {
		t.Fatal(err)
	}
	headers := readAll(t, openLog(t, s, OpenOptions{TopicID: recreatedID, Config: journalConfig(), Unclean: true}), 1<<20)
	if len(headers) != 1 || headers[0].ProducerID != producer {
		t.Errorf("the log has %v", headers)
	}
	closeStore(t, s)
}

// recreate deletes t-0 and makes another of the same name, with one batch of a producer.
func recreate(t *testing.T, s *Store, l *Log, producer int64) {
	t.Helper()
	if err := s.DeleteLog("t-0", l); err != nil {
		t.Fatal(err)
	}
	fresh := openLog(t, s, OpenOptions{TopicID: recreatedID, Config: journalConfig(), Unclean: true})
	mustAppend(t, fresh, mkBatch(t, 1, testEpochTime, 500, producer))
}

// TestJournalOfADeletedLog: what is in the journal of a log is never written into another of the same name, also not where the log
// was closed before it was deleted.
func TestJournalOfADeletedLog(t *testing.T) {
	for _, closed := range []bool{false, true} {
		mem := disk.NewMem()
		s := openStore(t, mem)
		l := openLog(t, s, OpenOptions{Config: journalConfig(), Unclean: true})
		passes(t, l, 3)
		if len(journalOf(t, mem)) == 0 {
			t.Fatal("nothing is in the journal")
		}
		if closed {
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
			l = nil
		}
		recreate(t, s, l, 77)
		after := mem.CrashClone(0, 1)
		closeStore(t, s)
		wantAlone(t, after, 77)
	}
}

// TestJournalRecordThatWasNotWritten: a record whose write failed may be whole on the disk all the same.
func TestJournalRecordThatWasNotWritten(t *testing.T) {
	mem := disk.NewMem()
	faults := disk.NewFaults()
	s := openStore(t, disk.NewFaulty(mem, faults))
	l := openLog(t, s, OpenOptions{Config: journalConfig(), Unclean: true})
	passes(t, l, 1)
	faults.Add(disk.Fault{Ops: disk.OpWrite, Path: "journal-", Kind: disk.FaultShortWrite})
	passes(t, l, 1)
	if n := len(journalOf(t, mem)); faults.Fired() != 1 || n != 2 {
		t.Fatalf("%d faults, %d records", faults.Fired(), n)
	}
	recreate(t, s, l, 77)
	after := mem.CrashClone(1, 1)
	closeStore(t, s)
	wantAlone(t, after, 77)
}

// TestJournalOfATopicThatIsGone: it makes no directory.
func TestJournalOfATopicThatIsGone(t *testing.T) {
	mem := disk.NewMem()
	s := openStore(t, mem)
	l := openHeld(t, s)
	appendHeld(t, l, 20)
	if err := s.DeleteLog("t-0", l); err != nil {
		t.Fatal(err)
	}
	after := mem.CrashClone(0, 1)
	closeStore(t, s)
	if len(journalOf(t, after)) == 0 {
		t.Fatal("nothing is in the journal")
	}
	s, err := OpenStore(Options{FS: after, Dir: "data", FreeBytesMin: -1, Metrics: storeMetrics(), TopicID: func(string) (id [16]byte, known bool) { return id, false }})
	if err != nil {
		t.Fatal(err)
	}
	closeStore(t, s)
	if _, err := after.Stat("data/t-0"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the directory: %v", err)
	}
}

// TestJournalAndPayload: what a client has written may lie where a record could begin, and keeps no broker from starting.
func TestJournalAndPayload(t *testing.T) {
	mem := disk.NewMem()
	s := openStoreWith(t, mem, largeJournal)
	c := journalConfig()
	c.SegmentBytes, c.IndexIntervalBytes = 1<<30, 1<<30
	l := openLog(t, s, OpenOptions{Config: c, Unclean: true})
	passes(t, l, 1)
	newer := []byte("\x4f\x4c\x4a\x31\x00\x63\x00\x00") // the head of a record of a later version
	for shift := range 8 {
		value := append(make([]byte, shift), bytes.Repeat(newer, 5000)...)
		b, err := batch.Build(nil, batch.Header{ProducerID: 5}, batch.CodecNone, []batch.Record{{Timestamp: testEpochTime + l.End(), Value: value}})
		if err != nil {
			t.Fatal(err)
		}
		parsed, err := batch.ParseOne(b)
		if err != nil {
			t.Fatal(err)
		}
		mustAppend(t, l, parsed)
		for range 12 {
			passes(t, l, 1)
			closeStore(t, openStoreWith(t, mem.CrashClone(0, 1), largeJournal))
		}
	}
	closeStore(t, s)
}

// TestJournalAndLateData: what was written long before its first fsync is synced where it is, also when the log's settings change
// in between.
func TestJournalAndLateData(t *testing.T) {
	lazy, hours := journalConfig(), journalConfig()
	lazy.FlushMessages, lazy.FlushMillis = 1000, 3600_000
	hours.FlushMillis = 3600_000
	for name, c := range map[string]*Config{"flush.messages": lazy, "flush.ms": hours} {
		s := openStore(t, disk.NewMem())
		l := openLog(t, s, OpenOptions{Config: c, Unclean: true})
		for i := range 3 {
			before := counterValue(t, s.metrics.JournalRecords)
			if _, _, err := l.Append(mkBatch(t, 1, testEpochTime, 20, int64(i)), AppendOptions{Now: now()}); err != nil {
				t.Fatal(err)
			}
			if i == 2 && c == lazy {
				l.SetConfig(journalConfig())
			}
			<-l.requestSync().Done()
			if n := counterValue(t, s.metrics.JournalRecords) - before; n != 0 {
				t.Errorf("%s: %v records", name, n)
			}
		}
		closeStore(t, s)
	}
}

// TestJournalAndIndexes: a closed segment whose end only the journal has gets indexes of all of it, whether a repair made some before
// the start or not.
func TestJournalAndIndexes(t *testing.T) {
	mem := disk.NewMem()
	s := openStoreWith(t, mem, largeJournal)
	c := journalConfig()
	c.IndexIntervalBytes = 100
	l := openLog(t, s, OpenOptions{Config: c, Unclean: true})
	passes(t, l, 6)
	if err := l.RollIfDue(time.Now().AddDate(1, 0, 0)); err != nil {
		t.Fatal(err)
	}
	<-l.requestSync().Done()
	passes(t, l, 2)
	position := l.Position()
	for _, repair := range []string{"none", "indexes", "journal and indexes"} {
		lost := mem.CrashClone(0, 1)
		if len(journalOf(t, lost)) == 0 {
			t.Fatal("nothing is in the journal")
		}
		if repair == "journal and indexes" {
			closeStore(t, openStoreWith(t, lost, largeJournal))
		}
		if repair != "none" {
			if _, err := logcheck.Repair(lost, "data/t-0"); err != nil {
				t.Fatal(err)
			}
		}
		again := openStoreWith(t, lost, largeJournal)
		got := openLog(t, again, OpenOptions{Config: c, Unclean: true, Checkpoint: position, HasCheckpoint: true})
		for offset := range int64(8) {
			if at, ok, err := got.OffsetForTimestamp(t.Context(), testEpochTime+offset); !ok || err != nil || at.Offset != offset {
				t.Errorf("repaired %s: time of %d: %v %v %v", repair, offset, at, ok, err)
			}
		}
		closeStore(t, again)
		if problems, err := logcheck.Check(lost, "data/t-0"); err != nil || len(problems) > 0 {
			t.Errorf("repaired %s: %v %v", repair, problems, err)
		}
	}
	closeStore(t, s)
}

// TestJournalOfManyFiles: what makes a pass too large for a record is not its bytes alone, but how few files they are of.
func TestJournalOfManyFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const fileBytes = 100_000
		mem := disk.NewMem()
		const journalBytes = 2 << 20
		if err := mem.MkdirAll("data"); err != nil {
			t.Fatal(err)
		}
		for i := range 2 { // of an earlier run, so that they need not grow first
			if err := disk.WriteFileAtomic(mem, filepath.Join("data", journal.Names[i]), make([]byte, journalBytes)); err != nil {
				t.Fatal(err)
			}
		}
		s := openTickingStoreWith(t, mem, journalBytes)
		logs, c := manyLogs(t, s, 8)
		for _, test := range []struct {
			logs, bytes int
			records     float64
		}{
			{1, 2 * fileBytes, 1},
			{1, 3 * fileBytes, 0},
			{2, fileBytes, 1},
			{2, 2 * fileBytes, 0},
			{len(logs), fileBytes, 1},
			{len(logs), 2 * fileBytes, 0},
		} {
			if n := onePass(t, s, logs[:test.logs], test.bytes); n != test.records {
				t.Errorf("%d bytes of each of %d files: %v records, expected %v", test.bytes, test.logs, n, test.records)
			}
		}
		lost := mem.CrashClone(0, 1)
		ends := make([]int64, len(logs))
		for i, l := range logs {
			ends[i] = l.End()
		}
		closeStore(t, s)
		again := openTickingStoreWith(t, lost, journalBytes)
		for i := range logs {
			if l := openLog(t, again, OpenOptions{Name: fmt.Sprintf("t-%d", i), Config: c, Unclean: true}); l.End() != ends[i] {
				t.Errorf("log %d ends at %d after a power loss, expected %d", i, l.End(), ends[i])
			}
		}
		closeStore(t, again)
	})
}

// manyLogs opens logs whose files are there, and are not rolled.
func manyLogs(t *testing.T, s *Store, n int) ([]*Log, *Config) {
	t.Helper()
	c := journalConfig()
	c.SegmentBytes, c.IndexIntervalBytes = 1<<30, 1<<30
	logs := make([]*Log, n)
	for i := range logs {
		logs[i] = openLog(t, s, OpenOptions{Name: fmt.Sprintf("t-%d", i), Config: c, Unclean: true})
		passes(t, logs[i], 1)
	}
	s.flusher.flushPending()
	return logs, c
}

// onePass appends so many bytes to each of the logs, waits for the pass that they share, and returns how many records it made. It is
// for synctest alone: where time goes on, a pass may begin in between, lazyCommitMax after the first append.
func onePass(t *testing.T, s *Store, logs []*Log, bytes int) (records float64) {
	t.Helper()
	before := counterValue(t, s.metrics.JournalRecords)
	var last Ticket
	for i, l := range logs {
		var err error
		b := mkBatch(t, 1, testEpochTime+l.End(), bytes, l.End())
		if _, last, err = l.Append(b, AppendOptions{Hurry: i == len(logs)-1, Now: now()}); err != nil {
			t.Fatal(err)
		}
	}
	<-last.Done()
	if err := last.Err(); err != nil {
		t.Fatal(err)
	}
	return counterValue(t, s.metrics.JournalRecords) - before
}

// TestJournalGrowsForLargeRecords: a pass that does not fit a young journal is not synced file by file until that has doubled often
// enough. The next one finds room.
func TestJournalGrowsForLargeRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openTickingStoreWith(t, disk.NewMem(), JournalBytesDefault)
		logs, _ := manyLogs(t, s, 24)
		const fileBytes = 100_000
		if n := onePass(t, s, logs, fileBytes); n != 0 {
			t.Fatalf("%v records of %d bytes in files of %d", n, len(logs)*fileBytes, journalFirstBytes)
		}
		awaitCheckpoint(s)
		if n := onePass(t, s, logs, fileBytes); n != 1 {
			t.Errorf("%v records when the journal has grown for them", n)
		}
		closeStore(t, s)
	})
}

// TestJournalGrowsWhereSpaceIsShort: as long as there is no space for files that large passes fit, these cause no checkpoints.
func TestJournalGrowsWhereSpaceIsShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := disk.NewMem()
		s := openTickingStoreWith(t, mem, JournalBytesDefault)
		logs, _ := manyLogs(t, s, 24)
		mem.SetCapacity(mem.UsedBytes() + 100<<20)
		const fileBytes = 100_000
		onePass(t, s, logs, fileBytes)
		awaitCheckpoint(s)
		turns := counterValue(t, s.metrics.JournalCheckpoints)
		for range 3 {
			if n := onePass(t, s, logs, fileBytes); n != 0 {
				t.Errorf("%v records", n)
			}
		}
		if n := counterValue(t, s.metrics.JournalCheckpoints) - turns; n != 0 {
			t.Errorf("%v checkpoints for passes that fit no file", n)
		}
		closeStore(t, s)
	})
}

// TestJournalGrowsWhenThereIsSpaceAgain: where space is short one file fits large passes and the other does not, and every other turn is
// for them; later both grow.
func TestJournalGrowsWhenThereIsSpaceAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := disk.NewMem()
		s := openTickingStoreWith(t, mem, JournalBytesDefault)
		logs, _ := manyLogs(t, s, 24)
		const passes = 20
		records := func() (n float64) {
			for range passes {
				n += onePass(t, s, logs, 100_000)
				awaitCheckpoint(s)
			}
			return n
		}
		onePass(t, s, logs, 100_000)
		awaitCheckpoint(s)
		mem.SetCapacity(mem.UsedBytes() + 110<<20)
		if n := records(); n < passes/2 {
			t.Errorf("%v of %d passes made records where space is short", n, passes)
		}
		mem.SetCapacity(mem.UsedBytes() + 10<<30)
		records()
		if n := records(); n < passes {
			t.Errorf("%v of %d passes made records where there is space again", n, passes)
		}
		closeStore(t, s)
	})
}

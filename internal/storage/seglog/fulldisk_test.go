package seglog

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/storage/logfile"
)

// deferredFixture is a store whose commit is waiting for disk space. Each log has a buffered batch that is too large
// for the journal and cannot be written because the disk is full. The first log also has an earlier, durable batch.
type deferredFixture struct {
	mem     *disk.Mem
	faults  *disk.Faults
	s       *Store
	logs    []*Log
	tickets []Ticket
}

// newDeferredFixture needs a fake clock. On a real one, the committer could start its pass between two of the appends.
func newDeferredFixture(t *testing.T, logs int) *deferredFixture {
	t.Helper()
	w := &deferredFixture{mem: disk.NewMem(), faults: disk.NewFaults()}
	w.s = openTickingStoreWith(t, disk.NewFaulty(w.mem, w.faults), journalBytesMin)
	for i := range logs {
		w.logs = append(w.logs, openLog(t, w.s, OpenOptions{Name: fmt.Sprintf("t-%d", i), Config: journalConfig(), TopicID: heldID, Unclean: true}))
	}
	passes(t, w.logs[0], 1)
	w.faults.Add(disk.Fault{Kind: disk.FaultNoSpace, Ops: disk.OpWrite | disk.OpCreate, Path: logfile.LogSuffix, Times: disk.Forever})
	for i, l := range w.logs {
		_, tk, err := l.Append(mkBatch(t, 1, testEpochTime, journalBytesMin, int64(i)), AppendOptions{AcksAll: true, Now: now()})
		if err != nil {
			t.Fatal(err)
		}
		w.tickets = append(w.tickets, tk)
	}
	w.tickets[logs-1].Hurry()
	for w.s.stalled.Load() == nil {
		runtime.Gosched()
	}
	return w
}

// TestPassIsDeferred checks that on a full disk, accepted appends wait, new ones are rejected, and reads and deletions
// continue. Once there is space, each accepted batch is stored exactly once.
func TestPassIsDeferred(t *testing.T) { synctest.Test(t, testPassIsDeferred) }

func testPassIsDeferred(t *testing.T) {
	for _, logs := range []int{2, 3, 6} { // covers both individual fsyncs and syncfs
		w := newDeferredFixture(t, logs)
		for i, tk := range w.tickets {
			select {
			case <-tk.Done():
				t.Errorf("log %d of %d: done, %v", i, logs, tk.Err())
			default:
			}
		}
		_, _, err := w.logs[0].Append(mkBatch(t, 1, testEpochTime, 20, 9), AppendOptions{Hurry: true, AcksAll: true, Now: now()})
		wantErr(t, err, ErrDiskFull)
		if n := len(readAll(t, w.logs[0], 1<<20)); n != 1 {
			t.Errorf("%d batches are read", n)
		}
		last := w.logs[logs-1]
		if err := w.s.DeleteLog(last.Name(), last); err != nil {
			t.Errorf("delete: %v", err)
		}
		if err := w.s.Offline(); err != nil {
			t.Fatal(err)
		}
		w.faults.Clear()
		for i, tk := range w.tickets {
			<-tk.Done()
			if err := tk.Err(); err != nil {
				t.Errorf("log %d of %d: %v", i, logs, err)
			}
		}
		wantBatches(t, w.mem.CrashClone(0, 1), 2)
		passes(t, w.logs[0], 1)
		closeStore(t, w.s)
		wantBatches(t, w.mem, 3)
	}
}

// TestCloseWhilePassIsDeferred checks that Close does not wait for disk space, and that acknowledged batches survive.
func TestCloseWhilePassIsDeferred(t *testing.T) { synctest.Test(t, testCloseWhilePassIsDeferred) }

func testCloseWhilePassIsDeferred(t *testing.T) {
	w := newDeferredFixture(t, 3)
	wantErr(t, w.s.Close(), ErrDiskFull)
	for _, tk := range w.tickets {
		<-tk.Done()
		wantErr(t, tk.Err(), ErrOffline)
	}
	wantBatches(t, w.mem.CrashClone(0, 1), 1)
}

// TestFsyncWithoutSpaceIsFinal checks that ENOSPC from fsync takes the store offline, because the file system may have
// dropped the written data.
func TestFsyncWithoutSpaceIsFinal(t *testing.T) {
	mem, faults := disk.NewMem(), disk.NewFaults()
	s := openStoreWith(t, disk.NewFaulty(mem, faults), -1)
	l := openHeld(t, s)
	passes(t, l, 1)
	faults.Add(disk.Fault{Kind: disk.FaultNoSpace, Ops: disk.OpSync, Path: logfile.LogSuffix, Times: 1})
	_, tk, err := l.Append(mkBatch(t, 1, testEpochTime, 20, 1), AppendOptions{Hurry: true, AcksAll: true, Now: now()})
	if err != nil {
		t.Fatal(err)
	}
	<-tk.Done()
	wantErr(t, tk.Err(), ErrOffline)
	wantErr(t, s.Close(), ErrOffline)
	wantBatches(t, mem.CrashClone(0, 1), 1)
}

// TestFullDiskIsLoggedOnce checks that one line is logged when the disk fills up and one when it has space again,
// whether this is detected from the free space or from failed writes.
func TestFullDiskIsLoggedOnce(t *testing.T) {
	for name, freeMin := range map[string]int64{"free space": 5000, "quota": -1} {
		synctest.Test(t, func(t *testing.T) {
			mem, faults, log := disk.NewMem(), disk.NewFaults(), new(bytes.Buffer)
			mem.SetCapacity(100_000)
			s, err := OpenStore(Options{FS: disk.NewFaulty(mem, faults), Dir: "data", FreeBytesMin: freeMin, JournalBytes: -1,
				Logger: slog.New(slog.NewTextHandler(log, nil))})
			if err != nil {
				t.Fatal(err)
			}
			l := openLog(t, s, OpenOptions{})
			if freeMin > 0 {
				mem.SetCapacity(mem.UsedBytes() + 100)
			} else {
				faults.Add(disk.Fault{Kind: disk.FaultNoSpace, Ops: disk.OpWrite | disk.OpCreate, Path: logfile.LogSuffix, Times: disk.Forever})
			}
			for range 10 {
				advance(2 * time.Second)
				_, _, err := l.Append(mkBatch(t, 1, testEpochTime, 200, 1), AppendOptions{Hurry: true, Now: now()})
				wantErr(t, err, ErrDiskFull)
				if freeMin > 0 != errors.Is(s.Writable(), ErrDiskFull) {
					t.Errorf("%s: writable: %v", name, s.Writable())
				}
			}
			if s.Full() == nil {
				t.Errorf("%s: not full", name)
			}
			mem.SetCapacity(1 << 30)
			faults.Clear()
			advance(5 * time.Second)
			if err := s.Full(); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			fill(t, l, 1)
			closeStore(t, s)
			began, ended := strings.Count(log.String(), "level=ERROR"), strings.Count(log.String(), "space again")
			if began != 1 || ended != 1 || strings.Contains(log.String(), "level=WARN") || !strings.Contains(log.String(), "key=log.free.disk.min.bytes") {
				t.Errorf("%s: logged the full disk %d times, and the recovery %d times:\n%s", name, began, ended, log)
			}
		})
	}
}

// TestJournalThatCannotBeErased checks that erasing the journal is retried after ENOSPC, which a copy-on-write file
// system can return.
func TestJournalThatCannotBeErased(t *testing.T) {
	faults := disk.NewFaults()
	s := openStoreWith(t, disk.NewFaulty(disk.NewMem(), faults), 8*journalBlock)
	l := openHeld(t, s)
	passes(t, l, 1)
	faults.Add(disk.Fault{Kind: disk.FaultNoSpace, Ops: disk.OpWrite, Path: "journal-", Times: disk.Forever})
	s.flusher.journalFull()
	s.flusher.flushPending()
	if !s.flusher.stuck.Load() || s.Offline() != nil {
		t.Errorf("stuck %v, %v", s.flusher.stuck.Load(), s.Offline())
	}
	faults.Clear()
	s.flusher.flushPending()
	if s.flusher.stuck.Load() {
		t.Error("the flush was not retried")
	}
	passes(t, l, 1)
	closeStore(t, s)
}

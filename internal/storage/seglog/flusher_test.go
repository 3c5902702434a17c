package seglog

import (
	"errors"
	"fmt"
	"io/fs"
	"runtime"
	"sync/atomic"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/storage/logfile"
)

// stuckWorld has a log with a file, whose passes have the journal turn, and two that are held and cannot get a file.
type stuckWorld struct {
	mem               *disk.Mem
	faults            *disk.Faults
	s                 *Store
	busy, held, other *Log
}

func newStuckWorld(t *testing.T, fault disk.Fault) *stuckWorld {
	t.Helper()
	w := &stuckWorld{mem: disk.NewMem(), faults: disk.NewFaults()}
	w.s = openStoreWith(t, disk.NewFaulty(w.mem, w.faults), 8*journalBlock)
	w.busy = openLog(t, w.s, OpenOptions{Config: journalConfig(), Name: "busy-0", Unclean: true})
	passes(t, w.busy, 1)
	w.s.flusher.flushPending()
	w.held = openHeld(t, w.s)
	w.other = openLog(t, w.s, OpenOptions{Name: "t-1", Config: journalConfig(), TopicID: heldID, Unclean: true})
	fault.Path, fault.Times = "t-", disk.Forever
	w.faults.Add(fault)
	appendHeld(t, w.held, 20)
	appendHeld(t, w.other, 20)
	for !w.s.flusher.stuck.Load() {
		passes(t, w.busy, 1)
	}
	return w
}

// TestCheckpointIsTriedAgain: a file that cannot be made for want of a handle or of space keeps the journal from being used anew, and nothing
// else: the store stays online, who waits for the journal is told, and when there is room it goes on.
func TestCheckpointIsTriedAgain(t *testing.T) {
	for _, fault := range []disk.Fault{
		{Kind: disk.FaultNoHandle, Ops: disk.OpCreate}, {Kind: disk.FaultNoSpace, Ops: disk.OpCreate}, {Kind: disk.FaultShortWrite, Ops: disk.OpWrite},
	} {
		t.Run(fmt.Sprint(fault.Kind), func(t *testing.T) {
			w := newStuckWorld(t, fault)
			passes(t, w.busy, 10) // some of them find no room in the journal
			if err := w.s.DeleteLog("busy-0", w.busy); err != nil {
				t.Errorf("a log that needs nothing is not deleted: %v", err)
			}
			_, _, err := w.held.Append(mkBatch(t, 1, testEpochTime, 20, 1), AppendOptions{Hurry: true, AcksAll: true, Now: now()})
			if err == nil {
				t.Error("more is held")
			}
			if err := w.s.Offline(); err != nil {
				t.Fatal(err)
			}
			wantBatches(t, w.mem.CrashClone(0, 1), 1)
			w.faults.Clear()
			w.s.flusher.flushPending()
			if w.s.flusher.stuck.Load() {
				t.Fatal("not tried again")
			}
			wantBatches(t, w.mem.CrashClone(0, 1), 1)
			appendHeld(t, w.held, 20)
			closeStore(t, w.s)
			wantBatches(t, w.mem, 2)
		})
	}
}

// TestDeletedLogFreesACheckpoint: one waits for nothing that a log would need which is deleted.
func TestDeletedLogFreesACheckpoint(t *testing.T) {
	w := newStuckWorld(t, disk.Fault{Kind: disk.FaultNoSpace, Ops: disk.OpCreate})
	for _, l := range []*Log{w.other, w.held} {
		if err := w.s.DeleteLog(l.Name(), l); err != nil {
			t.Fatal(err)
		}
	}
	w.s.flusher.flushPending()
	if w.s.flusher.stuck.Load() {
		t.Error("still stuck")
	}
	closeStore(t, w.s)
}

// TestStopEndsATry: a stop does not wait for room, and leaves what only the journal has to the next start.
func TestStopEndsATry(t *testing.T) {
	w := newStuckWorld(t, disk.Fault{Kind: disk.FaultNoSpace, Ops: disk.OpCreate})
	if err := w.s.Close(); err == nil {
		t.Error("the stop was clean")
	}
	wantBatches(t, w.mem, 1)
}

// TestPassWaitsForAHandle: what was appended cannot be taken back, so the pass that has to make a file waits for a handle, until a stop.
func TestPassWaitsForAHandle(t *testing.T) {
	const tries = 5
	for name, c := range map[string]struct {
		times   int64
		offline bool
	}{"some": {tries, false}, "none": {disk.Forever, true}} {
		t.Run(name, func(t *testing.T) {
			faults := disk.NewFaults()
			s := openStoreWith(t, disk.NewFaulty(disk.NewMem(), faults), journalBytesMin)
			l := openHeld(t, s)
			faults.Add(disk.Fault{Kind: disk.FaultNoHandle, Ops: disk.OpCreate, Path: logfile.LogSuffix, Times: c.times})
			// No record has room for it.
			_, tk, err := l.Append(mkBatch(t, 1, testEpochTime, journalBytesMin, 1), AppendOptions{Hurry: true, AcksAll: true, Now: now()})
			if err != nil {
				t.Fatal(err)
			}
			for faults.Fired() < tries {
				runtime.Gosched()
			}
			if c.offline {
				s.StopRetrying()
			}
			<-tk.Done()
			if offline := errors.Is(tk.Err(), ErrOffline); offline != c.offline || !offline && tk.Err() != nil {
				t.Errorf("%v", tk.Err())
			}
			if err := s.Close(); (err != nil) != c.offline {
				t.Errorf("close: %v", err)
			}
		})
	}
}

// fewInodes is a file system that says how many files may be made.
type fewInodes struct {
	disk.FS
	free atomic.Int64
}

func (y *fewInodes) FreeFiles(string) (int64, error) { return y.free.Load(), nil }

// TestFewFreeFiles: where files may run out an append makes its own, so that the error is its own too.
func TestFewFreeFiles(t *testing.T) {
	for _, c := range []struct {
		free int64
		made bool
	}{{freeInodesMin, false}, {freeInodesMin - 1, true}} {
		fsys := &fewInodes{FS: disk.NewMem()}
		fsys.free.Store(c.free)
		s := openStore(t, fsys)
		appendHeld(t, openHeld(t, s), 20)
		if made := hasFile(t, fsys, 0); made != c.made {
			t.Errorf("%d free: made %v", c.free, made)
		}
		closeStore(t, s)
	}
}

// TestNoFlushOfPageCacheLogs: nothing in the background syncs a log that is to be synced seldom.
func TestNoFlushOfPageCacheLogs(t *testing.T) {
	mem := disk.NewMem()
	s := openStore(t, mem)
	cfg := journalConfig()
	cfg.FlushMessages = 1000
	l := openLog(t, s, OpenOptions{Config: cfg, TopicID: heldID})
	mustAppend(t, l, mkBatch(t, 1, testEpochTime, 20, 1))
	s.flusher.flushPending()
	if _, err := mem.Stat(l.path(logfile.MetadataFileName)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the topic id: %v", err)
	}
	closeStore(t, s)
	wantBatches(t, mem, 1)
}

// TestPassOfMoreFilesThanHandles: a pass that has to make more files than may be open lets go of those that it has written.
func TestPassOfMoreFilesThanHandles(t *testing.T) {
	const logs = 40
	fsys := &fewHandles{FS: disk.NewMem()}
	fsys.left.Store(12)
	s := openStoreWith(t, fsys, journalBytesMin)
	var tickets []Ticket
	for i := range logs {
		l := openLog(t, s, OpenOptions{Name: fmt.Sprintf("t-%d", i), Config: journalConfig(), TopicID: heldID, Unclean: true})
		_, tk, err := l.Append(mkBatch(t, 1, testEpochTime, 1000, int64(i)), AppendOptions{AcksAll: true, Now: now()})
		if err != nil {
			t.Fatal(err)
		}
		tickets = append(tickets, tk)
	}
	tickets[logs-1].Hurry()
	for i, tk := range tickets {
		<-tk.Done()
		if err := tk.Err(); err != nil {
			t.Fatalf("log %d: %v", i, err)
		}
	}
	closeStore(t, s)
}

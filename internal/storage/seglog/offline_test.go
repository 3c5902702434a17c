package seglog

import (
	"testing"

	"ottla/internal/base/disk"
)

// TestTwoFailuresAtATime checks that an append whose fsync fails is not acknowledged, even if another failure is
// concurrently taking the store offline.
func TestTwoFailuresAtATime(t *testing.T) {
	faults := disk.NewFaults()
	s := openStore(t, disk.NewFaulty(disk.NewMem(), faults))
	l := openLog(t, s, OpenOptions{})
	fill(t, l, 1)
	s.mu.Lock()
	s.mu.offline = ErrOffline // as if another goroutine were in the middle of SetOffline
	s.mu.Unlock()
	faults.Add(disk.Fault{Ops: disk.OpSync, Times: disk.Forever})
	_, tk, err := l.Append(mkBatch(t, 1, testEpochTime, 20, 7), AppendOptions{Hurry: true, AcksAll: true, Now: now()})
	if err != nil {
		t.Fatal(err)
	}
	<-tk.Done()
	if wantErr(t, tk.Err(), ErrOffline); s.Offline() == nil {
		t.Error("the store is not offline")
	}
	_ = s.Close()
}

// TestJournalSurvivesTwoFailures checks that the journal is not erased after a failed flush, even if another failure is
// concurrently taking the store offline.
func TestJournalSurvivesTwoFailures(t *testing.T) {
	mem, faults := disk.NewMem(), disk.NewFaults()
	s := openStore(t, disk.NewFaulty(mem, faults))
	l := openLog(t, s, OpenOptions{})
	for i := range int64(4) { // the last append makes the journal switch to its second file
		_, tk, err := l.Append(mkBatch(t, 1, testEpochTime, 20, i), AppendOptions{Hurry: true, AcksAll: true, Now: now()})
		if err != nil {
			t.Fatal(err)
		}
		if i == 2 {
			faults.Add(disk.Fault{Ops: disk.OpSync | disk.OpSyncDir | disk.OpSyncFS, Path: "t-0", Times: disk.Forever})
			s.mu.Lock()
			s.mu.offline = ErrOffline // as if another goroutine were in the middle of SetOffline
			s.mu.Unlock()
		}
		<-tk.Done()
		if i < 3 && tk.Err() != nil {
			t.Fatal(i, tk.Err())
		}
	}
	s.flusher.flushPending() // waits for the flush that the fourth append triggered
	left := mem.CrashClone(0, 1)
	_ = s.Close()
	s = openStore(t, left)
	if end := openLog(t, s, OpenOptions{Unclean: true}).End(); end < 3 {
		t.Errorf("the log ends at %d, and 3 records were acknowledged", end)
	}
	closeStore(t, s)
}

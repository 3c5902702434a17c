package coldstate

import (
	"errors"
	"testing"
	"testing/synctest"

	"ottla/internal/base/disk"
)

// TestManifestWaitsForSpace checks that running out of space while writing Pebble's manifest is not fatal. Reads
// continue, Flush returns ErrDiskFull, and the next Flush persists everything.
func TestManifestWaitsForSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, faults := newTestFS(t), disk.NewFaults()
		s := openTest(t, disk.NewFaulty(mem, faults), 1<<20)
		faults.Add(disk.Fault{Kind: disk.FaultShortWrite, Ops: disk.OpWrite, Path: "MANIFEST", Times: disk.Forever})
		put(t, s, 1, 1)
		if err := s.Flush(); !errors.Is(err, ErrDiskFull) || errors.Is(err, ErrFatal) {
			t.Fatalf("flush: %v", err)
		}
		wantGet(t, s, 1, 1, value(1, 1, 20))
		faults.Clear()
		if err := s.Flush(); err != nil {
			t.Fatal(err)
		}
		s2 := openTest(t, mem.CrashClone(0, 1), 1<<20)
		wantGet(t, s2, 1, 1, value(1, 1, 20))
		closeTest(t, s2)
		closeTest(t, s)
	})
}

// TestCloseWhileTheManifestWaits checks that Close does not wait for disk space, and that the store reopens with its
// flushed data.
func TestCloseWhileTheManifestWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, faults := newTestFS(t), disk.NewFaults()
		s := openTest(t, disk.NewFaulty(mem, faults), 1<<20)
		put(t, s, 1, 1)
		if err := s.Flush(); err != nil {
			t.Fatal(err)
		}
		faults.Add(disk.Fault{Kind: disk.FaultNoSpace, Ops: disk.OpWrite, Path: "MANIFEST", Times: disk.Forever})
		put(t, s, 1, 2)
		if err := s.Close(); !errors.Is(err, ErrDiskFull) {
			t.Fatalf("close: %v", err)
		}
		s = openTest(t, mem.KillClone(), 1<<20)
		wantGet(t, s, 1, 1, value(1, 1, 20))
		closeTest(t, s)
	})
}

func put(t *testing.T, s *Store, part uint64, key int64) {
	t.Helper()
	b := s.NewBatch()
	defer b.Close()
	b.Put(part, key, value(part, key, 20))
	if err := b.Commit(); err != nil {
		t.Fatal(err)
	}
}

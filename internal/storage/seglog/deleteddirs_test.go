package seglog

import (
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"ottla/internal/base/disk"
)

// gateFS blocks SyncDir and RemoveAll until they can receive from their channel.
type gateFS struct {
	disk.FS
	sync, remove chan struct{} // nil disables blocking
	syncs        *atomic.Int64 // counts the SyncDir calls that blocked; a negative value disables blocking
}

func (g gateFS) SyncDir(dir string) error {
	if g.sync != nil && g.syncs.Load() >= 0 {
		g.syncs.Add(1)
		<-g.sync
	}
	return g.FS.SyncDir(dir)
}

func (g gateFS) RemoveAll(name string) error {
	if g.remove != nil {
		<-g.remove
	}
	return g.FS.RemoveAll(name)
}

// TestDeletedLogsWaitToBeUnlinked checks that DeleteLog blocks when logs are deleted faster than their files can be
// removed.
func TestDeletedLogsWaitToBeUnlinked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, gate := disk.NewMem(), make(chan struct{})
		s := openTickingStore(t, gateFS{FS: mem, remove: gate})
		const limit = deletedDirsMax + unlinksMax // removals in progress have left the queue
		const logs = limit + 10
		var deleted atomic.Int64
		go func() {
			for i := range logs {
				name := fmt.Sprintf("t-%d", i)
				if err := mem.MkdirAll(filepath.Join("data", name)); err != nil {
					t.Error(err)
				}
				if err := s.DeleteLog(name, nil); err != nil {
					t.Error(err)
				}
				deleted.Add(1)
			}
		}()
		synctest.Wait()
		if n := deleted.Load(); n != limit {
			t.Errorf("%d logs are deleted while no directory can be unlinked, want %d", n, limit)
		}
		close(gate)
		synctest.Wait()
		if n := deleted.Load(); n != logs {
			t.Errorf("%d logs are deleted, want all %d", n, logs)
		}
		closeStore(t, s)
		names, err := mem.List("data")
		for _, name := range names {
			if isDeletedDir(name) {
				t.Errorf("%s is left", name)
			}
		}
		if err != nil {
			t.Error(err)
		}
	})
}

// TestNamesShareSyncs checks that callers that arrive during a directory sync all wait for the next one, and share it.
func TestNamesShareSyncs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate, syncs := make(chan struct{}), new(atomic.Int64)
		syncs.Store(-1)
		s := openTickingStore(t, gateFS{FS: disk.NewMem(), sync: gate, syncs: syncs})
		syncs.Store(0)
		var wait sync.WaitGroup
		var returned atomic.Int64
		ask := func() {
			if err := s.syncNames(); err != nil {
				t.Error(err)
			}
			returned.Add(1)
		}
		wait.Go(ask)
		synctest.Wait()
		for range 100 {
			wait.Go(ask)
		}
		synctest.Wait()
		gate <- struct{}{}
		synctest.Wait()
		if n, began := returned.Load(), syncs.Load(); n != 1 || began != 2 {
			t.Errorf("%d have returned after the first sync, %d syncs have begun, want 1 and 2", n, began)
		}
		gate <- struct{}{}
		wait.Wait()
		if n := syncs.Load(); n != 2 {
			t.Errorf("%d syncs, want 2", n)
		}
		close(gate)
		closeStore(t, s)
	})
}

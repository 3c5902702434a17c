package seglog

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"ottla/internal/base/disk"
	"ottla/internal/storage/logfile"
)

// gatedFS, once armed, blocks each fsync of a segment until the test sends its result.
type gatedFS struct {
	disk.FS
	armed   atomic.Bool
	waiting atomic.Int32
	results chan error
	syncFSs atomic.Int32 // SyncFS calls while armed
}

type gatedFile struct {
	disk.File
	fs *gatedFS
}

func (g *gatedFS) Create(name string) (disk.File, error) {
	f, err := g.FS.Create(name)
	if err != nil || !strings.HasSuffix(name, logfile.LogSuffix) {
		return f, err
	}
	return gatedFile{f, g}, nil
}

func (g *gatedFS) SyncFS(dir string) error {
	if g.armed.Load() {
		g.syncFSs.Add(1)
	}
	return g.FS.SyncFS(dir)
}

func (f gatedFile) Sync() error {
	if f.fs.armed.Load() {
		f.fs.waiting.Add(1)
		defer f.fs.waiting.Add(-1)
		if err := <-f.fs.results; err != nil {
			return err
		}
	}
	return f.File.Sync()
}

// gatedPass starts one commit of n logs, without a journal, and returns once its fsyncs are blocked. Each log has 3
// committed records, and a fourth that waits for this commit.
func gatedPass(t *testing.T, n int) (*gatedFS, *Store, []*Log, Ticket) {
	t.Helper()
	g := &gatedFS{FS: disk.NewMem(), results: make(chan error)}
	s := openTickingStoreWith(t, g, -1)
	logs := make([]*Log, n)
	for i := range logs {
		logs[i] = openLog(t, s, OpenOptions{Name: fmt.Sprintf("t-%d", i)})
		fill(t, logs[i], 1)
	}
	g.armed.Store(true)
	var ticket Ticket
	for _, l := range logs {
		var err error
		if _, ticket, err = l.Append(mkBatch(t, 1, testEpochTime, 20, 1), AppendOptions{Now: now()}); err != nil {
			t.Fatal(err)
		}
	}
	ticket.Hurry()
	synctest.Wait()
	return g, s, logs, ticket
}

// TestPassSyncsFilesTogether checks that the fsyncs of one commit run concurrently, that no append is acknowledged
// before the last one returns, and that one failed fsync fails the batches of all logs.
func TestPassSyncsFilesTogether(t *testing.T) {
	const files = 5
	for failing := -1; failing < files; failing++ {
		t.Run(fmt.Sprintf("failing=%d", failing), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g, s, logs, ticket := gatedPass(t, files)
				defer func() { _ = s.Close() }() // fails if the store is offline
				if n := g.waiting.Load(); n != files {
					t.Errorf("%d fsyncs run at the same time, want %d", n, files)
				}
				for i := range files {
					select {
					case <-ticket.Done():
						close(g.results)
						t.Fatalf("the pass ended after %d of %d fsyncs", i, files)
					default:
					}
					if i == failing {
						// ENOSPC is retriable if a write returns it, but fatal from an fsync
						g.results <- syscall.ENOSPC
					} else {
						g.results <- nil
					}
					synctest.Wait()
				}
				close(g.results)
				<-ticket.Done()
				committed, want := int64(4), error(nil)
				if failing >= 0 {
					committed, want = 3, ErrOffline
				}
				if err := ticket.Err(); !errors.Is(err, want) {
					t.Errorf("the pass ended with %v, want %v", err, want)
				}
				for _, l := range logs {
					if l.Committed() != committed {
						t.Errorf("%s is committed up to %d, want %d", l.Name(), l.Committed(), committed)
					}
				}
			})
		})
	}
}

// TestPassOfManyFilesUsesSyncFS checks that a commit of many files uses one syncfs instead of blocking a thread for
// each file.
func TestPassOfManyFilesUsesSyncFS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, s, _, ticket := gatedPass(t, passFilesMax+1)
		if n := g.waiting.Load(); n != 0 {
			t.Errorf("%d files are fsynced, want none", n)
		}
		close(g.results)
		if <-ticket.Done(); ticket.Err() != nil {
			t.Error(ticket.Err())
		}
		if n := g.syncFSs.Load(); n != 1 {
			t.Errorf("%d calls of syncfs, want 1", n)
		}
		closeStore(t, s)
	})
}

package seglog

import (
	"fmt"
	"sync"
	"sync/atomic"
)

// nameSync batches fsyncs of the data directory. All callers that arrive during one fsync share the next. Otherwise,
// deleting thousands of logs would take thousands of fsyncs.
type nameSync struct {
	// created counts the log directories that this process has created. durable counts those known to be synced.
	created, durable atomic.Int64

	mu   sync.Mutex
	last *nameSyncRound // the most recently started fsync
	next *nameSyncRound // the fsync that new callers join; nil if none is waiting
}

type nameSyncRound struct {
	done chan struct{}
	err  error
}

// syncNames makes all earlier changes to the entries of the data directory durable.
func (s *Store) syncNames() error {
	if s.ordered { // Concurrent syncs share a commit by themselves, and waiting for the previous one could miss it.
		return s.fs.SyncDir(s.dir)
	}
	n := &s.naming
	n.mu.Lock()
	r := n.next
	last := n.last
	if r != nil {
		n.mu.Unlock()
		<-r.done
		return r.err
	}
	r = &nameSyncRound{done: make(chan struct{})}
	n.next = r
	n.mu.Unlock()
	// The running fsync may have started before the caller's changes. Later callers join r until it has ended.
	if last != nil {
		<-last.done
	}
	n.mu.Lock()
	n.last = r
	n.next = nil
	n.mu.Unlock()
	r.err = s.fs.SyncDir(s.dir)
	close(r.done)
	return r.err
}

// syncNewDirs syncs the data directory if it contains log directories that may not be durable yet.
func (s *Store) syncNewDirs() error {
	created := s.naming.created.Load()
	if created <= s.naming.durable.Load() {
		return nil
	}
	if err := s.syncNames(); err != nil {
		return fmt.Errorf("fsync directory %s: %w", s.dir, err)
	}
	s.naming.markDurable(created)
	return nil
}

// markDurable raises the number of log directories known to be durable. It is safe for concurrent use.
func (n *nameSync) markDurable(created int64) {
	for {
		durable := n.durable.Load()
		if durable >= created {
			return
		}
		if n.durable.CompareAndSwap(durable, created) {
			return
		}
	}
}

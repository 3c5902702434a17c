package seglog

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"ottla/internal/base/disk"
)

// steppedFS is a disk.SyncStarter whose commits the test ends. Each sync gets a new mark.
type steppedFS struct {
	volumeFS
	changed          sync.Cond
	started, durable int64
	immediate        bool // syncs need no commit
	err              error
}

func (s *steppedFS) update(change func()) {
	s.changed.L.Lock()
	defer s.changed.L.Unlock()
	change()
	s.changed.Broadcast()
}

func (s *steppedFS) StartSync() (mark int64) {
	s.update(func() { s.started++; mark = s.started })
	return mark
}

func (s *steppedFS) AwaitSync(mark int64) (int64, error) {
	s.changed.L.Lock()
	defer s.changed.L.Unlock()
	for s.durable < mark && !s.immediate {
		if s.err != nil {
			return s.durable, s.err
		}
		s.changed.Wait()
	}
	return max(s.durable, mark), nil
}

// beginCommit returns a function that makes the syncs so far durable.
func (s *steppedFS) beginCommit() (end func()) {
	var mark int64
	synctest.Wait()
	s.update(func() { mark = s.started })
	return func() {
		s.update(func() { s.durable = mark })
		synctest.Wait()
	}
}

// watermarks is a Listener that records the high watermarks.
type watermarks []int64

func (w *watermarks) Committed(offset int64) { *w = append(*w, offset) }
func (*watermarks) Durable(Position)         {}

// steppedLog is a log on a steppedFS.
type steppedLog struct {
	*Log
	t       *testing.T
	fs      *steppedFS
	seen    watermarks
	tickets []Ticket
}

func withSteppedLog(t *testing.T, test func(*testing.T, *steppedLog)) {
	synctest.Test(t, func(t *testing.T) {
		l := &steppedLog{t: t, fs: &steppedFS{volumeFS: volumeFS{FS: disk.NewMem()}}}
		l.fs.changed.L = &sync.Mutex{}
		s := openStoreWith(t, l.fs, -1)
		l.Log = openLog(t, s, OpenOptions{Listener: &l.seen})
		test(t, l)
		l.fs.update(func() { l.fs.immediate = true })
		if err := s.Close(); (err != nil) != (l.fs.err != nil) {
			t.Errorf("Close returned %v", err)
		}
	})
}

// add appends records, each in a separate pass.
func (l *steppedLog) add(n int) {
	for range n {
		_, ticket, err := l.Append(mkBatch(l.t, 1, testEpochTime, 20, l.End()), AppendOptions{AcksAll: true, Hurry: true, Now: now()})
		if err != nil {
			l.t.Fatal(err)
		}
		l.tickets = append(l.tickets, ticket)
		synctest.Wait()
	}
}

// expect checks that exactly the first n records are acknowledged and visible.
func (l *steppedLog) expect(n int) {
	l.t.Helper()
	for i, ticket := range l.tickets {
		acknowledged := false
		select {
		case <-ticket.Done():
			acknowledged = ticket.Err() == nil
		default:
		}
		if acknowledged != (i < n) {
			l.t.Fatalf("record %d: acknowledged is %v, want the first %d", i, acknowledged, n)
		}
	}
	if l.Committed() != int64(n) || l.Durable() != int64(n) {
		l.t.Fatalf("committed %d, durable %d, want %d", l.Committed(), l.Durable(), n)
	}
}

func TestCommitEndsThePassesThatItHolds(t *testing.T) {
	withSteppedLog(t, func(t *testing.T, l *steppedLog) {
		l.add(25) // This rolls segments, whose background flushes must not delay a pass.
		end := l.fs.beginCommit()
		l.add(3)
		l.expect(0)
		end()
		l.expect(25)
		l.fs.beginCommit()()
		l.expect(28)
		if !slices.Equal(l.seen, watermarks{25, 28}) {
			t.Errorf("the listener saw %v, want one step for each commit", l.seen)
		}
	})
}

func TestFailedCommitFailsAllItsPasses(t *testing.T) {
	withSteppedLog(t, func(t *testing.T, l *steppedLog) {
		l.add(2)
		l.fs.beginCommit()()
		l.add(3)
		l.fs.update(func() { l.fs.err = errors.New("lost") })
		for _, ticket := range l.tickets[2:] {
			<-ticket.Done()
			wantErr(t, ticket.Err(), ErrOffline)
		}
		l.expect(2)
	})
}

// TestSyncsAwaitStartedPass requests syncs that find nothing left to write, while the commit is still outstanding.
func TestSyncsAwaitStartedPass(t *testing.T) {
	withSteppedLog(t, func(t *testing.T, l *steppedLog) {
		l.add(1)
		results := make(chan error, 2)
		go func() { results <- l.sync() }()
		go func() { results <- l.store.flusher.flush([]*Log{l.Log}) }()
		end := l.fs.beginCommit()
		if len(results) > 0 {
			t.Error("a sync returned before the commit")
		}
		end()
		if err := errors.Join(<-results, <-results); err != nil {
			t.Error(err)
		}
	})
}

package seglog

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/iolock"
	"ottla/internal/base/metrics"
	"ottla/internal/storage/journal"
)

// deletedSuffix ends the names of directories whose log is gone and whose files wait to be unlinked, as in Kafka.
const deletedSuffix = "-delete"

// stoppedRound is what an append joins that comes after the last pass.
var stoppedRound = func() *round {
	r := &round{done: closedChan, err: fmt.Errorf("%w: store", ErrClosed)}
	return r
}()

// Store is one data directory: its logs, the committer that makes them durable, the open files that they share, and
// the janitor that unlinks what is gone.
type Store struct {
	fs           storeFS
	dir          string
	freeBytesMin int64
	metrics      *metrics.Log
	logger       *slog.Logger
	files        *fileCache
	spans        atomic.Int32 // how many are not released yet
	ordered      bool         // see disk.Ordered
	committer    *committer
	publisher    *publisher // nil if each pass waits for its own sync
	journal      *journal.Log
	flusher      *flusher
	janitor      *janitor
	deletedDirs  deletedDirs
	damages      damages
	eraser       eraser

	wake    chan struct{} // one pending wake-up of the committer
	ending  chan struct{} // closed by StopRetrying
	stop    chan struct{}
	stopped chan struct{} // the committer has ended

	syncMu   iolock.Mutex // see Log
	lossesMu iolock.Mutex // held while the list of losses is updated; no other lock is taken with it

	isOffline atomic.Bool
	closed    atomic.Bool    // set under mu
	opening   sync.WaitGroup // recoveries under way; added to under mu while not closed
	full      fullness
	stalled   atomic.Pointer[error] // why the last pass was put off; nil: it was not
	endWaits  sync.Once
	filesFew  atomic.Bool // files are made at once
	naming    nameSync
	memory    memoryAccount
	written   atomic.Int64 // bytes since the last look at the free space

	// The constants of these names, or less in a test.
	unwrittenTailMax int
	writeAgainWait   time.Duration
	passFilesMax     int

	mu struct {
		sync.Mutex
		offline    error
		round      *round
		queue      []*Log // logs that joined the round
		hurry      bool   // somebody waits for the round
		due        time.Time
		waiting    []*Log // page-cache logs with unsynced data
		waitingDue time.Time
		putOff     chan struct{} // closed by the next pass that is put off; nil: nobody waits for that
		stopped    bool
		logs       map[string]*Log
	}
}

// OpenStore opens a data directory and starts its committer. The caller has locked the directory.
func OpenStore(o Options) (*Store, error) {
	if err := makeDir(o.FS, o.Dir); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrIO, err)
	}
	s := &Store{
		dir: o.Dir, metrics: o.Metrics, logger: o.Logger,
		freeBytesMin: cmp.Or(o.FreeBytesMin, FreeBytesMinDefault),
		wake:         make(chan struct{}, 1), ending: make(chan struct{}), stop: make(chan struct{}), stopped: make(chan struct{}),
	}
	if s.metrics == nil {
		s.metrics = metrics.New().Log
	}
	if s.logger == nil {
		s.logger = slog.New(slog.DiscardHandler)
	}
	s.files = &fileCache{max: cmp.Or(o.OpenFilesMax, OpenFilesMaxDefault), onCount: func(n int) { s.metrics.OpenFiles.Set(float64(n)) }}
	s.fs, s.ordered = storeFS{o.FS, s}, disk.IsOrdered(o.FS)
	s.unwrittenTailMax = cmp.Or(o.unwrittenTailMax, unwrittenTailMax)
	s.writeAgainWait = cmp.Or(o.writeAgainWait, writeAgainWait)
	s.passFilesMax = cmp.Or(o.PassFilesMax, passFilesMax)
	s.mu.round = newRound(s)
	s.mu.logs = map[string]*Log{}
	s.full.init()
	s.refreshFree()
	s.recallLosses()
	if err := s.replay(o.TopicID); err != nil {
		return nil, err
	}
	s.flusher = newFlusher(s)
	s.journal = journal.New(journal.Options{FS: s.fs, Dir: s.dir, FileBytes: o.JournalBytes, SpaceFor: s.spaceFor, Full: s.flusher.journalFull, Metrics: s.metrics, Logger: s.logger})
	s.committer = &committer{s: s}
	if starter, can := o.FS.(disk.SyncStarter); can && s.InOrder() {
		s.publisher = newPublisher(s, starter)
	}
	s.janitor = newJanitor(s)
	s.eraser.period = o.EraseDeadline / eraseRoundsPerDeadline
	s.deletedDirs.s, s.deletedDirs.changed.L = s, &s.deletedDirs.mu
	if err := s.janitor.adoptDeleted(); err != nil {
		return nil, err
	}
	go s.committer.run()
	go s.flusher.run()
	go s.janitor.run()
	return s, nil
}

// InOrder reports whether an append never becomes durable before an earlier one, even to another log. The journal rules
// that out, because it lets small batches wait in memory.
func (s *Store) InOrder() bool { return s.ordered && !s.journal.Enabled() }

// makeDir makes the data directory, and the names in it durable: the process that made them may have been killed before it
// could.
func makeDir(fsys disk.FS, dir string) error {
	if err := disk.MakeDir(fsys, dir); err != nil {
		return err
	}
	if err := fsys.SyncDir(dir); err != nil {
		return err
	}
	return fsys.KeepForSyncFS(dir) // while there are handles: see storeFS.SyncDir
}

// Close ends recoveries that are under way, closes every log that is still open, makes a final pass and stops. After an error the stop is not clean.
func (s *Store) Close() error {
	s.mu.Lock()
	again := s.closed.Swap(true)
	s.mu.Unlock()
	if again {
		return nil
	}
	s.StopRetrying()
	s.opening.Wait()
	logs := s.openLogs()
	for _, l := range logs {
		l.RequestSync() // all of them in one or two passes, not in one each
	}
	_ = s.flusher.flush(logs) // likewise; what is left is that of their own Close, and so are errors
	var first error
	failed := 0
	for _, l := range logs {
		if err := l.Close(); err != nil {
			first = cmp.Or(first, err)
			failed++
		}
	}
	if failed > 0 {
		first = fmt.Errorf("failed to close %d of %d partitions; first error: %w", failed, len(logs), first)
	}
	close(s.stop)
	<-s.stopped
	if s.ordered {
		s.reportUnconfirmed(logs)
	}
	s.janitor.close()
	close(s.flusher.wake)
	<-s.flusher.done
	// The index files of closed logs, the names of those that were removed, and what is durable by the journal alone.
	err := s.syncFS()
	if cerr := s.journal.Close(err == nil); err == nil && cerr != nil {
		err = fmt.Errorf("%w: close the journal: %w", ErrIO, cerr)
	} else if failed > 0 && errors.Is(err, ErrOffline) {
		err = nil // it says the same
	}
	return errors.Join(first, err)
}

func (s *Store) openLogs() []*Log {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]*Log, 0, len(s.mu.logs))
	for _, l := range s.mu.logs {
		if l.published.Load() {
			out = append(out, l)
		}
	}
	return out
}

// Writable returns nil if records may be appended, and else why not.
func (s *Store) Writable() error { return s.WritableFor(ClaimNone) }

// WritableFor is like Writable, for appends that may use a part of the reserve.
func (s *Store) WritableFor(c Claim) error {
	stalled := s.stalled.Load()
	needed := c.FreeBytesMin(s.freeBytesMin)
	switch {
	case s.isOffline.Load():
		return s.Offline()
	case s.closed.Load():
		return fmt.Errorf("%w: store", ErrClosed)
	case s.full.free.Load() < needed:
		return fmt.Errorf("%w: less than %d bytes free in %s", ErrDiskFull, needed, s.dir)
	case stalled != nil:
		return *stalled
	}
	return nil
}

// join puts the log into the queue of the open round. Without hurry the pass starts after delay at the latest; a delay
// below zero waits for somebody else.
func (s *Store) join(l *Log, hurry bool, delay time.Duration) *round {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.mu.round
	if s.mu.stopped {
		return r
	}
	if !l.queued {
		l.queued = true
		s.mu.queue = append(s.mu.queue, l)
	}
	switch {
	case hurry:
		s.hurryLocked()
	case delay >= 0:
		s.dueLocked(&s.mu.due, time.Now().Add(delay))
	}
	return r
}

// hurry starts a pass at once if the log waits for one.
func (s *Store) hurry(l *Log) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l.queued {
		s.hurryLocked()
	}
}

func (s *Store) hurryLocked() {
	if !s.mu.hurry {
		s.mu.hurry = true
		s.signal()
	}
}

// dueLocked moves a deadline forward and has the committer set its timer anew.
func (s *Store) dueLocked(due *time.Time, at time.Time) {
	if due.IsZero() || at.Before(*due) {
		*due = at
		s.signal()
	}
}

// waitUntil keeps a page-cache log in mind until its unsynced data is due.
func (s *Store) waitUntil(l *Log, due time.Time) {
	if due.IsZero() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !l.waiting {
		l.waiting = true
		s.mu.waiting = append(s.mu.waiting, l)
	}
	s.dueLocked(&s.mu.waitingDue, due)
}

func (s *Store) signal() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// nextDue is when the committer has to look again if nobody hurries.
func (s *Store) nextDue() (due time.Time, armed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	due = s.mu.due
	if due.IsZero() || !s.mu.waitingDue.IsZero() && s.mu.waitingDue.Before(due) {
		due = s.mu.waitingDue
	}
	return due, !due.IsZero()
}

func (s *Store) passDue(now time.Time, stop bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	over := func(t time.Time) bool { return !t.IsZero() && !t.After(now) }
	return stop || s.mu.hurry || over(s.mu.due) || over(s.mu.waitingDue) || s.mu.offline != nil && len(s.mu.queue) > 0
}

// DeleteLog removes a log: its name is gone durably on return, its files are unlinked in the background. l may be nil if
// the log is not open. A log that does not exist is no error. Readers under way finish, or get ErrClosed. After an error l can do nothing but
// be deleted again.
func (s *Store) DeleteLog(name string, l *Log) error {
	if err := s.Offline(); err != nil {
		return err
	}
	s.deletedDirs.awaitSlot()
	if l != nil {
		unlock := l.markDeleted()
		defer unlock()
	}
	// From here on the names of its files may become those of others. What the journal has of it is told by its topic id.
	gone, err := s.renameDeleted(name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		if l != nil {
			l.deleted.Store(false) // its files are where they were
		}
		return fmt.Errorf("%w: delete %s: %w", ErrIO, name, err)
	}
	if l != nil {
		s.forget(l)
		s.flusher.forget(l)
		if err == nil { // else an earlier try has counted it
			l.countDeleted()
		}
		l.mu.Lock()
		l.mu.tail = nil
		segments := append([]*segment(nil), l.mu.segments...)
		l.mu.Unlock()
		for _, seg := range segments {
			seg.forgetUnwritten()
			s.files.closeFile(seg)
		}
	}
	if err == nil {
		s.deletedDirs.add(gone, unlinksMax)
	}
	if err := s.syncNames(); err != nil {
		return fmt.Errorf("%w: delete %s: %w", ErrIO, name, err)
	}
	return nil
}

// Discard frees the name of a log that was never opened, and removes its files in the background. Unlike DeleteLog, it
// never waits, so a crash may undo it. Discarded logs are removed one at a time, to leave the disk to the others.
func (s *Store) Discard(name string) error {
	gone, err := s.renameDeleted(name)
	if err != nil {
		return fmt.Errorf("%w: discard %s: %w", ErrIO, name, err)
	}
	s.deletedDirs.add(gone, 1)
	return nil
}

// renameDeleted gives a log's directory a name that isDeletedDir recognizes, and returns the new path.
func (s *Store) renameDeleted(name string) (string, error) {
	var unique [16]byte
	_, _ = rand.Read(unique[:]) // never fails
	suffix := "." + hex.EncodeToString(unique[:]) + deletedSuffix
	gone := filepath.Join(s.dir, name[:min(len(name), 255-len(suffix))]+suffix)
	return gone, s.fs.Rename(filepath.Join(s.dir, name), gone)
}

// markDeleted keeps everybody who writes to the log's directory by name away: from then on the name may become a new
// log's. Who holds one of the locks has finished; a flush that had begun is waited for.
func (l *Log) markDeleted() (unlock func()) {
	l.endCleaning()
	l.trimMu.Lock()
	l.appendMu.Lock()
	l.rebuildMu.Lock()
	l.closed.Store(true)
	l.store.flusher.mu.Lock()
	l.deleted.Store(true)
	l.store.flusher.mu.Unlock()
	return func() {
		l.rebuildMu.Unlock()
		l.appendMu.Unlock()
		l.trimMu.Unlock()
	}
}

// replaced says that a log was closed, and opened again as another one.
func (s *Store) replaced(l *Log) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.mu.logs[l.name]
	return now != nil && now != l
}

// forget takes a closed log out of the store's list.
func (s *Store) forget(l *Log) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.logs[l.name] == l {
		delete(s.mu.logs, l.name)
	}
}

// isDeletedDir says whether a name in the data directory is a deleted log's.
func isDeletedDir(name string) bool {
	stem, ok := strings.CutSuffix(name, deletedSuffix)
	if !ok {
		return false
	}
	i := strings.LastIndexByte(stem, '.')
	return i > 0 && len(stem)-i-1 == 32 && strings.Trim(stem[i+1:], "0123456789abcdef") == ""
}

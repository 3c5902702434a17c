package seglog

import (
	"errors"
	"fmt"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/storage/journal"
	"ottla/internal/storage/logfile"
)

const (
	// recordBytesMax is the size of the largest record of few segments. A pass with more is flushed: then it is its bytes that cost, and those
	// are written once there.
	recordBytesMax = 256 << 10
	// newFileWorth is that of a pass that has made files: those cost more to sync than their bytes.
	newFileWorth = 512 << 10
	// fileWorth is how many bytes a record may have for each of its segments, where that is more: the fsync of a file that has grown costs as
	// much as they do in place. 64 files of 16 KiB took 5 to 8 ms with syncfs, 2 in a record.
	fileWorth = 128 << 10
	// manyFilesBytesMax is the size of the largest record of many segments. The buffer for it stays.
	manyFilesBytesMax = 4 << 20
)

// committer makes what was appended durable, for all logs of a data directory, and tells who waits.
//
// Its job in one sentence: whoever appended before a pass began is, when it ends, told that his batch is durable, and
// everybody who arrives meanwhile shares the next pass.
//
// Invariants:
//
//  1. A round is open (appends join it) or taken by exactly one pass; passes run one after the other, in one goroutine.
//  2. An append joins a round after its bytes were written, or kept, and its log's end moved, in that order. A pass takes the round
//     first and looks at the logs' ends second. So whatever joined the round is covered by the ends that it sees.
//  3. A pass publishes, per log, only the end that it saw before it made anything durable. What came meanwhile may be
//     durable or not; it belongs to a later round.
//  4. Offsets are published before the round is closed: who was told "done" finds his batch readable.
//  5. A failed fsync of a partition's files is never retried, whatever its error: the kernel has marked the pages clean, and a second fsync would
//     succeed without having written them. The round fails, the store is offline, and all later rounds fail. What could not
//     be written for want of space, or of a handle, is in memory still: that pass is put off (retry.go).
//
// Outline:
//
//	wait until somebody is in a hurry, or the oldest lazy append is due
//	under Store.mu: take the round and the queue of logs; open a new round
//	for each log, under its mu: note the end, and what was appended since the last pass
//	little: a record in the journal; much, or what a record cannot carry: a flush (flusher.go)
//	for each log, under its mu: move durable (and committed); then call its Listener
//	close the round
//
// On a cluster's volume, a pass only starts its sync, and leaves the last two steps to the publisher (publisher.go).
//
// The lock order is Log.mu before Store.mu (an append joins under its log's lock); the pass holds neither while it
// syncs.
//
// Rejected: one fsync per log by the appender that comes first (a leader per log). It needs no queue, but busy partitions
// could not share a record of the journal or a syncfs.
// Also rejected: waiting a little for company before a pass. The pass that runs is that wait. A request for many logs is
// another matter: its appends join without urgency and the last one hurries, so that one pass covers the request.
// An append that is known not to be urgent may wait, and delays no other (AppendOptions.Linger).
type committer struct {
	s     *Store
	logs  []*Log // of this pass; reused
	spare []*Log // the other half of the double buffer
	// waiting are the rounds of passes that were put off: see retry.go.
	waiting []*round
	plan    plan
	key     []byte
}

// plan is what one pass does. It is reused by the next.
type plan struct {
	targets []target
	dirty   []*Log // of the targets, those that have something to be made durable
	pieces  []piece
	flush   bool // a record cannot carry it
}

// target is what a pass will publish of one log.
type target struct {
	log  *Log
	end  Position
	sync bool // false: only tell the listener what is committed
}

// piece is what was appended to a segment since the last pass.
type piece struct {
	*segment
	from, to int64
}

// run makes passes until the store stops.
func (c *committer) run() {
	defer close(c.s.stopped)
	if p := c.s.publisher; p != nil {
		go p.run()
		defer p.close()
	}
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		stop := false
		if due, armed := c.s.nextDue(); armed {
			timer.Reset(time.Until(due))
		}
		select {
		case <-c.s.wake:
		case <-timer.C:
		case <-c.s.stop:
			stop = true
		}
		if c.s.passDue(time.Now(), stop) {
			c.pass(time.Now(), stop)
		}
		if stop {
			return
		}
	}
}

func (c *committer) pass(now time.Time, last bool) {
	r := c.take(now, last)
	err := c.s.Offline()
	if err == nil {
		c.prepare(now, last)
		switch err = c.makeDurable(); {
		case isRetriable(err) && !last && !c.s.retriesStopped():
			c.deferPass(r, err)
			r = nil
		case err != nil:
			err = c.s.fail(err)
		case c.s.publisher != nil:
			c.handOver(r)
			r = nil
		default:
			for _, t := range c.plan.targets {
				t.log.publish(t)
			}
		}
		c.plan.reset()
	}
	if c.s.publisher == nil {
		c.s.countPass(len(c.logs))
	}
	c.s.refreshFreeIfDue()
	clear(c.logs)
	c.spare = c.logs[:0]
	if r != nil {
		c.end(r, err)
	}
}

func (s *Store) countPass(logs int) {
	s.metrics.Passes.Inc()
	s.metrics.DirtyLogs.Observe(float64(logs))
}

// take takes the open round and the queue, and opens a new round. The last pass leaves a round that is over.
func (c *committer) take(now time.Time, last bool) *round {
	s := c.s
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.mu.round
	if last {
		s.mu.round = stoppedRound
		s.mu.stopped = true
	} else {
		s.mu.round = newRound(s)
	}
	c.logs, s.mu.queue = s.mu.queue, c.spare
	s.mu.hurry, s.mu.due = false, time.Time{}
	if last || !s.mu.waitingDue.IsZero() && !s.mu.waitingDue.After(now) {
		// Page-cache logs whose flush.ms is over, and, in case, others: prepare finds out which.
		for _, l := range s.mu.waiting {
			l.waiting = false
			if !l.queued {
				c.logs = append(c.logs, l)
			}
		}
		clear(s.mu.waiting)
		s.mu.waiting, s.mu.waitingDue = s.mu.waiting[:0], time.Time{}
	}
	for _, l := range c.logs {
		l.queued = false
	}
	return r
}

// prepare notes what each log has, and what of it must be made durable.
func (c *committer) prepare(now time.Time, last bool) {
	p := &c.plan
	for _, l := range c.logs {
		if l.deleted.Load() {
			continue
		}
		l.mu.Lock()
		t := target{log: l, end: l.endLocked(), sync: last || l.syncDueLocked(now)}
		due := l.mu.due
		if t.sync {
			l.mu.syncAsked, l.mu.unsynced, l.mu.due = false, 0, time.Time{}
			if t.end.Offset > l.mu.durable.Offset {
				p.dirty = append(p.dirty, l)
				p.addLocked(l)
			}
		}
		l.mu.Unlock()
		p.targets = append(p.targets, t)
		if !t.sync {
			c.s.waitUntil(l, due)
		}
	}
}

// addLocked takes references of the segments with something that is not durable. What was written long ago, as by a page-cache log, is not
// read back for a record: a failed write-back of it would not be noticed.
func (p *plan) addLocked(l *Log) {
	cfg, durable := l.config(), l.mu.durable
	p.flush = p.flush || l.store.publisher != nil // there is no journal then
	p.flush = p.flush || cfg.pageCache() || cfg.lazyDelay() > lazyCommitMax || l.mu.committed.Offset > durable.Offset || l.indexDueLocked()
	for i := len(l.mu.segments) - 1; i >= 0 && l.mu.segments[i].base >= durable.SegmentBase && !p.flush; i-- {
		s := l.mu.segments[i]
		one := piece{segment: s, to: s.size}
		if s.base == durable.SegmentBase {
			one.from = durable.Position
		}
		if one.to > one.from {
			s.acquireLocked()
			p.pieces = append(p.pieces, one)
		}
	}
}

func (l *Log) endLocked() Position {
	s := l.activeLocked()
	return Position{Offset: l.end.Load(), SegmentBase: s.base, Position: s.size}
}

// syncDueLocked says whether this pass has to sync the log, and if not yet, notes when.
func (l *Log) syncDueLocked(now time.Time) bool {
	cfg := l.config()
	// What was appended under other settings is not committed before it is durable, whatever they are by now.
	uncommitted := l.mu.committed.Offset < l.end.Load()
	if !cfg.pageCache() || uncommitted || l.mu.syncAsked || l.mu.unsynced >= cfg.FlushMessages {
		return true
	}
	if !l.mu.due.IsZero() {
		return !l.mu.due.After(now)
	}
	if delay := cfg.lazyDelay(); delay >= 0 && l.mu.unsynced > 0 {
		l.mu.due = now.Add(delay)
	}
	return false
}

// makeDurable makes the plan durable, or with a publisher, starts to. Its error is final, unless it is a
// retriableWriteError.
func (c *committer) makeDurable() error {
	p := &c.plan
	if len(p.dirty) == 0 {
		return nil
	}
	if c.s.publisher != nil {
		return c.s.flusher.start(p.dirty)
	}
	start := time.Now()
	defer func() { c.s.metrics.FsyncSeconds.Observe(time.Since(start).Seconds()) }()
	if !p.flush {
		if durable, err := c.appendToJournal(); durable || err != nil {
			return err
		}
	}
	p.release() // the flush may need the handles
	return c.s.flusher.flush(p.dirty)
}

// appendToJournal puts the pieces into a record of the journal, unless a flush costs less or the journal refuses it.
func (c *committer) appendToJournal() (durable bool, err error) {
	p := &c.plan
	size, most := int64(0), max(recordBytesMax, min(int64(len(p.pieces))*fileWorth, manyFilesBytesMax))
	for _, one := range p.pieces {
		size += journal.EntryBytes(logfile.PieceKeyBytes+int64(len(one.log.name)), one.to-one.from)
		if one.synced.Load() == 0 {
			most = max(most, newFileWorth)
		}
	}
	if size > most {
		return false, nil
	}
	if !c.s.eraser.journal.TryLock() {
		return false, nil // it is being wiped
	}
	defer c.s.eraser.journal.Unlock()
	r, err := c.s.journal.Begin(size)
	if errors.Is(err, journal.ErrRejected) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	for _, one := range p.pieces {
		says := logfile.Piece{Log: one.log.name, TopicID: one.log.topicID, Base: one.base, Position: one.from, Create: one.synced.Load() == 0}
		c.key = says.AppendKey(c.key[:0])
		if _, err := one.ReadAt(r.Add(c.key, int(one.to-one.from)), one.from); err != nil || one.closedDirty.Load() && one.from < one.inFile.Load() {
			return false, nil // the flush finds out why it cannot be read
		}
	}
	for _, l := range p.dirty {
		c.s.flusher.markPending(l, l.wantsFiles())
	}
	if err = c.s.journal.Append(r); errors.Is(err, journal.ErrRejected) {
		return false, nil
	}
	return err == nil, err
}

// wantsFiles says that a record is to be made superfluous soon that says more than bytes.
func (l *Log) wantsFiles() bool {
	l.mu.Lock()
	texts, active := l.mu.epochDirty || l.mu.metaDirty, l.activeLocked()
	l.mu.Unlock()
	return texts || l.newNames.Load() || !active.hasFile()
}

func (p *plan) release() {
	for _, one := range p.pieces {
		one.segment.release()
	}
	clear(p.pieces)
	p.pieces = p.pieces[:0]
}

func (p *plan) reset() {
	p.release()
	clear(p.targets)
	clear(p.dirty)
	*p = plan{targets: p.targets[:0], dirty: p.dirty[:0], pieces: p.pieces}
}

// syncFS is told of a failed write-back once, whoever asks: so one asks at a time, and with the one that is told the store
// is offline before the next asks.
func (s *Store) syncFS() error {
	if !s.ordered { // There, all callers get the error, and one that queued here could miss the commit of its changes.
		s.syncMu.Lock()
		defer s.syncMu.Unlock()
	}
	if err := s.Offline(); err != nil {
		return err
	}
	s.metrics.Fsyncs.Inc()
	if err := s.fs.SyncFS(s.dir); err != nil {
		return s.fail(fmt.Errorf("syncfs %s: %w", s.dir, err))
	}
	return s.Offline()
}

func (l *Log) publish(t target) {
	l.mu.Lock()
	moved := t.sync && t.end.Offset > l.mu.durable.Offset
	if moved {
		l.mu.durable = t.end
		l.durable.Store(t.end.Offset)
	}
	if moved && t.end.Offset > l.mu.committed.Offset {
		l.mu.committed = t.end
		l.committed.Store(t.end.Offset)
	}
	if l.mu.committed.Offset == l.end.Load() {
		l.mu.lastRound = nil
	}
	committed := l.mu.committed.Offset
	l.mu.Unlock()
	if l.listener != nil {
		l.listener.Committed(committed)
		if moved {
			l.listener.Durable(t.end)
		}
	}
}

// SetOffline takes the data directory offline until the process is restarted: nothing is written or committed any more.
func (s *Store) SetOffline(err error) { _ = s.fail(err) }

// fail is SetOffline, and returns what Offline returns from now on. That is the reason of the first call, and never nil: no failure can be taken
// for a success.
func (s *Store) fail(err error) error {
	if err == nil {
		err = errors.New("no reason given")
	}
	s.mu.Lock()
	first := s.mu.offline == nil
	if first {
		s.mu.offline = fmt.Errorf("%w: %w", ErrOffline, err)
	}
	s.isOffline.Store(true)
	reason := s.mu.offline
	s.mu.Unlock()
	if first {
		s.metrics.Offline.Set(1)
		if s.retriesStopped() && disk.NoSpaceLeft(err) {
			s.logger.Warn("disk full during shutdown; the next startup recovers acknowledged records", "dir", s.dir)
		} else {
			if !s.ordered { // else the owner of the directory says what becomes of it
				s.logger.Error("data directory is offline until restart", "dir", s.dir, "error", err)
			}
		}
		s.signal()
	}
	return reason
}

// Offline returns why the data directory is offline, or nil.
func (s *Store) Offline() error {
	if !s.isOffline.Load() {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.offline
}

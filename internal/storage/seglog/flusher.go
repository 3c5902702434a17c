package seglog

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"ottla/internal/base/disk"
	"ottla/internal/storage/logfile"
)

// flusher makes appended data durable in the partitions' own files. It writes the bytes that are buffered in memory,
// the leader epochs and the topic id, creates the necessary files and directories, and syncs them. The committer calls
// it when a group of appends is too large for the journal. In the background, it flushes logs whose files do not exist
// yet. When a journal file is full, it flushes all logs that have data in the journal, and then releases that file.
//
// A flush derives its work from the state of the logs: how much of each segment is appended, written and synced, and
// whether there are new directory entries. So a flush that runs out of disk space or file descriptors before its first
// fsync can simply be retried.
//
// One flush runs at a time, so a large pass may wait for a background flush. A failed write-back of journaled data is
// noticed only by the flush. The data directory then goes offline, and the journal still has the records.
type flusher struct {
	store *Store
	mu    channelMutex // mu is held for the duration of a flush. See Log for the lock order.
	work  flushWork    // work is the state of the current flush. It is guarded by mu.
	wake  chan struct{}
	done  chan struct{}
	// stuck is set while a failed background flush awaits its retry. During that time, appends bypass the memory
	// buffer, so that their callers get the write error directly.
	stuck atomic.Bool
	// mark identifies the sync that the latest flush has started, if the store has a publisher. Once that sync is
	// complete, all flushes so far are durable. A flush updates the logs without waiting for it. That is safe, because
	// later changes cannot become durable before earlier ones.
	mark atomic.Int64
	// pending tracks the logs that have data in the journal that their own files may lack.
	pending struct {
		sync.Mutex
		logs map[*Log]struct{}
		soon map[*Log]struct{} // the pending logs whose new files should be written promptly
		full bool              // a journal file is full, and can be reused only after a flush
	}
}

// flushWork is the state of one flush. The next flush reuses its memory.
type flushWork struct {
	mode     syncMode
	syncing  sync.WaitGroup // the fsyncs that run on other goroutines
	results  []error        // one per fsync
	logs     []flushedLog
	segments []flushedSegment
	indexes  []string // paths of the index files to sync
	dirs     int64    // number of log directories created so far, sampled after this flush's writes
}

type flushedLog struct {
	*Log
	active       int64 // base offset of the last segment; earlier segments are complete
	indexSynced  int   // number of entries in the active offset index, or -1 if this flush does not sync it
	names        bool  // the log's directory has unsynced entries
	epochs, meta bool  // whether to write leader-epoch-checkpoint and partition.metadata
	version      int   // snapshot of Log.mu.textVersion, to detect epoch changes during the flush
}

type flushedSegment struct {
	*segment
	to int64 // file size after the write
}

// channelMutex is a mutex that may be held across I/O. Tests simulate slow disks by sleeping on the fake clock of
// testing/synctest. That clock advances while a goroutine waits for a channel, but not while one waits for a
// sync.Mutex.
type channelMutex chan struct{}

func (m channelMutex) Lock()   { m <- struct{}{} }
func (m channelMutex) Unlock() { <-m }

func newFlusher(s *Store) *flusher {
	return &flusher{store: s, mu: make(channelMutex, 1), wake: make(chan struct{}, 1), done: make(chan struct{})}
}

// run flushes in the background until the store stops.
func (y *flusher) run() {
	defer close(y.done)
	for range y.wake {
		y.spreadWriteback()
		y.flushPending()
	}
}

func (y *flusher) signal() {
	select {
	case y.wake <- struct{}{}:
	default:
	}
}

// journalFull is called by the journal when it needs a file to be released. It wakes the flusher.
func (y *flusher) journalFull() {
	y.pending.Lock()
	y.pending.full = true
	y.pending.Unlock()
	y.signal()
}

// markPending records that data of l is about to be written to the journal. If soon is true, the log is flushed
// promptly, because it has new files or changed metadata files.
func (y *flusher) markPending(l *Log, soon bool) {
	y.pending.Lock()
	defer y.pending.Unlock()
	if y.pending.logs == nil {
		y.pending.logs = map[*Log]struct{}{}
	}
	y.pending.logs[l] = struct{}{}
	if soon {
		if y.pending.soon == nil {
			y.pending.soon = map[*Log]struct{}{}
		}
		y.pending.soon[l] = struct{}{}
	}
}

// forget removes a deleted log from the pending sets.
func (y *flusher) forget(l *Log) {
	y.pending.Lock()
	defer y.pending.Unlock()
	delete(y.pending.logs, l)
	delete(y.pending.soon, l)
}

// flushPending runs one background flush. If a journal file is full, it flushes all logs that have data in the journal,
// and then releases that file for reuse. Otherwise it flushes only the logs in pending.soon. A flush that runs out of
// disk space or file descriptors is retried at the janitor's next tick.
func (y *flusher) flushPending() {
	y.mu.Lock()
	defer y.mu.Unlock()
	logs, full := y.takePending()
	if y.store.isOffline.Load() {
		return
	}
	err := y.flushLocked(logs, syncMode{filesMax: backgroundFilesMax})
	if err == nil && full {
		err = y.store.journal.Release()
		if disk.NoSpaceLeft(err) { // possible on a copy-on-write file system
			err = retriableWriteError{err}
		}
	}
	if err == nil {
		y.stuck.Store(false)
		return
	}
	if !isRetriable(err) {
		y.store.SetOffline(err) // needed if Release failed; a failed flush has already done this
		return
	}
	y.restorePending(logs, full)
	y.store.metrics.BackgroundErrors.Inc()
	wasStuck := y.stuck.Swap(true)
	if !wasStuck && !disk.NoSpaceLeft(err) { // a full disk is logged in reserve.go
		y.store.logger.Warn("failed to flush the journal to the segments; will retry", "dir", y.store.dir, "error", err)
	}
}

// takePending returns the logs for a background flush, and whether a journal file is full. It resets the requests that
// this flush will serve.
func (y *flusher) takePending() (logs []*Log, full bool) {
	y.pending.Lock()
	full = y.pending.full
	taken := y.pending.soon
	y.pending.soon = nil
	if full {
		taken = y.pending.logs
		y.pending.logs = nil
		y.pending.full = false
	}
	y.pending.Unlock()
	return slices.Collect(maps.Keys(taken)), full
}

// restorePending leaves the work of a failed background flush to the next one.
func (y *flusher) restorePending(logs []*Log, full bool) {
	for _, l := range logs {
		y.markPending(l, true)
	}
	if full {
		y.pending.Lock()
		y.pending.full = true
		y.pending.Unlock()
	}
}

// flush makes all earlier appends to the logs durable in their own files. After a retriableWriteError, it may be called
// again. After any other error, the store is offline.
func (y *flusher) flush(logs []*Log) error {
	err := y.start(logs)
	if p := y.store.publisher; p != nil && err == nil {
		_, err = p.await(y.mark.Load())
	}
	return err
}

// start is like flush, but does not wait for the publisher, if the store has one. The appends are then durable only
// once the sync that y.mark identifies is complete.
func (y *flusher) start(logs []*Log) error {
	y.mu.Lock()
	defer y.mu.Unlock()
	return y.flushLocked(logs, syncMode{filesMax: y.store.passFilesMax, concurrent: true})
}

// flushJournaled is like flush, for all logs that have data in the journal.
func (y *flusher) flushJournaled() error {
	y.mu.Lock()
	defer y.mu.Unlock()
	y.pending.Lock()
	logs := slices.Collect(maps.Keys(y.pending.logs))
	y.pending.Unlock()
	return y.flushLocked(logs, syncMode{filesMax: backgroundFilesMax})
}

// flushLocked runs one flush: it collects the unsynced files of the logs, writes and syncs them, and only then records
// them as synced. An error that is not retriable takes the store offline.
func (y *flusher) flushLocked(logs []*Log, mode syncMode) error {
	if err := y.store.Offline(); err != nil {
		return err
	}
	w := &y.work
	w.mode = mode
	defer w.reset()
	for _, l := range logs {
		w.collect(l)
	}
	if len(w.logs) == 0 {
		return nil
	}
	err := y.write()
	if err == nil {
		err = y.sync()
	}
	if isRetriable(err) {
		for _, l := range w.logs {
			l.newNames.Store(true) // the failed flush may have cleared this flag without syncing the directory
		}
		return err
	}
	if err != nil {
		return y.store.fail(err)
	}
	for _, s := range w.segments {
		s.synced.Store(s.to)
	}
	for i := range w.logs {
		w.logs[i].flushed()
	}
	return nil
}

// collect adds the unsynced segments, indexes and text files of l to the flush.
func (w *flushWork) collect(l *Log) {
	if l.deleted.Load() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	f := flushedLog{Log: l, active: l.activeLocked().base, indexSynced: -1}
	filesBefore := len(w.segments) + len(w.indexes)
	for i := len(l.mu.segments) - 1; i >= 0; i-- {
		s := l.mu.segments[i]
		dirty := s.size > s.synced.Load()
		if s.size > 0 && !dirty && !s.indexUnsynced {
			break // this segment is fully synced, so all earlier ones are too
		}
		if dirty {
			w.segments = append(w.segments, flushedSegment{segment: s})
		}
		if s.indexUnsynced {
			w.indexes = append(w.indexes, s.path(logfile.TimeIndexSuffix), s.path(logfile.IndexSuffix))
		}
	}
	if l.indexDueLocked() {
		f.indexSynced = l.mu.tail.onFile[0] // the entries of the offset index
		s := l.activeLocked()
		w.indexes = append(w.indexes, s.path(logfile.TimeIndexSuffix), s.path(logfile.IndexSuffix))
	}
	hasUnsyncedFiles := len(w.segments)+len(w.indexes) > filesBefore
	if l.dirMade.Load() || hasUnsyncedFiles { // create no files for a log without data
		f.epochs = l.mu.epochDirty
		f.meta = l.mu.metaDirty
		f.version = l.mu.textVersion
	}
	if hasUnsyncedFiles || f.epochs || f.meta || l.newNames.Load() {
		w.logs = append(w.logs, f)
	}
}

// indexDueLocked reports whether the active segment's offset index must be synced. Recovery rebuilds only a limited
// number of index entries, so no more than that may be left unsynced.
func (l *Log) indexDueLocked() bool {
	t := l.mu.tail
	if t == nil {
		return false
	}
	written := t.onFile[0] // the entries of the offset index
	unsynced := written - l.mu.indexSynced
	// Up to indexPendingLimit further entries may be in memory, and they are not synced either.
	return unsynced+indexPendingLimit > indexUnsyncedMax
}

// write writes the buffered data to the segments, and the text files under temporary names. It holds a reference to
// only one segment at a time, because other goroutines may need the file descriptors.
func (y *flusher) write() error {
	w := &y.work
	for i := range w.segments {
		if err := y.writeSegment(&w.segments[i]); err != nil {
			return err
		}
	}
	for i := range w.logs {
		l := &w.logs[i]
		if y.store.ordered {
			l.flushNewIndex()
		}
		err := l.writeTexts()
		if isRetriable(err) {
			return err
		}
		if err != nil {
			l.textsFailed()
		}
	}
	for i := range w.logs {
		w.logs[i].names = w.logs[i].newNames.Swap(false)
	}
	w.dirs = y.store.naming.created.Load()
	return nil
}

func (y *flusher) writeSegment(s *flushedSegment) error {
	if !s.acquire() {
		return nil // the segment was deleted
	}
	defer s.release()
	if err := s.writeOut(); err != nil {
		return markRetriable(err)
	}
	s.to = s.inFile.Load()
	return nil
}

// texts returns the paths of the text files that must be written: the leader epochs, the topic id, or both.
func (l *flushedLog) texts() (names []string) {
	if l.epochs {
		names = append(names, l.path(logfile.EpochFileName))
	}
	if l.meta {
		names = append(names, l.path(logfile.MetadataFileName))
	}
	return names
}

// writeTexts writes the log's leader-epoch-checkpoint and partition.metadata under temporary names, if they have
// changed.
func (l *flushedLog) writeTexts() error {
	for _, name := range l.texts() {
		var data []byte
		if name == l.path(logfile.EpochFileName) {
			l.mu.Lock()
			data = logfile.EncodeEpochs(l.mu.epochs)
			l.version = l.mu.textVersion
			l.mu.Unlock()
		} else {
			data = logfile.EncodeMetadata(l.topicID)
		}
		err := l.makeDir()
		if err == nil {
			err = writeText(l.store.fs, name+logfile.TempSuffix, data)
		}
		if err != nil {
			return markRetriable(err)
		}
	}
	return nil
}

// textsFailed handles a failure to write or rename leader-epoch-checkpoint or partition.metadata, by leaving both to
// the next flush. The current flush still succeeds, because one unwritable directory must not stop all other logs, and
// OpenLog can rebuild these files from the catalog and the batches.
func (l *flushedLog) textsFailed() {
	l.epochs = false
	l.meta = false
	l.store.metrics.BackgroundErrors.Inc()
	l.store.flusher.markPending(l.Log, true)
}

func writeText(fsys disk.FS, name string, data []byte) error {
	f, err := fsys.Create(name)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, 0)
	return errors.Join(err, f.Close())
}

// sync makes the written data durable: first the contents of the files, then their directory entries.
func (y *flusher) sync() error {
	if y.store.ordered { // no sync is needed before the rename, because changes become durable in order
		if err := y.renameTexts(); err != nil {
			return err
		}
		if p := y.store.publisher; p != nil {
			y.mark.Store(p.fs.StartSync())
			return nil
		}
		return y.syncAll()
	}
	synced, err := y.syncFiles()
	if err != nil {
		return err
	}
	useSyncFS := !synced
	if useSyncFS {
		if err := y.syncAll(); err != nil {
			return err
		}
	}
	if err := y.renameTexts(); err != nil {
		return err
	}
	return y.syncNames(useSyncFS)
}

func (y *flusher) syncAll() error {
	for _, s := range y.work.segments {
		s.closedDirty.Store(false)
	}
	if err := y.store.syncFS(); err != nil {
		return err
	}
	y.store.naming.markDurable(y.work.dirs)
	return nil
}

// renameTexts renames the temporary copies of leader-epoch-checkpoint and partition.metadata to their final names.
func (y *flusher) renameTexts() error {
	for i := range y.work.logs {
		l := &y.work.logs[i]
		for _, name := range l.texts() {
			err := markRetriable(y.store.fs.Rename(name+logfile.TempSuffix, name))
			if isRetriable(err) {
				return err
			}
			if err != nil {
				l.textsFailed()
			}
		}
	}
	return nil
}

// syncNames syncs the directories of the flushed logs, and the data directory if it has new subdirectories. Pass true
// if this flush has already called syncfs. A log's directory then needs a sync only if a file was renamed in it
// afterwards.
func (y *flusher) syncNames(afterSyncFS bool) error {
	var dirs []*Log
	for _, l := range y.work.logs {
		renamed := l.epochs || l.meta
		if renamed || (l.names && !afterSyncFS) {
			dirs = append(dirs, l.Log)
		}
	}
	if len(dirs) > y.work.mode.filesMax {
		return y.store.syncFS()
	}
	if err := y.syncDirs(dirs); err != nil {
		return err
	}
	return y.store.syncNewDirs()
}

// flushed updates the log's state after a successful flush.
func (f *flushedLog) flushed() {
	f.mu.Lock()
	for _, s := range f.mu.segments {
		if s.base < f.active {
			s.indexUnsynced = false
		}
	}
	// Ignore f.indexSynced if the log rolled during the flush, because it then refers to an earlier segment's index.
	if f.indexSynced >= 0 && f.activeLocked().base == f.active {
		f.mu.indexSynced = f.indexSynced
	}
	if f.mu.textVersion == f.version {
		if f.epochs {
			f.mu.epochDirty = false
		}
		if f.meta {
			f.mu.metaDirty = false
		}
	}
	rolled := f.active > f.mu.pointNoted
	if rolled {
		f.mu.pointNoted = f.active
	}
	f.mu.Unlock()
	if rolled {
		f.store.noteRecoveryPoint(f.Log, f.active)
	}
}

func (w *flushWork) reset() {
	clear(w.logs)
	clear(w.segments)
	clear(w.indexes)
	w.logs = w.logs[:0]
	w.segments = w.segments[:0]
	w.indexes = w.indexes[:0]
}

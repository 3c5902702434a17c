package seglog

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/storage/logfile"
)

// OpenLog opens a log and recovers it. A directory that does not exist is made with the log's first file, and partition.metadata
// where it is missing: the caller's catalog says that the log exists. Before the first offset is published as durable both are
// durable, or the next start makes them from the journal and the catalog.
func (s *Store) OpenLog(o OpenOptions) (*Log, error) {
	if err := s.Offline(); err != nil {
		return nil, err
	}
	l := &Log{
		store: s, name: o.Name, dir: filepath.Join(s.dir, o.Name), topicID: o.TopicID,
		listener: o.Listener, beforeTrim: o.BeforeTrim, abortedTxns: o.AbortedTxns, activeSince: time.Now().UnixMilli(),
	}
	l.cfg.Store(o.Config)
	l.SetEpochs(o.LeaderEpoch, o.EpochBase)
	if err := s.register(l); err != nil {
		return nil, err
	}
	// Held until everything is known: the janitor and Close find the log in the store's list already.
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	defer s.opening.Done()
	r := &recovery{l: l, o: o}
	if err := l.guard("open", 0, r.run); err != nil {
		l.closed.Store(true)
		s.forget(l)
		for _, seg := range l.mu.segments {
			s.files.closeFile(seg)
		}
		return nil, fmt.Errorf("open %s: %w", o.Name, err)
	}
	if s.ordered {
		// Each read may be a request to a store. Logs are opened in parallel, but one Produce request appends to them in
		// turn. After a failure, the first use tries again and reports it.
		_, _ = l.loadTailLocked()
	}
	return l, nil
}

// register takes the name. What is registered and not published belongs to its recovery alone; Close waits for that.
func (s *Store) register(l *Log) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed.Load() {
		return fmt.Errorf("%w: store", ErrClosed)
	}
	if s.mu.logs[l.name] != nil {
		return fmt.Errorf("%w: %s is already open", ErrClosed, l.name)
	}
	s.mu.logs[l.name] = l
	s.opening.Add(1)
	return nil
}

// interrupted ends a recovery whose store is being closed: the next start finds the log as after a crash.
func (r *recovery) interrupted() error {
	if r.l.store.closed.Load() {
		return fmt.Errorf("%w: recovery of %s interrupted by shutdown", ErrClosed, r.l.name)
	}
	return nil
}

// recovery finds out what a log holds. Nothing of it is published before run returns.
//
//	       start          trust                 end
//	---------|--------------|---------------------|....torn....
//	 trimmed    durable        after an unclean     cut
//	            (trusted)      stop: checked,
//	                           rewritten, fsynced
//
// trust is the later of the caller's checkpoint and the recovery point. In the trusted part nothing is ever cut: what
// is damaged there was acknowledged once, and is for the operator to judge.
//
// An ordered file system has no torn writes, and all that a new owner finds there is committed. Recovery then truncates,
// rewrites and syncs nothing. It reads the batches after the checkpoint once, and fails if one of them is damaged.
type recovery struct {
	l     *Log
	o     OpenOptions
	start int64    // log start
	trust Position // meaning: segment SegmentBase is durable up to Position, which is Offset
	end   int64
	// fileStart is the log start by the file; startLost says that the file is damaged.
	fileStart int64
	startLost bool
	dirty     bool // names changed: the directory must be synced
	fresh     bool // there is no directory, and nothing is known of the log
}

func (r *recovery) run() error {
	l := r.l
	if err := r.directory(); err != nil {
		return err
	}
	if r.fresh {
		r.addEmpty(0)
		return r.publish()
	}
	names, err := r.names()
	if err != nil {
		return err
	}
	if err := r.startAndTrust(); err != nil {
		return err
	}
	if err := r.segments(names); err != nil {
		return err
	}
	epochsKnown, err := r.epochs()
	if err != nil {
		return err
	}
	if r.mayBeTorn() {
		if err := r.repairTail(); err != nil {
			return err
		}
	}
	r.noticeMissingHead()
	if err := r.replay(epochsKnown); err != nil {
		return err
	}
	r.updateEpochs(epochsKnown)
	if r.dirty {
		if err := r.l.store.lazyFS().SyncDir(l.dir); err != nil {
			return r.fsyncFailed(err)
		}
	}
	if err := r.keepNames(); err != nil {
		return err
	}
	if err := r.interrupted(); err != nil {
		return err
	}
	return r.publish()
}

// mayBeTorn reports whether the last run may have left incomplete writes, or lost a write but kept a later one.
func (r *recovery) mayBeTorn() bool { return r.o.Unclean && !r.l.store.ordered }

// moveRecoveryPoint records that everything before base is durable.
func (r *recovery) moveRecoveryPoint(base int64) error {
	return r.l.writeStart(logfile.StartFile{Start: r.l.startFile, Recovery: base})
}

// fsyncFailed takes the store offline, here as in the committer: what was written can no longer be known.
func (r *recovery) fsyncFailed(err error) error {
	return r.l.store.fail(fmt.Errorf("recover %s: %w", r.l.name, err))
}

// keepNames does for what was found what a flush does for what is appended: it is published as durable, so it must be found again.
func (r *recovery) keepNames() error {
	if r.end == 0 || r.l.store.ordered {
		return nil // the first flush does it
	}
	if err := r.l.store.syncNewDirs(); err != nil {
		return r.fsyncFailed(err)
	}
	return nil
}

func (r *recovery) directory() error {
	l := r.l
	info, err := l.store.fs.Stat(l.dir)
	switch {
	case err == nil && !info.Dir:
		return fmt.Errorf("%w: %s is not a directory", ErrCorrupt, l.dir)
	case err == nil:
		l.dirMade.Store(true)
		l.mu.metaDirty, err = logfile.CheckTopicID(l.store.fs, l.dir, r.o.TopicID)
		return l.textDamage(logfile.MetadataFileName, err)
	case errors.Is(err, fs.ErrNotExist):
		l.mu.metaDirty = r.o.TopicID != [16]byte{}
		if r.fresh = !r.o.HasCheckpoint || r.o.Checkpoint.Offset == 0; r.fresh {
			return nil // made with its first file
		}
		return l.makeDir()
	default:
		return l.ioError("stat", err)
	}
}

// names lists the directory, after it has finished what the cleaner had begun for good.
func (r *recovery) names() ([]string, error) {
	l := r.l
	for {
		names, err := l.store.fs.List(l.dir)
		if err != nil {
			return nil, l.ioError("list", err)
		}
		again, err := logfile.FinishSwaps(r.l.store.lazyFS(), l.dir, names)
		if err != nil {
			return nil, l.ioError("install compacted segment", err)
		}
		if !again {
			return names, nil
		}
		l.store.logger.Info("completed an interrupted compaction", "partition", l.name)
	}
}

// startAndTrust reads the log start file. A damaged one costs the log its start, not its data: records that were
// deleted before may be seen again.
func (r *recovery) startAndTrust() error {
	l := r.l
	s, err := logfile.ReadStart(l.store.fs, l.path(logfile.StartFileName))
	if err = l.textDamage(logfile.StartFileName, err); errors.Is(err, ErrCorrupt) {
		r.startLost = true
		l.store.logger.Error("the log start offset is lost because its file is corrupt; the log now starts at its first segment, and consumers may see deleted records again",
			"partition", l.name, "file", l.path(logfile.StartFileName), "error", err)
	} else if err != nil {
		return err
	}
	l.startFile, l.recoveryPoint, l.mu.pointNoted = s.Start, s.Recovery, s.Recovery
	l.holes, l.jump = s.Holes, s.Jump
	l.sparse.Store(s.Sparse)
	l.cleaned.Store(s.Cleaned)
	r.start, r.fileStart = s.Start, s.Start
	if r.o.HasCheckpoint {
		r.trust = r.o.Checkpoint
	}
	if s.Recovery > r.trust.Offset {
		r.trust = Position{Offset: s.Recovery, SegmentBase: s.Recovery}
	}
	// Import relies on this bound, but the last run may have ended before it synced the file's name.
	r.dirty = r.dirty || s.Sparse > r.trust.Offset
	return nil
}

// segments lists the segments and removes what an earlier run left behind: files that were not finished, indexes
// without a log, and segments below the log start, whose unlinking was under way or undone by a power loss.
func (r *recovery) segments(names []string) error {
	l := r.l
	var bases []int64
	for _, name := range names {
		if base, ok := logfile.SegmentBase(name, logfile.LogSuffix); ok {
			bases = append(bases, base)
		}
	}
	slices.Sort(bases)
	first := 0
	for first+1 < len(bases) && bases[first+1] <= r.start {
		first++
	}
	for _, name := range names {
		if name == logfile.TimesFileName && l.store.ordered {
			continue // see summary.go
		}
		base, isSegment := logfile.AnySegmentBase(name)
		_, live := slices.BinarySearch(bases[first:], base)
		_, isMark := logfile.ParseErasedMark(name)
		unfinished := strings.HasSuffix(name, logfile.TempSuffix) && !isMark || strings.HasSuffix(name, logfile.CleanedSuffix)
		if isSegment && !live || !isSegment && unfinished {
			if err := r.remove(name); err != nil {
				return err
			}
		}
	}
	if err := r.addSegments(bases[first:]); err != nil {
		return err
	}
	if len(l.mu.segments) == 0 {
		r.addEmpty(r.start)
	}
	r.start = max(r.start, l.mu.segments[0].base)
	return r.txnIndexes(names)
}

// addSegments adds the segments whose files exist.
func (r *recovery) addSegments(bases []int64) (err error) {
	l := r.l
	var sizes map[string]int64
	if lister, can := l.store.fs.FS.(disk.SizeLister); can {
		if sizes, err = lister.FileSizes(l.dir, logfile.LogSuffix); err != nil {
			return l.ioError("list", err)
		}
	}
	l.mu.segments = slices.Grow(l.mu.segments, len(bases))
	for _, base := range bases {
		name := logfile.SegmentName(base, logfile.LogSuffix)
		size, listed := sizes[name]
		if !listed {
			info, err := l.store.fs.Stat(l.path(name))
			if err != nil {
				return l.ioError("stat", err)
			}
			size = info.Size
		}
		if size > math.MaxInt32 {
			return fmt.Errorf("%w: segment %d is too large (%d bytes)", ErrCorrupt, base, size)
		}
		l.mu.segments = append(l.mu.segments, newSegment(l, base, size, true))
	}
	return nil
}

func (r *recovery) addEmpty(base int64) {
	r.l.mu.segments = append(r.l.mu.segments, newSegment(r.l, base, 0, false))
}

func (r *recovery) remove(name string) error {
	if err := r.l.store.fs.Remove(r.l.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return r.l.ioError("remove", err)
	}
	r.dirty = true
	return nil
}

// epochs reads the epoch file; not known says that it must be derived from the log.
func (r *recovery) epochs() (known bool, err error) {
	epochs, err := logfile.ReadEpochs(r.l.store.fs, r.l.path(logfile.EpochFileName))
	switch err = r.l.textDamage(logfile.EpochFileName, err); {
	case err == nil:
		r.l.mu.epochs = epochs
		return true, nil
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, ErrCorrupt):
		return false, nil
	default:
		return false, err
	}
}

// updateEpochs drops the epochs whose batches were lost, and replaces an outdated epoch file. That cannot wait for a
// flush: the journal does not have the recovered batches, so after another crash their epochs would start too late.
func (r *recovery) updateEpochs(fileValid bool) {
	l := r.l
	for n := len(l.mu.epochs); n > 0 && l.mu.epochs[n-1].Offset >= r.end; n-- {
		l.mu.epochs = l.mu.epochs[:n-1]
		l.mu.epochDirty = true
	}
	if !fileValid || !l.mu.epochDirty || !r.mayBeTorn() {
		return
	}
	name := l.path(logfile.EpochFileName)
	err := disk.WriteFileSynced(l.store.fs, name+logfile.TempSuffix, logfile.EncodeEpochs(l.mu.epochs))
	if err == nil {
		err = l.store.fs.Rename(name+logfile.TempSuffix, name)
	}
	if err != nil { // The log must open on a full disk too. The next flush retries.
		l.store.metrics.BackgroundErrors.Inc()
		return
	}
	l.mu.epochDirty, r.dirty = false, true
}

// publish makes the recovered state the log's.
func (r *recovery) publish() error {
	l := r.l
	active := l.activeLocked()
	r.start = max(r.start, l.mu.segments[0].base)
	if r.startLost {
		l.holes = r.end // the next start file must not deny those that the cleaner has made
	}
	l.trimEpochsLocked(r.start)
	l.mu.durable = Position{Offset: r.end, SegmentBase: active.base, Position: active.size}
	l.mu.committed = l.mu.durable
	l.start.Store(r.start)
	l.durable.Store(r.end)
	l.committed.Store(r.end)
	l.end.Store(r.end)
	l.suspect = (r.o.Unclean || l.store.ordered) && active.size > 0
	if active.base == r.trust.SegmentBase {
		l.suspectFrom = r.trust.Position
	}
	if r.o.Unclean && !r.fresh {
		l.newNames.Store(true) // an empty segment's name may be as new as the kill
	}
	l.mu.indexSynced = math.MaxInt
	l.published.Store(true)
	if (l.mu.epochDirty || l.mu.metaDirty) && !r.fresh {
		l.store.flusher.markPending(l, true)
	}
	return nil
}

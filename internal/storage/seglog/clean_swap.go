package seglog

import (
	"errors"
	"fmt"
	"io/fs"
	"math"

	"ottla/internal/base/disk"
	"ottla/internal/storage/logfile"
)

// cleanedSegment is a segment that waits to take the place of others.
type cleanedSegment struct {
	file  disk.File
	old   []*segment // in the order of the log; the cleaning has a reference of each, and their files are open
	size  int64
	index logfile.IndexBuilder
}

// swap puts a cleaned segment in the place of the old ones, on disk and then in the list; internal/storage/logfile/swap.go has the steps. errStale
// says that the log has dropped one of them meanwhile; then nothing is changed. After the point of no return an error takes the store
// offline: the next start finishes it.
func (l *Log) swap(c *cleanedSegment) error {
	l.swapping.Store(true)
	defer l.swapping.Store(false)
	l.trimMu.Lock()
	defer l.trimMu.Unlock()
	end, err := l.swapEnd(c.old)
	if err != nil {
		return err
	}
	fsys, base := l.store.fs, c.old[0].base
	swapPath := l.path(logfile.SwapName(base, end))
	if err := fsys.Rename(l.path(logfile.CleanedName(base)), swapPath); err != nil {
		_ = fsys.Remove(swapPath) // in case: what is refused must not be finished later
		return l.ioError("rename compacted segment", err)
	}
	if err := fsys.SyncDir(l.dir); err != nil {
		return l.store.fail(fmt.Errorf("fsync directory %s: %w", l.dir, err))
	}
	l.rebuildMu.Lock()
	defer l.rebuildMu.Unlock()
	for _, s := range c.old {
		s.freeze()
	}
	if err := l.finishSwap(c.old, base, end); err != nil {
		return l.store.fail(fmt.Errorf("install compacted segment of %s: %w", l.name, err))
	}
	l.publishCleaned(c, end)
	l.writeTxnIndexes(false)
	return nil
}

// finishSwap does what follows the swap file's durable name. The last rename waits for space, or for a handle.
func (l *Log) finishSwap(old []*segment, base, end int64) error {
	fsys := l.store.fs
	if err := logfile.RemoveReplaced(fsys, l.dir, segmentNames(old), base, end); err != nil {
		return err
	}
	rename := func() error {
		return markRetriable(fsys.Rename(l.path(logfile.SwapName(base, end)), l.path(logfile.SegmentName(base, logfile.LogSuffix))))
	}
	err := rename()
	for isRetriable(err) && l.store.waitToRetry() {
		err = rename()
	}
	if err != nil {
		return err
	}
	return fsys.SyncDir(l.dir)
}

// swapEnd checks that the segments are still the log's, and returns where the place of theirs ends.
func (l *Log) swapEnd(old []*segment) (end int64, err error) {
	if err := l.cleanStopped(); err != nil {
		return 0, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	first := l.findLocked(old[0].base)
	if first+len(old) >= len(l.mu.segments) {
		return 0, errStale
	}
	for i, s := range old {
		if l.mu.segments[first+i] != s {
			return 0, errStale
		}
	}
	return l.mu.segments[first+len(old)].base, nil
}

func segmentNames(segments []*segment) (names []string) {
	for _, s := range segments {
		for _, suffix := range logfile.SegmentSuffixes {
			names = append(names, logfile.SegmentName(s.base, suffix))
		}
	}
	return names
}

// freeze makes a segment independent of its names, for those who still read it. Its file is open and stays so while
// somebody has a reference. rebuildMu is held.
func (s *segment) freeze() {
	s.frozen = map[string]disk.File{}
	for _, suffix := range []string{logfile.IndexSuffix, logfile.TimeIndexSuffix} {
		if f, err := s.log.store.fs.Open(s.path(suffix)); err == nil {
			s.frozen[suffix] = f // without one, a look-up walks the batches
		}
	}
	s.replaced.Store(true)
}

// publishCleaned writes the indexes of the new segment, under the names that are its own by now, and puts it into the
// list. trimMu and rebuildMu are held.
func (l *Log) publishCleaned(c *cleanedSegment, end int64) {
	fresh := newSegment(l, c.old[0].base, c.size, true)
	fresh.open.file = c.file
	fresh.maxTimestamp, fresh.timestampKnown = c.index.Max, true
	if err := fresh.writeIndexes(&c.index); err != nil {
		// Derived data: it is made again when somebody needs it.
		l.store.metrics.IndexWriteErrors.Inc()
		_ = fresh.removeIndexFiles()
	}
	l.mu.Lock()
	first := l.findLocked(fresh.base)
	list := make([]*segment, 0, len(l.mu.segments))
	list = append(append(list, l.mu.segments[:first]...), fresh)
	l.mu.segments, l.mu.maxima = append(list, l.mu.segments[first+len(c.old):]...), nil
	for _, p := range []*Position{&l.mu.durable, &l.mu.committed} {
		// The end of the last old one was the same place, in bytes that mean nothing now.
		if p.Offset == end && p.SegmentBase < end {
			*p = Position{Offset: end, SegmentBase: end}
		}
	}
	for i := range l.mu.cursors {
		l.mu.cursors[i] = cursor{}
	}
	fresh.acquireLocked()
	l.mu.Unlock()
	l.hot.Store(true)
	l.store.files.add(fresh)
	fresh.release()
}

// createCleaned makes the file of a cleaned segment. The name is the log's own only while the log is not deleted.
func (l *Log) createCleaned(base int64) (disk.File, error) {
	l.trimMu.Lock()
	defer l.trimMu.Unlock()
	if err := l.cleanStopped(); err != nil {
		return nil, err
	}
	f, err := l.store.fs.Create(l.path(logfile.CleanedName(base)))
	if err != nil {
		return nil, l.ioError("create compacted segment", err)
	}
	return f, nil
}

// removeCleaned removes what an unfinished cleaning leaves behind. If it cannot, the next one empties the file, or the
// next open removes it.
func (l *Log) removeCleaned(f disk.File, base int64) {
	_ = f.Close()
	l.trimMu.Lock()
	defer l.trimMu.Unlock()
	if l.deleted.Load() || l.store.isOffline.Load() {
		return
	}
	if err := l.store.fs.Remove(l.path(logfile.CleanedName(base))); err != nil && !errors.Is(err, fs.ErrNotExist) {
		l.store.metrics.BackgroundErrors.Inc()
	}
}

// cleanedBytesMax is the size that no cleaned segment passes: positions in an index have 31 bits.
const cleanedBytesMax = math.MaxInt32

package seglog

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"ottla/internal/base/disk"
	"ottla/internal/storage/logfile"
)

// syncMode specifies how a flush makes its files durable.
//
// The flush of the device's cache dominates a large pass, and these ideas do not pay:
//
//   - Starting the write-back of each 256 KiB early (sync_file_range) helps one partition, but slows many.
//   - O_DIRECT and RWF_DONTCACHE gain a little, but every consumer would read from disk.
//   - An fsync of half a batch while the rest is copied gains almost nothing.
//   - A write buffer of 256 KiB for each partition, and reading ahead under TLS, gain nothing.
type syncMode struct {
	// filesMax is the maximum number of files to fsync individually. A flush with more files calls syncfs once instead.
	// That also waits for all other dirty data in the file system, such as batches appended since the flush began.
	filesMax int
	// concurrent runs the fsyncs in parallel. Each occupies a thread while it waits.
	concurrent bool
}

const (
	// passFilesMax is the maximum number of files to fsync individually in a flush that producers wait for. The fsyncs
	// run concurrently, so that several share one flush of the device's cache. With 12 files, a single syncfs is
	// faster (BenchmarkLargePass).
	passFilesMax = 8
	// backgroundFilesMax is the maximum number of files to fsync individually in a background flush. The fsyncs run
	// sequentially, so that journal writes can reach the device between them.
	backgroundFilesMax = 64
)

// each runs call(i) for every i in [0, n), waits for all calls, and returns every result. The kernel reports a failed
// write-back only once, so no fsync result may be dropped. The next use of this method overwrites the returned slice.
func (w *flushWork) each(n int, call func(i int) error) []error {
	w.results = slices.Grow(w.results[:0], n)[:n]
	for i := range n {
		if w.mode.concurrent && i < n-1 { // the last call runs on this goroutine
			w.syncing.Go(func() { w.results[i] = call(i) })
		} else {
			w.results[i] = call(i)
		}
	}
	w.syncing.Wait()
	return w.results
}

// errNeedsSyncFS is not a failure. It reports that a file could not be fsynced individually, so syncfs must cover it.
var errNeedsSyncFS = errors.New("seglog: the file needs syncfs")

// syncFiles fsyncs the files of the flush, and fails if any fsync fails. If it returns false and no error, the caller
// must use syncfs.
func (y *flusher) syncFiles() (synced bool, err error) {
	w := &y.work
	names := w.closedFiles()
	files := len(w.segments) + len(names)
	if files > w.mode.filesMax {
		return false, nil
	}
	results := w.each(files, func(i int) error {
		if i < len(w.segments) {
			return y.syncSegment(w.segments[i].segment)
		}
		return y.syncFile(names[i-len(w.segments)])
	})
	results = slices.DeleteFunc(results, func(err error) bool { return errors.Is(err, errNeedsSyncFS) })
	return len(results) == files, errors.Join(results...)
}

// closedFiles returns the paths of the index and text files to sync. Unlike segments, they are not kept open.
func (w *flushWork) closedFiles() []string {
	names := slices.Clone(w.indexes)
	for _, l := range w.logs {
		for _, name := range l.texts() {
			names = append(names, name+logfile.TempSuffix)
		}
	}
	return names
}

// syncDirs fsyncs the directories of the logs.
func (y *flusher) syncDirs(logs []*Log) error {
	if len(logs) == 0 {
		return nil
	}
	return errors.Join(y.work.each(len(logs), func(i int) error {
		if err := y.store.fs.SyncDir(logs[i].dir); err != nil {
			return fmt.Errorf("fsync directory %s: %w", logs[i].dir, err)
		}
		return nil
	})...)
}

// syncSegment fsyncs a segment's file. It returns errNeedsSyncFS if the file was closed with unsynced data, because an
// fsync on a reopened file might miss a failed write-back, which syncfs reports.
func (y *flusher) syncSegment(s *segment) error {
	if !s.acquire() {
		return nil // the segment was deleted
	}
	defer s.release()
	f, err := s.handle(false)
	if err != nil || s.closedDirty.Load() {
		return errNeedsSyncFS
	}
	return y.fsync(f, func() string { return s.path(logfile.LogSuffix) })
}

// syncFile opens, fsyncs and closes a file. It ignores a missing file, because a missing index is rebuilt.
func (y *flusher) syncFile(name string) error {
	f, err := y.store.fs.OpenReadWrite(name, false)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return errNeedsSyncFS
	}
	return errors.Join(y.fsync(f, func() string { return name }), f.Close())
}

// fsync syncs f. It calls name only after a failure, because building a segment's path allocates.
func (y *flusher) fsync(f disk.File, name func() string) error {
	y.store.metrics.Fsyncs.Inc()
	if err := f.Sync(); err != nil {
		return fmt.Errorf("fsync %s: %w", name(), err)
	}
	return nil
}

package seglog

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"ottla/internal/disk"
	"ottla/internal/logfile"
)

// syncMode is how a flush makes its files durable.
type syncMode struct {
	// filesMax is how many files are fsynced. More share one syncfs, which also waits for everything else that is dirty in the file system,
	// such as the batches of the next round.
	filesMax int
	// together runs the fsyncs at the same time. Each takes a thread while it waits.
	together bool
}

const (
	// passFilesMax is filesMax of a flush that producers wait for. Its fsyncs run together, so that one flush of the device's cache serves
	// several. With 12 files syncfs was as fast (BenchmarkLargePass).
	passFilesMax = 8
	// behindFilesMax is that of a flush in the background. Its fsyncs run one by one, so that records of the journal reach the device
	// between them.
	behindFilesMax = 64
)

// each makes n calls and returns their results, after all have returned. The kernel reports a failed write-back only once, so no result of
// an fsync may be dropped. The results are valid until the next call.
func (w *flushWork) each(n int, call func(i int) error) []error {
	w.results = slices.Grow(w.results[:0], n)[:n]
	for i := range n {
		if w.mode.together && i < n-1 { // the last one needs no other thread
			w.syncing.Go(func() { w.results[i] = call(i) })
		} else {
			w.results[i] = call(i)
		}
	}
	w.syncing.Wait()
	return w.results
}

// errNeedsSyncFS says that a file was not fsynced, and that nothing has failed: syncfs has to cover it.
var errNeedsSyncFS = errors.New("seglog: the file needs syncfs")

// syncFiles fsyncs the files of the flush; one failure fails them all. If synced is false and there is no error, syncfs has to follow.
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

// closedFiles names the files of the flush that are not segments.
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
		if err := y.s.fs.SyncDir(logs[i].dir); err != nil {
			return fmt.Errorf("fsync directory %s: %w", logs[i].dir, err)
		}
		return nil
	})...)
}

// syncSegment fsyncs the file of a segment. A handle that was opened after the last write might not be told of a failed write-back;
// syncfs is.
func (y *flusher) syncSegment(s *segment) error {
	if !s.acquire() {
		return nil // the log has dropped it
	}
	defer s.release()
	f, err := s.handle(false)
	if err != nil || s.closedDirty.Load() {
		return errNeedsSyncFS
	}
	return y.fsync(f, func() string { return s.path(logfile.LogSuffix) })
}

// syncFile fsyncs a file that is not open. An index that is missing will be made again.
func (y *flusher) syncFile(name string) error {
	f, err := y.s.fs.OpenReadWrite(name, false)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return errNeedsSyncFS
	}
	return errors.Join(y.fsync(f, func() string { return name }), f.Close())
}

// fsync asks for the name only after a failure, because building that of a segment allocates.
func (y *flusher) fsync(f disk.File, name func() string) error {
	y.s.metrics.Fsyncs.Inc()
	if err := f.Sync(); err != nil {
		return fmt.Errorf("fsync %s: %w", name(), err)
	}
	return nil
}

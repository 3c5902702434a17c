package seglog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"ottla/internal/storage/logfile"
)

// erasure is what remains to be erased of a log, according to its directory.
type erasure struct {
	start int64
	// head is the first segment if it may hold records below start, and otherwise nil. No reference is held.
	head    *segment
	emptied bool               // all offsets of head are below start
	mark    logfile.ErasedMark // the newest one; zero if there is none
	marks   []string           // the names of all marks
	garbage []string           // the names of files that the log does not need
}

// erase removes the deleted records from the log's files. It returns a time, at most began, such that all records that
// were removed before it are gone. If there is nothing to erase, it only lists the directory.
func (l *Log) erase(ctx context.Context, began time.Time) (time.Time, error) {
	todo, err := l.findErasure()
	if err != nil {
		return time.Time{}, err
	}
	before := began
	period := l.store.eraser.period
	// An application may call DeleteRecords all the time. Restarts and retries then must not cause extra rewrites.
	age := began.Sub(todo.mark.Time)
	erasedRecently := age >= 0 && age < period/2
	needsRewrite := todo.head != nil && !todo.emptied
	if needsRewrite && erasedRecently {
		before = todo.mark.Time
		todo.head = nil
	}
	if todo.head == nil && len(todo.garbage) == 0 {
		return before, nil
	}
	slow := time.AfterFunc(period, func() {
		l.store.eraser.setProblem(fmt.Sprintf("partition %s: its compaction or rewrite is still running", l.name))
	})
	defer slow.Stop()
	// A compaction that is under way may still copy deleted records.
	l.cleanMu.Lock()
	defer l.cleanMu.Unlock()
	if todo.head != nil {
		err = l.eraseHead(ctx, began)
	}
	garbageErr := l.removeGarbage() // also if the rewrite has failed
	return before, cmp.Or(err, garbageErr)
}

func (l *Log) findErasure() (erasure, error) {
	l.trimMu.Lock()
	defer l.trimMu.Unlock()
	return l.findErasureLocked()
}

// findErasureLocked lists the log's directory. The caller holds trimMu.
func (l *Log) findErasureLocked() (todo erasure, err error) {
	if l.deleted.Load() || !l.dirMade.Load() {
		return todo, nil // the directory of a deleted log has its final name by now
	}
	if err := l.cleanStopped(); err != nil {
		return todo, err
	}
	names, err := l.store.fs.List(l.dir)
	if err != nil {
		return todo, l.ioError("list", err)
	}
	l.mu.Lock()
	first, size, end := l.mu.segments[0], l.mu.segments[0].size, l.segmentEndLocked(0)
	l.mu.Unlock()
	for _, name := range names {
		base, isSegment := logfile.AnySegmentBase(name)
		if mark, ok := logfile.ParseErasedMark(name); ok {
			todo.marks = append(todo.marks, name)
			if mark.Offset > todo.mark.Offset {
				todo.mark = mark
			}
		} else if (isSegment && base < first.base) || (!isSegment && isUnfinishedSegment(name)) {
			todo.garbage = append(todo.garbage, name)
		}
	}
	todo.start = l.start.Load()
	todo.emptied = end <= todo.start
	startsBelow := first.base < todo.start && size > 0
	rewritten := todo.mark.Offset >= todo.start
	if startsBelow && (todo.emptied || !rewritten) {
		todo.head = first
	}
	return todo, nil
}

// isUnfinishedSegment reports whether a file holds batches that compaction or a copy did not make a segment.
func isUnfinishedSegment(name string) bool {
	return strings.HasSuffix(name, logfile.CleanedSuffix) || logfile.IsSwap(name) ||
		strings.HasSuffix(name, logfile.LogSuffix+logfile.TempSuffix)
}

// removeGarbage unlinks the files that the log does not need, without waiting for file.delete.delay.ms or for readers.
// The caller holds cleanMu.
func (l *Log) removeGarbage() error {
	l.trimMu.Lock()
	defer l.trimMu.Unlock()
	todo, err := l.findErasureLocked()
	if err != nil || len(todo.garbage) == 0 {
		return err
	}
	for len(l.stillRead) > 0 {
		if err := l.stillRead[0].detach(); err != nil {
			return err
		}
		l.stillRead = slices.Delete(l.stillRead, 0, 1)
	}
	return l.removeFiles(todo.garbage)
}

// removeFiles unlinks files of the log's directory. The caller holds trimMu, and the log is not deleted.
func (l *Log) removeFiles(names []string) error {
	for _, name := range names {
		if err := l.store.fs.Remove(l.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return l.ioError("remove "+name+" of", err)
		}
	}
	return nil
}

// detach lets the readers of a dropped segment finish without the names of its files.
func (s *segment) detach() error {
	for {
		refs := s.refs.Load()
		if refs == 0 {
			return nil
		}
		if s.refs.CompareAndSwap(refs, refs+1) {
			break
		}
	}
	defer s.release()
	if _, err := s.handle(false); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	s.log.rebuildMu.Lock()
	defer s.log.rebuildMu.Unlock()
	s.freeze()
	return nil
}

// writeMark records that no segment holds a record below mark.Offset, and removes the older marks. It needs no sync,
// because a lost mark only causes another check.
func (l *Log) writeMark(mark logfile.ErasedMark, older []string) error {
	l.trimMu.Lock()
	defer l.trimMu.Unlock()
	if err := l.cleanStopped(); err != nil {
		return err
	}
	f, err := l.store.fs.Create(l.path(mark.Name()))
	if err == nil {
		err = f.Close()
	}
	if err != nil {
		return l.ioError("mark as erased", err)
	}
	return l.removeFiles(older)
}

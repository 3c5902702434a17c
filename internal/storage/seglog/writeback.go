package seglog

import (
	"maps"
	"slices"
	"time"

	"ottla/internal/base/disk"
)

const (
	// A step of spreadWriteback occupies a disk for about as long as a journal record does. The pause after it leaves
	// the disk to the journal for most of the time.
	writebackStepBytes = 128 << 10
	writebackPause     = 2 * time.Millisecond
	// writebackTimeMax limits the delay of the flusher's other work, such as creating the files of new logs.
	writebackTimeMax = 500 * time.Millisecond
)

// spreadWriteback sends the dirty pages of the journaled logs to the disk in small steps, if a journal file is full.
// Otherwise the flush that follows would write megabytes at once, and each journal record would wait behind them.
//
// It makes nothing durable and holds no lock during its pauses, so it may stop or fail at any point. It stops when the
// journal will soon need its other file.
func (y *flusher) spreadWriteback() {
	var logs []*Log
	y.pending.Lock()
	if y.pending.full {
		logs = slices.Collect(maps.Keys(y.pending.logs))
	}
	y.pending.Unlock()
	began := time.Now()
	for _, l := range logs {
		l.mu.Lock()
		s := l.activeLocked()
		l.mu.Unlock()
		for at, end := s.synced.Load()+writebackStepBytes, s.inFile.Load(); at <= end; at += writebackStepBytes {
			if y.store.journal.Filling() || time.Since(began) > writebackTimeMax {
				return
			}
			if !s.startWriteback(at) {
				break
			}
			select {
			case <-time.After(writebackPause):
			case <-y.store.stop:
				return
			}
		}
	}
}

// startWriteback starts to write the first bytes of the segment's file to the disk, and reports whether it could. A
// failed write-back is reported by the next fsync.
func (s *segment) startWriteback(bytes int64) bool {
	if !s.acquire() {
		return false
	}
	defer s.release()
	f, err := s.handle(false)
	w, ok := f.(disk.Writebacker)
	return err == nil && ok && w.StartWriteback(bytes) == nil
}

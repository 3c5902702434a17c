package seglog

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"math/bits"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logfile"
)

// A copy of another cluster's log has holes in the part that recovery checks, and recovery must not take lost batches
// for a hole. A power loss can remove the end of a segment at a batch boundary and keep the next segment. It cannot
// remove batches from the middle of a file without leaving invalid bytes. Therefore:
//
//   - A new segment starts at the end of the log, even if its first batch starts later. Holes are inside segments, and
//     a gap between two segments still means a loss.
//   - A hole must end at or below StartFile.Sparse, which is durable before the batch after the hole is written.
//   - Only a hole that is too large for a segment's relative offsets lies between two segments; see importFar.

const (
	// ImportBatchesMax is the maximum number of batches that Import writes in one call to the file system. Their index
	// entries must fit between indexPendingMax and indexPendingLimit.
	ImportBatchesMax = indexPendingLimit - indexPendingMax
	// importBytesMax is the maximum size of that call. A larger batch is written alone.
	importBytesMax = 1 << 20
)

// Import appends batches with their own offsets and leader epochs. They must ascend from the end of the log, and may
// leave holes. A batch may exceed segment.bytes. sourceEnd is a hint: later holes up to there cost no additional I/O.
//
// written is called with the index of each batch once its append can no longer fail, and before any reader or Listener
// can learn of it. It must not use the log. After an error, exactly these batches are appended.
//
// Import does not start a commit; use PendingTicket. The caller must not append or import concurrently.
func (l *Log) Import(batches []batch.Batch, sourceEnd int64, written func(i int)) error {
	im := importer{Log: l, batches: batches, written: written, now: time.Now()}
	err := im.prepare(sourceEnd)
	for err == nil && im.next < len(batches) {
		if batches[im.next].Header().LastOffset()-l.End() > math.MaxInt32 {
			err = im.importFar()
		} else {
			err = im.importRun()
		}
	}
	if err != nil {
		l.store.metrics.AppendErrors.Inc()
	}
	return err
}

// importer is the state of one call of Import.
type importer struct {
	*Log
	batches []batch.Batch
	next    int // index of the first batch that is not appended yet
	written func(i int)
	now     time.Time
}

func (im *importer) usable() error {
	if im.closed.Load() {
		return fmt.Errorf("%w: import into %s", ErrClosed, im.name)
	}
	im.touched.Store(true)
	return im.store.Writable()
}

// prepare validates the offsets, and raises StartFile.Sparse above their holes.
func (im *importer) prepare(sourceEnd int64) error {
	end := im.End()
	holeEnd := int64(0)
	for _, b := range im.batches {
		h := b.Header()
		if err := logfile.CheckImported(h); err != nil {
			return fmt.Errorf("%w: %w", batch.ErrInvalidRecord, err)
		}
		if h.BaseOffset < end {
			return fmt.Errorf("%w: batch for %s starts at %d, expected at least %d",
				ErrOffsetOutOfRange, im.name, h.BaseOffset, end)
		}
		if h.BaseOffset > end {
			holeEnd = h.BaseOffset
		}
		end = h.LastOffset() + 1
	}
	if holeEnd <= im.sparse.Load() {
		return nil
	}
	im.trimMu.Lock()
	defer im.trimMu.Unlock()
	if err := im.usable(); err != nil {
		return err
	}
	return im.writeStart(logfile.StartFile{
		Start:    im.startFile,
		Recovery: im.recoveryPoint,
		Sparse:   max(end, sourceEnd),
	})
}

// importRun appends at least one batch, and as many as can share its write.
func (im *importer) importRun() error {
	im.appendMu.Lock()
	defer im.appendMu.Unlock()
	if err := im.usable(); err != nil {
		return err
	}
	s, t, err := im.activeForAppendLocked()
	if err != nil {
		return err
	}
	cfg := im.config()
	n := im.fitting(s, t, cfg)
	// segment.ms goes by the clock here. By timestamps, each batch of an old compacted log could get its own segment.
	if n == 0 || im.now.UnixMilli()-im.activeSince > im.segmentMillis(cfg) {
		if s, t, err = im.rollLocked(im.now); err != nil {
			return err
		}
		n = im.fitting(s, t, cfg)
	}
	data := batch.Join(im.batches[im.next:][:n])
	s.refs.Add(1)
	defer s.release()
	if err := im.writeLocked(s, data, !cfg.pageCache()); err != nil {
		return err
	}
	im.advance(s, t, cfg, n)
	return nil
}

// fitting returns how many of the next batches fit into the active segment and into one write. An empty segment always
// takes one.
func (im *importer) fitting(s *segment, t *tail, cfg *Config) (n int) {
	limit := min(len(im.batches)-im.next, ImportBatchesMax,
		cfg.indexEntriesMax()-t.onFile[0]-len(t.Offsets), cfg.timeEntriesMax()-t.onFile[1]-len(t.Times))
	for end, bytes := im.End(), int64(0); n < limit; n++ {
		h := im.batches[im.next+n].Header()
		bytes += h.Size()
		tooLarge := (n > 0 && bytes > importBytesMax) || s.size+bytes > segmentBytesMax(cfg)
		if tooLarge || h.LastOffset()-s.base > math.MaxInt32 || offsetMayTear(end, h.BaseOffset) {
			break
		}
		end = h.LastOffset() + 1
	}
	if s.size == 0 {
		return max(n, 1)
	}
	return n
}

// offsetMayTear reports whether a torn write could turn base into another offset that is valid after end. No checksum
// covers the base offset, and a power loss zeroes its leading bytes if they are in another sector than the rest of the
// batch. The result is below end, and so invalid, unless base has more significant bytes than end. Such a batch starts
// a segment, where its header is in one sector.
func offsetMayTear(end, base int64) bool {
	return bits.LeadingZeros64(uint64(base))/8 < bits.LeadingZeros64(uint64(end))/8
}

// advance adds the next n batches, which have been written to s, to the log. The caller must hold appendMu.
func (im *importer) advance(s *segment, t *tail, cfg *Config, n int) {
	before := s.size
	for range n {
		h := im.batches[im.next].Header()
		im.written(im.next)
		im.appended(s, t, &h, cfg, AppendOptions{})
		im.next++
	}
	im.store.countAppends(n, s.size-before)
}

// importFar appends a batch that does not fit into a segment that starts at the end of the log:
//
//  1. The log is made durable in its files, and ends with an empty segment. That segment also keeps the start of an
//     empty log in place.
//  2. The start file records this end as the recovery point, and the batch's offset as Jump. Recovery accepts exactly
//     this gap between two segments.
//  3. The new segment appears atomically with its batch, so that the log never ends in a hole.
func (im *importer) importFar() error {
	im.trimMu.Lock()
	defer im.trimMu.Unlock()
	im.appendMu.Lock()
	defer im.appendMu.Unlock()
	if err := im.usable(); err != nil {
		return err
	}
	if err := im.sealLocked(); err != nil {
		return err
	}
	b, cfg := im.batches[im.next], im.config()
	s := newSegment(im.Log, b.Header().BaseOffset, 0, true)
	if err := im.writeStart(logfile.StartFile{Start: im.startFile, Recovery: im.End(), Jump: s.base}); err != nil {
		return err
	}
	name := s.path(logfile.LogSuffix)
	if err := disk.WriteFileAtomic(im.store.lazyFS(), name, b.Bytes()); err != nil {
		if _, statErr := im.store.fs.Stat(name); !errors.Is(statErr, fs.ErrNotExist) {
			return im.store.fail(fmt.Errorf("create %s: %w", name, err)) // Only recovery can tell where the log ends.
		}
		return im.ioError("create", err)
	}
	s.inFile.Store(int64(b.Size()))
	t := newTail(s.base, cfg)
	im.mu.Lock()
	im.mu.segments = append(im.mu.segments, s)
	im.mu.tail = t
	im.mu.indexSynced = 0
	im.mu.Unlock()
	im.advance(s, t, cfg, 1)
	return nil
}

// sealLocked makes all batches durable in their files, and leaves an empty active segment whose files exist. The caller
// must hold appendMu.
func (im *importer) sealLocked() error {
	s, t, err := im.rollLocked(im.now)
	if err != nil {
		return err
	}
	s.refs.Add(1)
	defer s.release()
	f, err := s.handle(true)
	if err == nil {
		err = im.cutLocked(s) // A failed append may have left bytes, or an unsynced truncation.
	}
	if err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return im.store.fail(fmt.Errorf("fsync %s: %w", s.path(logfile.LogSuffix), err))
	}
	if err := s.writeIndexes(&t.IndexBuilder); err != nil {
		return err
	}
	if err := im.sync(); err != nil {
		return err
	}
	return im.store.flusher.flush([]*Log{im.Log})
}

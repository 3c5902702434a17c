package seglog

import (
	"context"
	"math/bits"
	"time"

	"ottla/internal/base/disk"
)

// On a cluster's volume, a read first announces its range to the file. If the range is not local, the log also reads
// ahead, by half of what this reader has read in about the last second. The first read therefore causes no other, a
// fast reader soon has enough in transfer to hide the store's latency, and a slow one takes little memory.
const (
	// aheadBytesMax and aheadSegmentsMax limit how far the log reads ahead of one reader.
	aheadBytesMax    = 24 << 20
	aheadSegmentsMax = 16
	// paceTime is the time after which the bytes of a read count half. After pacePauseMax, they no longer count.
	paceTime     = time.Second
	pacePauseMax = 4 * time.Second
)

// pace measures how fast a sequential reader reads bytes that are not local.
type pace struct {
	bytes int64 // the decaying sum of the reads
	at    int64 // the time of the last one, in Unix nanoseconds
}

// add records a read, and returns how many bytes to read ahead of it.
func (p *pace) add(bytes int64, now time.Time) (ahead int64) {
	recent := int64(0)
	if pause := max(time.Duration(now.UnixNano()-p.at), 0); pause < pacePauseMax {
		recent = min(p.bytes, 4*aheadBytesMax) * int64(paceTime) / int64(paceTime+pause)
	}
	p.bytes = recent + bytes
	p.at = now.UnixNano()
	return min(recent/2, aheadBytesMax)
}

// prefetcher returns the segment's file if it takes hints and has bytes at pos. The caller holds a reference.
func (s *segment) prefetcher(pos int64) disk.Prefetcher {
	if pos >= s.inFile.Load() {
		return nil
	}
	f, _ := s.handle(false) // the read reports the error
	p, _ := f.(disk.Prefetcher)
	return p
}

// announce prepares a read of up to bytesMax at pos, and updates v.pace.
func (v *view) announce(pos, bytesMax int64) {
	end := pos + min(bytesMax, v.limit-pos)
	if v.request == nil || end <= pos {
		return
	}
	if f := v.s.prefetcher(pos); f != nil && f.Prefetch(v.request, pos, end) != disk.Local {
		v.readAhead(end, v.pace.add(end-pos, time.Now()))
	}
}

// readAhead requests about the given number of bytes from pos on, and continues in the following segments.
func (v *view) readAhead(pos, bytes int64) {
	if bytes <= 0 {
		return
	}
	// Move the end in steps of at least a sixteenth of the distance, so that small reads do not cause small requests.
	step := int64(1) << max(bits.Len64(uint64(bytes))-4, 0)
	request := func(s *segment) bool {
		end := s.inFile.Load()
		if pos+bytes < end {
			end = (pos + bytes) / step * step
			bytes = 0
		}
		f := s.prefetcher(pos)
		more := f == nil || f.ReadAhead(pos, end)
		bytes -= max(end-pos, 0)
		pos = 0 // The following segments are read from their start.
		return more && bytes > 0
	}
	s := v.s
	for more, n := request(s), 0; more && n < aheadSegmentsMax; n++ {
		s = s.log.acquireAfter(s.base)
		if s == nil {
			return
		}
		more = request(s)
		s.release()
	}
}

// acquireAfter returns the segment after the one that holds offset, with a reference, or nil.
func (l *Log) acquireAfter(offset int64) *segment {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := l.findLocked(offset) + 1
	if i == len(l.mu.segments) {
		return nil
	}
	l.mu.segments[i].acquireLocked()
	return l.mu.segments[i]
}

// Prefetch starts to download the bytes of a Read with these arguments, if they are in a cluster's store. It waits only
// until it has found their position, and returns about how many bytes that Read will return. It repairs and reports
// nothing, which is left to Read. The download ends with ctx. With a bytesMax of 0, it loads only the first header.
func (l *Log) Prefetch(ctx context.Context, offset, bytesMax int64) int64 {
	if !l.store.ordered {
		return 0
	}
	read := operation{log: l.name, topicID: l.topicID, name: "read", argument: offset}
	if l.store.damages.recent(read, time.Now()) != nil {
		return 0 // Read will return that error without a download.
	}
	v, _, err := l.viewAt(offset)
	if err != nil || v.s == nil {
		return 0
	}
	defer v.s.release()
	v.request = ctx
	pos := max(v.hint, 0)
	if v.hint < 0 {
		e, found, err := v.lookupOffset(offset, v.onFile)
		if err != nil || (found && v.checkEntry(e, v.limit) != nil) {
			return 0
		}
		pos = int64(e.Pos)
	}
	if offset > v.s.base || bytesMax == 0 {
		if pos, _, err = v.scanTo(pos, offset); err != nil {
			return 0
		}
	}
	bytes := min(bytesMax, v.limit-pos)
	if f := v.s.prefetcher(pos); f != nil {
		f.Prefetch(ctx, pos, pos+bytes)
	}
	return bytes
}

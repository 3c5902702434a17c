package logcheck

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logfile"
)

// Problem is one finding of Check.
type Problem struct {
	File       string // relative to the log's directory
	Text       string
	Repairable bool // Repair can rebuild the file
	// MissingFrom and MissingTo are the offsets that are missing before File, which may itself be intact. They are
	// equal for other problems.
	MissingFrom, MissingTo int64
}

// problemsMax limits the problems reported for one log, because a file of garbage could yield one for every byte.
const problemsMax = 1000

// Log is the directory of a log that is not in use.
type Log struct {
	FS  disk.FS
	Dir string
	// EpochMax is the largest valid leader epoch. A batch with a larger one is corrupt.
	EpochMax int32
	// EpochBase is set for a copied topic. Lower leader epochs are the source's, and need not be in order.
	EpochBase int32
	// TopicID is compared with partition.metadata. Zero skips this check.
	TopicID [16]byte
	// Visit, if set, is called in order with the header of every batch at or after the log start, up to the first
	// unreadable header. It is also called for batches with a wrong checksum, but not for control records other than
	// transaction markers.
	Visit func(batch.Header) error
}

// Checked is the result of checking a log.
type Checked struct {
	Problems []Problem
	Batches  int64 // may include segments below the log start that await removal
	Start    int64 // the log start, or the first segment's base offset if the log start is lost
	End      int64 // the offset after the last batch
	Holes    int64 // compaction may have left gaps below this offset
	// Salvaged is the offset below which an earlier Salvage may have removed corrupt batches, or 0. It is set to Holes
	// if Holes is past the offset up to which the log has been compacted, because a completed compaction cannot explain
	// gaps there.
	Salvaged int64

	log          Log
	fsys         disk.FS // log.FS with interrupted segment swaps completed in memory
	bases        []int64
	sparse, jump int64 // as in the start file
	runs         []epochRun
	disorder     bool // the leader epochs of the batches are out of order
	startLost    bool // the log-start-offset file is unreadable
	ended        bool // an unreadable header was found, so no further batches are visited
}

// Check returns the problems of the log in dir. It is like Log.Check, but accepts any topic id and sets no upper limit
// on leader epochs.
func Check(fsys disk.FS, dir string) ([]Problem, error) {
	c, err := Log{FS: fsys, Dir: dir, EpochMax: math.MaxInt32}.Check()
	return c.Problems, err
}

// Repair checks and repairs the log in dir, and returns the problems that remain.
func Repair(fsys disk.FS, dir string) ([]Problem, error) {
	c, err := Log{FS: fsys, Dir: dir, EpochMax: math.MaxInt32}.Check()
	if err != nil {
		return nil, err
	}
	_, left, err := c.Repair()
	return left, err
}

// Check verifies the file names, the checksum of every batch, the order of offsets, and that the indexes, leader epochs
// and log start agree with the batches. It changes nothing, and ignores the files from a crash that recovery cleans up.
// Invalid files are reported in Checked.Problems; an error comes only from the file system or from Visit.
func (l Log) Check() (*Checked, error) {
	fsys, err := withSwaps(l.FS, l.Dir)
	c := &Checked{log: l, fsys: fsys}
	if err == nil {
		err = c.unlessUnreadable(logfile.MetadataFileName, c.metadata())
	}
	if err == nil {
		err = c.run()
	}
	if err != nil {
		return c, fmt.Errorf("check %s: %w", l.Dir, err)
	}
	return c, nil
}

// withSwaps returns a view of fsys in which the interrupted segment swaps in dir are completed. It does not modify
// fsys.
func withSwaps(fsys disk.FS, dir string) (disk.FS, error) {
	names, err := fsys.List(dir)
	if err != nil || !slices.ContainsFunc(names, logfile.IsSwap) {
		return fsys, err
	}
	const namesOnly = 0
	fsys = disk.NewOverlay(fsys, dir, namesOnly)
	_, err = logfile.FinishSwaps(fsys, dir, names)
	return fsys, err
}

func (c *Checked) report(file string, repairable bool, format string, args ...any) {
	c.reportAt(file, 0, math.MaxInt64, repairable, format, args...)
}

// reportGap reports that the segment at base does not start at the expected offset.
func (c *Checked) reportGap(expected, base int64, format string, args ...any) {
	i := len(c.Problems)
	c.report(logfile.SegmentName(base, logfile.LogSuffix), false, format, args...)
	if i < len(c.Problems) && expected < base {
		c.Problems[i].MissingFrom = expected
		c.Problems[i].MissingTo = base
	}
}

// reportAt reports a problem in the bytes [from, to) of a file. If the file is in a cluster's object store, the report
// also names the objects that hold these bytes.
func (c *Checked) reportAt(file string, from, to int64, repairable bool, format string, args ...any) {
	if len(c.Problems) < problemsMax {
		text := fmt.Sprintf(format, args...) + c.place(file, from, to)
		c.Problems = append(c.Problems, Problem{File: file, Text: text, Repairable: repairable})
	}
}

func (c *Checked) place(file string, from, to int64) string {
	if !disk.IsOrdered(c.log.FS) {
		return ""
	}
	return " (in " + disk.LocateDamage(c.log.FS, filepath.Join(c.log.Dir, file), from, to) + ")"
}

// unlessUnreadable records err as a problem with file, and returns nil, if err is disk.ErrDamaged. That error means
// that an object in the cluster's object store is missing or truncated. Any other error is returned unchanged.
func (c *Checked) unlessUnreadable(file string, err error) error {
	if !errors.Is(err, disk.ErrDamaged) {
		return err
	}
	if len(c.Problems) < problemsMax {
		c.Problems = append(c.Problems, Problem{File: file, Text: err.Error()})
	}
	return nil
}

// run checks the file names, the log start, the segments with the gaps between them, and the leader epochs.
func (c *Checked) run() error {
	names, err := c.fsys.List(c.log.Dir)
	if err != nil {
		return err
	}
	c.names(names)
	if err := c.start(); err != nil {
		return err
	}
	end := int64(-1)
	for i, base := range c.bases {
		if i == 0 && base > max(c.Start, c.jump) && !c.holeAllowed(c.Start, base) {
			c.reportGap(c.Start, base, "the first segment starts at offset %d, but the log starts at %d; a segment or %s is missing", base, c.Start, logfile.StartFileName)
		}
		// In a copied log, a hole that is too large for one segment follows an empty segment.
		jumps := i > 0 && end == c.bases[i-1] && base <= c.jump
		if end >= 0 && base != end && !jumps && !c.holeAllowed(end, base) {
			c.reportGap(end, base, "segment starts at offset %d, but the previous one ends at %d", base, end)
		}
		next := int64(math.MaxInt64)
		if i+1 < len(c.bases) {
			next = c.bases[i+1]
		}
		if end, err = c.segment(base, next); errors.Is(err, disk.ErrDamaged) {
			end = -1
			c.ended = true
		}
		if err := c.unlessUnreadable(logfile.SegmentName(base, logfile.LogSuffix), err); err != nil {
			return err
		}
	}
	if end >= 0 && c.Start > end {
		c.report(logfile.StartFileName, false, "log start %d is past the log end %d", c.Start, end)
	}
	return c.unlessUnreadable(logfile.EpochFileName, c.checkEpochs())
}

// belongsInLog reports whether name is that of a permanent file in a log's directory.
func belongsInLog(name string) bool {
	_, isSegment := logfile.AnySegmentBase(name)
	return isSegment || name == logfile.EpochFileName || name == logfile.MetadataFileName ||
		name == logfile.StartFileName
}

func isTemporary(name string) bool {
	return strings.HasSuffix(name, logfile.TempSuffix) || strings.HasSuffix(name, logfile.CleanedSuffix)
}

// names collects the segments and reports files that do not belong in a log's directory. It ignores temporary files
// left by a crash, which recovery.segments in internal/storage/seglog removes.
func (c *Checked) names(names []string) {
	c.bases = segmentBases(names)
	for _, name := range names {
		if !belongsInLog(name) && !isTemporary(name) {
			c.report(name, false, "unexpected file in a partition directory")
		}
	}
}

// metadata checks the topic id in partition.metadata. A missing file is not a problem, because the broker recreates it.
// A corrupt file is repairable.
func (c *Checked) metadata() error {
	_, err := logfile.CheckTopicID(c.fsys, c.log.Dir, c.log.TopicID)
	if invalid(err) || errors.Is(err, disk.ErrTooLarge) {
		c.report(logfile.MetadataFileName, errors.Is(err, logfile.ErrCorrupt), "%v", err)
		return nil
	}
	return err
}

// start reads the log start. If its file is unreadable, start does the same as the broker: the log starts at its first
// segment, and any offset gap is attributed to compaction.
func (c *Checked) start() error {
	s, err := logfile.ReadStart(c.fsys, filepath.Join(c.log.Dir, logfile.StartFileName))
	c.Start = s.Start
	c.Holes = s.Holes
	c.sparse = s.Sparse
	c.jump = s.Jump
	if s.Holes > s.Cleaned {
		c.Salvaged = s.Holes
	}
	if errors.Is(err, logfile.ErrCorrupt) || errors.Is(err, logfile.ErrVersion) || errors.Is(err, disk.ErrDamaged) {
		if c.unlessUnreadable(logfile.StartFileName, err) != nil {
			c.report(logfile.StartFileName, false, "%v", err)
		}
		c.startLost = true
		c.Holes = math.MaxInt64
		err = nil
		if len(c.bases) > 0 {
			c.Start = c.bases[0]
		}
	}
	if n := len(c.bases); n > 0 && lastExpired(c.fsys, c.log.Dir, c.bases[n-1], s) {
		c.bases = nil
	}
	c.End = c.Start
	return err
}

// holeAllowed reports whether compaction may have removed the offsets [from, to).
func (c *Checked) holeAllowed(from, to int64) bool { return to > from && to <= c.Holes }

// segment checks a segment's batches against its name and its indexes. It returns the segment's end offset, or -1 if
// that is unknown. next is the base offset of the following segment, or math.MaxInt64 for the active one.
func (c *Checked) segment(base, next int64) (end int64, err error) {
	name := logfile.SegmentName(base, logfile.LogSuffix)
	active := next == math.MaxInt64
	f, size, err := openSized(c.fsys, filepath.Join(c.log.Dir, name))
	if err != nil {
		return 0, err
	}
	defer f.Close()
	sc := logfile.NewScanner(f, 0, size)
	defer sc.Close()
	switch {
	case next <= c.Start: // the segment is below the log start and awaits removal
		return -1, c.visitRest(sc)
	case active && size == 0:
		// Salvage may have removed the preceding batches, but the log still ends at base. After a compaction, only the
		// size of the gap shows that.
		if base <= c.Salvaged || (base <= c.Holes && base-c.End >= lostOffsetsMax/2) {
			c.End = max(c.End, base)
		}
		return base, nil // skip the indexes: a power loss may leave stale ones, which the first append replaces
	}
	ix := indexChecker{checked: c, base: base}
	if err := ix.read(size); err != nil {
		return 0, err
	}
	before := len(c.Problems)
	defer func() {
		// Report index mismatches only if the batches are intact.
		if len(c.Problems) == before && err == nil && !ix.unreadable {
			for _, p := range ix.found {
				c.report(p.File, p.Repairable, "%s", p.Text)
			}
		}
	}()
	for end = base; ; {
		pos := sc.Pos
		h, err := sc.Next()
		if err == nil {
			if err := c.visit(sc, h); err != nil {
				return 0, err
			}
			err = sc.Verify(h)
		}
		switch {
		case errors.Is(err, io.EOF):
			ix.finish(active)
			return end, nil
		case errors.Is(err, logfile.ErrCorrupt):
			c.reportAt(name, pos, max(sc.Pos, pos+batch.HeaderSize), false,
				"%v; the remaining %d bytes cannot be checked", err, size-pos)
			return -1, c.visitRest(sc)
		case err != nil:
			return 0, err
		}
		c.batch(name, h, pos, end, base)
		if h.RecordCount == 0 {
			h.MaxTimestamp = batch.NoTimestamp
		}
		ix.batch(pos, h.LastOffset(), h.MaxTimestamp)
		// Expect the next batch to follow this one, even if this one is out of order. Checking the next batch then
		// shows which batch has the wrong offset.
		end = h.LastOffset() + 1
	}
}

// visit counts a batch and passes it to Log.Visit.
func (c *Checked) visit(sc *logfile.Scanner, h batch.Header) error {
	if c.ended {
		return nil
	}
	c.Batches++
	c.End = h.LastOffset() + 1
	if c.log.Visit == nil || h.BaseOffset < c.Start || isOtherControl(sc, h) {
		return nil
	}
	return c.log.Visit(h)
}

// isOtherControl reports whether the scanner's last batch holds an intact control record that is no transaction marker.
// Only a copied log can have one.
func isOtherControl(sc *logfile.Scanner, h batch.Header) bool {
	if !h.Control() || h.RecordCount == 0 {
		return false
	}
	b, err := sc.Whole(h)
	if err != nil {
		return false // The check of the checksum reports it.
	}
	_, isMarker, err := b.Marker()
	return err == nil && !isMarker
}

// visitRest visits the remaining batches of a segment without verifying them.
func (c *Checked) visitRest(sc *logfile.Scanner) error {
	for {
		h, err := sc.Next()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case errors.Is(err, logfile.ErrCorrupt):
			c.ended = true
			return nil
		case err == nil:
			err = c.visit(sc, h)
		}
		if err != nil {
			return err
		}
	}
}

// openSized opens a file for reading, and returns its size too.
func openSized(fsys disk.FS, name string) (f disk.File, size int64, err error) {
	if f, err = fsys.Open(name); err != nil {
		return nil, 0, err
	}
	if size, err = f.Size(); err != nil {
		_ = f.Close()
	}
	return f, size, err
}

// batch checks the offsets and the leader epoch of the batch at byte pos, which should start at the offset expected.
func (c *Checked) batch(name string, h batch.Header, pos, expected, base int64) {
	copiedHole := h.BaseOffset > expected && h.BaseOffset <= c.sparse
	if h.BaseOffset != expected && !copiedHole && !c.holeAllowed(expected, h.BaseOffset) {
		c.reportAt(name, pos, pos+batch.HeaderSize, false, "batch at byte %d has offset %d, expected %d",
			pos, h.BaseOffset, expected)
	}
	if h.LastOffset()-base > math.MaxInt32 {
		c.report(name, false, "batch at byte %d ends at offset %d, too far from the segment's base offset %d", pos, h.LastOffset(), base)
	}
	c.addEpoch(name, &h, pos)
}

// indexChecker compares a segment's index entries with its batches during the scan.
type indexChecker struct {
	checked *Checked
	base    int64
	offsets []logfile.OffsetEntry
	times   []logfile.TimeEntry
	max     int64 // largest timestamp so far
	any     bool
	lastTS  int64
	lastBad bool
	found   []Problem
	// unreadable is set if the object that stores an index is missing. That problem has already been reported.
	unreadable bool
}

// read loads both indexes of a segment of the given size.
func (x *indexChecker) read(size int64) (err error) {
	offsets := func(b []byte) []logfile.OffsetEntry { return logfile.ValidOffsets(b, size, math.MaxInt) }
	x.offsets, err = readIndex(x, logfile.IndexSuffix, logfile.OffsetEntryBytes, offsets,
		"is out of order or points outside the segment")
	if err != nil {
		return err
	}
	times := func(b []byte) []logfile.TimeEntry { return logfile.ValidTimes(b, math.MaxInt) }
	x.times, err = readIndex(x, logfile.TimeIndexSuffix, logfile.TimeEntryBytes, times, "is out of order")
	return err
}

// readIndex returns the entries of an index up to the first invalid one.
func readIndex[E any](
	x *indexChecker, suffix string, entryBytes int, valid func([]byte) []E, wrong string,
) ([]E, error) {
	name := logfile.SegmentName(x.base, suffix)
	b, err := disk.ReadFile(x.checked.fsys, filepath.Join(x.checked.log.Dir, name), math.MaxInt32)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil // the broker rebuilds a missing index on demand
	case errors.Is(err, disk.ErrTooLarge):
		x.checked.report(name, true, "%v", err)
		return nil, nil
	case err != nil:
		x.unreadable = true
		return nil, x.checked.unlessUnreadable(name, err)
	}
	if len(b)%entryBytes != 0 {
		x.checked.report(name, true, "index size is %d bytes, not a multiple of %d", len(b), entryBytes)
	}
	entries := valid(b)
	if n := len(b) / entryBytes; len(entries) < n {
		x.checked.report(name, true, "entry %d of %d %s", len(entries), n, wrong)
	}
	return entries, nil
}

func (x *indexChecker) report(suffix, format string, args ...any) {
	if len(x.found) < problemsMax {
		x.found = append(x.found, Problem{
			File:       logfile.SegmentName(x.base, suffix),
			Text:       fmt.Sprintf(format, args...),
			Repairable: true,
		})
	}
}

// batch checks and consumes the index entries up to the batch at byte pos, whose last offset is last.
func (x *indexChecker) batch(pos, last, maxTimestamp int64) {
	if !x.any {
		x.any = true
		x.max = batch.NoTimestamp
		x.lastTS = batch.NoTimestamp
	}
	for len(x.offsets) > 0 && int64(x.offsets[0].Pos) <= pos {
		if e := x.offsets[0]; int64(e.Pos) != pos || x.base+int64(e.Rel) != last {
			x.report(logfile.IndexSuffix, "index entry (offset %d, position %d) does not match any batch", x.base+int64(e.Rel), e.Pos)
		}
		x.offsets = x.offsets[1:]
	}
	x.max = max(x.max, maxTimestamp)
	for len(x.times) > 0 && x.base+int64(x.times[0].Rel) <= last {
		if e := x.times[0]; x.base+int64(e.Rel) != last || e.Timestamp != maxTimestamp || e.Timestamp != x.max {
			x.report(logfile.TimeIndexSuffix, "time index entry (timestamp %d, offset %d) does not match the largest timestamp at that offset", e.Timestamp, x.base+int64(e.Rel))
			x.lastBad = true
		}
		x.lastTS = x.times[0].Timestamp
		x.times = x.times[1:]
	}
}

// finish checks that no index entries remain after the last batch, and that the last time entry of a closed segment
// holds its largest timestamp.
func (x *indexChecker) finish(active bool) {
	if len(x.offsets) > 0 {
		x.report(logfile.IndexSuffix, "%d index entries point past the last batch", len(x.offsets))
	}
	if len(x.times) > 0 {
		x.report(logfile.TimeIndexSuffix, "%d index entries point past the last batch", len(x.times))
	}
	timeIndex := filepath.Join(x.checked.log.Dir, logfile.SegmentName(x.base, logfile.TimeIndexSuffix))
	_, err := x.checked.fsys.Stat(timeIndex)
	needsMax := x.any && !active && err == nil
	if needsMax && x.lastTS != x.max && !x.lastBad {
		x.report(logfile.TimeIndexSuffix, "time index ends with timestamp %d, but the segment's largest is %d", x.lastTS, x.max)
	}
}

// Repair rebuilds invalid indexes, epoch files and partition.metadata. It changes no other file, and never a batch. It
// returns the repaired files and the problems that remain.
func (c *Checked) Repair() (repaired []string, left []Problem, err error) {
	for _, p := range c.Problems {
		if !p.Repairable || slices.Contains(repaired, p.File) {
			continue
		}
		if base, ofSegment := logfile.AnySegmentBase(p.File); ofSegment {
			err = repairIndex(c.log.FS, c.log.Dir, base)
		} else if p.File == logfile.EpochFileName {
			err = c.repairEpochs()
		} else {
			metadata := logfile.EncodeMetadata(c.log.TopicID)
			err = disk.WriteFileAtomic(c.log.FS, filepath.Join(c.log.Dir, p.File), metadata)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("repair %s: %w", c.log.Dir, err)
		}
		repaired = append(repaired, p.File)
	}
	if repaired == nil {
		return nil, c.Problems, nil
	}
	again := c.log
	again.Visit = nil
	now, err := again.Check()
	return repaired, now.Problems, err
}

// repairIndex rebuilds both indexes of a segment.
func repairIndex(fsys disk.FS, dir string, base int64) error {
	f, size, err := openSized(fsys, filepath.Join(dir, logfile.SegmentName(base, logfile.LogSuffix)))
	if err != nil {
		return err
	}
	defer f.Close()
	if size > math.MaxInt32 {
		return fmt.Errorf("%w: segment %d is too large (%d bytes)", logfile.ErrCorrupt, base, size)
	}
	b := logfile.NewIndexBuilder(base, logfile.IntervalBytesDefault)
	b.Limit = logfile.IndexBytesDefault / logfile.OffsetEntryBytes
	if err := b.AddBatches(f, 0, size); err != nil {
		return err
	}
	b.AddTime()
	// Write the time index first. A segment without one is treated as not indexed.
	timeIndex := filepath.Join(dir, logfile.SegmentName(base, logfile.TimeIndexSuffix))
	if err := disk.WriteFileAtomic(fsys, timeIndex, logfile.EncodeTimes(b.Times)); err != nil {
		return fmt.Errorf("%w: write time index %s: %w", logfile.ErrIO, filepath.Base(dir), err)
	}
	offsetIndex := filepath.Join(dir, logfile.SegmentName(base, logfile.IndexSuffix))
	if err := disk.WriteFileAtomic(fsys, offsetIndex, logfile.EncodeOffsets(b.Offsets)); err != nil {
		return fmt.Errorf("%w: write index %s: %w", logfile.ErrIO, filepath.Base(dir), err)
	}
	return nil
}

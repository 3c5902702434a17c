package logcheck

import (
	"path/filepath"
	"slices"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/journal"
	"ottla/internal/storage/logfile"
)

// Truncation describes the bytes that recovery removed from the end of a log.
type Truncation struct {
	File     string // the segment with the first removed byte, relative to the log's directory
	Position int64
	Bytes    int64 // total over all segments
	// Readable is the offset of the first intact batch in the removed bytes, or -1 if there is none. Such a batch
	// indicates corruption, because killing the broker never leaves an intact batch after a torn write. Batches of
	// expired segments do not count.
	Readable int64
	Flipped  bool // the first removed batch is intact except for one bit, which also indicates corruption
}

// FindTruncation compares a log's directory before and after its recovery. Bytes is 0 if nothing was truncated.
func FindTruncation(before, after disk.FS, dir string) (Truncation, error) {
	cut := Truncation{Readable: -1}
	names, err := after.List(dir)
	if err != nil {
		return cut, err
	}
	last := int64(-1)
	if kept := segmentBases(names); len(kept) > 0 {
		last = kept[len(kept)-1]
	}
	if before, err = withSwaps(before, dir); err != nil {
		return cut, err
	}
	if names, err = before.List(dir); err != nil {
		return cut, err
	}
	var expired int64 // Check reports an unreadable log start. Here, it only means that every batch counts.
	if s, err := logfile.ReadStart(before, filepath.Join(dir, logfile.StartFileName)); err == nil {
		expired = min(s.Start, s.Recovery)
	}
	for _, base := range segmentBases(names) {
		name := logfile.SegmentName(base, logfile.LogSuffix)
		from := int64(0)
		switch {
		case base < last:
			continue
		case base == last:
			info, err := after.Stat(filepath.Join(dir, name))
			if err != nil {
				return cut, err
			}
			from = info.Size
		}
		if err := cut.add(before, dir, name, from, expired); err != nil {
			return cut, err
		}
	}
	return cut, nil
}

// segmentBases returns the sorted base offsets of the segments in a directory listing.
func segmentBases(names []string) (bases []int64) {
	for _, name := range names {
		if base, ok := logfile.SegmentBase(name, logfile.LogSuffix); ok {
			bases = append(bases, base)
		}
	}
	slices.Sort(bases)
	return bases
}

// add records that a file was truncated at the position from. Batches below the offset expired are no loss.
func (c *Truncation) add(fsys disk.FS, dir, name string, from, expired int64) error {
	f, size, err := openSized(fsys, filepath.Join(dir, name))
	if err != nil {
		return err
	}
	defer f.Close()
	if size <= from {
		return nil
	}
	if c.Bytes == 0 {
		c.File = name
		c.Position = from
		if c.Flipped, err = logfile.HasFlippedBit(f, from, size); err != nil {
			return err
		}
	}
	c.Bytes += size - from
	if c.Readable >= 0 {
		return nil
	}
	live := func(h batch.Header) bool { return h.LastOffset() >= expired }
	at, h, err := logfile.FindBatch(f, from, size, logfile.FindTriesMax, live)
	if at >= 0 {
		c.Readable = h.BaseOffset
	}
	return err
}

// JournalRecords returns the number of journal records that the next startup will replay. The data directory must not
// be in use. The error wraps logfile.ErrVersion if a newer version wrote the journal, and logfile.ErrCorrupt if its
// files are inconsistent.
func JournalRecords(fsys disk.FS, dir string) (int, error) {
	records, _, err := journal.Read(fsys, dir)
	return len(records), logfile.JournalError(err)
}

package logfile

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"path"
	"path/filepath"
	"strconv"
	"strings"

	"ottla/internal/base/disk"
)

// Suffixes of a segment's files, and of temporary files.
const (
	LogSuffix       = ".log"
	IndexSuffix     = ".index"
	TimeIndexSuffix = ".timeindex"
	TxnIndexSuffix  = ".txnindex"
	TempSuffix      = ".tmp"
	// MergedSuffix names an empty file that marks a segment as merged. Versions that do not merge remove it when they
	// open the log, and their checks accept the name.
	MergedSuffix = ".merged" + TempSuffix
)

// SegmentSuffixes lists the suffixes of all files that belong to a segment.
var SegmentSuffixes = [...]string{LogSuffix, IndexSuffix, TimeIndexSuffix, TxnIndexSuffix, KeysSuffix, MergedSuffix}

// SegmentName returns the name of a segment file. As in Kafka, it is the base offset in twenty digits, plus the suffix.
func SegmentName(base int64, suffix string) string { return fmt.Sprintf("%020d%s", base, suffix) }

// SegmentBase returns the offset in a segment file's name.
func SegmentBase(name, suffix string) (int64, bool) {
	stem, ok := strings.CutSuffix(name, suffix)
	if !ok || len(stem) != 20 || strings.Trim(stem, "0123456789") != "" {
		return 0, false
	}
	base, err := strconv.ParseInt(stem, 10, 64)
	return base, err == nil
}

// AnySegmentBase is like SegmentBase, but accepts the suffix of a segment or of any of its indexes.
func AnySegmentBase(name string) (int64, bool) {
	for _, suffix := range SegmentSuffixes {
		if base, ok := SegmentBase(name, suffix); ok {
			return base, true
		}
	}
	return 0, false
}

// OldSegments returns a function that reports whether a file belongs to a segment before the last two of its directory.
// Recovery rarely reads those. paths lists all files, with slashes.
func OldSegments(paths iter.Seq[string]) func(string) bool {
	recent := map[string][2]int64{} // the last two base offsets in each directory, ascending
	for p := range paths {
		dir, name := path.Split(p)
		if base, ok := SegmentBase(name, LogSuffix); ok && base > recent[dir][0] {
			last := recent[dir][1]
			recent[dir] = [2]int64{min(last, base), max(last, base)}
		}
	}
	return func(p string) bool {
		dir, name := path.Split(p)
		base, ok := AnySegmentBase(name)
		return ok && base < recent[dir][0]
	}
}

// RemoveIndexes removes a segment's offset and time indexes, if they exist. It tries both, and returns the first error.
func RemoveIndexes(fsys disk.FS, dir string, base int64) error {
	var first error
	for _, suffix := range []string{TimeIndexSuffix, IndexSuffix} {
		err := fsys.Remove(filepath.Join(dir, SegmentName(base, suffix)))
		if err != nil && !errors.Is(err, fs.ErrNotExist) && first == nil {
			first = err
		}
	}
	return first
}

package logfile

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"

	"ottla/internal/base/disk"
)

// A compacted segment replaces its source segments in four steps:
//
//  1. Write and fsync <base>.log.cleaned. After a crash, recovery removes this file.
//  2. Rename it to <base>-<end>.log.swap, and fsync the directory. From now on, recovery completes the swap.
//  3. Remove all old indexes and all old segments but the first, and fsync the directory, so that
//     no old file can reappear once the swap file is gone.
//  4. Rename the swap file to <base>.log, replacing the first old segment, and fsync the directory.
//
// [base, end) is the offset range of the old segments. It is in the name because recovery must remove the remaining old
// segments, and cannot derive the range from the new segment, whose batches may end much earlier.
const (
	CleanedSuffix = ".cleaned"
	swapSuffix    = ".log.swap"
)

// IsBeingCleaned reports whether a path has a CleanedName. Recovery removes such a file without reading it.
func IsBeingCleaned(path string) bool { return strings.HasSuffix(path, LogSuffix+CleanedSuffix) }

// CleanedName returns the name of a compacted segment while it is being written.
func CleanedName(base int64) string { return SegmentName(base, LogSuffix+CleanedSuffix) }

// SwapName returns the name of the swap file that replaces the offsets [base, end).
func SwapName(base, end int64) string { return fmt.Sprintf("%020d-%020d%s", base, end, swapSuffix) }

// parseSwapName returns the offset range in the name of a swap file.
func parseSwapName(name string) (base, end int64, ok bool) {
	stem, ok := strings.CutSuffix(name, swapSuffix)
	if !ok || len(stem) != 41 || stem[20] != '-' || strings.Trim(stem[:20]+stem[21:], "0123456789") != "" {
		return 0, 0, false
	}
	base, err1 := strconv.ParseInt(stem[:20], 10, 64)
	end, err2 := strconv.ParseInt(stem[21:], 10, 64)
	return base, end, err1 == nil && err2 == nil && base < end
}

// IsSwap reports whether name is the name of a swap file.
func IsSwap(name string) bool { _, _, ok := parseSwapName(name); return ok }

// FinishSwaps completes the segment swaps that a crash interrupted. names is the listing of dir. It reports whether it
// changed the directory.
func FinishSwaps(fsys disk.FS, dir string, names []string) (changed bool, err error) {
	for _, name := range names {
		base, end, ok := parseSwapName(name)
		if !ok {
			continue
		}
		// Rename last: while the swap file exists, the next start repeats the removal.
		err := RemoveReplaced(fsys, dir, names, base, end)
		if err == nil {
			err = fsys.Rename(filepath.Join(dir, name), filepath.Join(dir, SegmentName(base, LogSuffix)))
		}
		if err == nil {
			err = fsys.SyncDir(dir)
		}
		if err != nil {
			return changed, err
		}
		changed = true
	}
	return changed, nil
}

// RemoveReplaced durably removes the files in names that the swap file for [base, end) replaces. It keeps the first
// segment, which the final rename overwrites, and its mark of a merge. It also removes TimesFileName, which describes
// the old segments.
func RemoveReplaced(fsys disk.FS, dir string, names []string, base, end int64) error {
	if err := fsys.Remove(filepath.Join(dir, TimesFileName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, name := range names {
		at, isSegment := AnySegmentBase(name)
		if !isSegment || at < base || at >= end {
			continue
		}
		if name == SegmentName(base, LogSuffix) || name == SegmentName(base, MergedSuffix) {
			continue
		}
		if err := fsys.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return fsys.SyncDir(dir)
}

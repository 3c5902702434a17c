package logcheck

import (
	"errors"
	"io"
	"path/filepath"

	"ottla/internal/base/disk"
	"ottla/internal/storage/logfile"
)

// lastExpired reports whether the last segment file of a log is entirely below the log start. When retention empties a
// log, the new segment has no file until it is written, and a power loss can bring back a torn part of the old one.
//
// Older versions could append to such a file, so its headers decide. If they cannot be read, the result is false, and
// the caller finds the error when it reads the segment.
func lastExpired(fsys disk.FS, dir string, base int64, s logfile.StartFile) bool {
	if base >= s.Start || s.Recovery != s.Start {
		return false
	}
	f, size, err := openSized(fsys, filepath.Join(dir, logfile.SegmentName(base, logfile.LogSuffix)))
	if err != nil {
		return false
	}
	defer f.Close()
	sc := logfile.NewScanner(f, 0, size)
	defer sc.Close()
	for {
		if h, err := sc.Next(); err != nil || h.LastOffset() >= s.Start {
			return errors.Is(err, io.EOF)
		}
	}
}

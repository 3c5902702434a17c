package logcheck

import (
	"errors"
	"io"
	"path/filepath"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logfile"
)

// lastExpired reports whether the last segment file of a log is entirely below the log start. When retention empties a
// log, the new segment has no file until it is written, and a power loss can bring back a torn part of the old one.
//
// Older versions could append to such a file, so its headers decide. After a hole, its intact batches do. If it cannot
// be read, the result is false, and the caller finds the error when it reads the segment.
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
	live := func(h batch.Header) bool { return h.LastOffset() >= s.Start }
	for {
		position := sc.Pos
		h, err := sc.Next()
		if errors.Is(err, logfile.ErrCorrupt) {
			at, _, err := logfile.FindBatch(f, position, size, logfile.FindTriesMax, live)
			return err == nil && at < 0
		}
		if err != nil || live(h) {
			return errors.Is(err, io.EOF)
		}
	}
}

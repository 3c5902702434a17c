package node

import (
	"errors"
	"io/fs"
	"path/filepath"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/storage/catalog"
)

const (
	// lastRestoreName is the file that holds the time of a directory's first start after its last restore.
	lastRestoreName     = ".ottla-last-restore"
	lastRestoreBytesMax = 4096
)

// updateLastRestore returns when dir was last restored from a backup, or the zero time. It must precede
// Catalog.BeginRun, which removes the mark of a restore.
func updateLastRestore(fsys disk.FS, dir string) (time.Time, error) {
	name := filepath.Join(dir, lastRestoreName)
	_, err := fsys.Stat(filepath.Join(dir, catalog.RestoredName))
	if err == nil {
		return writeCurrentTime(fsys, name)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return time.Time{}, err
	}
	text, err := disk.ReadFile(fsys, name, lastRestoreBytesMax)
	if errors.Is(err, fs.ErrNotExist) {
		return time.Time{}, nil
	}
	if err != nil {
		return time.Time{}, err
	}
	last, err := time.Parse(time.RFC3339Nano, string(text))
	if err != nil { // A later time is safe, because it only gives more producers a new id.
		return writeCurrentTime(fsys, name)
	}
	return last, nil
}

func writeCurrentTime(fsys disk.FS, name string) (time.Time, error) {
	now := time.Now().UTC().Truncate(time.Millisecond) // like the times of transactions
	return now, disk.WriteFileAtomic(fsys, name, []byte(now.Format(time.RFC3339Nano)))
}

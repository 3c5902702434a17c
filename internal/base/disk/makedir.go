package disk

import (
	"errors"
	"io/fs"
	"path/filepath"
	"syscall"
)

// MakeDir is like MkdirAll, but also makes the directory entries durable. Otherwise a power loss could lose a directory
// with all its files. It syncs the entry even if dir already exists, because the process that created it may have been
// killed before the sync.
func MakeDir(fsys FS, dir string) error {
	dir = filepath.Clean(dir)
	if _, err := fsys.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		if parent := filepath.Dir(dir); parent != dir {
			if err := MakeDir(fsys, parent); err != nil {
				return err
			}
		}
	}
	if err := fsys.MkdirAll(dir); err != nil { // also fails if dir is a file
		return err
	}
	return syncName(fsys, dir)
}

// syncName makes the directory entry of dir durable by syncing its parent. That is impossible if the parent is not
// readable (mode 711), or if its file system cannot sync directories. syncName then syncs the whole file system that
// holds dir. That misses the entry if dir is a mount point, which is harmless because Ottla never creates one.
func syncName(fsys FS, dir string) error {
	err := fsys.SyncDir(filepath.Dir(dir))
	for _, cannot := range []error{fs.ErrPermission, syscall.EINVAL, syscall.EROFS} {
		if errors.Is(err, cannot) {
			return fsys.SyncFS(dir)
		}
	}
	return err
}

package clustertool

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"slices"

	"ottla/internal/base/disk"
	"ottla/internal/node"
	"ottla/internal/storage/catalog"
)

// notData lists the names that a restore neither copies nor counts as content of its target.
var notData = []string{node.LockName, "lost+found"}

// Backup is the data directory of a single broker, locked for a restore.
type Backup struct{ sourceLock }

// OpenBackup keeps brokers away from dir until Close. It changes nothing.
func OpenBackup(fsys disk.FS, dir string) (*Backup, error) {
	if err := cmp.Or(node.RefuseVolumes(fsys, dir), node.LostCatalog(fsys, dir)); err != nil {
		return nil, err
	}
	if _, err := importSources(fsys, dir); err != nil {
		return nil, err
	}
	b := &Backup{sourceLock{fs: fsys, dir: dir}}
	if err := b.take(); err != nil {
		return nil, err
	}
	return b, nil
}

// Close releases the lock.
func (b *Backup) Close() error { return b.release() }

// Mark durably marks the backup itself as restored.
func (b *Backup) Mark() error {
	if err := markRestored(b.fs, b.dir); err != nil {
		return err
	}
	return b.verify()
}

// markRestored keeps an existing mark, which may hold the inventory of an export.
func markRestored(fsys disk.FS, dir string) error {
	_, err := fsys.Stat(filepath.Join(dir, catalog.RestoredName))
	if errors.Is(err, fs.ErrNotExist) {
		err = catalog.MarkRestored(fsys, dir)
	}
	if err != nil {
		return fmt.Errorf("failed to mark %s as restored: %w", dir, err)
	}
	return fsys.SyncDir(dir)
}

// CheckTarget returns an error if CopyTo would reject dir. It changes nothing.
func (b *Backup) CheckTarget(dir string) error {
	if isInside(resolveLinks(dir), resolveLinks(b.dir)) {
		return fmt.Errorf("%s is the backup or is inside it; choose another directory, or use --in-place for a snapshot", dir)
	}
	target := sourceLock{fs: b.fs, dir: dir}
	if err := target.take(); err != nil {
		return err
	}
	_, err := b.leftovers(dir)
	return errors.Join(err, target.release())
}

// resolveLinks follows the symbolic links in the part of a path that exists.
func resolveLinks(path string) string {
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(resolveLinks(parent), filepath.Base(path))
	}
	return path
}

// leftovers returns the names that an interrupted restore has copied to dir. Any other content is an error.
func (b *Backup) leftovers(dir string) (copied []string, _ error) {
	names, err := b.fs.List(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("failed to check that %s is empty: %w", dir, err)
	}
	var expected []string
	if slices.Contains(names, node.UnfinishedRestoreName) && !slices.Contains(names, catalog.LogName) {
		if expected, err = b.fs.List(b.dir); err != nil {
			return nil, err
		}
		expected = append(expected, catalog.RestoredName)
	}
	for _, name := range names {
		if name == node.UnfinishedRestoreName || slices.Contains(notData, name) {
			continue
		}
		if !slices.Contains(expected, name) {
			return nil, fmt.Errorf("%s is not empty (it has %s), and a restore never overwrites data; move it aside, or choose a new directory", dir, name)
		}
		copied = append(copied, name)
	}
	return copied, nil
}

// CopyTo copies the backup to dir, and marks the copy as restored. After a failure, it can be called again.
//
// No version of the broker starts on a directory that has a visible file but no catalog. So the catalog is copied
// first, under another name, and is renamed when all else is durable. dir itself may be a mount point or a link.
func (b *Backup) CopyTo(dir string) (err error) {
	if err := b.CheckTarget(dir); err != nil {
		return err
	}
	if err := disk.MakeDir(b.fs, dir); err != nil {
		return err
	}
	lock, err := b.fs.Lock(filepath.Join(dir, node.LockName))
	if err != nil {
		return fmt.Errorf("failed to lock %s: %w", dir, err)
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if err := b.startCopy(dir); err != nil {
		return err
	}
	err = disk.CopyTree(b.fs, dir, b.fs, b.dir, func(path string) bool {
		return path == catalog.LogName || path == node.UnfinishedRestoreName || slices.Contains(notData, path)
	})
	if err := cmp.Or(b.verify(), err); err != nil {
		return err
	}
	if err := markRestored(b.fs, dir); err != nil {
		return err
	}
	if err := b.fs.SyncFS(dir); err != nil {
		return err
	}
	unfinished := filepath.Join(dir, node.UnfinishedRestoreName)
	if err := b.fs.Rename(unfinished, filepath.Join(dir, catalog.LogName)); err != nil {
		return err
	}
	return b.fs.SyncDir(dir)
}

// startCopy leaves dir with only the catalog, under its temporary name. The caller must have locked dir.
func (b *Backup) startCopy(dir string) error {
	leftovers, err := b.leftovers(dir)
	if err != nil {
		return err
	}
	for _, name := range leftovers {
		if err := b.fs.RemoveAll(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	content, err := disk.ReadFile(b.fs, filepath.Join(b.dir, catalog.LogName), math.MaxInt32)
	if err != nil {
		return err
	}
	if err := disk.WriteFileSynced(b.fs, filepath.Join(dir, node.UnfinishedRestoreName), content); err != nil {
		return err
	}
	return b.fs.SyncDir(dir)
}

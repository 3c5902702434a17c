package volume

import (
	"errors"
	"io"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"ottla/internal/base/disk"
)

// heldFilesMax is how many files one removal holds open; see holdOpen.
const heldFilesMax = 256

// FS returns the volume as a file system. A sync blocks until all earlier changes are committed. A crash can lose only
// the most recent changes, and never reorders them.
func (v *Volume) FS() disk.FS { return directory{volume: v} }

// Background is like FS, but syncs return immediately. It is for changes whose durability no caller waits for. They are
// still committed in order with all others.
func (v *Volume) Background() disk.FS { return directory{volume: v, lazy: true} }

// Ordered implements disk.Ordered.
func (directory) Ordered() bool { return true }

// directory implements disk.FS on a volume. Each operation is validated against the file table, and then applied to the
// local copy.
type directory struct {
	volume *Volume
	lazy   bool // syncs return immediately; see Volume.Background
}

// rel returns the slash-separated path of a file relative to the volume's root.
func (d directory) rel(op, name string) (string, error) {
	rel, err := filepath.Rel(d.volume.options.Dir, name)
	if err != nil || rel == ".." || strings.HasPrefix(rel, ".."+string(filepath.Separator)) || rel == cacheName {
		return "", pathError(op, name, fs.ErrPermission)
	}
	return filepath.ToSlash(rel), nil
}

func pathError(op, name string, err error) error { return &fs.PathError{Op: op, Path: name, Err: err} }

func (d directory) sync() error {
	if d.lazy {
		return nil
	}
	return d.volume.sync()
}

// StartSync implements disk.SyncStarter.
func (d directory) StartSync() int64 {
	if d.lazy {
		return 0
	}
	return d.volume.startSync()
}

// AwaitSync implements disk.SyncStarter.
func (d directory) AwaitSync(mark int64) (int64, error) { return d.volume.awaitSync(mark) }

func (d directory) Open(name string) (disk.File, error) { return d.open(name, false, true) }

func (d directory) OpenReadWrite(name string, create bool) (disk.File, error) {
	return d.open(name, create, false)
}

func (d directory) Create(name string) (disk.File, error) {
	f, err := d.open(name, true, false)
	if err != nil {
		return nil, err
	}
	size, err := f.Size()
	if size > 0 {
		err = f.Truncate(0)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// open opens a file of the table. If create is set, it records a new one if the name is free.
func (d directory) open(name string, create, readOnly bool) (_ disk.File, err error) {
	rel, err := d.rel("open", name)
	if err != nil {
		return nil, err
	}
	v := d.volume
	defer func() { err = v.failIfDamaged(nil, err) }() // runs after the unlock, because it takes v.mu
	v.mu.Lock()
	defer v.mu.Unlock()
	// A create is a change, so it must wait for a split (rule 11).
	for create && v.mu.err == nil && v.mu.splitTo != 0 {
		v.waitLocked()
	}
	t := v.mu.table
	var local disk.File
	switch {
	case v.mu.err != nil && create:
		return nil, v.mu.err
	case t.names[rel] != nil:
		local, err = v.openLocalLocked(t.names[rel], true)
	case t.isDir(rel):
		return nil, pathError("open", name, syscall.EISDIR)
	case !create || !t.isDir(path.Dir(rel)):
		return nil, pathError("open", name, fs.ErrNotExist)
	default:
		if local, err = v.createLocal(rel); err == nil {
			v.recordLocked(&change{kind: kindCreate, id: t.next, name: rel})
		}
	}
	if err != nil {
		return nil, localError(err)
	}
	return &openFile{fsys: d, file: t.names[rel], local: local, readOnly: readOnly}, nil
}

// changeName performs and records a remove, rename or mkdir. The callback allowed validates it against the file table,
// and the callback do applies it to the local copy.
func (d directory) changeName(op, name string, c *change, allowed func(t *table) error, do func() error) (err error) {
	if c.name, err = d.rel(op, name); err != nil {
		return err
	}
	if c.name == "." || c.to == "." {
		return pathError(op, name, fs.ErrPermission)
	}
	v := d.volume
	return v.failIfDamaged(nil, v.change(func() error {
		if err := allowed(v.mu.table); err != nil {
			return pathError(op, name, err)
		}
		if c.name == c.to { // A rename to the same name changes nothing.
			return nil
		}
		// Change the local copy first, so that an operation that fails is not recorded.
		if err := do(); err != nil {
			return localError(err)
		}
		v.recordLocked(c)
		return nil
	}))
}

// holdOpen opens the local files at or below name, and returns a function that closes them. A file system frees a
// removed file at its last close, which can take seconds on a busy disk, even for a small file. Holding the files open
// moves that delay outside the volume's lock.
func (d directory) holdOpen(name string) (release func()) {
	var held []disk.File
	if rel, err := d.rel("remove", name); err == nil {
		held = d.volume.openTree(rel)
	}
	return func() {
		for _, local := range held {
			_ = local.Close() // The handle is read-only, so the error does not matter.
		}
	}
}

// openTree opens up to heldFilesMax local files at or below root for reading. It skips those that fail to open.
func (v *Volume) openTree(root string) (held []disk.File) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, name := range v.mu.table.tree(root) {
		f := v.mu.table.names[name]
		if f == nil || !f.hasLocalFile() || len(held) == heldFilesMax {
			continue
		}
		if local, err := v.openLocalLocked(f, false); err == nil {
			held = append(held, local)
		}
	}
	return held
}

func (d directory) Remove(name string) error {
	defer d.holdOpen(name)()
	c := &change{kind: kindRemove}
	allowed := func(t *table) error { return t.checkRemove(c.name) }
	// Use RemoveAll, because a failed MkdirAll may have left local subdirectories that the file table does not list.
	return d.changeName("remove", name, c, allowed, func() error { return d.volume.options.Local.RemoveAll(name) })
}

// checkRemove returns an error unless name is a file or an empty directory.
func (t *table) checkRemove(name string) error {
	switch {
	case !t.has(name):
		return fs.ErrNotExist
	case len(t.dirs[name]) > 0:
		return syscall.ENOTEMPTY
	}
	return nil
}

func (d directory) RemoveAll(name string) error {
	defer d.holdOpen(name)()
	c := &change{kind: kindTree}
	allowed := func(t *table) error { return t.checkDirs(path.Dir(c.name)) }
	return d.changeName("remove", name, c, allowed, func() error {
		err := d.volume.options.Local.RemoveAll(name)
		if err != nil {
			d.volume.recordMissingLocked(c.name)
		}
		return err
	})
}

// recordMissingLocked records the removal of the entries that a failed RemoveAll did delete.
func (v *Volume) recordMissingLocked(tree string) {
	for _, name := range slices.Backward(v.mu.table.tree(tree)) { // children before their directory
		if _, err := v.options.Local.Stat(v.path(name)); errors.Is(err, fs.ErrNotExist) {
			v.recordLocked(&change{kind: kindRemove, name: name})
		}
	}
}

func (d directory) Rename(oldName, newName string) (err error) {
	c := &change{kind: kindRename}
	if c.to, err = d.rel("rename", newName); err != nil {
		return err
	}
	defer d.holdOpen(newName)()
	allowed := func(t *table) error { return t.checkRename(c.name, c.to) }
	return d.changeName("rename", oldName, c, allowed, func() error { return d.volume.renameLocal(c.name, c.to) })
}

// checkRename returns an error unless from may be renamed to the given name.
func (t *table) checkRename(from, to string) error {
	if !t.has(from) || !t.isDir(path.Dir(to)) {
		return fs.ErrNotExist
	}
	if from == to { // Nothing is replaced, so this is allowed for a directory too.
		return nil
	}
	switch {
	case strings.HasPrefix(to, from+"/"):
		return fs.ErrInvalid
	case t.isDir(to): // Like os.Rename, never replace a directory.
		return fs.ErrExist
	case t.isDir(from) && t.has(to):
		return syscall.ENOTDIR
	}
	return nil
}

func (d directory) MkdirAll(dir string) error {
	if info, err := d.Stat(dir); err == nil && info.Dir {
		return nil
	}
	c := &change{kind: kindMkdir}
	allowed := func(t *table) error { return t.checkDirs(c.name) }
	return d.changeName("mkdir", dir, c, allowed, func() error { return d.volume.options.Local.MkdirAll(dir) })
}

// checkDirs returns an error if dir or one of its parents is a file.
func (t *table) checkDirs(dir string) error {
	for ; dir != "."; dir = path.Dir(dir) {
		if t.names[dir] != nil {
			return syscall.ENOTDIR
		}
	}
	return nil
}

func (d directory) List(dir string) (names []string, err error) {
	err = d.withDir(dir, func(t *table, rel string) { names = t.entries(rel) })
	return names, err
}

// FileSizes implements disk.SizeLister.
func (d directory) FileSizes(dir, suffix string) (map[string]int64, error) {
	sizes := map[string]int64{}
	return sizes, d.withDir(dir, func(t *table, rel string) {
		for name := range t.dirs[rel] {
			if !strings.HasSuffix(name, suffix) {
				continue
			}
			if f := t.names[path.Join(rel, name)]; f != nil {
				sizes[name] = f.info().Size
			}
		}
	})
}

// withDir calls read with the volume locked, if dir is a directory.
func (d directory) withDir(dir string, read func(t *table, rel string)) error {
	rel, err := d.rel("list", dir)
	if err != nil {
		return err
	}
	d.volume.mu.Lock()
	defer d.volume.mu.Unlock()
	switch t := d.volume.mu.table; {
	case t.isDir(rel):
		read(t, rel)
		return nil
	case t.has(rel):
		return pathError("list", dir, syscall.ENOTDIR)
	}
	return pathError("list", dir, fs.ErrNotExist)
}

func (d directory) Stat(name string) (disk.Info, error) {
	rel, err := d.rel("stat", name)
	if err != nil {
		return disk.Info{}, err
	}
	d.volume.mu.Lock()
	f := d.volume.mu.table.names[rel]
	isDir := d.volume.mu.table.isDir(rel)
	d.volume.mu.Unlock()
	switch {
	case f != nil:
		return f.info(), nil
	case isDir:
		return disk.Info{Dir: true}, nil
	}
	return disk.Info{}, pathError("stat", name, fs.ErrNotExist)
}

func (d directory) SyncDir(dir string) error {
	if _, err := d.Stat(dir); err != nil {
		return err
	}
	return d.sync()
}

func (d directory) KeepForSyncFS(dir string) error {
	_, err := d.Stat(dir)
	return err
}

func (d directory) SyncFS(dir string) error { return d.SyncDir(dir) }

// Lock takes a file lock that excludes only processes on this machine. The lock file is an ordinary file of the volume.
func (d directory) Lock(name string) (io.Closer, error) {
	f, err := d.OpenReadWrite(name, true)
	if err == nil {
		err = f.Close()
	}
	if err != nil {
		return nil, err
	}
	return d.volume.options.Local.Lock(name)
}

// FreeBytes returns the free space of the local disk. If the disk is almost full, perhaps because of another program,
// it evicts cached data first.
func (d directory) FreeBytes(string) (int64, error) {
	free, err := d.volume.options.Local.FreeBytes(d.volume.options.Dir)
	if err != nil || free >= d.volume.options.FreeBytesMin+evictBytes {
		return free, err
	}
	d.volume.evict()
	return d.volume.options.Local.FreeBytes(d.volume.options.Dir)
}

func (d directory) FreeFiles(string) (int64, error) {
	return d.volume.options.Local.FreeFiles(d.volume.options.Dir)
}

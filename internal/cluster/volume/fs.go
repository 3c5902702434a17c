package volume

import (
	"errors"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ottla/internal/disk"
)

// FS is the directory. Its syncs return when all changes up to then are committed; a crash takes changes back only from the end.
func (v *Volume) FS() disk.FS { return directory{v, false} }

// Background is the same directory for changes that nobody waits for: a sync returns at once. The order of all changes is kept.
func (v *Volume) Background() disk.FS { return directory{v, true} }

// Ordered implements disk.Ordered.
func (directory) Ordered() bool { return true }

type directory struct {
	v    *Volume
	lazy bool
}

// rel returns the name of a file within the volume, with slashes.
func (d directory) rel(op, name string) (string, error) {
	rel, err := filepath.Rel(d.v.o.Dir, name)
	if err != nil || rel == ".." || strings.HasPrefix(rel, ".."+string(filepath.Separator)) || rel == cacheName {
		return "", &fs.PathError{Op: op, Path: name, Err: fs.ErrPermission}
	}
	return filepath.ToSlash(rel), nil
}

// change makes a change of the local copy, and has it committed later.
func (v *Volume) change(c *change, do func() error) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	for v.mu.err == nil && v.fullLocked() {
		v.waitLocked()
	}
	if v.mu.err != nil {
		return v.mu.err
	}
	err := do()
	if err == nil || len(c.data) > 0 { // also a part of a write is there
		v.recordLocked(c)
	}
	return err
}

// fullLocked says that a change has to wait: for commits, or for a checkpoint, so that a take-over never reads the log of more than two of them.
func (v *Volume) fullLocked() bool {
	waiting := int64(len(v.mu.changes))
	if waiting >= waitingBytesMax || v.o.CheckpointBytes <= 0 || v.mu.bytes+waiting < 2*v.o.CheckpointBytes {
		return waiting >= waitingBytesMax
	}
	return v.mu.cutting || !v.mu.busy && v.dueLocked() // one that begins now, without any change
}

func (v *Volume) recordLocked(c *change) {
	if v.inspected {
		v.mu.t.apply(c)
		return
	}
	if len(v.mu.changes) == 0 {
		v.mu.since = time.Now()
		v.signal() // it is due one day
	}
	if size := len(v.mu.changes); cap(v.mu.changes)-size < len(c.data) { // append grows by a quarter, and so copies each byte five times
		v.mu.changes = slices.Grow(v.mu.changes, len(c.data)+max(size, v.mu.lastBytes-size))
	}
	v.mu.changes = c.append(v.mu.changes)
	v.mu.t.apply(c)
	v.mu.count++
}

func (d directory) sync() error {
	if d.lazy {
		return nil
	}
	return d.v.sync()
}

func (d directory) Open(name string) (disk.File, error) {
	f, err := d.open(name, false, false)
	if err != nil {
		return nil, err
	}
	return readOnly{f}, nil
}

func (d directory) OpenReadWrite(name string, create bool) (disk.File, error) {
	return d.open(name, create, false)
}

func (d directory) Create(name string) (disk.File, error) { return d.open(name, true, true) }

func (d directory) open(name string, create, empty bool) (disk.File, error) {
	rel, err := d.rel("open", name)
	if err != nil {
		return nil, err
	}
	v := d.v
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.mu.err != nil && create {
		return nil, v.mu.err
	}
	known := v.mu.t.names[rel]
	var f disk.File
	switch {
	case !empty:
		f, err = v.o.Local.OpenReadWrite(name, create)
	case known == nil:
		f, err = v.o.Local.Create(name)
	default:
		err = known.local.cut(0, func() (err error) {
			f, err = v.o.Local.Create(name)
			return err
		})
	}
	if err != nil {
		return nil, err
	}
	if known == nil {
		v.recordLocked(&change{kind: kindCreate, id: v.mu.t.next, name: rel})
		known = v.mu.t.names[rel]
	} else if empty && known.size > 0 {
		v.recordLocked(&change{kind: kindTruncate, id: known.id})
	}
	return &openFile{f, d, known}, nil
}

func (d directory) Remove(name string) error {
	return d.named("remove", kindRemove, name, func() error { return d.v.o.Local.Remove(name) })
}

func (d directory) RemoveAll(name string) error {
	return d.named("remove", kindTree, name, func() error {
		err := d.v.o.Local.RemoveAll(name)
		if err != nil {
			d.v.recordMissingLocked(name)
		}
		return err
	})
}

// recordMissingLocked records what a removal of a tree that failed has removed.
func (v *Volume) recordMissingLocked(tree string) {
	rel, err := directory{v: v}.rel("remove", tree)
	if err != nil {
		return
	}
	names := slices.AppendSeq(slices.Collect(maps.Keys(below(v.mu.t.names, rel))), maps.Keys(below(v.mu.t.dirs, rel)))
	slices.Sort(names)
	for _, name := range slices.Backward(names) { // what is in a directory before that
		if _, err := v.o.Local.Stat(v.path(name)); errors.Is(err, fs.ErrNotExist) {
			v.recordLocked(&change{kind: kindRemove, name: name})
		}
	}
}

func (d directory) named(op string, k kind, name string, do func() error) error {
	rel, err := d.rel(op, name)
	if err == nil && rel == "." {
		err = &fs.PathError{Op: op, Path: name, Err: fs.ErrPermission}
	}
	if err != nil {
		return err
	}
	return d.v.change(&change{kind: k, name: rel}, do)
}

func (d directory) Rename(oldName, newName string) error {
	from, err := d.rel("rename", oldName)
	if err != nil {
		return err
	}
	to, err := d.rel("rename", newName)
	if err != nil || from == to {
		return err
	}
	return d.v.change(&change{kind: kindRename, name: from, to: to}, func() error { return d.v.o.Local.Rename(oldName, newName) })
}

func (d directory) MkdirAll(dir string) error {
	if info, err := d.Stat(dir); err == nil && info.Dir && d.hasDir(dir) {
		return nil
	}
	return d.named("mkdir", kindMkdir, dir, func() error { return d.v.o.Local.MkdirAll(dir) })
}

// hasDir says whether a directory is part of the volume. One that a call has made which failed is not.
func (d directory) hasDir(dir string) bool {
	rel, err := d.rel("mkdir", dir)
	d.v.mu.Lock()
	defer d.v.mu.Unlock()
	_, known := d.v.mu.t.dirs[rel]
	return err == nil && (known || rel == ".")
}

func (d directory) List(dir string) ([]string, error) {
	rel, err := d.rel("list", dir)
	if err != nil {
		return nil, err
	}
	names, err := d.v.o.Local.List(dir)
	if rel == "." {
		for i, name := range names {
			if name == cacheName {
				return append(names[:i:i], names[i+1:]...), err
			}
		}
	}
	return names, err
}

func (d directory) Stat(name string) (disk.Info, error) {
	rel, err := d.rel("stat", name)
	if err != nil {
		return disk.Info{}, err
	}
	d.v.mu.Lock()
	known := d.v.mu.t.names[rel]
	d.v.mu.Unlock()
	if known != nil { // it has no size while it is emptied
		known.local.mu.RLock()
		defer known.local.mu.RUnlock()
	}
	return d.v.o.Local.Stat(name)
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

// Lock takes a lock among the processes of this machine. Of the volume the file is a part as any other.
func (d directory) Lock(name string) (io.Closer, error) {
	f, err := d.OpenReadWrite(name, true)
	if err == nil {
		err = f.Close()
	}
	if err != nil {
		return nil, err
	}
	return d.v.o.Local.Lock(name)
}

func (d directory) FreeBytes(dir string) (int64, error) { return d.v.o.Local.FreeBytes(dir) }

func (d directory) FreeFiles(dir string) (int64, error) { return d.v.o.Local.FreeFiles(dir) }

// openFile is a file that may be written to.
type openFile struct {
	disk.File
	d    directory
	file *file
}

// Size waits while the local copy is emptied.
func (f *openFile) Size() (int64, error) {
	f.file.local.mu.RLock()
	defer f.file.local.mu.RUnlock()
	return f.File.Size()
}

func (f *openFile) ReadAt(p []byte, off int64) (int, error) {
	f.file.local.use()
	return f.d.v.read(f.file, f.File, p, off)
}

func (f *openFile) WriteAt(p []byte, off int64) (n int, err error) {
	f.file.local.use()
	c := &change{kind: kindWrite, id: f.file.id, at: off}
	err = f.d.v.change(c, func() (err error) {
		f.file.local.change(off, off+int64(len(p)), func() int64 {
			n, err = f.File.WriteAt(p, off)
			return off + int64(n)
		})
		c.data = p[:n]
		return err
	})
	return n, err
}

func (f *openFile) Truncate(size int64) error {
	return f.d.v.change(&change{kind: kindTruncate, id: f.file.id, at: size}, func() error {
		return f.file.local.cut(size, func() error { return f.File.Truncate(size) })
	})
}

func (f *openFile) Sync() error { return f.d.sync() }

// readOnly is a file that may not be written to. The local file may, as its gaps are filled when they are read.
type readOnly struct{ disk.File }

func (readOnly) WriteAt([]byte, int64) (int, error) { return 0, fs.ErrPermission }
func (readOnly) Truncate(int64) error               { return fs.ErrPermission }
func (readOnly) Sync() error                        { return nil }

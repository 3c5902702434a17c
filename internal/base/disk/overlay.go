package disk

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"ottla/internal/base/iolock"
)

// overlayPage is the size in bytes of the pages that are copied into memory when a file is modified.
const overlayPage = 4096

// overlay is a copy-on-write view of a directory in another file system. All changes are kept in memory.
type overlay struct {
	below    FS
	dir      string
	bytesMax int64

	mu    iolock.Mutex // mu guards the fields below and all nodes. It is held across reads of below.
	root  *overlayNode
	bytes int64 // total size of the modified pages
	locks map[*overlayNode]struct{}
}

// overlayNode is a file or a directory that was looked up or created.
type overlayNode struct {
	below   string // path in the underlying file system; empty for a new node
	isDir   bool
	modTime time.Time
	// entries holds the children that were looked up or changed; a nil value marks a removed child. All others come
	// from the underlying directory.
	entries map[string]*overlayNode

	size int64
	// Unmodified bytes before belowSize come from the underlying file. Those after it are zeros.
	belowSize int64
	// pages holds the modified pages, keyed by offset/overlayPage. A page is shorter than overlayPage if the file ended
	// inside it.
	pages map[int64][]byte
}

// NewOverlay returns a copy-on-write view of dir. Changes are kept in memory, and the underlying file system is only
// read; dir must not change there while the overlay is in use. A write that would exceed bytesMax of memory fails with
// ENOSPC. A write that changes no bytes uses no memory.
func NewOverlay(below FS, dir string, bytesMax int64) FS {
	return &overlay{
		below:    below,
		dir:      filepath.Clean(dir),
		bytesMax: bytesMax,
		root:     &overlayNode{below: filepath.Clean(dir), isDir: true},
		locks:    map[*overlayNode]struct{}{},
	}
}

// overlayPlace identifies a directory entry. The zero value stands for the root.
type overlayPlace struct {
	dir  *overlayNode
	name string
}

// findLocked resolves a path to its directory entry and its node, which is nil if the entry does not exist. The parent
// directory must exist.
func (o *overlay) findLocked(name string) (overlayPlace, *overlayNode, error) {
	rel, err := filepath.Rel(o.dir, name)
	if err != nil || rel == ".." || strings.HasPrefix(rel, ".."+string(filepath.Separator)) {
		return overlayPlace{}, nil, fs.ErrPermission // the path is outside the overlay
	}
	at := overlayPlace{}
	n := o.root
	if rel == "." {
		return at, n, nil
	}
	for part := range strings.SplitSeq(rel, string(filepath.Separator)) {
		switch {
		case n == nil:
			return at, nil, fs.ErrNotExist
		case !n.isDir:
			return at, nil, syscall.ENOTDIR
		}
		at = overlayPlace{n, part}
		if n, err = o.entryLocked(at); err != nil {
			return at, nil, err
		}
	}
	return at, n, nil
}

func (o *overlay) entryLocked(at overlayPlace) (*overlayNode, error) {
	if n, known := at.dir.entries[at.name]; known || at.dir.below == "" {
		return n, nil
	}
	name := filepath.Join(at.dir.below, at.name)
	info, err := o.below.Stat(name)
	if isNotExist(err) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	n := &overlayNode{below: name, isDir: info.Dir, modTime: info.ModTime, size: info.Size, belowSize: info.Size}
	at.put(n)
	return n, nil
}

func isNotExist(err error) bool { return errors.Is(err, fs.ErrNotExist) }

func (p overlayPlace) put(n *overlayNode) {
	if p.dir.entries == nil {
		p.dir.entries = map[string]*overlayNode{}
	}
	p.dir.entries[p.name] = n
}

// existingLocked is like findLocked, but returns fs.ErrNotExist if the entry does not exist.
func (o *overlay) existingLocked(name string) (overlayPlace, *overlayNode, error) {
	at, n, err := o.findLocked(name)
	if err == nil && n == nil {
		err = fs.ErrNotExist
	}
	return at, n, err
}

func (o *overlay) Open(name string) (File, error) { return o.open("open", name, false, false) }

func (o *overlay) OpenReadWrite(name string, create bool) (File, error) {
	return o.open("open", name, create, false)
}

func (o *overlay) Create(name string) (File, error) { return o.open("create", name, true, true) }

func (o *overlay) open(op, name string, create, empty bool) (File, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	at, n, err := o.findLocked(name)
	switch {
	case err != nil:
		return nil, pathError(op, name, err)
	case n == nil && !create:
		return nil, pathError(op, name, fs.ErrNotExist)
	case n == nil:
		n = &overlayNode{modTime: time.Now()}
		at.put(n)
	case n.isDir:
		return nil, pathError(op, name, syscall.EISDIR)
	}
	if empty {
		o.truncateLocked(n, 0)
	}
	f := &overlayFile{overlay: o, node: n, name: name}
	if n.belowSize > 0 {
		if f.below, err = o.below.Open(n.below); err != nil {
			return nil, err
		}
	}
	return f, nil
}

func (o *overlay) Remove(name string) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	at, n, err := o.existingLocked(name)
	if err == nil && n.isDir {
		var names []string
		names, err = o.namesLocked(n)
		if err == nil && len(names) > 0 {
			err = syscall.ENOTEMPTY
		}
	}
	if err == nil {
		err = o.unlinkLocked(at, n)
	}
	return pathError("remove", name, err)
}

func (o *overlay) RemoveAll(name string) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	at, n, err := o.existingLocked(name)
	if isNotExist(err) {
		return nil
	}
	if err == nil {
		err = o.unlinkLocked(at, n)
	}
	return pathError("remove", name, err)
}

func (o *overlay) unlinkLocked(at overlayPlace, n *overlayNode) error {
	if at.dir == nil {
		return fs.ErrInvalid
	}
	at.put(nil)
	o.forgetLocked(n)
	return nil
}

// forgetLocked subtracts the pages of an unlinked tree from the memory in use. Open files remain usable.
func (o *overlay) forgetLocked(n *overlayNode) {
	for _, page := range n.pages {
		o.bytes -= int64(len(page))
	}
	for _, child := range n.entries {
		if child != nil {
			o.forgetLocked(child)
		}
	}
}

func (o *overlay) Rename(oldName, newName string) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	from, n, err := o.existingLocked(oldName)
	if err != nil {
		return pathError("rename", oldName, err)
	}
	to, old, err := o.findLocked(newName)
	switch {
	case err != nil:
		return pathError("rename", newName, err)
	case from.dir == nil || to.dir == nil:
		return pathError("rename", newName, fs.ErrInvalid)
	case old == n:
		return nil
	case old != nil && (old.isDir || n.isDir):
		return pathError("rename", newName, fs.ErrExist)
	}
	if old != nil {
		o.forgetLocked(old)
	}
	from.put(nil)
	to.put(n)
	return nil
}

func (o *overlay) MkdirAll(dir string) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return pathError("mkdir", dir, o.makeDirLocked(dir))
}

func (o *overlay) makeDirLocked(dir string) error {
	at, n, err := o.findLocked(dir)
	if isNotExist(err) {
		err = o.makeDirLocked(filepath.Dir(filepath.Clean(dir)))
		if err == nil {
			at, n, err = o.findLocked(dir)
		}
	}
	switch {
	case err != nil:
		return err
	case n == nil:
		at.put(&overlayNode{isDir: true, modTime: time.Now()})
	case !n.isDir:
		return syscall.ENOTDIR
	}
	return nil
}

func (o *overlay) List(dir string) ([]string, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	_, n, err := o.existingLocked(dir)
	if err != nil {
		return nil, pathError("list", dir, err)
	}
	return o.namesLocked(n)
}

func (o *overlay) namesLocked(n *overlayNode) ([]string, error) {
	if !n.isDir {
		return nil, syscall.ENOTDIR
	}
	names := map[string]struct{}{}
	if n.below != "" {
		below, err := o.below.List(n.below)
		if err != nil {
			return nil, err
		}
		for _, name := range below {
			names[name] = struct{}{}
		}
	}
	for name, entry := range n.entries {
		if entry == nil {
			delete(names, name)
		} else {
			names[name] = struct{}{}
		}
	}
	return slices.Sorted(maps.Keys(names)), nil
}

func (o *overlay) Stat(name string) (Info, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	_, n, err := o.existingLocked(name)
	if err != nil {
		return Info{}, pathError("stat", name, err)
	}
	return Info{Size: n.size, Dir: n.isDir, ModTime: n.modTime}, nil
}

// exists returns an error if dir does not exist. The sync methods do only this check, because an overlay is never
// durable.
func (o *overlay) exists(op, dir string) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	_, _, err := o.existingLocked(dir)
	return pathError(op, dir, err)
}

func (o *overlay) SyncDir(dir string) error { return o.exists("sync", dir) }

func (o *overlay) KeepForSyncFS(dir string) error { return o.exists("sync", dir) }

func (o *overlay) SyncFS(dir string) error { return o.exists("sync", dir) }

// overlayLock is a file lock that excludes only other users of the same overlay.
type overlayLock struct {
	overlay *overlay
	node    *overlayNode
}

func (o *overlay) Lock(name string) (io.Closer, error) {
	f, err := o.OpenReadWrite(name, true)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	o.mu.Lock()
	defer o.mu.Unlock()
	n := f.(*overlayFile).node
	if _, held := o.locks[n]; held {
		return nil, pathError("lock", name, ErrLocked)
	}
	o.locks[n] = struct{}{}
	return overlayLock{o, n}, nil
}

func (l overlayLock) Close() error {
	l.overlay.mu.Lock()
	defer l.overlay.mu.Unlock()
	delete(l.overlay.locks, l.node)
	return nil
}

func (o *overlay) FreeBytes(string) (int64, error) { return o.below.FreeBytes(o.dir) }

func (o *overlay) FreeFiles(string) (int64, error) { return o.below.FreeFiles(o.dir) }

// overlayFile is an open file of an overlay.
type overlayFile struct {
	overlay *overlay
	node    *overlayNode
	name    string
	below   File // nil if no bytes come from the underlying file
}

func (f *overlayFile) Close() error {
	if f.below == nil {
		return nil
	}
	return f.below.Close()
}

func (f *overlayFile) Sync() error { return nil }

func (f *overlayFile) Size() (int64, error) {
	f.overlay.mu.Lock()
	defer f.overlay.mu.Unlock()
	return f.node.size, nil
}

func (f *overlayFile) ReadAt(p []byte, off int64) (int, error) {
	f.overlay.mu.Lock()
	defer f.overlay.mu.Unlock()
	want := bytesBefore(f.node.size, off, len(p))
	if err := f.readLocked(p[:want], off); err != nil {
		return 0, err
	}
	if want < int64(len(p)) {
		return int(want), io.EOF
	}
	return int(want), nil
}

// bytesBefore returns how many of the n bytes at the offset off lie before the offset end.
func bytesBefore(end, off int64, n int) int64 {
	return min(int64(n), max(end-off, 0))
}

// readLocked fills p from the offset off. The range must lie within the file.
func (f *overlayFile) readLocked(p []byte, off int64) error {
	fromBelow := bytesBefore(f.node.belowSize, off, len(p))
	if fromBelow > 0 {
		if n, err := f.below.ReadAt(p[:fromBelow], off); int64(n) < fromBelow {
			return pathError("read", f.name, err)
		}
	}
	clear(p[fromBelow:])
	if len(f.node.pages) == 0 {
		return nil
	}
	for at := off / overlayPage * overlayPage; at < off+int64(len(p)); at += overlayPage {
		page, changed := f.node.pages[at/overlayPage]
		if !changed {
			continue
		}
		part := p[bytesBefore(at, off, len(p)):bytesBefore(at+overlayPage, off, len(p))]
		n := copy(part, page[bytesBefore(off, at, len(page)):])
		clear(part[n:]) // The file has grown past the end of a short page.
	}
	return nil
}

func (f *overlayFile) WriteAt(p []byte, off int64) (int, error) {
	f.overlay.mu.Lock()
	defer f.overlay.mu.Unlock()
	// A write that changes nothing must not copy pages, which would count against bytesMax.
	if off+int64(len(p)) <= f.node.size {
		now := make([]byte, len(p))
		if err := f.readLocked(now, off); err != nil {
			return 0, err
		}
		if bytes.Equal(now, p) {
			return len(p), nil
		}
	}
	f.node.modTime = time.Now()
	done := 0
	for done < len(p) {
		at := off + int64(done)
		restOfPage := int(overlayPage - at%overlayPage)
		n, err := f.writePageLocked(p[done:min(len(p), done+restOfPage)], at)
		if err != nil {
			return done, err
		}
		done += n
	}
	return done, nil
}

// writePageLocked writes within one page.
func (f *overlayFile) writePageLocked(p []byte, off int64) (int, error) {
	start := off / overlayPage * overlayPage
	page, changed := f.node.pages[start/overlayPage]
	before := len(page)
	if !changed {
		page = make([]byte, bytesBefore(f.node.size, start, overlayPage))
		if err := f.readLocked(page, start); err != nil {
			return 0, err
		}
	}
	if grow := off - start + int64(len(p)) - int64(len(page)); grow > 0 {
		page = append(page, make([]byte, grow)...)
	}
	added := int64(len(page) - before)
	if f.overlay.bytes+added > f.overlay.bytesMax {
		return 0, pathError("write", f.name, syscall.ENOSPC)
	}
	f.overlay.bytes += added
	copy(page[off-start:], p)
	if f.node.pages == nil {
		f.node.pages = map[int64][]byte{}
	}
	f.node.pages[start/overlayPage] = page
	f.node.size = max(f.node.size, off+int64(len(p)))
	return len(p), nil
}

func (f *overlayFile) Truncate(size int64) error {
	f.overlay.mu.Lock()
	defer f.overlay.mu.Unlock()
	f.overlay.truncateLocked(f.node, size)
	return nil
}

func (o *overlay) truncateLocked(n *overlayNode, size int64) {
	if n.size != size {
		n.modTime = time.Now()
	}
	n.size = size
	// If the file grows again, the truncated bytes must read as zeros, and not as those of the underlying file.
	n.belowSize = min(n.belowSize, size)
	for i, page := range n.pages {
		keep := bytesBefore(size, i*overlayPage, len(page))
		o.bytes -= int64(len(page)) - keep
		if keep == 0 {
			delete(n.pages, i)
		} else {
			n.pages[i] = page[:keep:keep]
		}
	}
}

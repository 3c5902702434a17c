package volume

import (
	"maps"
	"path"
	"slices"
	"strings"
	"time"
)

// table is the in-memory index of the volume's files and directories. It is the only authority on which files exist and
// how long they are, because the local copy can lose files and bytes. Applying the same changes gives the same table on
// every broker.
type table struct {
	files map[uint64]*file
	names map[string]*file
	dirs  map[string]map[string]struct{} // the entries of each directory; the root is "."
	next  uint64                         // the id of the next new file
	peak  int                            // the largest number of files since the maps were built
}

// The maps of a table are rebuilt when it has lost all but 1/shrinkFactor of at least shrinkFilesMin files.
const (
	shrinkFactor   = 3
	shrinkFilesMin = 4096
)

func newTable() *table {
	return &table{
		files: map[uint64]*file{},
		names: map[string]*file{},
		dirs:  map[string]map[string]struct{}{".": {}},
		next:  1,
	}
}

func (t *table) isDir(name string) bool { return t.dirs[name] != nil }

func (t *table) has(name string) bool { return t.names[name] != nil || t.isDir(name) }

// add registers f under its id and name.
func (t *table) add(f *file) {
	t.files[f.id] = f
	t.names[f.name] = f
	t.next = max(t.next, f.id+1)
	t.peak = max(t.peak, len(t.files))
	t.link(f.name)
}

// link adds name to the entries of its parent directory.
func (t *table) link(name string) {
	dir := path.Dir(name)
	t.mkdir(dir)
	t.dirs[dir][path.Base(name)] = struct{}{}
}

func (t *table) mkdir(name string) {
	if !t.isDir(name) {
		t.dirs[name] = map[string]struct{}{}
		t.link(name)
	}
}

// apply records a change that has succeeded on the local copy. For a write or a truncation, the caller must hold the
// file's lock. Such a change has no effect if the file has been removed.
func (t *table) apply(c *change) {
	switch c.kind {
	case kindCreate:
		t.add(newFile(c.id, c.name, time.Now()))
	case kindWrite, kindTruncate:
		if f := t.files[c.id]; f != nil {
			f.applyLocked(c)
		}
	case kindRemove, kindTree:
		for _, name := range slices.Backward(t.tree(c.name)) {
			t.remove(name)
		}
		t.shrink()
	case kindRename:
		t.rename(c.name, c.to)
	case kindMkdir:
		t.mkdir(c.name)
	}
}

// remove removes a file or an empty directory, if it exists.
func (t *table) remove(name string) {
	if f := t.names[name]; f != nil {
		delete(t.names, name)
		delete(t.files, f.id)
	}
	delete(t.dirs, name)
	delete(t.dirs[path.Dir(name)], path.Base(name))
}

// shrink frees the memory of removed entries, which a Go map keeps for ever.
func (t *table) shrink() {
	if t.peak < shrinkFilesMin || len(t.files)*shrinkFactor > t.peak {
		return
	}
	t.files = maps.Collect(maps.All(t.files))
	t.names = maps.Collect(maps.All(t.names))
	t.peak = len(t.files)
	for dir, entries := range t.dirs {
		t.dirs[dir] = maps.Collect(maps.All(entries))
	}
}

func (t *table) rename(from, to string) {
	t.remove(to)
	names := t.tree(from)
	for _, name := range names {
		moved := to + strings.TrimPrefix(name, from)
		if f := t.names[name]; f != nil {
			delete(t.names, name)
			f.name = moved
			t.add(f)
		} else {
			t.mkdir(moved)
		}
	}
	for _, name := range slices.Backward(names) {
		t.remove(name)
	}
}

// tree returns root and all paths below it, each directory before its entries. It returns nil if root does not exist.
func (t *table) tree(root string) (names []string) {
	if t.has(root) {
		names = append(names, root)
	}
	for i := 0; i < len(names); i++ {
		for _, entry := range t.entries(names[i]) {
			names = append(names, path.Join(names[i], entry))
		}
	}
	return names
}

// entries returns the sorted names in a directory.
func (t *table) entries(dir string) []string { return slices.Sorted(maps.Keys(t.dirs[dir])) }

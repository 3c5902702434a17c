package delayed

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// tempPrefix is the name prefix of files that are still being written. They are at the top of the directory, as in
// Ottla's own directory-backed store.
const tempPrefix = "new-"

type object struct {
	key      string
	size     int64
	modified time.Time
}

func newObject(key string, info fs.FileInfo) object { return object{key, info.Size(), info.ModTime()} }

func (o object) etag() string { return fmt.Sprintf(`"%016x%016x"`, o.modified.UnixNano(), o.size) }

// files keeps objects as files, with an index in memory so that a list does not read directories.
type files struct {
	dir string

	mu     sync.Mutex // held while an object's file is added or removed, so that the index matches the directory
	index  []object   // sorted by key
	closed bool
}

func openFiles(dir string) (*files, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	f := &files{dir: dir}
	err := fs.WalkDir(os.DirFS(dir), ".", func(key string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !validKey(key) {
			return err
		}
		info, err := d.Info()
		if err == nil {
			f.index = append(f.index, newObject(key, info))
		}
		return err
	})
	slices.SortFunc(f.index, func(a, b object) int { return strings.Compare(a.key, b.key) })
	return f, err
}

// validKey reports whether key can be the name of a file below the directory.
func validKey(key string) bool {
	return fs.ValidPath(key) && key != "." && !strings.HasPrefix(key, tempPrefix)
}

func (f *files) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
}

func (f *files) path(key string) string { return filepath.Join(f.dir, filepath.FromSlash(key)) }

// find returns the position of key in the index, or of the next key. The caller holds mu.
func (f *files) find(key string) (i int, found bool) {
	return slices.BinarySearchFunc(f.index, key, func(o object, key string) int { return strings.Compare(o.key, key) })
}

func (f *files) createTemp() (*os.File, error) {
	return os.Create(f.path(fmt.Sprintf("%s%016x", tempPrefix, rand.Uint64())))
}

// publish makes a temporary file the object with the given key. If exclusive is set, the key must be free.
func (f *files) publish(temp *os.File, key string, exclusive bool) (object, error) {
	info, err := temp.Stat()
	if err != nil {
		return object{}, err
	}
	o := newObject(key, info)
	f.mu.Lock()
	defer f.mu.Unlock()
	i, found := f.find(key)
	switch {
	case f.closed:
		return o, fs.ErrClosed
	case found && exclusive:
		return o, errPrecondition
	}
	if err := os.MkdirAll(filepath.Dir(f.path(key)), 0o755); err != nil {
		return o, err
	}
	if err := os.Rename(temp.Name(), f.path(key)); err != nil {
		return o, err
	}
	if found {
		f.index[i] = o
	} else {
		f.index = slices.Insert(f.index, i, o)
	}
	return o, nil
}

// open returns an object and its file, which the caller closes.
func (f *files) open(key string) (*os.File, object, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	i, found := f.find(key)
	if !found {
		return nil, object{}, errNoSuchKey
	}
	file, err := os.Open(f.path(key))
	return file, f.index[i], err
}

// remove deletes an object. It succeeds if the object does not exist.
func (f *files) remove(key string) error {
	// Freeing the blocks of a large file is slow. With the file open, that happens in Close, after mu is released.
	file, _, err := f.open(key)
	if errors.Is(err, errNoSuchKey) {
		return nil
	} else if err != nil {
		return err
	}
	defer file.Close()
	f.mu.Lock()
	defer f.mu.Unlock()
	i, found := f.find(key)
	if !found {
		return nil
	}
	if err := os.Remove(f.path(key)); err != nil {
		return err
	}
	f.index = slices.Delete(f.index, i, i+1)
	return nil
}

// list returns up to limit objects whose keys start with prefix and sort after the given key, and whether more follow.
func (f *files) list(prefix, after string, limit int) (page []object, more bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	i, _ := f.find(max(prefix, after+"\x00"))
	for _, o := range f.index[i:] {
		if !strings.HasPrefix(o.key, prefix) {
			break
		}
		if len(page) == limit {
			return page, limit > 0
		}
		page = append(page, o)
	}
	return page, false
}

func (f *files) size(prefix string) (bytes int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, o := range f.index {
		if strings.HasPrefix(o.key, prefix) {
			bytes += o.size
		}
	}
	return bytes
}

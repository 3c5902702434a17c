package volume

import (
	"errors"
	"io/fs"
	"maps"
	"path"
	"runtime"
	"slices"

	"ottla/internal/base/disk"
	"ottla/internal/base/fanout"
)

// A takeover creates nothing on the local disk for the files of its checkpoint. A local file is created when the file
// is first opened or changed, and a local directory when an entry is first put in it. From then on, a missing local
// file is damage (rule 8).

// prepareLocalFile gives the file its own localState. The caller must create the local file, and hold Volume.mu.
func (f *file) prepareLocalFile() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.hasLocalFile() {
		f.localState = newLocalState()
	}
}

// addLocalFile creates and opens the local file of f, which has none. The caller must hold Volume.mu.
func (v *Volume) addLocalFile(f *file) (disk.File, error) {
	local, err := v.createLocal(f.name)
	if err == nil {
		f.prepareLocalFile()
	}
	return local, err
}

// createLocal creates an empty local file, and its directory if necessary.
func (v *Volume) createLocal(name string) (disk.File, error) {
	local, err := v.options.Local.Create(v.path(name))
	if !errors.Is(err, fs.ErrNotExist) {
		return local, err
	}
	if err := v.makeLocalDir(path.Dir(name)); err != nil {
		return nil, err
	}
	return v.options.Local.Create(v.path(name))
}

// makeLocalDir creates a local directory and its parents. It fails if the whole local copy has been removed, because a
// copy without its marker file could never be cleared.
func (v *Volume) makeLocalDir(dir string) error {
	if _, err := v.options.Local.Stat(v.path(cacheName)); err != nil {
		return err
	}
	return v.options.Local.MkdirAll(v.path(dir))
}

// renameLocal applies a valid rename to the local copy. The caller must hold Volume.mu, and then update the table.
func (v *Volume) renameLocal(from, to string) error {
	t := v.mu.table
	local := v.options.Local
	// Remove the target first, because ext4 flushes a file that is renamed over another. The local copy need not wait
	// for that.
	if f := t.names[to]; f != nil && f.hasLocalFile() {
		if err := local.Remove(v.path(to)); err != nil {
			return err
		}
	}
	if f := t.names[from]; f != nil && !f.hasLocalFile() {
		return nil
	}
	if t.isDir(from) {
		if _, err := local.Stat(v.path(from)); errors.Is(err, fs.ErrNotExist) {
			return nil // If the directory was lost, the next use of a file in it detects that.
		}
	}
	err := local.Rename(v.path(from), v.path(to))
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := v.makeLocalDir(path.Dir(to)); err != nil {
		return err
	}
	return local.Rename(v.path(from), v.path(to))
}

// createAllLocal creates the directories and files that the local copy still lacks.
func (v *Volume) createAllLocal() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	for dir := range v.mu.table.dirs {
		if err := v.options.Local.MkdirAll(v.path(dir)); err != nil {
			return err
		}
	}
	files := slices.DeleteFunc(slices.Collect(maps.Values(v.mu.table.files)), (*file).hasLocalFile)
	return fanout.UntilError(len(files), runtime.GOMAXPROCS(0), func(i int) error {
		local, err := v.addLocalFile(files[i])
		if err != nil {
			return err
		}
		return local.Close()
	})
}

// readUnopened is readNow for a file that has no local file, which it does not create. It reports whether it has read p
// or failed.
func (v *Volume) readUnopened(f *file, p []byte, off int64) (done bool, err error) {
	v.mu.Lock()
	f.mu.Lock()
	unopened := v.mu.table.files[f.id] == f && !f.hasLocalFile()
	pieces := f.pieces
	f.mu.Unlock()
	v.mu.Unlock()
	if !unopened {
		return false, nil
	}
	data, err := v.assembleUntil(v.readContext(), pieces, span{off, off + int64(len(p))}, optionalTries)
	if err != nil {
		err = v.fetchFailed(f, pieces, err)
		return err != nil, err
	}
	copy(p, data)
	return true, nil
}

// Peek implements disk.Peeker for the prefetched files that have no local file.
func (d directory) Peek(name string, bytesMax int64) ([]byte, bool) {
	v := d.volume
	rel, err := d.rel("read", name)
	v.mu.Lock()
	defer v.mu.Unlock()
	f := v.mu.table.names[rel]
	if err != nil || f == nil || f.hasLocalFile() || v.mu.err != nil {
		return nil, false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.size > min(bytesMax, v.options.wholeBytes) {
		return nil, false
	}
	data := make([]byte, 0, f.size)
	for _, p := range slicePieces(f.pieces, span{0, f.size}) {
		if p.isList() || v.mu.damaged[p.Object] {
			return nil, false
		}
		data = append(data, v.nearby.read(p)...)
	}
	return data, int64(len(data)) == f.size // A piece that is not in memory has added nothing.
}

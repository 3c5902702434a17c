package objects

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"ottla/internal/base/disk"
)

// Dir is a Store in a directory that processes on one machine share. Create writes and syncs a temporary file and then
// hard-links it to the object's name, which fails if the name is taken. Network file systems may report the result of a
// link incorrectly.
type Dir struct {
	fs   disk.FS
	link disk.Linker
	path string
}

const (
	// tempPrefix is the name prefix of files that are still being written.
	tempPrefix = "new-"
	// tempMax is the age at which a temporary file is assumed to be left over from a crash. If its writer is only slow,
	// that request fails, and is retried.
	tempMax = time.Minute
)

// NewDir opens the store in a directory, which it creates if necessary. It removes temporary files left by crashed
// processes.
func NewDir(fsys disk.FS, path string) (*Dir, error) {
	link, can := fsys.(disk.Linker)
	if !can {
		return nil, fmt.Errorf("%s: %w: the file system does not support hard links", path, errors.ErrUnsupported)
	}
	d := &Dir{fs: fsys, link: link, path: filepath.Clean(path)}
	if err := disk.MakeDir(fsys, path); err != nil {
		return nil, err
	}
	if _, err := fsys.List(path); err != nil {
		return nil, err
	}
	_ = d.removeLeftovers() // Delete tries again, and reports a failure.
	return d, nil
}

// removeLeftovers removes the temporary files of crashed processes, which may hold records that were deleted since.
func (d *Dir) removeLeftovers() error {
	names, err := d.fs.List(d.path)
	for _, name := range names {
		if !isTemp(name) {
			continue
		}
		info, failed := d.fs.Stat(d.file(name))
		if failed == nil && !info.Dir && time.Since(info.ModTime) > tempMax {
			failed = d.fs.Remove(d.file(name))
		}
		if !errors.Is(failed, fs.ErrNotExist) {
			err = errors.Join(err, failed)
		}
	}
	return asFailure(err)
}

// isTemp reports whether name has the exact form of Dir's temporary files. Files of other programs may share the
// prefix.
func isTemp(name string) bool {
	digits, ok := strings.CutPrefix(name, tempPrefix)
	return ok && len(digits) == 16 && strings.Trim(digits, "0123456789abcdef") == ""
}

// checkRoot returns an error if the store's directory is missing. Like a missing bucket, that must not look like an
// empty store.
func (d *Dir) checkRoot() error {
	_, err := d.fs.Stat(d.path)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: the directory %s is missing", ErrRefused, d.path)
	}
	return err
}

func (d *Dir) file(name string) string { return filepath.Join(d.path, filepath.FromSlash(name)) }

// Create implements Store.
func (d *Dir) Create(_ context.Context, name string, data []byte) error {
	return d.write(name, data, d.link.Link)
}

// Put implements Store.
func (d *Dir) Put(_ context.Context, name string, data []byte) error {
	return d.write(name, data, d.fs.Rename)
}

// write syncs data to a temporary file, and calls place to give that the name of the object.
func (d *Dir) write(name string, data []byte, place func(temp, path string) error) error {
	path := d.file(name)
	temp := filepath.Join(d.path, fmt.Sprintf("%s%016x", tempPrefix, rand.Uint64()))
	if err := d.checkRoot(); err != nil {
		return err
	}
	if err := disk.MakeDir(d.fs, filepath.Dir(path)); err != nil {
		return asFailure(err)
	}
	err := disk.WriteFileSynced(d.fs, temp, data)
	if err == nil {
		err = place(temp, path)
	}
	// Replace fs.ErrNotExist, which refers to the temporary file. Callers would conclude that the object is missing.
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%s was removed while it was being written", temp)
	}
	_ = d.fs.Remove(temp) // fails harmlessly if the file was renamed
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	// Sync even if the name was taken. The object's creator, possibly an earlier attempt by this caller, may have
	// failed to sync it.
	if syncErr := d.fs.SyncDir(filepath.Dir(path)); syncErr != nil {
		return asFailure(syncErr)
	}
	return err
}

// Get implements Store.
func (d *Dir) Get(_ context.Context, name string, off, n int64) ([]byte, error) {
	f, err := d.fs.Open(d.file(name))
	if errors.Is(err, fs.ErrNotExist) {
		rootErr := d.checkRoot() // The object is missing only if the store is not.
		return nil, cmp.Or(rootErr, err)
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	if rest := max(size-off, 0); n < 0 || n > rest {
		n = rest
	}
	data := make([]byte, n)
	if _, err := f.ReadAt(data, off); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return data, nil
}

// List implements Store.
func (d *Dir) List(ctx context.Context, prefix, after string, limit int) (out []Object, err error) {
	dir := prefix[:strings.LastIndexByte(prefix, '/')+1]
	return d.list(ctx, nil, strings.TrimSuffix(dir, "/"), prefix, after, limit)
}

// list appends the objects in a directory and below, in the order of their names.
func (d *Dir) list(ctx context.Context, out []Object, dir, prefix, after string, limit int) ([]Object, error) {
	names, err := d.fs.List(d.file(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return out, d.checkRoot()
	}
	for _, name := range d.inObjectOrder(dir, names) {
		if err != nil || len(out) >= limit {
			break
		}
		err = ctx.Err()
		if err != nil || (dir == "" && isTemp(name)) {
			continue
		}
		name = strings.TrimSuffix(name, "/")
		if dir != "" {
			name = dir + "/" + name
		}
		if !mayBeListed(name, prefix, after) {
			continue
		}
		info, statErr := d.fs.Stat(d.file(name))
		if errors.Is(statErr, fs.ErrNotExist) || errors.Is(statErr, syscall.ELOOP) {
			continue // just deleted, or a broken link
		}
		switch {
		case statErr != nil:
			err = statErr
		case info.Dir:
			// Skip unreadable directories of other programs, such as lost+found. If the directory in prefix itself is
			// unreadable, List still fails.
			if out, err = d.list(ctx, out, name, prefix, after, limit); errors.Is(err, fs.ErrPermission) {
				err = nil
			}
		case name > after:
			out = append(out, Object{Name: name, Size: info.Size, Modified: info.ModTime})
		}
	}
	return out, err
}

// mayBeListed reports whether name, or any name below it, can have the prefix and sort after the given name.
func mayBeListed(name, prefix, after string) bool {
	below := name + "/"
	return strings.HasPrefix(name, prefix) && (below > after || strings.HasPrefix(after, below))
}

// inObjectOrder reorders the sorted entries of a directory to match the order of object names, in which "log/1" comes
// after "log.txt". It does so by appending a slash to the affected subdirectories.
func (d *Dir) inObjectOrder(dir string, names []string) []string {
	for i := 0; i+1 < len(names); i++ {
		if rest, ok := strings.CutPrefix(names[i+1], names[i]); ok && rest < "/" {
			if info, err := d.fs.Stat(filepath.Join(d.file(dir), names[i])); err == nil && info.Dir {
				names[i] += "/"
			}
		}
	}
	slices.Sort(names)
	return names
}

// Delete implements Store. It also removes the temporary files of crashed processes. The start of a broker spares those
// that are recent, and it may be the last start for a long time.
func (d *Dir) Delete(_ context.Context, names []string) error {
	failed := d.removeLeftovers()
	dirs := []string{d.path} // It had the temporary names, under which the data could return too.
	for _, name := range names {
		if err := d.fs.Remove(d.file(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			failed = errors.Join(failed, err)
		}
		// Sync even if the object was missing. An earlier attempt may have removed it, and failed to sync.
		dirs = append(dirs, filepath.Dir(d.file(name)))
	}
	slices.Sort(dirs)
	for _, dir := range slices.Compact(dirs) {
		if err := d.fs.SyncDir(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			failed = errors.Join(failed, err)
		}
	}
	return failed
}

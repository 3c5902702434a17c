package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync/atomic"
	"syscall"

	"ottla/internal/base/disk"
)

// openFile is an open file of the volume.
type openFile struct {
	fsys  directory
	file  *file
	local disk.File // always writable, because reads cache fetched bytes in it
	// readOnly forbids changes through this handle.
	readOnly bool
	closed   atomic.Bool
}

func (f *openFile) Size() (int64, error) {
	if f.closed.Load() {
		return 0, fs.ErrClosed
	}
	return f.file.info().Size, nil
}

func (f *openFile) ReadAt(p []byte, off int64) (int, error) {
	return f.ReadAtContext(context.Background(), p, off)
}

// ReadAtContext implements disk.ContextReader.
func (f *openFile) ReadAtContext(ctx context.Context, p []byte, off int64) (int, error) {
	switch {
	case f.closed.Load():
		return 0, fs.ErrClosed
	case off < 0:
		return 0, syscall.EINVAL
	}
	f.file.use()
	return f.fsys.volume.read(ctx, f.file, f.local, p, off, true)
}

func (f *openFile) WriteAt(p []byte, off int64) (int, error) {
	f.fsys.volume.pace(f.file, f.fsys.lazy, len(p))
	if err := f.change(&change{kind: kindWrite, id: f.file.id, at: off, data: p}); err != nil {
		return 0, err
	}
	return len(p), nil
}

func (f *openFile) Truncate(size int64) error {
	return f.change(&change{kind: kindTruncate, id: f.file.id, at: size})
}

func (f *openFile) change(c *change) error {
	if f.readOnly {
		return fs.ErrPermission
	}
	f.file.use()
	v := f.fsys.volume
	return v.failIfDamaged(f.file, v.change(func() error {
		f.file.mu.Lock()
		defer f.file.mu.Unlock()
		if err := f.file.changeLocalLocked(f.local, c); err != nil {
			return err
		}
		// A removed file disappears with its last handle, so its changes are not logged.
		if v.mu.table.files[c.id] == nil {
			f.file.applyLocked(c)
			return nil
		}
		v.recordLocked(c)
		return nil
	}))
}

func (f *openFile) Sync() error {
	if f.readOnly {
		return nil
	}
	if err := f.fsys.sync(); err != nil || f.fsys.lazy {
		return err
	}
	return f.fsys.volume.awaitScratch(f.file)
}

func (f *openFile) Close() error {
	f.closed.Store(true)
	return f.local.Close()
}

// openLocal opens the local copy of a file. It returns nil and no error if the file has been removed.
func (v *Volume) openLocal(f *file, writable bool) (disk.File, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.mu.table.files[f.id] == nil {
		return nil, nil
	}
	return v.openLocalLocked(f, writable)
}

// openLocalLocked opens the local copy of a file, and creates it on first use. The caller must not hold f.mu unless the
// local file exists.
func (v *Volume) openLocalLocked(f *file, writable bool) (local disk.File, err error) {
	// Open no files after Close, because the volume's next owner may already be using the same local directory.
	if v.mu.closing && v.mu.err != nil {
		return nil, fs.ErrClosed
	}
	switch {
	case !f.hasLocalFile():
		local, err = v.addLocalFile(f)
	case writable:
		local, err = v.options.Local.OpenReadWrite(v.path(f.name), false)
	default:
		local, err = v.options.Local.Open(v.path(f.name))
	}
	if err != nil {
		return nil, localError(err)
	}
	return local, nil
}

// localError converts the error of a local operation that the file table had allowed. An error that contradicts the
// table, such as fs.ErrNotExist, means that the local copy is corrupt. Other errors, such as a full disk, are returned
// unchanged.
func localError(err error) error {
	for _, claim := range []error{fs.ErrNotExist, fs.ErrExist, syscall.ENOTDIR, syscall.EISDIR} {
		if errors.Is(err, claim) {
			return fmt.Errorf("%w: %s", errLocalCopy, err.Error())
		}
	}
	return err
}

// failIfDamaged fails the volume if err reports a corrupt local copy. f is the affected file, or nil.
func (v *Volume) failIfDamaged(f *file, err error) error {
	if !errors.Is(err, errLocalCopy) {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if f != nil {
		err = fmt.Errorf("%s: %w", v.path(f.name), err)
	}
	v.failLocked(err)
	return err
}

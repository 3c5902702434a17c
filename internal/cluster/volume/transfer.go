package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"ottla/internal/disk"
)

// ErrNotEmpty is returned by Import if the store already contains data.
var ErrNotEmpty = errors.New("volume: the store already contains data")

var errUnfinished = errors.New("volume: the store contains an unfinished import; run `ottla cluster import` again")

// unfinishedName is the marker file that a volume contains until its import has finished.
const unfinishedName = "import-unfinished"

// Import copies a directory into an empty store. It omits the paths, relative to dir, for which skip returns true. If
// an earlier import was interrupted, Import discards its data and starts over.
func Import(ctx context.Context, o Options, from disk.FS, dir string, skip func(path string) bool) error {
	o.setDefaults()
	// Check before the takeover, which would fence any broker that is serving from this store.
	if err := o.checkEmpty(ctx); err != nil {
		return err
	}
	if err := o.upgradeForImport(ctx); err != nil {
		return err
	}
	v, err := takeOver(ctx, o)
	if err != nil {
		return err
	}
	to, ended := v.FS(), context.AfterFunc(ctx, func() { v.fail(context.Cause(ctx)) })
	defer ended()
	err = v.importAll(to, from, dir, skip)
	return errors.Join(err, v.Close(ctx))
}

// checkEmpty returns ErrNotEmpty if the store contains data, unless that data is from an unfinished import.
func (o *Options) checkEmpty(ctx context.Context) error {
	if last, err := Last(ctx, o.Store); err != nil || last.Epoch == 0 {
		return err
	}
	fsys, end, err := Inspect(ctx, *o)
	if errors.Is(err, errUnfinished) {
		return nil
	}
	if err != nil {
		return err
	}
	names, err := fsys.List(o.Dir)
	if err == nil && len(names) > 0 {
		err = ErrNotEmpty
	}
	return errors.Join(err, end())
}

func (v *Volume) importAll(to, from disk.FS, dir string, skip func(path string) bool) error {
	mark := filepath.Join(v.o.Dir, unfinishedName)
	names, err := to.List(v.o.Dir)
	if err == nil && len(names) > 0 {
		if _, err := to.Stat(mark); errors.Is(err, fs.ErrNotExist) {
			return ErrNotEmpty
		}
	}
	if err == nil {
		err = disk.WriteFileSynced(to, mark, nil)
	}
	for _, name := range names {
		if err == nil && name != unfinishedName {
			err = to.RemoveAll(filepath.Join(v.o.Dir, name))
		}
	}
	if err == nil {
		err = disk.CopyTree(to, v.o.Dir, from, dir, skip)
	}
	if err == nil {
		err = to.Remove(mark)
	}
	return err
}

// Inspect returns a snapshot of the volume without taking ownership, so the owner may keep running. Changes affect only
// the local copy. The returned end function removes that copy.
func Inspect(ctx context.Context, o Options) (fsys disk.FS, end func() error, err error) {
	o.setDefaults()
	lock, err := clearCache(o.Local, o.Dir)
	if err != nil {
		return nil, nil, err
	}
	end = func() error { return errors.Join(lock.Close(), o.Local.RemoveAll(o.Dir)) }
	v, err := o.inspect(ctx)
	if err != nil {
		return nil, nil, errors.Join(err, end())
	}
	return v.Background(), end, nil
}

// Export writes a complete snapshot of the volume to o.Dir. Verifying the files is left to the finish callback, which
// receives a view of o.Local that implements disk.Ordered and disk.DamageLocator. Until finish has succeeded, the
// directory contains a marker file that makes CheckUnmarked reject it as incomplete. After an error, Export leaves the
// directory empty.
func Export(ctx context.Context, o Options, finish func(disk.FS) error) error {
	o.setDefaults()
	lock, err := clearCache(o.Local, o.Dir)
	if err != nil {
		return err
	}
	v, err := o.inspect(ctx)
	if err == nil {
		err = v.complete()
	}
	if err == nil {
		err = finish(exported{o.Local, directory{v: v}})
	}
	if err == nil {
		// Make the data durable before removing the marker file that flags the export as incomplete.
		err = o.Local.SyncFS(o.Dir)
	}
	if closeErr := lock.Close(); err != nil || closeErr != nil {
		return errors.Join(err, closeErr, o.discardExport())
	}
	return o.unmark()
}

// exported is the file system that Export passes to its finish callback. It accesses the local disk directly, and can
// name the object that corrupt bytes came from.
type exported struct {
	disk.FS
	disk.DamageLocator
}

// Ordered implements disk.Ordered.
func (exported) Ordered() bool { return true }

// discardExport empties the directory. The marker file is removed last, so that a partly removed export is not mistaken
// for valid data.
func (o *Options) discardExport() error {
	lock, err := clearCache(o.Local, o.Dir)
	if err != nil {
		return err
	}
	if err := errors.Join(o.Local.SyncDir(o.Dir), lock.Close()); err != nil {
		return err
	}
	return o.unmark()
}

// CheckUnmarked returns an error if dir contains the marker file of a volume's local cache or of an unfinished export.
// The files in such a directory may contain zeros in place of data, which recovery would mistake for torn writes.
func CheckUnmarked(local disk.FS, dir string) error {
	if _, err := local.Stat(filepath.Join(dir, cacheName)); err != nil {
		return nil // If the directory is unreadable, a later step reports the cause.
	}
	return fmt.Errorf("%s is an unfinished export or a broker's local copy of a store, and may lack data: "+
		"create a complete copy with `ottla cluster export`", dir)
}

// unmark turns a local copy into an ordinary directory.
func (o *Options) unmark() error {
	if err := o.Local.Remove(filepath.Join(o.Dir, cacheName)); err != nil {
		return err
	}
	return o.Local.SyncDir(o.Dir)
}

func (o *Options) inspect(ctx context.Context) (*Volume, error) {
	last, h, err := newest(ctx, o.Store)
	if err != nil {
		return nil, err
	}
	if last == 0 {
		return nil, fmt.Errorf("volume: %w: no broker has served from this store", fs.ErrNotExist)
	}
	v := newVolume(ctx, *o, &objectLog{o: o.Store, head: h, next: last + 1})
	v.inspected = true
	if err := v.load(ctx); err != nil {
		return nil, err
	}
	if _, there := v.mu.t.names[unfinishedName]; there {
		return nil, errUnfinished
	}
	return v, nil
}

// complete downloads all file data that is missing from the local directory. It records no checksums for that data,
// because the files are afterwards read directly from the disk, not through v.
func (v *Volume) complete() error {
	chunks := v.missingChunks()
	return each(len(chunks), fetchesMax, func(i int) error {
		c := chunks[i]
		data, err := v.assemble(c.pieces, c.span, 0)
		if errors.Is(err, disk.ErrDamaged) && v.o.ZeroMissing {
			data = make([]byte, c.bytes())
			err = v.salvage(data, c.name, slicePieces(c.pieces, c.span))
		}
		if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		local, err := v.o.Local.OpenReadWrite(v.path(c.name), false)
		if err != nil {
			return err
		}
		_, err = local.WriteAt(data, c.from)
		return errors.Join(err, local.Close())
	})
}

// salvage copies the intact content of some pieces of the named file to data, and logs the objects that are damaged.
func (v *Volume) salvage(data []byte, name string, pieces []piece) error {
	for _, p := range pieces {
		err := v.salvagePiece(data[:p.Bytes], name, p)
		if damaged, ok := errors.AsType[*objectError](err); ok {
			v.mu.Lock()
			v.markDamagedLocked(damaged.object, name, damaged.problem)
			v.mu.Unlock()
		} else if err != nil {
			return err
		}
		data = data[p.Bytes:]
	}
	return nil
}

func (v *Volume) salvagePiece(data []byte, name string, p piece) error {
	if p.isList() {
		pieces, err := v.readList(p, 0)
		if err != nil {
			return err
		}
		return v.salvage(data, name, pieces)
	}
	stored, err := v.getRange(v.ctx, p.Object, p.stored(), 0)
	if err != nil {
		return err
	}
	return p.salvage(data, stored)
}

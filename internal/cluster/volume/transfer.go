package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"ottla/internal/base/disk"
	"ottla/internal/base/fanout"
)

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
	return o.export(func() (*Volume, error) { return o.inspect(ctx) }, finish)
}

// export implements Export for the snapshot that load returns.
func (o *Options) export(load func() (*Volume, error), finish func(disk.FS) error) error {
	lock, err := clearCache(o.Local, o.Dir)
	if err != nil {
		return err
	}
	v, err := load()
	if err == nil {
		err = v.complete()
	}
	if err == nil {
		err = finish(exported{o.Local, directory{volume: v}})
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
	return fmt.Errorf("%s is an unfinished export or a broker's local copy of a store, and may lack data: create a complete copy with `ottla cluster export`", dir)
}

// unmark turns a local copy into an ordinary directory.
func (o *Options) unmark() error {
	if err := o.Local.Remove(filepath.Join(o.Dir, cacheName)); err != nil {
		return err
	}
	return o.Local.SyncDir(o.Dir)
}

// findSnapshot returns the log position that Inspect and Export read, and its header.
func (o *Options) findSnapshot(ctx context.Context) (position uint64, h head, err error) {
	if o.Position > 0 {
		h, _, err = getHead(ctx, o.Store, logNameOf(o.Number, o.Position))
		return o.Position, h, err
	}
	position, h, err = newest(ctx, o.Store, o.Number)
	if err != nil || position > 0 {
		return position, h, err
	}
	if o.Number == 0 {
		return 0, h, fmt.Errorf("volume: %w: no broker has served from this store", fs.ErrNotExist)
	}
	// The parent may have committed its split, but not yet created this child.
	h, err = pendingHead(ctx, o.Store, o.Number)
	return 0, h, err
}

// inspect loads the snapshot that Inspect and Export read, with the rows that follow it. It writes no fence.
func (o *Options) inspect(ctx context.Context) (*Volume, error) {
	last, h, err := o.findSnapshot(ctx)
	tail := cmp.Or(o.Tail, &Tail{})
	if err == nil && h.Database != "" && last > 0 && o.Tail == nil {
		if o.Position > 0 { // The database has only the rows that follow the newest position.
			return nil, ErrNoDatabase
		}
		if last, h, tail, err = readTail(ctx, o.Store, o.Database, o.Number); err == nil {
			_, err = tail.Verify(ctx, o.Store, nil)
		}
	}
	if err != nil {
		return nil, err
	}
	v := newVolume(ctx, *o, &objectLog{store: o.Store, number: o.Number, head: h, next: last + 1})
	v.inspected = true
	if err := v.load(ctx, tail.rows); err != nil {
		return nil, err
	}
	if v.isUnfinished() {
		return nil, errUnfinished
	}
	return v, nil
}

// complete downloads all file data that is missing from the local directory. It records no checksums for that data,
// because the files are afterwards read directly from the disk, not through v.
func (v *Volume) complete() error {
	if err := v.createAllLocal(); err != nil {
		return err
	}
	chunks := v.missingChunks()
	return fanout.UntilError(len(chunks), fetchesMax, func(i int) error {
		c := chunks[i]
		data, err := v.assemble(c.pieces, c.span, 0)
		if errors.Is(err, disk.ErrDamaged) && v.options.ZeroMissing {
			// assemble stops at the first damage, so read again for the intact blocks after it.
			data = make([]byte, c.bytes())
			err = v.salvage(data, c.name, slicePieces(c.pieces, c.span))
		}
		if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		local, err := v.options.Local.OpenReadWrite(v.path(c.name), false)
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

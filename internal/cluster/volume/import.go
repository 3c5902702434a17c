package volume

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"ottla/internal/base/disk"
)

// ErrNotEmpty is returned by Import if the store already contains data.
var ErrNotEmpty = errors.New("volume: the store already contains data")

var errUnfinished = errors.New("volume: the store contains an unfinished import; run `ottla cluster import` again")

// unfinishedName is the marker file that a volume contains until its import has finished.
const unfinishedName = "import-unfinished"

// Import copies a directory into an empty store, as its only volume. It omits the paths, relative to dir, for which
// skip returns true. If an earlier import was interrupted, Import discards its data and starts over.
func Import(ctx context.Context, o Options, from disk.FS, dir string, skip func(path string) bool) error {
	return ImportAll(ctx, o, 1, func(_ uint32, to disk.FS, toDir string) error {
		return disk.CopyTree(to, toDir, from, dir, skip)
	})
}

// ImportAll is like Import, for count volumes. It calls fill for each in ascending order, which must write the volume's
// files to dir, and it records the count in grow/. No broker serves the store until all volumes are complete. An
// interrupted import can be repeated only with the same count.
//
// o.Number and o.Database are ignored. The local copies of the volumes above 0 are temporary siblings of o.Dir.
func ImportAll(
	ctx context.Context, o Options, count uint32, fill func(number uint32, to disk.FS, dir string) error,
) error {
	o.setDefaults()
	o.Number = 0
	o.Position = 0
	o.Database = nil
	o.imported = count
	// Check before the takeover, which would fence any broker that is serving from this store.
	for _, step := range []func(context.Context) error{o.checkEmpty, o.checkCount, o.upgradeForImport} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return importVolume(ctx, o, func(first *Volume) (err error) {
		if count > 1 {
			err = Grow(ctx, o.Store, 1, count)
		}
		if err == nil {
			err = fill(0, first.FS(), o.Dir)
		}
		for n := uint32(1); n < count && err == nil; n++ {
			other := o
			other.Number = n
			other.Level = first.Level()
			other.Dir = fmt.Sprintf("%s-%d", o.Dir, n)
			// An import that another has replaced must not clear that one's volumes.
			other.Replace = func(int32) error { return first.ConfirmOwnership(ctx) }
			err = importVolume(ctx, other, func(v *Volume) error { return fill(n, v.FS(), other.Dir) })
			if IsCopy(o.Local, other.Dir) {
				err = errors.Join(err, o.Local.RemoveAll(other.Dir))
			}
		}
		return err
	})
}

// checkEmpty returns ErrNotEmpty if the store contains data, unless that data is from an unfinished import.
func (o *Options) checkEmpty(ctx context.Context) error {
	last, damaged, err := LastIntact(ctx, o.Store, 0)
	if damaged {
		return ErrNotEmpty
	}
	if err != nil {
		return err
	}
	if last.Epoch == 0 { // The store has no log.
		return nil
	}
	fsys, end, err := Inspect(ctx, *o)
	if errors.Is(err, errUnfinished) {
		return nil
	}
	if errors.Is(err, ErrCorrupt) || errors.Is(err, ErrNoDatabase) { // such as the store that the directory came from
		return ErrNotEmpty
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

// checkCount returns an error if the store cannot take the imported number of volumes. A single volume fits any chain
// in grow/, because it can be split later.
func (o *Options) checkCount(ctx context.Context) error {
	if o.imported == 1 {
		return nil
	}
	if err := checkStep(1, o.imported); err != nil {
		return err
	}
	chain, err := Growth(ctx, o.Store, nil)
	if len(chain) > 1 && chain[1] != o.imported {
		return countError(chain[1], o.imported)
	}
	return err
}

func countError(has, imported uint32) error {
	return fmt.Errorf("volume: the store was started with a volume count of %d, but the import has %d; use a new store", has, imported)
}

// importVolume takes over a volume, and replaces its content. The volume is marked as unfinished until fill succeeds.
func importVolume(ctx context.Context, o Options, fill func(*Volume) error) (err error) {
	v, err := takeOver(ctx, o)
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { v.fail(context.Cause(ctx)) })()
	defer func() { err = errors.Join(err, v.Close(ctx)) }()
	to := v.FS()
	mark := filepath.Join(o.Dir, unfinishedName)
	names, err := to.List(o.Dir)
	// Check again, because a broker may have written between checkEmpty and the takeover.
	if o.Number == 0 && len(names) > 0 && !slices.Contains(names, unfinishedName) {
		return ErrNotEmpty
	}
	// The marker comes before any other change and leaves after all, so that no broker serves a part of the data.
	if err == nil {
		err = disk.WriteFileSynced(to, mark, nil)
	}
	for _, name := range names {
		if err == nil && name != unfinishedName {
			err = to.RemoveAll(filepath.Join(o.Dir, name))
		}
	}
	if err == nil {
		err = fill(v)
	}
	if err == nil {
		err = to.Remove(mark)
	}
	return err
}

// isUnfinished reports whether an import into the volume was interrupted. If that happened before the marker file was
// committed, the volume has a modulus but no history.
func (v *Volume) isUnfinished() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	marked := v.mu.table.names[unfinishedName] != nil
	noHistory := v.mu.base == nil && v.mu.logBytes == 0
	return marked || (v.mu.modulus > 1 && noHistory)
}

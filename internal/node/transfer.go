package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"

	"ottla/internal/catalog"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/disk"
	"ottla/internal/metrics"
)

// importCacheBytes limits the size of the temporary cache directory that Import creates next to the source directory.
const importCacheBytes = 1 << 30

// Import copies the data directory of a stopped broker into an empty object store.
func Import(ctx context.Context, fsys disk.FS, dir, location string, logger *slog.Logger) (err error) {
	if err := volume.CheckUnmarked(fsys, dir); err != nil {
		return err
	}
	if _, err := fsys.Stat(filepath.Join(dir, catalog.LogName)); err != nil {
		return fmt.Errorf("%s is not an Ottla data directory: %w", dir, err)
	}
	lock, err := fsys.Lock(filepath.Join(dir, lockName))
	if errors.Is(err, disk.ErrLocked) {
		return fmt.Errorf("%w: %s belongs to a running broker; stop it first", ErrInUse, dir)
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	opened, _, err := objects.Open(location)
	if err != nil {
		return err
	}
	store := observed(opened, metrics.NewStore(), logger)
	if err := objects.Check(ctx, store); err != nil {
		return fmt.Errorf("store=%s: %w", location, err)
	}
	o := volume.Options{Store: store, Interval: -1, Logger: logger}
	o.Local, o.Dir, o.CacheBytes = disk.NewUnsynced(fsys), filepath.Clean(dir)+".import", importCacheBytes
	defer func() { err = errors.Join(err, fsys.RemoveAll(o.Dir)) }()
	recovered, err := recoveredView(ctx, fsys, dir, logger)
	if err != nil {
		return err
	}
	err = volume.Import(ctx, o, recovered, dir, func(path string) bool { return path == lockName })
	if errors.Is(err, volume.ErrNotEmpty) {
		return fmt.Errorf("%s already contains data; import into another bucket or prefix", location)
	}
	return err
}

// ExportOptions are the arguments of Export.
type ExportOptions struct {
	FS       disk.FS
	Location string // the bucket URL or directory of the object store
	Dir      string
	Logger   *slog.Logger
	// ZeroMissing writes zeros in place of missing bytes and corrupt blocks. Finish must then salvage the copy.
	ZeroMissing bool
	// Finish is called after all files have been copied, to verify them or to repair damage; see volume.Export.
	Finish func(copied disk.FS) error
}

// Export copies the data in an object store to a data directory that a single broker can serve. The cluster may keep
// running. If Export fails, it leaves no data in the directory.
func Export(ctx context.Context, o ExportOptions) error {
	if names, err := o.FS.List(o.Dir); err == nil && len(names) > 0 {
		return fmt.Errorf("%s is not empty: choose a new directory", o.Dir)
	}
	store, err := openCluster(ctx, o.Location, o.Logger)
	if err != nil {
		return err
	}
	from := volume.Options{Store: store, Local: o.FS, Dir: o.Dir, Interval: -1, Logger: o.Logger, ZeroMissing: o.ZeroMissing}
	return readFailure(store, o.Location, volume.Export(ctx, from, o.Finish))
}

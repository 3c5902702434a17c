package clustertool

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/volume"
	"ottla/internal/node"
)

// CompareStore calls node.CompareVolumes for the store that InspectStore would read.
func CompareStore(ctx context.Context, o InspectOptions) (node.Comparison, error) {
	store, err := openCluster(ctx, o.Location, o.Logger)
	if err != nil {
		return node.Comparison{}, err
	}
	temp, err := disk.MakeTemp(o.FS, o.Temp, "ottla-store")
	if err != nil {
		return node.Comparison{}, fmt.Errorf("cannot create temporary files; set TMPDIR to a writable directory with free space: %w", err)
	}
	found, err := node.CompareVolumes(ctx, volume.Options{
		Store:      store,
		Database:   o.Database,
		Local:      disk.NewUnsynced(o.FS),
		Dir:        filepath.Join(temp, "volume"),
		CacheBytes: inspectionBytes,
		Logger:     o.Logger,
	})
	return found, errors.Join(readFailure(store, o.Location, err), o.FS.RemoveAll(temp))
}

// CompareExport calls node.CompareExport if dir is an export of several volumes.
func CompareExport(ctx context.Context, fsys disk.FS, dir string) (node.Comparison, error) {
	if !node.IsExportOfVolumes(fsys, dir) {
		return node.Comparison{}, nil
	}
	shares, err := ExportedVolumes(fsys, dir)
	if err != nil {
		return node.Comparison{}, err
	}
	return node.CompareExport(ctx, fsys, dir, shares)
}

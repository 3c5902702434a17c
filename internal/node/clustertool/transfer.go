package clustertool

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/metrics"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/peers"
	"ottla/internal/cluster/volume"
	"ottla/internal/node"
	"ottla/internal/node/membership"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/layout"
	"ottla/internal/storage/logfile"
)

// importCacheBytes limits the size of the cache among the temporary files of Import.
const importCacheBytes = 1 << 30

// importCatalogBytesMax limits the changes to the catalog that Import keeps in memory.
const importCatalogBytesMax = 1 << 30

// importSource is the directory from which Import fills one volume.
type importSource struct {
	dir   string
	share layout.Share
}

// importSources returns a source for each volume of the new store. All imported volumes have the same modulus, so a
// volume that had yet to be split is the source of several.
func importSources(fsys disk.FS, dir string) (all []importSource, err error) {
	if !node.IsExportOfVolumes(fsys, dir) {
		if err := cmp.Or(volume.CheckUnmarked(fsys, dir), node.RefuseVolumes(fsys, dir)); err != nil {
			return nil, err
		}
		if _, err := fsys.Stat(filepath.Join(dir, catalog.LogName)); err != nil {
			return nil, fmt.Errorf("%s is not an Ottla data directory: %w", dir, err)
		}
		if view, err := catalog.Inspect(fsys, dir); err == nil && view.Share != layout.Whole { // its label is lost
			return nil, fmt.Errorf("%s is only one of several volumes; import the whole export", dir)
		}
		return []importSource{{dir: dir, share: layout.Whole}}, nil
	}
	shares, err := ExportedVolumes(fsys, dir)
	if err != nil {
		return nil, err
	}
	slots, err := slotsOf(shares)
	for number, from := range slots {
		share := layout.Share{Number: uint32(number), Modulus: uint32(len(slots))}
		all = append(all, importSource{dir: filepath.Join(dir, node.VolumeName(from.Number)), share: share})
	}
	return all, err
}

// Import copies the data directory of a stopped broker, or an export, into an empty object store. It only reads dir.
func Import(ctx context.Context, fsys disk.FS, dir, location string, logger *slog.Logger) error {
	return AnnounceAndImport(ctx, fsys, dir, location, logger, func() {})
}

// AnnounceAndImport is like Import. It calls announce when it has locked dir, and before it copies anything.
func AnnounceAndImport(
	ctx context.Context, fsys disk.FS, dir, location string, logger *slog.Logger, announce func(),
) (err error) {
	all, err := importSources(fsys, dir)
	if err != nil {
		return err
	}
	if err := objects.CheckLocation(location); err != nil { // before a message quotes it
		return err
	}
	if isInside(location, dir) {
		return fmt.Errorf("the store %s is inside %s, which the import copies; choose another place for the store", location, dir)
	}
	lock := sourceLock{fs: fsys, dir: dir}
	defer func() { err = errors.Join(err, lock.release()) }()
	if err := lock.take(); err != nil {
		return err
	}
	if err := checkInventories(ctx, fsys, all); err != nil {
		return err
	}
	opened, _, err := objects.Open(location)
	if err != nil {
		return err
	}
	store := membership.Observed(opened, metrics.NewStore(), logger)
	if err := objects.Check(ctx, store); err != nil {
		return fmt.Errorf("store=%s: %w", location, err)
	}
	temp, err := makeImportTemp(fsys, dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, fsys.RemoveAll(temp)) }()
	o := volume.Options{
		Store:        store,
		Local:        disk.NewUnsynced(fsys),
		Dir:          filepath.Join(temp, "volume"),
		CacheBytes:   importCacheBytes,
		Interval:     -1,
		SecretPrefix: catalog.LogName,
		Logger:       logger,
	}
	recovered, err := node.RecoveredView(ctx, fsys, all[0].dir, all[0].share, logger) // before the store is changed
	if err != nil {
		return err
	}
	if recovered, err = withSharedSettings(fsys, recovered, all[0], logger); err != nil {
		return err
	}
	announce()
	err = volume.ImportAll(ctx, o, uint32(len(all)), func(number uint32, to disk.FS, toDir string) (err error) {
		from := all[number]
		if number > 0 {
			if recovered, err = node.RecoveredView(ctx, fsys, from.dir, from.share, logger); err != nil {
				return err
			}
		}
		err = disk.CopyTree(to, toDir, recovered, from.dir, func(path string) bool {
			local := []string{
				node.LockName, node.LabelName, node.LossName,
				catalog.RestoredName, catalog.EndName, catalog.AlignedName, logfile.LossesName,
			}
			return slices.Contains(local, path)
		})
		// A broker that has started would explain a failed copy, so its error takes priority.
		if err := cmp.Or(lock.verify(), err); err != nil {
			return err
		}
		return catalog.MarkRestored(to, toDir)
	})
	if errors.Is(err, volume.ErrNotEmpty) {
		return fmt.Errorf("%s already contains data; import into another bucket or prefix", location)
	}
	return err
}

// withSharedSettings returns a view of recovered in which a single broker's own settings apply to all brokers, because
// those of the cluster have other ids. original is the directory before its recovery.
func withSharedSettings(original, recovered disk.FS, from importSource, logger *slog.Logger) (disk.FS, error) {
	// The recovery gives the directory the default id, under which an earlier broker may have left settings.
	single, err := catalog.HasOwnSettings(original, from.dir)
	if !single || from.share != layout.Whole {
		return recovered, err
	}
	view := disk.NewOverlay(recovered, from.dir, importCatalogBytesMax)
	return view, catalog.ShareOwnSettings(catalog.Options{FS: view, Dir: from.dir, Logger: logger})
}

// isInside reports whether the store at location is a directory in dir, or dir itself.
func isInside(location, dir string) bool {
	store, storeErr := filepath.Abs(location)
	dir, dirErr := filepath.Abs(dir)
	rel, err := filepath.Rel(dir, store)
	return !objects.IsBucket(location) && cmp.Or(storeErr, dirErr, err) == nil && filepath.IsLocal(rel)
}

// makeImportTemp creates the directory for the temporary files of an import of dir. A container may lack TMPDIR.
func makeImportTemp(fsys disk.FS, dir string) (string, error) {
	temp, err := disk.MakeTemp(fsys, os.TempDir(), "ottla-import")
	if err == nil {
		return temp, nil
	}
	if beside, err := disk.MakeTemp(fsys, filepath.Join(dir, ".."), ".ottla-import"); err == nil {
		return beside, nil
	}
	return "", fmt.Errorf("cannot create temporary files; set TMPDIR to a writable directory with free space: %w", err)
}

// sourceLock keeps brokers away from the directory that an import or a restore reads.
type sourceLock struct {
	fs   disk.FS
	dir  string
	held io.Closer // nil if the directory has no lock file, which the import must not create
}

func (l *sourceLock) take() (err error) {
	l.held, err = disk.LockToRead(l.fs, filepath.Join(l.dir, node.LockName))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case errors.Is(err, disk.ErrLocked):
		return fmt.Errorf("%w: %s belongs to a running broker; stop it first", node.ErrInUse, l.dir)
	}
	return err
}

// verify returns an error if a broker has started on the directory since take. Every broker creates the lock file.
func (l *sourceLock) verify() error {
	if _, err := l.fs.Stat(filepath.Join(l.dir, node.LockName)); l.held == nil && err == nil {
		return fmt.Errorf("%w: a broker has started on %s during this command; stop it, and run the command again", node.ErrInUse, l.dir)
	}
	return nil
}

func (l *sourceLock) release() error {
	if l.held == nil {
		return nil
	}
	return l.held.Close()
}

// ExportOptions are the arguments of Export.
type ExportOptions struct {
	FS       disk.FS
	Location string // the bucket URL or directory of the object store
	Dir      string
	Logger   *slog.Logger
	// Database is required if the store has one, unless Salvage is set.
	Database Database
	// Finish is called after all files of a volume have been copied to dir, to verify them; see volume.Export.
	Finish func(copied disk.FS, dir string) error
	// Salvage, if set, makes Export accept damage; see volume.Salvage. It replaces Finish, and must repair the copies.
	// It is called once, with all volumes in ascending order, before the export is marked as complete.
	Salvage func([]Copied) error
	// Doubtful, if set, is first called for each volume whose newest rows the database may have lost in a failover.
	Doubtful func(volume uint32)
	// Store and Peers replace the store at Location and the connections to its brokers, for simulations.
	Store objects.Store
	Peers peers.Transport
}

// Damage describes the objects that an export had to do without.
type Damage = volume.Damage

// Copied is a volume that Export has copied in spite of any damage.
type Copied struct {
	Dir    string
	Share  layout.Share
	Damage Damage
	// RowsOmitted is the reason why the copy lacks the commits that only the database had, or "".
	RowsOmitted string
}

// copied describes the copy of v, which is one of all.
func (v storedVolume) copied(all []storedVolume, dir string, d Damage) Copied {
	source := v.source(all)
	if source.omitted == "" && source.inDatabase() && d.Commits > 0 {
		source.omitted = omittedAfterDamage
	}
	return Copied{Dir: dir, Share: v.Share, Damage: d, RowsOmitted: source.omitted}
}

// growing classifies the files of a data directory for volume.Salvage.
func growing(name string) volume.Growing {
	switch dir, file := path.Split(name); {
	case name == catalog.LogName:
		return volume.WithoutHoles
	case catalog.IsPartitionDir(path.Clean(dir)) && path.Ext(file) == logfile.LogSuffix:
		return volume.WithHoles
	}
	return volume.NotGrowing
}

// Export copies the data in an object store, as of one moment, to a directory. With one volume, that is a data
// directory that a single broker can serve. The cluster may keep running. If Export fails, it leaves no data in the
// directory.
func Export(ctx context.Context, o ExportOptions) (err error) {
	if err := o.checkEmpty(); err != nil {
		return err
	}
	var store *objects.Observer
	if o.Store != nil {
		store = membership.Observed(o.Store, metrics.NewStore(), o.Logger)
	} else if store, err = openCluster(ctx, o.Location, o.Logger); err != nil {
		return err
	}
	r, err := newRowReader(ctx, store, o.Database, o.Salvage != nil)
	if err != nil {
		return readFailure(store, o.Location, err)
	}
	all, err := consistentCut(ctx, r, o.Peers)
	if err == nil {
		err = r.verifyTails(ctx, all)
	}
	if err != nil {
		return fmt.Errorf("store %s: %w", o.Location, err)
	}
	for _, v := range all {
		if o.Doubtful != nil && v.source(all).tail.Doubtful() {
			o.Doubtful(v.Number)
		}
	}
	from := volume.Options{Store: store, Local: o.FS, Dir: o.Dir, Interval: -1, Logger: o.Logger}
	if len(all) > 1 {
		return readFailure(store, o.Location, o.exportVolumes(ctx, all, from))
	}
	return readFailure(store, o.Location, all[0].read(all, from, func(from volume.Options) error {
		return o.copyVolume(ctx, from, func() error { return nil }, func(d volume.Damage) error {
			return o.salvage(ctx, []Copied{all[0].copied(all, o.Dir, d)})
		})
	}))
}

// salvage calls Salvage, and writes the inventories. They omit the catalog, which the operator may have to replace.
func (o *ExportOptions) salvage(ctx context.Context, all []Copied) error {
	err := o.Salvage(all)
	for _, c := range all {
		if err == nil {
			err = writeInventory(ctx, o.FS, c.Dir)
		}
	}
	return err
}

// copyVolume copies one volume, and calls mark. It then calls Finish, or damaged if the export accepts damage.
func (o *ExportOptions) copyVolume(
	ctx context.Context, from volume.Options, mark func() error, damaged func(volume.Damage) error,
) error {
	if o.Salvage != nil {
		return volume.Salvage(ctx, from, growing, func(d volume.Damage) error {
			if err := mark(); err != nil {
				return err
			}
			return damaged(d)
		})
	}
	return volume.Export(ctx, from, func(copied disk.FS) error {
		if err := mark(); err != nil {
			return err
		}
		if err := node.RefuseUnfinishedLoss(copied, from.Dir); err != nil {
			return err
		}
		if err := o.Finish(copied, from.Dir); err != nil {
			return err
		}
		return writeInventory(ctx, o.FS, from.Dir, catalog.LogName)
	})
}

// checkEmpty returns an error if the directory contains anything but the allowed names.
func (o *ExportOptions) checkEmpty(allowed ...string) error {
	switch names, err := o.FS.List(o.Dir); {
	case errors.Is(err, fs.ErrNotExist):
		return nil // The export creates it.
	case err != nil: // It may hold files, which the cleanup after a failure would remove.
		return fmt.Errorf("failed to check that %s is empty: %w", o.Dir, err)
	case !slices.Equal(names, allowed):
		return fmt.Errorf("%s is not empty: choose a new directory", o.Dir)
	}
	return nil
}

// exportVolumes writes a directory for each volume, and then the manifest, which marks the export as complete.
func (o *ExportOptions) exportVolumes(ctx context.Context, all []storedVolume, from volume.Options) (err error) {
	if err := disk.MakeDir(o.FS, o.Dir); err != nil {
		return err
	}
	// The lock keeps the cleanup below from removing the volumes of another export into the same directory.
	lock, err := o.FS.Lock(filepath.Join(o.Dir, node.LockName))
	if err != nil {
		return fmt.Errorf("failed to lock %s: %w", o.Dir, err)
	}
	defer func() { err = errors.Join(err, lock.Close(), o.FS.Remove(filepath.Join(o.Dir, node.LockName))) }()
	if err := o.checkEmpty(node.LockName); err != nil {
		return err
	}
	m := manifest{
		exportHead: exportHead{Format: exportFormat, Export: rand.Text()},
		Time:       time.Now().UTC().Format(time.RFC3339),
		Volumes:    sharesOf(all),
	}
	var copied []Copied
	for _, v := range all {
		from.Dir = filepath.Join(o.Dir, node.VolumeName(v.Number))
		label := func() error {
			return writeExportFile(o.FS, filepath.Join(from.Dir, node.LabelName), volumeLabel{m.exportHead, v.Share})
		}
		damaged := func(d volume.Damage) error {
			copied = append(copied, v.copied(all, from.Dir, d))
			return nil
		}
		err = v.read(all, from, func(from volume.Options) error { return o.copyVolume(ctx, from, label, damaged) })
		if err != nil {
			break
		}
	}
	if err == nil && o.Salvage != nil {
		if err = o.salvage(ctx, copied); err == nil {
			err = o.FS.SyncFS(o.Dir)
		}
	}
	if err == nil {
		m.Behind = errors.Is(checkCatalogs(o.FS, o.Dir, m), errCatalogBehind)
		err = writeExportFile(o.FS, filepath.Join(o.Dir, node.ManifestName), m)
	}
	if err != nil {
		for _, v := range slices.Backward(all) { // until volume 0 is gone, the directory is recognized as incomplete
			err = errors.Join(err, o.FS.RemoveAll(filepath.Join(o.Dir, node.VolumeName(v.Number))))
		}
	}
	return err
}

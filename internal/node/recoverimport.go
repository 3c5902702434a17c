package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"

	"ottla/internal/base/disk"
	"ottla/internal/base/metrics"
	"ottla/internal/node/config"
	"ottla/internal/storage/journal"
	"ottla/internal/storage/layout"
	"ottla/internal/storage/logcheck"
	"ottla/internal/storage/sourcestore"
)

// A standalone broker that was killed, or lost power, leaves torn writes in its data directory. A volume (a cluster's
// data directory in the object store) must not contain torn writes, because the cluster treats them as corruption. An
// import therefore runs crash recovery on such a directory first.

// importRecoveryBytesMax limits the changes that the recovery of an import keeps in memory.
const importRecoveryBytesMax = 1 << 30

// RecoveredView returns a view of the directory as it would be after a single broker's crash recovery. It does not
// modify fsys. For one of several volumes, the recovery also removes the partitions that are not in share.
func RecoveredView(
	ctx context.Context, fsys disk.FS, dir string, share layout.Share, logger *slog.Logger,
) (disk.FS, error) {
	clean, err := StoppedCleanly(fsys, dir)
	if err != nil {
		return fsys, err
	}
	if clean && share == layout.Whole {
		return fsys, verifyCatalogEnd(fsys, dir, logger)
	}
	view := disk.NewOverlay(fsys, dir, importRecoveryBytesMax)
	logs, err := recoverTornWrites(ctx, view, dir, share, logger)
	if disk.NoSpaceLeft(err) {
		err = fmt.Errorf("the recovery needs more than %d MiB of memory; start and stop a single broker on the directory first", importRecoveryBytesMax>>20)
	}
	if err != nil {
		return nil, fmt.Errorf("failed to recover %s after an unclean stop: %w", dir, err)
	}
	for _, name := range logs {
		cut, err := logcheck.FindTruncation(fsys, view, filepath.Join(dir, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if cut.Readable >= 0 {
			logger.Warn("the import omits intact records that follow an invalid batch at the end of a partition",
				"file", filepath.Join(name, cut.File), "position", cut.Position, "first_intact_offset", cut.Readable)
		}
	}
	return view, nil
}

// IsUnrecoveredImport reports whether a cluster's data may contain the torn writes of a standalone broker. That is
// possible because earlier Ottla versions imported a data directory without running crash recovery. A cluster removes
// the imported journal at startup and writes none of its own, so a non-empty journal shows that no broker has started
// since the import.
func IsUnrecoveredImport(fsys disk.FS, dir string) (bool, error) {
	records, err := logcheck.JournalRecords(fsys, dir)
	return records > 0, err
}

// finishImport runs crash recovery on data that an earlier Ottla version imported into the object store without it. It
// also removes the imported journal, which a standby would otherwise download each time that it takes over.
func (h *home) finishImport() error {
	if h.mode == modeSingle {
		return nil
	}
	torn, err := IsUnrecoveredImport(h.fs, h.dir)
	if torn {
		_, err = recoverTornWrites(context.Background(), h.coldFS, h.dir, h.share, h.logger)
	}
	if err != nil {
		return fmt.Errorf("failed to recover the imported data: %w", err)
	}
	return removeJournal(h.fs, h.dir)
}

// recoverTornWrites runs the recovery of a single broker, and returns the names of the partitions. Nothing else runs:
// retention, compaction and timeouts depend on a configuration that is unknown here.
func recoverTornWrites(
	ctx context.Context, fsys disk.FS, dir string, share layout.Share, logger *slog.Logger,
) (logs []string, err error) {
	h := newRecoveryHome(fsys, dir, share, logger)
	err = runSteps(context.Background(), h.openState, h.openProducers, h.attach, h.openGroupsStore)
	h.endWaits()
	if err == nil {
		logs, err = h.recoverPartitions(ctx)
	}
	if err == nil {
		err = errors.Join(h.cold.RenewManifest(), h.groupsCold.RenewManifest())
	}
	if err := errors.Join(err, h.closeState()); err != nil {
		return nil, err
	}
	// The journal is removed last: until then, IsUnrecoveredImport has an interrupted recovery repeated.
	return logs, errors.Join(sourcestore.RemoveTorn(fsys, dir), removeJournal(fsys, dir))
}

// newRecoveryHome returns a home for the crash recovery of dir. It takes no lock, writes no journal, and needs no free
// space in reserve. The caller must call closeState.
func newRecoveryHome(fsys disk.FS, dir string, share layout.Share, logger *slog.Logger) *home {
	local := keptJournal{fsys}
	c := config.Default().With(map[string]string{"log.journal.bytes": "0", "log.free.disk.min.bytes": "0"})
	h := newHome(homeOptions{config: c, fs: local, dir: dir, logger: logger, share: share}, metrics.New())
	h.directory = &directory{fs: local, dir: dir}
	return h
}

// recoverPartitions loads all partitions. As at startup, a partition that fails to load is logged and skipped.
func (h *home) recoverPartitions(ctx context.Context) (names []string, err error) {
	for p := range h.catalog.LocalPartitions {
		switch err := p.Load(context.WithoutCancel(ctx)); {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case disk.NoSpaceLeft(err):
			return nil, err
		case err != nil:
			h.logger.Error("failed to recover a partition; will retry when it is next used", "partition", p.Dir(), "error", err)
		}
		names = append(names, p.Dir())
	}
	return names, nil
}

// keptJournal wraps a file system so that crash recovery treats it as a local disk, but cannot erase the journal. If
// the recovery of imported data is interrupted, the journal remains, so IsUnrecoveredImport still reports true.
type keptJournal struct{ disk.FS }

func (k keptJournal) OpenReadWrite(name string, create bool) (disk.File, error) {
	if slices.Contains(journal.Names[:], filepath.Base(name)) {
		return nil, fs.ErrNotExist
	}
	return k.FS.OpenReadWrite(name, create)
}

func removeJournal(fsys disk.FS, dir string) error {
	for _, name := range journal.Names {
		name = filepath.Join(dir, name)
		_, err := fsys.Stat(name)
		if err == nil {
			err = fsys.Remove(name)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

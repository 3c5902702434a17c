package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"

	"ottla/internal/base/disk"
	"ottla/internal/base/metrics"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/volume"
	"ottla/internal/coordination/statelog"
	"ottla/internal/coordination/transactor"
	"ottla/internal/node/config"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/partition"
)

// After the loss of a database, each volume has a state that it once had, but they are from different moments, and
// clients remember later ones. AcceptLoss repairs that while it owns all volumes, so brokers need no recovery of their
// own, and no new transaction can be mistaken for an old one:
//
//  1. Each volume gets the file LossName, together with the new log id. No broker serves a volume that has it.
//  2. All volumes get one catalog.
//  3. The leader epochs jump, and each open transaction gets its marker.
//  4. Producer ids jump, and __transaction_state is emptied. Any producer may have reached an epoch that its
//     coordinator has lost, or have lost records of its transaction, so none may continue with its producer id.
//  5. The files are removed, last from volume 0. No broker starts without that volume.
//
// Each step is durable in all volumes before the next starts, and all can be repeated.

const (
	// LossName is the file that marks a volume while AcceptLoss repairs it.
	LossName     = ".ottla-loss"
	lossBytesMax = 1 << 10
)

// ErrLossUnfinished is the error of RefuseUnfinishedLoss for a marked volume.
var ErrLossUnfinished = errors.New("`ottla cluster move-log --accept-loss` has not finished on this store; stop the brokers, and run it again")

// AcceptedLoss is the result of AcceptLoss.
type AcceptedLoss struct {
	Volumes []volume.Loss
	Catalog []string // see catalog.DescribeAlign
	transactor.Settled
}

// AcceptLoss calls volume.AcceptLoss, and makes the volumes consistent with each other. It may be repeated, and must be
// after an error.
func AcceptLoss(ctx context.Context, o volume.Options) (a AcceptedLoss, err error) {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if a.Volumes, err = volume.AcceptLoss(ctx, o, markLoss); err != nil {
		return a, err
	}
	r := &lossRepair{options: o}
	defer func() { err = errors.Join(err, r.close(ctx)) }()
	err = runSteps(ctx,
		func() error { return r.open(ctx, a.Volumes) },
		func() (err error) {
			a.Catalog, err = catalog.Align(r.dirs)
			return err
		},
		func() (err error) {
			a.Settled, err = r.settle(ctx)
			return err
		},
		func() error { return catalog.SkipLost(r.dirs, transactor.Topic) },
		func() error { return r.dropOrphans(ctx) },
		r.unmark)
	return a, err
}

// markLoss marks a volume. If an interrupted run has done so, it replaces loss with what that run has found.
func markLoss(fsys disk.FS, dir string, loss *volume.Loss) error {
	name := filepath.Join(dir, LossName)
	text, err := disk.ReadFile(fsys, name, lossBytesMax)
	if err == nil {
		err = json.Unmarshal(text, loss)
	} else if errors.Is(err, fs.ErrNotExist) {
		if text, err = json.Marshal(loss); err == nil {
			err = disk.WriteFileSynced(fsys, name, text)
		}
	}
	if err != nil {
		return err
	}
	return catalog.MarkRestored(fsys, dir)
}

// RefuseUnfinishedLoss fails if AcceptLoss was interrupted while it repaired the volume in dir.
func RefuseUnfinishedLoss(fsys disk.FS, dir string) error {
	_, err := fsys.Stat(filepath.Join(dir, LossName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return cmp.Or(err, ErrLossUnfinished)
}

func (h *home) refuseUnfinishedLoss() error {
	if h.mode == modeSingle {
		return nil
	}
	return RefuseUnfinishedLoss(h.fs, h.dir)
}

// lossRepair owns all volumes of a store.
type lossRepair struct {
	options      volume.Options
	volumes      []*volume.Volume // in ascending order
	dirs         []catalog.Directory
	stopReleases []func() bool // each keeps a cancelled context from releasing its volume
}

func (r *lossRepair) open(ctx context.Context, all []volume.Loss) error {
	o := r.options
	o.Interval = -1
	o.Keep = volume.KeepForever
	o.Budget = volume.NewBudget()
	o.SecretPrefix = catalog.LogName
	for _, loss := range all {
		o.Number = loss.Number
		o.Dir = member.VolumeDir(r.options.Dir, loss.Number)
		v, err := volume.Open(ctx, o)
		if err != nil {
			return fmt.Errorf("volume %d: %w", loss.Number, err)
		}
		r.volumes = append(r.volumes, v)
		r.dirs = append(r.dirs, catalog.Directory{FS: v.FS(), Path: o.Dir})
		// The steps wait for commits, which ctx cannot end.
		r.stopReleases = append(r.stopReleases, context.AfterFunc(ctx, func() { v.Release(0) }))
	}
	return nil
}

// openHome opens the logs of a volume. As in recoverTornWrites, nothing runs that depends on the brokers'
// configuration. The caller must close the result, also after an error.
func (r *lossRepair) openHome(ctx context.Context, i int) (*home, error) {
	c := config.Default().With(map[string]string{"log.free.disk.min.bytes": "0"})
	v := r.volumes[i]
	share := v.Share()
	h := newHome(homeOptions{
		mode:   modeLevel1,
		config: c,
		fs:     v.FS(),
		dir:    r.dirs[i].Path,
		logger: r.options.Logger.With("volume", share.Number),
		share:  share,
		volume: v,
	}, metrics.New())
	return h, runSteps(ctx, h.lockDirectory, h.finishImport, h.openState, h.openProducers, h.attach)
}

// settle ends the open transactions.
func (r *lossRepair) settle(ctx context.Context) (s transactor.Settled, err error) {
	var homes []*home
	defer func() {
		for _, h := range homes {
			err = errors.Join(err, h.close(ctx))
		}
	}()
	var all []*partition.Partition
	for i, v := range r.volumes {
		h, err := r.openHome(ctx, i)
		homes = append(homes, h)
		if err != nil {
			return s, fmt.Errorf("volume %d: %w", v.Share().Number, err)
		}
		for _, t := range h.catalog.Topics() {
			if !t.Import.ReadOnly { // the transactions in a running copy are those of its source
				all = slices.AppendSeq(all, t.Local)
			}
		}
	}
	return transactor.Settle(ctx, all, r.options.Logger)
}

// dropOrphans removes the state of the partitions that the repair has removed, which a check would report as a problem.
func (r *lossRepair) dropOrphans(ctx context.Context) error {
	for i, v := range r.volumes {
		h, err := r.openHome(ctx, i)
		if err == nil {
			err = h.openGroupsStore()
		}
		if err == nil {
			h.dropOrphans()
			err = errors.Join(h.dropRenamedState(), h.cold.Flush(), h.groupsCold.Flush())
		}
		if err = errors.Join(err, h.close(ctx)); err != nil {
			return fmt.Errorf("volume %d: %w", v.Share().Number, err)
		}
	}
	return nil
}

// dropRenamedState removes the groups and transactions of an internal topic that the repair has given another name.
func (h *home) dropRenamedState() error {
	plain := map[uint64]bool{}
	for _, t := range h.catalog.Topics() {
		for p := range t.Local {
			plain[p.Num()] = !t.Internal
		}
	}
	_, err := statelog.DropOrphans(h.groupsCold, func(num uint64) bool { return !plain[num] })
	return err
}

func (r *lossRepair) unmark() error {
	for _, d := range slices.Backward(r.dirs) { // Volume 0 is last, because no broker starts without it.
		if err := d.FS.Remove(filepath.Join(d.Path, LossName)); err != nil {
			return err
		}
		if err := d.FS.SyncDir(d.Path); err != nil {
			return err
		}
	}
	return nil
}

func (r *lossRepair) close(ctx context.Context) (first error) {
	for i, v := range slices.Backward(r.volumes) {
		r.stopReleases[i]()
		err := v.Close(ctx)
		if err == nil {
			err = v.Vacate(ctx)
		}
		if err != nil && first == nil {
			first = fmt.Errorf("volume %d: %w", v.Share().Number, err)
		}
	}
	return errors.Join(first, r.options.Local.RemoveAll(r.options.Dir))
}

package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"path/filepath"
	"slices"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/volume"
	"ottla/internal/coordination/transactor"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/layout"
	"ottla/internal/storage/partition"
)

// This file finds the differences between volumes that only lost commits explain. Brokers may be running, so the order
// of the readings matters. A copy of the catalog or a partition depends only on commits that volume 0 or a coordinator
// has made before, so it is read first. It may then still wait for a marker or a deletion that the later reading shows
// as complete. Therefore a difference counts only if a second round finds it too.

// AnyVolume is Difference.Behind if the volume is unknown.
const AnyVolume uint32 = math.MaxUint32

// RepairAdvice names the cure for a Difference.
const RepairAdvice = "stop all brokers, and run `ottla cluster move-log --accept-loss`"

// Difference is a disagreement between volumes that only lost commits explain.
type Difference struct {
	Behind uint32 // the volume that lacks commits, or AnyVolume
	Text   string
}

// Comparison is the result of a comparison of all volumes.
type Comparison struct {
	Differences []Difference
	// Repairs describes what AcceptLoss would do to topics and settings.
	Repairs []string

	awaited map[uint32][]transactor.AwaitedMarker // the markers in flight, by the volume that awaits them
}

// snapshot is a volume at one moment.
type snapshot struct {
	layout.Share
	read func(use func(catalog.Directory) error) error
}

// CompareVolumes compares the volumes in o.Store, which it does not change. It reads one at a time into o.Dir, and uses
// the rows of o.Database that continue their logs. After an error, the result covers the readable parts.
func CompareVolumes(ctx context.Context, o volume.Options) (Comparison, error) {
	const minVolumes = 2 // A single volume cannot differ from another.
	return compareVolumes(ctx, o, minVolumes)
}

// compareVolumes is CompareVolumes. It reads nothing if the store has fewer than minVolumes.
func compareVolumes(ctx context.Context, o volume.Options, minVolumes int) (Comparison, error) {
	round := func() (Comparison, error) {
		earlier, err := takeSnapshots(ctx, o)
		if err != nil || len(earlier) < minVolumes {
			return Comparison{}, err
		}
		later, err := takeSnapshots(ctx, o)
		if err != nil {
			return Comparison{}, err
		}
		return compareSnapshots(ctx, earlier, later)
	}
	first, err := round()
	if len(first.Differences) == 0 {
		return first, err
	}
	// With running brokers, a difference may come from the order of the readings. A true one is found again.
	before := map[string]bool{}
	for _, d := range first.Differences {
		before[d.Text] = true
	}
	second, err := round()
	second.Differences = slices.DeleteFunc(second.Differences, func(d Difference) bool { return !before[d.Text] })
	return second, err
}

// CompareExport is like CompareVolumes, for the volumes of an export in dir.
func CompareExport(ctx context.Context, fsys disk.FS, dir string, shares []layout.Share) (Comparison, error) {
	var all []snapshot
	for _, share := range shares {
		d := catalog.Directory{FS: fsys, Path: filepath.Join(dir, VolumeName(share.Number))}
		read := func(use func(catalog.Directory) error) error { return use(d) }
		all = append(all, snapshot{Share: share, read: read})
	}
	return compareSnapshots(ctx, all, all)
}

// takeSnapshots returns the current end of each volume. Each partition belongs to exactly one of them.
func takeSnapshots(ctx context.Context, o volume.Options) (all []snapshot, err error) {
	count := uint32(1) // grows with the moduli of the volumes that are read
	for number := uint32(0); number < count; number++ {
		if slices.ContainsFunc(all, func(s snapshot) bool { return s.Has(uint64(number)) }) {
			continue // its parent has not been split yet
		}
		s, err := takeSnapshot(ctx, o, number)
		if err == nil && s.read == nil && number > 0 {
			s, err = snapshotOfParent(ctx, o, all, number)
		}
		if err != nil {
			return nil, fmt.Errorf("volume %d: %w", number, err)
		}
		all = append(all, s)
		count = max(count, s.Modulus)
	}
	return all, nil
}

// takeSnapshot returns the zero value if the volume has no log.
func takeSnapshot(ctx context.Context, o volume.Options, number uint32) (snapshot, error) {
	last, tail, err := volume.ReadTail(ctx, o.Store, o.Database, number)
	if errors.Is(err, volume.ErrRowsLost) || errors.Is(err, volume.ErrNoDatabase) {
		tail = &volume.Tail{} // Without the rows, the volume ends where its log in the store does.
		err = nil
	}
	if err != nil || last.Position == 0 {
		return snapshot{}, err
	}
	from := volume.Options{
		Store:        o.Store,
		Local:        o.Local,
		Dir:          o.Dir,
		CacheBytes:   o.CacheBytes,
		FreeBytesMin: o.FreeBytesMin,
		Logger:       o.Logger,
		Number:       number,
		Position:     last.Position,
		Tail:         tail,
	}
	read := func(use func(catalog.Directory) error) error {
		fsys, end, err := volume.Inspect(ctx, from)
		if err != nil {
			return err
		}
		return errors.Join(use(catalog.Directory{FS: fsys, Path: from.Dir}), end())
	}
	return snapshot{Share: layout.Share{Number: number, Modulus: last.Modulus}, read: read}, nil
}

// snapshotOfParent stands in for a child that a split has yet to create. Its parent does not change until then.
func snapshotOfParent(ctx context.Context, o volume.Options, all []snapshot, number uint32) (snapshot, error) {
	chain, err := volume.Growth(ctx, o.Store, nil)
	step := slices.IndexFunc(chain, func(modulus uint32) bool { return number < modulus })
	for _, parent := range all {
		if step > 0 && parent.Number == number%chain[step-1] {
			return snapshot{Share: layout.Share{Number: number, Modulus: chain[step]}, read: parent.read}, nil
		}
	}
	return snapshot{}, cmp.Or(err, errors.New("the store has no log of this volume"))
}

// comparer is the state of one round.
type comparer struct {
	Comparison
	catalogs     []*catalog.Stored // of volume 0, and those that have forked from it
	active       []*transactor.Active
	transactions []transactor.Difference
}

// compareSnapshots compares the copies of the catalog and the partitions in earlier with volume 0 and the coordinators
// in later.
func compareSnapshots(ctx context.Context, earlier, later []snapshot) (Comparison, error) {
	var c comparer
	c.awaited = map[uint32][]transactor.AwaitedMarker{}
	err := later[0].read(func(d catalog.Directory) error {
		first, err := catalog.ReadStored(d)
		c.catalogs = append(c.catalogs, first)
		return err
	})
	if err != nil {
		return c.Comparison, fmt.Errorf("volume 0: %w", err)
	}
	// An error of one step does not stop the next, so that the result covers all readable parts.
	var coordinatorErr, blameErr error
	hasTransactions := c.catalogs[0].HasTopic(transactor.Topic)
	if hasTransactions {
		coordinatorErr = c.readActive(ctx, later)
	}
	// The transactions of an unread coordinator would look unknown.
	comparesTransactions := hasTransactions && coordinatorErr == nil
	active := transactor.IndexActive(c.active)
	volumeErr := eachSnapshot(ctx, earlier, func(s snapshot, d catalog.Directory) error {
		if err := c.compareCatalog(s.Number, d); err != nil || !comparesTransactions {
			return err
		}
		return eachPartitionOf(d, s.Share, func(p *partition.Partition) error {
			found, awaited, err := active.Compare(ctx, p)
			c.transactions = append(c.transactions, found...)
			c.awaited[s.Number] = append(c.awaited[s.Number], awaited...)
			return err
		})
	})
	if len(c.transactions) > 0 {
		blameErr = eachCoordinator(ctx, later, func(p *partition.Partition) error {
			return transactor.Blame(ctx, p, c.transactions)
		})
	}
	for _, t := range c.transactions {
		c.Differences = append(c.Differences, describeTransaction(t, later))
	}
	c.Repairs = catalog.DescribeAlign(c.catalogs)
	return c.Comparison, cmp.Or(coordinatorErr, volumeErr, blameErr)
}

// readActive adds the active transactions of all coordinators to c.active.
func (c *comparer) readActive(ctx context.Context, all []snapshot) error {
	return eachCoordinator(ctx, all, func(p *partition.Partition) error {
		active, err := transactor.ReadActive(ctx, p)
		c.active = append(c.active, active...)
		return err
	})
}

func (c *comparer) compareCatalog(number uint32, d catalog.Directory) error {
	if number == 0 { // Its catalog is the one that the others are compared with.
		return nil
	}
	stored, err := catalog.ReadStored(d)
	if err != nil {
		return err
	}
	found := c.catalogs[0].Compare(stored)
	behind := number
	if found.Forked {
		c.catalogs = append(c.catalogs, stored)
		behind = 0 // The copy has steps that volume 0 lacks.
	}
	if found.Text != "" {
		text := fmt.Sprintf("the catalog of volume %d %s", number, found.Text)
		c.Differences = append(c.Differences, Difference{Behind: behind, Text: text})
	}
	return nil
}

func describeTransaction(t transactor.Difference, all []snapshot) Difference {
	d := Difference{Behind: AnyVolume}
	if i := slices.IndexFunc(all, func(s snapshot) bool { return s.Has(t.Behind) }); i >= 0 && t.Behind > 0 {
		d.Behind = all[i].Number
	}
	where := fmt.Sprintf("%s-%d", t.Place.Topic, t.Place.Index)
	if t.Open {
		where += fmt.Sprint(" at offset ", t.First)
	}
	d.Text = fmt.Sprintf("a transaction of producer %d in %s %s", t.ID, where, t.How)
	return d
}

// eachSnapshot calls use for each volume, also after an error, and returns the first error.
func eachSnapshot(ctx context.Context, all []snapshot, use func(snapshot, catalog.Directory) error) (first error) {
	for _, s := range all {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := s.read(func(d catalog.Directory) error { return use(s, d) }); err != nil && first == nil {
			first = fmt.Errorf("volume %d: %w", s.Number, err)
		}
	}
	return first
}

// eachCoordinator calls use for each partition of __transaction_state.
func eachCoordinator(ctx context.Context, all []snapshot, use func(*partition.Partition) error) error {
	return eachSnapshot(ctx, all, func(s snapshot, d catalog.Directory) error {
		return eachPartitionOf(d, s.Share, func(p *partition.Partition) error {
			if p.Topic() != transactor.Topic {
				return nil
			}
			return use(p)
		})
	})
}

// eachPartitionOf calls use for each partition of a volume that transactions can write to, and returns the first error.
// It opens the logs as recoverTornWrites does, and keeps their changes in memory.
func eachPartitionOf(d catalog.Directory, share layout.Share, use func(*partition.Partition) error) (err error) {
	overlay := disk.NewOverlay(d.FS, d.Path, importRecoveryBytesMax)
	h := newRecoveryHome(overlay, d.Path, share, slog.New(slog.DiscardHandler))
	defer func() { err = errors.Join(err, h.closeState()) }()
	err = runSteps(context.Background(), h.openState, h.openProducers, h.attach)
	h.endWaits()
	if err != nil {
		return err
	}
	for _, t := range h.catalog.Topics() {
		if t.Import.ReadOnly { // the transactions in a running copy are those of its source
			continue
		}
		for p := range t.Local {
			if failed := use(p); failed != nil && err == nil {
				err = fmt.Errorf("%s: %w", p.Dir(), failed)
			}
		}
	}
	return err
}

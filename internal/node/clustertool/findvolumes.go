package clustertool

import (
	"context"
	"fmt"

	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/storage/layout"
)

// No object lists the volumes of a store. A store starts with volume 0, and volume.Growth returns the counts that were
// requested since then, such as 1, 2, 8. Each volume carries out a step of that chain by itself: it raises the modulus
// in its log, and then creates its children. So a command finds the volumes by following the steps, and asking the logs
// that it knows so far which of them have split.

// readVolumes is like logReader.readVolumes, for a command that needs no rows.
func readVolumes(ctx context.Context, store objects.Store) (all []storedVolume, wanted uint32, err error) {
	return logReader{store: store}.readVolumes(ctx)
}

// readVolumes returns the volumes of a store by ascending number, and the count that was last requested. Each partition
// belongs to exactly one of them. While the cluster grows, their moduli differ.
func (r logReader) readVolumes(ctx context.Context) (all []storedVolume, wanted uint32, err error) {
	all, err = r.readLogs(ctx, []storedVolume{{Share: layout.Whole}})
	if err != nil {
		return nil, 0, err
	}
	chain := []uint32{1}
	for step := 1; ; step++ {
		// A split follows its request, so a chain that is read after the logs explains all their moduli.
		chain, err = volume.Growth(ctx, r.store, chain)
		if err != nil {
			return nil, 0, err
		}
		if step == len(chain) {
			break
		}
		from := chain[step-1]
		to := chain[step]
		if err := findLostSplits(ctx, r.store, all, from, to); err != nil {
			return nil, 0, err
		}
		children, err := r.readLogs(ctx, childrenOf(all, from, to))
		if err != nil {
			return nil, 0, err
		}
		all = append(all, children...)
	}
	if _, err := slotsOf(sharesOf(all)); err != nil {
		return nil, 0, fmt.Errorf("%w: the objects in grow/ do not match the logs: %w", volume.ErrCorrupt, err)
	}
	return all, chain[len(chain)-1], nil
}

// findLostSplits corrects the volumes that have carried out the step between the counts from and to, but whose log is
// damaged or missing, and so does not show it. The log of the first child proves such a split.
func findLostSplits(ctx context.Context, store objects.Store, all []storedVolume, from, to uint32) error {
	for i, v := range all {
		logIsIntact := v.hasLog() && !v.damaged
		if v.Modulus != from || logIsIntact {
			continue
		}
		firstChild, _, err := volume.LastIntact(ctx, store, v.Number+from)
		if err != nil {
			return err
		}
		if firstChild.Position > 0 {
			all[i].Modulus = to
		}
	}
	return nil
}

// childrenOf returns the volumes that the step between the counts from and to has added so far, which are those whose
// parent has split. Their logs are yet to be read.
func childrenOf(all []storedVolume, from, to uint32) []storedVolume {
	var children []storedVolume
	for number := from; number < to; number++ {
		parent := findVolume(all, number%from)
		if parent.Modulus >= to {
			share := layout.Share{Number: number, Modulus: to}
			children = append(children, storedVolume{Share: share, parent: parent.Number})
		}
	}
	return children
}

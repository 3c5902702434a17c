package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"ottla/internal/storage/partition"
)

// eraseCatchUpMax is how long a round of erasure waits for the controller and the store.
const eraseCatchUpMax = 10 * time.Second

// eraser runs the erasure of a home's deleted records from its files.
type eraser struct{ home *home }

func (e eraser) run(ctx context.Context) { e.home.logs.RunEraser(ctx, e.prepare) }

// prepare ensures that the log store knows of everything that was deleted before the call. The removals come
// after the loads, because a partition that cannot be loaded since its topic was just deleted may have older garbage.
func (e eraser) prepare(ctx context.Context) error {
	h := e.home
	// All steps run, also after one has failed.
	learnErr := e.learnDeletions(ctx)
	loadErr := e.loadPartitions(ctx)
	removeErr := h.catalog.AwaitRemovals(ctx)
	strayErr := h.catalog.CheckStrays()
	return cmp.Or(learnErr, loadErr, removeErr, strayErr)
}

// learnDeletions fails if records may have been deleted without the home's knowledge: by a later owner of its volume,
// or by the controller.
func (e eraser) learnDeletions(ctx context.Context) error {
	h := e.home
	if h.mode == modeSingle {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, eraseCatchUpMax)
	defer cancel()
	if err := h.volume.CheckOwnership(ctx); err != nil {
		return fmt.Errorf("confirm the ownership of volume %d: %w", h.share.Number, err)
	}
	if h.share.Number == 0 {
		return nil
	}
	if err := h.front.cluster.Follower.CatchUp(ctx); err != nil {
		return fmt.Errorf("ask the controller for deleted topics: %w", err)
	}
	return h.awaitRevision(ctx, h.front.catalog.Revision())
}

// loadPartitions loads the partitions that are not loaded, and returns the first error. While recoverAll is running,
// it only reports them.
func (e eraser) loadPartitions(ctx context.Context) (first error) {
	h := e.home
	recovering := true
	select {
	case <-h.recovered.over:
		recovering = false
	default:
	}
	h.eachPartition(ctx, func(p *partition.Partition) {
		if p.Loaded() {
			return
		}
		err := fmt.Errorf("%s: %w", p.Dir(), partition.ErrLoading)
		if !recovering {
			err = p.Load(h.background.load)
		}
		if first == nil && !errors.Is(err, partition.ErrDeleted) { // prepare waits for its removal instead.
			first = err
		}
	})
	return cmp.Or(first, ctx.Err())
}

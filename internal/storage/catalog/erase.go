package catalog

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/timing"
)

// removalPollInterval is how often AwaitRemovals checks. No channel reports a topic that waits only for other volumes.
const removalPollInterval = 50 * time.Millisecond

// AwaitRemovals waits until the log store has deleted the local partitions of all topics that were deleted before the
// call. It retries removals that have failed. After deletionWaitMax, it returns an error that names a topic.
func (c *Catalog) AwaitRemovals(ctx context.Context) error {
	c.ResumeDeletions()
	c.live.RLock()
	pending := slices.Collect(maps.Values(c.live.deletions.byID))
	c.live.RUnlock()
	ctx, cancel := context.WithTimeout(ctx, deletionWaitMax)
	defer cancel()
	for _, d := range pending {
		for {
			removed, err := c.removedLocally(d)
			if err != nil {
				return fmt.Errorf("remove the deleted topic %s: %w", d.topic.Name, err)
			}
			if removed {
				break
			}
			if !timing.Sleep(ctx, removalPollInterval) {
				return fmt.Errorf("the deleted topic %s is still being removed", d.topic.Name)
			}
		}
	}
	return nil
}

func (c *Catalog) removedLocally(d *deletion) (bool, error) {
	c.live.RLock()
	defer c.live.RUnlock()
	switch {
	case len(d.failed) > 0:
		return false, d.err
	case c.closing.Load():
		return false, ErrClosed // the removal may never have started
	}
	return len(d.left) == 0 && d.busy == 0, nil
}

// CheckStrays returns an error if the data directory has a partition that belongs to no topic. Ottla never removes
// such a directory, and cannot tell whether its records were deleted.
func (c *Catalog) CheckStrays() error {
	names, err := c.o.FS.List(c.o.Dir)
	for _, name := range names {
		if strings.HasSuffix(name, strayDirSuffix) {
			return fmt.Errorf("the directory %s belongs to no topic, and may hold deleted records; move or delete it", name)
		}
	}
	return err
}

package node

import (
	"context"
	"errors"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/storage/partition"
	"ottla/internal/storage/seglog"
)

// mergeLoop merges small segments until ctx ends, in one partition at a time.
func (c *cleaner) mergeLoop(ctx context.Context) {
	timing.Every(ctx, c.h.config.Millis("log.retention.check.interval.ms"), func(time.Time) {
		if !c.h.others.RestrictRemoval(c.h.catalog) {
			return
		}
		c.h.eachPartition(ctx, func(p *partition.Partition) { c.mergeAll(ctx, p) })
	})
}

// mergeAll merges the small segments of a partition until none are left, a merge fails, or ctx is cancelled.
func (c *cleaner) mergeAll(ctx context.Context, p *partition.Partition) {
	for {
		start := time.Now()
		if merged := c.merge(ctx, p); !merged {
			return
		}
		// Nothing waits for a merge, so it rests for as long as it has worked.
		if !timing.Sleep(ctx, max(time.Since(start), time.Millisecond)) {
			return
		}
	}
}

// merge merges one run of small segments of a partition, and reports whether it found one.
func (c *cleaner) merge(ctx context.Context, p *partition.Partition) bool {
	if front := c.h.front; front != nil && front.merging != nil { // A merged segment is held in memory.
		select {
		case front.merging <- struct{}{}:
			defer func() { <-front.merging }()
		case <-ctx.Done():
			return false
		}
	}
	stats, err := p.Merge(ctx, c.throttle)
	interrupted := ctx.Err() != nil || errors.Is(err, seglog.ErrClosed) || errors.Is(err, seglog.ErrOffline)
	if stats.Segments > 0 {
		c.h.logger.Info("merged small segments",
			"partition", p.Dir(), "segments", stats.Segments, "bytes", stats.BytesWritten)
	} else if err != nil && !interrupted {
		c.h.logger.Warn("failed to merge small segments; they remain separate for now", "partition", p.Dir(), "error", err)
	}
	return stats.Segments > 0
}

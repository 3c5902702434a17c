package node

import (
	"cmp"
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"ottla/internal/base/metrics"
	"ottla/internal/storage/compact"
	"ottla/internal/storage/partition"
	"ottla/internal/storage/seglog"
)

// cleaner compacts logs: always the one with the largest share of what was not compacted yet, as Kafka's LogCleaner does.
// Logs that max.compaction.lag.ms has made due get every second turn, because their share may be tiny.
type cleaner struct {
	h *home
	// Both may change while the node runs.
	backoff func() time.Duration
	rate    func() float64 // bytes a second, of all threads

	mu struct {
		sync.Mutex
		busy        map[*partition.Partition]bool
		uncleanable map[*partition.Partition]bool
		resting     map[*partition.Partition]time.Time // failed; until when it is left alone
		late        map[*partition.Partition]time.Time // since when it has been waiting with a deadline that has passed
		lateTurn    bool
	}
	paced struct {
		sync.Mutex
		free time.Time // when all bytes so far are paid for
	}
}

// cleanLoop runs log.cleaner.threads cleaners until ctx ends.
func (h *home) cleanLoop(ctx context.Context) {
	if !h.config.Bool("log.cleaner.enable") {
		return
	}
	c, threads := h.newCleaner(), h.config.Int("log.cleaner.threads")
	var all sync.WaitGroup
	for range threads {
		all.Go(func() { c.run(ctx, h.memoryShare("log.cleaner.dedupe.buffer.size")/threads) })
	}
	all.Go(func() { c.mergeLoop(ctx) })
	all.Wait()
}

func (h *home) newCleaner() *cleaner {
	c := &cleaner{h: h}
	c.backoff = func() time.Duration {
		millis := min(number(h, cleanerBackoff, h.config.Int, parseInt), math.MaxInt64/int64(time.Millisecond))
		return time.Duration(millis) * time.Millisecond
	}
	c.rate = func() float64 { return number(h, cleanerRate, h.config.Float, parseFloat) / float64(h.share.Modulus) }
	c.mu.busy, c.mu.uncleanable = map[*partition.Partition]bool{}, map[*partition.Partition]bool{}
	c.mu.resting = map[*partition.Partition]time.Time{}
	return c
}

// run cleans one log after the other. The buffer for keys goes when there is nothing to do.
func (c *cleaner) run(ctx context.Context, bufferBytes int64) {
	var m *compact.OffsetMap
	timer := time.NewTimer(c.backoff())
	defer timer.Stop()
	for ctx.Err() == nil {
		p := c.pick(ctx)
		if p == nil {
			m = nil
			timer.Reset(c.backoff())
			select {
			case <-timer.C:
			case <-ctx.Done():
			}
			continue
		}
		if m == nil {
			m = compact.NewOffsetMap(bufferBytes)
		}
		c.clean(ctx, p, m)
	}
}

// pick finds the log that is to be cleaned next and takes it.
func (c *cleaner) pick(ctx context.Context) *partition.Partition {
	if !c.h.others.RestrictRemoval(c.h.catalog) {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	var best *partition.Partition
	bestRatio, maxRatio := -1.0, 0.0
	known, late := map[*partition.Partition]bool{}, map[*partition.Partition]time.Time{}
	var latest *partition.Partition
	c.h.eachPartition(ctx, func(p *partition.Partition) {
		if !p.Settings().Log.Compact {
			return
		}
		known[p] = true
		if c.mu.busy[p] || c.mu.uncleanable[p] || now.Before(c.mu.resting[p]) {
			return
		}
		todo, due, err := p.Cleanable(c.h.background.load, now)
		if err != nil {
			c.failedLocked(ctx, p, err)
			return
		}
		maxRatio = max(maxRatio, todo.Ratio())
		if due && todo.Ratio() > bestRatio {
			best, bestRatio = p, todo.Ratio()
		}
		if due && (todo.Overdue || todo.Expired) {
			if late[p] = cmp.Or(c.mu.late[p], now); latest == nil || late[p].Before(late[latest]) {
				latest = p
			}
		}
	})
	if c.mu.lateTurn = !c.mu.lateTurn; c.mu.lateTurn && latest != nil {
		best = latest
	}
	delete(late, best)
	c.mu.late = late
	for p := range c.mu.uncleanable {
		if !known[p] {
			delete(c.mu.uncleanable, p)
		}
	}
	for p, until := range c.mu.resting {
		if !known[p] || !now.Before(until) {
			delete(c.mu.resting, p)
		}
	}
	if best != nil {
		c.mu.busy[best] = true
	}
	m := c.h.metrics.Cleaner
	m.MaxDirtyRatio.Set(maxRatio)
	m.Uncleanable.Set(float64(len(c.mu.uncleanable)))
	m.LastLookSeconds.Set(float64(now.Unix()))
	return best
}

func (c *cleaner) clean(ctx context.Context, p *partition.Partition, m *compact.OffsetMap) {
	began := time.Now()
	stats, err := p.Clean(ctx, began, partition.CleanTools{Map: m, Throttle: c.throttle})
	took := time.Since(began)
	c.count(stats, took, m)
	c.mu.Lock()
	delete(c.mu.busy, p)
	if err != nil {
		c.failedLocked(ctx, p, err)
	}
	c.mu.Unlock()
	if err != nil {
		return
	}
	c.h.metrics.Cleaner.Runs.Inc()
	c.h.metrics.Log.Deleted.Add(p.Dir(), metrics.DeletedByCompaction, stats.BytesRemoved)
	c.h.logger.Info("compacted", "partition", p.Dir(), "up_to", stats.FirstDirty, "keys", stats.Keys, "map_full", stats.MapFull,
		"segments", stats.Segments, "bytes_before", stats.BytesRead, "bytes_after", stats.BytesRead-stats.BytesRemoved,
		"bytes_written", stats.BytesWritten, "segments_skipped", stats.Skipped,
		"records_kept", stats.Kept, "superseded", stats.Superseded, "tombstones", stats.Tombstones, "without_key", stats.KeyLess,
		"aborted", stats.Aborted, "markers", stats.Markers,
		"took", took.Round(time.Millisecond))
	c.merge(ctx, p) // A short max.compaction.lag.ms makes small segments faster than mergeLoop visits them.
}

func (c *cleaner) count(stats seglog.CleanStats, took time.Duration, buffer *compact.OffsetMap) {
	m := c.h.metrics.Cleaner
	m.Seconds.Observe(took.Seconds())
	m.BytesRead.Add(float64(stats.MapBytes + stats.BytesRead))
	m.BytesWritten.Add(float64(stats.BytesWritten))
	m.RecordsRemoved.Add(float64(stats.Superseded + stats.Tombstones + stats.KeyLess + stats.Aborted + stats.Markers))
	m.BufferUtilization.Set(buffer.Utilization())
}

// failedLocked leaves a log alone for a while, or for good if it is damaged. That is said once.
func (c *cleaner) failedLocked(ctx context.Context, p *partition.Partition, err error) {
	if ctx.Err() != nil || errors.Is(err, partition.ErrDeleted) || errors.Is(err, seglog.ErrClosed) || errors.Is(err, seglog.ErrOffline) {
		c.mu.resting[p] = time.Now().Add(c.backoff())
		return
	}
	c.h.metrics.Cleaner.Errors.Inc()
	if errors.Is(err, seglog.ErrCorrupt) || errors.Is(err, seglog.ErrMapTooSmall) {
		remedy := "run `ottla check` to find the corrupt data"
		if errors.Is(err, seglog.ErrMapTooSmall) {
			remedy = "raise log.cleaner.dedupe.buffer.size"
		}
		c.mu.uncleanable[p] = true
		c.h.metrics.Cleaner.Uncleanable.Set(float64(len(c.mu.uncleanable)))
		c.h.logger.Error("failed to compact a partition; it will grow without compaction until the broker restarts", "partition", p.Dir(), "error", err, "hint", remedy)
		return
	}
	c.mu.resting[p] = time.Now().Add(c.backoff())
	c.h.logger.Warn("failed to compact a partition; will retry", "partition", p.Dir(), "error", err)
}

// throttle returns how long to wait so that no more bytes a second are read and written than log.cleaner.io.max.bytes.per.second.
func (c *cleaner) throttle(bytes int) time.Duration {
	rate := c.rate()
	if rate >= maxPacedRate {
		return 0
	}
	c.paced.Lock()
	defer c.paced.Unlock()
	now := time.Now()
	if c.paced.free.Before(now) {
		c.paced.free = now
	}
	wait := c.paced.free.Sub(now)
	cost := float64(bytes) / max(rate, 1) * float64(time.Second)
	c.paced.free = c.paced.free.Add(time.Duration(min(cost, float64(time.Hour))))
	return wait
}

// maxPacedRate is the rate, in bytes a second, from which on nothing is held back.
const maxPacedRate = 1 << 40

package node

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/timing"
	"ottla/internal/coordination/statelog"
	"ottla/internal/node/membership"
	"ottla/internal/storage/partition"
	"ottla/internal/storage/pidstore"
	"ottla/internal/storage/seglog"
)

// offlineCheckInterval is how soon producers that wait for memory learn that the log takes no more.
const offlineCheckInterval = time.Second

// recovery is the background pass over all partitions.
type recovery struct {
	done atomic.Bool   // every partition has been recovered
	over chan struct{} // closed when the pass has ended
}

func (h *home) startBackground(more ...func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	h.background.cancel = cancel
	h.background.load, h.background.cancelLoad = context.WithCancel(context.Background())
	tasks := []func(context.Context){h.recoverAll, h.retainLoop, eraser{h}.run, h.cleanLoop, h.sweepLoop, h.watchOffline, h.copier.Run}
	if tasks = append(tasks, h.resumeLetters, h.lag.Run, h.skipLoop); h.share.Number > 0 {
		tasks = append(tasks, h.followLoop, idsClient{h}.raiseLoop)
	} else {
		tasks = append(tasks, h.sources.Run, h.manager.Run)
	}
	for _, task := range append(tasks, more...) {
		h.background.Go(func() { task(ctx) })
	}
}

// recoverAll brings every partition to life once, so that none waits for its first client, and the next stop can be clean.
func (h *home) recoverAll(ctx context.Context) {
	defer close(h.recovered.over)
	h.dropOrphans()
	started := time.Now()
	var loaded, failed atomic.Int64
	h.reportStrays()
	h.eachPartitionInParallel(ctx, func(p *partition.Partition) {
		switch err := p.Load(h.background.load); {
		case err == nil:
			loaded.Add(1)
		case errors.Is(err, partition.ErrDeleted) || h.background.load.Err() != nil:
		default:
			failed.Add(1)
			h.logger.Error("failed to recover a partition; will retry when it is next used", "partition", p.Dir(), "error", err)
		}
	})
	if ctx.Err() != nil {
		return
	}
	h.recovered.done.Store(failed.Load() == 0)
	h.logger.Info("all partitions are loaded", "partitions", loaded.Load(), "failed", failed.Load(),
		"took", time.Since(started).Round(time.Millisecond))
}

// dropOrphans forgets what is kept of partitions that no longer exist. While removal is held, it leaves that to
// retainLoop: the catalog may be an older one, which lacks partitions that still exist.
func (h *home) dropOrphans() {
	if h.removalHeld() {
		h.orphansHeld.Store(true)
		return
	}
	var known func(num uint64) bool
	live := func(num uint64) bool {
		if known == nil {
			known = h.catalog.KnownPartitions() // once: it looks at all partitions
		}
		return known(num)
	}
	producers, err := h.producers.DropOrphans(live)
	known = nil
	groups, err2 := statelog.DropOrphans(h.groupsCold, live)
	if err = errors.Join(err, err2); err != nil {
		h.logger.Warn("failed to remove the state of deleted partitions; will retry at the next startup", "error", err)
	}
	if producers+groups > 0 {
		h.logger.Info("removed the state of deleted partitions", "producers_of", producers, "groups_of", groups)
	}
}

// eachPartition visits the partitions one at a time until ctx ends.
func (h *home) eachPartition(ctx context.Context, visit func(*partition.Partition)) {
	for p := range h.catalog.LocalPartitions {
		if ctx.Err() != nil {
			return
		}
		visit(p)
	}
}

// sharedVisitsMax is how many partitions a broker of a cluster recovers or trims at a time.
const sharedVisitsMax = 128

// eachPartitionInParallel is like eachPartition, for work that waits for requests and commits in a cluster. A single
// broker's disk gains nothing from parallel visits.
func (h *home) eachPartitionInParallel(ctx context.Context, visit func(*partition.Partition)) {
	workers := 1
	if h.mode != modeSingle {
		workers = sharedVisitsMax
	}
	next := make(chan *partition.Partition)
	var visits sync.WaitGroup
	for range workers {
		visits.Go(func() {
			for p := range next {
				visit(p)
			}
		})
	}
	h.eachPartition(ctx, func(p *partition.Partition) {
		select {
		case next <- p:
		case <-ctx.Done():
		}
	})
	close(next)
	visits.Wait()
}

func (h *home) retainLoop(ctx context.Context) {
	h.warnOfHold()
	defaults := defaultsWatch{defaults: defaultsOf(h)}
	defaults.compareStored(ctx)
	defaults.check(ctx)
	var future futureWarnings
	retention := newObservedRetention(h)
	defer retention.outbox.Wait()
	timing.Every(ctx, h.config.Millis("log.retention.check.interval.ms"), func(time.Time) {
		h.warnOfHold()
		defaults.check(ctx)
		h.catalog.ResumeDeletions()
		if h.orphansHeld.Swap(false) {
			h.dropOrphans()
		}
		if !h.others.RestrictRemoval(h.catalog) {
			return
		}
		var full sync.Once // A full disk affects all partitions, so one line per check is enough.
		h.eachPartitionInParallel(ctx, func(p *partition.Partition) {
			err := retention.retain(ctx, p)
			p.Summarize(ctx)
			if s := p.FutureSegment(); s != nil {
				future.add(p.Dir(), s)
			}
			switch {
			case err == nil, ctx.Err() != nil, errors.Is(err, partition.ErrDeleted), errors.Is(err, seglog.ErrOffline):
			case disk.NoSpaceLeft(err):
				full.Do(func() {
					h.logger.Warn("the disk is too full for retention to delete segments; remove other files or enlarge the disk",
						"partition", p.Dir(), "error", err)
				})
			default:
				h.logger.Warn("failed to apply retention; will retry at the next check", "partition", p.Dir(), "error", err)
			}
			// A cleaner that fails reports that itself.
			if p.AwaitsCompaction() && (p.Settings().HoldCompaction || !h.config.Bool("log.cleaner.enable")) {
				h.logger.Warn("a copied partition exceeds retention.bytes, and compaction is off; keeping its records for now", "partition", p.Dir())
			}
		})
		future.log(h.logger, time.Now())
	})
}

func (h *home) sweepLoop(ctx context.Context) {
	timing.Every(ctx, pidstore.SweepInterval, h.producers.Sweep)
}

// fullMax is how long a broker that shares its data waits for space on its disk. Its copy is made anew then, here or elsewhere, and takes less.
const fullMax = 5 * time.Second

// watchOffline takes the home offline when its log has gone offline, or, in a cluster, when its disk remains full.
func (h *home) watchOffline(ctx context.Context) {
	var full time.Time // since when
	fullFromStart := h.refusing() != nil
	timing.Every(ctx, offlineCheckInterval, func(now time.Time) {
		if err := h.logs.Offline(); err != nil {
			h.goOffline(err) // does nothing the second time
		}
		if h.mode == modeSingle {
			return
		}
		err, reported := h.refusing(), h.mode == modeCluster && h.front.cluster.IsUnfit()
		switch {
		case err == nil:
			full, fullFromStart = time.Time{}, false
		case fullFromStart && reported: // A new copy would be no smaller. The volume moves when a broker is fit.
		case full.IsZero():
			full = now
		case now.Sub(full) >= fullMax:
			h.logger.Error("the local disk is still full; this broker is stepping down so that another one can take over", "error", err)
			if reported {
				err = errors.Join(membership.ErrDiskLow, err)
			}
			h.goOffline(err)
		}
	})
}

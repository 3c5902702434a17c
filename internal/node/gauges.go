package node

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"ottla/internal/node/membership"
	"ottla/internal/storage/coldstate"
	"ottla/internal/storage/partition"
)

// scraped wraps the metrics page, and updates the gauges that are computed only for a scrape.
func (n *Node) scraped(page http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		now := time.Now()
		n.refreshCertificates(now)
		n.refreshConnections()
		if n.cluster != nil {
			n.cluster.RefreshGauges(now)
		} else if n.shared != nil {
			n.shared.RefreshGauges()
		}
		for h := range n.homes.all {
			h.refreshGauges(r.Context(), now)
		}
		n.refreshTopics(now)
		erasure := n.erasure()
		n.metrics.Erasure.Set(erasure.Before, time.Duration(erasure.LimitMillis)*time.Millisecond)
		page.ServeHTTP(w, r)
	})
}

func (h *home) refreshGauges(ctx context.Context, now time.Time) {
	h.refreshProducers()
	h.refreshStore(h.groupsCold)
	h.refreshSources(now)
	if m := h.volumeMetrics; m != nil {
		u := h.volume.Usage()
		m.DeleteDelay.Set(max(membership.DeleteDelay(h.config), 0).Seconds())
		m.Needed.Set(float64(u.NeededBytes))
		m.Local.Set(float64(u.LocalBytes))
		m.SetSweep(u.Swept, u.StoreBytes)
	}
	h.metrics.Partitions.RemovalHeld.Set(0)
	if h.removalHeld() {
		h.metrics.Partitions.RemovalHeld.Set(1)
	}
	h.metrics.Log.Refusing.Set(0)
	if h.refusing() != nil {
		h.metrics.Log.Refusing.Set(1)
	}
	h.metrics.Log.RefusingState.Set(0)
	if h.logs.Exhausted() != nil {
		h.metrics.Log.RefusingState.Set(1)
	}
	h.metrics.Log.SizeBytes.Set(float64(h.refreshPartitions(ctx, now, &h.standstills)))
}

func (h *home) refreshProducers() {
	stats, m := h.producers.Stats(), h.metrics
	m.Producers.EntriesHot.Set(float64(stats.HotEntries))
	m.Producers.EntriesOverlay.Set(float64(stats.OverlayEntries))
	m.Producers.CheckpointAgeSeconds.Set(float64(stats.CheckpointAgeSeconds))
	if entries, ok := h.refreshStore(h.cold); ok {
		m.Producers.EntriesCold.Set(float64(entries))
	}
}

// refreshStore updates the gauges of a cold store, which sets each of them when it is asked for the value.
func (h *home) refreshStore(s *coldstate.Store) (entries int64, ok bool) {
	s.MemoryInUse()
	s.DiskBytes()
	entries, err := s.EntriesEstimate()
	if err != nil && !errors.Is(err, coldstate.ErrClosed) {
		h.logger.Warn("failed to count the entries of a cold store; its metric keeps the last value", "error", err)
	}
	return entries, err == nil
}

func (n *Node) refreshCertificates(now time.Time) {
	for listener, c := range n.certificates {
		from, until := c.Validity(now)
		n.metrics.Certificates.Set(listener, now, from, until)
	}
}

// standstills knows since when the last stable offset of partitions has not moved, though there are records behind it.
type standstills struct {
	sync.Mutex // pages may be made at the same time
	known      map[*partition.Partition]standstill
}

type standstill struct {
	stable int64
	since  time.Time // it was seen first
}

// replace takes what stands still now, and returns how long the oldest of it has done so.
func (s *standstills) replace(now time.Time, found map[*partition.Partition]standstill) (longest time.Duration) {
	s.Lock()
	defer s.Unlock()
	for p, f := range found {
		if before, known := s.known[p]; known && before.stable == f.stable {
			found[p] = before
			longest = max(longest, now.Sub(before.since))
		}
	}
	s.known = found
	return longest
}

// refreshPartitions counts topics and partitions, looks how much of them waits for transactions, and returns the size of what is loaded.
func (h *home) refreshPartitions(ctx context.Context, now time.Time, still *standstills) (bytes int64) {
	topics, partitions, waiting := h.catalog.Topics(), 0, int64(0)
	found := map[*partition.Partition]standstill{}
	for p := range h.catalog.LocalPartitions {
		partitions++
		if !p.Loaded() {
			continue
		}
		if size, err := p.SizeBytes(ctx); err == nil {
			bytes += size
		}
		// A transaction in a running copy waits for the copy, which has its own metrics.
		if s, err := p.State(ctx); err == nil && !p.Settings().ReadOnly {
			waiting = max(waiting, s.HighWatermark-s.Stable)
			if s.Stable < s.HighWatermark {
				found[p] = standstill{stable: s.Stable, since: now}
			}
		}
	}
	h.metrics.Partitions.Topics.Set(float64(len(topics)))
	h.metrics.Partitions.Count.Set(float64(partitions))
	h.metrics.Transactions.StableLagMax.Set(float64(waiting))
	h.metrics.Transactions.StuckSeconds.Set(still.replace(now, found).Seconds())
	return bytes
}

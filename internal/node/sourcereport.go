package node

import (
	"context"
	"slices"
	"sync"
	"time"

	"ottla/internal/cluster/peers"
	"ottla/internal/protocol/sources"
	"ottla/internal/storage/layout"
	"ottla/internal/storage/sourcestore"
)

// brokerUsage is one broker's part of a report on sources.
type brokerUsage struct {
	Counters    sources.Broker    `json:"counters"`
	Volumes     []layout.Share    `json:"volumes"`
	MemoryBytes int64             `json:"memory_bytes"`
	BudgetBytes int64             `json:"budget_bytes"`
	Crowding    *sources.Crowding `json:"crowding,omitempty"`
}

// usageCall returns when the broker's events have reached the registry.
var usageCall = peers.Call[struct{}, brokerUsage]{
	Name:             "usage",
	RequestBytesMax:  1 << 10,
	ResponseBytesMax: 64 << 10,
	Timeout:          2 * time.Second,
}

func (c *clusterFront) serveUsage(ctx context.Context, _ *struct{}) (*brokerUsage, error) {
	u := &brokerUsage{Counters: sources.Broker(c.metrics.Totals()), Crowding: c.connections.crowding()}
	for h := range c.homes.all {
		u.addHome(h)
	}
	return u, c.sources.flush(ctx)
}

func (u *brokerUsage) addHome(h *home) {
	stats := h.producers.Stats()
	u.Volumes = append(u.Volumes, h.share)
	u.MemoryBytes += stats.HotBytes + stats.OverlayBytes + h.cold.MemoryInUse().Total()
	shares := h.shares()
	u.BudgetBytes += shares.HotBytes + shares.OverlayBytes + shares.ColdBytes + stats.GrowthBytes
}

func (u *brokerUsage) addTo(r *sources.Report) {
	r.Broker.Add(u.Counters)
	r.MemoryBytes += u.MemoryBytes
	r.BudgetBytes += u.BudgetBytes
	if u.Crowding != nil {
		r.Crowded = append(r.Crowded, *u.Crowding)
	}
}

// reportSources implements broker.Home.Report.
func (h *home) reportSources(ctx context.Context, top int) sources.Report {
	if h.mode == modeCluster {
		return h.front.reportSources(ctx, h.sources, top)
	}
	u := brokerUsage{Counters: sources.Broker(h.metrics.Totals())}
	r := h.sources.Top(top, time.Now())
	u.Crowding = h.connections.crowding()
	u.addHome(h)
	u.addTo(&r)
	return r
}

// reportSources returns a report that covers every broker that responds.
func (c *clusterFront) reportSources(ctx context.Context, registry *sourcestore.Registry, top int) sources.Report {
	l := c.cluster.Follower.Layout()
	brokers := slices.DeleteFunc(slices.Clone(l.Brokers), func(b layout.Broker) bool {
		return b.Offline || b.ID == c.cluster.ID
	})
	self := layout.Broker{ID: c.cluster.ID, Address: c.cluster.Address()} // the layout may be outdated
	brokers = append(brokers, self)
	usages := make([]*brokerUsage, len(brokers))
	var calls sync.WaitGroup
	for i, b := range brokers {
		calls.Go(func() { usages[i], _ = usageCall.Do(ctx, c.cluster, b.Address, &struct{}{}) }) // nil after a failure
	}
	calls.Wait()
	// The registry is read after the calls, because each has delivered its broker's waiting events.
	r := registry.Top(top, time.Now())
	var served []layout.Share
	for i, u := range usages {
		if u == nil {
			continue
		}
		u.addTo(&r)
		r.Brokers = append(r.Brokers, brokers[i].ID)
		served = append(served, u.Volumes...)
		if len(u.Volumes) > 0 {
			r.ServingBrokers++
		}
	}
	slices.Sort(r.Brokers)
	r.SetMissing(missingVolumes(served, len(l.Slots)))
	return r
}

// missingVolumes returns the volumes that served does not cover, in a cluster with at least known volumes. While the
// cluster grows, they have the numbers of the new count.
func missingVolumes(served []layout.Share, known int) (missing []uint32) {
	count := uint32(max(known, 1))
	for _, s := range served {
		count = max(count, s.Modulus)
	}
	for number := range count {
		if !slices.ContainsFunc(served, func(s layout.Share) bool { return s.Has(uint64(number)) }) {
			missing = append(missing, number)
		}
	}
	return missing
}

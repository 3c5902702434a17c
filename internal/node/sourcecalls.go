package node

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/timing"
	"ottla/internal/cluster/peers"
	"ottla/internal/protocol/sources"
	"ottla/internal/storage/sourcestore"
)

// A cluster has one registry of sources, in volume 0. The other homes send their events there, so the counts and the
// leak rule do not depend on the number of volumes or on their owners.
//
// A registry in each volume would repeat every source, and could not be divided in a split because it does not record
// partitions. A volume without an owner would also make the totals fall. With one registry, sources are unavailable
// without a controller, and a broker that crashes loses its queued events.

const (
	// sourcesSendInterval is how often a broker sends its waiting events.
	sourcesSendInterval = 250 * time.Millisecond
	// findIDsMax is the number of producer ids in one findSourcesCall.
	findIDsMax = 20_000
	// findRetryPause is how long lookups fail without a call after one has failed. Otherwise each partition of a
	// request, and each transaction that times out, would wait for an unreachable controller.
	findRetryPause = time.Second
	// describeWaitMax limits a lookup that serves only a log line.
	describeWaitMax = 100 * time.Millisecond
)

// foundSources is the result of sourcestore.Registry.Find without repetitions.
type foundSources struct {
	Distinct []*sources.Source `json:"distinct"` // may include nil
	Indexes  []uint32          `json:"indexes"`  // into Distinct, for each id
}

// isValidFor reports whether f has an index within Distinct for each of ids, which must not be empty.
func (f *foundSources) isValidFor(ids []int64) bool {
	return len(f.Indexes) == len(ids) && int(slices.Max(f.Indexes)) < len(f.Distinct)
}

var (
	sourceEventsCall = peers.Call[sourcestore.Batch, struct{}]{
		Name:             "source-events",
		RequestBytesMax:  sourcestore.BatchBytesMax,
		ResponseBytesMax: 1 << 10,
		Timeout:          2 * time.Second,
	}
	findSourcesCall = peers.Call[[]int64, foundSources]{
		Name:             "find-sources",
		RequestBytesMax:  1 << 20,
		ResponseBytesMax: 32 << 20,
		Timeout:          2 * time.Second,
	}
)

// remoteSources stands in for the registry in all homes of a broker, except that of volume 0.
type remoteSources struct {
	*sourcestore.Outbox
	front      *clusterFront
	findFailed atomic.Pointer[time.Time]
}

func newRemoteSources(c *clusterFront, processID uint64) *remoteSources {
	return &remoteSources{
		Outbox: sourcestore.NewOutbox(processID, c.config.Millis("producer.id.expiration.ms")),
		front:  c,
	}
}

func (c *clusterFront) handleSourceCalls() {
	mux := c.cluster.Mux()
	sourceEventsCall.Handle(mux, c.serveSourceEvents)
	findSourcesCall.Handle(mux, c.serveFindSources)
	usageCall.Handle(mux, c.serveUsage)
}

func (c *clusterFront) serveSourceEvents(ctx context.Context, b *sourcestore.Batch) (*struct{}, error) {
	return &struct{}{}, c.withHome(ctx, 0, func(_ context.Context, h *home) error {
		h.sources.Apply(b, time.Now())
		return nil
	})
}

func (c *clusterFront) serveFindSources(ctx context.Context, ids *[]int64) (*foundSources, error) {
	var resp foundSources
	return &resp, c.withHome(ctx, 0, func(_ context.Context, h *home) error {
		found, err := h.sources.Find(*ids)
		indexes := map[*sources.Source]uint32{}
		for _, s := range found {
			if _, known := indexes[s]; !known {
				indexes[s] = uint32(len(resp.Distinct))
				resp.Distinct = append(resp.Distinct, s)
			}
			resp.Indexes = append(resp.Indexes, indexes[s])
		}
		return err
	})
}

func (s *remoteSources) flush(ctx context.Context) error {
	return s.Flush(ctx, func(ctx context.Context, b *sourcestore.Batch) error {
		address, err := s.front.cluster.OwnerOf(0)
		if err == nil {
			_, err = sourceEventsCall.Do(ctx, s.front.cluster, address, b)
		}
		return err
	})
}

func (s *remoteSources) sendLoop(ctx context.Context) {
	timing.Every(ctx, sourcesSendInterval, func(time.Time) {
		err := s.flush(ctx)
		if dropped := s.TakeDropped(); dropped > 0 {
			s.front.logger.Warn("failed to report new producers to the controller; the producer statistics omit them", "events", dropped, "error", err)
		}
	})
}

// drain delivers the last events at shutdown. It retries until ctx is done, because the controller may be changing.
func (s *remoteSources) drain(ctx context.Context) {
	for {
		if err := s.flush(ctx); err == nil {
			return
		}
		if !timing.Sleep(ctx, sourcesSendInterval) {
			return
		}
	}
}

// Find implements sourcestore.Tracker. The timeout of the call bounds it.
func (s *remoteSources) Find(ids []int64) ([]*sources.Source, error) {
	return s.find(context.Background(), ids)
}

// Describe implements sourcestore.Tracker.
func (s *remoteSources) Describe(id int64) string {
	ctx, cancel := context.WithTimeout(context.Background(), describeWaitMax)
	defer cancel()
	if found, err := s.find(ctx, []int64{id}); err == nil && found[0] != nil {
		return found[0].String()
	}
	return sources.Unknown
}

func (s *remoteSources) find(ctx context.Context, ids []int64) (found []*sources.Source, err error) {
	address, err := s.front.cluster.OwnerOf(0)
	if err != nil || s.hasFailedRecently() {
		return nil, kerr.RequestTimedOut
	}
	for part := range slices.Chunk(ids, findIDsMax) {
		resp, err := findSourcesCall.Do(ctx, s.front.cluster, address, &part)
		if err != nil || !resp.isValidFor(part) {
			s.findFailed.Store(new(time.Now()))
			return nil, kerr.RequestTimedOut
		}
		for _, i := range resp.Indexes {
			found = append(found, resp.Distinct[i])
		}
	}
	return found, nil
}

func (s *remoteSources) hasFailedRecently() bool {
	failed := s.findFailed.Load()
	return failed != nil && time.Since(*failed) < findRetryPause
}

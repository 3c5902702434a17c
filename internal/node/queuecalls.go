package node

import (
	"context"
	"time"

	"ottla/internal/cluster/peers"
	"ottla/internal/share"
)

// This file has the calls that the coordinator of a share group makes to the volumes of its partitions. Each is safe if
// it arrives late, twice, or at a former owner.

const (
	// shareCallPartitionsMax is the maximum number of partitions in one call. Even with the longest group id, their
	// states fit the limit of package sharestate on pending writes.
	shareCallPartitionsMax = 256
	shareCallBytesMax      = 1 << 20
	// shareCallTimeout allows for a few commits. Partitions continue to load after it, so a retry gets further.
	shareCallTimeout = 5 * time.Second
)

var (
	shareEnableCall = newShareCall("share-enable", func(_ context.Context, h *home, topics *[][16]byte) (*struct{}, error) {
		return &struct{}{}, h.catalog.EnableShareGroups(*topics)
	})
	shareApplyCall = newShareCall("share-apply", func(ctx context.Context, h *home, c *share.Change) (*struct{}, error) {
		return &struct{}{}, h.queues.Apply(ctx, c)
	})
	shareSummariesCall = newShareCall("share-summaries", serveSummaries)
)

// handleShareCalls serves these calls for all homes.
func (c *clusterFront) handleShareCalls() {
	shareEnableCall.handle(c)
	shareApplyCall.handle(c)
	shareSummariesCall.handle(c)
}

// shareCall is a call from one home to the home of a partition, which may be the same.
type shareCall[Req, Resp any] struct {
	remote peers.Call[addressed[Req], Resp]
	serve  func(context.Context, *home, *Req) (*Resp, error)
}

// addressed is a request to the home of a partition.
type addressed[Req any] struct {
	Number   uint64 `json:"number"`   // the internal number of the partition
	Revision uint64 `json:"revision"` // of the sender's catalog; the receiver waits until its own has caught up
	Request  Req    `json:"request"`
}

func newShareCall[Req, Resp any](name string, serve func(context.Context, *home, *Req) (*Resp, error)) shareCall[Req, Resp] {
	return shareCall[Req, Resp]{serve: serve, remote: peers.Call[addressed[Req], Resp]{
		Name: name, RequestBytesMax: shareCallBytesMax, ResponseBytesMax: shareCallBytesMax, Timeout: shareCallTimeout,
	}}
}

// do makes the call once.
func (s shareCall[Req, Resp]) do(ctx context.Context, from *home, number uint64, req *Req) (*Resp, error) {
	if from.share.Has(number) {
		return s.serve(ctx, from, req)
	}
	address, err := from.front.ownerOf(number)
	if err != nil {
		return nil, err
	}
	return s.remote.Do(ctx, from.front, address, &addressed[Req]{number, from.catalog.Revision(), *req})
}

func (s shareCall[Req, Resp]) handle(c *clusterFront) {
	s.remote.Handle(c.process.port.Mux(), func(ctx context.Context, a *addressed[Req]) (resp *Resp, err error) {
		err = c.withHome(ctx, a.Number, func(ctx context.Context, h *home) (err error) {
			if err = h.awaitRevision(ctx, a.Revision); err == nil {
				resp, err = s.serve(ctx, h, &a.Request)
			}
			return err
		})
		return resp, err
	})
}

type summariesRequest struct {
	Group      []byte   `json:"group"` // see share.Change
	Topic      [16]byte `json:"topic"`
	Partitions []int32  `json:"partitions"`
}

type summaryResult struct {
	share.Summary
	Failure string `json:"failure,omitempty"`
}

// serveSummaries returns one result for each partition of the request.
func serveSummaries(ctx context.Context, h *home, r *summariesRequest) (*[]summaryResult, error) {
	results := make([]summaryResult, len(r.Partitions))
	for i, index := range r.Partitions {
		summary, err := h.queues.Summary(ctx, string(r.Group), r.Topic, index)
		if results[i].Summary = summary; err != nil {
			results[i].Failure = err.Error()
		}
	}
	if h.volume == nil {
		return &results, nil
	}
	return &results, h.volume.CheckOwnership(ctx) // a later owner may have moved the start offsets
}

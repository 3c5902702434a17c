package node

import (
	"context"
	"time"

	"ottla/internal/coordination/share"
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
	shareCallLimits = callLimits{
		requestBytes:  shareCallBytesMax,
		responseBytes: shareCallBytesMax,
		timeout:       shareCallTimeout,
	}

	shareEnableCall = newHomeCall("share-enable", shareCallLimits,
		func(_ context.Context, h *home, topics *[][16]byte) (*struct{}, error) {
			return &struct{}{}, h.catalog.EnableShareGroups(*topics)
		})
	shareApplyCall = newHomeCall("share-apply", shareCallLimits,
		func(ctx context.Context, h *home, c *share.Change) (*struct{}, error) {
			return &struct{}{}, h.queues.Apply(ctx, c)
		})
	shareSummariesCall = newHomeCall("share-summaries", shareCallLimits, serveSummaries)
)

// handleShareCalls serves these calls, and the others of groups, for all homes.
func (c *clusterFront) handleShareCalls() {
	shareEnableCall.handle(c)
	shareApplyCall.handle(c)
	shareSummariesCall.handle(c)
	letterAppendCall.handle(c)
	letterTopicCall.handle(c)
	offsetsPageCall.handle(c)
	lagProbeCall.handle(c)
	lagDeletedCall.handle(c)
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

// serveSummaries returns one result for each partition of the request. Only the first blocked partition has its cause,
// so that the response fits shareCallBytesMax.
func serveSummaries(ctx context.Context, h *home, r *summariesRequest) (*[]summaryResult, error) {
	results := make([]summaryResult, len(r.Partitions))
	hasCause := false
	for i, index := range r.Partitions {
		summary, err := h.queues.Summary(ctx, string(r.Group), r.Topic, index)
		if hasCause {
			summary.Blocked = ""
		}
		hasCause = hasCause || summary.Blocked != ""
		results[i].Summary = summary
		if err != nil {
			results[i].Failure = err.Error()
		}
	}
	return &results, h.checkOwnership(ctx) // a later owner may have moved the start offsets
}

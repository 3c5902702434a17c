package node

import (
	"context"

	"ottla/internal/coordination/coordinator"
)

var offsetsPageLimits = callLimits{
	requestBytes:  shareCallBytesMax,
	responseBytes: coordinator.OffsetsPageBytesMax,
	timeout:       shareCallTimeout,
}

// offsetsPageCall lets the controller read the offsets of groups in any volume. It only reads.
var offsetsPageCall = newHomeCall("offsets-page", offsetsPageLimits, serveOffsetsPage)

func serveOffsetsPage(ctx context.Context, h *home, r *offsetsPageRequest) (*coordinator.OffsetsPage, error) {
	page, err := h.groups.OffsetsPage(ctx, r.Partition, r.From)
	if err == nil && len(page.Next) == 0 {
		err = h.checkOwnership(ctx) // A later owner may have newer offsets.
	}
	return page, err
}

type offsetsPageRequest struct {
	Partition int32  `json:"partition"`
	From      []byte `json:"from"`
}

// offsetsPage implements broker.Home.OffsetsPage.
func (h *home) offsetsPage(
	ctx context.Context, number uint64, index int32, from []byte,
) (*coordinator.OffsetsPage, error) {
	return offsetsPageCall.do(ctx, h, number, &offsetsPageRequest{Partition: index, From: from})
}

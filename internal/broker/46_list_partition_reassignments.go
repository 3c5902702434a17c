package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
)

// ListPartitionReassignments, version 0 (KIP-455): none is ever in progress, whichever
// partitions are asked for.

func (b *Broker) handleListPartitionReassignments(_ context.Context, r *wire.Request) wire.Reply {
	resp := r.Body.ResponseKind().(*kmsg.ListPartitionReassignmentsResponse)
	if !b.mayCluster(r, opDescribe) {
		resp.ErrorCode, resp.ErrorMessage = codeClusterAuth, kmsg.StringPtr(errClusterAuth.Error())
	}
	return wire.Ready(resp)
}

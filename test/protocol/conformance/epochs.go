package conformance

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/storage/partition"
)

// A coordinator's epoch is the leader epoch of its partition of __transaction_state. It was 0 when the responses were
// recorded, but splitting and moving volumes raises it before a script starts. In a cluster, scripts therefore count
// from the leader epoch that Metadata reported when the producer got its id.

// recordEpoch records the coordinator epoch of a producer id that a response has introduced.
func (r *router) recordEpoch(ctx context.Context, req kmsg.Request, resp kmsg.Response) error {
	var id *string
	var producer int64
	switch q := req.(type) {
	case *kmsg.InitProducerIDRequest:
		id = q.TransactionalID
		producer = resp.(*kmsg.InitProducerIDResponse).ProducerID
	case *kmsg.EndTxnRequest:
		id = &q.TransactionalID
		producer = resp.(*kmsg.EndTxnResponse).ProducerID
	}
	if _, known := r.epochs[producer]; known || id == nil || producer < 0 {
		return nil
	}
	metadata, err := r.metadata(ctx, stateTopic)
	if err != nil {
		return err
	}
	partitions := head(metadata.Topics).Partitions
	for _, p := range partitions {
		if p.Partition == partition.ForName(*id, int32(len(partitions))) {
			r.epochs[producer] = p.LeaderEpoch
			return nil
		}
	}
	return fmt.Errorf("the metadata lacks the partition of %s for %s", stateTopic, *id)
}

// sentEpoch converts a coordinator epoch in the script to the one on the wire.
func (r *router) sentEpoch(producer int64, epoch int32) int32 {
	if epoch < 0 {
		return epoch
	}
	return epoch + r.epochs[producer]
}

// shownEpoch converts a coordinator epoch on the wire to its text in the script.
func (r *router) shownEpoch(producer int64, epoch int32) string {
	switch first := r.epochs[producer]; {
	case epoch < 0:
		return fmt.Sprint(epoch)
	case epoch < first:
		return fmt.Sprintf("%d (below the leader epoch %d)", epoch, first)
	default:
		return fmt.Sprint(epoch - first)
	}
}

package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/txn"
	"ottla/internal/protocol/batch"
	"ottla/internal/protocol/wire"
	"ottla/internal/storage/seglog"
)

// WriteTxnMarkers, versions 1 and 2 (KIP-98, KIP-664, KIP-1228).
//
// Administrators use this request to abort a hanging transaction that no coordinator tracks (kafka-transactions.sh
// abort). The broker's own coordinator writes its markers directly. The transaction is completed only on the listed
// partitions. From request version 2, each marker specifies its transaction version. With transaction version 2 or
// later, the marker's epoch must be higher than the transaction's.
//
// Permissions: ALTER or CLUSTER_ACTION on the cluster.

// writeMarker is the name of the operation that is logged when writing a marker fails.
const writeMarker = "write a transaction marker"

func (b *Broker) handleWriteTxnMarkers(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.WriteTxnMarkersRequest)
	return replyFunc(func(ctx context.Context) (wire.Response, error) { return b.writeTxnMarkers(ctx, r, req), nil })
}

func (b *Broker) writeTxnMarkers(
	ctx context.Context, r *wire.Request, req *kmsg.WriteTxnMarkersRequest,
) *kmsg.WriteTxnMarkersResponse {
	resp := req.ResponseKind().(*kmsg.WriteTxnMarkersResponse)
	may := b.allowedOnCluster(r, opAlter) || b.mayCluster(r, opClusterAction)
	type written struct {
		home   *openHome
		ticket seglog.Ticket
		code   *int16
	}
	var all []written // Append all markers before waiting for any, so that they can become durable together.
	for i := range req.Markers {
		m := &req.Markers[i]
		producer := txn.Producer{ID: m.ProducerID, Epoch: m.ProducerEpoch}
		marker := batch.Marker{Commit: m.Committed, CoordinatorEpoch: m.CoordinatorEpoch}
		out := kmsg.WriteTxnMarkersResponseMarker{ProducerID: m.ProducerID}
		for _, rt := range m.Topics {
			t := kmsg.WriteTxnMarkersResponseMarkerTopic{
				Topic:      rt.Topic,
				Partitions: make([]kmsg.WriteTxnMarkersResponseMarkerTopicPartition, len(rt.Partitions)),
			}
			for i, index := range rt.Partitions {
				p := &t.Partitions[i]
				p.Partition = index
				var h *openHome
				p.ErrorCode = codeClusterAuth
				if may {
					_, h, p.ErrorCode = b.partitionByName(r, rt.Topic, index)
				}
				if h == nil {
					continue
				}
				to := txn.Partition{Topic: rt.Topic, Index: index}
				ticket, err := h.Transactions.WriteMarker(ctx, to, producer, marker, int16(m.TransactionVersion))
				p.ErrorCode = b.code(writeMarker, err)
				if err == nil {
					all = append(all, written{home: h, ticket: ticket, code: &p.ErrorCode})
				}
			}
			out.Topics = append(out.Topics, t)
		}
		resp.Markers = append(resp.Markers, out)
	}
	for _, w := range all {
		*w.code = b.code(writeMarker, w.home.Transactions.AwaitMarker(ctx, w.ticket))
	}
	return resp
}

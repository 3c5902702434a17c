package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/batch"
	"ottla/internal/seglog"
	"ottla/internal/txn"
	"ottla/internal/wire"
)

// WriteTxnMarkers, versions 1 and 2 (KIP-98, KIP-664, KIP-1228).
//
// Administrators end with it what no coordinator knows of (kafka-transactions.sh abort); the coordinator of this broker needs no
// request. It ends the transaction on the partitions that are named, and nowhere else. From version 2 on the marker says which version
// of transactions it belongs to: from 2 on its epoch has to be higher than that of the transaction.
//
// Rights: ALTER or CLUSTER_ACTION on the cluster.

// writeMarker is what the log calls it when it fails.
const writeMarker = "write a transaction marker"

func (b *Broker) handleWriteTxnMarkers(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.WriteTxnMarkersRequest)
	return replyFunc(func(ctx context.Context) (wire.Response, error) { return b.writeTxnMarkers(ctx, r, req), nil })
}

func (b *Broker) writeTxnMarkers(ctx context.Context, r *wire.Request, req *kmsg.WriteTxnMarkersRequest) *kmsg.WriteTxnMarkersResponse {
	resp := req.ResponseKind().(*kmsg.WriteTxnMarkersResponse)
	may := b.seesCluster(r, opAlter) || b.mayCluster(r, opClusterAction)
	type written struct {
		ticket seglog.Ticket
		code   *int16
	}
	var all []written // they share one pass over the disk
	for i := range req.Markers {
		m := &req.Markers[i]
		who := txn.Producer{ID: m.ProducerID, Epoch: m.ProducerEpoch}
		marker := batch.Marker{Commit: m.Committed, CoordinatorEpoch: m.CoordinatorEpoch}
		out := kmsg.WriteTxnMarkersResponseMarker{ProducerID: m.ProducerID}
		for _, rt := range m.Topics {
			t := kmsg.WriteTxnMarkersResponseMarkerTopic{
				Topic: rt.Topic, Partitions: make([]kmsg.WriteTxnMarkersResponseMarkerTopicPartition, len(rt.Partitions)),
			}
			for i, index := range rt.Partitions {
				p := &t.Partitions[i]
				p.Partition = index
				ticket, err := seglog.Ticket{}, errClusterRight
				if may {
					ticket, err = b.o.Transactions.WriteMarker(ctx, txn.Partition{Topic: rt.Topic, Index: index}, who, marker, int16(m.TransactionVersion))
				}
				if p.ErrorCode = b.code(writeMarker, err); err == nil {
					all = append(all, written{ticket, &p.ErrorCode})
				}
			}
			out.Topics = append(out.Topics, t)
		}
		resp.Markers = append(resp.Markers, out)
	}
	for _, w := range all {
		*w.code = b.code(writeMarker, b.o.Transactions.AwaitMarker(ctx, w.ticket))
	}
	return resp
}

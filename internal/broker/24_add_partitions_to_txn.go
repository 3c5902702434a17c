package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/txn"
	"ottla/internal/protocol/wire"
	"ottla/internal/storage/catalog"
)

// AddPartitionsToTxn, versions 0 to 5 (KIP-98, KIP-890).
//
// Either all listed partitions are added to the transaction, or none. If one is absent, internal or read-only, the rest
// get OPERATION_NOT_ATTEMPTED. An empty list still starts the transaction. Up to version 3 a request covers one
// transaction. From version 4 it covers several, and can check whether partitions were added without adding them
// (verify_only). Before version 2, PRODUCER_FENCED is reported as INVALID_PRODUCER_EPOCH. Clients that use transaction
// version 2 do not send this request. If transaction.version is 0, version 5 gets UNSUPPORTED_VERSION.
//
// Permissions: WRITE on the transactional id and on each topic. Versions 4 and later are meant for other brokers, and
// require CLUSTER_ACTION on the cluster instead.

const (
	addPartitionsFencedMin = 2
	addPartitionsBatchMin  = 4
	addPartitionsBumpsMin  = 5 // first request version that implies transaction version 2
)

func (b *Broker) handleAddPartitionsToTxn(ctx context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.AddPartitionsToTxnRequest)
	if req.Version >= addPartitionsBatchMin {
		// This reply is no recorder, because the record of one transaction does not prove that the state of the next is
		// current.
		return replyFunc(func(ctx context.Context) (wire.Response, error) { return b.addForBroker(ctx, r, req), nil })
	}
	x := &kmsg.AddPartitionsToTxnRequestTransaction{
		TransactionalID: req.TransactionalID,
		ProducerID:      req.ProducerID,
		ProducerEpoch:   req.ProducerEpoch,
	}
	for _, t := range req.Topics {
		x.Topics = append(x.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic(t))
	}
	var finish pendingAdd
	// franz-go pipelines one request for each leader. Their records share a commit only if they are appended here.
	if v := visitOf(r); v.actEarly() {
		start := time.Now()
		before := v.waitTime
		finish = b.addPartitions(ctx, r, x)
		v.waitTime = before + time.Since(start) // mostly for the markers of the previous transaction
	}
	return &recordingReply{wait: func(ctx context.Context) (wire.Response, bool, error) {
		if finish == nil {
			finish = b.addPartitions(ctx, r, x)
		}
		added, recorded := finish(ctx)
		resp := req.ResponseKind().(*kmsg.AddPartitionsToTxnResponse)
		for _, t := range added.Topics {
			out := kmsg.AddPartitionsToTxnResponseTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				out.Partitions = append(out.Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition(p))
			}
			resp.Topics = append(resp.Topics, out)
		}
		return resp, recorded, nil
	}}
}

// addForBroker handles a request of version 4 or later.
func (b *Broker) addForBroker(
	ctx context.Context, r *wire.Request, req *kmsg.AddPartitionsToTxnRequest,
) *kmsg.AddPartitionsToTxnResponse {
	resp := req.ResponseKind().(*kmsg.AddPartitionsToTxnResponse)
	switch f, _ := b.feature(TransactionFeature); {
	case f.level == 0 && req.Version >= addPartitionsBumpsMin:
		resp.ErrorCode = codeUnsupportedVersion
	case !b.mayCluster(r, opClusterAction):
		resp.ErrorCode = codeClusterAuth
	default:
		for i := range req.Transactions {
			out, _ := b.addPartitions(ctx, r, &req.Transactions[i])(ctx)
			resp.Transactions = append(resp.Transactions, out)
		}
	}
	return resp
}

// pendingAdd waits for the result of addPartitions. recorded is true if the coordinator has committed a record for it,
// which proves that this broker still owns the data (see recorder).
type pendingAdd func(context.Context) (_ kmsg.AddPartitionsToTxnResponseTransaction, recorded bool)

// addPartitions handles one transaction of a request, without waiting for the commit of its record.
func (b *Broker) addPartitions(
	ctx context.Context, r *wire.Request, x *kmsg.AddPartitionsToTxnRequestTransaction,
) pendingAdd {
	producer := txn.Producer{ID: x.ProducerID, Epoch: x.ProducerEpoch}
	byBroker := r.Version >= addPartitionsBatchMin
	if !byBroker && !b.may(r, opWrite, ofTxn, x.TransactionalID) {
		return unrecordedAdd(x, func(txn.Partition) int16 { return codeTransactionalIDAuth })
	}
	h, refusal := b.txnHome(r, x.TransactionalID)
	if refusal != codeNone {
		return unrecordedAdd(x, func(txn.Partition) int16 { return refusal })
	}
	all, codes := b.txnPartitions(r, h, byBroker, x.Topics)
	if len(codes) > 0 { // One rejected partition keeps all others out of the transaction.
		return unrecordedAdd(x, func(p txn.Partition) int16 {
			if code, rejected := codes[p]; rejected {
				return code
			}
			return codeOperationNotAttempted
		})
	}
	if x.VerifyOnly {
		for i, err := range h.Transactions.VerifyAll(ctx, x.TransactionalID, producer, all) {
			codes[all[i]] = codeOf(err)
		}
		return unrecordedAdd(x, func(p txn.Partition) int16 { return codes[p] })
	}
	version := int16(0)
	if r.Version >= addPartitionsBumpsMin {
		version = txn.VersionBumps
	}
	wait := h.Transactions.StartAdd(ctx, x.TransactionalID, producer, version, all)
	return func(ctx context.Context) (kmsg.AddPartitionsToTxnResponseTransaction, bool) {
		recorded, err := wait(ctx)
		result := fencedBefore(r.Version, addPartitionsFencedMin, codeOf(err))
		return addResult(x, func(txn.Partition) int16 { return result }), recorded
	}
}

// unrecordedAdd returns a result that has no record to wait for. code returns the error code of each partition.
func unrecordedAdd(x *kmsg.AddPartitionsToTxnRequestTransaction, code func(txn.Partition) int16) pendingAdd {
	return func(context.Context) (kmsg.AddPartitionsToTxnResponseTransaction, bool) {
		return addResult(x, code), false
	}
}

func addResult(
	x *kmsg.AddPartitionsToTxnRequestTransaction, code func(txn.Partition) int16,
) kmsg.AddPartitionsToTxnResponseTransaction {
	out := kmsg.AddPartitionsToTxnResponseTransaction{TransactionalID: x.TransactionalID}
	for i := range x.Topics {
		t := kmsg.AddPartitionsToTxnResponseTransactionTopic{Topic: x.Topics[i].Topic}
		for _, index := range x.Topics[i].Partitions {
			p := kmsg.AddPartitionsToTxnResponseTransactionTopicPartition{Partition: index}
			p.ErrorCode = code(txn.Partition{Topic: t.Topic, Index: index})
			t.Partitions = append(t.Partitions, p)
		}
		out.Topics = append(out.Topics, t)
	}
	return out
}

// txnPartitions returns all partitions in topics, and the error codes of those that cannot join a transaction.
func (b *Broker) txnPartitions(
	r *wire.Request, h *openHome, byBroker bool, topics []kmsg.AddPartitionsToTxnRequestTransactionTopic,
) (all []txn.Partition, refused map[txn.Partition]int16) {
	refused = map[txn.Partition]int16{}
	for i := range topics {
		// An internal topic is rejected like one that the client may not write to.
		ref := topicRef{code: codeTopicAuthorizationFailed}
		if name := topics[i].Topic; !catalog.IsInternal(name) && (byBroker || b.may(r, opWrite, ofTopic, name)) {
			ref = b.findNamed(r, name)
		}
		for _, index := range topics[i].Partitions {
			p := txn.Partition{Topic: topics[i].Topic, Index: index}
			code := b.checkStored(r, h, &ref, index)
			if code == codeNone {
				code = b.checkWritable(r, h, ref.t)
			}
			if code != codeNone {
				refused[p] = code
			}
			all = append(all, p)
		}
	}
	return all, refused
}

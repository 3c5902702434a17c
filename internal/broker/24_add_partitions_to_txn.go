package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/catalog"
	"ottla/internal/txn"
	"ottla/internal/wire"
)

// AddPartitionsToTxn, versions 0 to 5 (KIP-98, KIP-890).
//
// Either all listed partitions are added to the transaction, or none. If one does not exist or is internal, the others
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

func (b *Broker) handleAddPartitionsToTxn(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.AddPartitionsToTxnRequest)
	return &recordingReply{wait: func(ctx context.Context) (wire.Response, bool, error) {
		resp, recorded := b.addPartitionsToTxn(ctx, r, req)
		return resp, recorded, nil
	}}
}

// addPartitionsToTxn executes the request and builds its response. The result recorded is true if the coordinator
// committed a record to its log for the request, which proves that this broker still owns the data (see recorder). It
// is always false for request versions that list several transactions, because the record for one transaction does not
// prove that the state read for the next is current.
func (b *Broker) addPartitionsToTxn(ctx context.Context, r *wire.Request, req *kmsg.AddPartitionsToTxnRequest) (resp *kmsg.AddPartitionsToTxnResponse, recorded bool) {
	resp = req.ResponseKind().(*kmsg.AddPartitionsToTxnResponse)
	if f, _ := b.feature(TransactionFeature); f.level == 0 && req.Version >= addPartitionsBumpsMin {
		resp.ErrorCode = codeUnsupportedVersion
		return resp, false
	}
	if req.Version >= addPartitionsBatchMin {
		if !b.mayCluster(r, opClusterAction) {
			resp.ErrorCode = codeClusterAuth
			return resp, false
		}
		for i := range req.Transactions {
			out, _ := b.addPartitions(ctx, r, &req.Transactions[i])
			resp.Transactions = append(resp.Transactions, out)
		}
		return resp, false
	}
	one := kmsg.AddPartitionsToTxnRequestTransaction{TransactionalID: req.TransactionalID, ProducerID: req.ProducerID, ProducerEpoch: req.ProducerEpoch}
	for _, t := range req.Topics {
		one.Topics = append(one.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic(t))
	}
	added, recorded := b.addPartitions(ctx, r, &one)
	for _, t := range added.Topics {
		out := kmsg.AddPartitionsToTxnResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition(p))
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp, recorded
}

// addPartitions handles one transaction of a request.
func (b *Broker) addPartitions(ctx context.Context, r *wire.Request, x *kmsg.AddPartitionsToTxnRequestTransaction) (_ kmsg.AddPartitionsToTxnResponseTransaction, recorded bool) {
	producer := txn.Producer{ID: x.ProducerID, Epoch: x.ProducerEpoch}
	byBroker := r.Version >= addPartitionsBatchMin
	h, refusal := (*openHome)(nil), codeTransactionalIDAuth
	if byBroker || b.may(r, opWrite, ofTxn, x.TransactionalID) {
		h, refusal = b.txnHome(r, x.TransactionalID)
	}
	var all []txn.Partition
	var codes map[txn.Partition]int16
	if refusal == codeNone {
		all, codes = b.txnPartitions(r, h, byBroker, x.Topics)
	}
	code := func(p txn.Partition) int16 { return codes[p] }
	switch {
	case refusal != codeNone:
		code = func(txn.Partition) int16 { return refusal }
	case len(codes) > 0:
		code = func(p txn.Partition) int16 {
			if c, found := codes[p]; found {
				return c
			}
			return codeOperationNotAttempted
		}
	case x.VerifyOnly:
		for i, err := range h.Transactions.VerifyAll(ctx, x.TransactionalID, producer, all) {
			codes[all[i]] = codeOf(err)
		}
	default:
		version := int16(0)
		if r.Version >= addPartitionsBumpsMin {
			version = txn.VersionBumps
		}
		var err error
		recorded, err = h.Transactions.Add(ctx, x.TransactionalID, producer, version, all)
		result := fencedBefore(r.Version, addPartitionsFencedMin, codeOf(err))
		code = func(txn.Partition) int16 { return result }
	}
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
	return out, recorded
}

// txnPartitions returns all partitions in topics, and the error codes of those that cannot join a transaction.
func (b *Broker) txnPartitions(r *wire.Request, h *openHome, byBroker bool, topics []kmsg.AddPartitionsToTxnRequestTransactionTopic) (all []txn.Partition, refused map[txn.Partition]int16) {
	refused = map[txn.Partition]int16{}
	for i := range topics {
		ref := topicRef{code: codeTopicAuthorizationFailed}
		if name := topics[i].Topic; !catalog.IsInternal(name) && (byBroker || b.may(r, opWrite, ofTopic, name)) {
			ref = b.findNamed(r, name)
		}
		for _, index := range topics[i].Partitions {
			p := txn.Partition{Topic: topics[i].Topic, Index: index}
			if code := b.checkStored(r, h, &ref, index); code != codeNone {
				refused[p] = code
			}
			all = append(all, p)
		}
	}
	return all, refused
}

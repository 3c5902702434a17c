package broker

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/coordinator"
	"ottla/internal/coordination/transactor"
	"ottla/internal/coordination/txn"
	"ottla/internal/protocol/batch"
	"ottla/internal/protocol/wire"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/partition"
)

// fencedBefore maps PRODUCER_FENCED to INVALID_PRODUCER_EPOCH for request versions that predate PRODUCER_FENCED.
func fencedBefore(version, since, code int16) int16 {
	if code == codeProducerFenced && version < since {
		return codeInvalidProducerEpoch
	}
	return code
}

// offsetsPartition returns the partition of __consumer_offsets that holds a group. It creates the topic if necessary,
// and waits until h has stored it.
func (b *Broker) offsetsPartition(
	ctx context.Context, r *wire.Request, h *openHome, group string,
) (txn.Partition, int16) {
	t := b.ensureInternalTopic(ctx, r, coordinatorGroup, group)
	if t == nil || b.storedTopic(r, h, t, 0) == nil {
		return txn.Partition{}, codeCoordinatorNotAvailable
	}
	return txn.Partition{Topic: coordinator.Topic, Index: shardOf(t, group)}, codeNone
}

// transactorFor returns the coordinator of id if it is in h, and otherwise a retriable error. For coordinators in other
// volumes, see transactions_volumes.go.
func (b *Broker) transactorFor(r *wire.Request, h *openHome, id string) (*transactor.Coordinator, error) {
	if own, _ := b.txnHome(r, id); own != h {
		return nil, kerr.CoordinatorNotAvailable
	}
	return h.Transactions, nil
}

// produceTxn joins the batches of a Produce request to their transaction. With transaction version 2 (Produce version
// 12 and later), the first batch on a partition adds that partition to the transaction. Older clients must have added
// their partitions beforehand.
type produceTxn struct {
	broker  *Broker
	home    *openHome
	request *wire.Request
	body    *kmsg.ProduceRequest
}

const produceBeginsMin = 12 // first Produce version that adds partitions to a transaction (KIP-890)

// begin returns the partition.Txn.Begin callback for a batch on p. All partitions of a request share one deadline for
// acquiring the lock of the transactional id. As a field of x, load would escape to the heap in every Produce request.
func (x *produceTxn) begin(
	load *loadBound, p *partition.Partition, h batch.Header,
) func(context.Context) (func(), error) {
	producer := txn.Producer{ID: h.ProducerID, Epoch: h.ProducerEpoch}
	return func(context.Context) (written func(), err error) {
		written, err = x.enter(load.limited(), producer, txn.Partition{Topic: p.Topic(), Index: p.Index()})
		if errors.Is(err, context.DeadlineExceeded) {
			err = kerr.ConcurrentTransactions
		}
		return written, err
	}
}

func (x *produceTxn) enter(ctx context.Context, producer txn.Producer, p txn.Partition) (written func(), err error) {
	id := *x.body.TransactionID
	c, err := x.broker.transactorFor(x.request, x.home, id)
	if err != nil {
		return nil, err
	}
	if x.request.Version < produceBeginsMin {
		return c.Verify(ctx, id, producer, p)
	}
	if isMultiPartition(x.body) {
		written, err = c.Verify(ctx, id, producer, p)
		if err == nil {
			return written, nil // p is already in the transaction, e.g. added with an earlier batch of this request
		}
	}
	return c.Begin(ctx, id, producer, txn.VersionBumps, x.partitions())
}

// partitions returns the home's partitions to which the request writes transactional batches, so that the coordinator
// can add them all to the transaction with a single record in its log.
func (x *produceTxn) partitions() []txn.Partition {
	var out []txn.Partition
	for i := range x.body.Topics {
		rt := &x.body.Topics[i]
		t := x.topic(rt)
		for j := range rt.Partitions {
			rp := &rt.Partitions[j]
			h, err := batch.DecodeHeader(rp.Records)
			if err == nil && h.Transactional() && partitionOf(t, rp.Partition) != nil {
				out = append(out, txn.Partition{Topic: t.Name, Index: rp.Partition})
			}
		}
	}
	return out
}

// topic looks up the topic that rt refers to by name or id. It returns nil if the topic does not exist or the client
// may not write to it.
func (x *produceTxn) topic(rt *kmsg.ProduceRequestTopic) *catalog.Topic {
	t, _ := x.home.Catalog.Topic(rt.Topic)
	if x.request.Version >= produceTopicIDMin {
		t, _ = x.home.Catalog.TopicByID(rt.TopicID)
	}
	if t == nil || t.Import.ReadOnly || !x.broker.allowed(x.request, opWrite, ofTopic, t.Name) {
		return nil
	}
	return t
}

// mayProduceInTxn reports whether the client may use the request's transactional id. It returns true if no batch is
// transactional.
func (b *Broker) mayProduceInTxn(r *wire.Request, req *kmsg.ProduceRequest) bool {
	if b.o.Rules == nil || req.TransactionID == nil {
		return true
	}
	for i := range req.Topics {
		for j := range req.Topics[i].Partitions {
			if h, err := batch.DecodeHeader(req.Topics[i].Partitions[j].Records); err == nil && h.Transactional() {
				return b.may(r, opWrite, ofTxn, *req.TransactionID)
			}
		}
	}
	return true
}

// code maps an error code of the transaction coordinator to the code for a Produce response, as Kafka does
// (AddPartitionsToTxnManager, ReplicaManager).
func (x *produceTxn) code(code int16) int16 {
	switch {
	case code == codeProducerFenced:
		return codeInvalidProducerEpoch
	case code == codeTransactionAbortable && x.request.Version < produceAbortableMin:
		return codeInvalidTxnState
	case code == codeConcurrentTransactions && x.request.Version < produceBeginsMin,
		code == codeCoordinatorLoadInProgress, code == codeCoordinatorNotAvailable, code == codeNotCoordinator:
		return codeNotEnoughReplicas // all producers retry after this error
	}
	return code
}

const produceAbortableMin = 11

// produceInTxn appends a transactional batch.
func (b *Broker) produceInTxn(
	load *loadBound, r *wire.Request, req *kmsg.ProduceRequest, h *openHome, p *partition.Partition, bt batch.Batch,
	how partition.AppendOptions,
) (partition.Appended, error) {
	x := &produceTxn{broker: b, home: h, request: r, body: req}
	how.Txn = partition.Txn{FromZero: r.Version >= produceBeginsMin, Begin: x.begin(load, p, bt.Header())}
	if x.isRemote() {
		first := txnBatch{p, txn.Producer{ID: bt.Header().ProducerID, Epoch: bt.Header().ProducerEpoch}}
		how.Txn.Admit = func() (partition.Point, error) { return x.admit(load.limited(), first) }
	}
	a, err := p.Append(load.of(p), bt, how)
	x.closeIfTemporary(err)
	var kafkaErr *kerr.Error
	if errors.As(err, &kafkaErr) {
		err = kerr.ErrorForCode(x.code(kafkaErr.Code))
	}
	return a, err
}

// isMultiPartition reports whether a request writes to more than one partition.
func isMultiPartition(req *kmsg.ProduceRequest) bool {
	return len(req.Topics) > 1 || (len(req.Topics) == 1 && len(req.Topics[0].Partitions) > 1)
}

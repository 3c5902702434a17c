package broker

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/coordinator"
	"ottla/internal/coordination/transactor"
	"ottla/internal/coordination/txn"
	"ottla/internal/protocol/batch"
	"ottla/internal/protocol/wire"
	"ottla/internal/storage/partition"
)

// This file joins batches and offsets to a transaction whose coordinator is in another volume.

// txnBatch identifies a transactional batch of a Produce request.
type txnBatch struct {
	partition *partition.Partition
	producer  txn.Producer
}

// admissions lets the batches of a Produce request share one call to the coordinator.
type admissions struct {
	unasked []txnBatch // those that this broker serves, and that no call has covered
	remote  bool       // some batch is outside the coordinator's volume
	unused  map[txnBatch]transactor.Admission
}

// admissions returns the request's admissions, and creates them on first use.
func (x *produceTxn) admissions() *admissions {
	v := visitOf(x.request)
	if v.admissions != nil {
		return v.admissions
	}
	a := &admissions{
		remote: !x.home.Transactions.Hosts(*x.body.TransactionID),
		unused: map[txnBatch]transactor.Admission{},
	}
	for i := range x.body.Topics {
		rt := &x.body.Topics[i]
		t := x.topic(rt)
		for _, rp := range rt.Partitions {
			header, err := batch.DecodeHeader(rp.Records)
			if err != nil || !header.Transactional() || !hasPartition(t, rp.Partition) {
				continue
			}
			h := x.broker.homeOf(x.request, t.Number(rp.Partition))
			if h == nil {
				continue
			}
			// The batch is appended to the partition of its own home, which need not be x.home.
			stored, _ := h.Catalog.TopicByID(t.ID)
			if p := partitionOf(stored, rp.Partition); p != nil {
				producer := txn.Producer{ID: header.ProducerID, Epoch: header.ProducerEpoch}
				a.unasked = append(a.unasked, txnBatch{p, producer})
				a.remote = a.remote || h != x.home
			}
		}
	}
	v.admissions = a
	return a
}

// isRemote reports whether the batch needs admit rather than begin. If one batch of a request does, all use it.
func (x *produceTxn) isRemote() bool {
	c := x.home.Transactions
	if !c.HasPeers() {
		return false
	}
	if !c.Hosts(*x.body.TransactionID) {
		return true
	}
	return isMultiPartition(x.body) && x.admissions().remote
}

// admit implements partition.Txn.Admit. Each admission is used once, so a second call asks the coordinator again.
func (x *produceTxn) admit(ctx context.Context, first txnBatch) (partition.Point, error) {
	a := x.admissions()
	if _, found := a.unused[first]; !found {
		if !slices.Contains(a.unasked, first) { // An earlier call has covered the batch, and its admission is used up.
			a.renew(first.producer)
		}
		partitions := a.takeUnasked(first)
		add := x.request.Version >= produceBeginsMin
		results, err := askCoordinator(ctx, x.request, x.home, *x.body.TransactionID, first.producer, add, partitions)
		if err != nil {
			return partition.Point{}, err
		}
		for i, p := range partitions {
			a.unused[txnBatch{p, first.producer}] = results[i]
		}
	}
	result := a.unused[first]
	delete(a.unused, first)
	return result.Since, result.Err
}

// takeUnasked returns the partitions for one call to the coordinator: that of first, and as many others of its producer
// as the call may have. It removes their batches from a.unasked.
func (a *admissions) takeUnasked(first txnBatch) []*partition.Partition {
	partitions := []*partition.Partition{first.partition}
	rest := a.unasked[:0]
	for _, other := range a.unasked {
		if other.producer != first.producer || len(partitions) >= transactor.CallPartitionsMax {
			rest = append(rest, other)
		} else if other != first {
			partitions = append(partitions, other.partition)
		}
	}
	a.unasked = rest
	return partitions
}

// renew lets the next call cover a producer's unused admissions again. An admission is usually outdated because the
// markers of the previous transaction arrived during the call, and these have outdated the others too.
func (a *admissions) renew(producer txn.Producer) {
	for b := range a.unused {
		if b.producer == producer {
			a.unasked = append(a.unasked, b)
			delete(a.unused, b)
		}
	}
}

// askCoordinator is like Coordinator.Admit, but gives up when a home of the request is removed.
func askCoordinator(
	ctx context.Context, r *wire.Request, h *openHome, id string, producer txn.Producer, add bool,
	partitions []*partition.Partition,
) ([]transactor.Admission, error) {
	v := visitOf(r)
	defer v.waitedSince(time.Now())
	ctx, cancel := context.WithTimeout(ctx, LoadWaitMax)
	defer cancel()
	go func() { // The deferred cancel ends it.
		select {
		case <-v.homeRemoved():
			cancel()
		case <-ctx.Done():
		}
	}()
	return h.Transactions.Admit(ctx, id, producer, add, partitions)
}

// closeIfTemporary closes the connection if a batch failed for a reason that may be gone when the next pipelined batch
// arrives. That batch would be out of sequence, which can be fatal to the producer.
func (x *produceTxn) closeIfTemporary(err error) {
	if x.home.Transactions.HasPeers() && (transactor.IsTemporary(err) || errors.Is(err, partition.ErrLoading)) {
		uncertain(x.request)
	}
}

// admitOffsets requests permission to append a transaction's offsets to a partition of __consumer_offsets in h.
func admitOffsets(
	ctx context.Context, r *wire.Request, h *openHome, req *kmsg.TxnOffsetCommitRequest, index int32,
) (*partition.Point, error) {
	p, err := h.Catalog.Partition(coordinator.Topic, index)
	if err != nil {
		return nil, coordinator.ErrOffline // the topic was deleted, so the client must find the coordinator again
	}
	producer := txn.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch}
	add := req.Version >= txnCommitBeginsMin
	results, err := askCoordinator(ctx, r, h, req.TransactionalID, producer, add, []*partition.Partition{p})
	if err != nil {
		return nil, err
	}
	admission := &results[0]
	if _, isVerdict := errors.AsType[*kerr.Error](admission.Err); admission.Err != nil && !isVerdict {
		return nil, coordinator.ErrLoading // clients do not expect a partition's error codes here
	}
	return &admission.Since, admission.Err
}

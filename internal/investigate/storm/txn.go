package storm

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// txnAttempts bounds how often a step is repeated that the broker asks to be repeated.
	txnAttempts = 100
	// codeConcurrentTransactions: the coordinator still writes the markers of the last transaction, or moves.
	codeConcurrentTransactions = 51
	codeNotCoordinator         = 16
	// codeNotEnoughReplicas is also what a leader answers that cannot ask the coordinator yet whether a partition is in the transaction.
	codeNotEnoughReplicas = 19
)

// txn makes one transaction with a transactional id of its own after the other.
type txn struct {
	*txnSession
	batch []byte
}

// step is one request of a transaction.
type step struct {
	to      *sharedLane
	request kmsg.Request
	code    func(kmsg.Response) (int16, error) // the first error code in the answer
}

// errCode is a refusal of a step, which is counted.
type errCode int16

// Error implements error.
func (e errCode) Error() string { return codeName(int16(e)) }

// again repeats steps as long as their answers ask for that. All that are to be made are sent before the first answer is waited for.
func (x *txn) again(steps ...step) error {
	for attempt := 0; ; attempt++ {
		asked := make([]*pending, len(steps))
		for i, s := range steps {
			asked[i] = s.to.send(s.request)
			if s.request.Key() == int16(kmsg.Produce) {
				x.load.sent(asked[i].bytes)
			}
		}
		var left []step
		var refused errCode
		for i, s := range steps {
			answer, err := asked[i].wait()
			if err != nil {
				return err
			}
			code, err := s.code(answer)
			switch {
			case err != nil:
				return err
			case code != 0:
				left, refused = append(left, s), errCode(code)
				if !asksAgain(code) {
					return refused
				}
			}
		}
		if len(left) == 0 {
			return nil
		}
		if attempt == txnAttempts || !x.load.await(time.Now().Add(initRetryPause)) {
			return refused
		}
		steps = left
	}
}

func asksAgain(code int16) bool {
	return askAgain(code) || code == codeConcurrentTransactions || code == codeNotCoordinator || code == codeNotEnoughReplicas
}

func (x *txn) close() {}

func (x *txn) push(ctx context.Context, begun time.Time, t *tally) error {
	id := fmt.Sprintf("%s%016x-%d", TopicPrefix, x.run, x.count.Add(1)-1)
	err := x.transaction(ctx, id, begun)
	var code errCode
	switch {
	case errors.As(err, &code):
		x.load.failed(code.Error())
		return nil
	case err != nil:
		return err
	}
	x.load.finished(begun, t, x.load.o.TxnPartitions)
	return nil
}

func (x *txn) transaction(ctx context.Context, id string, begun time.Time) error {
	coordinator, err := x.coordinator(ctx, id, coordinatorOfTransactions)
	if err != nil {
		return err
	}
	producer, err := x.init(coordinator, id)
	if err != nil {
		return err
	}
	producer.timeMillis = begun.Add(x.load.o.Ahead).UnixMilli()
	partitions := x.somePartitions()
	if x.load.txn.feature < txnVersion2 {
		if err := x.addPartitions(coordinator, id, producer, partitions); err != nil {
			return err
		}
	}
	for range x.load.o.Batches {
		if err := x.write(ctx, id, producer, partitions); err != nil {
			return err
		}
		producer.sequence++
	}
	if x.load.o.TxnOffsets {
		if err := x.commitOffsets(ctx, coordinator, id, producer, partitions[0]); err != nil {
			return err
		}
	}
	ends := &x.load.ends
	switch drawn := rand.Float64(); {
	case drawn < x.load.o.TxnOpen:
		ends.open.Add(1)
	case drawn < x.load.o.TxnOpen+x.load.o.TxnAborted:
		err = x.end(coordinator, id, producer, false)
		ends.aborted.Add(1)
	default:
		err = x.end(coordinator, id, producer, true)
		ends.committed.Add(1)
	}
	return err
}

// somePartitions are as many neighbours as a transaction writes to.
func (x *txn) somePartitions() []int32 {
	all := len(x.load.topic.leaders)
	first := rand.IntN(all)
	out := make([]int32, x.load.o.TxnPartitions)
	for i := range out {
		out[i] = int32((first + i) % all)
	}
	return out
}

func (x *txn) init(coordinator *sharedLane, id string) (batchID, error) {
	request := kmsg.NewPtrInitProducerIDRequest()
	request.Version = x.load.txn.init
	request.TransactionalID = &id
	request.TransactionTimeoutMillis = int32(x.load.o.TxnTimeout.Milliseconds())
	request.ProducerID, request.ProducerEpoch = -1, -1
	var out batchID
	err := x.again(step{coordinator, request, func(answer kmsg.Response) (int16, error) {
		r := answer.(*kmsg.InitProducerIDResponse)
		out = batchID{pid: r.ProducerID, epoch: r.ProducerEpoch}
		return r.ErrorCode, nil
	}})
	return out, err
}

func (x *txn) addPartitions(coordinator *sharedLane, id string, producer batchID, partitions []int32) error {
	request := kmsg.NewPtrAddPartitionsToTxnRequest()
	request.Version = x.load.txn.addPartitions
	request.TransactionalID, request.ProducerID, request.ProducerEpoch = id, producer.pid, producer.epoch
	t := kmsg.NewAddPartitionsToTxnRequestTopic()
	t.Topic, t.Partitions = x.load.topic.name, partitions
	request.Topics = append(request.Topics, t)
	return x.again(step{coordinator, request, func(answer kmsg.Response) (int16, error) {
		codes := []int16{}
		for _, t := range answer.(*kmsg.AddPartitionsToTxnResponse).Topics {
			for _, p := range t.Partitions {
				codes = append(codes, p.ErrorCode)
			}
		}
		return worst("AddPartitionsToTxn", codes)
	}})
}

// worst is the code that decides what becomes of a request for several partitions: one that does not ask to try again, if there is any.
func worst(request string, codes []int16) (int16, error) {
	if len(codes) == 0 {
		return 0, fmt.Errorf("%w: %s without partitions", errAnswer, request)
	}
	return slices.MaxFunc(codes, func(a, b int16) int { return severity(a) - severity(b) }), nil
}

func severity(code int16) int {
	switch {
	case code == 0:
		return 0
	case asksAgain(code):
		return 1
	}
	return 2
}

// write sends the same batch to some partitions, in one request for each leader.
func (x *txn) write(ctx context.Context, id string, producer batchID, partitions []int32) error {
	x.batch[batchAttributes+1] |= attributeTransactional
	producer.patch(x.batch)
	byLeader := map[int32][]kmsg.ProduceRequestTopicPartition{}
	for _, partition := range partitions {
		p := kmsg.NewProduceRequestTopicPartition()
		p.Partition, p.Records = partition, x.batch
		leader := x.load.topic.leaders[partition]
		byLeader[leader] = append(byLeader[leader], p)
	}
	var steps []step
	for leader, some := range byLeader {
		to, err := x.lane(ctx, leader)
		if err != nil {
			return err
		}
		request := kmsg.NewPtrProduceRequest()
		request.Version = x.load.produce
		request.TransactionID = &id
		request.Acks = int16(x.load.o.Acks)
		request.TimeoutMillis = produceTimeoutMillis
		t := kmsg.NewProduceRequestTopic()
		t.Topic, t.Partitions = x.load.topic.name, some
		request.Topics = append(request.Topics, t)
		steps = append(steps, step{to, request, func(answer kmsg.Response) (int16, error) {
			codes := []int16{}
			for _, t := range answer.(*kmsg.ProduceResponse).Topics {
				for _, p := range t.Partitions {
					codes = append(codes, p.ErrorCode)
				}
			}
			return worst("Produce", codes)
		}})
	}
	return x.again(steps...)
}

// commitOffsets commits an offset of a group of this storm, which goes with its topic.
func (x *txn) commitOffsets(ctx context.Context, coordinator *sharedLane, id string, producer batchID, partition int32) error {
	group := x.load.topic.name
	if x.load.txn.feature < txnVersion2 {
		request := kmsg.NewPtrAddOffsetsToTxnRequest()
		request.Version = x.load.txn.addOffsets
		request.TransactionalID, request.ProducerID, request.ProducerEpoch, request.Group = id, producer.pid, producer.epoch, group
		if err := x.again(step{coordinator, request, func(answer kmsg.Response) (int16, error) {
			return answer.(*kmsg.AddOffsetsToTxnResponse).ErrorCode, nil
		}}); err != nil {
			return err
		}
	}
	home, err := x.coordinator(ctx, group, coordinatorOfGroups)
	if err != nil {
		return err
	}
	request := kmsg.NewPtrTxnOffsetCommitRequest()
	request.Version = x.load.txn.commitOffsets
	request.TransactionalID, request.ProducerID, request.ProducerEpoch, request.Group, request.Generation = id, producer.pid, producer.epoch, group, -1
	t := kmsg.NewTxnOffsetCommitRequestTopic()
	t.Topic = x.load.topic.name
	p := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	p.Partition, p.Offset, p.LeaderEpoch = partition, 0, -1
	t.Partitions = append(t.Partitions, p)
	request.Topics = append(request.Topics, t)
	return x.again(step{home, request, func(answer kmsg.Response) (int16, error) {
		codes := []int16{}
		for _, t := range answer.(*kmsg.TxnOffsetCommitResponse).Topics {
			for _, p := range t.Partitions {
				codes = append(codes, p.ErrorCode)
			}
		}
		return worst("TxnOffsetCommit", codes)
	}})
}

// end commits or aborts. From transaction.version 2 on the answer also has the epoch of the next transaction, which never comes.
func (x *txn) end(coordinator *sharedLane, id string, producer batchID, commit bool) error {
	request := kmsg.NewPtrEndTxnRequest()
	request.Version = x.load.txn.endTxn
	request.TransactionalID, request.ProducerID, request.ProducerEpoch, request.Commit = id, producer.pid, producer.epoch, commit
	return x.again(step{coordinator, request, func(answer kmsg.Response) (int16, error) {
		return answer.(*kmsg.EndTxnResponse).ErrorCode, nil
	}})
}

// What FindCoordinator is asked for.
const (
	coordinatorOfGroups       = 0
	coordinatorOfTransactions = 1
)

func (x *txn) coordinator(ctx context.Context, key string, kind int8) (*sharedLane, error) {
	home, err := x.lane(ctx, x.load.c.anyBroker().id)
	if err != nil {
		return nil, err
	}
	request := kmsg.NewPtrFindCoordinatorRequest()
	request.Version = x.load.txn.findCoordinator
	request.CoordinatorKey, request.CoordinatorType = key, kind
	node := int32(-1)
	err = x.again(step{home, request, func(answer kmsg.Response) (int16, error) {
		r := answer.(*kmsg.FindCoordinatorResponse)
		node = r.NodeID
		return r.ErrorCode, nil
	}})
	var code errCode
	if errors.As(err, &code) {
		return nil, fmt.Errorf("no coordinator for transactions: %w", kerr.ErrorForCode(int16(code)))
	}
	if err != nil {
		return nil, err
	}
	return x.lane(ctx, node)
}

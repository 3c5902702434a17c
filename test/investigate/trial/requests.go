package main

// The leaking applications send raw requests over long-lived connections. They share the machine with the brokers, and
// creating a real client for every write would take most of its processor time.

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
)

type producer struct {
	transactionalID *string
	id              int64
	epoch           int16
}

func isTooLarge(err error) bool { return errors.Is(err, kerr.MessageTooLarge) }

func (w worker) initProducer(ctx context.Context, transactionalID *string) (producer, error) {
	request := kmsg.NewPtrInitProducerIDRequest()
	request.TransactionalID = transactionalID
	request.TransactionTimeoutMillis = 10_000
	response, err := request.RequestWith(ctx, w)
	if err != nil {
		return producer{}, err
	}
	return producer{transactionalID, response.ProducerID, response.ProducerEpoch}, kerr.ErrorForCode(response.ErrorCode)
}

// produce writes the producer's first batch to each partition, and returns one result for each, in any order. In
// version 12 of the request, the broker itself adds the partition to a transaction.
func (w worker) produce(ctx context.Context, p producer, topic string,
	partitions []kmsg.MetadataResponseTopicPartition,
) (results []error) {
	header := batch.Header{LeaderEpoch: -1, ProducerID: p.id, ProducerEpoch: p.epoch}
	if p.transactionalID != nil {
		header.Attributes = batch.AttributeTransactional
	}
	records, err := batch.Build(nil, header, batch.CodecNone,
		[]batch.Record{{Timestamp: time.Now().UnixMilli(), Value: record(topic).Value}})
	if err != nil {
		panic("BUG: failed to build a batch: " + err.Error())
	}
	byLeader := map[int32][]kmsg.ProduceRequestTopicPartition{}
	for _, to := range partitions {
		byLeader[to.Leader] = append(byLeader[to.Leader], kmsg.ProduceRequestTopicPartition{
			Partition: to.Partition,
			Records:   records,
		})
	}
	for leader, batches := range byLeader {
		request := kmsg.NewPtrProduceRequest()
		request.TransactionID = p.transactionalID
		request.Acks = -1
		request.TimeoutMillis = int32(taskMax.Milliseconds())
		request.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: batches}}
		response, err := request.RequestWith(ctx, w.Broker(int(leader)))
		for i := range batches {
			if err != nil {
				results = append(results, err)
			} else {
				results = append(results, kerr.ErrorForCode(response.Topics[0].Partitions[i].ErrorCode))
			}
		}
	}
	return results
}

func (w worker) endTransaction(ctx context.Context, p producer, commit bool) error {
	request := kmsg.NewPtrEndTxnRequest()
	request.TransactionalID = *p.transactionalID
	request.ProducerID = p.id
	request.ProducerEpoch = p.epoch
	request.Commit = commit
	response, err := request.RequestWith(ctx, w)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(response.ErrorCode)
}

// consume acts like a short-lived consumer: it joins a group, commits an offset, and leaves.
func (w worker) consume(ctx context.Context, group string) error {
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{ordersTopic}}
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group = group
	join.ProtocolType = "consumer"
	join.SessionTimeoutMillis = 6000
	join.RebalanceTimeoutMillis = 6000
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}}
	member, err := join.RequestWith(ctx, w)
	if err == nil && member.ErrorCode == kerr.MemberIDRequired.Code {
		join.MemberID = member.MemberID
		member, err = join.RequestWith(ctx, w)
	}
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(member.ErrorCode); err != nil {
		return err
	}
	assignment := kmsg.ConsumerMemberAssignment{
		Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: ordersTopic, Partitions: []int32{0}}},
	}
	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Group = group
	sync.Generation = member.Generation
	sync.MemberID = member.MemberID
	sync.ProtocolType = member.ProtocolType
	sync.Protocol = member.Protocol
	sync.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{
		{MemberID: member.MemberID, MemberAssignment: assignment.AppendTo(nil)},
	}
	// The response's error code is not checked, because the offset commit below would fail too.
	if _, err := sync.RequestWith(ctx, w); err != nil {
		return err
	}
	commit := kmsg.NewPtrOffsetCommitRequest()
	commit.Group = group
	commit.Generation = member.Generation
	commit.MemberID = member.MemberID
	commit.Topics = []kmsg.OffsetCommitRequestTopic{
		{Topic: ordersTopic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1, LeaderEpoch: -1}}},
	}
	committed, err := commit.RequestWith(ctx, w)
	if err != nil {
		return err
	}
	leave := kmsg.NewPtrLeaveGroupRequest()
	leave.Group = group
	leave.Members = []kmsg.LeaveGroupRequestMember{{MemberID: member.MemberID}}
	_, err = leave.RequestWith(ctx, w)
	return errors.Join(err, kerr.ErrorForCode(committed.Topics[0].Partitions[0].ErrorCode))
}

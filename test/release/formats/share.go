package main

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/test/harness"
)

const queue, shareGroup = "jobs", "workers"

// useQueue adds four records to each partition of the queue. It releases the first, accepts the second, rejects the
// third, and never fetches the fourth. The released record holds back the group's start offset, so the next run needs
// the stored state of each record. The requests are explicit, because a client that fetches ahead would change the
// delivery counts.
func useQueue(ctx context.Context, b *harness.Broker, client *kgo.Client, run int) error {
	if run == 0 {
		err := errors.Join(
			createSpread(ctx, client, queue),
			command(ctx, b, "group", "alter", shareGroup, "--set", "share.auto.offset.reset=earliest"),
		)
		if err != nil {
			return err
		}
	}
	first := int64(4 * run)
	if err := writeSpread(ctx, client, queue, first, first+3); err != nil {
		return err
	}
	topics, err := kadm.NewClient(client).ListTopics(ctx, queue)
	if err != nil {
		return err
	}
	w := worker{client: client, id: fmt.Sprintf("worker%015dA", run), topic: topics[queue].ID}
	if err := b.Poll(ctx, func() error { return w.heartbeat(ctx) }); err != nil {
		return err
	}
	want := map[int64]int16{first: 1, first + 1: 1, first + 2: 1}
	if run > 0 {
		want[first-4] = 2
		want[first-1] = 1
	}
	for p := range int32(volumes) {
		got, err := w.fetch(ctx, p, first+2)
		if err != nil || !maps.Equal(got, want) {
			return errors.Join(fmt.Errorf("partition %d has the delivery counts %v, want %v", p, got, want), err)
		}
		if err := w.acknowledge(ctx, p, first); err != nil {
			return err
		}
	}
	if err := writeSpread(ctx, client, queue, first+3, first+4); err != nil {
		return err
	}
	return verifySpread(ctx, b.Address, queue, first+4)
}

// worker is a member of the share group.
type worker struct {
	client *kgo.Client
	id     string
	topic  [16]byte
	epoch  int32
}

// heartbeat joins the group, and fails until the worker has an assignment.
func (w *worker) heartbeat(ctx context.Context) error {
	req := kmsg.NewPtrShareGroupHeartbeatRequest()
	req.GroupID = shareGroup
	req.MemberID = w.id
	req.MemberEpoch = w.epoch
	req.SubscribedTopicNames = []string{queue}
	resp, err := req.RequestWith(ctx, w.client)
	if err != nil {
		return err
	}
	w.epoch = resp.MemberEpoch
	if resp.Assignment == nil || len(resp.Assignment.TopicPartitions) == 0 {
		return errors.Join(errors.New("the worker has no assignment"), kerr.ErrorForCode(resp.ErrorCode))
	}
	return nil
}

// fetch opens a session, acquires records up to the offset last, and returns their delivery counts by offset.
func (w *worker) fetch(ctx context.Context, partition int32, last int64) (map[int64]int16, error) {
	req := kmsg.NewPtrShareFetchRequest()
	req.GroupID = new(shareGroup)
	req.MemberID = &w.id
	req.MaxWaitMillis = 500
	req.MinBytes = 1
	req.MaxRecords = 100
	req.BatchSize = 100
	req.Topics = []kmsg.ShareFetchRequestTopic{{
		TopicID: w.topic, Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: partition}},
	}}
	counts := map[int64]int16{}
	for ; counts[last] == 0; req.ShareSessionEpoch++ {
		resp, err := req.RequestWith(ctx, w.client.SeedBrokers()[0])
		if err != nil {
			return counts, err
		}
		err = kerr.ErrorForCode(resp.ErrorCode)
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				err = errors.Join(err, kerr.ErrorForCode(p.ErrorCode))
				for _, r := range p.AcquiredRecords {
					for offset := r.FirstOffset; offset <= r.LastOffset; offset++ {
						counts[offset] = r.DeliveryCount
					}
				}
			}
		}
		if err != nil {
			return counts, err
		}
	}
	return counts, nil
}

// acknowledge accepts the records that the previous run left, acknowledges those from the offset first as useQueue
// describes, and closes the session.
func (w *worker) acknowledge(ctx context.Context, partition int32, first int64) error {
	p := kmsg.ShareAcknowledgeRequestTopicPartition{Partition: partition}
	add := func(offset int64, status kgo.AckStatus) {
		p.AcknowledgementBatches = append(p.AcknowledgementBatches,
			kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{
				FirstOffset:      offset,
				LastOffset:       offset,
				AcknowledgeTypes: []int8{int8(status)},
			})
	}
	if first > 0 {
		add(first-4, kgo.AckAccept)
		add(first-1, kgo.AckAccept)
	}
	add(first, kgo.AckRelease)
	add(first+1, kgo.AckAccept)
	add(first+2, kgo.AckReject)
	req := kmsg.NewPtrShareAcknowledgeRequest()
	req.GroupID = new(shareGroup)
	req.MemberID = &w.id
	req.ShareSessionEpoch = -1
	req.Topics = []kmsg.ShareAcknowledgeRequestTopic{{
		TopicID: w.topic, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{p},
	}}
	resp, err := req.RequestWith(ctx, w.client.SeedBrokers()[0])
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

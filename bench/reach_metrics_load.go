package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
)

const (
	// Each group reads all lagPartitions partitions of one topic, and starts at offset 1 of lagRecords.
	lagPartitions, lagRecords = 4, 100
	lagOffsets                = lagPartitions * (lagRecords - 1)
	// activeGroups is the number of groups that commit between two scrapes.
	activeGroups = 1000
	// lagChunk is the number of topics in a request, and of commits in flight.
	lagChunk = 250
	// fillConnections is the number of connections that create the groups. The broker uses one core for each.
	fillConnections = 4
)

// lagLoad is a set of topics with records, and of groups without members that are behind on them.
type lagLoad struct{ topics, groups int }

func (l lagLoad) topic(i int) string { return fmt.Sprintf("orders.region-%05d", i%l.topics) }

// fill creates the topics and the groups on a single broker.
func (l lagLoad) fill(ctx context.Context, broker string) error {
	start := time.Now()
	names := make([]string, l.topics)
	for i := range names {
		names[i] = l.topic(i)
	}
	for topics := range slices.Chunk(names, lagChunk) {
		err := withAdmin([]string{broker}, func(c *kadm.Client) error {
			created, err := c.CreateTopics(ctx, lagPartitions, 1, nil, topics...)
			if err != nil {
				return err
			}
			return created.Error()
		})
		if err == nil {
			err = withConn(ctx, []string{broker}, func(c *conn) error { return produceLag(c, topics) })
		}
		if err != nil {
			return fmt.Errorf("failed to fill the topics: %w", err)
		}
	}
	printTime(fmt.Sprintf("creating %d topics", l.topics), time.Since(start))
	start = time.Now()
	// The broker looks up each new group. Ascending ids keep those lookups in its cache, so the connections take turns.
	firsts := make([]int, fillConnections)
	for i := range firsts {
		firsts[i] = i * lagChunk
	}
	err := each(ctx, firsts, func(ctx context.Context, first int) error {
		return l.commit(ctx, broker, first, l.groups, fillConnections*lagChunk, 1)
	})
	printTime(fmt.Sprintf("creating %d groups", l.groups), time.Since(start))
	return err
}

// produceLag writes one batch to each partition of the topics.
func produceLag(c *conn, topics []string) error {
	records := make([]batch.Record, lagRecords)
	for i := range records {
		records[i] = batch.Record{Offset: int64(i), Timestamp: time.Now().UnixMilli(), Value: []byte("v")}
	}
	h := batch.Header{ProducerID: batch.NoProducerID, ProducerEpoch: -1, BaseSequence: batch.NoSequence}
	data, err := batch.Build(nil, h, batch.CodecNone, records)
	if err != nil {
		return err
	}
	req := &kmsg.ProduceRequest{Version: 9, Acks: 1, TimeoutMillis: 60_000}
	for _, name := range topics {
		t := kmsg.ProduceRequestTopic{Topic: name}
		for p := range int32(lagPartitions) {
			t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: p, Records: data})
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := call[*kmsg.ProduceResponse](c, req)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 { // The error is not wrapped, because a retry would repeat the other batches.
				return fmt.Errorf("%s-%d: %s", t.Topic, p.Partition, kerr.TypedErrorForCode(p.ErrorCode).Message)
			}
		}
	}
	return nil
}

// commit sets the offsets of the groups [from, to) on one connection. It starts a chunk at every step groups.
func (l lagLoad) commit(ctx context.Context, broker string, from, to, step int, offset int64) error {
	return withConn(ctx, []string{broker}, func(c *conn) error {
		find := &kmsg.FindCoordinatorRequest{CoordinatorKey: "g"} // It creates the offsets topic.
		if _, err := call[*kmsg.FindCoordinatorResponse](c, find); err != nil {
			return err
		}
		for ; from < to; from += step {
			if err := l.commitRange(c, from, min(from+lagChunk, to), offset); err != nil {
				return fmt.Errorf("failed to commit offsets: %w", err)
			}
		}
		return nil
	})
}

func (l lagLoad) commitRange(c *conn, from, to int, offset int64) error {
	const version = 8
	partitions := make([]kmsg.OffsetCommitRequestTopicPartition, lagPartitions)
	for p := range partitions {
		partitions[p] = kmsg.OffsetCommitRequestTopicPartition{Partition: int32(p), Offset: offset, LeaderEpoch: -1}
	}
	for i := from; i < to; i++ {
		err := c.send(&kmsg.OffsetCommitRequest{
			Version:    version,
			Group:      fmt.Sprintf("billing-service-%06d", i),
			Generation: -1,
			Topics:     []kmsg.OffsetCommitRequestTopic{{Topic: l.topic(i), Partitions: partitions}},
		})
		if err != nil {
			return err
		}
	}
	for range to - from {
		resp := &kmsg.OffsetCommitResponse{Version: version}
		if err := c.receive(resp); err != nil {
			return err
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

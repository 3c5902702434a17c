package query

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The special timestamps and the isolation levels of ListOffsets.
const (
	atEnd, atStart                 int64 = -1, -2
	readUncommitted, readCommitted int8  = 0, 1
)

// offsetsBatch is the maximum number of partitions in one ListOffsets request.
const offsetsBatch = 20_000

// errNotInResponse is the error for a partition or group that a broker omitted from its response.
var errNotInResponse = errors.New("missing from the broker's response")

// PartitionError is a failure that concerns one partition.
type PartitionError struct {
	TopicPartition
	Err error
}

// Error implements error.
func (e *PartitionError) Error() string {
	return fmt.Sprintf("topic %s partition %d: %v", e.Topic, e.Partition, e.Err)
}

// Unwrap returns the cause.
func (e *PartitionError) Unwrap() error { return e.Err }

// Offset is an offset of a partition. At and Timestamp are Unknown if there is no such offset, or if Err is set.
type Offset struct {
	TopicPartition
	At        int64
	Timestamp int64 // in milliseconds
	Err       error
}

// eachOffset calls do once for each distinct partition, with its first offset at or after a time in milliseconds.
func (c *Client) eachOffset(
	ctx context.Context, partitions []TopicPartition, at int64, isolation int8, do func(Offset),
) {
	for batch := range slices.Chunk(partitions, offsetsBatch) {
		pending := setOf(batch)
		report := func(topic string, partition int32, offset, timestamp int64, err error) {
			if !pending.Lookup(topic, partition) {
				return
			}
			delete(pending[topic], partition)
			if err != nil {
				offset = Unknown
				timestamp = Unknown
			}
			do(Offset{TopicPartition{topic, partition}, offset, timestamp, err})
		}
		req := kmsg.NewPtrListOffsetsRequest()
		req.ReplicaID = -1
		req.IsolationLevel = isolation
		for _, topic := range pending.Sorted() {
			t := kmsg.ListOffsetsRequestTopic{Topic: topic.Topic}
			for _, number := range topic.Partitions {
				p := kmsg.NewListOffsetsRequestTopicPartition()
				p.Partition = number
				p.Timestamp = at
				t.Partitions = append(t.Partitions, p)
			}
			req.Topics = append(req.Topics, t)
		}
		for _, shard := range c.raw.RequestSharded(ctx, req) {
			if shard.Err != nil {
				for _, t := range shard.Req.(*kmsg.ListOffsetsRequest).Topics {
					for _, p := range t.Partitions {
						report(t.Topic, p.Partition, Unknown, Unknown, shard.Err)
					}
				}
				continue
			}
			for _, t := range shard.Resp.(*kmsg.ListOffsetsResponse).Topics {
				for _, p := range t.Partitions {
					report(t.Topic, p.Partition, p.Offset, p.Timestamp, kerr.ErrorForCode(p.ErrorCode))
				}
			}
		}
		// report skips the partitions that it has seen, so this reaches only those that no response has.
		for _, p := range batch {
			report(p.Topic, p.Partition, Unknown, Unknown, errNotInResponse)
		}
	}
}

// offsets returns each partition's first offset at or after a time in milliseconds, or -1 if there is none. errs holds
// the per-partition errors. err is set if a broker did not respond.
func (c *Client) offsets(
	ctx context.Context, partitions []TopicPartition, at int64, isolation int8,
) (out map[TopicPartition]int64, errs []error, err error) {
	out = make(map[TopicPartition]int64, len(partitions))
	c.eachOffset(ctx, partitions, at, isolation, func(o Offset) {
		switch {
		case o.Err == nil:
			out[o.TopicPartition] = o.At
		case isCode(o.Err), errors.Is(o.Err, errNotInResponse):
			errs = append(errs, &PartitionError{o.TopicPartition, o.Err})
		default:
			err = o.Err
		}
	})
	if err != nil {
		return nil, nil, err
	}
	return out, errs, nil
}

// OffsetsAt returns each partition's first offset at or after a time, sorted by partition. millis may also be one of
// the special negative timestamps of ListOffsets. If orEnd is set, the end offset is returned for a partition whose
// records are all older.
func (c *Client) OffsetsAt(ctx context.Context, millis int64, orEnd bool, topics ...*Topic) ([]Offset, error) {
	var out []Offset
	var older []TopicPartition
	c.eachOffset(ctx, partitionsOf(topics...), millis, readUncommitted, func(o Offset) {
		if orEnd && millis >= 0 && o.Err == nil && o.At < 0 {
			older = append(older, o.TopicPartition)
		} else {
			out = append(out, o)
		}
	})
	c.eachOffset(ctx, older, atEnd, readUncommitted, func(o Offset) { out = append(out, o) })
	slices.SortFunc(out, func(a, b Offset) int { return comparePartitions(a.TopicPartition, b.TopicPartition) })
	return out, ctx.Err()
}

// StableOffsets returns the last stable offset, or an error, for every partition of topics.
func (c *Client) StableOffsets(ctx context.Context, topics ...*Topic) map[TopicPartition]Offset {
	out := map[TopicPartition]Offset{}
	c.eachOffset(ctx, partitionsOf(topics...), atEnd, readCommitted, func(o Offset) { out[o.TopicPartition] = o })
	return out
}

// FindOffsets sets Start and End, or Err, on every partition of topics. It fails only if ctx is done, so that one
// unavailable broker does not hide the partitions of the others.
func (c *Client) FindOffsets(ctx context.Context, topics ...*Topic) error {
	partitions, _ := c.survey(ctx, topics) // the partitions hold the errors
	return c.requestOffsets(ctx, byName(topics), partitions)
}

// requestOffsets is like FindOffsets for some partitions of the named topics, without limits.
func (c *Client) requestOffsets(ctx context.Context, named map[string]*Topic, partitions []TopicPartition) error {
	for _, at := range []int64{atStart, atEnd} { // request the start offsets first, so that Start <= End
		c.eachOffset(ctx, partitions, at, readUncommitted, func(o Offset) {
			p := named[o.Topic].partition(o.Partition)
			switch {
			case o.Err != nil:
				p.Err = o.Err
			case at == atStart:
				p.Start = o.At
			default:
				p.End = o.At
			}
		})
	}
	return ctx.Err()
}

// add returns offset+n, or the largest offset if that overflows. offset must not be negative.
func add(offset, n int64) int64 { return offset + min(n, math.MaxInt64-offset) }

//go:build e2e

package migrate

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
)

const fetchBytes = 16 << 10 // small, so that many fetches start inside a transaction

// record is all that a consumer learns about a record or a marker.
type record struct {
	offset, timestamp, producerID int64
	producerEpoch                 int16
	leaderEpoch                   int32
	key, value, headers           string
	tombstone, marker             bool
}

// view is the content of a partition under one isolation level.
type view struct {
	start, stable, end int64
	records            []record
	holes              int // ranges of offsets that no batch covers
}

type isolation int8

const uncommitted, committed isolation = 0, 1

func (i isolation) String() string { return []string{"read_uncommitted", "read_committed"}[i] }

// read returns the content of each partition of a topic.
func (s *side) read(topic string, level isolation) (views []view) {
	s.Await("the records of "+topic, func() error {
		all, err := s.partitions(topic)
		views = make([]view, len(all))
		for p := 0; p < len(all) && err == nil; p++ {
			views[p], err = s.readPartition(topic, all[p], level)
		}
		return err
	})
	return views
}

// readPartition sends its own fetches, because a consumer cannot tell a hole at the end from a slow broker.
func (s *side) readPartition(topic string, p kmsg.MetadataResponseTopicPartition, level isolation) (v view, err error) {
	if v.start, err = s.offset(topic, p, earliest); err != nil {
		return v, err
	}
	opts := kgo.ProcessFetchPartitionOpts{KeepControlRecords: true, Offset: v.start}
	limit := &v.end
	if level == committed {
		opts.IsolationLevel = kgo.ReadCommitted()
		limit = &v.stable
	}
	for {
		req := kmsg.NewPtrFetchRequest()
		part := kmsg.NewFetchRequestTopicPartition()
		part.Partition = p.Partition
		part.FetchOffset = opts.Offset
		part.PartitionMaxBytes = fetchBytes
		req.IsolationLevel = int8(level)
		req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
		resp, err := req.RequestWith(s.Ctx, s.client.Broker(int(p.Leader)))
		if err != nil || len(resp.Topics) != 1 {
			return v, errors.Join(err, fmt.Errorf("failed to fetch partition %d", p.Partition))
		}
		raw := &resp.Topics[0].Partitions[0]
		v.stable = raw.LastStableOffset
		v.end = raw.HighWatermark
		v.holes += countHoles(raw.RecordBatches, opts.Offset)
		fetched, next := kgo.ProcessFetchPartition(opts, raw, kgo.DefaultDecompressor(), nil)
		for _, r := range fetched.Records {
			v.records = append(v.records, record{
				r.Offset, r.Timestamp.UnixMilli(), r.ProducerID, r.ProducerEpoch, r.LeaderEpoch,
				string(r.Key), string(r.Value), fmt.Sprintf("%s", r.Headers), r.Value == nil, r.Attrs.IsControl(),
			})
		}
		if fetched.Err != nil || next >= *limit {
			return v, fetched.Err
		}
		if next == opts.Offset {
			return v, fmt.Errorf("a consumer of partition %d stalls at offset %d of %d", p.Partition, next, *limit)
		}
		opts.Offset = next
	}
}

func countHoles(batches []byte, next int64) (holes int) {
	for {
		h, err := batch.DecodeHeader(batches)
		if err != nil || h.Size() > int64(len(batches)) { // A response may end with a part of a batch.
			return holes
		}
		if h.BaseOffset > next {
			holes++
		}
		batches = batches[h.Size():]
		next = h.LastOffset() + 1
	}
}

// data returns the records without the markers.
func (v view) data() (records []record) {
	for _, r := range v.records {
		if !r.marker {
			records = append(records, r)
		}
	}
	return records
}

// totals summarizes partitions, to show that a run had the cases that it is meant to test.
type totals struct {
	records, aborted, holes int
	highestEpoch            int32
	producers               map[int64]bool
}

func sum(views []view) totals {
	all := totals{producers: map[int64]bool{}}
	for _, v := range views {
		all.holes += v.holes
		for _, r := range v.data() {
			all.records++
			all.producers[r.producerID] = true
			all.highestEpoch = max(all.highestEpoch, r.leaderEpoch)
			if r.aborted() {
				all.aborted++
			}
		}
	}
	return all
}

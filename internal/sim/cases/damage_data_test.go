package cases

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
	"ottla/internal/sim/fixture"
)

// noResponse stands for the error code of a request that got no response.
const noResponse = int16(-100)

type shard struct {
	topic string
	index int32
}

func (p shard) String() string { return fmt.Sprintf("%s-%d", p.topic, p.index) }

// ackedBatch is a batch that a broker has acknowledged.
type ackedBatch struct {
	offset int64
	bytes  []byte
}

// acked records everything that brokers have acknowledged to the test's client.
type acked struct {
	batches   map[shard][]ackedBatch
	ends      map[shard]int64
	pid       int64 // id of the idempotent producer
	sequences map[shard]int64
	// trimmed is a batch that was deleted from its log. Only the producer state in the cold store can still identify a
	// retry of it as a duplicate.
	trimmed   ackedBatch
	aborted   []int64 // first offsets of the aborted transactions in txnShard
	committed int64   // the consumer group's offset
}

var (
	txnShard, trimmedShard, largeShard = shard{"txn", 0}, shard{"trimmed", 0}, shard{"large", 0}
	orderShards                        = []shard{{"orders", 0}, {"orders", 1}}
)

func (a *acked) clone() *acked {
	c := *a
	c.batches, c.ends, c.sequences, c.aborted = maps.Clone(a.batches), maps.Clone(a.ends), maps.Clone(a.sequences), slices.Clip(a.aborted)
	for p, b := range c.batches {
		c.batches[p] = slices.Clip(b)
	}
	return &c
}

func (a *acked) shards() []shard {
	return slices.SortedFunc(maps.Keys(a.ends), func(p, q shard) int { return bytes.Compare([]byte(p.String()), []byte(q.String())) })
}

// createAcked creates the test's topics and its idempotent producer, and writes and deletes the batch acked.trimmed. It
// returns the record of what the broker has acknowledged so far.
func (n *wholeNode) createAcked() *acked {
	a := &acked{batches: map[shard][]ackedBatch{}, ends: map[shard]int64{}, sequences: map[shard]int64{}}
	req := &kmsg.CreateTopicsRequest{Version: 4, TimeoutMillis: 1000}
	for _, last := range []shard{orderShards[1], txnShard, trimmedShard, largeShard} {
		req.Topics = append(req.Topics, kmsg.CreateTopicsRequestTopic{
			Topic: last.topic, NumPartitions: last.index + 1, ReplicationFactor: 1,
			Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "segment.ms", Value: new("3600000")}, {Name: "index.interval.bytes", Value: new("100")}},
		})
	}
	for _, topic := range n.request(req).(*kmsg.CreateTopicsResponse).Topics {
		n.must("create a topic", topic.ErrorCode)
	}
	a.pid = n.request(&kmsg.InitProducerIDRequest{ProducerID: -1, ProducerEpoch: -1}).(*kmsg.InitProducerIDResponse).ProducerID
	b := fixture.BatchOf(a.pid, 0, 0, 2, 0)
	n.must("produce", n.add(a, trimmedShard, b))
	a.trimmed, a.batches[trimmedShard] = ackedBatch{0, b}, nil
	n.must("produce", n.add(a, trimmedShard, fixture.BatchOf(-1, -1, -1, 1, 2*time.Hour.Milliseconds())))
	deleted := n.request(&kmsg.DeleteRecordsRequest{TimeoutMillis: 10000, Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: trimmedShard.topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 2}}},
	}})
	n.must("delete records", deleted.(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0].ErrorCode)
	return a
}

func (n *wholeNode) must(what string, code int16) {
	n.t.Helper()
	if code != 0 {
		n.t.Fatalf("%s: error %d\n%s", what, code, n.log)
	}
}

// retried repeats a request to a coordinator for a few seconds while it fails.
func retried(request func() int16) (code int16) {
	for range 5 {
		if code = request(); code == 0 || code == noResponse {
			break
		}
		<-time.After(time.Second)
	}
	return code
}

func (n *wholeNode) produce(p shard, b []byte) (code int16, offset int64) {
	req := &kmsg.ProduceRequest{Version: 7, Acks: -1, TimeoutMillis: 10000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: p.topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: p.index, Records: b}}},
	}}
	if h, _ := batch.DecodeHeader(b); h.Transactional() {
		req.TransactionID = new("txn")
	}
	resp, _ := n.request(req).(*kmsg.ProduceResponse)
	if resp == nil {
		return noResponse, 0
	}
	return resp.Topics[0].Partitions[0].ErrorCode, resp.Topics[0].Partitions[0].BaseOffset
}

// add produces a batch, and fails the test if its offset was used before.
func (n *wholeNode) add(a *acked, p shard, b []byte) int16 {
	n.t.Helper()
	code, offset := n.produce(p, b)
	if code != 0 {
		return code
	}
	if offset < a.ends[p] {
		n.t.Fatalf("%s: offset %d is used again; the end was %d\n%s", p, offset, a.ends[p], n.log)
	}
	h, _ := batch.DecodeHeader(b)
	a.batches[p], a.ends[p] = append(a.batches[p], ackedBatch{offset, b}), offset+int64(h.RecordCount)
	return 0
}

// work writes records to a new segment of each partition, runs two transactions, and commits a group offset.
func (n *wholeNode) work(a *acked, round int64) {
	n.t.Helper()
	stamp := round * 2 * time.Hour.Milliseconds()
	for range 3 {
		for _, p := range orderShards {
			n.must("produce", n.add(a, p, fixture.BuildBatch(a.pid, 0, a.sequences[p], 3, stamp, 100)))
			a.sequences[p] += 3
		}
	}
	n.request(&kmsg.FindCoordinatorRequest{Version: 2, CoordinatorKey: "group"})
	n.request(&kmsg.FindCoordinatorRequest{Version: 2, CoordinatorKey: "txn", CoordinatorType: 1})
	n.transact(a, stamp, false)
	n.transact(a, stamp, true)
	n.must("commit an offset", retried(func() int16 {
		req := &kmsg.OffsetCommitRequest{Version: 5, Group: "group", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: "orders", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: round}}},
		}}
		return n.request(req).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
	}))
	a.committed = round
}

func (n *wholeNode) transact(a *acked, stamp int64, commit bool) {
	n.t.Helper()
	var id *kmsg.InitProducerIDResponse
	n.must("init a transactional producer", retried(func() int16 {
		id = n.request(&kmsg.InitProducerIDRequest{TransactionalID: new("txn"), TransactionTimeoutMillis: 60000}).(*kmsg.InitProducerIDResponse)
		return id.ErrorCode
	}))
	added := n.request(&kmsg.AddPartitionsToTxnRequest{
		TransactionalID: "txn", ProducerID: id.ProducerID, ProducerEpoch: id.ProducerEpoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: txnShard.topic, Partitions: []int32{0}}},
	})
	n.must("add a partition", added.(*kmsg.AddPartitionsToTxnResponse).Topics[0].Partitions[0].ErrorCode)
	b, err := batch.Build(nil, batch.Header{
		Attributes: batch.AttributeTransactional, ProducerID: id.ProducerID, ProducerEpoch: id.ProducerEpoch, LeaderEpoch: -1,
		BaseTimestamp: stamp, MaxTimestamp: stamp, RecordCount: 1,
	}, 0, []batch.Record{{Timestamp: stamp, Value: fmt.Append(nil, commit)}})
	if err != nil {
		n.t.Fatal(err)
	}
	n.must("produce in a transaction", n.add(a, txnShard, b))
	if !commit {
		a.aborted = append(a.aborted, a.ends[txnShard]-1)
	}
	ended := n.request(&kmsg.EndTxnRequest{TransactionalID: "txn", ProducerID: id.ProducerID, ProducerEpoch: id.ProducerEpoch, Commit: commit})
	n.must("end a transaction", ended.(*kmsg.EndTxnResponse).ErrorCode)
	<-time.After(time.Second) // wait for the marker
	a.ends[txnShard]++
}

// fetch reads with read_committed.
func (n *wholeNode) fetch(p shard, offset int64) kmsg.FetchResponseTopicPartition {
	return n.fetchAt(p, offset, 1)
}

func (n *wholeNode) fetchAt(p shard, offset int64, isolation int8) kmsg.FetchResponseTopicPartition {
	resp, _ := n.request(&kmsg.FetchRequest{Version: 6, ReplicaID: -1, MaxBytes: 1 << 20, IsolationLevel: isolation, Topics: []kmsg.FetchRequestTopic{
		{Topic: p.topic, Partitions: []kmsg.FetchRequestTopicPartition{{Partition: p.index, FetchOffset: offset, PartitionMaxBytes: 1 << 20}}},
	}}).(*kmsg.FetchResponse)
	if resp == nil {
		return kmsg.FetchResponseTopicPartition{ErrorCode: noResponse}
	}
	return resp.Topics[0].Partitions[0]
}

// servedBy reports whether a response starts with the batch.
func (b ackedBatch) servedBy(records []byte) bool {
	got, err := batch.Parse(records)
	// Compare from the checksum on, because the broker overwrites two earlier fields: base offset and leader epoch.
	const checksumAt = 17
	return err == nil && got.Header().BaseOffset == b.offset && bytes.Equal(got.Bytes()[checksumAt:], b.bytes[checksumAt:])
}

// probe reads all acknowledged data, and adds a record to each partition. A wrong response fails the test. It returns
// the requests that got an error.
func (n *wholeNode) probe(a *acked) (failed []string) {
	n.t.Helper()
	ok := func(code int16, format string, args ...any) bool {
		if what := fmt.Sprintf(format, args...); code != 0 {
			if code != noResponse && !kerr.IsRetriable(kerr.ErrorForCode(code)) || code == kerr.UnknownTopicOrPartition.Code || code == kerr.CorruptMessage.Code {
				n.t.Errorf("%s: %v", what, kerr.ErrorForCode(code))
			}
			failed = append(failed, fmt.Sprintf("%s: error %d", what, code))
		}
		return code == 0
	}
	for _, p := range a.shards() {
		for _, b := range a.batches[p] {
			got := n.fetch(p, b.offset)
			if !ok(got.ErrorCode, "fetch %s at %d", p, b.offset) {
				continue
			}
			aborted := slices.ContainsFunc(got.AbortedTransactions, func(x kmsg.FetchResponseTopicPartitionAbortedTransaction) bool { return x.FirstOffset == b.offset })
			if !b.servedBy(got.RecordBatches) || aborted != (p == txnShard && slices.Contains(a.aborted, b.offset)) {
				n.t.Errorf("%s at %d: %d other bytes, or wrong aborted transactions %v", p, b.offset, len(got.RecordBatches), got.AbortedTransactions)
			}
		}
		ok(n.add(a, p, fixture.BatchOf(-1, -1, -1, 1, 0)), "produce to %s", p)
	}
	if code, offset := n.produce(trimmedShard, a.trimmed.bytes); ok(code, "retry of a deleted batch") && offset != a.trimmed.offset {
		n.t.Errorf("the retry of a deleted batch was stored again, at %d", offset)
	}
	if code := n.fetch(trimmedShard, 0).ErrorCode; code != kerr.OffsetOutOfRange.Code && ok(code, "fetch of deleted records") {
		n.t.Error("deleted records are served")
	}
	if code, offset := n.committedOffset(); ok(code, "fetch the group's offset") && offset != a.committed {
		n.t.Errorf("the group's offset is %d, want %d", offset, a.committed)
	}
	return failed
}

func (n *wholeNode) committedOffset() (code int16, offset int64) {
	code = retried(func() int16 {
		req := &kmsg.OffsetFetchRequest{Version: 5, Group: "group", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "orders", Partitions: []int32{0}}}}
		resp, _ := n.request(req).(*kmsg.OffsetFetchResponse)
		switch {
		case resp == nil:
			return noResponse
		case resp.ErrorCode != 0:
			return resp.ErrorCode
		}
		offset = resp.Topics[0].Partitions[0].Offset
		return resp.Topics[0].Partitions[0].ErrorCode
	})
	return code, offset
}

// wantAllServed fails the test unless the broker serves all acknowledged data.
func (n *wholeNode) wantAllServed(a *acked, when string) {
	n.t.Helper()
	if failed := n.probe(a); len(failed) > 0 {
		n.t.Fatalf("%s: %q\n%s", when, failed, n.log)
	}
}

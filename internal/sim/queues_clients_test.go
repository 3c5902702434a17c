package sim

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/share"
	"ottla/internal/protocol/batch"
)

// queueSettings let locks expire soon, and keep records from using up their deliveries.
var queueSettings = []string{
	"group.share.min.record.lock.duration.ms=5000", "group.share.record.lock.duration.ms=5000", "group.share.delivery.count.limit=10",
}

// queueClient produces to a topic and administers a share group that reads it. Its methods return the errors of
// requests, and fail the test if a response contradicts the ledger. It is not safe for concurrent use.
type queueClient struct {
	*ledgerClient
	jobs    *ledgerQueue
	topic   *ledgerTopic
	topicID [16]byte // set by join
	// partitions, if set, is how many the topic has now.
	partitions int32
}

func (l *ledger) queue(group string, topic *ledgerTopic) *queueClient {
	return l.addQueue(group, topic).client()
}

func (jobs *ledgerQueue) client() *queueClient {
	q := &queueClient{ledgerClient: jobs.l.client(), jobs: jobs, topic: jobs.topic}
	q.group, q.patience = jobs.group, 2*time.Minute
	return q
}

// another returns a client of the same queue, with separate connections.
func (q *queueClient) another() *queueClient {
	other := q.jobs.client()
	other.topicID, other.partitions, other.patience = q.topicID, q.partitions, q.patience
	return other
}

func (q *queueClient) width() int32 { return cmp.Or(q.partitions, q.topic.partitions) }

// inOrder calls the steps until one fails.
func inOrder(steps ...func() error) error {
	for i, step := range steps {
		if err := step(); err != nil {
			return fmt.Errorf("step %d: %w", i+1, err)
		}
	}
	return nil
}

// run is like inOrder, but an error ends the test.
func (q *queueClient) run(steps ...func() error) {
	q.c.t.Helper()
	if err := inOrder(steps...); err != nil {
		q.c.t.Fatal(err)
	}
}

func (q *queueClient) eachPartition(do func(partition int32) error) error {
	for p := range q.width() {
		if err := do(p); err != nil {
			return fmt.Errorf("partition %d: %w", p, err)
		}
	}
	return nil
}

func (q *queueClient) ensureTopic() error { return q.create(q.topic) }

func (q *queueClient) configure(kind kmsg.ConfigResourceType, name, key, value string) error {
	_, err := q.request(toAnyBroker(), &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{
		{ResourceType: kind, ResourceName: name, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}},
	}})
	return err
}

func (q *queueClient) fromEarliest() error {
	err := q.configure(kmsg.ConfigResourceTypeGroupConfig, q.group, "share.auto.offset.reset", "earliest")
	q.jobs.setEarliest(err == nil)
	return err
}

// join waits until a member is assigned all partitions, which shows that they are initialized. The member then leaves:
// as in Kafka, fetching needs no membership.
func (q *queueClient) join() error {
	req := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: q.group, MemberID: "member", SubscribedTopicNames: []string{q.topic.name}}
	err := q.retry(func() error {
		resp, err := q.try(toGroup(q.group), req)
		if req.MemberEpoch = 0; err != nil {
			return err
		}
		r := resp.(*kmsg.ShareGroupHeartbeatResponse)
		req.MemberEpoch = r.MemberEpoch
		if a := r.Assignment; a == nil || len(a.TopicPartitions) != 1 || len(a.TopicPartitions[0].Partitions) != int(q.width()) {
			return fmt.Errorf("the assignment is %+v", a)
		}
		q.topicID = r.Assignment.TopicPartitions[0].TopicID
		return nil
	})
	if err != nil {
		return err
	}
	req.MemberEpoch = -1
	if _, err := q.request(toGroup(q.group), req); !errors.Is(err, kerr.UnknownMemberID) { // from an earlier attempt
		return err
	}
	return nil
}

// enqueue appends a batch. Each attempt has new records.
func (q *queueClient) enqueue(partition int32) error {
	return q.retry(func() error {
		p := ledgerPlace{q.topic, partition}
		records := make([]*ledgerRecord, 4)
		for i := range records {
			records[i] = q.l.add(p, q.pid, nil)
		}
		q.sequences = map[ledgerPlace]int32{p: -1} // The client has no producer id.
		resp, err := q.try(p.route(), q.batchWith(records...).request)
		if err == nil {
			for i, r := range records {
				q.l.acknowledge(r, resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].BaseOffset+int64(i))
			}
		}
		return err
	})
}

func (q *queueClient) fill() error { return q.eachPartition(q.enqueue) }

// work appends to each partition, and leaves it with finished, released and abandoned records.
func (q *queueClient) work() error {
	return q.eachPartition(func(p int32) error {
		k := q.consumer(p)
		defer k.close()
		k.mixed = true
		if err := q.enqueue(p); err != nil {
			return err
		}
		return q.retry(func() error { return inOrder(k.fetch, k.acknowledge, k.fetch, k.fetch) })
	})
}

// drain accepts all remaining records, and checks that none is lost.
func (q *queueClient) drain() error {
	err := q.retry(func() error {
		if err := q.eachPartition(func(p int32) error { return q.retry(q.consumer(p).acceptAll) }); err != nil {
			return err
		}
		all, err := q.describe()
		if err == nil && slices.ContainsFunc(all, func(p queueOffsets) bool { return p.Lag != 0 }) {
			err = fmt.Errorf("records remain: %+v", all)
		}
		return err
	})
	if err == nil {
		q.l.report("drain", q.eachPartition(func(p int32) error { return q.jobs.checkPassed(p, math.MaxInt64) }))
	}
	return err
}

type queueOffsets = kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition

// describe does not retry.
func (q *queueClient) describe() ([]queueOffsets, error) {
	topic := kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: q.topic.name}
	for p := range q.width() {
		topic.Partitions = append(topic.Partitions, p)
	}
	resp, err := q.try(toGroup(q.group), &kmsg.DescribeShareGroupOffsetsRequest{Version: 1, Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{
		{GroupID: q.group, Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{topic}},
	}})
	if err != nil {
		return nil, err
	}
	all := resp.(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0].Topics[0].Partitions
	if len(all) != len(topic.Partitions) {
		q.c.t.Errorf("%d of %d partitions are described", len(all), len(topic.Partitions))
	}
	return all, nil
}

func (q *queueClient) resetRequest(start func(partition int32) int64) kmsg.Request {
	topic := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: q.topic.name}
	for p := range q.width() {
		topic.Partitions = append(topic.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: p, StartOffset: start(p)})
	}
	return &kmsg.AlterShareGroupOffsetsRequest{GroupID: q.group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{topic}}
}

// restartAt sends a request that moves all start offsets. done is the error that shows that an earlier attempt did.
func (q *queueClient) restartAt(start int64, req kmsg.Request, done error) error {
	change := q.l.send(toGroup(q.group))
	q.jobs.move(allPartitions, start, change)
	err := q.retry(func() error {
		if _, err := q.try(toGroup(q.group), req); !errors.Is(err, done) {
			return err
		}
		return nil
	})
	q.l.conclude(change, err)
	return err
}

// rejoin is like join after a crash, which has ended all requests. What they have not changed by now must not change.
func (q *queueClient) rejoin() error {
	err := q.join()
	q.l.settle(nil)
	return err
}

// reset moves the start offsets into the first batch, which each partition must have.
func (q *queueClient) reset() error {
	return q.restartAt(2, q.resetRequest(func(int32) int64 { return 2 }), nil)
}

// deleteOffsets and deleteGroup need fromEarliest.
func (q *queueClient) deleteOffsets() error {
	req := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: q.group, Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: q.topic.name}}}
	return q.restartAt(startAnew, req, kerr.UnknownTopicOrPartition)
}

func (q *queueClient) deleteGroup() error {
	return q.restartAt(startAnew, &kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{q.group}}, kerr.GroupIDNotFound)
}

// recreate replaces the topic with an empty one.
func (q *queueClient) recreate() error {
	return cmp.Or(q.remove(q.topic, q.topicID), q.ensureTopic())
}

// queueConsumer has a share session for one partition. Its methods do not retry.
type queueConsumer struct {
	*queueClient
	partition    int32
	to           simRoute
	mixed        bool // it also releases and rejects records
	member       string
	sessionEpoch int32
	held         []delivery
	// beforeJudging, if set, enters the losses that were reported while a fetch was on its way.
	beforeJudging func()
}

func (q *queueClient) consumer(partition int32) *queueConsumer {
	return &queueConsumer{queueClient: q.another(), partition: partition, to: toLeader(q.topic.name, partition)}
}

// exchange sends a request that acknowledges the held records. After an error, the next fetch opens a new session.
func (k *queueConsumer) exchange(req kmsg.Request) (kmsg.Response, error) {
	held, change := k.held, (*ledgerChange)(nil)
	if len(held) > 0 {
		k.held, change = nil, k.jobs.acknowledge(k.partition, held)
	}
	resp, err := k.try(k.to, req)
	if resp != nil && len(held) > 0 {
		err = cmp.Or(acknowledgeError(resp), err)
		k.l.conclude(change, err)
	}
	if k.sessionEpoch++; err == nil {
		return resp, nil
	}
	k.sessionEpoch = 0
	k.close()
	return nil, err
}

// errLockLost means that a record's lock has expired, or was lost when its volume was reopened.
var errLockLost = errors.New("the record is no longer acquired")

// acknowledgeError returns the result of the acknowledgements in a response for one partition.
func acknowledgeError(resp kmsg.Response) error {
	var code int16
	var message *string
	if r, is := resp.(*kmsg.ShareFetchResponse); is && r.ErrorCode == codeNone {
		code, message = r.Topics[0].Partitions[0].AcknowledgeErrorCode, r.Topics[0].Partitions[0].AcknowledgeErrorMessage
	} else if r, is := resp.(*kmsg.ShareAcknowledgeResponse); is && r.ErrorCode == codeNone {
		code, message = r.Topics[0].Partitions[0].ErrorCode, r.Topics[0].Partitions[0].ErrorMessage
	}
	// A reloaded state can end before the offset. As in Kafka, the code is then INVALID_REQUEST.
	if code == kerr.InvalidRecordState.Code || message != nil && strings.Contains(*message, "is after the acquired records") {
		return errLockLost
	}
	return kerr.ErrorForCode(code)
}

func (k *queueConsumer) acknowledge() error {
	if len(k.held) == 0 {
		return nil
	}
	p := kmsg.ShareAcknowledgeRequestTopicPartition{Partition: k.partition}
	for _, d := range k.held {
		p.AcknowledgementBatches = append(p.AcknowledgementBatches, kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch(d.batch()))
	}
	_, err := k.exchange(&kmsg.ShareAcknowledgeRequest{
		Version: 2, GroupID: &k.group, MemberID: &k.member, ShareSessionEpoch: k.sessionEpoch,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: k.topicID, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{p}}},
	})
	return err
}

func (d delivery) batch() kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch {
	return kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{FirstOffset: d.offset, LastOffset: d.offset, AcknowledgeTypes: []int8{d.ack}}
}

// fetch acknowledges the held records, and acquires others.
func (k *queueConsumer) fetch() error {
	sent, p := k.l.now(), kmsg.ShareFetchRequestTopicPartition{Partition: k.partition}
	if k.sessionEpoch == 0 {
		k.member = fmt.Sprint("consumer-", sent.UnixNano())
	}
	for _, d := range k.held {
		p.AcknowledgementBatches = append(p.AcknowledgementBatches, d.batch())
	}
	resp, err := k.exchange(&kmsg.ShareFetchRequest{
		Version: 2, GroupID: &k.group, MemberID: &k.member, ShareSessionEpoch: k.sessionEpoch,
		MaxWaitMillis: 50, MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: 20, BatchSize: 20,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: k.topicID, Partitions: []kmsg.ShareFetchRequestTopicPartition{p}}},
	})
	if err != nil {
		return err
	}
	if k.beforeJudging != nil {
		k.beforeJudging()
	}
	k.jobs.fetched(k.partition, sent)
	for _, t := range resp.(*kmsg.ShareFetchResponse).Topics {
		for _, p := range t.Partitions {
			k.l.report("fetch", k.receive(sent, &p))
		}
	}
	return nil
}

func (k *queueConsumer) receive(sent time.Time, p *kmsg.ShareFetchResponseTopicPartition) error {
	byOffset, markers := map[int64]batch.Record{}, map[int64]bool{}
	for rest := p.Records; len(rest) > 0; {
		b, err := batch.Parse(rest)
		if err == nil {
			markers[b.Header().BaseOffset] = b.Header().Control()
			err = b.Records(func(r batch.Record) error { byOffset[r.Offset] = r; return nil })
		}
		if err != nil {
			return err
		}
		rest = rest[b.Size():]
	}
	for _, a := range p.AcquiredRecords {
		for offset := a.FirstOffset; offset <= a.LastOffset; offset++ {
			if markers[offset] {
				k.held = append(k.held, k.jobs.deliverMarker(sent, p.Partition, offset))
				continue
			}
			r := byOffset[offset]
			number, err := numberOf(r)
			if err != nil {
				return err
			}
			got := consumedRecord{offset, number, string(r.Key), string(r.Value)}
			d, err := k.jobs.deliver(sent, p.Partition, got, a.DeliveryCount)
			if err != nil {
				return err
			}
			if k.mixed && int64(d.count) <= offset%3 {
				d.ack = share.Release
			} else if k.mixed && offset%5 == 3 {
				d.ack = share.Reject
			}
			k.held = append(k.held, d)
		}
	}
	return nil
}

// acceptAll fetches until it gets no records, and disconnects.
func (k *queueConsumer) acceptAll() error {
	defer k.close()
	for {
		if err := k.fetch(); err != nil || len(k.held) == 0 {
			return err
		}
	}
}

// hold fetches until it has records.
func (k *queueConsumer) hold() error {
	return k.retry(func() error {
		if err := k.fetch(); err != nil || len(k.held) > 0 {
			return err
		}
		return errors.New("no record is delivered")
	})
}

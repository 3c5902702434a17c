package ledger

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
	"ottla/internal/sim/world"
)

// QueueSettings let locks expire soon, and keep records from using up their deliveries.
var QueueSettings = []string{
	"group.share.min.record.lock.duration.ms=5000", "group.share.record.lock.duration.ms=5000",
	"group.share.delivery.count.limit=10",
}

// QueueClient produces to a topic and administers a share group that reads it. Its methods return the errors of
// requests, and fail the test if a response contradicts the ledger. It is not safe for concurrent use.
type QueueClient struct {
	*Client
	Jobs    *Queue
	Topic   *Topic
	TopicID [16]byte // set by join
	// partitions, if set, is how many the topic has now.
	Partitions int32
}

// QueueClient adds a queue, and returns a client of it.
func (l *Ledger) QueueClient(group string, topic *Topic) *QueueClient {
	return l.AddQueue(group, topic).Client()
}

// Client returns a new client of the queue.
func (jobs *Queue) Client() *QueueClient {
	q := &QueueClient{Client: jobs.l.Client(), Jobs: jobs, Topic: jobs.Topic}
	q.Group = jobs.Group
	q.Patience = 2 * time.Minute
	return q
}

// Another returns a client of the same queue, with separate connections.
func (q *QueueClient) Another() *QueueClient {
	other := q.Jobs.Client()
	other.TopicID = q.TopicID
	other.Partitions = q.Partitions
	other.Patience = q.Patience
	return other
}

func (q *QueueClient) width() int32 { return cmp.Or(q.Partitions, q.Topic.Partitions) }

// InOrder calls the steps until one fails.
func InOrder(steps ...func() error) error {
	for i, step := range steps {
		if err := step(); err != nil {
			return fmt.Errorf("step %d: %w", i+1, err)
		}
	}
	return nil
}

// Run is like InOrder, but an error ends the test.
func (q *QueueClient) Run(steps ...func() error) {
	q.C.T.Helper()
	if err := InOrder(steps...); err != nil {
		q.C.T.Fatal(err)
	}
}

// EachPartition calls do for the partitions until one call fails.
func (q *QueueClient) EachPartition(do func(partition int32) error) error {
	for p := range q.width() {
		if err := do(p); err != nil {
			return fmt.Errorf("partition %d: %w", p, err)
		}
	}
	return nil
}

// EnsureTopic creates the topic, unless it exists.
func (q *QueueClient) EnsureTopic() error { return q.Create(q.Topic) }

// Configure sets a key of a topic or a group. The ledger does not record it.
func (q *QueueClient) Configure(kind kmsg.ConfigResourceType, name, key, value string) error {
	_, err := q.Request(world.ToAnyBroker(),
		&kmsg.IncrementalAlterConfigsRequest{
			Version: 1,
			Resources: []kmsg.IncrementalAlterConfigsRequestResource{
				{
					ResourceType: kind,
					ResourceName: name,
					Configs:      []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}},
				},
			},
		})
	return err
}

// FromEarliest makes the group start at the first record of a partition that is new to it.
func (q *QueueClient) FromEarliest() error {
	err := q.Configure(kmsg.ConfigResourceTypeGroupConfig, q.Group, "share.auto.offset.reset", "earliest")
	q.Jobs.SetEarliest(err == nil)
	return err
}

// Join waits until a member is assigned all partitions, which shows that they are initialized. The member then leaves:
// as in Kafka, fetching needs no membership.
func (q *QueueClient) Join() error {
	req := &kmsg.ShareGroupHeartbeatRequest{
		Version:              1,
		GroupID:              q.Group,
		MemberID:             "member",
		SubscribedTopicNames: []string{q.Topic.Name},
	}
	err := q.Retry(func() error {
		resp, err := q.Try(world.ToGroup(q.Group), req)
		req.MemberEpoch = 0
		if err != nil {
			return err
		}
		r := resp.(*kmsg.ShareGroupHeartbeatResponse)
		req.MemberEpoch = r.MemberEpoch
		if a := r.Assignment; a == nil || len(a.TopicPartitions) != 1 ||
			len(a.TopicPartitions[0].Partitions) != int(q.width()) {
			return fmt.Errorf("the assignment is %+v", a)
		}
		q.TopicID = r.Assignment.TopicPartitions[0].TopicID
		return nil
	})
	if err != nil {
		return err
	}
	req.MemberEpoch = -1
	if _, err := q.Request(world.ToGroup(q.Group), req); !errors.Is(err,
		kerr.UnknownMemberID) { // from an earlier attempt
		return err
	}
	return nil
}

// Enqueue appends a batch. Each attempt has new records.
func (q *QueueClient) Enqueue(partition int32) error {
	return q.Retry(func() error {
		p := Place{q.Topic, partition}
		records := make([]*Record, 4)
		for i := range records {
			records[i] = q.L.Add(p, q.Pid, nil)
		}
		q.Sequences = map[Place]int32{p: -1} // The client has no producer id.
		resp, err := q.Try(p.Route(), q.BatchWith(records...).Request)
		if err == nil {
			for i, r := range records {
				q.L.Acknowledge(r, resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].BaseOffset+int64(i))
			}
		}
		return err
	})
}

// Fill appends a batch to each partition.
func (q *QueueClient) Fill() error { return q.EachPartition(q.Enqueue) }

// Work appends to each partition, and leaves it with finished, released and abandoned records.
func (q *QueueClient) Work() error {
	return q.EachPartition(func(p int32) error {
		k := q.Consumer(p)
		defer k.Close()
		k.Mixed = true
		if err := q.Enqueue(p); err != nil {
			return err
		}
		return q.Retry(func() error { return InOrder(k.Fetch, k.Acknowledge, k.Fetch, k.Fetch) })
	})
}

// Drain accepts all remaining records, and checks that none is lost.
func (q *QueueClient) Drain() error {
	err := q.Retry(func() error {
		if err := q.EachPartition(func(p int32) error { return q.Retry(q.Consumer(p).AcceptAll) }); err != nil {
			return err
		}
		all, err := q.Describe()
		if err == nil && slices.ContainsFunc(all, func(p QueueOffsets) bool { return p.Lag != 0 }) {
			err = fmt.Errorf("records remain: %+v", all)
		}
		return err
	})
	if err == nil {
		q.L.Report("drain", q.EachPartition(func(p int32) error { return q.Jobs.CheckPassed(p, math.MaxInt64) }))
	}
	return err
}

// QueueOffsets has the start offset and the lag of one partition.
type QueueOffsets = kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition

// Describe does not retry.
func (q *QueueClient) Describe() ([]QueueOffsets, error) {
	topic := kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: q.Topic.Name}
	for p := range q.width() {
		topic.Partitions = append(topic.Partitions, p)
	}
	resp, err := q.Try(world.ToGroup(q.Group),
		&kmsg.DescribeShareGroupOffsetsRequest{
			Version: 1,
			Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{
				{GroupID: q.Group, Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{topic}},
			},
		})
	if err != nil {
		return nil, err
	}
	all := resp.(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0].Topics[0].Partitions
	if len(all) != len(topic.Partitions) {
		q.C.T.Errorf("%d of %d partitions are described", len(all), len(topic.Partitions))
	}
	return all, nil
}

// ResetRequest returns a request that moves the start offsets of all partitions.
func (q *QueueClient) ResetRequest(start func(partition int32) int64) kmsg.Request {
	topic := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: q.Topic.Name}
	for p := range q.width() {
		topic.Partitions = append(topic.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{
			Partition:   p,
			StartOffset: start(p),
		})
	}
	return &kmsg.AlterShareGroupOffsetsRequest{
		GroupID: q.Group,
		Topics:  []kmsg.AlterShareGroupOffsetsRequestTopic{topic},
	}
}

// restartAt sends a request that moves all start offsets. done is the error that shows that an earlier attempt did.
func (q *QueueClient) restartAt(start int64, req kmsg.Request, done error) error {
	change := q.L.Send(world.ToGroup(q.Group))
	q.Jobs.Move(AllPartitions, start, change)
	err := q.Retry(func() error {
		if _, err := q.Try(world.ToGroup(q.Group), req); !errors.Is(err, done) {
			return err
		}
		return nil
	})
	q.L.Conclude(change, err)
	return err
}

// Rejoin is like join after a crash, which has ended all requests. What they have not changed by now must not change.
func (q *QueueClient) Rejoin() error {
	err := q.Join()
	q.L.Settle(nil)
	return err
}

// Reset moves the start offsets into the first batch, which each partition must have.
func (q *QueueClient) Reset() error {
	return q.restartAt(2, q.ResetRequest(func(int32) int64 { return 2 }), nil)
}

// DeleteOffsets deletes the group's state for the topic. It needs FromEarliest.
func (q *QueueClient) DeleteOffsets() error {
	req := &kmsg.DeleteShareGroupOffsetsRequest{
		GroupID: q.Group,
		Topics:  []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: q.Topic.Name}},
	}
	return q.restartAt(StartAnew, req, kerr.UnknownTopicOrPartition)
}

// DeleteGroup deletes the group. It needs FromEarliest.
func (q *QueueClient) DeleteGroup() error {
	return q.restartAt(StartAnew, &kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{q.Group}},
		kerr.GroupIDNotFound)
}

// Recreate replaces the topic with an empty one.
func (q *QueueClient) Recreate() error {
	removeErr := q.Remove(q.Topic, q.TopicID)
	createErr := q.EnsureTopic()
	return cmp.Or(removeErr, createErr)
}

// acquireModeRecordLimit is the protocol's number for share.acquire.mode=record_limit.
const acquireModeRecordLimit = 1

// QueueConsumer has a share session for one partition. Its methods do not retry.
type QueueConsumer struct {
	*QueueClient
	Partition    int32
	To           world.Route
	Mixed        bool // it also releases and rejects records
	member       string
	sessionEpoch int32
	Held         []Delivery
	// BeforeJudging, if set, enters the losses that were reported while a fetch was on its way.
	BeforeJudging func()
	// RecordLimit, if above 0, selects the acquire mode record_limit with that many records. The broker then finishes
	// the offsets without a record itself.
	RecordLimit int32
}

// Consumer returns a new worker, with separate connections.
func (q *QueueClient) Consumer(partition int32) *QueueConsumer {
	return &QueueConsumer{QueueClient: q.Another(), Partition: partition, To: world.ToLeader(q.Topic.Name, partition)}
}

// exchange sends a request that acknowledges the held records. After an error, the next fetch opens a new session.
func (k *QueueConsumer) exchange(req kmsg.Request) (kmsg.Response, error) {
	held, change := k.Held, (*Change)(nil)
	if len(held) > 0 {
		k.Held = nil
		change = k.Jobs.acknowledge(k.Partition, held)
	}
	resp, err := k.Try(k.To, req)
	if resp != nil && len(held) > 0 {
		err = cmp.Or(acknowledgeError(resp), err)
		k.L.concludeAck(change, err)
	}
	k.sessionEpoch++
	if err == nil {
		return resp, nil
	}
	k.sessionEpoch = 0
	k.Close()
	return nil, err
}

// errLockLost means that a record's lock has expired, or was lost when its volume was reopened.
var errLockLost = errors.New("the record is no longer acquired")

// acknowledgeError returns the result of the acknowledgements in a response for one partition.
func acknowledgeError(resp kmsg.Response) error {
	var code int16
	var message *string
	if r, is := resp.(*kmsg.ShareFetchResponse); is && r.ErrorCode == 0 {
		code = r.Topics[0].Partitions[0].AcknowledgeErrorCode
		message = r.Topics[0].Partitions[0].AcknowledgeErrorMessage
	} else if r, is := resp.(*kmsg.ShareAcknowledgeResponse); is && r.ErrorCode == 0 {
		code = r.Topics[0].Partitions[0].ErrorCode
		message = r.Topics[0].Partitions[0].ErrorMessage
	}
	// A reloaded state can end before the offset. As in Kafka, the code is then INVALID_REQUEST.
	afterEnd := message != nil && strings.Contains(*message, "is after the acquired records")
	if code == kerr.InvalidRecordState.Code || afterEnd {
		return errLockLost
	}
	return kerr.ErrorForCode(code)
}

// Acknowledge acknowledges the held records, and acquires no others.
func (k *QueueConsumer) Acknowledge() error {
	if len(k.Held) == 0 {
		return nil
	}
	p := kmsg.ShareAcknowledgeRequestTopicPartition{Partition: k.Partition}
	for _, d := range k.Held {
		p.AcknowledgementBatches = append(p.AcknowledgementBatches,
			kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch(d.batch()))
	}
	_, err := k.exchange(&kmsg.ShareAcknowledgeRequest{
		Version:           2,
		GroupID:           &k.Group,
		MemberID:          &k.member,
		ShareSessionEpoch: k.sessionEpoch,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{
			{TopicID: k.TopicID, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{p}},
		},
	})
	return err
}

func (d Delivery) batch() kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch {
	return kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{
		FirstOffset:      d.offset,
		LastOffset:       d.offset,
		AcknowledgeTypes: []int8{d.Ack},
	}
}

// Fetch acknowledges the held records, and acquires others.
func (k *QueueConsumer) Fetch() error {
	sent := k.L.Now()
	p := kmsg.ShareFetchRequestTopicPartition{Partition: k.Partition}
	if k.sessionEpoch == 0 {
		k.member = fmt.Sprint("consumer-", sent.UnixNano())
	}
	for _, d := range k.Held {
		p.AcknowledgementBatches = append(p.AcknowledgementBatches, d.batch())
	}
	req := &kmsg.ShareFetchRequest{
		Version:           2,
		GroupID:           &k.Group,
		MemberID:          &k.member,
		ShareSessionEpoch: k.sessionEpoch,
		MaxWaitMillis:     50,
		MinBytes:          1,
		MaxBytes:          1 << 20,
		MaxRecords:        20,
		BatchSize:         20,
		Topics: []kmsg.ShareFetchRequestTopic{
			{TopicID: k.TopicID, Partitions: []kmsg.ShareFetchRequestTopicPartition{p}},
		},
	}
	if k.RecordLimit > 0 {
		req.ShareAcquireMode = acquireModeRecordLimit
		req.MaxRecords = k.RecordLimit
	}
	resp, err := k.exchange(req)
	if err != nil {
		return err
	}
	if k.BeforeJudging != nil {
		k.BeforeJudging()
	}
	k.Jobs.fetched(k.Partition, sent)
	for _, t := range resp.(*kmsg.ShareFetchResponse).Topics {
		for _, p := range t.Partitions {
			k.L.Report("fetch", k.receive(sent, &p))
		}
	}
	return nil
}

func (k *QueueConsumer) receive(sent time.Time, p *kmsg.ShareFetchResponseTopicPartition) error {
	byOffset := map[int64]batch.Record{}
	markers := map[int64]bool{}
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
				k.Held = append(k.Held, k.Jobs.deliverMarker(sent, p.Partition, offset))
				continue
			}
			r := byOffset[offset]
			number, err := numberOf(r)
			if err != nil {
				return err
			}
			got := consumedAs(r, number)
			d, err := k.Jobs.deliver(sent, p.Partition, got, a.DeliveryCount)
			if err != nil {
				return err
			}
			if k.Mixed {
				d.Ack = mixedVerdict(d, len(r.Key))
			}
			k.Held = append(k.Held, d)
		}
	}
	return nil
}

// mixedVerdict returns the acknowledgement of a worker that does not accept all jobs.
func mixedVerdict(d Delivery, keyBytes int) int8 {
	switch {
	case keyBytes >= largeJobBytes:
		return share.Reject
	case int64(d.count) <= d.offset%3:
		return share.Release
	case d.offset%5 == 3:
		return share.Reject
	}
	return share.Accept
}

// AcceptAll fetches until it gets no records, and disconnects.
func (k *QueueConsumer) AcceptAll() error {
	defer k.Close()
	for {
		if err := k.Fetch(); err != nil || len(k.Held) == 0 {
			return err
		}
	}
}

// Hold fetches until it has records.
func (k *QueueConsumer) Hold() error {
	return k.Retry(func() error {
		if err := k.Fetch(); err != nil || len(k.Held) > 0 {
			return err
		}
		return errors.New("no record is delivered")
	})
}

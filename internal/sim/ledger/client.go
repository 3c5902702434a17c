package ledger

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/backoff"
	"ottla/internal/protocol/batch"
	"ottla/internal/sim/world"
	"ottla/internal/storage/partition"
)

// Client is a producer and consumer that enters its records in a ledger. It retries as Kafka's clients do, so an
// error from its methods would end an application. It is not safe for concurrent use.
type Client struct {
	*world.Client
	L *Ledger

	GivesUp func() bool // if set, it ends the retries by reporting true
	Using   *Topic      // the topic of the load's current or failed request, or nil if that names none

	// OfBackup is set if the cluster serves a backup. A transaction can be open there that has ended in the ledger.
	OfBackup bool

	firstUses map[string]time.Time // by the name of the topic

	Started   time.Time // when the client last got a producer id or an epoch
	Pid       int64
	Epoch     int16
	Sequences map[Place]int32
	Last      map[Place]*Record
	LastBatch map[Place]Batch
	Padding   int // the bytes that are added to each key, which must then not be compacted

	Group  string
	Offset int64 // the group's committed offset, or -1

	ID         *string // the transactional id
	Bumps      bool    // the client uses version 2 of transactions
	TxnTimeout time.Duration
	Txn        *Change // the open transaction
}

// Client returns a client of the primary. The caller must close it.
func (l *Ledger) Client() *Client { return l.ClientOf(l.C) }

// ClientOf is like Client for any cluster.
func (l *Ledger) ClientOf(c *world.Cluster) *Client {
	k := &Client{Client: c.Client(), L: l, Pid: -1, Epoch: -1, Offset: -1, TxnTimeout: 15 * time.Minute}
	k.Timeout = 12 * time.Second
	k.Patience = 10 * time.Minute
	k.Last = map[Place]*Record{}
	k.LastBatch = map[Place]Batch{}
	k.firstUses = map[string]time.Time{}
	return k
}

// Transactional returns a client whose transactions have the longest timeout that a broker allows by default.
func (l *Ledger) Transactional(id string, version int) *Client {
	k := l.Client()
	k.ID = &id
	k.Bumps = version == 2
	k.Group = "group-of-" + id
	return k
}

// NameInShard returns a group or a transactional id that belongs to the given partition of its internal topic.
func NameInShard(prefix string, shard, shards int32) string {
	for i := 0; ; i++ {
		if name := fmt.Sprint(prefix, i); partition.ForName(name, shards) == shard {
			return name
		}
	}
}

// Retry is like Client.Do for any operation. It gives up once the test has failed.
func (k *Client) Retry(attempt func() error) error {
	start := time.Now()
	pauses := backoff.Doubling(world.Backoff, world.BackoffMax)
	for {
		err := attempt()
		if !world.MayRetry(err) || time.Since(start) >= k.Patience || k.C.T.Failed() ||
			(k.GivesUp != nil && k.GivesUp()) {
			return err
		}
		world.Elapse(pauses.Next())
	}
}

// Request retries a request until it succeeds, fails for good, or the client gives up.
func (k *Client) Request(to world.Route, req kmsg.Request) (resp kmsg.Response, err error) {
	failed := k.use(topicIn(to, req))
	if err = k.Retry(func() (err error) { resp, err = k.Try(to, req); return err }); err != nil {
		err = failed(fmt.Errorf("%s to %v: %w", kmsg.NameForKey(req.Key()), to, err))
	}
	return resp, err
}

// Create creates a topic. It waits until an earlier topic of that name is purged.
func (k *Client) Create(t *Topic) error {
	req := world.CreateTopicRequest(t.Name, t.Partitions)
	for _, setting := range t.CreationSettings() {
		name, value, _ := strings.Cut(setting, "=")
		req.Topics[0].Configs = append(req.Topics[0].Configs, kmsg.CreateTopicsRequestTopicConfig{
			Name:  name,
			Value: &value,
		})
	}
	change := k.L.CreateTopic(t)
	err := k.Retry(func() error {
		if _, err := k.Try(world.ToAnyBroker(), req); !errors.Is(err,
			kerr.TopicAlreadyExists) { // from an earlier attempt
			return err
		}
		return nil
	})
	k.L.Conclude(change, err)
	return err
}

// Remove deletes a topic by its id, so that a late request cannot delete its successor.
func (k *Client) Remove(t *Topic, id [16]byte) error {
	change := k.L.DeleteTopic(t)
	req := &kmsg.DeleteTopicsRequest{
		Version:       6,
		TimeoutMillis: 30_000,
		Topics:        []kmsg.DeleteTopicsRequestTopic{{TopicID: id}},
	}
	err := k.Retry(func() error {
		if _, err := k.Try(world.ToAnyBroker(), req); !errors.Is(err, kerr.UnknownTopicID) {
			return err
		}
		return nil
	})
	k.L.Conclude(change, err)
	return err
}

// Init gets a new producer id or, with a transactional id, a new epoch. That aborts an open transaction.
func (k *Client) Init() error {
	to := world.ToAnyBroker()
	req := &kmsg.InitProducerIDRequest{Version: 4, ProducerID: -1, ProducerEpoch: -1}
	if k.ID != nil {
		to = world.ToTransaction(*k.ID)
		req.TransactionalID = k.ID
		req.TransactionTimeoutMillis = int32(k.TxnTimeout.Milliseconds())
		req.ProducerID = k.Pid
		req.ProducerEpoch = k.Epoch
		k.Txn = k.L.openTransaction(*k.ID, k.TxnTimeout)
	}
	k.Started = k.L.Now()
	resp, err := k.Request(to, req)
	if err == nil {
		r := resp.(*kmsg.InitProducerIDResponse)
		k.Pid = r.ProducerID
		k.Epoch = r.ProducerEpoch
		k.Sequences = map[Place]int32{}
	}
	return err
}

// Batch is a request with one batch.
type Batch struct {
	Record  *Record
	others  []*Record // that follow it
	Request *kmsg.ProduceRequest
}

// Prepare returns the producer's next batches for a partition.
func (k *Client) Prepare(p Place, n int) (all []Batch) {
	for range n {
		all = append(all, k.BatchWith(k.L.Add(p, k.Pid, k.Txn)))
	}
	return all
}

// BatchWith returns the producer's next batch. The records must be of one partition, and already in the ledger.
func (k *Client) BatchWith(records ...*Record) Batch {
	p := records[0].Place
	h := batch.Header{ProducerID: k.Pid, ProducerEpoch: k.Epoch, BaseSequence: k.Sequences[p], LeaderEpoch: -1}
	if k.ID != nil {
		h.Attributes = batch.AttributeTransactional
	}
	k.Sequences[p] += int32(len(records))
	var content []batch.Record
	for i, r := range records {
		k.Last[p] = r
		content = append(content, batch.Record{
			Offset:    int64(i),
			Timestamp: r.Timestamp.UnixMilli(),
			Key:       append([]byte(r.Key), make([]byte, k.Padding)...),
			Value:     r.value(),
			Headers:   []batch.RecordHeader{{Key: NumberHeader, Value: []byte(strconv.Itoa(r.Number))}},
		})
	}
	data := k.encode(h, content, records)
	req := world.AppendRequest(p.Topic.Name, p.Index, data)
	req.TransactionID = k.ID
	if k.Bumps {
		req.Version = 12
	}
	k.LastBatch[p] = Batch{Record: records[0], others: records[1:], Request: req}
	k.L.keepBatch(k, k.LastBatch[p])
	return k.LastBatch[p]
}

// SendTo pipelines batches of one partition to a broker, once. It returns those from the first failure on.
func (k *Client) SendTo(id int32, all ...Batch) (left []Batch, first error) {
	var requests []kmsg.Request
	for _, b := range all {
		requests = append(requests, b.Request)
	}
	responses, broken := k.Pipeline(id, requests...)
	left = all
	for i, resp := range responses {
		err := world.ErrorIn(resp)
		if err == nil {
			base := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].BaseOffset
			k.L.Acknowledge(all[i].Record, base)
			for j, r := range all[i].others {
				k.L.Acknowledge(r, base+1+int64(j))
			}
		} else if !world.MayRetry(err) && !errors.Is(err, kerr.OutOfOrderSequenceNumber) { // a failure leaves a gap
			return left, err
		}
		first = cmp.Or(first, err)
		if first == nil {
			left = left[1:]
		}
	}
	return left, cmp.Or(first, broken)
}

// Send retries batches of one partition until all are acknowledged.
func (k *Client) Send(all []Batch) error {
	p := all[0].Record.Place
	failed := k.use(p.Topic.Name)
	err := k.Retry(func() (err error) {
		id, known := k.Routes[p.Route()]
		if !known {
			if id, err = k.LookUp(p.Route()); err != nil {
				return err
			}
		}
		k.Routes[p.Route()] = id
		if all, err = k.SendTo(id, all...); err != nil {
			delete(k.Routes, p.Route())
		}
		return err
	})
	if err != nil {
		return failed(fmt.Errorf("produce to %v as producer %d in epoch %d: %w", p, k.Pid, k.Epoch, err))
	}
	return nil
}

// Register adds a partition to the transaction, if the client has to.
func (k *Client) Register(p Place) (err error) {
	if k.ID != nil && !k.Bumps {
		_, err = k.Request(world.ToTransaction(*k.ID), &kmsg.AddPartitionsToTxnRequest{
			Version:         3,
			TransactionalID: *k.ID,
			ProducerID:      k.Pid,
			ProducerEpoch:   k.Epoch,
			Topics:          []kmsg.AddPartitionsToTxnRequestTopic{{Topic: p.Topic.Name, Partitions: []int32{p.Index}}},
		})
	}
	return err
}

// Write sends that many batches of one record, in the transaction if there is one.
func (k *Client) Write(p Place, batches int) error {
	if err := k.Register(p); err != nil {
		return err
	}
	return k.Send(k.Prepare(p, batches))
}

// CommitInTxn adds the group's next offset for partition 0 of a topic to the transaction.
func (k *Client) CommitInTxn(t *Topic, offset int64) (err error) {
	req := &kmsg.TxnOffsetCommitRequest{
		Version:         5,
		TransactionalID: *k.ID,
		Group:           k.Group,
		ProducerID:      k.Pid,
		ProducerEpoch:   k.Epoch,
		Generation:      -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{
			{Topic: t.Name, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{
				{Offset: offset, Metadata: k.L.Annotate(k.Group, Place{t, 0}, offset)},
			}},
		},
	}
	if !k.Bumps {
		req.Version = 3
		_, err = k.Request(world.ToTransaction(*k.ID),
			&kmsg.AddOffsetsToTxnRequest{
				Version:         3,
				TransactionalID: *k.ID,
				ProducerID:      k.Pid,
				ProducerEpoch:   k.Epoch,
				Group:           k.Group,
			})
	}
	if err == nil {
		_, err = k.Request(world.ToGroup(k.Group), req)
	}
	return err
}

// EndRequest returns the request that commits or aborts the transaction.
func (k *Client) EndRequest(commit bool) kmsg.Request {
	req := &kmsg.EndTxnRequest{
		Version:         3,
		TransactionalID: *k.ID,
		ProducerID:      k.Pid,
		ProducerEpoch:   k.Epoch,
		Commit:          commit,
	}
	if k.Bumps {
		req.Version = 5
	}
	return req
}

// End commits or aborts the transaction.
func (k *Client) End(to TxnFate) error {
	if to == FateCommitted {
		k.L.Decide(k.Txn, FateUnknown)
	}
	resp, err := k.Request(world.ToTransaction(*k.ID), k.EndRequest(to == FateCommitted))
	if err != nil {
		return err
	}
	k.L.Decide(k.Txn, to)
	k.Txn = k.L.openTransaction(*k.ID, k.TxnTimeout)
	if k.Bumps {
		r := resp.(*kmsg.EndTxnResponse)
		k.Pid = r.ProducerID
		k.Epoch = r.ProducerEpoch
		k.Sequences = map[Place]int32{}
	}
	return nil
}

// Commit advances the group's offset outside a transaction.
func (k *Client) Commit(t *Topic) error {
	k.Offset++
	_, err := k.Request(world.ToGroup(k.Group), &kmsg.OffsetCommitRequest{
		Version:    8,
		Group:      k.Group,
		Generation: -1,
		Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: t.Name, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: k.Offset}}},
		},
	})
	return err
}

// StableOffset returns the group's offset once no transaction is about to change it.
func (k *Client) StableOffset(t *Topic) (int64, error) {
	resp, err := k.Request(world.ToGroup(k.Group),
		&kmsg.OffsetFetchRequest{
			Version:       7,
			Group:         k.Group,
			RequireStable: true,
			Topics:        []kmsg.OffsetFetchRequestTopic{{Topic: t.Name, Partitions: []int32{0}}},
		})
	if err != nil {
		return -1, err
	}
	return resp.(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0].Offset, nil
}

// CheckOffset fails unless the group has the offset that the client last committed.
func (k *Client) CheckOffset(t *Topic) error {
	got, err := k.StableOffset(t)
	if err == nil && got != k.Offset {
		return fmt.Errorf("group %s has the offset %d, want %d", k.Group, got, k.Offset)
	}
	return err
}

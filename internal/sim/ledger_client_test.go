package sim

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
	"ottla/internal/storage/partition"
)

// ledgerClient is a producer and consumer that enters its records in a ledger. It retries as Kafka's clients do, so an
// error from its methods would end an application. It is not safe for concurrent use.
type ledgerClient struct {
	*simClient
	l *ledger

	givesUp func() bool  // if set, it ends the retries by reporting true
	using   *ledgerTopic // the topic of the load's current or failed request, or nil if that names none

	started   time.Time // when the client last got a producer id or an epoch
	pid       int64
	epoch     int16
	sequences map[ledgerPlace]int32
	last      map[ledgerPlace]*ledgerRecord
	lastBatch map[ledgerPlace]ledgerBatch
	padding   int // the bytes that are added to each key, which must then not be compacted

	group  string
	offset int64 // the group's committed offset, or -1

	id         *string // the transactional id
	bumps      bool    // the client uses version 2 of transactions
	txnTimeout time.Duration
	txn        *ledgerChange // the open transaction
}

func (l *ledger) client() *ledgerClient { return l.clientOf(l.c) }

func (l *ledger) clientOf(c *simCluster) *ledgerClient {
	k := &ledgerClient{simClient: c.client(), l: l, pid: -1, epoch: -1, offset: -1, txnTimeout: 15 * time.Minute}
	k.timeout, k.patience, k.last = 12*time.Second, 10*time.Minute, map[ledgerPlace]*ledgerRecord{}
	k.lastBatch = map[ledgerPlace]ledgerBatch{}
	return k
}

// transactional returns a client whose transactions never time out.
func (l *ledger) transactional(id string, version int) *ledgerClient {
	k := l.client()
	k.id, k.bumps, k.group = &id, version == 2, "group-of-"+id
	return k
}

// nameInShard returns a group or a transactional id that belongs to the given partition of its internal topic.
func nameInShard(prefix string, shard, shards int32) string {
	for i := 0; ; i++ {
		if name := fmt.Sprint(prefix, i); partition.ForName(name, shards) == shard {
			return name
		}
	}
}

// retry is like simClient.do for any operation. It gives up once the test has failed.
func (k *ledgerClient) retry(attempt func() error) error {
	for start, backoff := time.Now(), simBackoff; ; backoff = min(2*backoff, simBackoffMax) {
		err := attempt()
		if !mayRetry(err) || time.Since(start) >= k.patience || k.c.t.Failed() || (k.givesUp != nil && k.givesUp()) {
			return err
		}
		elapse(backoff)
	}
}

func (k *ledgerClient) request(to simRoute, req kmsg.Request) (resp kmsg.Response, err error) {
	if err = k.retry(func() (err error) { resp, err = k.try(to, req); return err }); err != nil {
		err = fmt.Errorf("%s to %v: %w", kmsg.NameForKey(req.Key()), to, err)
	}
	return resp, err
}

// create creates a topic. It waits until an earlier topic of that name is purged.
func (k *ledgerClient) create(t *ledgerTopic) error {
	req := createTopicRequest(t.name, t.partitions)
	for _, setting := range t.creationSettings() {
		name, value, _ := strings.Cut(setting, "=")
		req.Topics[0].Configs = append(req.Topics[0].Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	change := k.l.createTopic(t)
	err := k.retry(func() error {
		if _, err := k.try(toAnyBroker(), req); !errors.Is(err, kerr.TopicAlreadyExists) { // from an earlier attempt
			return err
		}
		return nil
	})
	k.l.conclude(change, err)
	return err
}

// remove deletes a topic by its id, so that a late request cannot delete its successor.
func (k *ledgerClient) remove(t *ledgerTopic, id [16]byte) error {
	change := k.l.deleteTopic(t)
	req := &kmsg.DeleteTopicsRequest{Version: 6, TimeoutMillis: 30_000, Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: id}}}
	err := k.retry(func() error {
		if _, err := k.try(toAnyBroker(), req); !errors.Is(err, kerr.UnknownTopicID) {
			return err
		}
		return nil
	})
	k.l.conclude(change, err)
	return err
}

// init gets a new producer id or, with a transactional id, a new epoch. That aborts an open transaction.
func (k *ledgerClient) init() error {
	to, req := toAnyBroker(), &kmsg.InitProducerIDRequest{Version: 4, ProducerID: -1, ProducerEpoch: -1}
	if k.id != nil {
		to, req.TransactionalID, req.TransactionTimeoutMillis = toTransaction(*k.id), k.id, int32(k.txnTimeout.Milliseconds())
		req.ProducerID, req.ProducerEpoch, k.txn = k.pid, k.epoch, k.l.openTransaction(*k.id)
	}
	k.started = k.l.now()
	resp, err := k.request(to, req)
	if err == nil {
		r := resp.(*kmsg.InitProducerIDResponse)
		k.pid, k.epoch, k.sequences = r.ProducerID, r.ProducerEpoch, map[ledgerPlace]int32{}
	}
	return err
}

// ledgerBatch is a request with one batch.
type ledgerBatch struct {
	record  *ledgerRecord
	others  []*ledgerRecord // that follow it
	request *kmsg.ProduceRequest
}

// prepare returns the producer's next batches for a partition.
func (k *ledgerClient) prepare(p ledgerPlace, n int) (all []ledgerBatch) {
	for range n {
		all = append(all, k.batchWith(k.l.add(p, k.pid, k.txn)))
	}
	return all
}

// batchWith returns the producer's next batch. The records must be of one partition, and already in the ledger.
func (k *ledgerClient) batchWith(records ...*ledgerRecord) ledgerBatch {
	p := records[0].place
	h := batch.Header{ProducerID: k.pid, ProducerEpoch: k.epoch, BaseSequence: k.sequences[p], LeaderEpoch: -1}
	if k.id != nil {
		h.Attributes = batch.AttributeTransactional
	}
	k.sequences[p] += int32(len(records))
	var content []batch.Record
	for i, r := range records {
		k.last[p] = r
		content = append(content, batch.Record{
			Offset: int64(i), Timestamp: r.timestamp.UnixMilli(),
			Key: append([]byte(r.key), make([]byte, k.padding)...), Value: r.value(),
			Headers: []batch.RecordHeader{{Key: numberHeader, Value: []byte(strconv.Itoa(r.number))}},
		})
	}
	data, err := batch.Build(nil, h, batch.CodecNone, content)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	req := appendRequest(p.topic.name, p.index, data)
	req.TransactionID = k.id
	if k.bumps {
		req.Version = 12
	}
	k.lastBatch[p] = ledgerBatch{record: records[0], others: records[1:], request: req}
	return k.lastBatch[p]
}

// sendTo pipelines batches of one partition to a broker, once. It returns those from the first failure on.
func (k *ledgerClient) sendTo(id int32, all ...ledgerBatch) (left []ledgerBatch, first error) {
	var requests []kmsg.Request
	for _, b := range all {
		requests = append(requests, b.request)
	}
	responses, broken := k.pipeline(id, requests...)
	left = all
	for i, resp := range responses {
		err := errorIn(resp)
		if err == nil {
			base := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].BaseOffset
			k.l.acknowledge(all[i].record, base)
			for j, r := range all[i].others {
				k.l.acknowledge(r, base+1+int64(j))
			}
		} else if !mayRetry(err) && !errors.Is(err, kerr.OutOfOrderSequenceNumber) { // a failure leaves a gap
			return left, err
		}
		if first = cmp.Or(first, err); first == nil {
			left = left[1:]
		}
	}
	return left, cmp.Or(first, broken)
}

// send retries batches of one partition until all are acknowledged.
func (k *ledgerClient) send(all []ledgerBatch) error {
	p := all[0].record.place
	err := k.retry(func() (err error) {
		id, known := k.routes[p.route()]
		if !known {
			if id, err = k.lookUp(p.route()); err != nil {
				return err
			}
		}
		k.routes[p.route()] = id
		if all, err = k.sendTo(id, all...); err != nil {
			delete(k.routes, p.route())
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("produce to %v as producer %d in epoch %d: %w", p, k.pid, k.epoch, err)
	}
	return nil
}

// register adds a partition to the transaction, if the client has to.
func (k *ledgerClient) register(p ledgerPlace) (err error) {
	if k.id != nil && !k.bumps {
		_, err = k.request(toTransaction(*k.id), &kmsg.AddPartitionsToTxnRequest{
			Version: 3, TransactionalID: *k.id, ProducerID: k.pid, ProducerEpoch: k.epoch,
			Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: p.topic.name, Partitions: []int32{p.index}}},
		})
	}
	return err
}

func (k *ledgerClient) write(p ledgerPlace, batches int) error {
	if err := k.register(p); err != nil {
		return err
	}
	return k.send(k.prepare(p, batches))
}

// commitInTxn adds the group's next offset for partition 0 of a topic to the transaction.
func (k *ledgerClient) commitInTxn(t *ledgerTopic, offset int64) (err error) {
	req := &kmsg.TxnOffsetCommitRequest{
		Version: 5, TransactionalID: *k.id, Group: k.group, ProducerID: k.pid, ProducerEpoch: k.epoch, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: t.name, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset}}}},
	}
	if !k.bumps {
		req.Version = 3
		_, err = k.request(toTransaction(*k.id),
			&kmsg.AddOffsetsToTxnRequest{Version: 3, TransactionalID: *k.id, ProducerID: k.pid, ProducerEpoch: k.epoch, Group: k.group})
	}
	if err == nil {
		_, err = k.request(toGroup(k.group), req)
	}
	return err
}

func (k *ledgerClient) endRequest(commit bool) kmsg.Request {
	req := &kmsg.EndTxnRequest{Version: 3, TransactionalID: *k.id, ProducerID: k.pid, ProducerEpoch: k.epoch, Commit: commit}
	if k.bumps {
		req.Version = 5
	}
	return req
}

// end commits or aborts the transaction.
func (k *ledgerClient) end(to txnFate) error {
	if to == fateCommitted {
		k.l.decide(k.txn, fateUnknown)
	}
	resp, err := k.request(toTransaction(*k.id), k.endRequest(to == fateCommitted))
	if err != nil {
		return err
	}
	k.l.decide(k.txn, to)
	k.txn = k.l.openTransaction(*k.id)
	if k.bumps {
		r := resp.(*kmsg.EndTxnResponse)
		k.pid, k.epoch, k.sequences = r.ProducerID, r.ProducerEpoch, map[ledgerPlace]int32{}
	}
	return nil
}

// commit advances the group's offset outside a transaction.
func (k *ledgerClient) commit(t *ledgerTopic) error {
	k.offset++
	_, err := k.request(toGroup(k.group), &kmsg.OffsetCommitRequest{Version: 8, Group: k.group, Generation: -1,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: t.name, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: k.offset}}}}})
	return err
}

// stableOffset returns the group's offset once no transaction is about to change it.
func (k *ledgerClient) stableOffset(t *ledgerTopic) (int64, error) {
	resp, err := k.request(toGroup(k.group), &kmsg.OffsetFetchRequest{Version: 7, Group: k.group, RequireStable: true,
		Topics: []kmsg.OffsetFetchRequestTopic{{Topic: t.name, Partitions: []int32{0}}}})
	if err != nil {
		return -1, err
	}
	return resp.(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0].Offset, nil
}

func (k *ledgerClient) checkOffset(t *ledgerTopic) error {
	got, err := k.stableOffset(t)
	if err == nil && got != k.offset {
		return fmt.Errorf("group %s has the offset %d, want %d", k.group, got, k.offset)
	}
	return err
}

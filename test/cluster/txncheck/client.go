package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/timing"
	"ottla/test/cluster/txncheck/history"
	"ottla/test/harness/faults"
)

// endMark is the value of a sentinel record that is written last to each partition, outside any transaction, so that
// readers can detect the end.
const endMark = "end"

// client is a worker that runs transactions. It uses one Kafka client instance (a session) at a time.
type client struct {
	*load
	name         string
	random       *rand.Rand
	id           string // transactional id
	old          bool   // the next session uses version 1 of transactions
	ids          int
	sessions     int
	transactions int
	resender     *kgo.Client // a non-idempotent producer, for -control resends
}

// session is one Kafka client instance, from its creation until it crashes or is closed.
type session struct {
	*kgo.Client
	transact *kgo.GroupTransactSession // set only for clients that copy records from one topic to another
	id       string                    // transactional id
	// the value for Operation.Reader; empty for a group member, whose reads may have gaps after a rebalance
	reader string
	ctx    context.Context // cancelled when the session ends
	cancel context.CancelFunc
	once   sync.Once

	connected time.Duration
	version1  atomic.Bool // the client has used version 1 of transactions
}

// run calls transaction in a loop. Each call returns the session for the next one, or nil if a new session is needed.
func (c *client) run(ctx context.Context, transaction func(*session) *session) {
	var s *session
	for ctx.Err() == nil {
		s = transaction(s)
		if s != nil && s.ctx.Err() != nil {
			s = nil
		}
		timing.Sleep(ctx, c.pause)
	}
	if s != nil {
		s.leave()
	}
	if c.resender != nil {
		c.resender.Close()
	}
}

// rename gives the next session a new transactional id, so that it does not abort a transaction that the last session
// left open.
func (c *client) rename() {
	c.ids++
	c.id = fmt.Sprintf("%s-%s-%d", c.group, c.name, c.ids)
}

// connect starts a session with the client's transactional id.
func (c *client) connect(copies bool) *session {
	if c.id == "" {
		c.rename()
	}
	c.sessions++
	lost, cut := context.WithCancel(context.Background())
	s := &session{id: c.id, ctx: lost, cancel: cut, connected: c.now()}
	options := []kgo.Opt{
		kgo.SeedBrokers(c.brokers...), kgo.Dialer(faults.Dial), kgo.WithContext(lost), kgo.DisableClientMetrics(),
		kgo.TransactionalID(c.id), kgo.TransactionTimeout(c.timeout), kgo.WithHooks(s),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(200 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }),
		kgo.MetadataMinAge(100 * time.Millisecond),
	}
	if c.old {
		options = append(options, oldVersions())
	}
	c.old = c.bothVersions() && !c.old
	var err error
	if copies {
		options = append(options, kgo.ConsumerGroup(c.group), kgo.ConsumeTopics(c.inputs),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
			kgo.SessionTimeout(6*time.Second), kgo.HeartbeatInterval(time.Second))
		if s.transact, err = kgo.NewGroupTransactSession(options...); err == nil {
			s.Client = s.transact.Client()
		}
	} else {
		s.reader = fmt.Sprintf("%s/%d", c.name, c.sessions)
		if c.control == controlUncommittedReads {
			options = append(options, kgo.FetchIsolationLevel(kgo.ReadUncommitted()))
		}
		s.Client, err = kgo.NewClient(append(options, kgo.ConsumePartitions(c.whereToRead()))...)
	}
	if err != nil {
		panic(fmt.Sprintf("BUG: options of the client: %v", err))
	}
	return s
}

// whereToRead picks random partitions, and an offset shortly before the end of each.
func (c *client) whereToRead() map[string]map[int32]kgo.Offset {
	const before = 100
	c.mu.Lock()
	defer c.mu.Unlock()
	from := map[string]map[int32]kgo.Offset{c.inputs: {}, c.copies: {}}
	for topic, partitions := range from {
		for _, p := range c.random.Perm(c.Partitions)[:1+c.random.IntN(c.Partitions)] {
			partitions[int32(p)] = kgo.NewOffset().At(max(0, c.mu.newest[c.keys[topic][p]]-before))
		}
	}
	return from
}

// crash simulates the death of the client's process. It cancels requests in flight, and neither ends the transaction
// nor leaves the group.
func (s *session) crash() {
	s.cancel()
	s.once.Do(s.Close)
}

// leave closes a session cleanly, but does not end an open transaction.
func (s *session) leave() {
	defer time.AfterFunc(2*time.Second, s.cancel).Stop()
	s.once.Do(s.Close)
	s.cancel()
}

// begin returns the history operation for a new transaction.
func (c *client) begin(s *session) history.Operation {
	c.transactions++
	return history.Operation{
		Kind:      history.Transaction,
		Name:      fmt.Sprintf("%s.%d", c.name, c.transactions),
		Client:    s.id,
		Begin:     c.now(),
		Outcome:   history.Failed,
		Reader:    s.reader,
		Connected: s.connected,
	}
}

// end records the end time and any error of a transaction, and appends it to the history.
func (c *client) end(s *session, o *history.Operation, err error) {
	o.End = c.now()
	o.Version1 = s.version1.Load()
	if err != nil {
		o.Error = err.Error()
		o.Refused = !o.Fenced && o.End-o.Begin < c.timeout && isRefusal(err)
		c.failed(err)
	}
	c.add(*o)
}

// isRefusal reports whether err means that the broker has fenced the producer, aborted its transaction, lost its
// state, or failed in a way that clients treat as fatal.
func isRefusal(err error) bool {
	refusals := []error{
		kerr.OutOfOrderSequenceNumber, kerr.UnknownProducerID, kerr.InvalidProducerEpoch, kerr.ProducerFenced,
		kerr.InvalidTxnState, kerr.InvalidProducerIDMapping, kerr.TransactionCoordinatorFenced, kerr.InvalidRequest,
		kerr.UnknownServerError,
	}
	return slices.ContainsFunc(refusals, func(refusal error) bool { return errors.Is(err, refusal) })
}

// send sends a new value to each target, and waits until all are acknowledged or have failed. It records the values and
// their offsets in o.
func (c *client) send(s *session, o *history.Operation, places []target) error {
	first := len(o.Sent)
	for _, t := range places {
		o.Sent = append(o.Sent, history.Record{
			Place:  history.Place{Key: c.keys[t.topic][t.partition], Offset: history.Unacknowledged},
			Value:  fmt.Sprintf("%s.%d", o.Name, len(o.Sent)),
			CopyOf: t.copyOf,
		})
	}
	errs := make([]error, len(places))
	var answers sync.WaitGroup
	for i, t := range places {
		answers.Add(1)
		sent := &o.Sent[first+i]
		record := &kgo.Record{Topic: t.topic, Partition: t.partition, Value: []byte(sent.Value)}
		s.Produce(s.ctx, record, func(r *kgo.Record, err error) {
			errs[i] = err
			if err == nil {
				sent.Offset = r.Offset
			}
			answers.Done()
		})
	}
	answers.Wait()
	return errors.Join(errs...)
}

// target is the partition to which a value is sent.
type target struct {
	topic     string
	partition int32
	copyOf    *history.Place
}

// poll returns the available records. If there are none, it blocks for at most wait.
func (c *client) poll(s *session, wait time.Duration) []*kgo.Record {
	ctx, cancel := context.WithTimeout(s.ctx, wait)
	defer cancel()
	const limit = 200
	fetches := s.PollRecords(ctx, limit)
	fetches.EachError(func(_ string, _ int32, err error) {
		if !errors.Is(err, context.DeadlineExceeded) {
			c.failed(err)
		}
	})
	return fetches.Records()
}

// seen converts consumed records to the history's record type. It drops the sentinel records that end each partition.
func (l *load) seen(records []*kgo.Record) (out []history.Record) {
	for _, r := range records {
		if value := string(r.Value); value != endMark {
			out = append(out, history.Record{
				Place: history.Place{Key: l.keys[r.Topic][r.Partition], Offset: r.Offset},
				Value: value,
			})
		}
	}
	return out
}

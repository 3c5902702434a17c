package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
	"ottla/internal/sim/fixture"
)

// apps simulates applications like Kafka Streams, which write to the compacted topic and commit their input offsets in
// the same transaction.
type apps struct {
	r   *walk
	txn *txnWorld // model of the records that consumers must see
	all []*app
}

type app struct {
	id        string // transactional id and group id
	pid       int64
	committed int64 // committed input offset, or -1
	pending   int64 // input offset in the open transaction, or -1
}

const (
	appCount = 4
	input    = "input" // the topic that the applications consume
)

func newApps(r *walk) *apps {
	r.t.Helper()
	r.createCompacted(map[string]string{"delete.retention.ms": "0"})
	delete(r.models, compacted) // this topic is checked against the transaction model in apps.txn instead
	r.create(input)
	for _, kind := range []int8{0, 1} { // the coordinator types: 0 for groups, 1 for transactions
		req := kmsg.NewPtrFindCoordinatorRequest() // makes the broker create the coordinator's internal topic
		req.CoordinatorKey, req.CoordinatorType = "any", kind
		r.do(req, 3)
	}
	a := &apps{r: r, txn: &txnWorld{world: r.world, producers: map[int64]*txnProducer{}}}
	for i := range appCount {
		x := &app{id: fmt.Sprint("app", i), committed: -1, pending: -1}
		a.all = append(a.all, x)
		a.finish(a.begin(x))
	}
	return a
}

// clientCall is a request that a client retries until it succeeds.
type clientCall struct {
	name    string
	request func() kmsg.Request // builds a new request for each attempt
	version int16
	code    func(kmsg.Response) int16
	apply   func(kmsg.Response) // updates the model after a success
}

// finish retries a call until it succeeds. It fails the test on a permanent error, or after a minute.
func (a *apps) finish(e clientCall) {
	a.r.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; {
		resp, err := a.r.try(e.request(), e.version)
		code := codeNone
		if err == nil {
			code = e.code(resp)
		}
		switch {
		case err == nil && code == codeNone:
			e.apply(resp)
			return
		case code != codeNone && !fixture.IsRetriable(code):
			a.r.t.Fatalf("%s: %v", e.name, kerr.ErrorForCode(code))
		case time.Now().After(deadline):
			a.r.t.Fatalf("%s: still %v, %v", e.name, kerr.ErrorForCode(code), err)
		}
		<-time.After(5 * time.Millisecond)
	}
}

func (a *apps) begin(x *app) clientCall {
	return clientCall{
		name: x.id + " gets a producer id", version: 5,
		request: func() kmsg.Request {
			req := kmsg.NewPtrInitProducerIDRequest()
			req.TransactionalID, req.TransactionTimeoutMillis = &x.id, 900_000
			return req
		},
		code: func(resp kmsg.Response) int16 { return resp.(*kmsg.InitProducerIDResponse).ErrorCode },
		apply: func(resp kmsg.Response) {
			r := resp.(*kmsg.InitProducerIDResponse)
			x.pid = r.ProducerID
			a.txn.producers[x.pid] = &txnProducer{epoch: r.ProducerEpoch, bumps: true}
		},
	}
}

func (a *apps) write(x *app) clientCall {
	a.txn.number++
	p, key, value := a.txn.producers[x.pid], fmt.Sprint("k", a.r.rng.IntN(8)), fmt.Sprint("value ", a.txn.number)
	h := batch.Header{ProducerID: x.pid, ProducerEpoch: p.epoch, BaseSequence: p.sequence, LeaderEpoch: -1, Attributes: batch.AttributeTransactional}
	data, err := batch.Build(nil, h, batch.CodecNone, []batch.Record{{Timestamp: 1, Key: []byte(key), Value: []byte(value)}})
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return clientCall{
		name: fmt.Sprintf("%s writes %s, sequence %d of epoch %d", x.id, value, p.sequence, p.epoch), version: 12,
		request: func() kmsg.Request {
			req := fixture.ProduceRequest(compacted, -1, slices.Clone(data))
			req.TransactionID = &x.id
			return req
		},
		code: func(resp kmsg.Response) int16 { return resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode },
		apply: func(resp kmsg.Response) {
			offset := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].BaseOffset
			if len(p.open) == 0 {
				p.first = offset
			}
			p.open = append(p.open, txnWrite{offset, key, value})
			p.sequence++
		},
	}
}

// commitOffset returns a call that commits the group's next offset, inside or outside the transaction.
func (a *apps) commitOffset(x *app, inTxn bool) clientCall {
	offset := max(x.committed, x.pending) + 1 + a.r.rng.Int64N(5)
	e := clientCall{name: fmt.Sprintf("%s commits offset %d, in a transaction %v", x.id, offset, inTxn), version: 9}
	if !inTxn {
		e.request = func() kmsg.Request {
			req := kmsg.NewPtrOffsetCommitRequest()
			req.Group, req.Generation, req.RetentionTimeMillis = x.id, -1, -1
			req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: input, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}}}
			return req
		}
		e.code = func(resp kmsg.Response) int16 {
			return resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
		}
		e.apply = func(kmsg.Response) { x.committed = offset }
		return e
	}
	p := a.txn.producers[x.pid]
	e.version = 5
	e.request = func() kmsg.Request {
		req := kmsg.NewPtrTxnOffsetCommitRequest()
		req.TransactionalID, req.Group, req.ProducerID, req.ProducerEpoch, req.Generation = x.id, x.id, x.pid, p.epoch, -1
		req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: input, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}}}
		return req
	}
	e.code = func(resp kmsg.Response) int16 {
		return resp.(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
	}
	e.apply = func(kmsg.Response) { x.pending = offset }
	return e
}

func (a *apps) end(x *app) clientCall {
	p, commit := a.txn.producers[x.pid], a.r.rng.IntN(3) > 0
	return clientCall{
		name: fmt.Sprintf("%s ends its transaction, commit %v", x.id, commit), version: 5,
		request: func() kmsg.Request {
			req := kmsg.NewPtrEndTxnRequest()
			req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = x.id, x.pid, p.epoch, commit
			return req
		},
		code: func(resp kmsg.Response) int16 { return resp.(*kmsg.EndTxnResponse).ErrorCode },
		apply: func(resp kmsg.Response) {
			if commit {
				a.txn.committed = append(a.txn.committed, p.open...)
				x.committed = max(x.committed, x.pending)
			}
			delete(a.txn.producers, x.pid)
			r := resp.(*kmsg.EndTxnResponse)
			x.pid, x.pending = r.ProducerID, -1
			a.txn.producers[x.pid] = &txnProducer{epoch: r.ProducerEpoch, bumps: true}
		},
	}
}

// next returns a random call for a random application.
func (a *apps) next() clientCall {
	x := a.all[a.r.rng.IntN(len(a.all))]
	isOpen := x.pending >= 0 || len(a.txn.producers[x.pid].open) > 0
	switch n := a.r.rng.IntN(20); {
	case n == 0:
		if !isOpen {
			return a.begin(x)
		}
	case n < 3 && x.pending < 0:
		return a.commitOffset(x, false)
	case n < 6:
		return a.commitOffset(x, true)
	case n < 11 && isOpen:
		return a.end(x)
	}
	return a.write(x)
}

func (a *apps) step() {
	a.r.t.Helper()
	e := a.next()
	a.r.note("%s", e.name)
	a.finish(e)
}

func (a *apps) compact() {
	a.r.t.Helper()
	a.r.note("compact")
	a.txn.compact()
}

// check compares the visible records and the committed offsets with the model. It polls, because markers are written
// after the EndTxn response.
func (a *apps) check() {
	a.r.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; <-time.After(5 * time.Millisecond) {
		err := a.compare()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			a.r.t.Fatal(err)
		}
	}
}

func (a *apps) compare() error {
	want, got := map[string]int64{}, map[string]int64{}
	for _, x := range a.all {
		want[x.id] = x.committed
		req := kmsg.NewPtrOffsetFetchRequest()
		req.Group, req.Topics = x.id, []kmsg.OffsetFetchRequestTopic{{Topic: input, Partitions: []int32{0}}}
		resp := a.r.do(req, 7).(*kmsg.OffsetFetchResponse)
		if resp.ErrorCode != 0 {
			return fmt.Errorf("offsets of %s: %w", x.id, kerr.ErrorForCode(resp.ErrorCode))
		}
		got[x.id] = resp.Topics[0].Partitions[0].Offset
	}
	if !maps.Equal(got, want) {
		return fmt.Errorf("groups have committed %v, want %v", got, want)
	}
	return a.txn.compare()
}

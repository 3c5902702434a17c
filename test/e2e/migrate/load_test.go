//go:build e2e

package migrate

import (
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/timing"
	"ottla/test/harness/e2e"
)

// The topics of the load.
const (
	allTopics = "mail.*"

	leakTopic     = "mail.leak"     // each batch has a new producer
	ordersTopic   = "mail.orders"   // transactions; the consumers read it
	stateTopic    = "mail.state"    // transactions, compacted
	briefTopic    = "mail.brief"    // the same, and compaction soon removes markers and tombstones
	expiringTopic = "mail.expiring" // transactions, short retention
)

const (
	partitions    = 3
	roundInterval = 100 * time.Millisecond
	keys          = 10
)

var compactSoon = []string{"cleanup.policy=compact", "segment.ms=500", "min.cleanable.dirty.ratio=0.01"}

// transactor is a transactional producer.
type transactor struct {
	*side
	producer     *kgo.Client
	open, commit bool
}

func (s *side) newTransactor(id string, codec kgo.CompressionCodec) *transactor {
	return &transactor{
		side: s,
		producer: s.newClient(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute),
			kgo.ProducerBatchCompression(codec), kgo.UnknownTopicRetries(-1)),
	}
}

// begin starts a transaction, and writes to each partition of the topics. Some records are tombstones.
func (p *transactor) begin(commit bool, topics ...string) {
	p.Must(p.producer.BeginTransaction())
	p.open = true
	p.commit = commit
	header := kgo.RecordHeader{Key: "outcome", Value: []byte(abortedHeader)}
	if commit {
		header.Value = []byte("committed")
	}
	var records []*kgo.Record
	for _, topic := range topics {
		for i := range int32(batchRecords * partitions) {
			r := &kgo.Record{
				Topic:     topic,
				Partition: i % partitions,
				Key:       fmt.Append(nil, rand.N(keys)),
				Headers:   []kgo.RecordHeader{header},
			}
			if topic == ordersTopic || rand.N(10) > 0 {
				r.Value = fmt.Appendf(nil, "w%d w%d w%d", rand.N(keys), rand.N(keys), rand.N(keys))
			}
			records = append(records, r)
		}
	}
	p.Must(p.producer.ProduceSync(p.Ctx, records...).FirstErr())
}

func (p *transactor) end() {
	if p.open {
		p.Must(p.producer.EndTransaction(p.Ctx, kgo.TransactionEndTry(p.commit)))
		p.open = false
	}
}

// load writes to a side until it is stopped.
type load struct {
	*side
	topics   []string // of the transactions
	rounds   atomic.Int64
	stopping atomic.Bool
	done     <-chan struct{}
}

// startLoad starts single-use producers, and two producers whose transactions always overlap. The last stable offset is
// therefore always inside a transaction, and so is the end of a copy.
func (s *side) startLoad(topics ...string) *load {
	l := &load{side: s, topics: topics}
	producers := []*transactor{
		s.newTransactor("first", kgo.NoCompression()), s.newTransactor("second", kgo.SnappyCompression()),
	}
	l.done = spawn(func() {
		for _, p := range producers {
			defer p.producer.Close()
		}
		for round := int64(0); !l.stopping.Load(); round = l.rounds.Add(1) {
			producers[round%2].end()
			producers[round%2].begin(round%3 != 1, topics...)
			for p := range int32(partitions) {
				s.produce(leakTopic, p, s.newBatch(s.newProducerID()))
			}
			timing.Sleep(s.Ctx, roundInterval)
		}
		for _, p := range producers {
			p.end()
		}
	})
	return l
}

// awaitRounds waits for n more transactions.
func (l *load) awaitRounds(n int64) {
	goal := l.rounds.Load() + n
	l.Await("the load", func() error {
		return e2e.Unless(l.rounds.Load() >= goal, "round %d of %d", l.rounds.Load(), goal)
	})
}

// stop returns when the markers of the last transactions are written.
func (l *load) stop() {
	l.stopping.Store(true)
	<-l.done
	l.Must()
	for _, topic := range l.topics {
		l.Await("the markers in "+topic, func() error {
			for p, v := range l.read(topic, uncommitted) {
				if v.stable != v.end {
					return fmt.Errorf("partition %d has an open transaction at %d", p, v.stable)
				}
			}
			return nil
		})
	}
}

//go:build e2e

package migrate

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/timing"
	"ottla/internal/protocol/batch"
	"ottla/test/harness/e2e"
)

const (
	billingGroup     = "billing"
	billingInput     = "orders"
	billingOutput    = "invoices"
	billingInstances = 2 // each reads one partition of the input
)

// billing is an exactly-once application that writes an invoice for each order. Its instances take turns to commit, and
// start the next transaction immediately. So the group always has offsets in an open transaction, and the last stable
// offset of the output is always inside one.
type billing struct {
	*side
	commits  atomic.Int64
	stopping atomic.Bool
	done     <-chan struct{}
}

// startBilling starts the application at its committed offsets. It also places the orders.
func (s *side) startBilling() *billing {
	b := &billing{side: s}
	b.done = spawn(func() {
		var instances [billingInstances]*transactor
		for i := range instances {
			instances[i] = s.newTransactor(fmt.Sprint(billingGroup, "-", i), kgo.NoCompression())
			defer instances[i].producer.Close()
			_, _, err := instances[i].producer.ProducerID(s.Ctx) // This aborts the transaction of a predecessor.
			s.Must(err)
		}
		next := s.billed()
		for turn := int32(0); !b.stopping.Load(); turn = (turn + 1) % billingInstances {
			s.put(billingInput, turn, "", fmt.Sprint("order of ", time.Now().UnixNano()))
			orders := s.read(billingInput, committed)[turn].records[next[turn]:]
			instances[turn].end()
			b.commits.Add(1)
			b.bill(instances[turn], turn, orders)
			next[turn] += int64(len(orders))
			timing.Sleep(s.Ctx, pollInterval)
		}
	})
	b.awaitCommits(2 * billingInstances)
	return b
}

// bill leaves a transaction open that has the invoices for the orders, and the offset after them.
func (b *billing) bill(p *transactor, partition int32, orders []record) {
	b.Must(p.producer.BeginTransaction())
	p.open = true
	p.commit = true
	var invoices []*kgo.Record
	for _, order := range orders {
		invoices = append(invoices, &kgo.Record{Topic: billingOutput, Value: []byte(order.value)})
	}
	b.Must(p.producer.ProduceSync(b.Ctx, invoices...).FirstErr())
	id, epoch, err := p.producer.ProducerID(b.Ctx)
	b.Must(err)
	name := fmt.Sprint(billingGroup, "-", partition)
	add := &kmsg.AddOffsetsToTxnRequest{
		TransactionalID: name,
		Group:           billingGroup,
		ProducerID:      id,
		ProducerEpoch:   epoch,
	}
	commit := &kmsg.TxnOffsetCommitRequest{
		TransactionalID: name,
		Group:           billingGroup,
		ProducerID:      id,
		ProducerEpoch:   epoch,
		Generation:      -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: billingInput,
			Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{
				{Partition: partition, Offset: orders[len(orders)-1].offset + 1, LeaderEpoch: -1}}}},
	}
	added, err := add.RequestWith(b.Ctx, b.client)
	b.Must(err)
	b.Must(kerr.ErrorForCode(added.ErrorCode))
	sent, err := commit.RequestWith(b.Ctx, b.client)
	b.Must(err)
	b.Must(kerr.ErrorForCode(sent.Topics[0].Partitions[0].ErrorCode))
}

func (b *billing) awaitCommits(n int64) {
	goal := b.commits.Load() + n
	b.Await("the application", func() error { return e2e.Unless(b.commits.Load() >= goal, "it does not commit") })
}

// crash ends the application, and leaves its transactions open.
func (b *billing) crash() {
	b.stopping.Store(true)
	<-b.done
	b.Must()
}

// billed returns the last committed offsets of the application, or 0 where it has none.
func (s *side) billed() []int64 {
	next := make([]int64, billingInstances)
	s.Await("the offsets of "+billingGroup, func() error {
		offsets, err := s.admin.FetchOffsets(s.Ctx, billingGroup)
		for p := range next {
			o, _ := offsets.Lookup(billingInput, int32(p))
			next[p] = max(o.At, 0)
		}
		return err
	})
	return next
}

// audit counts the orders below the offsets that have no committed invoice, and those that have several.
func (s *side) audit(offsets []int64) (missing, repeated int) {
	invoices := map[string]int{}
	for _, r := range s.read(billingOutput, committed)[0].data() {
		invoices[r.value]++
	}
	for p, v := range s.read(billingInput, committed) {
		s.Require(offsets[p] <= v.end,
			"%s is at offset %d of a partition that ends at %d", billingGroup, offsets[p], v.end)
		for _, order := range v.records[:offsets[p]] {
			if invoices[order.value] == 0 {
				missing++
			} else if invoices[order.value] > 1 {
				repeated++
			}
		}
	}
	return missing, repeated
}

// put writes one record. An empty value makes it a tombstone.
func (s *side) put(topic string, partition int32, key, value string) {
	r := batch.Record{Timestamp: time.Now().UnixMilli(), Key: []byte(key)}
	if value != "" {
		r.Value = []byte(value)
	}
	h := batch.Header{
		ProducerID:    batch.NoProducerID,
		ProducerEpoch: -1,
		BaseSequence:  batch.NoSequence,
		LeaderEpoch:   -1,
	}
	b, err := batch.Build(nil, h, batch.CodecNone, []batch.Record{r})
	s.Must(err)
	s.produce(topic, partition, b)
}

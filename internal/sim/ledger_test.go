package sim

import (
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
)

// ledger is the model of a cluster with several volumes. It holds only what clients have sent and received, and knows
// nothing of volumes or owners. It is safe for concurrent use.
type ledger struct {
	c *simCluster

	mu                 sync.Mutex
	records            []*ledgerRecord // the value of a record is its index
	compacted, expired int             // how often an audit has found a record removed for these reasons
}

type ledgerTopic struct {
	name       string
	partitions int32
	compacts   bool
	retention  time.Duration // 0: unlimited
	// generation increases before a deletion and after the next creation, so it is even while the topic surely exists.
	generation atomic.Int32
}

type ledgerPlace struct {
	topic *ledgerTopic
	index int32
}

func (p ledgerPlace) String() string { return fmt.Sprintf("%s-%d", p.topic.name, p.index) }

func (p ledgerPlace) route() simRoute { return toLeader(p.topic.name, p.index) }

// txnFate is the state of a transaction as its client knows it.
type txnFate string

const (
	fateOpen      txnFate = "open"
	fateUnknown   txnFate = "being committed"
	fateCommitted txnFate = "committed"
	fateAborted   txnFate = "aborted"
)

type ledgerRecord struct {
	place      ledgerPlace
	generation int32 // of the topic, before the record was first sent
	number     int
	key        string
	producer   int64
	created    time.Time
	fate       *txnFate // nil outside a transaction
	offset     int64    // -1 until it is acknowledged
}

func (r *ledgerRecord) String() string {
	return fmt.Sprintf("record %d (%v, offset %d, producer %d, sent at %s, %s)",
		r.number, r.place, r.offset, r.producer, r.created.UTC().Format("15:04:05.000"), r.state())
}

func (r *ledgerRecord) state() txnFate {
	if r.fate == nil {
		return fateCommitted
	}
	return *r.fate
}

// mayBeDeleted reports whether the record's topic may have been deleted since the record was created.
func (r *ledgerRecord) mayBeDeleted() bool {
	return r.generation%2 == 1 || r.generation != r.place.topic.generation.Load()
}

// report fails the test if err is the first error. Later ones are mostly its consequences.
func (l *ledger) report(what string, err error) {
	if err != nil && !l.c.t.Failed() {
		l.c.note("FAILURE: %s: %v", what, err)
		l.c.t.Errorf("%s: %v", what, err)
	}
}

func (l *ledger) add(p ledgerPlace, producer int64, fate *txnFate) *ledgerRecord {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := len(l.records)
	r := &ledgerRecord{p, p.topic.generation.Load(), n, strconv.Itoa(n % 4), producer, time.Now(), fate, -1}
	l.records = append(l.records, r)
	return r
}

func (l *ledger) acknowledge(r *ledgerRecord, offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if offset < 0 || r.offset >= 0 && r.offset != offset && !r.mayBeDeleted() {
		l.report("produce", fmt.Errorf("%v is acknowledged with offset %d", r, offset))
	}
	r.offset = offset
}

func (l *ledger) decide(fate *txnFate, to txnFate) {
	l.mu.Lock()
	defer l.mu.Unlock()
	*fate = to
}

// consumed is a partition as a consumer with isolation.level=read_committed sees it.
type consumed struct {
	start, stable, end int64
	next               int64 // the offset of the next fetch
	epoch              int32 // of the last batch
	records            []consumedRecord
}

type consumedRecord struct {
	offset int64
	number int
}

func earliestRequest(p ledgerPlace) kmsg.Request {
	return &kmsg.ListOffsetsRequest{Version: 6, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: p.topic.name,
		Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: p.index, CurrentLeaderEpoch: -1, Timestamp: -2}}}}}
}

func (k *ledgerClient) consume(p ledgerPlace) (*consumed, error) {
	for x := new(consumed); ; {
		req := readRequest(p.topic.name, p.index, x.next)
		req.IsolationLevel = 1
		resp, err := k.request(p.route(), req)
		if errors.Is(err, kerr.OffsetOutOfRange) {
			if resp, err = k.request(p.route(), earliestRequest(p)); err != nil {
				return nil, err
			}
			if x.start = resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset; x.start <= x.next {
				return nil, fmt.Errorf("offset %d is out of range, and the log starts at %d", x.next, x.start)
			}
			x.next = x.start
			continue
		}
		if err != nil {
			return nil, err
		}
		fetched := &resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
		x.stable, x.end = fetched.LastStableOffset, fetched.HighWatermark
		if err := x.take(fetched); err != nil || x.next >= x.stable || len(fetched.RecordBatches) == 0 {
			return x, err
		}
	}
}

// take adds the records of a response, except those of aborted transactions.
func (x *consumed) take(p *kmsg.FetchResponseTopicPartition) error {
	ended := map[int64]int64{} // the offset after each producer's last abort marker
	for rest := p.RecordBatches; len(rest) > 0; {
		b, err := batch.Parse(rest)
		if err != nil {
			return err
		}
		h := b.Header()
		if h.LeaderEpoch < x.epoch {
			return fmt.Errorf("the leader epoch goes back from %d to %d at offset %d", x.epoch, h.LeaderEpoch, h.BaseOffset)
		}
		rest, x.next, x.epoch = rest[b.Size():], h.LastOffset()+1, h.LeaderEpoch
		aborted := false
		for _, a := range p.AbortedTransactions {
			aborted = aborted || a.ProducerID == h.ProducerID && a.FirstOffset <= h.BaseOffset && a.FirstOffset >= ended[h.ProducerID]
		}
		if h.Control() {
			if m, found, err := b.Marker(); err != nil {
				return err
			} else if found && !m.Commit {
				ended[h.ProducerID] = x.next
			}
		}
		if h.Control() || aborted {
			continue
		}
		if err := b.Records(func(r batch.Record) error {
			number, err := strconv.Atoi(string(r.Value))
			x.records = append(x.records, consumedRecord{r.Offset, number})
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}

// audit compares all partitions of a topic with the ledger. Unless all clients are at rest, it covers only the records
// below the last stable offset.
func (l *ledger) audit(t *ledgerTopic, atRest bool) {
	k := l.client()
	defer k.close()
	for index := range t.partitions {
		p := ledgerPlace{t, index}
		x, err := k.consume(p)
		if err == nil {
			err = l.compare(p, x, atRest)
		}
		l.report("audit of "+p.String(), err)
	}
}

func (l *ledger) compare(p ledgerPlace, x *consumed, atRest bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if atRest && x.stable != x.end {
		return fmt.Errorf("a transaction hangs at offset %d of %d", x.stable, x.end)
	}
	seen, lastOf, newest := map[int]bool{}, map[int64]int{}, map[string]int64{}
	for _, got := range x.records {
		r := l.records[got.number]
		switch {
		case seen[r.number]:
			return fmt.Errorf("%v is doubled at offset %d", r, got.offset)
		case r.place != p || r.offset >= 0 && r.offset != got.offset && !r.mayBeDeleted():
			return fmt.Errorf("%v has moved to offset %d", r, got.offset)
		case r.number < lastOf[r.producer]:
			return fmt.Errorf("%v is out of order", r)
		case r.state() == fateOpen || r.state() == fateAborted:
			return fmt.Errorf("%v is visible", r)
		}
		seen[r.number], lastOf[r.producer], newest[r.key] = true, r.number, got.offset
	}
	for _, r := range l.records {
		switch {
		case r.place != p || seen[r.number] || r.offset < 0 || r.state() != fateCommitted || r.mayBeDeleted():
		case !atRest && r.offset >= x.stable:
		case p.topic.compacts && newest[r.key] > r.offset:
			l.compacted++
		case p.topic.retention > 0 && r.offset < x.start && time.Since(r.created) >= p.topic.retention:
			l.expired++
		default:
			return fmt.Errorf("%v is lost; the log has the offsets from %d to %d", r, x.start, x.end)
		}
	}
	return nil
}

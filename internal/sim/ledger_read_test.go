package sim

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
)

// consumed is a partition as a consumer with isolation.level=read_committed sees it.
type consumed struct {
	began              time.Time // before the first fetch
	start, stable, end int64
	next               int64 // the offset of the next fetch
	epoch              int32 // of the last batch
	records            []consumedRecord
	letters            []deadLetter
}

type consumedRecord struct {
	offset     int64
	number     int
	key, value string
}

func earliestRequest(p ledgerPlace) kmsg.Request {
	return &kmsg.ListOffsetsRequest{Version: 6, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: p.topic.name,
		Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: p.index, CurrentLeaderEpoch: -1, Timestamp: -2}}}}}
}

// numberOf returns the index in the ledger of a record that a consumer has received.
func numberOf(r batch.Record) (int, error) {
	for _, h := range r.Headers {
		if h.Key == numberHeader {
			return strconv.Atoi(string(h.Value))
		}
	}
	return 0, fmt.Errorf("no client has sent the record %q at offset %d", r.Value, r.Offset)
}

// The isolation levels of a fetch.
const readUncommitted, readCommitted = 0, 1

func (k *ledgerClient) consume(p ledgerPlace) (*consumed, error) {
	return k.consumeAt(p, readCommitted)
}

// consumeAt reads a partition to its end. A former owner may return records without proving its ownership, so the end
// in such a response can be stale. If the ledger has reason for doubt, ListOffsets leads the client to the real owner.
func (k *ledgerClient) consumeAt(p ledgerPlace, isolation int8) (*consumed, error) {
	x, err := k.fetchAll(p, isolation)
	if err != nil || k.c.o.single || k.c != k.l.c || !k.l.mayReach(p, x) {
		return x, err
	}
	if _, err := k.request(p.route(), earliestRequest(p)); err != nil {
		return nil, err
	}
	return k.fetchAll(p, isolation)
}

// mayReach reports whether a record that was sent before a read may be beyond the end that the read has found.
func (l *ledger) mayReach(p ledgerPlace, x *consumed) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(p.topic.records, func(r *ledgerRecord) bool {
		beyond := r.offset >= x.end || (r.offset < 0 && r.state() == fateUnknown)
		return r.place == p && beyond && r.gone.IsZero() && r.created.Before(x.began)
	})
}

func (k *ledgerClient) fetchAll(p ledgerPlace, isolation int8) (*consumed, error) {
	for x := (&consumed{began: k.l.now(), epoch: -1}); ; {
		req := readRequest(p.topic.name, p.index, x.next)
		req.IsolationLevel = isolation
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
		end := x.stable
		if isolation == readUncommitted {
			end = x.end
		}
		if err := x.take(fetched); err != nil || x.next >= end || len(fetched.RecordBatches) == 0 {
			return x, err
		}
	}
}

// take adds the records of a response, except those of aborted transactions.
func (x *consumed) take(p *kmsg.FetchResponseTopicPartition) error {
	ended := map[int64]int64{} // the offset after each producer's last abort marker
	from := x.next             // The log may start within a batch.
	for rest := p.RecordBatches; len(rest) > 0; {
		b, err := batch.Parse(rest)
		if err != nil {
			return err
		}
		h := b.Header()
		// Only the empty batch that stands for a gap at the start of a copy has no epoch.
		if h.LeaderEpoch < 0 && h.RecordCount > 0 {
			return fmt.Errorf("the batch at offset %d has no leader epoch", h.BaseOffset)
		}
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
			if r.Offset < from {
				return nil
			}
			if letter, is := asDeadLetter(r); is {
				x.letters = append(x.letters, letter)
				return nil
			}
			number, err := numberOf(r)
			x.records = append(x.records, consumedRecord{r.Offset, number, string(r.Key), string(r.Value)})
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}

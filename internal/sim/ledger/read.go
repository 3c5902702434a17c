package ledger

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
	"ottla/internal/sim/world"
)

// Consumed is a partition as a consumer with isolation.level=read_committed sees it.
type Consumed struct {
	began              time.Time // before the first fetch
	Start, Stable, End int64
	next               int64 // the offset of the next fetch
	epoch              int32 // of the last batch
	Records            []ConsumedRecord
	letters            []deadLetter
}

// ConsumedRecord is a record as a consumer has received it.
type ConsumedRecord struct {
	Offset     int64
	Number     int
	Timestamp  time.Time
	key, value string
}

func consumedAs(r batch.Record, number int) ConsumedRecord {
	return ConsumedRecord{
		Offset:    r.Offset,
		Number:    number,
		Timestamp: time.UnixMilli(r.Timestamp),
		key:       string(r.Key),
		value:     string(r.Value),
	}
}

// checkContent fails unless the key, the value and the timestamp are those that were sent.
func (got ConsumedRecord) checkContent(r *Record) error {
	if strings.TrimRight(got.key, "\x00") != r.Key || got.value != string(r.value()) {
		return RuleVanishes.Broken("%v has changed to %q=%q", r, got.key, got.value)
	}
	if got.Timestamp.UnixMilli() != r.Timestamp.UnixMilli() {
		return RuleVanishes.Broken("%v has the timestamp %s, want %s", r, ClockTime(got.Timestamp),
			ClockTime(r.Timestamp))
	}
	return nil
}

// EarliestRequest returns a request for the start of a partition.
func EarliestRequest(p Place) kmsg.Request {
	return &kmsg.ListOffsetsRequest{
		Version:   6,
		ReplicaID: -1,
		Topics: []kmsg.ListOffsetsRequestTopic{{Topic: p.Topic.Name,
			Partitions: []kmsg.ListOffsetsRequestTopicPartition{
				{Partition: p.Index, CurrentLeaderEpoch: -1, Timestamp: -2},
			}}},
	}
}

// numberOf returns the index in the ledger of a record that a consumer has received.
func numberOf(r batch.Record) (int, error) {
	for _, h := range r.Headers {
		if h.Key == NumberHeader {
			return strconv.Atoi(string(h.Value))
		}
	}
	return 0, fmt.Errorf("no client has sent the record %q at offset %d", r.Value, r.Offset)
}

// The isolation levels of a fetch.
const (
	ReadUncommitted = 0
	readCommitted   = 1
)

// Consume reads the committed records of a partition.
func (k *Client) Consume(p Place) (*Consumed, error) {
	return k.ConsumeAt(p, readCommitted)
}

// ConsumeAt reads a partition to its end. A former owner may return records without proving its ownership, so the end
// in such a response can be stale. If the ledger has reason for doubt, ListOffsets leads the client to the real owner.
func (k *Client) ConsumeAt(p Place, isolation int8) (*Consumed, error) {
	x, err := k.fetchAll(p, isolation)
	if err != nil {
		return x, err
	}
	isPrimaryCluster := !k.C.O.Single && k.C == k.L.C
	if !isPrimaryCluster || !k.L.mayReach(p, x) {
		return x, nil
	}
	if _, err := k.Request(p.Route(), EarliestRequest(p)); err != nil {
		return nil, err
	}
	return k.fetchAll(p, isolation)
}

// mayReach reports whether a record that was sent before a read may be beyond the end that the read has found.
func (l *Ledger) mayReach(p Place, x *Consumed) bool {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	return slices.ContainsFunc(p.Topic.Records, func(r *Record) bool {
		beyond := r.Offset >= x.End || (r.Offset < 0 && r.State() == FateUnknown)
		return r.Place == p && beyond && r.Gone.IsZero() && r.Created.Before(x.began)
	})
}

// fetchAll reads a partition from offset 0, and skips to the start of the log whenever that has passed its position.
func (k *Client) fetchAll(p Place, isolation int8) (*Consumed, error) {
	x := &Consumed{began: k.L.Now(), epoch: -1}
	for {
		req := world.ReadRequest(p.Topic.Name, p.Index, x.next)
		req.IsolationLevel = isolation
		resp, err := k.Request(p.Route(), req)
		if errors.Is(err, kerr.OffsetOutOfRange) {
			if resp, err = k.Request(p.Route(), EarliestRequest(p)); err != nil {
				return nil, err
			}
			x.Start = resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset
			if x.Start <= x.next {
				return nil, fmt.Errorf("offset %d is out of range, and the log starts at %d", x.next, x.Start)
			}
			x.next = x.Start
			continue
		}
		if err != nil {
			return nil, err
		}
		fetched := &resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
		x.Stable = fetched.LastStableOffset
		x.End = fetched.HighWatermark
		end := x.Stable
		if isolation == ReadUncommitted {
			end = x.End
		}
		if err := x.take(fetched); err != nil || x.next >= end || len(fetched.RecordBatches) == 0 {
			return x, err
		}
	}
}

// take adds the records of a response, except those of aborted transactions.
func (x *Consumed) take(p *kmsg.FetchResponseTopicPartition) error {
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
		rest = rest[b.Size():]
		x.next = h.LastOffset() + 1
		x.epoch = h.LeaderEpoch
		aborted := isAborted(p.AbortedTransactions, h, ended[h.ProducerID])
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
			x.Records = append(x.Records, consumedAs(r, number))
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}

// isAborted reports whether a batch belongs to one of the aborted transactions of a response. Those of its producer
// that start before the offset ended have had their markers already.
func isAborted(all []kmsg.FetchResponseTopicPartitionAbortedTransaction, h batch.Header, ended int64) bool {
	return slices.ContainsFunc(all, func(a kmsg.FetchResponseTopicPartitionAbortedTransaction) bool {
		return a.ProducerID == h.ProducerID && a.FirstOffset <= h.BaseOffset && a.FirstOffset >= ended
	})
}

package query

import (
	"cmp"
	"context"
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Outcome is the state of the transaction that wrote a record.
type Outcome string

// The values of Outcome. A record outside a transaction is Committed.
const (
	Committed      Outcome = ""
	Aborted        Outcome = "aborted"
	Uncommitted    Outcome = "open"
	OutcomeUnknown Outcome = "unknown" // The transaction has no marker within lookAheadBytesMax.
)

// lookAheadBytesMax limits how far to read ahead to find the transaction markers for the records of one response.
const lookAheadBytesMax = 64 << 20

// unmarked caches a range of offsets that is known to contain no transaction marker of a given producer.
type unmarked struct {
	from, to int64
	outcome  Outcome
}

// markerOutcome decodes the transaction outcome from the key of a control record.
func markerOutcome(key []byte) (outcome Outcome, isMarker bool) {
	if len(key) < 4 {
		return "", false
	}
	switch kmsg.ControlRecordKeyType(binary.BigEndian.Uint16(key[2:])) {
	case kmsg.ControlRecordKeyTypeAbort:
		return Aborted, true
	case kmsg.ControlRecordKeyTypeCommit:
		return Committed, true
	}
	return "", false
}

// stableOutcomes returns the outcome of each record of a read_committed response, which lists the aborted transactions.
func stableOutcomes(records []*kgo.Record, p *kmsg.FetchResponseTopicPartition) []Outcome {
	aborted := map[int64][]int64{} // first offsets of the aborted transactions, by producer id
	for _, t := range p.AbortedTransactions {
		aborted[t.ProducerID] = append(aborted[t.ProducerID], t.FirstOffset)
	}
	for _, firsts := range aborted {
		slices.Sort(firsts)
	}
	out := make([]Outcome, len(records))
	for i, record := range records {
		firsts := aborted[record.ProducerID]
		if !record.Attrs.IsTransactional() || len(firsts) == 0 || record.Offset < firsts[0] {
			continue
		}
		if !record.Attrs.IsControl() {
			out[i] = Aborted
		} else if outcome, _ := markerOutcome(record.Key); outcome == Aborted {
			aborted[record.ProducerID] = firsts[1:]
		}
	}
	return out
}

// unstableOutcomes returns the transaction outcome of each record in a read_uncommitted Fetch response. The argument
// next is the offset after the response's last batch. The outcomes are taken from the transaction markers, because
// brokers do not list aborted transactions past the last stable offset.
func (r *reader) unstableOutcomes(
	ctx context.Context, c *cursor, records []*kgo.Record, next int64,
) ([]Outcome, error) {
	out := make([]Outcome, len(records))
	waiting := map[int64][]int{} // indexes of the records whose outcome is not known yet, by producer id
	decide := func(producerID int64, outcome Outcome) {
		for _, i := range waiting[producerID] {
			out[i] = outcome
		}
		delete(waiting, producerID)
	}
	for i, record := range records {
		if record.Attrs.IsControl() {
			if outcome, isMarker := markerOutcome(record.Key); isMarker {
				decide(record.ProducerID, outcome)
			}
		} else if record.Attrs.IsTransactional() && record.Offset < c.end {
			waiting[record.ProducerID] = append(waiting[record.ProducerID], i)
		}
	}
	for producerID := range waiting {
		if u := c.unmarked[producerID]; u.from <= next && next < u.to {
			decide(producerID, u.outcome)
		}
	}
	// The markers that the response lacks are searched for in the batches after it.
	at := next
	for read := 0; len(waiting) > 0 && at < c.highWatermark && read < lookAheadBytesMax; {
		batches, err := r.lookAhead(ctx, c, at)
		if err != nil {
			return nil, err
		}
		after := eachMarker(batches, decide)
		if after <= at {
			break
		}
		at = after
		read += len(batches)
	}
	outcome := Uncommitted
	if at < c.highWatermark { // Only a search up to the end of the log shows that a transaction is open.
		outcome = OutcomeUnknown
	}
	for producerID := range waiting {
		decide(producerID, outcome)
		if !r.live { // Do not cache the result in a live read, which must notice when the transaction completes.
			if c.unmarked == nil {
				c.unmarked = map[int64]unmarked{}
			}
			c.unmarked[producerID] = unmarked{next, at, outcome}
		}
	}
	return out, nil
}

// lookAhead fetches batches of the cursor's partition starting at offset, without moving the cursor.
func (r *reader) lookAhead(ctx context.Context, c *cursor, offset int64) ([]byte, error) {
	for {
		ahead := &cursor{partition: c.partition, next: offset}
		resp, err := r.request(ctx, route{c.leader, readUncommitted}, fetchBytes, ahead)
		if err != nil {
			return nil, err
		}
		var p kmsg.FetchResponseTopicPartition
		if len(resp.Topics) > 0 && len(resp.Topics[0].Partitions) > 0 {
			p = resp.Topics[0].Partitions[0]
		}
		err = kerr.ErrorForCode(cmp.Or(resp.ErrorCode, p.ErrorCode))
		// A client over its quota gets no records. kgo waits for the throttle time before the next request.
		if err != nil || len(p.RecordBatches) > 0 || resp.ThrottleMillis <= 0 {
			return p.RecordBatches, err
		}
	}
}

// eachMarker calls found for each transaction marker, and returns the offset after the last complete batch.
// It decompresses nothing.
func eachMarker(batches []byte, found func(producerID int64, outcome Outcome)) (next int64) {
	const (
		prefixBytes = 12   // The length of a batch excludes its base offset and the length itself.
		controlFlag = 0x20 // in the attributes of a batch
	)
	for {
		var b kmsg.RecordBatch
		if b.ReadFrom(batches) != nil || b.Magic != 2 || b.Length <= 0 || int(b.Length) > len(batches)-prefixBytes {
			return next
		}
		var marker kmsg.Record
		if b.Attributes&controlFlag != 0 && marker.ReadFrom(b.Records) == nil {
			if outcome, isMarker := markerOutcome(marker.Key); isMarker {
				found(b.ProducerID, outcome)
			}
		}
		next = b.FirstOffset + int64(b.LastOffsetDelta) + 1
		batches = batches[prefixBytes+int(b.Length):]
	}
}

package collect

import (
	"context"
	"fmt"
	"hash/maphash"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/evidence"
	"ottla/internal/investigate/history"
	"ottla/internal/protocol/batch"
)

const (
	// stateHistoryNamesMin is the number of transactional ids or groups from which their history is read. They stay for
	// a week by default, so a leak has many even in a pause.
	stateHistoryNamesMin = 200
	// stateReadRecordsMax limits the records that are decoded for one read.
	stateReadRecordsMax = 2_000
	// singleUseMax is the longest time between two records of a name or a producer that is used only once.
	singleUseMax = time.Hour
	// firstEpochMax is the highest epoch that the first member of a consumer or share group can get on joining.
	firstEpochMax = 2
)

// Key types of __consumer_offsets.
const (
	classicGroupKey       = 2
	consumerGroupKey      = 3
	consumerAssignmentKey = 8
	shareAssignmentKey    = 14
)

// crowdedCensuses returns the censuses that have found enough names for a leak, and could read their log.
func (s *step) crowdedCensuses() (crowded []*census) {
	for i := range s.scan.Tallies {
		t := &s.scan.Tallies[i]
		if c := s.censuses[t.Kind]; t.Count >= stateHistoryNamesMin && c.records > 0 {
			crowded = append(crowded, c)
		}
	}
	return crowded
}

// readHistory adds the history of the transactional ids or groups to the scan.
func (c *census) readHistory(ctx context.Context, s *step, maxBytes int64) {
	topic := history.Topic{Kind: c.kind}
	o := history.Options{Life: diagnose.LifeOfNames(s.scan, c.kind), BytesMax: maxBytes}
	for _, sh := range c.shards {
		p, end := *sh.part, sh.rounds[0].end
		if p.End = end.offset; end.at.IsZero() {
			p.End = -1
		} else if end.at.After(o.Now) {
			o.Now = end.at
		}
		topic.Partitions = append(topic.Partitions, &p)
	}
	d := &stateDecoder{census: c}
	histories := s.sample(ctx, []history.Topic{topic}, o, s.o.Timeout/2, d.batches)
	if len(histories) > 0 && d.compacted {
		// Compaction leaves nothing of expired names. Their absence must not look like the time before the leak.
		h := &histories[0]
		h.From, h.Complete = max(h.From, o.Now.Add(-o.Life).UnixMilli()), false
		h.Samples = slices.DeleteFunc(h.Samples, func(x evidence.Sample) bool { return x.To < h.From })
	}
	if s.addHistories(histories...) == 0 {
		s.leftOut(fmt.Sprintf("the old records of %s were not read", c.topic))
	}
}

// A stateDecoder finds new names in __transaction_state or __consumer_offsets.
type stateDecoder struct {
	*census
	compacted bool // some read had a gap in its offsets
}

// A stateRecord is what one record shows of its transactional id or group.
type stateRecord struct {
	history.Batch
	name uint64 // its hash
	// creates is set if the record creates the name, and firstUse if the name has not been used a second time.
	creates, firstUse bool
}

// batches is a batchDecoder. It returns each record as a batch, since a coordinator may put many names into one.
func (d *stateDecoder) batches(dst []history.Batch, w stretch, data []byte) []history.Batch {
	records := d.parse(w, data)
	// Up to the last gap, compaction has kept only the last record of each key, which then stands for the creation.
	lastGap, next := -1, w.from
	for i, r := range records {
		if r.Offset > next {
			lastGap, d.compacted = i, true
		}
		next = r.Next
	}
	counted := map[uint64]bool{}
	for i, r := range records {
		if (r.creates || r.firstUse && i <= lastGap) && !counted[r.name] {
			known := d.shards[w.part.Index].names[r.name]
			r.New, counted[r.name] = known == nil || !known.usedApartFrom(r.Time), true
		}
		dst = append(dst, r.Batch)
	}
	return dst
}

// parse returns the records of the complete batches in a response, from the requested offset on.
func (d *stateDecoder) parse(w stretch, data []byte) (records []stateRecord) {
	for {
		b, err := batch.Parse(data)
		if err != nil {
			return records
		}
		h := b.Header()
		data = data[b.Size():]
		if h.Control() || h.RecordCount == 0 {
			whole := history.Batch{Offset: h.BaseOffset, Next: h.LastOffset() + 1, Time: h.MaxTimestamp}
			records = append(records, stateRecord{Batch: whole})
			continue
		}
		if b, err = unfold(b.Bytes()); err != nil {
			return records
		}
		err = b.Records(func(r batch.Record) error {
			if len(records) >= stateReadRecordsMax {
				return errEnough
			} else if r.Offset >= w.from {
				records = append(records, d.record(r, h.MaxTimestamp))
			}
			return nil
		})
		if err != nil {
			return records
		}
	}
}

func (d *stateDecoder) record(r batch.Record, ms int64) stateRecord {
	out := stateRecord{Batch: history.Batch{Offset: r.Offset, Next: r.Offset + 1, Time: ms}}
	key, value := kbin.Reader{Src: r.Key}, kbin.Reader{Src: r.Value}
	keyType := key.Int16()
	out.name = maphash.String(d.seed, key.UnsafeString())
	if creates, firstUse := d.stage(keyType, &value); key.Ok() && value.Ok() { // A tombstone has no value.
		out.creates, out.firstUse = creates, firstUse
	}
	return out
}

// transactionStage reads the start of a value of __transaction_state. See stateRecord for its results.
func transactionStage(keyType int16, value *kbin.Reader) (creates, firstUse bool) {
	if keyType != 0 {
		return false, false
	}
	version := value.Int16()
	value.Int64() // the producer id
	epoch := value.Int16()
	value.Int32() // the timeout
	empty := kmsg.TransactionState(value.Int8()) == kmsg.TransactionStateEmpty
	// With transaction version 2, which never writes values of version 0, the end of a transaction raises the epoch.
	return epoch == 0 && empty, epoch == 0 || epoch == 1 && version > 0 && !empty
}

// groupStage is like transactionStage, for __consumer_offsets. A committed offset does not show the age of its group,
// so groups that never have a member are not found.
func groupStage(keyType int16, value *kbin.Reader) (creates, firstUse bool) {
	const flexibleVersion = 4
	version := value.Int16()
	switch keyType {
	case classicGroupKey:
		if version >= flexibleVersion { // Skip the protocol type.
			value.UnsafeCompactString()
		} else {
			value.UnsafeString()
		}
		generation := value.Int32() // The first member raises it when it joins, and when it leaves.
		return generation == 1, generation == 2
	case consumerAssignmentKey, shareAssignmentKey:
		epoch, previous := value.Int32(), value.Int32()
		return previous == 0 && epoch > 0 && epoch <= firstEpochMax, false
	case consumerGroupKey, shareGroupKey:
		return false, value.Int32() <= firstEpochMax+1
	}
	return false, false
}

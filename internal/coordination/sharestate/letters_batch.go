package sharestate

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"time"

	"ottla/internal/coordination/share"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/seglog"
)

const (
	// LetterBytesMax limits a batch of dead letters, whatever its topic allows, as Kafka's limit on requests does.
	LetterBytesMax = 100 << 20
	// letterBatchBytes limits a batch with more than one dead letter.
	letterBatchBytes = 512 << 10
	// letterReadTime is the time after which a batch is sent with the records that have been read.
	letterReadTime = time.Second
)

// The reasons why a dead letter lacks the key and the value of its record.
const (
	reasonTooLarge   = "the record exceeds the size limit of the dead-letter topic"
	reasonRemoved    = "the record is no longer in the log"
	reasonUnreadable = "the record's batch is corrupt"
)

// errBatchFull ends the composition of a batch.
var errBatchFull = errors.New("the batch is full")

// draft is a batch of dead letters under construction. Record i belongs to the i-th waiting record.
type draft struct {
	queue    *Queue
	copies   bool
	bytesMax int

	records []batch.Record
	bytes   int // of the records
	bare    []bareLetter
	large   bool // the draft has a slot of poster.large
}

// bareLetter is a dead letter that should have had a copy of its record.
type bareLetter struct {
	offset int64
	reason string
}

// send writes the dead letters of one or more records from the start of letters.
func (d *draft) send(t *Target, letters []share.Letter) error {
	m := d.queue.manager
	err := d.compose(letters)
	if err == nil && len(d.records) == 0 { // The first record is large. It is read again, so the wait holds no memory.
		select {
		case m.poster.large <- struct{}{}:
			defer func() { <-m.poster.large }()
		case <-m.ctx.Done():
			return ErrUnavailable
		}
		d.large = true
		err = d.compose(letters[:1])
	}
	if err != nil {
		return err
	}
	now := time.Now().UnixMilli()
	for i := range d.records {
		d.records[i].Timestamp = now
	}
	h := batch.Header{ProducerID: batch.NoProducerID, ProducerEpoch: -1, BaseSequence: batch.NoSequence}
	data, err := batch.Build(make([]byte, 0, batch.HeaderSize+d.bytes), h, batch.CodecNone, d.records)
	if err != nil {
		return err
	}
	clear(d.records) // Only their number is still needed.
	timeout := letterStepTimeout + time.Duration(len(data)/letterBytesPerSecond)*time.Second
	ctx, cancel := context.WithTimeout(m.ctx, timeout)
	defer cancel()
	if err := m.opts.DeadLetters.Append(ctx, t, data); err != nil {
		return err
	}
	m.opts.Metrics.DeadLetters.Add(float64(len(d.records)))
	m.opts.Metrics.GroupLetters.Add(time.Now(), d.queue.group, len(d.records))
	for _, b := range d.bare {
		m.opts.Logger.Warn("a dead letter has only headers, because its record could not be copied",
			"group", d.queue.group, "topic", d.queue.partition.Topic(), "partition", d.queue.partition.Index(),
			"offset", b.offset, "reason", b.reason)
	}
	return nil
}

// compose adds dead letters until the batch is full. It adds none if the first needs a slot of poster.large.
func (d *draft) compose(letters []share.Letter) (err error) {
	ctx, cancel := context.WithTimeout(d.queue.manager.ctx, letterStepTimeout)
	defer cancel()
	for started := time.Now(); err == nil && len(d.records) < len(letters); {
		rest := letters[len(d.records):]
		switch {
		case !d.copies:
			err = d.add(rest[0], nil, "")
		case len(d.records) > 0 && time.Since(started) >= letterReadTime:
			err = errBatchFull
		default:
			err = d.copyBatch(ctx, rest)
		}
	}
	if errors.Is(err, errBatchFull) || len(d.records) > 0 { // The next attempt starts at a record that has failed.
		return nil
	}
	return err
}

// copyBatch reads the batch of the first waiting record, and adds the dead letters of its records.
func (d *draft) copyBatch(ctx context.Context, letters []share.Letter) error {
	read, err := d.queue.partition.Read(ctx, nil, letters[0].Offset, 1, true)
	switch {
	case errors.Is(err, seglog.ErrOffsetOutOfRange), err == nil && len(read.Data) == 0:
		return d.add(letters[0], nil, reasonRemoved)
	case err != nil:
		return fmt.Errorf("failed to read the record at offset %d: %w", letters[0].Offset, err)
	}
	b, err := batch.Parse(read.Data)
	switch {
	case err != nil:
		return d.add(letters[0], nil, reasonUnreadable)
	case b.Header().BaseOffset > letters[0].Offset:
		return d.add(letters[0], nil, reasonRemoved)
	case b.Header().Control(): // A member can acquire the offset of a marker, whose content is not for applications.
		return d.add(letters[0], nil, "")
	case b.Header().Codec() != batch.CodecNone:
		d.queue.manager.poster.unpacking.Lock()
		defer d.queue.manager.poster.unpacking.Unlock()
	}
	return d.addRecords(b, letters)
}

// addRecords adds the dead letters of the waiting records in a batch. letters must not be empty.
func (d *draft) addRecords(b batch.Batch, letters []share.Letter) error {
	// addMissing adds letters without a copy for the waiting records before an offset.
	addMissing := func(before int64, reason string) (err error) {
		for ; err == nil && len(letters) > 0 && letters[0].Offset < before; letters = letters[1:] {
			err = d.add(letters[0], nil, reason)
		}
		return err
	}
	end := max(b.Header().LastOffset(), letters[0].Offset) + 1
	err := b.Records(func(r batch.Record) error {
		err := addMissing(r.Offset, reasonRemoved)
		if err != nil || len(letters) == 0 || letters[0].Offset != r.Offset {
			return err
		}
		first := letters[0]
		letters = letters[1:]
		return d.add(first, &r, "")
	})
	switch {
	case err == nil:
		return addMissing(end, reasonRemoved)
	case errors.Is(err, errBatchFull):
		return err
	}
	return addMissing(end, reasonUnreadable)
}

// add adds a dead letter with the key and the value of original, or returns errBatchFull. If original is nil, reason
// may specify why. As in Kafka, the original's headers and timestamp are not copied.
func (d *draft) add(l share.Letter, original *batch.Record, reason string) error {
	r := batch.Record{Headers: d.headers(l)}
	if original != nil {
		r.Key = original.Key
		r.Value = original.Value
		if batch.HeaderSize+recordBytes(&r) > d.bytesMax {
			r.Key = nil
			r.Value = nil
			reason = reasonTooLarge
		}
	}
	r.Offset = int64(len(d.records))
	size := recordBytes(&r)
	total := batch.HeaderSize + d.bytes + size
	needsLargeSlot := total > letterBatchBytes && !d.large
	exceedsTopicLimit := total > d.bytesMax && len(d.records) > 0 // A first letter is always tried.
	if needsLargeSlot || exceedsTopicLimit {
		return errBatchFull
	}
	// Without a copy, the key and the value would keep their whole batch in memory.
	r.Key = bytes.Clone(r.Key)
	r.Value = bytes.Clone(r.Value)
	d.records = append(d.records, r)
	d.bytes += size
	if reason != "" {
		d.bare = append(d.bare, bareLetter{l.Offset, reason})
	}
	return nil
}

// headers returns Kafka's headers, with its texts and in its order.
func (d *draft) headers(l share.Letter) []batch.RecordHeader {
	message := "Offset delivery count exceeded the threshold."
	if l.Rejected {
		message = "Offset rejected by client."
	}
	return []batch.RecordHeader{
		{Key: "__dlq.errors.topic", Value: []byte(d.queue.partition.Topic())},
		{Key: "__dlq.errors.partition", Value: strconv.AppendInt(nil, int64(d.queue.partition.Index()), 10)},
		{Key: "__dlq.errors.offset", Value: strconv.AppendInt(nil, l.Offset, 10)},
		{Key: "__dlq.errors.group", Value: []byte(d.queue.group)},
		{Key: "__dlq.errors.delivery.count", Value: strconv.AppendInt(nil, int64(l.Deliveries), 10)},
		{Key: "__dlq.errors.message", Value: []byte(message)},
	}
}

// recordBytes returns the encoded size of a record in a batch that starts at offset 0, and has only one timestamp.
func recordBytes(r *batch.Record) int {
	var scratch [binary.MaxVarintLen64]byte
	number := func(n int) int { return binary.PutVarint(scratch[:], int64(n)) }
	prefixed := func(n int) int { return number(n) + n }
	const attributesAndTimestamp = 2
	size := attributesAndTimestamp + number(int(r.Offset)) + prefixed(len(r.Key)) + prefixed(len(r.Value)) +
		number(len(r.Headers))
	for _, h := range r.Headers {
		size += prefixed(len(h.Key)) + prefixed(len(h.Value))
	}
	return prefixed(size)
}

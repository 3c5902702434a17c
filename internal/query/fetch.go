package query

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/batch"
)

const (
	// fetchBytes is how much one request asks for. A larger batch comes alone.
	fetchBytes = 4 << 20
	// fetchPartitions is how many partitions one request names.
	fetchPartitions = 500
	// unpackedBytesMax is how much is unpacked of one partition's answer, and so how large a batch may be.
	unpackedBytesMax = 64 << 20
	// recordBytes and headerBytes are about the sizes of a kgo.Record and a kgo.RecordHeader.
	recordBytes, headerBytes = 160, 40
	// leaderTries is how often in a row leaders are looked up again, with leaderPause in between.
	leaderTries, leaderPause = 20, 250 * time.Millisecond
	// holdMax is how long a live read waits for the outcome of a transaction before it reports the records as open.
	holdMax = time.Second
)

// cursor is what is left to read of a partition.
type cursor struct {
	partition, leader int32
	next, end         int64
	known             int64 // where the partition ended at its last fetch
	// unstable is set if next has reached the last stable offset, from which read_committed returns nothing.
	unstable bool
	unmarked map[int64]unmarked // by producer id
	// A live read has been waiting at the offset heldAt since heldSince.
	heldAt    int64
	heldSince time.Time
	// The rest is used by a read that wants a number of records of each partition.
	start, top       int64 // the partition's first offset, and its end when the read started
	from             int64 // the first offset that is read
	seen, seenBefore int64 // records in all windows, and in those before the current one
	cut              bool  // it has more records than are read
}

// route identifies the cursors that can share a request.
type route struct {
	leader    int32
	isolation int8
}

// reader reads a topic with plain Fetch requests. A kgo consumer would stop at a batch that cannot be unpacked, and does not tell how far it is where
// offsets have no records.
type reader struct {
	c         *Client
	topic     *Topic
	blind     bool // Outcomes are not determined: every record is reported as Committed.
	live      bool
	bytesEach int32 // of one partition in one request
	cursors   []*cursor
	// record is called for each record, which it must not keep. False: nothing more is wanted.
	record func(*kgo.Record, Outcome) bool
	// problem is told what cannot be read and is skipped.
	problem func(error)
	misses  int   // rounds in a row in which a leader was not found
	passed  int64 // markers, and records that their outcome hides
	stopped bool
}

// round sends one request for every cursor that has not reached its end, and says whether any has moved.
func (r *reader) round(ctx context.Context) (moved bool, err error) {
	r.cursors = slices.DeleteFunc(r.cursors, func(c *cursor) bool { return c.next >= c.end })
	byRoute := map[route][]*cursor{}
	for _, c := range r.cursors {
		to := route{c.leader, readCommitted}
		if r.blind || c.unstable {
			to.isolation = readUncommitted
		}
		byRoute[to] = append(byRoute[to], c)
	}
	var lost error
	for to, cursors := range byRoute {
		for some := range slices.Chunk(cursors, fetchPartitions) {
			did, err := r.fetch(ctx, to, some)
			moved = moved || did
			if known, answered := errors.AsType[*kerr.Error](err); r.stopped || ctx.Err() != nil || answered && !known.Retriable {
				return moved, errors.Join(ctx.Err(), err)
			} else if err != nil {
				lost = err
			}
		}
	}
	if len(r.cursors) > 1 { // a request that is full has served only its first partitions
		r.cursors = append(r.cursors[1:], r.cursors[0])
	}
	if lost == nil {
		r.misses = 0
		return moved, nil
	}
	return true, r.findLeaders(ctx, lost)
}

// findLeaders asks for the leaders again, unless that has not helped for some time.
func (r *reader) findLeaders(ctx context.Context, why error) error {
	if r.misses++; r.misses > leaderTries || !pause(ctx, leaderPause) {
		return why
	}
	t, err := r.c.Topic(ctx, r.topic.Name)
	if err != nil {
		return err
	}
	if t.ID != r.topic.ID {
		return errors.New("the topic was deleted and created again")
	}
	for _, c := range r.cursors {
		if int(c.partition) < len(t.Partitions) {
			c.leader = t.Partitions[c.partition].Leader
		}
	}
	return nil
}

// pause waits, and says whether ctx goes on.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

func (r *reader) request(ctx context.Context, to route, bytesEach int32, cursors ...*cursor) (*kmsg.FetchResponse, error) {
	if to.leader < 0 {
		return nil, kerr.LeaderNotAvailable
	}
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.MaxBytes, req.IsolationLevel, req.SessionEpoch = -1, fetchBytes, to.isolation, -1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: r.topic.Name, TopicID: r.topic.ID}}
	for _, c := range cursors {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = c.partition, c.next, bytesEach
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, p)
	}
	return req.RequestWith(ctx, r.c.raw.Broker(int(to.leader)))
}

func (r *reader) fetch(ctx context.Context, to route, cursors []*cursor) (moved bool, err error) {
	resp, err := r.request(ctx, to, r.bytesEach, cursors...)
	if err != nil {
		return false, err
	}
	moved = resp.ThrottleMillis > 0 // A client over its quota gets no records, which does not mean that there are none.
	asked := make(map[int32]*cursor, len(cursors))
	for _, c := range cursors {
		asked[c.partition] = c
	}
	err = kerr.ErrorForCode(resp.ErrorCode)
	for _, t := range resp.Topics {
		for i := 0; i < len(t.Partitions) && !r.stopped; i++ {
			if c := asked[t.Partitions[i].Partition]; c != nil {
				before := c.next
				err = errors.Join(err, r.take(ctx, c, &t.Partitions[i], to.isolation))
				moved = moved || c.next != before || c.unstable && to.isolation == readCommitted
			}
		}
	}
	return moved, err
}

// holds reports whether a live read still waits for the transaction that is open at an offset.
func (c *cursor) holds(offset int64) bool {
	if c.heldAt != offset || c.heldSince.IsZero() {
		c.heldAt, c.heldSince = offset, time.Now()
	}
	return time.Since(c.heldSince) < holdMax
}

// take hands over the records of one partition's answer.
func (r *reader) take(ctx context.Context, c *cursor, p *kmsg.FetchResponseTopicPartition, isolation int8) (err error) {
	if err := kerr.ErrorForCode(p.ErrorCode); errors.Is(err, kerr.OffsetOutOfRange) {
		return r.skipDeleted(ctx, c)
	} else if err != nil {
		return err
	}
	c.known = p.HighWatermark
	defer func() { c.unstable = c.next >= p.LastStableOffset }()
	o := kgo.ProcessFetchPartitionOpts{
		Offset: c.next, Topic: r.topic.Name, Partition: c.partition, IsolationLevel: kgo.ReadUncommitted(), KeepControlRecords: true,
	}
	read, next := kgo.ProcessFetchPartition(o, p, &unpacker{left: unpackedBytesMax}, nil)
	var outcomes []Outcome
	if r.blind {
		outcomes = make([]Outcome, len(read.Records))
	} else if isolation == readCommitted {
		outcomes = stableOutcomes(read.Records, p)
	} else if outcomes, err = r.unstableOutcomes(ctx, c, read.Records, next); err != nil {
		return err
	}
	// Most transactions complete within moments, so a live read waits at the first open one.
	if i := slices.Index(outcomes, Uncommitted); r.live && i >= 0 && c.holds(read.Records[i].Offset) {
		read.Records, read.Err, next = read.Records[:i], nil, c.heldAt
	}
	for i, record := range read.Records {
		switch {
		case record.Offset >= c.end:
		case record.Attrs.IsControl():
			r.passed++
		case !r.record(record, outcomes[i]):
			c.next, r.stopped = record.Offset+1, true
			return nil
		}
	}
	if read.Err != nil && next == c.next { // after other batches it may only have lacked room: then it is the first of the next request
		next = offsetAfter(p.RecordBatches, c.next)
		r.problem(fmt.Errorf("partition %d, offsets %d to %d cannot be unpacked and are skipped: %w", c.partition, c.next, next-1, read.Err))
	}
	c.next = next
	return nil
}

// skipDeleted goes on at the start of a partition whose records were deleted while they were read.
func (r *reader) skipDeleted(ctx context.Context, c *cursor) error {
	at := TopicPartition{r.topic.Name, c.partition}
	starts, _, err := r.c.offsets(ctx, []TopicPartition{at}, atStart, readUncommitted)
	if err == nil && starts[at] <= c.next {
		err = kerr.OffsetOutOfRange // the log was cut at its end
	}
	c.next = max(c.next, starts[at])
	return err
}

// offsetAfter returns the offset after the batch that holds an offset, or the next one if the batches do not tell.
func offsetAfter(batches []byte, offset int64) int64 {
	const lengthAt, magicAt, lastDeltaAt = 8, 16, 23
	for len(batches) >= lastDeltaAt+4 && batches[magicAt] == 2 {
		if last := int64(binary.BigEndian.Uint64(batches)) + int64(binary.BigEndian.Uint32(batches[lastDeltaAt:])); last >= offset {
			return max(last+1, offset+1)
		}
		batches = batches[min(int64(len(batches)), lengthAt+4+int64(binary.BigEndian.Uint32(batches[lengthAt:]))):]
	}
	return offset + 1
}

// unpacker is a kgo.Decompressor with a limit for all batches together.
type unpacker struct{ left int64 }

func (u *unpacker) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if codec == kgo.CodecNone {
		return src, nil
	}
	out, err := batch.Decompress(int8(codec), nil, src, max(u.left, 1))
	if u.left -= int64(len(out)) + decodedBytes(out); err == nil && u.left < 0 {
		return nil, fmt.Errorf("its records and headers take more than %d MiB", unpackedBytesMax>>20)
	}
	return out, err
}

// decodedBytes is what kgo allocates for some records, beyond their own bytes: an empty header has 2 bytes in a batch, and headerBytes in memory.
func decodedBytes(records []byte) (total int64) {
	for all := (kbin.Reader{Src: records}); len(all.Src) > 0 && all.Ok(); {
		r := kbin.Reader{Src: all.VarintBytes()}
		r.Int8()    // attributes
		r.Varlong() // time
		r.Varint()  // offset
		r.VarintBytes()
		r.VarintBytes()
		total += recordBytes + headerBytes*int64(max(r.Varint(), 0))
	}
	return total
}

package query

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/timing"
)

const (
	// fetchBytes is the size limit of a Fetch response. A larger batch is still returned, but by itself.
	fetchBytes = 4 << 20
	// fetchPartitions is the maximum number of partitions in one Fetch request.
	fetchPartitions = 500
	// leaderTries limits the consecutive leader lookups after failed fetches. leaderPause is the delay before each.
	leaderTries, leaderPause = 20, 250 * time.Millisecond
	// holdMax is how long a live read waits for the outcome of a transaction before it reports the records as open.
	holdMax = time.Second
)

// cursor tracks the range of offsets that remains to be read from a partition.
type cursor struct {
	partition, leader int32
	next, end         int64
	highWatermark     int64              // as of the latest fetch
	lastStable        int64              // as of the latest fetch
	fetched           bool               // highWatermark and lastStable are set
	silences          int                // consecutive responses without a batch, an error or a throttle time
	gap               Gap                // the offsets that skipGaps has skipped last
	unmarked          map[int64]unmarked // offset ranges without a transaction marker, by producer id
	// heldAt is the offset of the open transaction at which a live read is waiting. heldSince is when the wait started.
	heldAt    int64
	heldSince time.Time
	// The remaining fields are used by reads that need a fixed number of records from each partition.
	start, top       int64 // the requested range of offsets, before it is narrowed
	from             int64 // the first offset that is read
	empty            int64 // the offsets at the end of the current range that are expected to have no batch
	seen, seenBefore int64 // number of records found: in total, and before the current offset range
	partial          bool  // the partition has records outside the range that is read
	excluded         int64 // in a backward read, the offset after the last match that did not fit on the page
	// rank is that of the latest record, and lowestRank the lowest so far. When a backward read moves to an earlier
	// range, rankMax keeps its ranks from exceeding those of the later ranges.
	rank, lowestRank, rankMax int64
}

// route identifies the cursors that can share a request.
type route struct {
	leader    int32
	isolation int8
}

// reader reads a topic with plain Fetch requests. A kgo consumer is unsuitable because it stops at a batch that it
// cannot decode, and reports no progress across offsets without records.
type reader struct {
	client         *Client
	topic          *Topic
	ignoreOutcomes bool // report every record as Committed, without checking its transaction
	live           bool
	bytesEach      int32 // fetch size limit per partition
	cursors        []*cursor
	// record is called for each record, and must not retain it. It returns false to stop the read.
	record func(*kgo.Record, Outcome) bool
	// problem is called when unreadable data is skipped.
	problem func(error)
	misses  int   // consecutive fetch attempts in which a partition leader was unavailable
	skipped int64 // number of transaction markers and uncommitted records that were skipped
	spent   int64 // bytes that count towards Limits.ReadBytes
	stopped bool
}

// round fetches once for every unfinished cursor, and reports whether the read made progress.
func (r *reader) round(ctx context.Context) (moved bool, err error) {
	r.cursors = slices.DeleteFunc(r.cursors, func(c *cursor) bool { return c.next >= c.end })
	byRoute := map[route][]*cursor{}
	for _, c := range r.cursors {
		to := route{c.leader, readCommitted}
		if r.ignoreOutcomes || c.unstable() {
			to.isolation = readUncommitted
		}
		byRoute[to] = append(byRoute[to], c)
	}
	var lost error
	for to, cursors := range byRoute {
		for some := range slices.Chunk(cursors, fetchPartitions) {
			did, err := r.fetch(ctx, to, some)
			moved = moved || did
			known, hasCode := errors.AsType[*kerr.Error](err)
			permanent := (hasCode && !known.Retriable) || errors.Is(err, kerr.CorruptMessage)
			if r.stopped || ctx.Err() != nil || permanent {
				return moved, errors.Join(ctx.Err(), err)
			}
			if err != nil {
				lost = err
			}
		}
	}
	if len(r.cursors) > 1 { // Rotate the order, or the first partitions could fill every response and starve the rest.
		r.cursors = append(r.cursors[1:], r.cursors[0])
	}
	if lost == nil {
		r.misses = 0
		return moved, nil
	}
	return true, r.findLeaders(ctx, lost)
}

// findLeaders refreshes the partition leaders after a failed fetch. After leaderTries consecutive failures, it returns
// the fetch error instead.
func (r *reader) findLeaders(ctx context.Context, why error) error {
	r.misses++
	if r.misses > leaderTries || !timing.Sleep(ctx, leaderPause) {
		return why
	}
	t, err := r.client.Topic(ctx, r.topic.Name)
	if errors.Is(err, io.EOF) { // An idle connection may have been closed for the same reason. A new one reports it.
		return nil
	} else if err != nil {
		return err
	}
	if t.ID != r.topic.ID {
		return errors.New("the topic was deleted and recreated")
	}
	for _, c := range r.cursors {
		if int(c.partition) < len(t.Partitions) {
			c.leader = t.Partitions[c.partition].Leader
		}
	}
	return nil
}

func (r *reader) request(
	ctx context.Context, to route, bytesEach int32, cursors ...*cursor,
) (*kmsg.FetchResponse, error) {
	if to.leader < 0 {
		return nil, kerr.LeaderNotAvailable
	}
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID = -1
	req.MaxBytes = fetchBytes
	req.IsolationLevel = to.isolation
	req.SessionEpoch = -1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: r.topic.Name, TopicID: r.topic.ID}}
	for _, c := range cursors {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition = c.partition
		p.FetchOffset = c.next
		p.PartitionMaxBytes = bytesEach
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, p)
	}
	return req.RequestWith(ctx, r.client.raw.Broker(int(to.leader)))
}

func (r *reader) fetch(ctx context.Context, to route, cursors []*cursor) (moved bool, err error) {
	resp, err := r.request(ctx, to, r.bytesEach, cursors...)
	if err != nil {
		return false, err
	}
	moved = resp.ThrottleMillis > 0 // A throttled client gets an empty response even if records exist.
	asked := make(map[int32]*cursor, len(cursors))
	for _, c := range cursors {
		asked[c.partition] = c
	}
	err = kerr.ErrorForCode(resp.ErrorCode)
	for _, t := range resp.Topics {
		for i := 0; i < len(t.Partitions) && !r.stopped; i++ {
			if c := asked[t.Partitions[i].Partition]; c != nil {
				before := c.next
				err = errors.Join(err, r.deliver(ctx, c, &t.Partitions[i], to.isolation))
				moved = moved || c.next != before || (c.unstable() && to.isolation == readCommitted)
			}
		}
	}
	silent := err == nil && !moved && hasNoBatches(resp)
	// Kafka may also return nothing while it waits for remote storage, so only Ottla's silence proves a gap.
	if silent && !r.live && r.client.KnowsSources(ctx) {
		return skipGaps(cursors, to.isolation), nil
	}
	for _, c := range cursors {
		c.silences = 0
	}
	return moved, err
}

// unstable reports whether the cursor has reached the last stable offset, from which read_committed returns nothing.
func (c *cursor) unstable() bool { return c.fetched && c.next >= c.lastStable }

// held reports whether a live read is waiting at an open transaction.
func (c *cursor) held() bool { return c.next == c.heldAt && !c.heldSince.IsZero() }

// hold starts or continues the wait of a live read for the open transaction at offset. It reports whether the read
// should keep waiting.
func (c *cursor) hold(offset int64) bool {
	if c.heldAt != offset || c.heldSince.IsZero() {
		c.heldAt = offset
		c.heldSince = time.Now()
	}
	return time.Since(c.heldSince) < holdMax
}

// deliver passes the records of one partition's response to r.record, and advances the cursor.
func (r *reader) deliver(
	ctx context.Context, c *cursor, p *kmsg.FetchResponseTopicPartition, isolation int8,
) (err error) {
	if err := kerr.ErrorForCode(p.ErrorCode); errors.Is(err, kerr.OffsetOutOfRange) {
		return r.skipDeleted(ctx, c)
	} else if errors.Is(err, kerr.CorruptMessage) {
		return fmt.Errorf("partition %d: the batch at offset %d is corrupt: %w", c.partition, c.next, err)
	} else if errors.Is(err, kerr.KafkaStorageError) {
		return fmt.Errorf("partition %d: the batch at offset %d is corrupt, or the broker's storage fails; see the broker's log: %w", c.partition, c.next, err)
	} else if err != nil {
		return err
	}
	c.highWatermark = p.HighWatermark
	c.lastStable = p.LastStableOffset
	c.fetched = true
	o := kgo.ProcessFetchPartitionOpts{
		Offset:             c.next,
		Topic:              r.topic.Name,
		Partition:          c.partition,
		IsolationLevel:     kgo.ReadUncommitted(),
		KeepControlRecords: true,
	}
	r.spent += int64(len(p.RecordBatches))
	limit := r.client.limits.ReadBytes
	allowed := int64(decompressedBytesMax)
	if limit > 0 {
		allowed = min(allowed, limit-r.spent)
	}
	usual := &decompressor{left: allowed}
	read, next := kgo.ProcessFetchPartition(o, p, usual, nil)
	r.spent += allowed - usual.left
	if limit > 0 && (usual.exceeded || r.spent > limit) {
		r.stopped = true
		return ErrReadLimit
	}
	if usual.exceeded && next == c.next {
		select {
		case hugeBatch <- struct{}{}:
			defer func() { <-hugeBatch }()
		case <-ctx.Done():
			return ctx.Err()
		}
		read, next = kgo.ProcessFetchPartition(o, p, &hugeDecompressor{limit: r.client.limits.BatchBytes}, nil)
	}
	var outcomes []Outcome
	if r.ignoreOutcomes {
		outcomes = make([]Outcome, len(read.Records))
	} else if isolation == readCommitted {
		outcomes = stableOutcomes(read.Records, p)
	} else if outcomes, err = r.unstableOutcomes(ctx, c, read.Records, next); err != nil {
		return err
	}
	// Most transactions complete within moments, so a live read waits at the first open one.
	if i := slices.Index(outcomes, Uncommitted); r.live && i >= 0 {
		if waits := c.hold(read.Records[i].Offset); waits {
			read.Records = read.Records[:i]
			read.Err = nil
			next = c.heldAt
		}
	}
	for i, record := range read.Records {
		if record.Offset >= c.end { // A response may reach beyond the requested range.
			continue
		}
		if record.Attrs.IsControl() {
			r.skipped++
			continue
		}
		if wantsMore := r.record(record, outcomes[i]); !wantsMore {
			c.next = record.Offset + 1
			r.stopped = true
			return nil
		}
	}
	// Skip a batch that cannot be decoded only if it is the first of the partition's response. A later batch may have
	// failed merely because the earlier ones used up the decompression limit. It will come first in the next response.
	if read.Err != nil && next == c.next {
		next = offsetAfter(p.RecordBatches, c.next)
		r.problem(fmt.Errorf("partition %d, offsets %d to %d cannot be decoded and were skipped: %w",
			c.partition, c.next, next-1, cmp.Or(DecodeCause(read.Err), read.Err)))
	}
	c.next = next
	return nil
}

// DecodeCause returns why a fetch has found a corrupt batch or one that cannot be decoded, or nil for any other error.
// It omits the position, and franz-go's advice for programmers.
func DecodeCause(err error) error {
	switch {
	case errors.Is(err, kerr.CorruptMessage):
		return err
	case err != nil && strings.Contains(err.Error(), "use SetOffsets to"): // The type of this error is not exported.
		return errors.Unwrap(err)
	}
	return nil
}

// skipDeleted moves the cursor to the partition's new start offset after records were deleted during the read.
func (r *reader) skipDeleted(ctx context.Context, c *cursor) error {
	at := TopicPartition{r.topic.Name, c.partition}
	starts, _, err := r.client.offsets(ctx, []TopicPartition{at}, atStart, readUncommitted)
	if err == nil && starts[at] <= c.next {
		err = kerr.OffsetOutOfRange // the end of the log was truncated
	}
	c.next = max(c.next, starts[at])
	return err
}

// offsetAfter returns the offset after the batch that contains offset, or offset+1 if there is no such batch.
func offsetAfter(batches []byte, offset int64) int64 {
	// The positions of fields in the header of a batch, in bytes. The length and the last offset delta take 4 each.
	const (
		lengthAt    = 8
		magicAt     = 16
		lastDeltaAt = 23
	)
	for len(batches) >= lastDeltaAt+4 && batches[magicAt] == 2 {
		last := int64(binary.BigEndian.Uint64(batches)) + int64(binary.BigEndian.Uint32(batches[lastDeltaAt:]))
		if last >= offset {
			return max(last+1, offset+1)
		}
		size := lengthAt + 4 + int64(binary.BigEndian.Uint32(batches[lengthAt:]))
		batches = batches[min(size, int64(len(batches))):]
	}
	return offset + 1
}

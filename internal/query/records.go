package query

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// From is where a read begins.
type From string

// The places.
const (
	FromNewest From = "newest"
	FromStart  From = "start"
	FromOffset From = "offset"
	FromTime   From = "time"
	FromLive   From = "live"
)

const (
	// AllPartitions is Read.Partition for the whole topic.
	AllPartitions = -1
	// KeptBytes is how much is kept of a key, of a value, and of all headers, while records are sorted.
	KeptBytes = 32 << 10
	// sortedMax is how many records of all partitions are read to find the first or the newest of a topic.
	sortedMax = 20_000
	// livePause is the time between two looks at a topic in which nothing has come, and stallMax how long records that are there may fail to come.
	livePause, stallMax = 300 * time.Millisecond, 10 * time.Second
)

// Read says which records of a topic are wanted.
type Read struct {
	Topic       string
	Partition   int32
	From        From
	Offset      int64
	Time        time.Time
	Uncommitted bool // also those of transactions that are open or were aborted
	// Search is looked for in the bytes of the parts that are set; empty: all records are wanted.
	Search                    []byte
	InKey, InValue, InHeaders bool
	Limit                     int   // of the records that are found; live it is what one partition may lag behind
	ScanMax                   int64 // of the records that a search looks at; none if it is live
}

// Record is a record, or the beginning of a large one.
type Record struct {
	kgo.Record
	KeyBytes, ValueBytes int
	Clipped              bool // something is missing: Client.Record returns all
	HeadersClipped       bool
}

// Progress is how far a read is.
type Progress struct {
	Done, Total    int64 // offsets; Total is 0 if the read is live
	Scanned, Found int64 // records
	Skipped        int64 // offsets that came too fast for a live read
	Partial        bool  // a limit has left records out that might have been found
}

// Sink takes what a read finds. An error of a function ends the read; only Record is required.
type Sink struct {
	Record   func(*Record) error // must not keep the record
	Progress func(Progress) error
	Problem  func(error)
}

func (q *Read) matches(r *kgo.Record) bool {
	return len(q.Search) == 0 || q.InValue && bytes.Contains(r.Value, q.Search) || q.InKey && bytes.Contains(r.Key, q.Search) ||
		q.InHeaders && slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool {
			return bytes.Contains(h.Value, q.Search) || bytes.Contains([]byte(h.Key), q.Search)
		})
}

// Sorts says that records come at the end and in the order of their times, not as they are found.
func (q *Read) Sorts() bool { return q.From == FromNewest || q.From != FromLive && len(q.Search) == 0 }

// reading is one Read under way.
type reading struct {
	Read
	reader
	sink Sink
	at   Progress
	kept []*Record // if it sorts: the best so far, in their order
	err  error     // of the sink
	// each is how many records of a partition are enough, if there is no search. all has the cursors by partition, also those that have ended.
	each int
	all  map[int32]*cursor
}

// Read finds records. A live read goes on until ctx ends.
func (c *Client) Read(ctx context.Context, q Read, sink Sink) (Progress, error) {
	r := &reading{Read: q, sink: sink}
	r.reader = reader{c: c, isolation: readCommitted, bytesEach: 1 << 20, record: r.see, problem: sink.Problem}
	if q.Uncommitted {
		r.isolation = readUncommitted
	}
	if sink.Problem == nil {
		r.problem = func(error) {}
	}
	err := r.plan(ctx)
	if err == nil {
		err = r.run(ctx)
	}
	for err == nil && r.widen() {
		err = r.run(ctx)
	}
	r.at.Partial = r.at.Partial || r.stopped && r.at.Done < r.at.Total || r.lacks()
	for _, record := range r.kept { // also what was found before a failure
		if r.err == nil {
			r.err = sink.Record(record)
		}
	}
	return r.at, cmp.Or(r.err, err)
}

// plan makes a cursor for each partition.
func (r *reading) plan(ctx context.Context) (err error) {
	if r.topic, err = r.c.Topic(ctx, r.Topic); err != nil {
		return err
	}
	partitions := slices.DeleteFunc(partitionsOf(r.topic), func(p TopicPartition) bool { return r.Partition != AllPartitions && p.Partition != r.Partition })
	if len(partitions) == 0 {
		return fmt.Errorf("the topic has no partition %d: %w", r.Partition, kerr.UnknownTopicOrPartition)
	}
	from := atStart
	if r.From == FromTime {
		from = max(r.Time.UnixMilli(), 0)
	}
	starts, errs, err := r.c.offsets(ctx, partitions, from, readUncommitted)
	if err != nil {
		return err
	}
	ends, more, err := r.c.offsets(ctx, partitions, atEnd, r.isolation)
	for _, err := range slices.Concat(errs, more) {
		r.problem(err)
	}
	for _, p := range partitions {
		c := &cursor{partition: p.Partition, leader: r.topic.Partitions[p.Partition].Leader, next: known(starts, p), end: known(ends, p)}
		switch {
		case c.next < 0 || c.end < 0:
			continue
		case r.From == FromLive:
			c.next, c.end = c.end, math.MaxInt64
		case r.From == FromOffset:
			c.next = max(c.next, r.Offset)
		}
		if c.next < c.end {
			r.cursors = append(r.cursors, c)
		}
	}
	r.narrow()
	return err
}

// narrow leaves of each partition what can be among the records that are wanted, as far as the limits allow.
func (r *reading) narrow() {
	if r.From == FromLive || len(r.cursors) == 0 {
		return
	}
	window := r.share(r.ScanMax)
	if len(r.Search) == 0 {
		r.each, r.all, r.bytesEach = min(r.Limit, max(sortedMax/len(r.cursors), 1)), map[int32]*cursor{}, 256<<10
		window = 2 * int64(r.each) // the marker of a transaction has an offset too
	}
	for _, c := range r.cursors {
		if c.start = c.next; r.From == FromNewest && window < c.end-c.next {
			c.next, c.cut = c.end-window, true
		}
		if c.from = c.next; r.all != nil {
			r.all[c.partition] = c
		} else if c.cut {
			r.at.Partial = true
		}
		r.at.Total += c.end - c.next
	}
}

// widen goes further back in partitions whose last offsets had too few records, as after compaction or aborted transactions. It says whether there are any.
func (r *reading) widen() bool {
	r.cursors = nil
	for _, c := range r.all {
		if r.From == FromNewest && c.cut && c.seen < r.each && r.at.Scanned < r.ScanMax {
			c.from, c.end = c.from-min(c.from-c.start, 4*(c.end-c.from)), c.from
			c.next, c.cut = c.from, c.from > c.start
			r.cursors = append(r.cursors, c)
		}
	}
	return len(r.cursors) > 0
}

// lacks says whether the records that were not read of a partition might have been among those that are kept.
func (r *reading) lacks() bool {
	kept := map[int32]int{}
	for _, record := range r.kept {
		kept[record.Partition]++
	}
	for _, c := range r.all {
		if c.cut && c.seen < r.Limit && kept[c.partition] == c.seen {
			return true
		}
	}
	return false
}

// share returns how many offsets of each partition can be read if all together may be total: what small partitions do not need goes to the others.
func (r *reading) share(total int64) int64 {
	slices.SortFunc(r.cursors, func(a, b *cursor) int { return cmp.Compare(a.end-a.next, b.end-b.next) })
	for i, c := range r.cursors {
		if each := total / int64(len(r.cursors)-i); each < c.end-c.next {
			return max(each, 1)
		}
		total -= c.end - c.next
	}
	return math.MaxInt64
}

func (r *reading) run(ctx context.Context) error {
	for last := time.Now(); ; {
		moved, err := r.round(ctx)
		if err = cmp.Or(r.err, err, r.report()); err != nil || r.stopped || len(r.cursors) == 0 {
			return err
		}
		switch {
		case moved:
			last = time.Now()
		case r.From != FromLive && time.Since(last) > stallMax:
			return errors.New("the broker sends no more records, although the partition has not reached its end")
		case !pause(ctx, livePause):
			return ctx.Err()
		}
	}
}

// report tells the progress, and has a live read without a search skip what nobody could look at.
func (r *reading) report() error {
	left := int64(0)
	for _, c := range r.cursors {
		if behind := c.known - c.next - int64(r.Limit); r.From == FromLive && len(r.Search) == 0 && behind > 0 {
			c.next, r.at.Skipped = c.next+behind, r.at.Skipped+behind
		} else if r.From != FromLive {
			left += max(c.end-c.next, 0)
		}
	}
	if r.at.Done = r.at.Total - left; r.sink.Progress == nil {
		return nil
	}
	return r.sink.Progress(r.at)
}

// see looks at one record, and says whether more are wanted.
func (r *reading) see(record *kgo.Record) bool {
	r.at.Scanned++
	if r.matches(record) {
		if r.at.Found++; r.Sorts() {
			r.keep(record)
		} else {
			r.err = r.sink.Record(&Record{Record: *record, KeyBytes: len(record.Key), ValueBytes: len(record.Value)})
		}
	}
	if c := r.all[record.Partition]; c != nil {
		if c.seen++; c.seen == r.each && r.From != FromNewest {
			c.end, c.cut = record.Offset+1, record.Offset+1 < c.end
		}
	} else if r.From != FromLive && r.From != FromNewest && (r.at.Found >= int64(r.Limit) || r.at.Scanned >= r.ScanMax) {
		return false
	}
	return r.err == nil
}

// keep puts a record among the best Limit.
func (r *reading) keep(record *kgo.Record) {
	at, _ := slices.BinarySearchFunc(r.kept, record, func(a *Record, b *kgo.Record) int {
		order := cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
		if r.Partition == AllPartitions && len(r.topic.Partitions) > 1 { // within one partition the offsets are the order, whatever times producers gave
			order = cmp.Or(a.Timestamp.Compare(b.Timestamp), order)
		}
		if r.From == FromNewest {
			return -order
		}
		return order
	})
	if at < r.Limit {
		r.kept = slices.Insert(r.kept[:min(len(r.kept), r.Limit-1)], at, clip(record))
	}
}

// clip copies the beginning of a record: the record itself refers to the whole answer.
func clip(r *kgo.Record) *Record {
	out := &Record{KeyBytes: len(r.Key), ValueBytes: len(r.Value), Clipped: len(r.Key) > KeptBytes || len(r.Value) > KeptBytes}
	out.Record = kgo.Record{
		Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp, ProducerID: r.ProducerID, Attrs: r.Attrs,
		Key: bytes.Clone(r.Key[:min(len(r.Key), KeptBytes)]), Value: bytes.Clone(r.Value[:min(len(r.Value), KeptBytes)]),
	}
	left := KeptBytes
	for _, h := range r.Headers {
		if left -= headerBytes + len(h.Key) + len(h.Value); left < 0 {
			out.Clipped, out.HeadersClipped = true, true
			break
		}
		out.Headers = append(out.Headers, kgo.RecordHeader{Key: string([]byte(h.Key)), Value: bytes.Clone(h.Value)})
	}
	return out
}

// ErrNoRecord says that an offset has no record.
var ErrNoRecord = errors.New("there is no record at this offset")

// Record returns one whole record.
func (c *Client) Record(ctx context.Context, at TopicPartition, offset int64) (found *Record, err error) {
	t, err := c.Topic(ctx, at.Topic)
	if err != nil {
		return nil, err
	}
	if at.Partition < 0 || int(at.Partition) >= len(t.Partitions) || offset < 0 || offset == math.MaxInt64 {
		return nil, ErrNoRecord
	}
	problem := ErrNoRecord
	r := reader{
		c: c, topic: t, bytesEach: 1, cursors: []*cursor{{partition: at.Partition, leader: t.Partitions[at.Partition].Leader, next: offset, end: offset + 1}},
		problem: func(err error) { problem = err },
		record: func(record *kgo.Record) bool {
			found = &Record{Record: *record, KeyBytes: len(record.Key), ValueBytes: len(record.Value)}
			return false
		},
	}
	for moved := true; moved && err == nil && found == nil; {
		moved, err = r.round(ctx)
	}
	if found != nil {
		return found, nil
	} else if err == nil || errors.Is(err, kerr.OffsetOutOfRange) {
		err = problem
	}
	return nil, err
}

// sendBytesMax is the largest record that can be sent. The topic's own limit is the broker's to apply.
const sendBytesMax = 64 << 20

// Send appends a record, to the partition of its key if it names AllPartitions, and returns it with its place. It makes no producer id: one for each
// record would be the leak that Ottla is about. So that nothing is written twice, it is not sent again after a failure.
func (c *Client) Send(ctx context.Context, r *kgo.Record) (*kgo.Record, error) {
	if t, err := c.Topic(ctx, r.Topic); err != nil {
		return nil, err
	} else if int(r.Partition) >= len(t.Partitions) {
		return nil, kerr.UnknownTopicOrPartition
	}
	opts := []kgo.Opt{
		kgo.DisableIdempotentWrite(), kgo.RecordRetries(0), kgo.ProducerLinger(0), kgo.ProducerBatchMaxBytes(sendBytesMax), kgo.ProducerBatchCompression(kgo.NoCompression()),
	}
	if r.Partition != AllPartitions {
		opts = append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	}
	producer, err := kgo.NewClient(slices.Concat(c.opts, opts)...)
	if err != nil {
		return nil, err
	}
	defer producer.Close()
	return producer.ProduceSync(ctx, r).First()
}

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
	// AllMatches makes a search ignore Limit, and report each match as it is found, in offset order for each partition.
	AllMatches bool
	// InLogOrder reports the records of each partition by ascending offset, so that they can be produced again.
	InLogOrder bool
}

// Record is a record, or the beginning of a large one.
type Record struct {
	kgo.Record
	KeyBytes, ValueBytes int
	Clipped              bool // something is missing: Client.Record returns all
	HeadersClipped       bool
	Outcome              Outcome
}

// Progress is how far a read is.
type Progress struct {
	Done, Total    int64 // offsets; Total is 0 if the read is live
	Scanned, Found int64 // records
	Skipped        int64 // offsets that came too fast for a live read
	Pending        int64 // matches that are omitted because their transaction is open, or its outcome unknown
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
func (q *Read) Sorts() bool {
	return !q.AllMatches && (q.From == FromNewest || q.From != FromLive && len(q.Search) == 0)
}

// shows reports whether records with an outcome are wanted. A live read passes each offset only once, so it must not
// omit records that may yet be committed.
func (q *Read) shows(outcome Outcome) bool {
	return outcome == Committed || q.Uncommitted || q.From == FromLive && outcome != Aborted
}

// reading is one Read under way.
type reading struct {
	Read
	reader
	sink Sink
	at   Progress
	kept []*Record // if it sorts: the best so far, in their order
	err  error     // of the sink
	// each is how many records of a partition are enough. all has the cursors by partition, also those that have ended.
	// Neither is set for a live read, or for a search that does not start at the newest records.
	each int64
	all  map[int32]*cursor
	// counting is set while records are only counted.
	counting bool
}

// Read finds records. An open transaction does not hide the records after it. A live read goes on until ctx ends.
func (c *Client) Read(ctx context.Context, q Read, sink Sink) (Progress, error) {
	r := &reading{Read: q, sink: sink}
	r.reader = reader{c: c, live: q.From == FromLive, bytesEach: 1 << 20, record: r.see, problem: sink.Problem}
	if sink.Problem == nil {
		r.problem = func(error) {}
	}
	err := r.open(ctx, func(partition int32) bool { return q.Partition == AllPartitions || partition == q.Partition })
	if err == nil {
		err = r.readAll(ctx)
	}
	r.at.Partial = r.stopped && r.at.Done < r.at.Total || r.lacks()
	if q.InLogOrder {
		slices.SortFunc(r.kept, func(a, b *Record) int { return comparePlaces(&a.Record, &b.Record) })
	}
	for _, record := range r.kept { // also what was found before a failure
		if r.err == nil {
			r.err = sink.Record(record)
		}
	}
	return r.at, cmp.Or(r.err, err)
}

func (r *reading) readAll(ctx context.Context) error {
	if r.narrow(); !r.AllMatches || r.From != FromNewest {
		return r.sweep(ctx)
	}
	if err := r.rewind(ctx); err != nil {
		return err
	}
	return r.run(ctx)
}

// open creates a cursor for each wanted partition that has something to read.
func (r *reading) open(ctx context.Context, wanted func(partition int32) bool) (err error) {
	if r.topic, err = r.c.Topic(ctx, r.Topic); err != nil {
		return err
	}
	partitions := slices.DeleteFunc(partitionsOf(r.topic), func(p TopicPartition) bool { return !wanted(p.Partition) })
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
	ends, more, err := r.c.offsets(ctx, partitions, atEnd, readUncommitted)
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
	return err
}

// narrow leaves of each partition what can be among the records that are wanted, as far as the limits allow.
func (r *reading) narrow() {
	if r.From == FromLive || len(r.cursors) == 0 {
		return
	}
	if len(r.Search) == 0 {
		each := int64(min(r.Limit, max(sortedMax/len(r.cursors), 1)))
		r.track(each, 2*each) // the marker of a transaction has an offset too
		r.bytesEach = 256 << 10
	} else if r.From == FromNewest {
		each := r.share(r.ScanMax)
		r.track(each, each)
	}
	for _, c := range r.cursors {
		r.at.Total += c.end - c.next
	}
}

// lacks says whether the records that were not read of a partition might have been among those that are kept.
func (r *reading) lacks() bool {
	kept := map[int32]int64{}
	for _, record := range r.kept {
		kept[record.Partition]++
	}
	for _, c := range r.all {
		if c.cut && (len(r.Search) > 0 || c.seen < int64(r.Limit) && kept[c.partition] == c.seen) {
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
func (r *reading) see(record *kgo.Record, outcome Outcome) bool {
	if !r.shows(outcome) {
		if r.passed++; outcome != Aborted && !r.counting && r.matches(record) {
			r.at.Pending++
		}
		return true
	}
	if !r.counting {
		r.examine(record, outcome)
	}
	if c := r.all[record.Partition]; c != nil {
		if c.seen++; c.seen == r.each && r.From != FromNewest {
			c.end, c.cut = record.Offset+1, record.Offset+1 < c.end
		}
	} else if r.From != FromLive && (!r.AllMatches && r.at.Found >= int64(r.Limit) || r.at.Scanned >= r.ScanMax) {
		return false
	}
	return r.err == nil
}

// examine reports or keeps a record if it matches.
func (r *reading) examine(record *kgo.Record, outcome Outcome) {
	if r.at.Scanned++; !r.matches(record) {
		return
	}
	if r.at.Found++; r.Sorts() {
		r.keep(record, outcome)
	} else {
		r.err = r.sink.Record(whole(record, outcome))
	}
}

func whole(r *kgo.Record, outcome Outcome) *Record {
	return &Record{Record: *r, KeyBytes: len(r.Key), ValueBytes: len(r.Value), Outcome: outcome}
}

func comparePlaces(a, b *kgo.Record) int {
	return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
}

// keep puts a record among the best Limit.
func (r *reading) keep(record *kgo.Record, outcome Outcome) {
	at, _ := slices.BinarySearchFunc(r.kept, record, func(a *Record, b *kgo.Record) int {
		order := comparePlaces(&a.Record, b)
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
		r.kept[at].Outcome = outcome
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
		record: func(record *kgo.Record, outcome Outcome) bool {
			found = whole(record, outcome)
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

package query

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/timing"
)

// From specifies where a read starts.
type From string

// The starting points of a read.
const (
	FromNewest From = "newest"
	FromStart  From = "start"
	FromOffset From = "offset"
	FromTime   From = "time"
	FromLive   From = "live"
)

const (
	// AllPartitions is the value of Read.Partition that selects the whole topic.
	AllPartitions = -1
	// PageMax is the highest Read.Limit at which the matches of a forward search are sorted into pages.
	PageMax = 500
	// KeptBytes is the size to which the key, the value and the headers of a record are each truncated while it is held
	// for sorting.
	KeptBytes = 32 << 10
	// sortedMax limits the records that are read, across all partitions, to find a topic's oldest or newest records.
	sortedMax = 20_000
	// livePause is the polling interval while no records arrive. stallMax is how long a read waits for records that are
	// known to exist before it fails.
	livePause, stallMax = 300 * time.Millisecond, 10 * time.Second
)

// Read specifies which records of a topic to read.
type Read struct {
	Topic     string
	Partition int32
	// If PartitionsMax is positive, AllPartitions selects only that many, from FirstPartition on.
	FirstPartition, PartitionsMax int32

	From   From
	Offset int64
	Time   time.Time // with FromTime, the earliest timestamp
	Until  time.Time // unless zero, only records with an earlier timestamp are read
	// Before and After select a neighbor of an earlier page of the same read. Set Before to that page's Progress.Older,
	// or After to its Progress.Newer.
	Before, After Boundary
	Uncommitted   bool // include records of open and aborted transactions
	// Match makes the read a search for the records that it accepts. It must not keep the record.
	Match func(*kgo.Record) bool
	// Whole reports whether a truncated result must be read again in full. It may be nil.
	Whole   func(*Record) bool
	Limit   int   // maximum number of results; for a live read, the maximum lag per partition
	ScanMax int64 // maximum number of records that a search scans; ignored by live reads
	// AllMatches makes a search ignore Limit, and report each match as it is found, in offset order for each partition.
	AllMatches bool
	// InLogOrder reports the records of each partition by ascending offset, so that they can be produced again.
	InLogOrder bool
}

// Record is a record returned by a read. A large one may be truncated.
type Record struct {
	kgo.Record
	KeyBytes, ValueBytes int
	Clipped              bool // the record is truncated; Client.Record returns all of it
	HeadersClipped       bool
	Outcome              Outcome
	key                  sortKey
}

// Progress describes how far a read has advanced.
type Progress struct {
	Done, Total    int64 // number of offsets read so far, and to read in all; Total is 0 for a live read
	Scanned, Found int64 // number of records examined, and number that matched
	Skipped        int64 // offsets that a live read skipped in order to keep up
	Pending        int64 // matches that are omitted because their transaction is open, or its outcome unknown
	Partial        bool  // a limit excluded records that might have matched
	Partitions     int   // number of partitions of the topic
	// Older and Newer lead to the neighboring pages. They are nil if there is none, or if the read failed.
	Older, Newer Boundary
	// LateUnchecked is set if the page has passed Read.Until, but not reached the end of the log.
	LateUnchecked bool
}

// Sink receives the results of a read. If a callback returns an error, the read stops. Only Record is required.
type Sink struct {
	Record   func(*Record) error // must not keep the record
	Progress func(Progress) error
	Problem  func(error)
}

func (q *Read) matches(r *kgo.Record) bool { return q.Match == nil || q.Match(r) }

// selects reports whether the read covers a partition.
func (q *Read) selects(partition int32) bool {
	if q.Partition != AllPartitions {
		return partition == q.Partition
	}
	return q.PartitionsMax <= 0 || (partition >= q.FirstPartition && partition-q.FirstPartition < q.PartitionsMax)
}

// Sorts reports whether the records are buffered and sorted into a page, rather than delivered as they are found.
func (q *Read) Sorts() bool {
	if q.AllMatches || q.From == FromLive {
		return false
	}
	return q.Backward() || q.Match == nil || q.Limit <= PageMax
}

// shows reports whether the read includes records with the given outcome. A live read visits each offset only once, so
// it must not omit records that may yet be committed.
func (q *Read) shows(outcome Outcome) bool {
	return outcome == Committed || q.Uncommitted || (q.From == FromLive && outcome != Aborted)
}

// reading is the state of a Read in progress.
type reading struct {
	Read
	reader
	sink    Sink
	at      Progress
	kept    []*Record // the results so far, in order; used only if Sorts is true
	sent    int       // number of kept records that the sink has received
	extents []extent
	err     error // the error returned by the sink
	// The field "each" is the number of records needed per partition. The field "all" maps every partition to its
	// cursor, even after the cursor has finished. Both are unset for a live read, and for a forward read that does not
	// sort.
	each int64
	all  map[int32]*cursor
	// counting is set while records are counted but not reported.
	counting bool
}

// Read passes the records selected by q to sink. An open transaction does not hide the records after it. A live read
// continues until ctx is cancelled.
func (c *Client) Read(ctx context.Context, q Read, sink Sink) (Progress, error) {
	r := &reading{Read: q, sink: sink}
	r.reader = reader{client: c, live: q.From == FromLive, bytesEach: 1 << 20, record: r.visit, problem: sink.Problem}
	if sink.Problem == nil {
		r.problem = func(error) {}
	}
	err := r.open(ctx, q.selects)
	if err == nil {
		err = r.readAll(ctx)
	}
	r.at.Partial = (r.stopped && r.at.Done < r.at.Total) || r.mayBeIncomplete()
	if err == nil && q.Sorts() {
		r.findNeighbors()
	}
	if q.InLogOrder {
		slices.SortFunc(r.kept, func(a, b *Record) int { return comparePlaces(&a.Record, &b.Record) })
	} else if q.Backward() != (q.From == FromNewest) { // All pages are in the same order as the first.
		slices.Reverse(r.kept)
	}
	r.flush(ctx, len(r.kept)) // deliver partial results even after a failure
	if r.err != nil {
		r.at.Older = nil
		r.at.Newer = nil
	}
	return r.at, cmp.Or(r.err, err)
}

// flush passes the first n kept records to the sink, except those that it has already received.
func (r *reading) flush(ctx context.Context, n int) {
	for ; r.sent < n && r.err == nil; r.sent++ {
		record := r.kept[r.sent]
		if record.Clipped && r.Whole != nil && r.Whole(record) {
			record, r.err = r.client.recordOf(ctx, r.topic, record.Partition, record.Offset)
		}
		if r.err == nil {
			r.err = r.sink.Record(record)
		}
	}
}

func (r *reading) readAll(ctx context.Context) error {
	r.narrow()
	if !r.AllMatches || !r.Backward() {
		return r.sweep(ctx)
	}
	if err := r.rewind(ctx); err != nil {
		return err
	}
	return r.run(ctx)
}

// narrow restricts each cursor to the offsets that can contribute to the result, within the limits of the read.
func (r *reading) narrow() {
	if r.From == FromLive || len(r.cursors) == 0 {
		return
	}
	if r.Match == nil && !r.AllMatches {
		each := int64(min(r.Limit, max(sortedMax/len(r.cursors), 1)))
		r.track(each, 2*each) // doubled because transaction markers also take offsets
		r.bytesEach = 256 << 10
	} else if r.Backward() || r.Sorts() {
		each := r.share(r.ScanMax)
		r.track(each, each)
	}
	for _, c := range r.cursors {
		r.at.Total += c.end - c.next
	}
}

// mayBeIncomplete reports whether the unread part of any partition might contain records that belong in the result.
func (r *reading) mayBeIncomplete() bool {
	kept := map[int32]int64{}
	for _, record := range r.kept {
		kept[record.Partition]++
	}
	for _, c := range r.all {
		searches := r.Match != nil || r.AllMatches
		mayAddToPage := c.seen < int64(r.Limit) && kept[c.partition] == c.seen
		if c.partial && (searches || mayAddToPage) {
			return true
		}
	}
	return false
}

// share returns how many offsets may be read from each partition, given a total for the whole topic. If a partition has
// fewer offsets than its equal share, the difference is divided among the others.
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
		r.flush(ctx, r.settled())
		reportErr := r.report()
		err = cmp.Or(r.err, err, reportErr)
		if err != nil || r.stopped || len(r.cursors) == 0 {
			return err
		}
		switch {
		case moved:
			last = time.Now()
		case r.From != FromLive && time.Since(last) > stallMax:
			return errors.New("the broker stopped returning records before the end of the partition")
		case !timing.Sleep(ctx, livePause):
			return ctx.Err()
		}
	}
}

// report passes the progress to the sink. In a live read without a search, it also skips ahead on partitions that lag
// by more than Limit, because no user could read that fast.
func (r *reading) report() error {
	left := int64(0)
	for _, c := range r.cursors {
		if c.held() {
			// The cursor is waiting for an open transaction. Skipping ahead would restart that wait, so a transaction
			// that keeps writing would never be shown.
			continue
		}
		if behind := c.highWatermark - c.next - int64(r.Limit); r.From == FromLive && r.Match == nil && behind > 0 {
			c.next += behind
			r.at.Skipped += behind
		} else if r.From != FromLive {
			left += max(c.end-c.next, 0)
		}
	}
	r.at.Done = r.at.Total - left
	if r.sink.Progress == nil {
		return nil
	}
	return r.sink.Progress(r.at)
}

// visit processes one record, and reports whether the read should continue.
func (r *reading) visit(record *kgo.Record, outcome Outcome) bool {
	if !r.inRange(record) {
		r.skipped++
		return true
	}
	if !r.shows(outcome) {
		r.skipped++
		if outcome != Aborted && !r.counting && r.matches(record) {
			r.at.Pending++
		}
		return true
	}
	c := r.all[record.Partition]
	if c != nil && !r.Backward() {
		// Stop reading a partition as soon as its records come after a full page.
		if key := c.advance(record); len(r.kept) == r.Limit && key.compare(r.kept[r.Limit-1].key) > 0 {
			r.exclude(key)
			return true
		}
	}
	if !r.counting {
		r.examine(record, outcome)
	}
	if c != nil {
		c.seen++
		if c.seen == r.each && !r.Backward() {
			c.partial = record.Offset+1 < c.end
			c.end = record.Offset + 1
		}
	} else if r.From != FromLive && r.reachedLimit() {
		return false
	}
	return r.err == nil
}

// reachedLimit reports whether the read has found enough records, or has scanned as many as it may.
func (r *reading) reachedLimit() bool {
	return (!r.AllMatches && r.at.Found >= int64(r.Limit)) || r.at.Scanned >= r.ScanMax
}

// examine passes a matching record to the sink, or buffers it if the results are sorted.
func (r *reading) examine(record *kgo.Record, outcome Outcome) {
	r.at.Scanned++
	if !r.matches(record) {
		return
	}
	r.at.Found++
	if r.Sorts() {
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

// clip returns a truncated copy of a record. Retaining the original would keep the whole Fetch response in memory.
func clip(r *kgo.Record) *Record {
	out := &Record{
		KeyBytes:   len(r.Key),
		ValueBytes: len(r.Value),
		Clipped:    len(r.Key) > KeptBytes || len(r.Value) > KeptBytes,
	}
	out.Record = kgo.Record{
		Topic:      r.Topic,
		Partition:  r.Partition,
		Offset:     r.Offset,
		Timestamp:  r.Timestamp,
		ProducerID: r.ProducerID,
		Attrs:      r.Attrs,
		Key:        bytes.Clone(r.Key[:min(len(r.Key), KeptBytes)]),
		Value:      bytes.Clone(r.Value[:min(len(r.Value), KeptBytes)]),
	}
	left := KeptBytes
	for _, h := range r.Headers {
		left -= headerBytes + len(h.Key) + len(h.Value)
		if left < 0 {
			out.Clipped = true
			out.HeadersClipped = true
			break
		}
		out.Headers = append(out.Headers, kgo.RecordHeader{Key: strings.Clone(h.Key), Value: bytes.Clone(h.Value)})
	}
	return out
}

// ErrNoRecord is returned if there is no record at the requested offset.
var ErrNoRecord = errors.New("there is no record at this offset")

// Record returns the untruncated record at an offset.
func (c *Client) Record(ctx context.Context, at TopicPartition, offset int64) (*Record, error) {
	t, err := c.Topic(ctx, at.Topic)
	if err != nil {
		return nil, err
	}
	return c.recordOf(ctx, t, at.Partition, offset)
}

func (c *Client) recordOf(ctx context.Context, t *Topic, partition int32, offset int64) (found *Record, err error) {
	if partition < 0 || int(partition) >= len(t.Partitions) || offset < 0 || offset == math.MaxInt64 {
		return nil, ErrNoRecord
	}
	problem := ErrNoRecord
	r := reader{
		client:    c,
		topic:     t,
		bytesEach: 1,
		cursors: []*cursor{
			{partition: partition, leader: t.Partitions[partition].Leader, next: offset, end: offset + 1},
		},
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

// sendBytesMax is the size of the largest record that can be sent. The broker enforces the topic's own limit.
const sendBytesMax = 64 << 20

// Send produces a record and returns it with its partition and offset. If r.Partition is AllPartitions, the key selects
// the partition. Send disables idempotence, because a new producer id per record would be a producer leak. To avoid
// duplicates, it does not retry.
func (c *Client) Send(ctx context.Context, r *kgo.Record) (*kgo.Record, error) {
	if t, err := c.Topic(ctx, r.Topic); err != nil {
		return nil, err
	} else if int(r.Partition) >= len(t.Partitions) {
		return nil, kerr.UnknownTopicOrPartition
	}
	opts := []kgo.Opt{
		kgo.DisableIdempotentWrite(), kgo.RecordRetries(0), kgo.ProducerLinger(0),
		kgo.ProducerBatchMaxBytes(sendBytesMax), kgo.ProducerBatchCompression(kgo.NoCompression()),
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

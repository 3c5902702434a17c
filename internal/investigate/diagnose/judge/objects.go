package judge

import (
	"cmp"
	"slices"

	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/evidence"
)

// cause is a possible cause of a full heap, recognized by the instance counts of its classes.
type cause struct {
	id      string
	name    string   // the name of the objects in the report, in the plural
	classes []string // Java class names without the package, which differs between Kafka versions
	// weight is the approximate retained size of one object in bytes. It is estimated from the fields of the classes,
	// and accurate to one significant digit.
	weight float64
	many   int64 // this many objects are suspicious, whatever the size of the heap
	means  string
	next   string // advice on what to check next
}

// causes lists the causes, other than producer entries, that a class histogram can distinguish.
var causes = []cause{
	{
		id:      "transactional-ids",
		name:    "transactional ids",
		classes: []string{"TransactionMetadata"},
		weight:  past.TransactionalIDBytes,
		many:    100_000,
		means:   "applications use a new transactional.id each time",
		next:    "if the heap has space for the list, group the output of ottla kafka-transactions.sh list by id prefix; ids expire after transactional.id.expiration.ms",
	},
	{
		id:      "committed-offsets",
		name:    "committed offsets",
		classes: []string{"OffsetAndMetadata", "CommitRecordMetadataAndOffset"},
		weight:  past.OffsetBytes,
		many:    2_000_000,
		means:   "consumer groups are abandoned, or applications use a new group id each time",
		next:    "if the heap has space for the list, ottla kafka-consumer-groups.sh --list | wc -l; an empty group's offsets expire after offsets.retention.minutes",
	},
	{
		id:      "group-members",
		name:    "members of consumer groups",
		classes: []string{"MemberMetadata", "ConsumerGroupMember", "ShareGroupMember", "StreamsGroupMember"},
		weight:  2_000,
		many:    100_000,
		means:   "consumers keep rejoining and leave dead members behind, or groups are very large",
		next:    "if the heap has space for the list, ottla kafka-consumer-groups.sh --describe --members; session.timeout.ms",
	},
	{
		id:      "connections",
		name:    "connections",
		classes: []string{"KafkaChannel"},
		weight:  30_000,
		many:    20_000,
		means:   "clients do not close their connections, often because a client is created for each request",
		next:    "connection-count by listener; connections.max.idle.ms, max.connections.per.ip",
	},
	{
		id:      "sensors",
		name:    "metric sensors",
		classes: []string{"Sensor"},
		weight:  3_000,
		many:    100_000,
		means:   "client ids contain a random part, and with quotas enabled each client id gets its own sensors",
		next:    "the client-id tags of kafka.server:type=Produce and Fetch",
	},
	{
		id:      "fetch-sessions",
		name:    "cached fetch partitions",
		classes: []string{"CachedPartition"},
		weight:  120,
		many:    5_000_000,
		means:   "many fetch sessions over many partitions",
		next:    "max.incremental.fetch.session.cache.slots, NumIncrementalFetchSessions",
	},
	{
		id:      "purgatory",
		name:    "delayed requests",
		classes: []string{"DelayedFetch", "DelayedProduce", "DelayedJoin", "DelayedRemoteFetch"},
		weight:  3_000,
		many:    200_000,
		means:   "requests pile up while they wait for slow followers or for a long fetch.max.wait.ms",
		next:    "PurgatorySize by operation",
	},
	{
		id:      "segments",
		name:    "log segments",
		classes: []string{"LogSegment"},
		weight:  1_500,
		many:    500_000,
		means:   "too many partitions or too small segments for this heap",
		next:    "segment.ms and segment.bytes of the topics with most segments",
	},
	{
		id:      "open-transactions",
		name:    "per-partition transaction states",
		classes: []string{"TxnMetadata", "VerificationStateEntry"},
		weight:  150,
		many:    1_000_000,
		means:   "transactions hang, or very many are open concurrently",
		next:    "if the heap has space for a list of all producers, ottla kafka-transactions.sh find-hanging",
	},
	{
		id:      "metadata-image",
		name:    "partitions of the cluster",
		classes: []string{"PartitionRegistration", "UpdateMetadataPartitionState"},
		weight:  300,
		many:    1_000_000,
		means:   "a cluster with very many partitions",
		next:    "the number of partitions in the cluster",
	},
}

// HeapCause is a possible cause of a full heap other than producer entries, with its size on this heap.
type HeapCause struct {
	ID      string  `json:"id"`
	Name    string  `json:"name"`
	Objects int64   `json:"objects"`
	Bytes   float64 `json:"bytes_estimate"` // estimated retained size
	Share   float64 `json:"share"`          // fraction of the heap in use
	Status  Status  `json:"status"`
	Means   string  `json:"means,omitempty"`
	Next    string  `json:"next,omitempty"` // advice on what to check next
}

// A cause is reported as found if it takes more than causeFound of the heap in use, and as possible if it takes more
// than causeHalf.
const (
	causeFound = 0.25
	causeHalf  = 0.10
	// When deciding whether byte arrays take too much of a heap, the heap is assumed to have at least buffersLeast
	// bytes. Otherwise a small broker's normal buffers would look excessive.
	buffersLeast = 2 << 30
	// byteArrays is the class name of byte arrays in a histogram.
	byteArrays = "[B"
)

// HeapClass reports whether objects of the class are evidence for any HeapCause. name excludes the package.
func HeapClass(name string) bool {
	hasClass := func(c cause) bool { return slices.Contains(c.classes, name) }
	return name == byteArrays || slices.ContainsFunc(causes, hasClass)
}

// heapCauses returns the objects, other than producer entries, that take space on the heap, the largest first.
func (f *Findings) heapCauses() []HeapCause {
	if len(f.Scan.HeapObjects) == 0 {
		return nil
	}
	used := max(1, f.Remembered.Used)
	var out []HeapCause
	for i := range causes {
		c := &causes[i]
		o := HeapCause{ID: c.id, Name: c.name, Status: Absent}
		for _, n := range f.Scan.HeapObjects {
			if slices.Contains(c.classes, n.Class) {
				o.Objects += n.Objects
				o.Bytes += float64(n.Bytes)
			}
		}
		if o.Objects == 0 {
			continue
		}
		// A histogram has only shallow sizes. The weight includes what each object retains.
		o.Bytes = max(float64(o.Objects)*c.weight, o.Bytes)
		o.Share = min(1, o.Bytes/used)
		numerous := o.Objects > c.many/100
		switch {
		case o.Share > causeFound && numerous:
			o.Status = Found
		case o.Share > causeHalf && numerous, o.Objects >= c.many:
			o.Status = Half
		}
		if o.Status != Absent {
			o.Means = c.means
			o.Next = c.next
		}
		out = append(out, o)
	}
	for _, n := range f.Scan.HeapObjects {
		bytes := float64(n.Bytes)
		if n.Class == byteArrays && bytes > causeFound*max(used, float64(f.HeapMax), buffersLeast) {
			out = append(out, HeapCause{
				ID:      "buffers",
				Name:    "byte arrays",
				Objects: n.Objects,
				Bytes:   bytes,
				Share:   min(1, bytes/used),
				Status:  Half,
				Means:   "requests and responses in memory, or decompression",
				Next:    "queued.max.request.bytes, socket.request.max.bytes, RequestQueueSize",
			})
		}
	}
	slices.SortStableFunc(out, func(a, b HeapCause) int { return cmp.Compare(b.Bytes, a.Bytes) })
	return out
}

// CoveredBy reports whether the verdict already lists this cause as a leak of transactional ids or groups.
func (o *HeapCause) CoveredBy(leftovers []past.Leftover) bool {
	var kind evidence.Kind
	switch o.ID {
	case "transactional-ids":
		kind = evidence.TransactionalIDs
	case "committed-offsets":
		kind = evidence.ConsumerGroups
	}
	return slices.ContainsFunc(leftovers, func(l past.Leftover) bool { return l.Kind == kind && l.Leaks })
}

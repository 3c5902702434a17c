package autopsy

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// The remains type merges the evidence from all files of one broker. It holds an evidence.Scan for package diagnose,
// and the additional facts that the report shows.
type remains struct {
	e          *Evidence
	scan       *evidence.Scan
	version    Version
	hist       *Histogram // the class histogram that lastHistogram chose, or nil
	heap       Heap       // the heap figures found in the inputs; derived fields are unset
	partitions []*holding
	expired    int64
	life       diagnose.StateLife
	ids        []evidence.ClockPoint

	tooSmall  string // a warning if the objects exceed the given or logged heap size, else empty
	recovered string // a note if the broker ran out of memory and was restarted, else empty

	shortage string      // the reason of the OutOfMemoryError, if the broker died for want of something other than heap
	failed   *Allocation // the allocation that the crash reported, or nil
	kills    []Kill      // by the kernel, the oldest first
	kill     *Kill       // the one that may have hit the broker, or nil

	started  time.Time // the last broker startup in the logs; zero if there is none
	fromHeap bool      // the total number of producer entries comes from the histogram, not from summing the partitions
	gap      string    // a sentence on why the count of entries is only a lower bound; empty if it is complete
}

// remainsOf converts the evidence from a broker's files into an evidence.Scan, as if each partition had been sampled
// once on a live cluster. Timestamps in the future are treated as in a live scan. Separate rules for dead brokers could
// disagree with the live ones about whether a cluster has a leak.
func remainsOf(e *Evidence) *remains {
	r := &remains{e: e, version: versionOf(e)}
	r.scan = &evidence.Scan{Schema: evidence.SchemaVersion, Tool: e.Tool, Remains: true}
	// UsedOnce must be an upper bound on the number of producers that wrote one batch. Leave it unset if there are heap
	// dumps, because OneBatchIDs omits their producers.
	if len(e.Dumps) == 0 {
		r.scan.UsedOnce = e.OneBatchIDs
	}
	r.cluster()
	r.life = setup.LifeOf(&r.scan.Cluster, r.scan.Brokers, r.scan.Given).StateLife
	r.partitions, r.expired = holdings(e, r.life)
	r.lastHistogram()
	r.heapSize()
	r.judgeKills()
	// The allocation is judged by the size of the heap, and addReadings needs the result.
	r.failed = r.allocation()
	r.addTopics()
	r.addPartitions()
	r.addIdlePartitions()
	r.addRecoveries()
	r.addClock()
	r.scan.Ended = r.end()
	r.scan.Started = r.scan.Ended
	r.addReadings()
	r.addHeap()
	r.addTallies()
	r.addHistories()
	r.addClients()
	return r
}

// ottla reports whether the files come from Ottla rather than from a broker on a JVM.
func (e *Evidence) ottla() bool { return len(e.Ottla) > 0 && len(e.Histograms) == 0 }

// cluster fills in the broker's version and settings, and whether it ran out of memory.
func (r *remains) cluster() {
	v := r.version
	r.scan.Cluster = evidence.Cluster{
		Controller:         -1,
		Vendor:             evidence.VendorKafka,
		VersionLeast:       v.Least,
		VersionMost:        v.Most,
		VersionWhy:         v.How,
		TransactionVersion: -1,
	}
	// The patch level decides whether Kafka discards large snapshots.
	for i := range r.e.Logs {
		if logged := r.e.Logs[i].Version; v.Least != "" && ownVersion(logged) == v.Least {
			r.scan.Cluster.VersionLeast = exactVersion(logged)
			r.scan.Cluster.VersionMost = exactVersion(logged)
		}
	}
	if r.e.ottla() {
		r.scan.Cluster.Vendor = evidence.VendorOttla
	}
	r.scan.Given = evidence.Given{HeapBytes: r.e.Given.HeapBytes, Version: exactVersion(r.e.Given.Version)}
	r.scan.Given.BrokerConfigs = r.e.Given.BrokerConfigs
	configs := map[string]evidence.Value{}
	for i := range r.e.Logs {
		if s := r.e.Logs[i].started; s.After(r.started) {
			r.started = s
		}
	}
	b := evidence.Broker{ID: -1, Answered: true, Configs: configs}
	id := r.e.Node
	for i := range r.e.Logs {
		l := &r.e.Logs[i]
		id = cmp.Or(l.brokerID(), id)
		for k, val := range l.Configs {
			configs[k] = evidence.Value{Value: val, Source: l.Path}
		}
		if l.OutOfMem == 0 {
			continue
		}
		how := strings.TrimRight(fmt.Sprintf("OutOfMemoryError in %s: %s", l.Path, l.OutKind), ": ")
		at := l.died
		if at.IsZero() {
			at = l.OutFirst
		}
		beforeLastStart := !at.IsZero() && at.Before(r.started)
		switch {
		case l.recovered, beforeLastStart:
			r.recovered = fmt.Sprintf("The broker had run out of memory (%s), and was restarted.", how)
			if !l.OutFirst.IsZero() {
				r.recovered = fmt.Sprintf("The broker had run out of memory at %s (%s), and was restarted.", phrase.Clock(l.OutFirst), how)
			}
		default:
			b.Death = &evidence.Death{At: at, How: how}
			r.shortage = ""
			if !onHeap(l.OutKind) {
				r.shortage = l.OutKind
			}
		}
	}
	if n, err := strconv.ParseInt(id, 10, 32); err == nil && n >= 0 {
		b.ID = int32(n)
	}
	if r.e.Metadata != nil {
		maps.Copy(configs, r.e.Metadata.inForce(b.ID))
	}
	r.scan.Brokers = []evidence.Broker{b}
}

// lastHistogram selects the latest histogram, preferring one that counts producers. Among equal times it takes the one
// with the most objects. If the broker ran out of memory, a much fuller heap wins over a later one, which may be from
// after a restart.
func (r *remains) lastHistogram() {
	for i := range r.e.Histograms {
		h := &r.e.Histograms[i]
		if r.hist == nil || r.prefers(h, r.hist) {
			r.hist = h
		}
	}
}

// prefers reports whether lastHistogram prefers h to other.
func (r *remains) prefers(h, other *Histogram) bool {
	sizesDiffer := max(h.Total.Bytes, other.Total.Bytes)/2 > min(h.Total.Bytes, other.Total.Bytes)
	switch {
	case h.silent() != other.silent():
		return other.silent()
	case r.crashed() && sizesDiffer:
		return h.Total.Bytes > other.Total.Bytes
	case h.At.Equal(other.At):
		return h.Total.Objects > other.Total.Objects
	}
	return h.At.After(other.At)
}

// heapSize fills in the limit and the use of the heap, and whether the broker died. A given limit overrides the logs.
func (r *remains) heapSize() {
	h := &r.heap
	if r.hist != nil {
		h.Used = r.hist.Total.Bytes
		h.UsedSource = r.hist.Source
	}
	for i := range r.e.Logs {
		l := &r.e.Logs[i]
		if l.rival != "" {
			continue
		}
		// A logged limit is exact. The capacity after a collection is only a lower bound on it.
		if l.HeapMax > 0 {
			h.Max = l.HeapMax
			h.MaxSource = l.Path
		} else if l.HeapSize > h.Max {
			h.Max = l.HeapSize
			h.MaxSource = "heap capacity after a garbage collection in " + l.Path
		}
		if l.LiveBytes > 0 && r.hist == nil {
			h.Used = l.LiveBytes
			h.UsedSource = "after the last full collection in " + l.Path
		}
	}
	if r.e.Given.HeapBytes > 0 {
		h.Max = r.e.Given.HeapBytes
		h.MaxSource = "given"
	}
	// The objects prove that the heap was larger, whatever was given or logged.
	if h.Max > 0 && h.Used > h.Max {
		r.tooSmall = fmt.Sprintf("The heap size of %s (%s) is too small for its objects, which take %s (%s). The report uses the larger value.",
			phrase.Bytes(float64(h.Max)), h.MaxSource, phrase.Bytes(float64(h.Used)), h.UsedSource)
		h.Max = h.Used
		h.MaxSource = "a lower bound, taken from the amount of heap in use"
		if r.scan.Given.HeapBytes > 0 {
			r.scan.Given.HeapBytes = h.Max
		}
	}
	if d := r.scan.Brokers[0].Death; d != nil {
		h.Died = true
		h.DiedAt = d.At
		h.DiedHow = d.How
	}
}

// addTopics adds the topics from the metadata log and from the partitions. It marks Kafka's own topics and unrecognized
// directories as internal, so that remedies leave them alone.
func (r *remains) addTopics() {
	add := func(t evidence.Topic) {
		if len(r.scan.Topics) < evidence.TopicsMax {
			r.scan.Topics = append(r.scan.Topics, t)
		}
	}
	seen := map[string]bool{}
	for _, t := range r.e.Metadata.topics() {
		if !seen[t.Name] { // a name repeats if the topic was deleted and recreated
			seen[t.Name] = true
			add(evidence.Topic{
				Name:      t.Name,
				Internal:  strings.HasPrefix(t.Name, "__"),
				FirstTime: max(0, t.At.UnixMilli()),
			})
		}
	}
	for _, h := range r.partitions {
		if name := h.topic(); !seen[name] {
			seen[name] = true
			add(evidence.Topic{Name: name, Internal: h.Topic == "" || strings.HasPrefix(name, "__")})
		}
	}
}

func (m *Metadata) topics() []TopicMade {
	if m == nil {
		return nil
	}
	out := slices.Clone(m.Topics)
	slices.SortStableFunc(out, func(a, b TopicMade) int { return a.At.Compare(b.At) })
	return out
}

// topic returns the partition's topic, or the name of its directory if the topic is unknown.
func (h *holding) topic() string { return cmp.Or(h.Topic, h.Name) }

// stoppedAfter is how long before the broker's last write a leak must have ended to count as stopped. The margin is
// needed because a dying broker accepts no new producers for a while.
const stoppedAfter = time.Hour

// addPartitions adds each partition to the scan, with summaries of its recent batches and of its producer entries. A
// live scan gets these from Fetch and DescribeProducers.
func (r *remains) addPartitions() {
	id := r.scan.Brokers[0].ID
	newest := msTime(newestWrite(r.e))
	for _, h := range r.partitions[:min(len(r.partitions), evidence.PartitionsMax)] {
		p := evidence.Partition{
			Topic:    h.topic(),
			Index:    h.Partition,
			Leader:   id,
			Replicas: []int32{id},
			Start:    -1,
			End:      -1,
			Since:    -1,
		}
		if h.offset > 0 && h.Topic != "" {
			p.Start = 0
			p.End = h.offset
		}
		r.scan.Partitions = append(r.scan.Partitions, p)
		if h.Entries > 0 {
			r.scan.Sets = append(r.scan.Sets, h.set(id))
		}
		if t, seen := h.tail(); seen {
			// If the broker kept writing to other partitions long after this one fell idle, date the summary at the
			// broker's last write, so that a leak in this partition counts as stopped.
			if h.current && newest.Sub(t.At) > stoppedAfter {
				t.At = newest
			}
			r.scan.Tails = append(r.scan.Tails, t)
		}
	}
}

// addIdlePartitions adds the partitions without producers, as empty ones. Each takes heap all the same.
func (r *remains) addIdlePartitions() {
	id := r.scan.Brokers[0].ID
	added := map[string]bool{}
	for _, h := range r.partitions {
		added[h.Name] = true
	}
	for i := range r.e.Partitions {
		p := &r.e.Partitions[i]
		if added[p.name()] || p.Topic == metadataTopic || len(r.scan.Partitions) >= evidence.PartitionsMax {
			continue
		}
		added[p.name()] = true
		idle := evidence.Partition{Topic: p.topic(), Index: p.Partition, Leader: id, Replicas: []int32{id}}
		r.scan.Partitions = append(r.scan.Partitions, idle)
	}
}

func (h *holding) set(broker int32) evidence.ProducerSet {
	s := evidence.ProducerSet{
		Topic:     h.topic(),
		Partition: h.Partition,
		Broker:    broker,
		At:        h.Last,
		Producers: h.Entries,
		LeastPID:  h.PIDMin,
		MostPID:   h.PIDMax,
	}
	if c := h.sample; c != nil {
		s.EpochZero = c.EpochZero
		s.SequenceZero = c.SequenceZero
		s.OpenTxn = c.OpenTxn
		s.Future = c.Future
		s.FutureTime = c.FutureMax
		s.Ages = c.Ages
	}
	return s
}

// tail summarizes the partition's recent batches and new producers. It uses the log segments, or else the producer
// entries, which describe each producer's last batches.
func (h *holding) tail() (evidence.Tail, bool) {
	t := evidence.Tail{Topic: h.topic(), Partition: h.Partition}
	n := evidence.Newborn{LeastPID: h.PIDMin, MostPID: h.PIDMax}
	switch g, c := h.segments, h.sample; {
	case h.Topic == offsetsTopic:
		// Skip __consumer_offsets. A transactional producer that commits offsets there is attributed to the topics that
		// it writes records to.
		return t, false
	case h.bySegments():
		t.FirstTime = g.TimeMin
		t.LastTime = g.TimeMax
		t.Batches = g.Batches
		t.Idempotent = g.Idempotent
		t.Transactional = g.Transactional
		t.Control = g.Control
		t.OldFormat = g.OldFormat
		t.Records = g.Records
		t.Bytes = g.Bytes
		t.Future = g.Future
		t.FutureTime = g.FutureMax
		t.ProducersLeftOut = g.Producers
		t.NewbornLeftOut = g.began()
		// The entries lack the ids that have expired.
		n.LeastPID = g.PIDMin
		n.MostPID = g.PIDMax
		n.BatchesMedian = g.BatchesMedian
		n.LifeMedian = g.LifeMedian
		n.Transactional = g.NewTransactional
		n.FirstTime = cmp.Or(g.BornMin, g.TimeMin)
		n.LastTime = leakEnd(g.BornMax, g.TimeMax)
	case c != nil && c.Entries > 0:
		of := func(part int64) int64 { // scales a count from the sample up to all entries
			return int64(math.Round(float64(part) / float64(c.Entries) * float64(h.sampled)))
		}
		t.FirstTime = c.TimeMin
		t.LastTime = c.TimeMax
		t.Batches = h.sampled
		t.Idempotent = h.sampled
		t.Transactional = of(c.Transactional)
		t.Future = c.Future
		t.FutureTime = c.FutureMax
		t.ProducersLeftOut = h.sampled
		t.NewbornLeftOut = int64(math.Round(h.once * float64(h.sampled)))
		n.Transactional = min(max(of(c.OneCommit), t.NewbornLeftOut-(t.Batches-t.Transactional)), t.NewbornLeftOut)
		n.BatchesMedian = 1
		n.FirstTime = c.TimeMin
		n.LastTime = leakEnd(c.onceMax, c.TimeMax)
	default:
		return t, false
	}
	t.At = msTime(t.LastTime)
	if t.NewbornLeftOut > 0 {
		t.Newborn = &n
	}
	return t, true
}

// leakEnd returns the time of a partition's last new producer if other producers kept writing long after it, and else
// the time of its last write.
func leakEnd(lastNew, lastWrite int64) int64 {
	if lastNew > 0 && evidence.Between(lastNew, lastWrite) > stoppedAfter {
		return lastNew
	}
	return lastWrite
}

// bySegments reports whether the log segments are better evidence about the partition's producers than its producer
// entries.
func (h *holding) bySegments() bool {
	g := h.segments
	if g == nil || g.Batches == 0 {
		return false
	}
	return h.sample == nil || g.Producers >= max(singleLeast, h.sampled/2) ||
		float64(g.began()) > max(singleLeast, h.once*float64(h.sampled))
}

// addReadings adds the counts of producer entries to the scan, in the form of broker metrics. It adds the oldest and
// the newest count from each kind of file. The most reliable kind comes last.
func (r *remains) addReadings() {
	var first, last Point
	sum := int64(0)
	for _, h := range r.partitions {
		sum += max(h.Entries, 0)
		if h.first.At.IsZero() {
			continue
		}
		first.Entries += h.first.Entries
		last.Entries += h.last.Entries
		if first.At.IsZero() || h.first.At.Before(first.At) {
			first.At = h.first.At
		}
		if h.last.At.After(last.At) {
			last.At = h.last.At
		}
	}
	if last.At.After(first.At) {
		for _, p := range []Point{first, last} {
			reading := evidence.BrokerMetrics{URL: "snapshot messages in the logs", At: p.At, AtLeast: true}
			r.addReading(reading, p.Entries)
		}
	}
	if r.hist != nil && !r.hist.silent() {
		if h := r.firstHistogram(); h != nil && h != r.hist {
			reading := evidence.BrokerMetrics{URL: "histograms", At: h.At, AtOfFile: h.AtHow == fileTime}
			r.addReading(reading, h.Entries().Objects)
		}
		entries, source := r.held()
		r.gap = r.heapGap()
		reading := evidence.BrokerMetrics{
			URL:      "histograms",
			At:       r.hist.At,
			AtLeast:  r.gap != "",
			AtOfFile: r.hist.AtHow == fileTime,
		}
		r.addReading(reading, entries)
		r.heap.Source = source
		// Use the histogram's count if it is complete. If it is only a lower bound, use it unless the sum over the
		// partitions is larger.
		r.fromHeap = r.gap == "" || entries >= sum
		if r.fromHeap {
			return
		}
	}
	if r.sawPartitions() || sum > 0 {
		r.gap = r.partitionGap()
		r.addReading(evidence.BrokerMetrics{URL: "sum of all partitions", At: last.At, AtLeast: r.gap != ""}, sum)
	}
}

// addReading adds one measurement of the broker's number of producer entries to the scan's metrics.
func (r *remains) addReading(m evidence.BrokerMetrics, entries int64) {
	m.Broker = r.scan.Brokers[0].ID
	m.Values = map[string]float64{evidence.MetricProducerIDs: float64(entries)}
	r.scan.Metrics = append(r.scan.Metrics, m)
	r.heap.Source = m.URL
	r.heap.LowerBound = m.AtLeast
}

// sawPartitions reports whether any input contains a count of a partition's entries, even if that is 0.
func (r *remains) sawPartitions() bool {
	hasPartitions := func(l TextLog) bool { return len(l.Partitions) > 0 }
	return len(r.e.Partitions) > 0 || slices.ContainsFunc(r.e.Logs, hasPartitions)
}

// firstHistogram returns the oldest histogram that has a known time and counts producers, or nil.
func (r *remains) firstHistogram() (first *Histogram) {
	for i := range r.e.Histograms {
		if h := &r.e.Histograms[i]; !h.At.IsZero() && !h.silent() && (first == nil || h.At.Before(first.At)) {
			first = h
		}
	}
	return first
}

// held returns the number of producer entries on the heap, and the source of that number. For a complete dump, it
// counts only the entries that partitions refer to. The others are garbage: each append creates a temporary entry
// (ProducerAppendInfo), which a dump taken without garbage collection may still contain.
func (r *remains) held() (entries int64, source string) {
	entries = r.hist.Entries().Objects
	source = r.hist.Source
	for i := range r.e.Dumps {
		d := &r.e.Dumps[i]
		if d.Path != r.hist.Source || d.Cut != "" || d.LeftOut > 0 || len(d.Partitions) == 0 {
			continue
		}
		held := int64(0)
		for j := range d.Partitions {
			held += d.Partitions[j].Entries
		}
		if held < entries {
			entries = held
			source = "the partitions' producer maps in " + d.Path
		}
	}
	return entries, source
}

// addHeap adds the heap's size and usage to the last element of scan.Metrics, which is the one that package diagnose
// uses.
func (r *remains) addHeap() {
	if len(r.scan.Metrics) == 0 {
		r.scan.Metrics = []evidence.BrokerMetrics{
			{Broker: r.scan.Brokers[0].ID, URL: "logs", Values: map[string]float64{}},
		}
	}
	values := r.scan.Metrics[len(r.scan.Metrics)-1].Values
	add := func(name string, value float64) {
		if value > 0 {
			values[name] = value
		}
	}
	add(evidence.MetricHeapMax, float64(r.heap.Max))
	add(evidence.MetricHeapAfterGC, float64(r.heap.Used))
	if r.hist == nil {
		return
	}
	// The batches are divided by the count of entries, so both must be from the same histogram.
	if r.fromHeap {
		batches := float64(r.hist.Batches().Objects)
		add(evidence.MetricBatches, batches)
		add(evidence.MetricEntryBytes, r.entryBytes(batches/float64(max(1, r.hist.Entries().Objects))))
	}
	for class, n := range r.hist.Classes {
		name := simpleName(class)
		isEvidence := judge.HeapClass(name) && (ofKafka(class) || name == class)
		if isEvidence && len(r.scan.HeapObjects) < evidence.HeapObjectsMax {
			r.scan.HeapObjects = append(r.scan.HeapObjects, evidence.HeapObjects{
				Class:   name,
				Objects: n.Objects,
				Bytes:   n.Bytes,
			})
		}
	}
	slices.SortFunc(r.scan.HeapObjects, func(a, b evidence.HeapObjects) int {
		return cmp.Or(cmp.Compare(a.Class, b.Class), cmp.Compare(a.Objects, b.Objects), cmp.Compare(a.Bytes, b.Bytes))
	})
}

// addClock adds a history of how far producer ids had advanced at each point in time. It uses the
// blocks of ids that were allocated to brokers.
func (r *remains) addClock() {
	var blocks []Block
	if r.e.Metadata != nil {
		blocks = r.e.Metadata.Blocks
	}
	var logged []Block
	for i := range r.e.Logs {
		logged = append(logged, r.e.Logs[i].Blocks...)
	}
	if len(logged) > len(blocks) {
		blocks = logged
	}
	blocks = slices.Clone(blocks)
	slices.SortStableFunc(blocks, func(a, b Block) int { return a.At.Compare(b.At) })
	kept := blocks[:0]
	brokers := map[int32]bool{}
	for _, b := range blocks {
		brokers[b.Broker] = true
		if len(kept) == 0 || b.Next > kept[len(kept)-1].Next { // skip records that were logged again during a replay
			kept = append(kept, b)
		}
	}
	r.scan.Cluster.BrokersLeast = len(brokers)
	step := (len(kept) + evidence.ClockPointsMax - 1) / evidence.ClockPointsMax
	for i := len(kept) - 1; i >= 0; i -= step { // go backwards, so that the newest block is always included
		r.ids = append(r.ids, evidence.ClockPoint{Time: kept[i].At.UnixMilli(), PID: kept[i].Next})
	}
	slices.Reverse(r.ids)
	r.scan.AddIDs(r.ids)
}

// end returns the latest time in the broker's files, which the diagnosis treats as the present.
func (r *remains) end() time.Time {
	var end time.Time
	// A time after the autopsy itself is false, and would shift the present.
	add := func(t time.Time) {
		if t.After(end) && !t.After(r.e.At) {
			end = t
		}
	}
	if r.hist != nil {
		add(r.hist.At)
	}
	for _, h := range r.partitions {
		add(h.last.At)
	}
	for i := range r.e.Names {
		add(r.e.Names[i].At)
	}
	for i := range r.scan.Tails {
		add(r.scan.Tails[i].At)
	}
	for i := range r.ids {
		add(time.UnixMilli(r.ids[i].Time))
	}
	for i := range r.e.Logs {
		add(r.e.Logs[i].Last)
	}
	if end.IsZero() {
		return r.e.At
	}
	return end.UTC()
}

// entryBytes returns the size of one entry on this heap, or 0 if it is unknown. It is measured in a dump, or else
// derived from the object layout that a histogram shows.
func (r *remains) entryBytes(batches float64) float64 {
	for i := len(r.e.Dumps) - 1; i >= 0; i-- {
		if b := r.e.Dumps[i].EntryBytes; b > 0 {
			r.heap.EntryHow = "sizes of the objects in " + r.e.Dumps[i].Path
			return b
		}
	}
	batches = min(max(batches, 1), batchesRemembered)
	if r.hist.scala213() {
		r.heap.EntryHow = "object sizes with Scala 2.13"
		return scala213Entry + scala213Batch*batches
	}
	n := r.hist.Classes["java.util.HashMap$Node"]
	if n.Objects == 0 {
		return 0
	}
	heapMax, compact := layoutOf(n.Bytes/n.Objects, r.heap.Max)
	return setup.EntryBytes(cmp.Or(r.version.Most, r.version.Least), batches, heapMax, compact)
}

// The size in bytes of a producer entry, and of each of its batches, in Kafka before 3.5 built with Scala 2.13, whose
// collections differ from those of 2.12. An entry consists of the object itself (48), its map node (32), its key (24),
// its queue of batches (24), the queue's array (80) and its share of the hash table (8).
const (
	scala213Entry     = 216
	scala213Batch     = 40
	batchesRemembered = 5
)

func (h *Histogram) scala213() bool {
	n := h.Classes[classEntryLog].Objects
	return n > 0 && h.Classes["scala.collection.mutable.HashMap$Node"].Objects >= n &&
		h.Classes["scala.collection.mutable.LinkedList"].Objects < n
}

// pointersWide is the heap size, in bytes, from which the JVM cannot compress its pointers.
const pointersWide = 32 << 30

// layoutOf infers the JVM's object layout from the size of a HashMap node. A node takes 32 bytes with compressed
// pointers, more without them, and less with compact headers.
func layoutOf(node, heapMax int64) (heap int64, compact bool) {
	switch {
	case node >= 40:
		return max(heapMax, pointersWide), false
	case node <= 24:
		return min(heapMax, pointersWide-1), true
	}
	return min(heapMax, pointersWide-1), false
}

package diagnose

import (
	"strings"
	"time"

	"ottla/internal/investigate/evidence"
)

// This file estimates what a starting broker would find in a partition of a running cluster, from the curve of its
// topic's producers.

const (
	keySegmentAge   = "segment.ms"
	keySegmentBytes = "segment.bytes"
	// segmentAgeDefault is the default of segment.ms in all versions.
	segmentAgeDefault = week
	// mixedSlack is how much more of a segment a leak may take than it does of the newest records, if its topic also
	// has healthy producers.
	mixedSlack = 2
)

// A partitionLog is what a scan has seen of one partition's producers.
type partitionLog struct {
	now storedPartition
	// topic is nil if nothing suggests that the log has more producers than the heap. The other fields are then unset.
	topic *topicFacts
	share float64 // of the topic's producers

	written time.Time // the time of the newest record
	closed  time.Time // older records are in closed segments; zero if unknown

	segmentAge     time.Duration // the topic's segment.ms
	lastAge        time.Duration // the longest time between the first and the last record of the present last segment
	segmentEntries float64       // the most producers that fit into a segment
	startStay      time.Duration // the expiration that applies during a start
	unread         bool          // the topic has no history
}

// partitionLogs returns the partitions that matter to a start.
func (f *findings) partitionLogs() (out []partitionLog) {
	written, sizes, startStay := f.lastWrites(), f.bytesPerProducer(), f.expirationAtStart()
	for _, t := range f.topics {
		if !t.leavesProducers() {
			continue
		}
		live := f.live(t)
		age, lastAge := segmentAgesOf(t)
		for i, p := range f.partitions[t.name] {
			key := partitionKey{p.Topic, p.Index}
			l := partitionLog{
				now:            storedPartition{partitionKey: key, replicas: p.Replicas, size: f.entrySize(t)},
				topic:          t,
				share:          t.shares[p.Index],
				written:        later(written[key], t.trend.Last),
				segmentAge:     age,
				lastAge:        lastAge,
				segmentEntries: segmentEntriesOf(t, sizes[t.name]),
				startStay:      max(t.stay, startStay),
				unread:         !f.hasHistory(t.name),
			}
			if p.ClosedTime > 0 {
				l.closed = time.UnixMilli(p.ClosedTime)
			}
			l.now.held = live.each[i]
			l.now.saved, _ = f.savedEntries(t, p, live.each[i], l.written)
			l.now.logged = t.loggedEntries(p)
			out = append(out, l)
		}
	}
	for i := range f.scan.Partitions {
		p := &f.scan.Partitions[i]
		key := partitionKey{p.Topic, p.Index}
		set := f.sets[key]
		if set == nil || set.Producers < startEntriesMin || f.byName[p.Topic].leavesProducers() {
			continue
		}
		size, _ := f.countedSize(p.Topic, set)
		out = append(out, partitionLog{now: storedPartition{
			partitionKey: key,
			replicas:     p.Replicas,
			size:         size,
			held:         float64(set.Producers),
			saved:        float64(set.Producers),
		}})
	}
	return out
}

// leavesProducers reports whether t exists, and its log is known to have short-lived producers. The restart of a
// healthy application would otherwise be taken for a week of them.
func (t *topicFacts) leavesProducers() bool {
	return t != nil && t.trend != nil && t.forecast != nil && (t.leak == realLeak || t.trend.recorded())
}

// at returns the partition at a time from now.
func (l *partitionLog) at(now time.Time, after time.Duration) storedPartition {
	p := l.now
	if l.topic == nil {
		return p
	}
	created := func(from, to time.Time) float64 { return l.share * l.topic.forecast.Created(from, to) }
	then, end := now.Add(after), l.written
	if l.topic.pace.Activity != Stopped {
		end = then
	}
	p.logged += created(now, then)
	if after > 0 {
		p.saved = max(p.saved, created(then.Add(-l.topic.stay), then))
	}
	p.unexpired = created(then.Add(-l.startStay), then)

	// The last segment may be about to close, unless the scan has found its start.
	age := l.lastAge
	if after > 0 && l.topic.pace.Activity != Stopped { // The next write applies segment.ms.
		age = l.segmentAge
	}
	start := later(end.Add(-age), l.closed)
	inSegment := created(start, end)
	p.base = created(start.Add(-l.topic.stay), start)
	if l.unread { // The leak may be as old as the log.
		inSegment = max(inSegment, l.share*l.topic.trend.Mean*end.Sub(start).Seconds())
		p.base = max(p.base, p.saved)
	}
	// A segment with an unknown start may also have just begun, with the present entries as its base.
	if l.closed.IsZero() || start.After(l.closed) {
		p.base = max(p.base, p.saved)
	}
	inSegment = min(inSegment, l.segmentEntries)
	stillValid := min(p.base, created(earlier(then.Add(-l.startStay), start), start))
	p.recovered = min(inSegment+stillValid, max(p.logged, p.saved))
	p.base = min(p.base, max(p.logged, p.saved))
	return p
}

// segmentAgeSetting returns a topic's segment.ms, or the zero value if it was not read.
func (t *topicFacts) segmentAgeSetting() evidence.Value {
	if t == nil || t.topic == nil {
		return evidence.Value{}
	}
	return t.topic.Configs[keySegmentAge]
}

// segmentAgesOf returns a topic's segment.ms, and the longest time that its present last segments can span.
func segmentAgesOf(t *topicFacts) (configured, last time.Duration) {
	setting := t.segmentAgeSetting()
	ms := numberOf(setting.Value)
	if ms <= 0 {
		return segmentAgeDefault, segmentAgeDefault
	}
	age := min(evidence.Duration(ms/1000), lifeMax)
	// Kafka closes a segment only before an append. A value that was shortened after the leak had stopped may therefore
	// never have applied.
	if t.pace.Activity != Running && strings.HasPrefix(setting.Source, "dynamic") {
		return age, max(age, segmentAgeDefault)
	}
	return age, age
}

// segmentEntriesOf returns the most producers in a segment of a topic, if each takes so many bytes of the log.
func segmentEntriesOf(t *topicFacts, bytesEach float64) float64 {
	const unlimited = 1e18
	if t.topic == nil || bytesEach <= 0 {
		return unlimited
	}
	bytes := numberOf(t.topic.Configs[keySegmentBytes].Value)
	if bytes <= 0 {
		return unlimited
	}
	if t.share < allNewborn {
		bytesEach /= mixedSlack
	}
	return bytes / bytesEach
}

// bytesPerProducer returns the bytes of each topic's log for one new producer, in the reads that had any.
func (f *findings) bytesPerProducer() map[string]float64 {
	bytes, births := map[string]float64{}, map[string]float64{}
	for _, tails := range [][]evidence.Tail{f.scan.Tails, f.scan.Bursts} {
		for i := range tails {
			if n := tails[i].Births(); n > 0 {
				bytes[tails[i].Topic] += float64(tails[i].Bytes)
				births[tails[i].Topic] += float64(n)
			}
		}
	}
	for topic := range bytes {
		bytes[topic] /= births[topic]
	}
	return bytes
}

// expirationAtStart returns the longest expiration with which a broker may load its partitions before it applies a
// dynamic one. It is 0 if no broker has a dynamic one.
func (f *findings) expirationAtStart() (longest time.Duration) {
	for i := range f.scan.Brokers {
		setting := f.scan.Brokers[i].Configs[keyProducerExpiration]
		if !strings.HasPrefix(setting.Source, "dynamic") {
			continue
		}
		inFile := day
		if ms := numberOf(setting.File); ms > 0 {
			inFile = min(evidence.Duration(ms/1000), lifeMax)
		}
		longest = max(longest, inFile)
	}
	return longest
}

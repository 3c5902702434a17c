package diagnose

import (
	"slices"
	"strings"
	"time"

	"ottla/internal/investigate/curve"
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
	// idleAfter is the time without a write after which a partition may not have applied a new segment.ms.
	idleAfter = time.Minute
)

// A partitionLog is what a scan has seen of one partition's producers.
type partitionLog struct {
	now   storedPartition
	stale bool // the entries of now.saved may have expired; see RestartRisk.Stale
	// future has the entries, at one byte each. growsLarge is the time until it can reach nearLimit, or 0 if it does
	// not within restartOutlook.
	future     pile
	growsLarge time.Duration

	// topic is nil if nothing suggests that the log has more producers than the heap. The later fields are then unset.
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

// partitionLogs are the partitions that matter to a start.
type partitionLogs []partitionLog

// from returns a function that gives the partitions at a time after now.
func (logs partitionLogs) from(now time.Time) func(after time.Duration) []storedPartition {
	return func(after time.Duration) []storedPartition {
		out := make([]storedPartition, len(logs))
		for i := range logs {
			out[i] = logs[i].at(now, after)
		}
		return out
	}
}

// withSnapshot adds that the newest snapshot of a partition may still be one with p.saved entries. It modifies logs.
func (logs partitionLogs) withSnapshot(p storedPartition) partitionLogs {
	i := slices.IndexFunc(logs, func(l partitionLog) bool { return l.now.partitionKey == p.partitionKey })
	if i < 0 {
		return append(logs, partitionLog{now: p, stale: p.saved >= nearLimit})
	}
	if l := &logs[i]; l.now.saved < nearLimit {
		l.now.saved = max(l.now.saved, p.saved)
		l.stale = p.saved >= nearLimit
	}
	return logs
}

// estimateLogs returns the partitions of a running cluster.
func (f *findings) estimateLogs() (out partitionLogs) {
	written := f.lastWrites()
	sizes := f.bytesPerProducer()
	startStay := ReplacedExpirations(f.scan.Brokers, f.life.StateLife).AtStart
	idle := f.idlePartitions()
	estimated := map[partitionKey]bool{}
	for _, t := range f.topics {
		if t.trend == nil || t.forecast == nil {
			continue
		}
		live := f.live(t)
		for i, p := range f.partitions[t.name] {
			key := partitionKey{p.Topic, p.Index}
			l := f.newestSnapshot(t, p, live.each[i], later(written[key], t.trend.Last))
			if t.leavesProducers() {
				l.topic = t
				l.share = t.shares[p.Index]
				l.written = later(written[key], t.trend.Last)
				l.segmentAge, l.lastAge = segmentAgesOf(t, t.pace.Activity == Running && !idle[key])
				l.segmentEntries = segmentEntriesOf(t, sizes[t.name])
				l.startStay = max(t.stay, startStay)
				l.unread = !f.hasHistory(t.name)
				if p.RolledAtRestart { // The segment before the last still counts, and may be older than the setting.
					l.lastAge = max(l.lastAge, segmentAgeDefault)
				} else if p.ClosedTime > 0 {
					l.closed = time.UnixMilli(p.ClosedTime)
				}
			} else if l.now.saved < nearLimit && l.growsLarge == 0 {
				continue
			}
			out = append(out, l)
			estimated[key] = true
		}
	}
	for i := range f.scan.Partitions {
		p := &f.scan.Partitions[i]
		key := partitionKey{p.Topic, p.Index}
		set := f.sets[key]
		if set == nil || set.Producers < startEntriesMin || estimated[key] {
			continue
		}
		size, _ := f.countedSize(p.Topic, set)
		entries := float64(set.Producers)
		out = append(out, partitionLog{
			now:    storedPartition{partitionKey: key, replicas: p.Replicas, size: size, held: entries, saved: entries},
			future: pile{count: entries},
		})
	}
	return out
}

// newestSnapshot returns a partition that has so many entries now, without its segments. written is the time of its
// newest record that was read.
func (f *findings) newestSnapshot(
	t *topicFacts, p *evidence.Partition, entries float64, written time.Time,
) partitionLog {
	saved, stale := f.savedEntries(t, p, entries, written)
	l := partitionLog{
		now: storedPartition{
			partitionKey: partitionKey{p.Topic, p.Index},
			replicas:     p.Replicas,
			size:         f.entrySize(t),
			held:         entries,
			saved:        saved,
			logged:       t.loggedEntries(p),
		},
		stale:  stale && saved >= nearLimit,
		future: t.trend.pile(t.forecast, t.shares[p.Index], entries, 1),
	}
	if t.leak == noLeak {
		return l
	}
	// A broker that has run out of memory gets no further entries.
	horizon := restartOutlook
	if len(f.heap) > 0 && f.heap[0].HeapMax > 0 {
		horizon = min(horizon, f.heap[0].judgedUntilFull().Latest)
	}
	if until := l.future.project(curve.High).Until(nearLimit); until <= horizon {
		l.growsLarge = max(until, time.Second)
	}
	return l
}

// lastWrites returns the time of the newest record that was read in each partition.
func (f *findings) lastWrites() map[partitionKey]time.Time {
	times := map[partitionKey]time.Time{}
	add := func(key partitionKey, ms int64) { times[key] = later(times[key], time.UnixMilli(ms)) }
	for i := range f.scan.Tails {
		add(partitionKey{f.scan.Tails[i].Topic, f.scan.Tails[i].Partition}, f.scan.Tails[i].LastTime)
	}
	for i := range f.scan.Histories {
		for _, x := range f.scan.Histories[i].Samples {
			add(partitionKey{f.scan.Histories[i].Topic, x.Partition}, x.To)
		}
	}
	return times
}

// idlePartitions returns the partitions whose newest record was read, and is older than idleAfter. A leak with keys can
// leave some partitions of its topic while it runs.
func (f *findings) idlePartitions() map[partitionKey]bool {
	idle := map[partitionKey]bool{}
	written := f.lastWrites()
	for i := range f.scan.Tails {
		key := partitionKey{f.scan.Tails[i].Topic, f.scan.Tails[i].Partition}
		idle[key] = f.scan.Started.Sub(written[key]) > idleAfter
	}
	return idle
}

// savedEntries returns the entries in the newest snapshot that a clean stop would leave of a partition, which has so
// many now. It also reports whether that snapshot would be from an earlier time, and larger.
func (f *findings) savedEntries(
	t *topicFacts, p *evidence.Partition, entries float64, written time.Time,
) (saved float64, stale bool) {
	if entries >= nearLimit || f.scan.Ended.Sub(written) < f.life.check() {
		return entries, false
	}
	// Kafka writes no new snapshot of a partition that has not grown, so the last one can be as old as its newest
	// record. The expiration may have been shortened since a leak stopped.
	stay := t.stay
	mayHaveStopped := t.pace.Activity != Running && !t.pace.Paused
	if mayHaveStopped && written.Sub(t.trend.End) < f.life.check() {
		stay = max(stay, day)
	}
	then := min(t.shares[p.Index]*t.forecast.Created(written.Add(-stay), written), t.loggedEntries(p))
	return max(then, entries), then > entries
}

// untilDiscard returns the time until a start discards a snapshot of the partition, or curve.Forever.
func (l *partitionLog) untilDiscard(now time.Time, kind startKind) time.Duration {
	for _, after := range slices.Compact([]time.Duration{0, l.growsLarge}) {
		p := l.at(now, after)
		if _, _, discards := p.load(kind); discards {
			return after
		}
	}
	return curve.Forever
}

// leavesProducers reports whether t exists, and its log is known to have short-lived producers. The restart of a
// healthy application would otherwise be taken for a week of them.
func (t *topicFacts) leavesProducers() bool {
	return t != nil && t.trend != nil && t.forecast != nil && (t.leak == realLeak || t.trend.recorded())
}

// at returns the partition at a time from now.
func (l *partitionLog) at(now time.Time, after time.Duration) storedPartition {
	p := l.now
	if l.growsLarge > 0 && after >= l.growsLarge {
		p.saved = max(p.saved, nearLimit)
	}
	if l.topic == nil {
		return p
	}
	created := func(from, to time.Time) float64 { return l.share * l.topic.forecast.Created(from, to) }
	then := now.Add(after)
	end := l.written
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

// segmentAgesOf returns a topic's segment.ms, and the longest time that a partition's last segment can span.
// written reports whether the partition gets writes now.
func segmentAgesOf(t *topicFacts, written bool) (configured, last time.Duration) {
	setting := t.segmentAgeSetting()
	ms := numberOf(setting.Value)
	if ms <= 0 {
		return segmentAgeDefault, segmentAgeDefault
	}
	age := min(evidence.Duration(ms/1000), lifeMax)
	// Kafka closes a segment only before an append. A value that was shortened after the last write has therefore
	// never applied.
	if !written && (strings.HasPrefix(setting.Source, "dynamic") || setting.Source == sourceGiven) {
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
	bytes := map[string]float64{}
	births := map[string]float64{}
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

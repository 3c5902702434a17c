package forecast

import (
	"slices"
	"strings"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// This file estimates what a starting broker would find in a partition of a running cluster, from the curve of its
// topic's producers.

const (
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
	future     curve.Pile
	growsLarge time.Duration

	// topic is nil if nothing suggests that the log has more producers than the heap. The later fields are then unset.
	topic *past.Topic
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
	i := slices.IndexFunc(logs, func(l partitionLog) bool { return l.now.PartitionKey == p.PartitionKey })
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
func (f *Forecast) estimateLogs() (out partitionLogs) {
	written := f.lastWrites()
	sizes := f.bytesPerProducer()
	startStay := setup.ReplacedExpirations(f.Scan.Brokers, f.Life.StateLife).AtStart
	idle := f.idlePartitions(written)
	estimated := map[past.PartitionKey]bool{}
	for _, t := range f.Topics {
		if t.Trend == nil || t.Forecast == nil {
			continue
		}
		live := f.Live(t)
		for i, p := range f.Partitions[t.Name] {
			key := past.PartitionKey{Topic: p.Topic, Index: p.Index}
			l := f.newestSnapshot(t, p, live.Each[i], calc.Later(written[key], t.Trend.Last))
			if t.LeavesProducers() {
				l.topic = t
				l.share = t.Shares[p.Index]
				l.written = calc.Later(written[key], t.Trend.Last)
				l.segmentAge, l.lastAge = segmentAgesOf(t, t.Pace.Activity == past.Running && !idle[key])
				l.segmentEntries = segmentEntriesOf(t, sizes[t.Name])
				l.startStay = max(t.Stay, startStay)
				l.unread = !f.HasHistory(t.Name)
				if p.RolledAtRestart { // The segment before the last still counts, and may be older than the setting.
					l.lastAge = max(l.lastAge, setup.SegmentAgeDefault)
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
	for i := range f.Scan.Partitions {
		p := &f.Scan.Partitions[i]
		key := past.PartitionKey{Topic: p.Topic, Index: p.Index}
		set := f.Sets[key]
		if set == nil || set.Producers < StartEntriesMin || estimated[key] {
			continue
		}
		size, _ := f.CountedSize(p.Topic, set)
		entries := float64(set.Producers)
		out = append(out, partitionLog{
			now:    storedPartition{PartitionKey: key, replicas: p.Replicas, size: size, held: entries, saved: entries},
			future: curve.Pile{Count: entries},
		})
	}
	return out
}

// newestSnapshot returns a partition that has so many entries now, without its segments. written is the time of its
// newest record that was read.
func (f *Forecast) newestSnapshot(
	t *past.Topic, p *evidence.Partition, entries float64, written time.Time,
) partitionLog {
	saved, stale := f.savedEntries(t, p, entries, written)
	l := partitionLog{
		now: storedPartition{
			PartitionKey: past.PartitionKey{Topic: p.Topic, Index: p.Index},
			replicas:     p.Replicas,
			leader:       p.Leader,
			size:         f.EntrySize(t),
			held:         entries,
			saved:        saved,
			logged:       t.LoggedEntries(p),
		},
		stale:  stale && saved >= nearLimit,
		future: t.Trend.Pile(t.Forecast, t.Shares[p.Index], entries, 1),
	}
	if t.Leak == past.NoLeak {
		return l
	}
	// A broker that has run out of memory gets no further entries.
	horizon := restartOutlook
	if f.Worst != nil && f.Worst.HeapMax > 0 {
		horizon = min(horizon, f.Worst.TimeLeft().Latest)
	}
	if until := l.future.Project(curve.High).Until(nearLimit); until <= horizon {
		l.growsLarge = max(until, time.Second)
	}
	return l
}

// lastWrites returns the time of the newest record that was read in each partition.
func (f *Forecast) lastWrites() map[past.PartitionKey]time.Time {
	times := map[past.PartitionKey]time.Time{}
	add := func(key past.PartitionKey, ms int64) { times[key] = calc.Later(times[key], time.UnixMilli(ms)) }
	for i := range f.Scan.Tails {
		add(past.PartitionKey{Topic: f.Scan.Tails[i].Topic, Index: f.Scan.Tails[i].Partition}, f.Scan.Tails[i].LastTime)
	}
	for i := range f.Scan.Histories {
		for _, x := range f.Scan.Histories[i].Samples {
			add(past.PartitionKey{Topic: f.Scan.Histories[i].Topic, Index: x.Partition}, x.To)
		}
	}
	return times
}

// idlePartitions returns the partitions whose newest record was read, and is older than idleAfter. A leak with keys can
// leave some partitions of its topic while it runs. written is the result of lastWrites.
func (f *Forecast) idlePartitions(written map[past.PartitionKey]time.Time) map[past.PartitionKey]bool {
	idle := map[past.PartitionKey]bool{}
	for i := range f.Scan.Tails {
		key := past.PartitionKey{Topic: f.Scan.Tails[i].Topic, Index: f.Scan.Tails[i].Partition}
		idle[key] = f.Scan.Started.Sub(written[key]) > idleAfter
	}
	return idle
}

// savedEntries returns the entries in the newest snapshot that a clean stop would leave of a partition, which has so
// many now. It also reports whether that snapshot would be from an earlier time, and larger.
func (f *Forecast) savedEntries(
	t *past.Topic, p *evidence.Partition, entries float64, written time.Time,
) (saved float64, stale bool) {
	if entries >= nearLimit || f.Scan.Ended.Sub(written) < f.Life.Check() {
		return entries, false
	}
	// Kafka writes no new snapshot of a partition that has not grown, so the last one can be as old as its newest
	// record. The expiration may have been shortened since a leak stopped.
	stay := t.Stay
	mayHaveStopped := t.Pace.Activity != past.Running && t.Trend.State() != past.Paused
	if mayHaveStopped && written.Sub(t.Trend.End) < f.Life.Check() {
		stay = max(stay, calc.Day)
	}
	then := min(t.Shares[p.Index]*t.Forecast.Created(written.Add(-stay), written), t.LoggedEntries(p))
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

// at returns the partition at a time from now.
func (l *partitionLog) at(now time.Time, after time.Duration) storedPartition {
	p := l.now
	if l.growsLarge > 0 && after >= l.growsLarge {
		p.saved = max(p.saved, nearLimit)
	}
	if l.topic == nil {
		return p
	}
	created := func(from, to time.Time) float64 { return l.share * l.topic.Forecast.Created(from, to) }
	then := now.Add(after)
	end := l.written
	if !l.topic.Trend.Stopped() {
		end = then
	}
	p.logged += created(now, then)
	if after > 0 {
		p.saved = max(p.saved, created(then.Add(-l.topic.Stay), then))
	}
	p.unexpired = created(then.Add(-l.startStay), then)

	// The last segment may be about to close, unless the scan has found its start.
	age := l.lastAge
	if after > 0 && !l.topic.Trend.Stopped() { // The next write applies segment.ms.
		age = l.segmentAge
	}
	start := calc.Later(end.Add(-age), l.closed)
	inSegment := created(start, end)
	p.base = created(start.Add(-l.topic.Stay), start)
	if l.unread { // The leak may be as old as the log.
		inSegment = max(inSegment, l.share*l.topic.Trend.Mean*end.Sub(start).Seconds())
		p.base = max(p.base, p.saved)
	}
	// A segment with an unknown start may also have just begun, with the present entries as its base.
	if l.closed.IsZero() || start.After(l.closed) {
		p.base = max(p.base, p.saved)
	}
	inSegment = min(inSegment, l.segmentEntries)
	stillValid := min(p.base, created(calc.Earlier(then.Add(-l.startStay), start), start))
	p.recovered = min(inSegment+stillValid, max(p.logged, p.saved))
	p.base = min(p.base, max(p.logged, p.saved))
	return p
}

// segmentAgesOf returns a topic's segment.ms, and the longest time that a partition's last segment can span.
// written reports whether the partition gets writes now.
func segmentAgesOf(t *past.Topic, written bool) (configured, last time.Duration) {
	setting := t.SegmentAgeSetting()
	ms := calc.NumberOf(setting.Value)
	if ms <= 0 {
		return setup.SegmentAgeDefault, setup.SegmentAgeDefault
	}
	age := min(evidence.Duration(ms/1000), setup.LifeMax)
	// Kafka closes a segment only before an append. A value that was shortened after the last write has therefore
	// never applied.
	if !written && (strings.HasPrefix(setting.Source, "dynamic") || setting.Source == setup.SourceGiven) {
		return age, max(age, setup.SegmentAgeDefault)
	}
	return age, age
}

// segmentEntriesOf returns the most producers in a segment of a topic, if each takes so many bytes of the log.
func segmentEntriesOf(t *past.Topic, bytesEach float64) float64 {
	const unlimited = 1e18
	if t.Topic == nil || bytesEach <= 0 {
		return unlimited
	}
	bytes := calc.NumberOf(t.Topic.Configs[setup.KeySegmentBytes].Value)
	if bytes <= 0 {
		return unlimited
	}
	if t.Share < past.AllNewborn {
		bytesEach /= mixedSlack
	}
	return bytes / bytesEach
}

// bytesPerProducer returns the bytes of each topic's log for one new producer, in the reads that had any.
func (f *Forecast) bytesPerProducer() map[string]float64 {
	bytes := map[string]float64{}
	births := map[string]float64{}
	for _, tails := range [][]evidence.Tail{f.Scan.Tails, f.Scan.Bursts} {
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

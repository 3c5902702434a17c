package diagnose

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/evidence"
)

// This file has the remedy for a running leak whose last segments a broker could not replay: smaller segments.

const (
	idSegments       = "R1-segments"
	keyRetention     = "retention.ms"
	keyCleanupPolicy = "cleanup.policy"
	// replayWanted is the share of the heap that a replay of the last segments may add after the remedy.
	replayWanted = 0.25
	// A segment has a log, two indexes and a snapshot, and Kafka maps both indexes into memory.
	segmentFiles = 4
	// segmentsMax is the most segments that the remedy may add to a broker. Their indexes take a quarter of the 65,530
	// mappings that Linux allows a process by default, and a broker that runs out of them dies.
	segmentsMax = 8_000
	// snapshotsBytesMax is the disk space for snapshots that is acceptable even if the topic's records take less.
	snapshotsBytesMax  = 10 << 30
	snapshotEntryBytes = 46
	// retentionAssumed is the period for which the cost is given if a topic's records are never deleted.
	retentionAssumed = 365 * day
)

// segmentAges are the values of segment.ms that the remedy proposes, the longest first.
var segmentAges = []time.Duration{2 * day, day, 12 * time.Hour, 6 * time.Hour, 4 * time.Hour, 2 * time.Hour, time.Hour}

// A segmentPlan is a shorter segment.ms for the topics that leak, and what it costs one broker.
type segmentPlan struct {
	age    time.Duration
	topics []*topicFacts
	fits   bool // the broker then starts with its heap

	period        time.Duration // the longest retention of the topics
	segments      float64
	snapshotBytes float64
	recordBytes   float64 // that the leaks write within the same time
}

func (p *segmentPlan) tooCostly() bool {
	return p.segments > segmentsMax || p.snapshotBytes > max(snapshotsBytesMax, p.recordBytes)
}

// planSegments returns the longest segment.ms with which a replay takes little of a broker's heap. If that is too
// costly, it returns a longer one with which the broker still starts. It returns nil if no running leak would get a
// shorter value.
func (f *findings) planSegments(hardest *start, heap float64) *segmentPlan {
	logs := slices.DeleteFunc(slices.Clone(f.logs), func(l partitionLog) bool {
		running := l.topic != nil && l.topic.pace.Activity != Stopped
		return !running || !slices.Contains(hardest.topics, l.topic.name) ||
			!slices.Contains(l.now.replicas, hardest.broker)
	})
	// The ages are tried from the longest on, and each shorter one costs more.
	var affordable, plan *segmentPlan
	for _, age := range segmentAges {
		next := f.segmentCost(logs, age)
		if len(next.topics) == 0 {
			continue
		}
		plan = next
		s := f.replayWith(hardest.broker, logs, age)
		plan.fits = s.bytes <= heap
		if plan.fits && !plan.tooCostly() {
			affordable = plan
		}
		if s.added <= replayWanted*heap && plan.fits {
			break
		}
	}
	if affordable != nil {
		return affordable
	}
	return plan
}

// replayWith returns a start after a crash in a week, if segments span at most age. It omits the snapshots, whose size
// follows from the expiration.
func (f *findings) replayWith(broker int32, logs []partitionLog, age time.Duration) start {
	var partitions []*storedPartition
	for _, l := range logs {
		l.segmentAge = min(l.segmentAge, age)
		l.startStay = 0
		p := l.at(f.scan.Ended, restartOutlook)
		p.saved = 0
		p.base = 0
		partitions = append(partitions, &p)
	}
	return f.startOf(broker, partitions, startKind{crashed: true, limited: f.limitsSnapshots()})
}

func (f *findings) segmentCost(logs []partitionLog, age time.Duration) *segmentPlan {
	plan := &segmentPlan{age: age}
	sizes := f.bytesPerProducer()
	for i := range logs {
		l := &logs[i]
		t := logs[i].topic
		if l.segmentAge <= age {
			continue
		}
		if !slices.Contains(plan.topics, t) {
			plan.topics = append(plan.topics, t)
		}
		period := retentionOf(t)
		perSecond := l.share * t.forecast.Created(f.scan.Ended, f.scan.Ended.Add(week)) / week.Seconds()
		segments := max(period.Seconds()/age.Seconds(), 1)
		snapshots := segments
		if f.version.most.below(2, 8) { // These versions keep only the snapshots of the last two segments.
			snapshots = min(segments, 2)
		}
		plan.period = max(plan.period, period)
		plan.segments += segments
		plan.snapshotBytes += snapshots * perSecond * t.stay.Seconds() * snapshotEntryBytes
		plan.recordBytes += perSecond * period.Seconds() * sizes[t.name]
	}
	return plan
}

// retentionOf returns the time for which a topic keeps its records, or retentionAssumed if there is no known limit.
func retentionOf(t *topicFacts) time.Duration {
	if t.topic == nil || t.topic.Configs[keyCleanupPolicy].Value == "compact" {
		return retentionAssumed
	}
	ms := numberOf(t.topic.Configs[keyRetention].Value)
	if ms <= 0 {
		return retentionAssumed
	}
	return time.Duration(min(ms, float64(lifeMax.Milliseconds()))) * time.Millisecond
}

// shortenSegments returns the step that keeps the replay after a crash small while the leak runs. Where no segment.ms
// does that at a fair cost, it returns a step with the heap for a start.
func (t *treatment) shortenSegments(risk *RestartRisk) Remedy {
	plan := risk.segments
	cost := fmt.Sprintf("Within %s, it adds %s files and %s of snapshots to %s.", inWords(plan.period),
		phrase.Count(plan.segments*segmentFiles), phrase.Bytes(plan.snapshotBytes), brokerName(risk.Broker))
	if slices.ContainsFunc(plan.topics, func(x *topicFacts) bool { return assumedRetention(x.topic, "") != nil }) {
		cost += " That retention is assumed."
	}
	if plan.tooCostly() || !plan.fits {
		heap := phrase.Bytes(t.replayHeap(risk.latestReplay))
		why := "A segment.ms of " + inWords(plan.age) + " would be the greater danger. " + cost
		if !plan.tooCostly() {
			why = "Even with a segment.ms of " + inWords(plan.age) + ", the replay would not fit into the heap."
		}
		return Remedy{
			ID:       "R1-start-heap",
			Kind:     kindFree,
			Priority: Next,
			Title:    "After a crash within a week, start the broker once with a heap of " + heap + ".",
			Effect:   "Only a repair of the application removes the danger.",
			Why:      why,
			Check:    t.follow(),
		}
	}
	var names []string
	millis := strconv.FormatInt(plan.age.Milliseconds(), 10)
	unread := false
	r := Remedy{
		ID:       idSegments,
		Kind:     kindFree,
		Priority: Next,
		Effect:   "From a partition's next write on, a start after a crash replays only that much. " + cost,
		Risk:     "Retention and compaction work on closed segments, so they remove records sooner. A consumer that reads later than retention.ms allows may lose records.",
		Why:      "A shorter expiration does not shorten the replay.",
		Undo:     comments("Undo this once the application is repaired, and each partition has had a later write."),
		Check:    t.follow(),
	}
	for _, topic := range plan.topics {
		names = append(names, topic.name)
		alter := "--alter --entity-type topics --entity-name" + value(topic.name)
		set := alter + " --add-config " + keySegmentAge + "="
		setting := topic.segmentAgeSetting()
		unread = unread || setting.Value == "" || setting.Source == sourceGiven
		r.Command = lines(r.Command, t.configs(set+millis))
		undo := alter + " --delete-config " + keySegmentAge
		if setting.Source == "dynamic-topic" {
			undo = set + phrase.ShellWordASCII(setting.Value)
		}
		r.Undo = lines(r.Undo, t.configs(undo))
	}
	if unread {
		r.Effect = prose(unlessShorter(keySegmentAge, millis), r.Effect)
		r.Undo = comments("If the topic had its own "+keySegmentAge+", set that again instead.") + r.Undo
	}
	if t.given.BrokerConfigs[keySegmentAge] != "" && unread {
		r.Effect = prose(r.Effect, "After this step, pass --broker-config "+keySegmentAge+"="+millis+" to each scan.")
		// A scan that cannot read the setting would keep assuming the given value, so the check passes the new one.
		after := t.shell
		after.given.BrokerConfigs = after.given.BrokerConfigs.With(evidence.BrokerConfigs{keySegmentAge: millis})
		r.Check = after.follow()
	}
	r.Title = fmt.Sprintf("Make Kafka close the segments of %s after %s. This needs no restart.", namesWords(names), inWords(plan.age))
	return r
}

package forecast

import (
	"slices"
	"time"

	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/setup"
)

const (
	// replayWanted is the share of the heap that a replay of the last segments may add after the remedy.
	replayWanted = 0.25
	// segmentsMax is the most segments that the remedy may add to a broker. Their indexes take a quarter of the 65,530
	// mappings that Linux allows a process by default, and a broker that runs out of them dies.
	segmentsMax = 8_000
	// snapshotsBytesMax is the disk space for snapshots that is acceptable even if the topic's records take less.
	snapshotsBytesMax  = 10 << 30
	SnapshotEntryBytes = 46
	// RetentionAssumed is the period for which the cost is given if a topic's records are never deleted.
	RetentionAssumed = 365 * calc.Day
)

// segmentAges are the values of segment.ms that the remedy proposes, the longest first.
var segmentAges = []time.Duration{
	2 * calc.Day, calc.Day, 12 * time.Hour, 6 * time.Hour, 4 * time.Hour, 2 * time.Hour, time.Hour,
}

// A segmentPlan is a shorter segment.ms for the topics that leak, and what it costs one broker.
type segmentPlan struct {
	Age    time.Duration
	Topics []string
	Fits   bool // the broker then starts with its heap

	Period        time.Duration // the longest retention of the topics
	Segments      float64
	SnapshotBytes float64
	recordBytes   float64 // that the leaks write within the same time
}

func (p *segmentPlan) TooCostly() bool {
	return p.Segments > segmentsMax || p.SnapshotBytes > max(snapshotsBytesMax, p.recordBytes)
}

// planSegments returns the longest segment.ms with which a replay takes little of a broker's heap. If that is too
// costly, it returns a longer one with which the broker still starts. It returns nil if no running leak would get a
// shorter value.
func (f *Forecast) planSegments(hardest *Start, heap float64) *segmentPlan {
	logs := slices.DeleteFunc(slices.Clone(f.logs), func(l partitionLog) bool {
		running := l.topic != nil && !l.topic.Trend.Stopped()
		return !running || !slices.Contains(hardest.topics, l.topic.Name) ||
			!slices.Contains(l.now.replicas, hardest.Broker)
	})
	// The ages are tried from the longest on, and each shorter one costs more.
	var affordable, plan *segmentPlan
	for _, age := range segmentAges {
		next := f.segmentCost(logs, age)
		if len(next.Topics) == 0 {
			continue
		}
		plan = next
		s := f.replayWith(hardest.Broker, logs, age)
		plan.Fits = s.Bytes <= heap
		if plan.Fits && !plan.TooCostly() {
			affordable = plan
		}
		if s.added <= replayWanted*heap && plan.Fits {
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
func (f *Forecast) replayWith(broker int32, logs []partitionLog, age time.Duration) Start {
	var partitions []*storedPartition
	for _, l := range logs {
		l.segmentAge = min(l.segmentAge, age)
		l.startStay = 0
		p := l.at(f.Scan.Ended, restartOutlook)
		p.saved = 0
		p.base = 0
		partitions = append(partitions, &p)
	}
	return f.startOf(broker, partitions, startKind{crashed: true, limited: f.limitsSnapshots()})
}

func (f *Forecast) segmentCost(logs []partitionLog, age time.Duration) *segmentPlan {
	plan := &segmentPlan{Age: age}
	sizes := f.bytesPerProducer()
	for i := range logs {
		l := &logs[i]
		t := logs[i].topic
		if l.segmentAge <= age {
			continue
		}
		plan.Topics = calc.AppendUnique(plan.Topics, t.Name)
		period := retentionOf(t)
		perSecond := l.share * t.Forecast.Created(f.Scan.Ended, f.Scan.Ended.Add(calc.Week)) / calc.Week.Seconds()
		segments := max(period.Seconds()/age.Seconds(), 1)
		snapshots := segments
		if f.Version.Most.Below(2, 8) { // These versions keep only the snapshots of the last two segments.
			snapshots = min(segments, 2)
		}
		plan.Period = max(plan.Period, period)
		plan.Segments += segments
		plan.SnapshotBytes += snapshots * perSecond * t.Stay.Seconds() * SnapshotEntryBytes
		plan.recordBytes += perSecond * period.Seconds() * sizes[t.Name]
	}
	return plan
}

// retentionOf returns the time for which a topic keeps its records, or RetentionAssumed if there is no known limit.
func retentionOf(t *past.Topic) time.Duration {
	if t.Topic == nil || t.Topic.Configs[setup.KeyCleanupPolicy].Value == "compact" {
		return RetentionAssumed
	}
	ms := calc.NumberOf(t.Topic.Configs[setup.KeyRetention].Value)
	if ms <= 0 {
		return RetentionAssumed
	}
	return time.Duration(min(ms, float64(setup.LifeMax.Milliseconds()))) * time.Millisecond
}

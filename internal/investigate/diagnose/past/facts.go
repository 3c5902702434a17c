// Package past is the first stage of a diagnosis: what has happened. It gives each topic a curve and a trend, and
// decides which topics, transactional ids and groups leak.
package past

import (
	"maps"
	"math"
	"slices"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// A Source is what one kind of evidence can show. A rule asks for the property that it needs.
type Source struct {
	Present   bool // the brokers were seen at work, so there are current rates, and commands can reach them
	Metadata  bool // the brokers reported their ids, offsets and entries, independently of the samples
	Snapshots bool // the snapshots and segments were counted, and the broker's next step is to load them

	Counts, HeapMeasure string // what counted the entries of a heap, and what would measure the rest of it
}

var (
	runningCluster = Source{Present: true, Metadata: true, Counts: evidence.SourceMetrics, HeapMeasure: "--metrics"}
	brokerFiles    = Source{Snapshots: true, Counts: "the broker's files", HeapMeasure: "a histogram"}
)

// Input is a scan with its indexes, and with the settings that follow from it directly.
type Input struct {
	Scan         *evidence.Scan
	Source       Source
	Version      setup.Releases
	Life         setup.Life
	HeapMax      int64 // of any broker, given or by metrics: decides the size of pointers
	Partitions   map[string][]*evidence.Partition
	Sets         map[PartitionKey]*evidence.ProducerSet
	Histories    map[HistoryKey][]*evidence.History
	bursts       map[string]*topicSample
	Metrics      map[int32]BrokerMetric
	Missing      []MissingBroker
	coordinators map[evidence.Kind]map[int32]float64 // each broker's part of the transactional ids and groups
	Counter      CounterBirths
	Remembered   entryTotals
}

// Facts is what has happened. It does not change after Observe has returned.
type Facts struct {
	*Input
	holidays  holidayRule
	IDs       idHistory
	Topics    []*Topic // every sampled topic, in the order of names
	ByName    map[string]*Topic
	Leftovers []Leftover
	Births    Births
	// rolloutIDs is the number of the counter's ids that a rolling restart took during the scan.
	rolloutIDs float64

	// These fields describe how far the evidence reaches.
	Covered     float64
	setsBasis   evidence.Basis
	Omitted     float64  // the most entries that partitions can have which were neither counted nor estimated
	Undecided   []string // see undecidedTopics
	Unexplained Unexplained
}

// brokersOf is how many brokers the cluster has, as far as that is known.
func brokersOf(s *evidence.Scan) int { return max(len(s.Brokers), s.Cluster.BrokersLeast) }

// Observe returns what has happened by the end of a scan. It does not change the scan.
func Observe(s *evidence.Scan) *Facts {
	if s.Remains {
		return inputOf(s, brokerFiles).observeFiles()
	}
	return inputOf(s, runningCluster).observeCluster(allHolidays)
}

// IfRepaired returns the facts under the assumption that no stopped leak is only on holiday.
func (f *Facts) IfRepaired() *Facts { return f.observeCluster(pausedHolidays) }

func inputOf(s *evidence.Scan, source Source) *Input {
	s = setup.WithGivenTopics(s)
	in := &Input{
		Scan: s, Source: source, Version: setup.ReleasesOf(&s.Cluster, s.Given), Life: LifeOfScan(s), HeapMax: s.Given.HeapBytes,
		Partitions: partitionsByTopic(s), Sets: exactSets(s), Histories: historiesOf(s), bursts: burstsOf(s),
		Metrics: metricsOf(s), Missing: missingBrokers(s), Counter: BirthsByCounter(s),
	}
	for _, m := range in.Metrics {
		if s.Given.HeapBytes <= 0 {
			in.HeapMax = max(in.HeapMax, int64(math.Min(m.HeapMax, 1e18)))
		}
	}
	in.coordinators = in.coordinatorShares()
	return in
}

// sample returns facts in which each topic has the curve of its own samples.
func (in *Input) sample(holidays holidayRule) *Facts {
	f := &Facts{Input: in, holidays: holidays, ByName: map[string]*Topic{}}
	for _, sample := range samplesOf(in.Scan) {
		t := in.sampledTopic(sample)
		f.Topics, f.ByName[t.Name] = append(f.Topics, t), t
	}
	f.IDs = f.readIDs()
	return f
}

// observeCluster applies the rules for a running cluster, whose id counter completes the samples.
func (in *Input) observeCluster(holidays holidayRule) *Facts {
	f := in.sample(holidays)
	f.revise(f.limitedByIDs())
	f.revise(f.followingIDs())
	f.revise(f.extendedByIDs())
	f.revise(f.suspectedHideout())
	f.revise(f.withRetainedPauses())
	for _, t := range f.Topics {
		f.settle(t)
	}
	f.foresee()
	f.fitHeap()
	f.classify()

	f.Births = f.birthRate()
	f.Covered = f.coverage()
	f.rolloutIDs = f.countRolloutIDs()
	f.Unexplained = f.unexplained()
	f.Undecided = f.undecidedTopics()
	f.Omitted = f.omittedEntries()
	f.setsBasis = f.basisOfSets()
	return f
}

// revise replaces topics by the copies to which a rule has given a better curve. No other code changes a sampled curve.
func (f *Facts) revise(revised []Topic) {
	for _, t := range revised {
		*f.ByName[t.Name] = t
	}
}

// withCurve returns a copy of the topic that has another curve, and the shape of that.
func (t Topic) withCurve(c *curve.Curve) Topic {
	t.curve, t.Shape = c, c.Shape(t.now.rate)
	return t
}

// Suspected returns the topics that leak or may, in the order of names.
func (f *Facts) Suspected() []*Topic {
	return slices.DeleteFunc(slices.Clone(f.Topics), func(t *Topic) bool { return t.Leak == NoLeak })
}

// MinorTopics returns the topics whose short-lived producers are too few to matter.
func (f *Facts) MinorTopics() []*Topic {
	return slices.DeleteFunc(slices.Clone(f.Topics), func(t *Topic) bool { return !t.Minor })
}

// stay is how long an entry of the topic stays: longer where its records are dated in the future.
func (in *Input) stay(t *Topic) time.Duration {
	stay := in.Life.StayOf(t.Topic)
	if t.Future > 0 && t.Batches > 0 {
		stay += calc.Scaled(max(evidence.Between(t.at, t.FutureTime), 0), min(float64(t.Future)/float64(t.Batches), 1))
	}
	return stay
}

func (in *Input) InternalTopics() map[string]bool {
	internal := map[string]bool{}
	for i := range in.Scan.Topics {
		internal[in.Scan.Topics[i].Name] = in.Scan.Topics[i].Internal
	}
	return internal
}

// coverage is the share of what could hold live producers that was sampled: partitions weighted by their bound, internal topics left out.
func (f *Facts) coverage() float64 {
	internal := f.InternalTopics()
	// A sample of a topic's partitions stands for all of them, unless it is what remained after failed reads.
	tails := f.Scan.Source(evidence.SourceTails)
	failed := tails != nil && len(tails.Errors) > 0
	var c calc.Share
	for _, name := range slices.Sorted(maps.Keys(f.Partitions)) {
		if internal[name] {
			continue
		}
		for _, p := range f.Partitions[name] {
			weight := float64(p.Bound())
			if weight < 0 {
				weight = 1
			}
			c.Whole += weight
			if t := f.ByName[name]; t != nil && t.Sampled > 0 && (!failed || t.sampleOf(p.Index) != nil) && p.Leader >= 0 && !f.IsMissing(p.Leader) {
				c.Part += weight
			}
		}
	}
	c.Whole += float64(max(f.Scan.PartitionsLeftOut, 0))
	if c.Whole == 0 {
		return 1
	}
	return c.Of()
}

// FactsFor returns the facts of a topic. They are empty if it was not sampled.
func (f *Facts) FactsFor(topic string) *Topic {
	if t := f.ByName[topic]; t != nil {
		return t
	}
	return factsOf(&topicSample{Name: topic}, 0, true)
}

// SegmentAgeSetting returns a topic's segment.ms, or the zero value if it was not read.
func (t *Topic) SegmentAgeSetting() evidence.Value {
	if t == nil || t.Topic == nil {
		return evidence.Value{}
	}
	return t.Topic.Configs[setup.KeySegmentAge]
}

// LeavesProducers reports whether t exists, and its log is known to have short-lived producers. The restart of a
// healthy application would otherwise be taken for a week of them.
func (t *Topic) LeavesProducers() bool {
	return t != nil && t.Trend != nil && t.Forecast != nil && (t.Leak == RealLeak || t.Trend.Recorded())
}

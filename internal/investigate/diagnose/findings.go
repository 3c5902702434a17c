package diagnose

import (
	"maps"
	"math"
	"slices"
	"time"

	"ottla/internal/investigate/evidence"
)

// findings are what the rules have found so far; each rule reads what those before it left.
type findings struct {
	scan        *evidence.Scan
	version     releases
	life        life
	heapMax     int64   // of any broker, given or by metrics: decides the size of pointers
	cleaner     float64 // bytes of the log cleaner's buffer
	partitions  map[string][]*evidence.Partition
	sets        map[partitionKey]*evidence.ProducerSet
	setsBasis   evidence.Basis
	omitted     float64 // the most entries that partitions can have which were neither counted nor estimated
	histories   map[historyKey][]*evidence.History
	bursts      map[string]*topicSample
	undecided   []string // see undecidedTopics
	unaccounted issued
	counter     CounterBirths
	remembered  entryTotals
	ids         idHistory
	topics      []*topicFacts // every sampled topic, in the order of names
	byName      map[string]*topicFacts
	ranked      []*topicFacts // those that leak or may: largest first
	births      Births
	missing     []MissingBroker
	leftovers   []Leftover
	heap        []Heap
	loaded      map[int32]*load // by broker
	logs        partitionLogs
	// unattributed is the part of loaded that no topic accounts for, by kind and broker.
	unattributed map[evidence.Kind]map[int32]*load
	coordinators map[evidence.Kind]map[int32]float64 // each broker's part of the transactional ids and groups
	covered      float64
	readers      *consumerIndex // made when the first topic is asked about
	metrics      map[int32]brokerMetric
	// birthsOfTopics: the rate of births is the sum of the sampled topics, so that what they explain of it says nothing.
	birthsOfTopics bool
	// repaired makes the forecast assume that no stopped leak is only on holiday.
	repaired bool
	// safeIfRepaired is set if a stopped leak may be on holiday, and no heap is in danger unless it returns.
	safeIfRepaired bool
}

// brokersOf is how many brokers the cluster has, as far as that is known.
func brokersOf(s *evidence.Scan) int { return max(len(s.Brokers), s.Cluster.BrokersLeast) }

// share is a part of a whole; known if the whole is not zero.
type share struct{ part, whole float64 }

func (s share) known() bool { return s.whole > 0 }

func (s share) of() float64 {
	if s.whole <= 0 {
		return 0
	}
	return math.Min(s.part/s.whole, 1)
}

// examine applies the rules in their order.
func examine(s *evidence.Scan) *findings {
	f := examineWith(s, false)
	if slices.ContainsFunc(f.trends(), func(t *trend) bool { return t.onHoliday && t.pace.Activity == Stopped }) {
		rest := examineWith(s, true)
		f.safeIfRepaired = len(rest.heap) > 0 && !rest.endangered() && rest.heap[0].Deadline() > forecastMax
	}
	return f
}

// examineWith is examine with a given value of findings.repaired.
func examineWith(s *evidence.Scan, repaired bool) *findings {
	s = withGivenTopics(s)
	f := &findings{
		scan: s, version: releasesOf(&s.Cluster, s.Given), life: lifeOfScan(s),
		partitions: partitionsByTopic(s), byName: map[string]*topicFacts{}, sets: exactSets(s), heapMax: s.Given.HeapBytes, remembered: entryTotalsOf(s),
		cleaner: cleanerBufferOfScan(s), metrics: metricsOf(s), histories: historiesOf(s), bursts: burstsOf(s),
		repaired: repaired,
	}
	for _, m := range f.metrics {
		if s.Given.HeapBytes <= 0 {
			f.heapMax = max(f.heapMax, int64(math.Min(m.heapMax, 1e18)))
		}
	}
	f.counter = BirthsByCounter(s)
	most := f.counter.counterMost(len(s.Brokers))
	f.missing, f.coordinators = missingBrokers(s), f.coordinatorShares()
	for _, t := range samplesOf(s) {
		facts := factsOf(t, most, len(f.missing) == 0)
		f.topics, f.byName[t.name] = append(f.topics, facts), facts
	}
	f.trace()
	f.fitHeap()
	f.judge()
	f.undecided = f.undecidedTopics()
	f.births, f.setsBasis = f.birthRate(), f.basisOfSets()
	f.covered = f.coverage()
	f.heap = f.heaps()
	f.weigh()
	f.unaccounted = f.unaccountedIDs()
	f.logs = f.storedLogs()
	return f
}

// stay is how long an entry of the topic stays: longer where its records are dated in the future.
func (f *findings) stay(t *topicFacts) time.Duration {
	stay := f.life.stay(t.topic)
	if t.future > 0 && t.batches > 0 {
		stay += scaled(max(evidence.Between(t.at, t.futureTime), 0), min(float64(t.future)/float64(t.batches), 1))
	}
	return stay
}

func (f *findings) internalTopics() map[string]bool {
	internal := map[string]bool{}
	for i := range f.scan.Topics {
		internal[f.scan.Topics[i].Name] = f.scan.Topics[i].Internal
	}
	return internal
}

// coverage is the share of what could hold live producers that was sampled: partitions weighted by their bound, internal topics left out.
func (f *findings) coverage() float64 {
	if f.scan.Remains {
		return f.inspectedShare()
	}
	internal := f.internalTopics()
	// A sample of a topic's partitions stands for all of them, unless it is what remained after failed reads.
	tails := f.scan.Source(evidence.SourceTails)
	failed := tails != nil && len(tails.Errors) > 0
	var c share
	for _, name := range slices.Sorted(maps.Keys(f.partitions)) {
		if internal[name] {
			continue
		}
		for _, p := range f.partitions[name] {
			weight := float64(p.Bound())
			if weight < 0 {
				weight = 1
			}
			c.whole += weight
			if t := f.byName[name]; t != nil && t.sampled > 0 && (!failed || t.sampleOf(p.Index) != nil) && p.Leader >= 0 && !f.isMissing(p.Leader) {
				c.part += weight
			}
		}
	}
	c.whole += float64(max(f.scan.PartitionsLeftOut, 0))
	if c.whole == 0 {
		return 1
	}
	return c.of()
}

// leakTopics returns the topics that certainly have a leak, running or not, the largest first.
func (f *findings) leakTopics() []*topicFacts {
	return slices.DeleteFunc(slices.Clone(f.ranked), func(t *topicFacts) bool { return t.leak != realLeak })
}

// openSuspects returns the topics that may leak, and have not been seen to stop.
func (f *findings) openSuspects() []*topicFacts {
	return slices.DeleteFunc(slices.Clone(f.ranked), func(t *topicFacts) bool {
		return t.leak != maybeLeak || t.pace.Activity == Stopped
	})
}

// leaks reports whether there certainly is a leak of any kind, running or not.
func (f *findings) leaks() bool {
	return len(f.leakTopics()) > 0 || slices.ContainsFunc(f.leftovers, func(l Leftover) bool { return l.Leaks })
}

// running reports whether there is a leak that has not been seen to stop.
func (f *findings) running() bool {
	return slices.ContainsFunc(f.leakTopics(), func(t *topicFacts) bool { return t.pace.Activity != Stopped }) ||
		slices.ContainsFunc(f.leftovers, func(l Leftover) bool { return l.Leaks && l.growing })
}

// fillsIfResumed returns Verdict.ifResumed.
func (f *findings) fillsIfResumed() bool {
	mayResume := slices.ContainsFunc(f.trends(), func(t *trend) bool { return t.mayResume || t.onHoliday })
	othersMayFill := (f.running() || len(f.openSuspects()) > 0) && !f.safeIfRepaired
	if !mayResume || othersMayFill || len(f.heap) == 0 {
		return false
	}
	return f.heap[0].Deadline() > 0 && f.heap[0].Deadline() <= forecastMax
}

func (f *findings) verdict() *Verdict {
	s := f.scan
	v := &Verdict{
		Schema: VerdictSchema, Tool: s.Tool, At: s.Ended, Cluster: s.Cluster, Bootstrap: s.Bootstrap, Version: f.version.String(),
		Brokers: len(s.Brokers), Topics: len(s.Topics), Partitions: len(s.Partitions) + max(s.PartitionsLeftOut, 0),
		Births: f.births, Life: f.life.StateLife, Heap: f.heap, Leftovers: f.leftovers, Missing: f.missing,
	}
	if v.Topics == 0 {
		v.Topics = len(f.partitions)
	}
	v.Onset = f.onset()
	f.explain(v)
	if len(v.Heap) > 0 {
		v.Worst = &v.Heap[0]
	}
	v.ifResumed = f.fillsIfResumed()
	v.running = f.running() || len(f.openSuspects()) > 0
	v.onHoliday = slices.ContainsFunc(f.trends(), func(t *trend) bool { return t.onHoliday })
	v.Horsemen = f.unproven([]Horseman{f.recreated(), f.idempotence(), f.longLife(), f.noStableID(), f.idChurn(), f.immortal()})
	v.OnHeap = f.onHeap()
	v.Growth = f.remembered.growth
	v.Level = f.level(v)
	v.Exit = v.Level.Exit()
	v.Others = f.others()
	v.Blind = f.blind()
	v.Ledger = f.ledger(v)
	v.Course, v.Certainty = f.course(), f.certainty()
	f.addStarts(v)
	v.Restart = f.restartRisk(f.logs)
	// The entries that a killed broker held are gone. What matters is what its start will rebuild.
	if s.Remains && f.death() == nil && v.RestartUnsafe() {
		v.rankByStart()
	}
	v.Remedies = withEndTransactions(remedies(s, v), s)
	markDenied(s, v.Remedies)
	v.Assumed = f.assumptions(v)
	if s.Remains {
		f.describeRemains(v)
		v.Details = appendUnique(v.Details, assumedWords(f.assumedForStart(v)))
		if v.Restart != nil {
			v.Details = slices.Insert(v.Details, 0, v.Restart.Warning)
		}
		return v
	}
	ids := f.leftover(evidence.TransactionalIDs) // Their producers may have entries in the topics that were not read.
	v.unexplained = f.unexplained() || ids.Unattributed && ids.growing && f.covered < 1 || f.unreadLeaks() != nil ||
		slices.ContainsFunc(f.unchecked(), func(k evidence.Kind) bool { return !f.switchedOff(k) })
	v.Partial = f.life.Bounded == "" && (f.missesProducers() || f.unchecked() != nil)
	v.Covers, v.Holding, v.Migration = f.covers(), f.holding(v), migration(s, v)
	v.Sentence, v.Details = f.sentence(v)
	v.Details = append(f.ignoredHeapsWords(), v.Details...)
	if v.Restart != nil {
		v.Details = slices.Insert(v.Details, 0, v.Restart.Warning)
	}
	return v
}

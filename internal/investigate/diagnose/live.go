package diagnose

import (
	"math"
	"slices"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/evidence"
)

// liveEntries is how many entries of one topic live now, on one replica.
type liveEntries struct {
	count  float64 // -1: not known
	bound  float64 // by offsets; -1: not known
	source string
	exact  bool
	each   []float64 // for each of the topic's partitions
}

type partitionKey struct {
	topic string
	index int32
}

// exactSets are the largest answer of DescribeProducers for each partition: a follower may lag.
func exactSets(s *evidence.Scan) map[partitionKey]*evidence.ProducerSet {
	out := map[partitionKey]*evidence.ProducerSet{}
	for i := range s.Sets {
		set := &s.Sets[i]
		if set.Error != "" || set.Producers < 0 {
			continue
		}
		key := partitionKey{set.Topic, set.Partition}
		if before := out[key]; before == nil || set.Producers > before.Producers {
			out[key] = set
		}
	}
	return out
}

// age returns the seconds since a topic's leak began, or +Inf if that is unknown. With young set, it also takes the first
// new producer of the sample for the start, if the sample reaches well before it.
func (f *findings) age(t *topicFacts, young bool) float64 {
	if t.trend.recorded() {
		return t.trend.age()
	}
	now := float64(f.scan.Ended.UnixMilli())
	began := math.Inf(-1)
	if o := f.pastOf(t); o != nil && o.Known {
		began = float64(o.At.UnixMilli())
	} else if f.kink.known {
		began = f.kink.at
	}
	// The oldest record may be younger than the topic where retention cut it, which only matters below the state's life.
	if c := t.topic; c != nil && c.FirstTime > 0 && now > float64(c.FirstTime) && !f.cutByRetention(c) && !slices.ContainsFunc(f.partitions[t.name], f.outlivesRecords) {
		began = math.Max(began, float64(c.FirstTime))
	}
	if young && (t.reached || float64(t.firstBirth-t.common) > overGaps*t.meanGap()) {
		began = math.Max(began, float64(t.firstBirth))
	}
	return math.Max((now-began)/1000, f.leastAge(t))
}

// activeSeconds returns for how long a topic has got new producers within the last life seconds.
func (f *findings) activeSeconds(t *topicFacts, life float64) float64 {
	unseen := 0.0
	if f.scan.Remains { // A topic's files may end long before the others.
		unseen = math.Max(float64(f.scan.Ended.UnixMilli()-t.at)/1000, 0)
	}
	return math.Max(math.Min(f.age(t, t.over), life)-t.quiet()-unseen, 0)
}

func (f *findings) cutByRetention(t *evidence.Topic) bool {
	retention := numberOf(t.Configs["retention.ms"].Value) / 1000
	return retention > 0 && float64(f.scan.Ended.UnixMilli()-t.FirstTime)/1000 > 0.5*retention
}

// outlivesRecords reports whether a partition may have entries on the heap whose records were deleted.
func (f *findings) outlivesRecords(p *evidence.Partition) bool {
	return p.Trimmed() && !f.life.TrimmingHelps && !f.life.keptWithRecords && !f.scan.Remains
}

// entriesBound returns the most entries that a partition can have, or -1 if its offsets do not show that.
func (f *findings) entriesBound(p *evidence.Partition) float64 {
	if f.outlivesRecords(p) {
		return -1
	}
	return float64(p.Bound())
}

// live counts a topic's entries in each partition: exactly where a broker listed them, else from its curve, its records or the rate,
// and never above the number of its records.
func (f *findings) live(t *topicFacts) liveEntries {
	parts := f.partitions[t.name]
	out := liveEntries{exact: true, each: make([]float64, len(parts))}
	density, byRate := f.entriesPerRecord(t), t.whileActive*f.activeSeconds(t, t.stay)
	if most := f.counter.counterMost(len(f.scan.Brokers)); most > 0 && t.foreign == 0 {
		byRate = math.Min(byRate, float64(most)*t.fanOut)
	}
	byCurve := 0.0
	if t.forecast != nil {
		byCurve = t.forecast.Held(0, curve.Likely) * f.calibrationOf(t)
	}
	for i, p := range parts {
		set, bound := f.sets[partitionKey{p.Topic, p.Index}], f.entriesBound(p)
		if bound < 0 || out.bound < 0 {
			out.bound = -1
		} else {
			out.bound += bound
		}
		source := evidence.SourceSets
		switch {
		case set != nil:
			out.each[i] = f.carriedOn(t, set, t.rateIn(p))
		case bound == 0 && !(f.life.keptWithRecords && t.forecast != nil):
			continue
		case t.forecast != nil:
			out.each[i], source = byCurve*t.partOf(p), evidence.SourceHistory+": new entries within an entry's lifetime"
			if bound > 0 && !f.life.keptWithRecords {
				out.each[i] = math.Min(out.each[i], bound+t.rateIn(p)*f.scanSeconds())
			}
		case bound > 0 && density > 0:
			out.each[i], source = bound*density, evidence.SourceOffsets+": number of records recent enough to still have a producer entry, multiplied by the producers per record"
		default:
			out.each[i], source = byRate*t.partOf(p), "computed: rate x min(age of the leak, entry lifetime)"
			// The offsets were read before the tails, so what came since is allowed on top.
			if bound > 0 {
				out.each[i] = math.Min(out.each[i], bound+t.rateIn(p)*f.scanSeconds())
			} else if f.outlivesRecords(p) {
				out.each[i] = math.Min(out.each[i], float64(max(p.End, 0)))
			}
		}
		if out.count += out.each[i]; out.exact {
			out.exact, out.source = set != nil, source
		}
	}
	out.count, out.exact = finite(out.count), out.exact && out.source != ""
	if len(parts) == 0 {
		out.count, out.bound = -1, -1
	}
	return out
}

// entriesPerRecord is how many entries a record of the topic stands for, where nearly all of its traffic is newborn and always was: then
// records count producers better than a rate, which varies. 0 where that is not so: a topic that was written to before the leak
// began may hold records of a healthy time.
func (f *findings) entriesPerRecord(t *topicFacts) float64 {
	if t.share < allNewborn || t.offsets <= 0 {
		return 0
	}
	begun := 0.0 // not known: as old as can be
	if t.topic != nil {
		begun = float64(t.topic.FirstTime)
	}
	if age := f.age(t, false); age < t.stay && begun < float64(f.scan.Ended.UnixMilli())-1000*(age+onsetSlackSeconds) {
		return 0
	}
	entries := int64(0)
	for i := range t.producers {
		entries += int64(max(1, t.producers[i].partitions))
	}
	return math.Min(float64(entries+t.leftOut)/t.offsets, 1)
}

const (
	// allNewborn is the share of newborn producers from which on a topic's records are those of the leak.
	allNewborn = 0.9
	// onsetSlackSeconds: a topic whose first record is this much older than the onset was there before it.
	onsetSlackSeconds = 600
)

// carriedOn is what a set has become by the end of the scan: a storm goes on while the other sources are asked.
func (f *findings) carriedOn(t *topicFacts, set *evidence.ProducerSet, perSecond float64) float64 {
	n := float64(set.Producers)
	if t.pace.Activity != Running {
		return n
	}
	late := math.Max(math.Min(f.scan.Ended.Sub(set.At).Seconds(), f.scanSeconds()), 0)
	return math.Max(n, math.Min(n+perSecond*late, perSecond*t.stay))
}

// entriesBasis returns how well the entries of a broker are known without metrics.
func (f *findings) entriesBasis(broker int32) evidence.Basis {
	if f.isMissing(broker) || len(f.scan.Partitions) == 0 {
		return evidence.Estimated
	}
	return f.setsBasis
}

// basisOfSets returns how well the entries of the applications' partitions are known. Without a broker's list, only
// those of a suspect topic are estimated, and the others are omitted. The figure is a lower bound if both the offsets
// and the counter leave room for an earlier leak among those.
func (f *findings) basisOfSets() evidence.Basis {
	internal, basis, omitted := f.internalTopics(), evidence.Counted, 0.0
	for i := range f.scan.Partitions {
		p := &f.scan.Partitions[i]
		bound := f.entriesBound(p)
		if bound == 0 || internal[p.Topic] || f.sets[partitionKey{p.Topic, p.Index}] != nil {
			continue
		}
		if bound < 0 {
			bound = math.Inf(1)
		}
		if basis = evidence.Estimated; f.factsFor(p.Topic).leak == noLeak && !f.scan.Remains && (!f.hasHistory(p.Topic) || f.outlivesRecords(p)) {
			omitted += bound
		}
	}
	if ever := f.counter.Ever(); ever >= 0 {
		omitted = min(omitted, float64(ever))
	}
	if f.omitted = omitted; f.couldMatter(omitted) {
		return evidence.AtLeast
	}
	return basis
}

// mayHideEntries reports whether a broker may have many more entries than were found.
func (f *findings) mayHideEntries() bool {
	return slices.ContainsFunc(f.heap, func(h Heap) bool { return len(h.Parts) > 0 && h.Parts[0].Basis == evidence.AtLeast })
}

// scanSeconds is how long the scan took, as far as that makes sense.
func (f *findings) scanSeconds() float64 {
	return math.Max(math.Min(f.scan.Ended.Sub(f.scan.Started).Seconds(), 3600), 0)
}

// brokerMetric is what a metrics endpoint said of one broker.
type brokerMetric struct {
	entries                float64 // -1: not known
	heapMax, used, afterGC float64 // 0: not known
	inits, produces        float64 // since the start; 0: not known
}

// metricsSource names the origin of f.metrics. An autopsy passes the figures from a broker's files as metrics.
func (f *findings) metricsSource() string {
	if f.scan.Remains {
		return "the broker's files"
	}
	return evidence.SourceMetrics
}

// metricsOf is the last reading of each broker. An endpoint that does not say its broker counts where there is one broker only.
func metricsOf(s *evidence.Scan) map[int32]brokerMetric {
	out := map[int32]brokerMetric{}
	for i := range s.Metrics {
		m := &s.Metrics[i]
		id := m.Broker
		if id < 0 {
			if len(s.Brokers) != 1 {
				continue
			}
			id = s.Brokers[0].ID
		}
		value := func(name string, missing float64) float64 {
			if n, has := m.Values[name]; has && !math.IsNaN(n) && n >= 0 {
				return finite(n)
			}
			return missing
		}
		out[id] = brokerMetric{
			entries: value(evidence.MetricProducerIDs, -1), heapMax: value(evidence.MetricHeapMax, 0), used: value(evidence.MetricHeapUsed, 0),
			afterGC: value(evidence.MetricHeapAfterGC, 0), inits: value(evidence.MetricInits, 0), produces: value(evidence.MetricProduces, 0),
		}
	}
	return out
}

// initsPerProduce is the share of InitProducerId requests in Produce requests on all brokers with metrics, since their start;
// known if there were enough. A healthy cluster is at about 0.
func initsPerProduce(metrics map[int32]brokerMetric) (ratio float64, known bool) {
	inits, produces := 0.0, 0.0
	for _, m := range metrics {
		if m.produces > 0 {
			inits, produces = inits+m.inits, produces+m.produces
		}
	}
	return finite(inits / math.Max(produces, 1)), produces >= 1000
}

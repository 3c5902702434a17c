package diagnose

import (
	"math"
	"slices"
	"time"

	"ottla/internal/investigate/evidence"
)

// The values of Topic.LiveSource for entries that no broker has listed.
const (
	byHistory = evidence.SourceHistory + ": new entries within an entry's lifetime"
	byTails   = evidence.SourceTails + ": new entries within an entry's lifetime"
	byOffsets = evidence.SourceOffsets + ": number of records recent enough to still have a producer entry, multiplied by the producers per record"
	byRate    = "computed: rate x min(age of the leak, entry lifetime)"
)

// liveEntries is how many entries of one topic live now, on one replica.
type liveEntries struct {
	count  float64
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

// outlivesRecords reports whether a partition may have entries on the heap whose records were deleted.
func (f *findings) outlivesRecords(p *evidence.Partition) bool {
	return p.Trimmed() && !f.life.TrimmingHelps && !f.life.keptWithRecords
}

// entriesBound returns the most entries that a partition can have, if its offsets show that.
func (f *findings) entriesBound(p *evidence.Partition) (entries float64, known bool) {
	return float64(p.Bound()), p.Bound() >= 0 && !f.outlivesRecords(p)
}

// recentRecords is like entriesBound, for a topic.
func (f *findings) recentRecords(t *topicFacts) (records float64, known bool) {
	for _, p := range f.partitions[t.name] {
		bound, known := f.entriesBound(p)
		if records += bound; !known {
			return 0, false
		}
	}
	return records, len(f.partitions[t.name]) > 0
}

// listedEntries returns the entries of a topic that brokers have listed, and whether those are all.
func (f *findings) listedEntries(t *topicFacts) (entries float64, all bool) {
	for _, p := range f.partitions[t.name] {
		if set := f.sets[partitionKey{p.Topic, p.Index}]; set != nil {
			entries += float64(set.Producers)
		} else if bound, known := f.entriesBound(p); !known || bound > 0 {
			return entries, false
		}
	}
	return entries, entries > 0
}

// live counts a topic's entries in each partition: exactly where a broker listed them, else from its forecast, and never
// above the number of its records.
func (f *findings) live(t *topicFacts) liveEntries {
	if t.forecast == nil {
		return f.distribute(t, 0, true)
	}
	return f.distribute(t, t.forecast.Held(0), true)
}

// distribute is like live, for a forecast of held entries. The recent records limit those only if byRecords is set.
func (f *findings) distribute(t *topicFacts, held float64, byRecords bool) liveEntries {
	parts := f.partitions[t.name]
	out := liveEntries{exact: true, each: make([]float64, len(parts))}
	for i, p := range parts {
		set, source, rate := f.sets[partitionKey{p.Topic, p.Index}], evidence.SourceSets, t.entries*t.shares[p.Index]
		bound, bounded := f.entriesBound(p)
		bounded = bounded && byRecords && !(f.life.keptWithRecords && t.trend.recorded())
		switch {
		case set != nil:
			out.each[i] = f.carriedOn(t, set)
		case bounded && bound == 0:
			continue
		case t.trend == nil:
			source = byRate
		default:
			// The offsets were read before the tails, so what came since is allowed on top.
			if out.each[i], source = held*t.shares[p.Index], t.trend.source; bounded {
				out.each[i] = min(out.each[i], bound+rate*f.scanTime().Seconds())
			} else if p.End >= 0 && !f.scan.Remains {
				out.each[i] = min(out.each[i], float64(p.End))
			}
		}
		if out.count += out.each[i]; out.exact {
			out.exact, out.source = set != nil, source
		}
	}
	out.count, out.exact = finite(out.count), out.exact && out.source != ""
	return out
}

// carriedOn is what a set has become by the end of the scan: a storm goes on while the other sources are asked.
func (f *findings) carriedOn(t *topicFacts, set *evidence.ProducerSet) float64 {
	if t.pace.Activity != Running || t.forecast == nil {
		return float64(set.Producers)
	}
	late, oldest := max(min(f.scan.Ended.Sub(set.At), f.scanTime()), 0), f.scan.Ended.Add(-t.stay)
	gained := t.entries*late.Seconds() - t.forecast.Created(oldest.Add(-late), oldest)
	return float64(set.Producers) + t.shares[set.Partition]*max(gained, 0)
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
		bound, known := f.entriesBound(p)
		if known && bound == 0 || internal[p.Topic] || f.sets[partitionKey{p.Topic, p.Index}] != nil {
			continue
		}
		if !known {
			bound = math.Inf(1)
		}
		if basis = evidence.Estimated; f.factsFor(p.Topic).leak == noLeak && !f.scan.Remains && (!f.hasHistory(p.Topic) || f.outlivesRecords(p)) {
			omitted += bound
		}
	}
	if ever, known := f.counter.Ever(); known {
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

// scanTime returns how long the scan took. The limits guard against a clock that was changed meanwhile.
func (f *findings) scanTime() time.Duration {
	return max(min(f.scan.Ended.Sub(f.scan.Started), time.Hour), 0)
}

// brokerMetric is what a metrics endpoint said of one broker.
type brokerMetric struct {
	entries                float64
	counted                bool    // entries is known
	heapMax, used, afterGC float64 // 0: not known
	inits, produces        float64 // since the start; 0: not known
	measured               float64 // from --heap-used; 0: not given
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
		entries, counted := m.Values[evidence.MetricProducerIDs]
		value := func(name string) float64 { return max(finite(m.Values[name]), 0) }
		out[id] = brokerMetric{
			entries: max(finite(entries), 0), counted: counted && entries >= 0, heapMax: value(evidence.MetricHeapMax), used: value(evidence.MetricHeapUsed),
			afterGC: value(evidence.MetricHeapAfterGC), inits: value(evidence.MetricInits), produces: value(evidence.MetricProduces),
		}
	}
	for id, bytes := range s.Given.HeapsUsed {
		m := out[id]
		m.measured = float64(bytes)
		out[id] = m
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

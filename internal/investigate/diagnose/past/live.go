package past

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// The values of Topic.LiveSource for entries that no broker has listed.
const (
	byHistory = evidence.SourceHistory + ": new entries within an entry's lifetime"
	byTails   = evidence.SourceTails + ": new entries within an entry's lifetime"
	byOffsets = evidence.SourceOffsets + ": number of records recent enough to still have a producer entry, multiplied by the producers per record"
	byRate    = "computed: rate x min(age of the leak, entry lifetime)"
)

// doubtSigmas is the error of sampled entries that a forecast allows for, in standard errors.
const doubtSigmas = 2

// LiveEntries is how many entries of one topic live now, on one replica.
type LiveEntries struct {
	Count  float64
	Source string
	Exact  bool
	Each   []float64 // for each of the topic's partitions
}

type PartitionKey struct {
	Topic string
	Index int32
}

// exactSets are the largest answer of DescribeProducers for each partition: a follower may lag.
func exactSets(s *evidence.Scan) map[PartitionKey]*evidence.ProducerSet {
	out := map[PartitionKey]*evidence.ProducerSet{}
	for i := range s.Sets {
		set := &s.Sets[i]
		if set.Error != "" || set.Producers < 0 {
			continue
		}
		key := PartitionKey{set.Topic, set.Partition}
		if before := out[key]; before == nil || set.Producers > before.Producers {
			out[key] = set
		}
	}
	return out
}

// outlivesRecords reports whether a partition may have entries on the heap whose records were deleted.
func (in *Input) outlivesRecords(p *evidence.Partition) bool {
	return p.Trimmed() && !in.Life.TrimmingHelps && !in.Life.KeptWithRecords
}

// entriesBound returns the most entries that a partition can have, if its offsets show that.
func (in *Input) entriesBound(p *evidence.Partition) (entries float64, known bool) {
	return float64(p.Bound()), p.Bound() >= 0 && !in.outlivesRecords(p)
}

// RecentRecords is like entriesBound, for a topic.
func (in *Input) RecentRecords(t *Topic) (records float64, known bool) {
	for _, p := range in.Partitions[t.Name] {
		bound, known := in.entriesBound(p)
		if records += bound; !known {
			return 0, false
		}
	}
	return records, len(in.Partitions[t.Name]) > 0
}

// listedEntries returns the entries of a topic that brokers have listed, and whether those are all.
func (in *Input) listedEntries(t *Topic) (entries float64, all bool) {
	for _, p := range in.Partitions[t.Name] {
		if set := in.Sets[PartitionKey{p.Topic, p.Index}]; set != nil {
			entries += float64(set.Producers)
		} else if bound, known := in.entriesBound(p); !known || bound > 0 {
			return entries, false
		}
	}
	return entries, entries > 0
}

// Live counts a topic's entries in each partition: exactly where a broker listed them, else from its forecast, and never
// above the number of its records.
func (in *Input) Live(t *Topic) LiveEntries {
	if t.Forecast == nil {
		return in.Distribute(t, 0, true)
	}
	return in.Distribute(t, t.Forecast.Held(0), true)
}

// Distribute is like Live, for a forecast of held entries. The recent records limit those only if byRecords is set.
func (in *Input) Distribute(t *Topic, held float64, byRecords bool) LiveEntries {
	parts := in.Partitions[t.Name]
	out := LiveEntries{Exact: true, Each: make([]float64, len(parts))}
	for i, p := range parts {
		set, source, rate := in.Sets[PartitionKey{p.Topic, p.Index}], evidence.SourceSets, t.Entries*t.Shares[p.Index]
		bound, bounded := in.entriesBound(p)
		bounded = bounded && byRecords && !(in.Life.KeptWithRecords && t.Trend.Recorded())
		switch {
		case set != nil:
			out.Each[i] = in.carriedOn(t, set)
		case bounded && bound == 0:
			continue
		case t.Trend == nil:
			source = byRate
		default:
			// The offsets were read before the tails, so what came since is allowed on top.
			if out.Each[i], source = held*t.Shares[p.Index], t.Trend.source; bounded {
				out.Each[i] = min(out.Each[i], bound+rate*in.scanTime().Seconds())
			} else if p.End >= 0 && in.Source.Metadata {
				out.Each[i] = min(out.Each[i], float64(p.End))
			}
		}
		if out.Count += out.Each[i]; out.Exact {
			out.Exact, out.Source = set != nil, source
		}
	}
	out.Count, out.Exact = calc.Finite(out.Count), out.Exact && out.Source != ""
	return out
}

// carriedOn is what a set has become by the end of the scan: a storm goes on while the other sources are asked.
func (in *Input) carriedOn(t *Topic, set *evidence.ProducerSet) float64 {
	if t.Pace.Activity != Running || t.Forecast == nil {
		return float64(set.Producers)
	}
	late, oldest := max(min(in.Scan.Ended.Sub(set.At), in.scanTime()), 0), in.Scan.Ended.Add(-t.Stay)
	gained := t.Entries*late.Seconds() - t.Forecast.Created(oldest.Add(-late), oldest)
	return float64(set.Producers) + t.Shares[set.Partition]*max(gained, 0)
}

// EntriesBasis returns how well the entries of a broker are known without metrics.
func (f *Facts) EntriesBasis(broker int32) evidence.Basis {
	if f.IsMissing(broker) || len(f.Scan.Partitions) == 0 {
		return evidence.Estimated
	}
	return f.setsBasis
}

// Extrapolated reports whether much of a topic's entries are older than its records, and neither a count nor the
// history of the ids shows how many those are. A mean rate stands in for them, which a daily rhythm can make far off.
func (in *Input) Extrapolated(t *Topic) bool {
	const shareMin = 0.25
	if _, metered := in.Metered(); metered || t.Forecast == nil || t.Topic == nil || in.Live(t).Exact {
		return false
	}
	if (!t.Trend.Older && !t.Trend.Blurred) || !slices.ContainsFunc(in.Partitions[t.Name], in.outlivesRecords) {
		return false
	}
	oldestEntry := in.Scan.Ended.Add(-t.Stay)
	oldestRecord := calc.Later(time.UnixMilli(t.Topic.FirstTime), t.Trend.Curve.From)
	return oldestRecord.After(oldestEntry) && t.Forecast.Created(oldestEntry, oldestRecord) > shareMin*t.Forecast.Held(0)
}

// basisOfSets returns how well the entries of the applications' partitions are known. Without a broker's list, only
// those of a suspect topic are estimated, and the others are omitted. The figure is a lower bound if both the offsets
// and the counter leave room for an earlier leak among those.
func (f *Facts) basisOfSets() evidence.Basis {
	if f.CouldMatter(f.Omitted) {
		return evidence.AtLeast
	}
	if len(f.PartitionsWhere(f.unlisted)) > 0 {
		return evidence.Estimated
	}
	return evidence.Counted
}

// unlisted reports whether a partition may have entries, and no broker has listed them.
func (in *Input) unlisted(p *evidence.Partition) bool {
	bound, known := in.entriesBound(p)
	return (bound > 0 || !known) && in.Sets[PartitionKey{p.Topic, p.Index}] == nil
}

func (f *Facts) omittedEntries() (omitted float64) {
	for _, p := range f.PartitionsWhere(f.Uncounted) {
		bound, known := f.entriesBound(p)
		if !known {
			bound = math.Inf(1)
		}
		omitted += bound
	}
	if ever, known := f.Counter.Ever(); known {
		return min(omitted, float64(ever))
	}
	return omitted
}

// scanTime returns how long the scan took. The limits guard against a clock that was changed meanwhile.
func (in *Input) scanTime() time.Duration {
	return max(min(in.Scan.Ended.Sub(in.Scan.Started), time.Hour), 0)
}

// BrokerMetric is what a metrics endpoint said of one broker.
type BrokerMetric struct {
	Entries                float64
	Counted                bool    // entries is known
	HeapMax, Used, AfterGC float64 // 0: not known
	inits, produces        float64 // since the start; 0: not known
	Measured               float64 // from --heap-used; 0: not given
}

// metricsOf is the last reading of each broker. An endpoint that does not say its broker counts where there is one broker only.
func metricsOf(s *evidence.Scan) map[int32]BrokerMetric {
	out := map[int32]BrokerMetric{}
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
		value := func(name string) float64 { return max(calc.Finite(m.Values[name]), 0) }
		out[id] = BrokerMetric{
			Entries: max(calc.Finite(entries), 0), Counted: counted && entries >= 0, HeapMax: value(evidence.MetricHeapMax), Used: value(evidence.MetricHeapUsed),
			AfterGC: value(evidence.MetricHeapAfterGC), inits: value(evidence.MetricInits), produces: value(evidence.MetricProduces),
		}
	}
	for id, bytes := range s.Given.HeapsUsed {
		m := out[id]
		m.Measured = float64(bytes)
		out[id] = m
	}
	return out
}

// InitsPerProduce is the share of InitProducerId requests in Produce requests on all brokers with metrics, since their start;
// known if there were enough. A healthy cluster is at about 0.
func InitsPerProduce(metrics map[int32]BrokerMetric) (ratio float64, known bool) {
	inits, produces := 0.0, 0.0
	for _, m := range metrics {
		if m.produces > 0 {
			inits, produces = inits+m.inits, produces+m.produces
		}
	}
	return calc.Finite(inits / math.Max(produces, 1)), produces >= 1000
}

// topicLoads returns what the new producers of one topic leave on each broker.
func (in *Input) topicLoads(t *Topic) map[int32]*curve.Load {
	out := map[int32]*curve.Load{}
	live, per, c := in.Live(t), in.EntrySize(t), t.Trend.Curve
	doubt := doubtSigmas * c.Uncertainty(c.To.Add(-t.Stay), c.To) * float64(calc.OneIf(!live.Exact && !t.over))
	for j, p := range in.Partitions[t.Name] {
		entries := t.Trend.Pile(t.Forecast, t.Shares[p.Index], live.Each[j], per)
		entries.Doubt = doubt * entries.Bytes
		for _, id := range p.Replicas {
			curve.LoadAt(out, id).Entries.Add(entries, 1)
		}
	}
	t.ids = in.transactionalIDsOf(t, live.Count)
	in.Spread(out, evidence.TransactionalIDs, t.ids)
	return out
}

// fitHeap lowers the estimates of entries that exceed the heap of a broker which still responds.
func (f *Facts) fitHeap() {
	bytes, fullest := map[int32]float64{}, 0.0
	estimated := slices.DeleteFunc(slices.Clone(f.Topics), func(t *Topic) bool { return t.Trend == nil || f.Live(t).Exact })
	for _, t := range estimated {
		live, per := f.Live(t), f.EntrySize(t)
		for i, p := range f.Partitions[t.Name] {
			for _, id := range p.Replicas {
				if bytes[id] += live.Each[i] * per; !f.IsMissing(id) {
					fullest = max(fullest, bytes[id])
				}
			}
		}
	}
	if heap := float64(f.HeapMax); heap > 0 && fullest > heap && f.Life.Bounded == "" {
		for _, t := range estimated {
			t.Forecast = Corrected(t.Forecast, heap/fullest)
		}
	}
}

// CountedSize is the bytes of an entry in a topic that does not leak now. What is left of a leak that is over wrote few batches each, which
// its records or the set itself still show; else it is the most that an entry can have.
func (f *Facts) CountedSize(topic string, set *evidence.ProducerSet) (per float64, most bool) {
	if t := f.ByName[topic]; t != nil && t.Newborn > 0 && t.Share >= AllNewborn {
		return f.EntrySize(t), false
	}
	batches := float64(setup.BatchesRemembered)
	if float64(set.SequenceZero) >= AllNewborn*float64(set.Producers) {
		batches = 1
	}
	return f.EntryBytes(batches), batches > 1
}

// EntrySize is the mean bytes of a topic's entries: the batches that a producer wrote to one partition.
func (in *Input) EntrySize(t *Topic) float64 {
	batches, entries := 0.0, 0.0
	for i := range t.Sample.Producers {
		p := &t.Sample.Producers[i]
		if p.Born {
			n := math.Max(float64(p.partitions), 1)
			batches, entries = batches+math.Min(float64(p.batches), setup.BatchesRemembered*n), entries+n
		}
	}
	if entries == 0 {
		batches, entries = t.BatchesMedian, 1
	}
	return in.EntryBytes(max(batches/entries, t.History.Batches)) // A tail may end before its producers do.
}

// EntryBytes returns the size of one entry, as measured on this heap or else as known for the Kafka version.
func (in *Input) EntryBytes(batches float64) float64 {
	if in.Remembered.entry > 0 {
		return in.Remembered.entry
	}
	batches = math.Max(batches, in.Remembered.Batches)
	return setup.EntryBytesIn(in.Version.Taken(), batches, in.HeapMax, in.Scan.Given.CompactHeaders)
}

// LoggedEntries returns the number of producers in a partition's log, whether or not they have expired.
func (t *Topic) LoggedEntries(p *evidence.Partition) float64 {
	if p.End < 0 || p.Start < 0 || p.End <= p.Start {
		return 0
	}
	entries := float64(p.End-p.Start) * t.entriesPerOffset()
	if !t.Trend.Recorded() {
		return entries
	}
	known := t.Trend.Curve.Count() * t.Shares[p.Index]
	if t.Trend.Older { // A leak that is older than its curve may fill the whole log.
		return max(entries, known)
	}
	return known * retained(t)
}

// entriesPerOffset is newborn entries per offset of the topic's tails.
func (t *Topic) entriesPerOffset() float64 {
	entries := float64(t.newbornLeftOut)
	for i := range t.Producers {
		entries += float64(t.Producers[i].bornIn)
	}
	return calc.Share{Part: entries, Whole: t.offsets}.Of()
}

// retained returns the share of a topic's curve that its records still cover.
func retained(t *Topic) float64 {
	if t.Topic == nil {
		return 1
	}
	return calc.Share{Part: t.curve.Sum(time.UnixMilli(t.Topic.FirstTime-1), t.curve.To), Whole: t.curve.Count()}.Of()
}

// BrokerIDs returns the brokers that are listed or have a replica, in order.
func (in *Input) BrokerIDs() []int32 {
	known := brokersIn(in.Scan)
	ids := slices.DeleteFunc(slices.Sorted(maps.Keys(known)), func(id int32) bool { return id < 0 && in.Source.Metadata })
	return ids[:min(len(ids), evidence.BrokersMax)]
}

// Metered returns the entries of all brokers according to their metrics, if each broker has some.
func (in *Input) Metered() (total float64, known bool) {
	if len(in.Metrics) == 0 {
		return 0, false
	}
	for _, id := range in.BrokerIDs() {
		if total += in.Metrics[id].Entries; !in.Metrics[id].Counted {
			return 0, false
		}
	}
	return total, true
}

func (k PartitionKey) String() string { return fmt.Sprintf("%s-%d", k.Topic, k.Index) }

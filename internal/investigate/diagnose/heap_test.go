package diagnose

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// TestMetricsAreTakenOverEstimates: the heap's size, what lives after a collection, and the number of entries.
func TestMetricsAreTakenOverEstimates(t *testing.T) {
	s := stormScan()
	s.Given.HeapBytes = 0
	for id := range int32(3) {
		s.Metrics = append(s.Metrics, evidence.BrokerMetrics{Broker: id, At: s.Ended, Values: map[string]float64{
			evidence.MetricHeapMax: 512 << 20, evidence.MetricHeapAfterGC: 300 << 20, evidence.MetricProducerIDs: 200_000, evidence.MetricInits: 1e6, evidence.MetricProduces: 1.1e6,
		}})
	}
	v := Diagnose(s)
	if v.Level != Storm || v.Worst == nil || v.Worst.HeapMax != 512<<20 || v.Worst.Entries != 200_000 || len(v.Worst.Sizes) != 0 {
		t.Fatalf("%s: %+v", v.Sentence, v.Worst)
	}
	left := forecast.Fillable*512*(1<<20) - 300*(1<<20)
	if want := left / (v.Worst.EntryBytes * v.Worst.PerSecond); math.Abs(v.Worst.UntilFull/want-1) > 0.01 {
		t.Errorf("full in %.0f s, want %.0f s", v.Worst.UntilFull, want)
	}
}

// TestBomb: a topic that keeps its data for ever brings all its producers back at once.
func TestBomb(t *testing.T) {
	s := storm(2, 3, 2, 60*time.Hour, 1, 1).scan()
	v := Diagnose(s)
	records := float64(s.Partitions[len(s.Partitions)-1].End)
	if want := records * setup.EntryBytes("3.6", 1, 0, false); v.Worst == nil || v.Worst.BombTopic != "payments.audit-0" || math.Abs(v.Worst.BombBytes/want-1) > 0.02 {
		t.Errorf("bomb %+v, want %.0f bytes", v.Worst, want)
	}
}

// TestSetsCountLiveEntries: DescribeProducers is taken over what rates tell, and is carried on while a storm goes on.
func TestSetsCountLiveEntries(t *testing.T) {
	s := stormScan()
	early := s.Started
	for p := range int32(6) {
		s.Sets = append(s.Sets, evidence.ProducerSet{Topic: "payments.audit", Partition: p, At: early, Producers: 30_000, EpochZero: 30_000, SequenceZero: 30_000})
	}
	v := Diagnose(s)
	passed := s.Ended.Sub(early).Seconds() * v.Suspects[0].EntriesPerSecond
	if got := float64(v.Suspects[0].Live); v.Suspects[0].LiveSource != evidence.SourceSets || math.Abs(got-180_000-passed) > 2 {
		t.Errorf("%v live by %s, want %.0f", got, v.Suspects[0].LiveSource, 180_000+passed)
	}
	if v.Horsemen[0].Confidence != evidence.Confirmed {
		t.Errorf("%+v", v.Horsemen[0])
	}
}

// TestRecordsCountLiveEntries: without DescribeProducers (before 2.8) the records of a topic that only ever had newborn producers count them,
// whatever the rate was meanwhile. The age of the topic does not matter if the leak is dated.
func TestRecordsCountLiveEntries(t *testing.T) {
	s := stormScan()
	s.Sets, s.Histories = nil, nil
	v := Diagnose(s)
	if got := v.Suspects[0]; got.LiveBound <= 0 || math.Abs(float64(got.Live)/float64(got.LiveBound)-1) > 0.05 {
		t.Errorf("%d live by %s, want about %d", got.Live, got.LiveSource, got.LiveBound)
	}
	s = stormScan()
	s.Sets = nil
	for i := range s.Topics {
		s.Topics[i].FirstTime = s.Ended.Add(-1000 * time.Hour).UnixMilli()
	}
	if v = Diagnose(s); !v.Onset.Known || math.Abs(float64(v.Suspects[0].Live)/(38*90*60)-1) > 0.05 {
		t.Errorf("onset known: %v; %d live by %s, want those of 90 minutes", v.Onset.Known, v.Suspects[0].Live, v.Suspects[0].LiveSource)
	}
}

// burstThatIsOver is a scan without sets after a burst of newborn producers in four partitions, and how many records it has left.
func burstThatIsOver() (s *evidence.Scan, records int64) {
	h := newHistory(7, 1)
	h.tail = 100
	h.topic("orders", 3)
	h.topic("payments.audit", 4)
	ev := h.singletons("orders", 12, ago(30*time.Minute), time.Minute, calc.Day)
	for _, e := range h.leak("payments.audit", 50, ago(10*time.Minute), 1, 1) {
		if e.at.Before(ago(3 * time.Minute)) {
			ev = append(ev, e)
		}
	}
	h.run(ev)
	s = h.scan()
	s.Sets, s.Given.HeapBytes = nil, 512<<20
	for _, p := range s.Partitions {
		if p.Topic == "payments.audit" {
			records += p.End
		}
	}
	return s, records
}

// makeOlder has the topics be there long before the burst: then its records do not count it.
func makeOlder(s *evidence.Scan) {
	for i := range s.Topics {
		s.Topics[i].FirstTime = s.Ended.Add(-1000 * time.Hour).UnixMilli()
	}
}

// TestEntriesOfABurstThatIsOver: nothing leaks any more, and before 2.8 no broker counts what is left; the records of the topic that the burst
// began with do. In a topic that is older, the rate and the length of the burst do.
func TestEntriesOfABurstThatIsOver(t *testing.T) {
	s, records := burstThatIsOver()
	v := Diagnose(s)
	if v.Level != Armed || len(v.Suspects) != 1 || v.Suspects[0].Pace.Activity != Stopped || records < 15_000 {
		t.Fatalf("%s: %d records", v.Sentence, records)
	}
	if got := v.Worst.Entries; math.Abs(float64(got)/float64(records)-1) > 0.05 || v.Worst.Bytes < float64(got)*100 || v.Worst.Plateau != 0 || v.Worst.UntilFull != -1 {
		t.Errorf("%+v, want %d entries", v.Worst, records)
	}
	s, _ = burstThatIsOver()
	makeOlder(s)
	if v = Diagnose(s); math.Abs(float64(v.Worst.Entries)/float64(records)-1) > 0.1 || v.Worst.Parts[0].Basis != evidence.Estimated {
		t.Errorf("%+v", v.Worst)
	}
}

// TestPartitionsThatWereAsked: of a burst that is over, a partition whose broker was asked counts as it answered, the others by their records
// or their rate.
func TestPartitionsThatWereAsked(t *testing.T) {
	const answered = 1_000_000
	ask := func(s *evidence.Scan) (others int64) {
		for _, p := range s.Partitions {
			switch {
			case p.Topic != "payments.audit":
			case p.Index == 2:
				s.Sets = append(s.Sets, evidence.ProducerSet{Topic: p.Topic, Partition: p.Index, At: s.Ended, Producers: answered, EpochZero: answered, SequenceZero: answered})
			default:
				others += p.End
			}
		}
		return others
	}
	s, _ := burstThatIsOver()
	others := ask(s)
	v := Diagnose(s)
	if got := v.Worst.Entries - answered; others < 10_000 || math.Abs(float64(got)/float64(others)-1) > 0.05 {
		t.Errorf("%+v: %d entries in partitions that were not asked, want %d", v.Worst, got, others)
	}
	s, _ = burstThatIsOver()
	makeOlder(s)
	ask(s)
	if v = Diagnose(s); math.Abs(float64(v.Worst.Entries-answered)/float64(others)-1) > 0.15 {
		t.Errorf("%+v, want about %d entries", v.Worst, answered+others)
	}
}

// TestBytesOfCountedEntries: how many batches producers wrote that were only counted is not known, so that their bytes are the most there can be.
func TestBytesOfCountedEntries(t *testing.T) {
	for _, zero := range []int64{0, 1000} {
		s := stormScan()
		s.Tails, s.Counter, s.Histories = nil, nil, nil
		s.Sets = []evidence.ProducerSet{{Topic: s.Partitions[0].Topic, Partition: s.Partitions[0].Index, At: s.Ended, Producers: 1000, EpochZero: zero, SequenceZero: zero}}
		v := Diagnose(s)
		marked := slices.ContainsFunc(v.Ledger, func(n Number) bool { return n.Name == "bytes an entry" && strings.Contains(n.How, "an upper bound") })
		if want := zero == 0; v.Worst.EntryBytesBound != want || marked != want {
			t.Errorf("%d of 1000 with one record: %+v, marked %v", zero, v.Worst, marked)
		}
	}
}

// TestMetricsCountABurstThatIsOver: where a metric gives the broker's entries nothing is left out.
func TestMetricsCountABurstThatIsOver(t *testing.T) {
	s, _ := burstThatIsOver()
	makeOlder(s)
	s.Metrics = append(s.Metrics, evidence.BrokerMetrics{Broker: 0, At: s.Ended, Values: map[string]float64{evidence.MetricProducerIDs: 20_000}})
	if v := Diagnose(s); v.Worst.Entries != 20_000 || v.Worst.Parts[0].Basis != evidence.Counted {
		t.Errorf("%+v, want 20000 entries and nothing left out", v.Worst)
	}
	s.Metrics[0].Values = map[string]float64{evidence.MetricHeapUsed: 1 << 28}
	if v := Diagnose(s); v.Worst.Parts[0].Basis != evidence.Estimated {
		t.Errorf("%+v: the metrics do not count entries", v.Worst)
	}
}

// TestRestOfTheHeap: what a broker needs anyway is not there for producers, and where no metric tells how much that is the time left is a range.
func TestRestOfTheHeap(t *testing.T) {
	at := func(change func(*evidence.Scan)) *Heap {
		s := stormScan()
		s.Given.HeapBytes = 900 << 20
		change(s)
		return Diagnose(s).Worst
	}
	byDefault := at(func(*evidence.Scan) {})
	if byDefault.UntilFull <= 0 || byDefault.UntilFullMost < 1.2*byDefault.UntilFull {
		t.Errorf("full in %.0f to %.0f s, want a range", byDefault.UntilFull, byDefault.UntilFullMost)
	}
	configured := func(key, value string) *Heap {
		return at(func(s *evidence.Scan) {
			for i := range s.Brokers {
				s.Brokers[i].Configs[key] = evidence.Value{Value: value}
			}
		})
	}
	large, off := configured(setup.KeyCleanerBuffer, "268435456"), configured(setup.KeyCleanerEnabled, "false")
	if large.RestLeast != byDefault.RestLeast+128<<20 || off.RestLeast != byDefault.RestLeast-128<<20 {
		t.Errorf("besides entries at least %.0f bytes, with a larger buffer %.0f, without one %.0f", byDefault.RestLeast, large.RestLeast, off.RestLeast)
	}
	inUse := at(func(s *evidence.Scan) {
		for id := range int32(3) {
			s.Metrics = append(s.Metrics, evidence.BrokerMetrics{Broker: id, At: s.Ended, Values: map[string]float64{evidence.MetricHeapUsed: byDefault.Bytes + 200<<20}})
		}
	})
	if inUse.RestMost != 200<<20 {
		t.Errorf("%.0f bytes besides entries, of 200 MiB that are in use", inUse.RestMost)
	}
}

// TestAFullHeapSlowsTheBroker: the few producers that a broker still takes when its heap is nearly full do not mean that there is time left.
func TestAFullHeapSlowsTheBroker(t *testing.T) {
	s := stormScan()
	before := Diagnose(s)
	s.Given.HeapBytes = int64(before.Worst.Bytes + before.Worst.RestLeast) // the entries and what an idle broker holds
	v := Diagnose(s)
	h := v.Worst
	if h.UntilFull != 0 || h.UntilFullMost != 0 || h.PerSecond < before.Worst.PerSecond {
		t.Errorf("%+v, want a heap that is full now", h)
	}
	const now = "a second now that the broker barely responds;"
	if h.Slowed != strings.Contains(v.Horsemen[0].Sentence, now) || !h.Slowed || strings.Contains(before.Horsemen[0].Sentence, now) {
		t.Errorf("slowed down: %v; %s", h.Slowed, v.Horsemen[0].Sentence)
	}
}

// TestStartsOfOttlaAreNoBirths: each leaves a distance in the ids.
func TestStartsOfOttlaAreNoBirths(t *testing.T) {
	at := time.Date(2026, 11, 3, 14, 10, 0, 0, time.UTC)
	s := &evidence.Scan{Cluster: evidence.Cluster{Vendor: evidence.VendorOttla, IDs: evidence.IDsInBlocks}, Brokers: []evidence.Broker{{ID: 0}}}
	for i, pid := range []int64{5_000, 5_011, 3_400_000_000, 3_400_000_021} {
		s.Counter = append(s.Counter, evidence.CounterProbe{At: at.Add(time.Duration(i) * 10 * time.Second), PID: pid})
	}
	if b := past.BirthsByCounter(s); !b.Known || b.Count != 20 || b.Span != 10*time.Second {
		t.Errorf("%+v, want the 20 producers of the 10 seconds after the start", b)
	}
	s.Ended = at.Add(time.Minute)
	s.AddIDs([]evidence.ClockPoint{{Time: at.Add(-time.Hour).UnixMilli(), PID: 100}, {Time: at.UnixMilli(), PID: 3_399_999_971}})
	if rise := examine(s).IDs.Curve.Count(); rise != 51 {
		t.Errorf("the ids rose by %v, want 51", rise)
	}
}

// TestAnApplicationMayUseFewPartitions: those without a record add no entries, and of producers there are no more than were ever made.
func TestAnApplicationMayUseFewPartitions(t *testing.T) {
	h := newHistory(3, 1)
	h.topic("invoices", 20)
	var events []event
	for at := ago(20 * time.Minute); at.Before(h.now.Add(25 * time.Second)); at = at.Add(20 * time.Millisecond) {
		events = append(events, event{at, func(at time.Time) {
			pid := h.id(at)
			for partition := range 10 {
				h.write("invoices", partition, stored{at: at, pid: pid, records: 1})
			}
		}})
	}
	h.run(events)
	s := h.scan()
	s.Sets, s.Given.HeapBytes = nil, 1<<30
	v := Diagnose(s)
	if got := v.Suspects[0].EntriesPerSecond; math.Abs(got/500-1) > 0.1 || !strings.Contains(v.Sentence, "a new producer for each write") {
		t.Errorf("%.0f entries a second, want 500; %s", got, v.Sentence)
	}
	for i := range s.Partitions {
		s.Partitions[i].End, s.Partitions[i].Start, s.Partitions[i].Since = -1, -1, -1
	}
	s.Histories, s.Topics[0].FirstTime = nil, 0
	if got, most := Diagnose(s).Suspects[0].Live, int64(20*60*50*20); got <= 0 || got > 2*most {
		t.Errorf("%d live entries without offsets, want at most about %d", got, most)
	}
}

// TestABrokerThatHardlyAnswersIsNotHealthy: one that collects garbage all the time hands out no producer ids either.
func TestABrokerThatHardlyAnswersIsNotHealthy(t *testing.T) {
	at := time.Date(2026, 11, 3, 14, 10, 0, 0, time.UTC)
	s := stormScan()
	s.Tails, s.Sets, s.Histories, s.Counter = nil, nil, nil, nil
	for i := range 3 {
		s.Counter = append(s.Counter, evidence.CounterProbe{At: at.Add(time.Duration(i) * 10 * time.Second), Broker: 1, PID: int64(18_808 + i)})
	}
	s.Brokers = s.Brokers[1:2]
	s.Source(evidence.SourceTails).State = evidence.Failed
	if v := Diagnose(s); v.Level != Inconclusive || !strings.Contains(v.Sentence, "did not respond") {
		t.Errorf("%s: %s", v.Level, v.Sentence)
	}
}

// TestFullOfSomethingElse: a heap that producers do not fill is a danger, but nobody is to look for a leak.
func TestFullOfSomethingElse(t *testing.T) {
	now := time.Date(2026, 12, 14, 8, 0, 0, 0, time.UTC)
	before, ms := now.Add(-time.Hour).UnixMilli(), now.UnixMilli()
	s := &evidence.Scan{
		Schema: evidence.SchemaVersion, Started: now, Ended: now, Cluster: evidence.Cluster{Vendor: evidence.VendorKafka, VersionLeast: "3.6", VersionMost: "3.6"},
		Brokers: []evidence.Broker{{ID: 1, Answered: true}}, Topics: []evidence.Topic{{Name: "a"}},
		Partitions: []evidence.Partition{{Topic: "a", Leader: 1, Replicas: []int32{1}, End: 1000, Since: 500}},
		Tails: []evidence.Tail{{Topic: "a", At: now, From: 500, To: 1000, End: 1000, FirstTime: before, LastTime: ms, Batches: 500, Idempotent: 500, Records: 500,
			Producers: []evidence.Producer{{PID: 3, Batches: 500, FirstTime: before, LastTime: ms, FirstSequence: 100}}}},
		Sets:    []evidence.ProducerSet{{Topic: "a", Producers: 20, Broker: 1}},
		Metrics: []evidence.BrokerMetrics{{Broker: 1, At: now, Values: map[string]float64{evidence.MetricHeapMax: 6 << 30, evidence.MetricHeapAfterGC: 5.6 * (1 << 30)}}},
	}
	if v := Diagnose(s); !strings.HasPrefix(v.Sentence, "ARMED: No leak was seen, but short-lived clients take 8.28 KiB of the heap.") ||
		!strings.Contains(v.Sentence, "may run out of memory at any moment.") {
		t.Errorf("%s", v.Sentence)
	}
}

// What was not checked of a vendor is marked; what was is not.
func TestClaimsAboutVendors(t *testing.T) {
	const mark = "not checked"
	for _, c := range []struct {
		vendor evidence.Vendor
		host   string
		marked bool
	}{
		{evidence.VendorKafka, "kafka1.example.com", false}, {evidence.VendorAutoMQ, "kafka1.example.com", false}, {evidence.VendorKafka, "b-1.x.kafka.eu-west-1.amazonaws.com", false},
		{evidence.VendorKafka, "pkc-1.eu.confluent.cloud", true}, {evidence.VendorUnknown, "x.servicebus.windows.net", true},
	} {
		if l := setup.LifeOf(&evidence.Cluster{Vendor: c.vendor}, []evidence.Broker{{ID: 1, Host: c.host}}, evidence.Given{}); strings.Contains(l.Rule, mark) != c.marked {
			t.Errorf("%s at %s: %s", c.vendor, c.host, l.Rule)
		}
	}
	s := stormScan()
	if v := Diagnose(s); v.Worst.BombBytes == 0 {
		t.Errorf("no replay on Kafka: %+v", v.Worst)
	}
	s.Cluster.Vendor = evidence.VendorAutoMQ
	v := Diagnose(s)
	if move := remedyOf(v, "R0-move"); v.Worst.BombBytes != 0 || move == nil || strings.Contains(move.Why, "replays") {
		t.Errorf("AutoMQ reads snapshots: %+v, %+v", v.Worst, move)
	}
}

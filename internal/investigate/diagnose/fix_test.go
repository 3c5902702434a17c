package diagnose

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"testing"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// TestVerifyFixTopicMadeAnew: a topic that leaked before the remedy and gets new producers again leaks, however few there are yet.
func TestVerifyFixTopicMadeAnew(t *testing.T) {
	t0 := simulatedNow
	sick := patient{perSecond: 0.5, onset: t0.Add(-20 * time.Hour), fixed: t0.Add(365 * calc.Day), life: 6 * time.Hour, sets: true}
	again := sick
	again.onset = t0.Add(time.Hour)
	fix := VerifyFix([]*evidence.Scan{sick.scan(t0), again.scan(t0.Add(time.Hour + time.Minute))})
	if fix.Stopped || fix.Exit == 0 {
		t.Errorf("exit %d, births stopped %v: %s", fix.Exit, fix.Stopped, fix.Sentence)
	}
	again.fixed = again.onset.Add(30 * time.Second) // before the scan began
	if fix := VerifyFix([]*evidence.Scan{sick.scan(t0), again.scan(t0.Add(time.Hour + 3*time.Minute))}); !fix.Stopped {
		t.Errorf("births that were over go on: %s", fix.Sentence)
	}
}

// TestVerifyFixOnOttla: Ottla keeps an entry as long as its records, so the expiration setting gives no date for the last one.
func TestVerifyFixOnOttla(t *testing.T) {
	cured := patient{perSecond: 0.5, onset: simulatedNow.Add(-20 * time.Hour), fixed: simulatedNow.Add(5 * time.Minute), life: 6 * time.Hour, sets: true}
	for _, c := range []struct {
		before, after evidence.Vendor
		dated         bool
	}{
		{evidence.VendorKafka, evidence.VendorKafka, true},
		{evidence.VendorOttla, evidence.VendorOttla, false},
		{evidence.VendorKafka, evidence.VendorOttla, false}, // the first scan did not recognise it
		{evidence.VendorOttla, evidence.VendorKafka, false}, // the last did not
	} {
		before, after := cured.scan(simulatedNow), cured.scan(simulatedNow.Add(3*time.Hour))
		before.Cluster.Vendor, after.Cluster.Vendor = c.before, c.after
		fix := VerifyFix([]*evidence.Scan{before, after})
		if fix.Exit != 0 || !fix.Stopped || fix.Done.IsZero() == c.dated || strings.Contains(fix.Sentence, "expire") != c.dated {
			t.Errorf("%+v: exit %d, done %s: %s", c, fix.Exit, fix.Done, fix.Sentence)
		}
	}
}

// patient is a cluster with a leak whose producers' births are known, for scans at any time.
type patient struct {
	perSecond    float64
	onset, fixed time.Time // the leak's beginning and end
	life         time.Duration
	sets         bool
	cluster      string
}

// scan is what an investigation sees at a time: two rounds of tails, offsets, the counter, and sets if asked for.
func (p patient) scan(at time.Time) *evidence.Scan {
	h := newHistory(1, 1)
	h.now = at.Add(-simulatedInterval)
	h.topic("t", 1)
	gap := time.Duration(1e9 / p.perSecond)
	probed := 0
	live := int64(0)
	for born, pid := p.onset, int64(0); born.Before(at); born, pid = born.Add(gap), pid+1 {
		for probed < 2 && !born.Before(h.now.Add(time.Duration(probed)*simulatedInterval)) {
			h.probes = append(h.probes, evidence.CounterProbe{At: h.now.Add(time.Duration(probed) * simulatedInterval), PID: pid})
			probed, pid = probed+1, pid+1
		}
		if !born.Before(p.fixed) {
			continue
		}
		h.write("t", 0, stored{at: born, pid: pid, records: 1})
		if at.Sub(born) < p.life+setup.CheckInterval/2 {
			live++
		}
	}
	end := int64(len(h.logs["t"][0]))
	h.probes = []evidence.CounterProbe{{At: h.now, PID: end + 1}, {At: at, PID: end + 2}}
	if p.fixed.After(at) {
		h.probes[1].PID += int64(simulatedInterval.Seconds() * p.perSecond)
	}
	s := h.scan()
	s.Cluster.ID = p.cluster
	s.Given.HeapBytes = 1 << 30
	s.Brokers[0].Configs[setup.KeyProducerExpiration] = evidence.Value{Value: itoa(p.life.Milliseconds())}
	s.Partitions[0].Since = int64(cut(h.logs["t"][0], at.Add(-p.life-setup.CheckInterval)))
	if p.sets {
		s.Sets = []evidence.ProducerSet{{Topic: "t", At: at, Producers: live}}
	}
	return s
}

func wordsOf(fix *Fix) string { return fmt.Sprintln(fix.Word, fix.Sentence, fix.Details, fix.Rows) }

func itoa(n int64) string { return strconv.FormatInt(n, 10) }

func TestVerifyFix(t *testing.T) {
	t0 := simulatedNow
	life := 6 * time.Hour
	sick := patient{perSecond: 0.5, onset: t0.Add(-20 * time.Hour), fixed: t0.Add(365 * calc.Day), life: life, sets: true}
	cured := sick
	cured.fixed = t0.Add(5 * time.Minute)
	shorter := sick
	shorter.life = time.Hour
	other := cured
	other.cluster = "another"
	sick.cluster, cured.cluster, shorter.cluster = "one", "one", "one"
	stuck := cured
	stuck.life = 365 * calc.Day
	blind := func(s *evidence.Scan) *evidence.Scan { return deny(s, evidence.SourceTails, evidence.SourceCounter) }
	uncounted := blind(cured.scan(t0.Add(3 * time.Hour)))
	uncounted = deny(uncounted, evidence.SourceOffsets)
	uncounted.Sets = nil
	// elsewhere: the suspect topic was not sampled, another one was.
	elsewhere := func(s *evidence.Scan) *evidence.Scan {
		s.Tails = s.Tails[:1]
		s.Tails[0].Topic, s.Tails[0].Producers = "other", nil
		s.Counter, s.Histories = nil, nil
		return s
	}
	unread := elsewhere(sick.scan(t0.Add(3 * time.Hour)))
	unread.Sets = nil
	if fix := VerifyFix([]*evidence.Scan{sick.scan(t0), elsewhere(cured.scan(t0.Add(8 * time.Hour)))}); fix.Exit != 0 || !fix.Stopped {
		t.Errorf("not sampled because nothing was written: %d %s", fix.Exit, fix.Sentence)
	}
	for _, c := range []struct {
		name             string
		scans            []*evidence.Scan
		exit             int
		stopped, falling bool
		says             string
	}{
		{"works", []*evidence.Scan{sick.scan(t0), cured.scan(t0.Add(3 * time.Hour))}, 0, true, true, "The fix works"},
		{"works, three scans", []*evidence.Scan{sick.scan(t0), cured.scan(t0.Add(2 * time.Hour)), cured.scan(t0.Add(5 * time.Hour))}, 0, true, true, "The fix works"},
		{"all gone", []*evidence.Scan{sick.scan(t0), cured.scan(t0.Add(8 * time.Hour))}, 0, true, true, "The fix works"},
		{"goes on", []*evidence.Scan{sick.scan(t0), sick.scan(t0.Add(3 * time.Hour))}, 2, false, false, "does not work"},
		{"shorter life, births go on", []*evidence.Scan{sick.scan(t0), shorter.scan(t0.Add(time.Hour))}, 1, false, true, "entries now expire after 1 hour, but t still leaks"},
		{"too early", []*evidence.Scan{young(sick, t0).scan(t0), young(cured, t0).scan(t0.Add(time.Hour))}, 1, true, false, "have not expired yet"},
		{"one scan", []*evidence.Scan{sick.scan(t0)}, 3, false, false, "two scans are needed"},
		{"nothing", nil, 3, false, false, "two scans are needed"},
		{"another cluster", []*evidence.Scan{sick.scan(t0), other.scan(t0.Add(time.Hour))}, 3, false, false, "another cluster"},
		{"wrong order", []*evidence.Scan{sick.scan(t0), cured.scan(t0)}, 3, false, false, "not later"},
		{"never sick", []*evidence.Scan{traps["plain"](1), traps["plain"](1)}, 3, false, false, "Cannot tell"},
		{"blind afterwards but for sets", []*evidence.Scan{sick.scan(t0), blind(cured.scan(t0.Add(3 * time.Hour)))}, 1, false, true, "there are fewer entries, but"},
		{"not sampled afterwards, goes on", []*evidence.Scan{sick.scan(t0), elsewhere(sick.scan(t0.Add(3 * time.Hour)))}, 3, false, false, "does not show whether t still leaks"},
		{"not sampled nor counted afterwards, goes on", []*evidence.Scan{sick.scan(t0), unread}, 3, false, false, "does not show whether t still leaks"},
		{"blind afterwards", []*evidence.Scan{sick.scan(t0), uncounted}, 3, false, false, "does not show whether t still leaks"},
	} {
		fix := VerifyFix(c.scans)
		if fix.Exit != c.exit || fix.Stopped != c.stopped || fix.Falling != c.falling || !strings.Contains(fix.Sentence, c.says) {
			t.Errorf("%s: exit %d, stopped %t, falling %t: %s\n%+v", c.name, fix.Exit, fix.Stopped, fix.Falling, fix.Sentence, fix.Points)
		}
		if c.exit != 0 {
			continue
		}
		if gone := cured.fixed.Add(life + setup.CheckInterval); fix.Done.Sub(gone).Abs() > 10*time.Minute {
			t.Errorf("%s: done %s, truly %s", c.name, fix.Done, gone)
		}
		for _, p := range fix.Points {
			if off := math.Abs(float64(p.Entries - p.Predicted)); off > 0.05*float64(fix.Points[0].Entries) {
				t.Errorf("%s: at %s %d entries, predicted %d", c.name, p.At, p.Entries, p.Predicted)
			}
		}
	}
}

// young is a leak that began an hour ago: nothing can have expired yet.
func young(p patient, now time.Time) patient {
	p.onset = now.Add(-time.Hour)
	return p
}

// TestVerifyFixByOffsets: without DescribeProducers, records of single-use producers count them.
func TestVerifyFixByOffsets(t *testing.T) {
	t0 := simulatedNow
	sick := patient{perSecond: 0.5, onset: t0.Add(-20 * time.Hour), fixed: t0.Add(365 * calc.Day), life: 6 * time.Hour}
	cured := sick
	cured.fixed = t0.Add(5 * time.Minute)
	before, after := sick.scan(t0), cured.scan(t0.Add(3*time.Hour))
	withoutPast(before)
	withoutPast(after)
	fix := VerifyFix([]*evidence.Scan{before, after})
	if fix.Exit != 0 || !fix.Falling || !strings.Contains(fix.Points[1].Source, evidence.SourceOffsets) {
		t.Errorf("exit %d: %s %+v", fix.Exit, fix.Sentence, fix.Points)
	}
}

// TestVerifyFixShortenedLife: brokers look for idle producers every ten minutes, so that a life that was just shortened has freed nothing yet.
func TestVerifyFixShortenedLife(t *testing.T) {
	t0 := simulatedNow
	sick := patient{perSecond: 100, onset: t0.Add(-36 * time.Second), fixed: t0.Add(365 * calc.Day), life: calc.Day}
	after := sick
	after.fixed, after.life = t0.Add(4*time.Minute), 10*time.Minute
	before, changed := sick.scan(t0), t0.Add(30*time.Minute)
	just, later := after.scan(changed), after.scan(changed.Add(15*time.Minute))
	counted := after.scan(changed.Add(15 * time.Minute))
	counted.Sets = []evidence.ProducerSet{{Topic: "t", At: counted.Ended}}
	metered := after.scan(changed)
	metered.Metrics = []evidence.BrokerMetrics{{Broker: 0, Values: map[string]float64{evidence.MetricProducerIDs: 0}}}
	full := after.scan(changed)
	full.Sets = []evidence.ProducerSet{{Topic: "t", At: full.Ended, Producers: 27_000}}
	for _, c := range []struct {
		name       string
		scans      []*evidence.Scan
		exit       int
		says, done string
	}{
		{"just now", []*evidence.Scan{before, just}, 1, "about 27,", "12:40"},
		{"counted just now", []*evidence.Scan{before, full}, 1, " 27,000 now expire", "12:40"},
		{"no count", []*evidence.Scan{before, just, later}, 0, "about 0", "12:40"},
		{"counted", []*evidence.Scan{before, just, counted}, 0, "no entry is left", "12:40"},
		{"by metrics", []*evidence.Scan{before, metered}, 0, "no entry is left", "12:30"},
	} {
		fix := VerifyFix(c.scans)
		if fix.Exit != c.exit || !fix.Stopped || !strings.Contains(wordsOf(fix), c.says) || fix.Done.Format("15:04") != c.done {
			t.Errorf("%s: exit %d, done %s: %s\n%+v", c.name, fix.Exit, fix.Done, fix.Sentence, fix.Points)
		}
		if c.says != "no entry is left" && strings.Contains(fix.Sentence, "no entry is left") {
			t.Errorf("%s: nobody counted: %s", c.name, fix.Sentence)
		}
	}
	fix := VerifyFix([]*evidence.Scan{before, just})
	if got := fix.Points[1].Entries; math.Abs(float64(got-27_600)) > 10 {
		t.Errorf("%d entries just after the change, want 27,600", got)
	}
	for _, want := range []string{"PARTLY FIXED Not yet: the leak has stopped", "now expire after 10 minutes", "{t 100/s none stopped}"} {
		if !strings.Contains(wordsOf(fix), want) {
			t.Errorf("want %q in %s", want, wordsOf(fix))
		}
	}
}

// TestVerifyFixOtherTopic: a leak into another topic is not that of the repaired one.
func TestVerifyFixOtherTopic(t *testing.T) {
	t0 := simulatedNow
	sick := patient{perSecond: 100, onset: t0.Add(-36 * time.Second), fixed: t0.Add(365 * calc.Day), life: 10 * time.Minute}
	next := sick
	next.onset = t0.Add(25 * time.Minute)
	for _, since := range []int64{27_000, 0} { // its records are too old for entries, or not
		s := next.scan(t0.Add(30 * time.Minute))
		for i := range s.Tails {
			s.Tails[i].Topic = "x"
		}
		s.Partitions[0].Topic, s.Topics[0].Name = "x", "x"
		s.Partitions = append(s.Partitions, evidence.Partition{Topic: "t", End: 27_000, Since: since, Replicas: []int32{0}})
		fix := VerifyFix([]*evidence.Scan{sick.scan(t0), s})
		if fix.Exit != 2 || !fix.Stopped || fix.Sentence != "It does not work: the leak has stopped, but now x leaks." {
			t.Errorf("since %d: exit %d %s %+v", since, fix.Exit, fix.Sentence, fix.Points)
		}
	}
}

// TestVerifyFixNamesWhoLeaks: of two topics that leaked, the one that goes on is named, also where the other was not read.
func TestVerifyFixNamesWhoLeaks(t *testing.T) {
	t0 := simulatedNow
	two := func(at time.Time, big patient, small patient) *evidence.Scan {
		s, other := big.scan(at), small.scan(at)
		for i := range other.Tails {
			other.Tails[i].Topic = "small"
		}
		other.Partitions[0].Topic, other.Topics[0].Name = "small", "small"
		s.Tails, s.Partitions, s.Topics = append(s.Tails, other.Tails...), append(s.Partitions, other.Partitions...), append(s.Topics, other.Topics...)
		s.Counter = nil // each patient has its own
		return s
	}
	small := patient{perSecond: 20, onset: t0.Add(-20 * time.Minute), fixed: t0.Add(365 * calc.Day), life: calc.Day}
	big := small
	big.perSecond = 50
	cured := big
	cured.fixed = t0.Add(time.Minute)
	later := two(t0.Add(30*time.Minute), cured, small)
	unread := two(t0.Add(30*time.Minute), cured, small)
	unread.Tails = unread.Tails[2:]
	for i, s := range []*evidence.Scan{later, unread} {
		fix := VerifyFix([]*evidence.Scan{two(t0, big, small), s})
		if fix.Exit != 2 || fix.Stopped || fix.Sentence != "It does not work: small still leaks." {
			t.Errorf("%d: exit %d: %s", i, fix.Exit, fix.Sentence)
		}
	}
}

// TestVerifyFixNamesWhatOverrules: a shorter life was set at a place that does not count.
func TestVerifyFixNamesWhatOverrules(t *testing.T) {
	sick := patient{perSecond: 0.5, onset: simulatedNow.Add(-20 * time.Hour), fixed: simulatedNow.Add(365 * calc.Day), life: 6 * time.Hour, sets: true}
	before, after := sick.scan(simulatedNow), sick.scan(simulatedNow.Add(time.Hour))
	for _, c := range []struct {
		now  evidence.Value
		want string
	}{
		{evidence.Value{Value: "21600000", Source: "dynamic-broker", Cluster: "600000"}, "set for the whole cluster has no effect, because broker 0 uses a per-broker dynamic config. Remove that with: ottla kafka-configs.sh"},
		{evidence.Value{Value: "21600000", Source: "dynamic-default-broker", File: "600000"}, "set in server.properties has no effect, because broker 0 uses the cluster-wide dynamic config"},
		{evidence.Value{Value: "21600000", Source: "dynamic-broker", Cluster: "86400000"}, ""},
	} {
		after.Brokers[0].Configs[setup.KeyProducerExpiration] = c.now
		got := VerifyFix([]*evidence.Scan{before, after})
		if got.Exit != 2 || !strings.Contains(wordsOf(got), c.want) || (c.want == "") == strings.Contains(wordsOf(got), "has no effect") {
			t.Errorf("%+v: %d %s", c.now, got.Exit, wordsOf(got))
		}
	}
}

// TestVerifyFixNeedsEvidence changes one thing at a time in the scan after a repair that works.
func TestVerifyFixNeedsEvidence(t *testing.T) {
	t0 := simulatedNow
	cured := patient{perSecond: 2, onset: t0.Add(-time.Hour), fixed: t0.Add(time.Minute), life: 10 * time.Minute, sets: true}
	for _, c := range []struct {
		name   string
		change func(s *evidence.Scan)
		exit   int
		says   string
	}{
		{"nothing", func(*evidence.Scan) {}, 0, "The brokers are safe"},
		{"no tallies", func(s *evidence.Scan) { s.Tallies = nil }, 0, "cannot rule out a full heap"},
		{"a lower bound", func(s *evidence.Scan) { s.Tallies[0].RateBasis = evidence.AtLeast }, 0, "lacks a count of the transactional ids."},
		{"groups leak", func(s *evidence.Scan) { s.Tallies[1].Count, s.Tallies[1].PerSecond = 5000, 20 }, 2, "but now consumer groups leak"},
		{"a frozen broker", func(s *evidence.Scan) { s.Brokers = append(s.Brokers, evidence.Broker{ID: 1}) }, 1, "Broker 1 did not respond"},
	} {
		after := cured.scan(t0.Add(30 * time.Minute))
		for _, kind := range curve.Kinds[1:] {
			after.Tallies = append(after.Tallies, evidence.Tally{Kind: kind, Basis: evidence.Counted, Seconds: 20, RateBasis: evidence.Counted})
		}
		c.change(after)
		fix := VerifyFix([]*evidence.Scan{cured.scan(t0), after})
		if said := wordsOf(fix); fix.Exit != c.exit || !strings.Contains(said, c.says) || strings.Contains(said, "are safe") != (c.name == "nothing") {
			t.Errorf("%s: exit %d: %s", c.name, fix.Exit, said)
		}
		if fix.Stopped != (len(after.Brokers) == 1) {
			t.Errorf("%s: stopped is %t", c.name, fix.Stopped)
		}
	}
}

// Slowing one leak is no progress if a larger one grows.
func TestVerifyFixWhileLargerLeakGrows(t *testing.T) {
	scan := func(later time.Duration, small, large float64) *evidence.Scan {
		h := newHistory(5, 1)
		h.now = h.now.Add(later)
		h.topic("small", 1)
		h.topic("large", 1)
		began := h.now.Add(-20*time.Minute - later)
		h.run(append(h.leak("small", small, began, 1, 1), h.leak("large", large, began, 1, 1)...))
		s := h.scan()
		s.Given.HeapBytes = 128 << 20
		return s
	}
	for large, want := range map[float64]string{20: "PARTLY FIXED", 40: "NOT FIXED"} {
		if fix := VerifyFix([]*evidence.Scan{scan(0, 10, 20), scan(20*time.Minute, 2, large)}); fix.Word != want {
			t.Errorf("at %v a second, want %s: %s", large, want, wordsOf(fix))
		}
	}
}

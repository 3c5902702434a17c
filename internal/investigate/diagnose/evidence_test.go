package diagnose

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// until drops the events at or after end.
func until(events []event, end time.Time) []event {
	return slices.DeleteFunc(events, func(e event) bool { return !e.at.Before(end) })
}

// jobs returns the events of short jobs that start every 10 s. Each sends 30 batches with one producer.
func (h *history) jobs(topic string) []event { return h.leak(topic, 0.1, ago(time.Hour), 30, 1) }

// smallHeaps scans the simulated cluster, and gives its brokers heaps of 200 MiB and a small log cleaner buffer.
func (h *history) smallHeaps() *evidence.Scan {
	s := h.scan()
	s.Given.HeapBytes = 200 << 20
	for i := range s.Brokers {
		s.Brokers[i].Configs[setup.KeyCleanerBuffer] = evidence.Value{Value: "16777216"}
	}
	return s
}

// leakUntil returns the scan of a cluster with short jobs, and with a leak of 70 producers a second that stops at end.
func leakUntil(end time.Time, jobsTopic string) *evidence.Scan {
	h := newHistory(1, 3)
	h.topic("mail", 6)
	h.topic("exports", 3)
	h.run(append(h.jobs(jobsTopic), until(h.leak("mail", 70, ago(15*time.Minute), 1, 1), end)...))
	return h.smallHeaps()
}

func TestJobsAreNoLeak(t *testing.T) {
	h := newHistory(1, 3)
	h.topic("exports", 3)
	h.run(h.jobs("exports"))
	if v := Diagnose(h.smallHeaps()); v.Level != Healthy || len(v.Suspects) != 1 || !v.Suspects[0].Minor {
		t.Errorf("%s %+v", v.Sentence, v.Suspects)
	}
	v := Diagnose(leakUntil(simulatedNow.Add(time.Hour), "exports"))
	if v.Level != Storm || len(v.Suspects) != 2 || v.Suspects[0].Confidence != evidence.Confirmed || !v.Suspects[1].Minor || v.Suspects[1].Confidence != evidence.Possible {
		t.Errorf("%s %+v", v.Sentence, v.Suspects)
	}
}

func TestALeakThatHasStopped(t *testing.T) {
	for _, quiet := range []time.Duration{time.Second, time.Minute, 9 * time.Minute} {
		for _, jobsTopic := range []string{"exports", "mail"} {
			v := Diagnose(leakUntil(ago(quiet), jobsTopic))
			if len(v.Suspects) == 0 || v.Suspects[0].Name != "mail" {
				t.Fatalf("%v, jobs in %s: %s %+v", quiet, jobsTopic, v.Sentence, v.Suspects)
			}
			if mail := v.Suspects[0]; v.Level != Armed || mail.BirthsPerSecond > 1 || jobsTopic == "exports" && mail.Pace.Activity != Stopped {
				t.Errorf("%v, jobs in %s: %s %+v", quiet, jobsTopic, v.Sentence, mail)
			}
		}
	}
}

// A leak that runs for a few seconds of each minute must not be reported as stopped by a scan between two bursts.
func TestALeakInWaves(t *testing.T) {
	h := newHistory(1, 3)
	h.topic("mail", 6)
	h.run(slices.DeleteFunc(h.leak("mail", 100, ago(time.Hour), 1, 1), func(e event) bool { return e.at.Second() < 40 || e.at.Second() >= 46 }))
	v := Diagnose(h.smallHeaps())
	if mail := v.Suspects[0]; v.Level != Storm || mail.Pace.Activity == Stopped || math.Abs(mail.BirthsPerSecond/10-1) > 0.2 {
		t.Errorf("%s %+v", v.Sentence, mail)
	}
}

// A throttle and a block interrupt a young leak, and then it is repaired. Its newest records look like waves.
func TestAnInterruptedLeakStops(t *testing.T) {
	for quiet, stopped := range map[time.Duration]bool{10 * time.Second: false, 3 * time.Minute: true} {
		h := newHistory(1, 3)
		h.topic("mail", 6)
		h.run(slices.DeleteFunc(h.leak("mail", 30, ago(quiet+10*time.Minute), 1, 1), func(e event) bool {
			left := ago(quiet).Sub(e.at).Seconds()
			return left < 0 || (left > 10 && left < 40) || (left > 50 && left < 80)
		}))
		v := Diagnose(h.smallHeaps())
		if pace := v.Suspects[0].Pace; (pace.Activity == Stopped) != stopped {
			t.Errorf("after a silence of %v, the pace is %+v; want stopped to be %t", quiet, pace, stopped)
		}
	}
}

// A frozen broker can block all writes. That does not mean that the leak has stopped.
func TestAFrozenBrokerStopsNoLeak(t *testing.T) {
	s := leakUntil(ago(5*time.Second), "exports")
	s.Brokers[2].Answered, s.Brokers[2].Configs = false, nil
	v := Diagnose(s)
	if mail := v.Suspects[0]; v.Level != Storm || mail.Pace.Activity != Unmeasured || math.Abs(mail.BirthsPerSecond/70-1) > 0.1 || mail.Confidence == evidence.Confirmed {
		t.Errorf("%s %+v", v.Sentence, mail)
	}
	if !strings.HasPrefix(v.Details[0], "Broker 2 did not respond") {
		t.Errorf("%q", v.Details)
	}
}

func TestABrokerThatIsDown(t *testing.T) {
	s := leakUntil(simulatedNow.Add(time.Hour), "exports")
	all := Diagnose(s)
	s.Brokers = s.Brokers[1:]
	v := Diagnose(s)
	if !slices.Equal(v.Missing, []MissingBroker{{ID: 0, Down: true}}) || !strings.HasPrefix(v.Details[0], "Broker 0 is down.") ||
		v.Level != Storm || !strings.Contains(v.Sentence, ". Brokers 1 and 2 will run out of memory") {
		t.Errorf("%s %q %+v", v.Sentence, v.Details, v.Missing)
	}
	for _, h := range v.Heap {
		if math.Abs(h.UntilFull/all.Worst.UntilFull-1) > 0.01 {
			t.Errorf("broker %d is full in %.0f s, and with all brokers up in %.0f s", h.Broker, h.UntilFull, all.Worst.UntilFull)
		}
	}
}

// A short producer expiration does not help against leaked transactional ids, with either transaction protocol.
func TestTransactionalIDsFillTheHeap(t *testing.T) {
	for _, transactions := range []int16{1, 3} {
		h := newHistory(1, 3)
		h.topic("invoices", 3)
		var events []event
		for at := ago(20 * time.Minute); at.Before(h.now.Add(25 * time.Second)); at = at.Add(time.Second / 13) {
			events = append(events, event{at, func(at time.Time) {
				pid := h.id(at)
				for epoch := range transactions {
					h.write("invoices", int(pid%3), stored{at: at, pid: pid, epoch: epoch, txn: true, records: 1})
				}
			}})
		}
		h.run(events)
		s := h.smallHeaps()
		for i := range s.Brokers {
			s.Brokers[i].Configs[setup.KeyProducerExpiration] = evidence.Value{Value: "600000"}
		}
		v := Diagnose(s)
		ids, want := v.Leftovers[0], (200<<20-v.Worst.RestLeast)/(13.0/3*past.TransactionalIDBytes)
		if v.Level != Storm || !v.Suspects[0].Transactional || math.Abs(ids.Count/(13*1220)-1) > 0.1 || ids.Unattributed ||
			math.Abs(v.Worst.UntilFullMost/want-1) > 0.15 {
			t.Errorf("%d transactions each: %s %+v %+v", transactions, v.Sentence, ids, v.Worst)
		}
	}
}

func TestLeftoversWithoutATopic(t *testing.T) {
	for _, kind := range curve.Kinds[1:] {
		for _, c := range []struct {
			count, perSecond float64
			basis            evidence.Basis
			want             Level
		}{
			{12_000, 10, evidence.Counted, Storm},
			{5e8, 10, evidence.AtMost, Storm},
			{300, 10, evidence.Counted, Storm},
			// Only a warning: 150 ids or groups may come from applications starting up.
			{150, 5, evidence.Counted, Armed},
			{900, 0.9, evidence.Counted, Armed},
			{300, 0.1, evidence.Counted, Healthy},
			{5_000, 0, evidence.Counted, Healthy},
			{5e8, 0, evidence.AtMost, Healthy},
			{map[evidence.Kind]float64{evidence.TransactionalIDs: 90e6 / past.TransactionalIDBytes, evidence.ConsumerGroups: 90e6 / 1250}[kind], 0, evidence.Estimated, Armed},
		} {
			h, events := healthyBase(1)
			h.run(events)
			s := h.smallHeaps()
			s.Tallies = []evidence.Tally{{Kind: kind, Count: c.count, Basis: c.basis, PerSecond: c.perSecond, Seconds: 20, RateBasis: evidence.Estimated}}
			v := Diagnose(s)
			if checkSane(t, v); v.Level != c.want {
				t.Errorf("%s %+v: %s", kind, c, v.Sentence)
			}
		}
	}
}

// The deletion of leaked groups is a remedy that the report suggests. It does not slow the leak.
func TestDeletedGroupsDoNotLowerTheRate(t *testing.T) {
	const perSecond, cycle = 4, 10 * time.Minute
	for active, want := range map[time.Duration]float64{cycle: perSecond, cycle / 2: perSecond / 2} {
		var slots evidence.Slots
		for age := time.Hour; age > 0; age -= time.Second / perSecond {
			if (age-1)%cycle < active {
				slots.Add(ago(age).UnixMilli())
			}
		}
		for _, kept := range []float64{1, 0.6} {
			s, count := traps["plain"](1), kept*want*time.Hour.Seconds()
			s.Histories = append(s.Histories, evidence.History{
				Kind: evidence.ConsumerGroups, From: ago(time.Hour).UnixMilli(), To: simulatedNow.UnixMilli(),
				Complete: true, Samples: slots.Samples(1),
			})
			s.Tallies = []evidence.Tally{{
				Kind: evidence.ConsumerGroups, Count: count, Basis: evidence.Counted,
				PerSecond: perSecond, Seconds: 20, RateBasis: evidence.Counted,
			}}
			all := Diagnose(s).Leftovers
			l := all[slices.IndexFunc(all, func(l Leftover) bool { return l.Kind == evidence.ConsumerGroups })]
			if math.Abs(l.PerSecond-want) > 0.1 || l.Count != count {
				t.Errorf("%v groups and %v a second, want %v and %v", l.Count, l.PerSecond, count, want)
			}
		}
	}
}

// A partition that was added later must not determine the start time of a leak.
func TestAddedPartitionsDoNotDateALeak(t *testing.T) {
	s := leakUntil(simulatedNow.Add(time.Hour), "exports")
	added := ago(time.Minute).UnixMilli()
	withoutPast(s)
	s.AddPast([]evidence.Past{{Topic: "mail", Partition: 5, To: 700, Batches: 700, Births: 700, FirstTime: added, LastTime: s.Ended.UnixMilli(), Since: added, Through: true}})
	if o := Diagnose(s).Suspects[0].Onset; o != nil && (o.Known || o.Latest.UnixMilli() > added) {
		t.Errorf("%+v", o)
	}
}

// If the consumer groups could not be counted, the verdict is inconclusive, unless the user skipped them on purpose.
func TestUncheckedGroups(t *testing.T) {
	for want, source := range map[Level]evidence.Source{
		Inconclusive: {Name: evidence.SourceCoordinators, State: evidence.Denied},
		Healthy:      {Name: evidence.SourceCoordinators, State: evidence.Skipped, Why: evidence.SwitchedOff + " by --skip"},
	} {
		s := traps["plain"](1)
		s.Sources = append(s.Sources, source)
		if v := Diagnose(s); v.Level != want || len(v.Details) == 0 || !strings.HasPrefix(v.Details[0], "The consumer groups") {
			t.Errorf("%+v: %s %q", source, v.Sentence, v.Details)
		}
	}
}

// A leak that started recently is still reported while a frozen broker blocks its writes.
func TestAFrozenBrokerHidesNoYoungLeak(t *testing.T) {
	h := newHistory(1, 3)
	h.topic("mail", 6)
	h.run(until(h.leak("mail", 6, ago(2*time.Minute), 1, 1), ago(5*time.Second)))
	s := h.smallHeaps()
	s.Brokers[2].Answered = false
	if v := Diagnose(s); v.Level != Armed || len(v.Suspects) != 1 || v.Worst.UntilFull <= 0 {
		t.Errorf("%s %+v", v.Sentence, v.Suspects)
	}
}

// The heap forecast adds a leak's entries to the entries of healthy producers, which do not expire.
func TestPilesAddUp(t *testing.T) {
	var l curve.Load
	l.Entries.Add(pileOf(50, 0, 0, 1), 1)
	l.Entries.Add(pileOf(0, 1, 50*time.Second, 1), 1)
	bytes := l.Project(curve.Likely)
	if got := bytes.Until(90).Seconds(); math.Abs(got-40) > 0.1 || bytes.Until(101) != curve.Forever {
		t.Errorf("90 bytes are reached after %v s", got)
	}
}

func TestVerifyFixOfGroupsNeedsTheirRateToFall(t *testing.T) {
	scan := func(later time.Duration, count, perSecond float64) *evidence.Scan {
		h, events := healthyBase(1)
		h.run(events)
		s := h.smallHeaps()
		s.Ended = s.Ended.Add(later)
		for _, kind := range curve.Kinds[1:] {
			s.Tallies = append(s.Tallies, evidence.Tally{Kind: kind, Basis: evidence.Counted, Seconds: 8, RateBasis: evidence.Counted})
		}
		s.Tallies[1].Count, s.Tallies[1].PerSecond = count, perSecond
		return s
	}
	for perSecond, want := range map[float64]int{2: 2, 0.9: 2, 0.25: 3, 0: 0} {
		if fix := VerifyFix([]*evidence.Scan{scan(0, 5000, 2), scan(time.Hour, 100, perSecond)}); fix.Exit != want {
			t.Errorf("%v a second: %s %q", perSecond, fix.Sentence, fix.Details)
		}
	}
}

// A past outage must not lower the reported rate of a leak. If the leak stops later, it must be reported as stopped,
// not as pausing again.
func TestALeakAfterAnOutage(t *testing.T) {
	for end, want := range map[time.Time]float64{simulatedNow.Add(time.Hour): 10, ago(time.Minute): 0} {
		h := newHistory(1, 3)
		h.topic("mail", 6)
		h.run(slices.DeleteFunc(until(h.leak("mail", 10, ago(time.Hour), 1, 1), end), func(e event) bool {
			return e.at.After(ago(6*time.Minute)) && e.at.Before(ago(4*time.Minute))
		}))
		mail := Diagnose(h.smallHeaps()).Suspects[0]
		if math.Abs(mail.BirthsPerSecond-want) > 0.5 || (mail.Pace.Activity == Stopped) != (want == 0) {
			t.Errorf("%v a second, %s; want %v", mail.BirthsPerSecond, mail.Pace.Activity, want)
		}
	}
}

// pileOf returns the pile of a leak that has count items of per bytes, and a constant rate.
func pileOf(count, rate float64, life time.Duration, per float64) curve.Pile {
	f := past.Input{Scan: &evidence.Scan{Ended: simulatedNow}}
	return f.Tallied(count, rate, life).PileAt(count, life, per)
}

package diagnose

import (
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/internal/base/longtest"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/evidence"
)

// rolloutScan returns the scan of a cluster in which 40 pods restart within 16 seconds. Each writes once a second, so
// a tail reaches back about a tenth of its batches in seconds.
func rolloutScan(seed uint64, starts time.Duration, tail int, more func(*history) []event) *evidence.Scan {
	h := newHistory(seed, 3)
	h.tail = tail
	h.topic("pods", 4)
	events := h.restart("pods", 40, simulatedNow.Add(starts), 16*time.Second, time.Second, 20*time.Minute)
	if more != nil {
		events = append(events, more(h)...)
	}
	h.run(events)
	return h.scan()
}

// The second reading has the first batches of all, some or none of the restarted producers.
func TestRolloutDuringAScanIsHealthy(t *testing.T) {
	for seed := range longtest.Or[uint64](1, 8) {
		for starts := -8 * time.Second; starts <= 8*time.Second; starts += 4 * time.Second {
			for _, tail := range []int{15, 40, 80, 120, 250} {
				if v := Diagnose(rolloutScan(seed+1, starts, tail, nil)); v.Level != Healthy {
					t.Errorf("seed %d, start at %v, tails of %d batches: %s", seed+1, starts, tail, v.Sentence)
				}
			}
		}
	}
}

func TestRolloutDoesNotExplainOtherIDs(t *testing.T) {
	unseen := func(h *history) (events []event) {
		for at := time.Duration(0); at < simulatedInterval; at += 700 * time.Millisecond {
			events = append(events, event{simulatedNow.Add(at), func(at time.Time) { h.id(at) }})
		}
		return events
	}
	s := rolloutScan(1, 0, 15, unseen)
	if v := Diagnose(s); v.Level != Armed || !past.Observe(s).Unexplained.Now {
		t.Errorf("28 ids that no topic shows, in addition to a rollout of 40: %s", v.Sentence)
	}
}

// churnScan returns the scan of a leak of 2 producers a second, which each write for 30 seconds. Its tails have no
// first batch, as happens in a busy topic.
func churnScan(age, backdated time.Duration) *evidence.Scan {
	h := newHistory(1, 3)
	h.tail = 10
	h.topic("jobs", 4)
	produce := func(at time.Time) {
		pid := h.id(at)
		partition := h.rng.IntN(4)
		for i := range int32(15) {
			h.write("jobs", partition, stored{at: at.Add(time.Duration(i) * 2 * time.Second), pid: pid, sequence: i, records: 1})
		}
	}
	var events []event
	for at := -age; at < simulatedInterval; at += 500 * time.Millisecond {
		events = append(events, event{simulatedNow.Add(at), produce})
	}
	h.run(events)
	s := h.scan()
	s.Histories = slices.DeleteFunc(s.Histories, func(x evidence.History) bool { return len(x.IDs) == 0 })
	for i := range s.Histories {
		s.Histories[i].Samples = nil
		for j := range s.Histories[i].IDs {
			s.Histories[i].IDs[j].Time -= backdated.Milliseconds()
		}
	}
	for i := range s.Tails {
		tail := &s.Tails[i]
		tail.Producers = slices.DeleteFunc(tail.Producers, func(p evidence.Producer) bool { return p.Born })
		for j := range tail.Producers {
			tail.Producers[j].FirstTime -= backdated.Milliseconds()
			tail.Producers[j].LastTime -= backdated.Milliseconds()
		}
	}
	return s
}

// addHistory gives a topic a history of one sample, which lasts five minutes.
func addHistory(s *evidence.Scan, topic string, x evidence.Sample) {
	x.To = x.From + 5*time.Minute.Milliseconds()
	x.Weight = 1
	s.Histories = append(s.Histories, evidence.History{
		Kind: evidence.ProducerEntries, Topic: topic, Source: evidence.SourceHistory,
		From: x.From, To: s.Ended.UnixMilli(), Samples: []evidence.Sample{x},
	})
}

// These producers look like those of a rollout in both readings. Only the past shows the difference.
func TestLeakOfProducersThatOutliveAScanIsNoRollout(t *testing.T) {
	if past.Observe(churnScan(5*time.Minute, 0)).Unexplained.Now {
		t.Fatal("the first 600 producers do not pass for a rollout, so the other cases prove nothing")
	}
	noPast := churnScan(3*time.Hour, 0)
	withoutPast(noPast)
	backfill := churnScan(3*time.Hour, 0)
	newest := backfill.Counter[len(backfill.Counter)-1].PID
	addHistory(backfill, "archive", evidence.Sample{From: ago(calc.Day).UnixMilli(), PID: newest - 100})
	counted := churnScan(20*time.Minute, 0)
	addHistory(counted, "jobs", evidence.Sample{From: ago(10 * time.Minute).UnixMilli(), New: 1100})
	for name, s := range map[string]*evidence.Scan{
		"3 hours old":                        churnScan(3*time.Hour, 0),
		"without a history":                  noPast,
		"with backdated times":               churnScan(3*time.Hour, calc.Day),
		"with a backfill in another topic":   backfill,
		"young, with a history of the topic": counted,
	} {
		if v := Diagnose(s); v.Level == Healthy || !past.Observe(s).Unexplained.Now {
			t.Errorf("%s: the new ids count as explained: %s", name, v.Sentence)
		}
	}
}

// People verify a fix right after its deployment, which may have started another leak.
func TestVerifyFixDuringARollout(t *testing.T) {
	h := newHistory(1, 3)
	h.now = ago(4 * time.Hour)
	h.topic("old", 2)
	h.run(h.leak("old", 0.5, ago(5*time.Hour), 1, 1))
	fix := VerifyFix([]*evidence.Scan{h.scan(), churnScan(5*time.Minute, 0)})
	if fix.Exit != 3 || !strings.Contains(fix.Sentence, "in a rolling restart or a new leak; scan again") {
		t.Errorf("exit %d: %s", fix.Exit, fix.Sentence)
	}
}

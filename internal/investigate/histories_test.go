package investigate_test

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/longtest"
	"ottla/internal/investigate/collect"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/evidence"
)

// These tests run the real collector and the real verdict on weeks of history with a known truth.

// A story is a world with the time of a scan, and the options of that scan.
type story struct {
	*world
	*rand.Rand
	faults
	begin, now time.Duration // begin is the start of the leak
	heap       float64
	busy       float64 // the share of the heap that connections take; only metrics show it
	metrics    bool
	// unsure is set if the scan cannot know when the leak returns, so that it may be armed or a storm.
	unsure bool
}

func newStory(seed uint64, version string, brokers int64) *story {
	s := &story{Rand: rand.New(rand.NewPCG(seed, 1)), world: &world{version: version, life: week, brokers: brokers, firstID: 150_000}}
	if version >= "3.4" {
		s.life = day
	}
	s.begin = 3*week + time.Duration(s.IntN(4))*day + s.within(9, 16)
	s.now = s.begin + s.within(16*24, 30*24)
	return s
}

// within returns a random time between so many hours.
func (s *story) within(from, to float64) time.Duration {
	return time.Duration(s.between(from, to) * float64(hour)).Truncate(time.Minute)
}

func (s *story) between(low, high float64) float64 { return low + (high-low)*s.Float64() }

// service returns a healthy application whose instances keep their producers for about the given time.
func (s *story) service(instances int64, keep time.Duration, perSecond float64, records int64, size int) writer {
	life := int64(perSecond * keep.Seconds() / float64(instances))
	return writer{sums: shape(daily).pushes(s.Rand, 0.1), perSecond: perSecond, instances: instances, life: life, records: records, size: size}
}

func (s *story) neighbour() writer { return s.service(5, week, 20, 3, 400) }

// leak returns an application that creates a producer for each push. Its rate is for entries that stay for a week.
func (s *story) leak(sh shape, perSecond float64) writer {
	if s.life < week {
		perSecond *= 5
	}
	return writer{sums: sh.pushes(s.Rand, 0.1), perSecond: perSecond, leaks: true}
}

func (s *story) growing(sh shape, perSecond float64) writer {
	return s.leak(sh.rising(s.begin, s.between(0.3, 0.9)), perSecond*s.between(0.7, 1.5))
}

// background adds the healthy applications that every cluster has. keep, unless it is 0, is the retention of all.
func (s *story) background(keep time.Duration) {
	s.add(&topic{name: "orders", partitions: 12, retention: cmp.Or(keep, week)}, s.service(7, week, 60, 5, 400))
	s.add(&topic{name: "clicks", partitions: 12, retention: cmp.Or(keep, 3*day)}, s.service(11, 2*week, 300, 40, 100))
	s.add(&topic{name: "audit", partitions: 3, retention: keep}, s.service(2, 2*week, 0.5, 1, 900))
}

func (s *story) documents(keep time.Duration, writers ...writer) {
	s.add(&topic{name: "documents", partitions: 12, retention: keep}, append(writers, s.neighbour())...)
}

// kinds are the histories. Each adds its applications to a story, and may move the time of the scan.
var kinds = map[string]func(s *story){
	"growing":      func(s *story) { s.documents(0, s.growing(daily, 2)) },
	"level":        func(s *story) { s.documents(0, s.leak(shape(daily).during(s.begin, modelled), 4)) },
	"office hours": func(s *story) { s.documents(30*day, s.growing(office, 7)) },
	"rollout": func(s *story) {
		s.documents(0, s.leak(shape(daily).during(s.begin, modelled).times(s.between(2, 3), s.now-s.within(8, 72), modelled), 4))
	},
	"partly repaired": func(s *story) {
		s.documents(0, s.growing(shape(daily).times(s.between(0.15, 0.5), s.now-s.within(24, 72), modelled), 3))
	},
	"holidays": func(s *story) {
		s.now = s.now.Truncate(week) + week + s.within(0, 96)
		s.documents(0, s.growing(shape(office).times(0, s.now.Truncate(week)-3*day, s.now.Truncate(week)+day), 7))
	},
	"weekly job": func(s *story) {
		start, length := s.within(0, 150), s.within(4, 12)
		runs := shape(func(t time.Duration) float64 { return shape(steady).during(start, start+length)(t % week) })
		s.now += 2 * week
		s.add(&topic{name: "reports", partitions: 12, retention: week}, s.leak(runs.rising(s.begin, 0.3), 12), s.service(5, week, 2, 3, 400))
	},
	"monthly job": func(s *story) {
		length := s.within(10, 40)
		runs := func(t time.Duration) (rate float64) {
			for i, start := range []time.Duration{28 * day, 59 * day, 89 * day, 120 * day} {
				rate += shape(steady).during(start, start+length)(t) * (1 + 0.3*float64(i))
			}
			return rate
		}
		s.now, s.unsure = s.within(62*24, 100*24), true
		s.add(&topic{name: "invoices", partitions: 12, retention: 400 * day}, s.leak(runs, 15), s.service(5, week, 2, 3, 400))
	},
	"short retention": func(s *story) {
		s.now = s.now.Truncate(week) + week + s.within(14, 120)
		s.documents(day, s.growing(office, 7))
	},
	"retention of an hour": func(s *story) { s.documents(hour, s.growing(daily, 3)) },
	"compacted": func(s *story) {
		s.add(&topic{name: "profiles", partitions: 12, compacted: true}, s.growing(office, 7), s.neighbour())
	},
	"busy topic": func(s *story) {
		s.add(&topic{name: "events", partitions: 48, retention: week}, s.growing([]shape{office, daily}[s.IntN(2)], 5),
			s.service(41, week, s.between(1000, 4000), 20, 100))
	},
	"backfill beside": func(s *story) {
		backfill := shape(steady).during(s.now-s.within(20, 70), modelled).pushes(s.Rand, 0.1)
		s.documents(0, s.growing(office, 7), writer{sums: backfill, perSecond: 100, life: 1e9, records: 100, size: 60, lag: 400 * day})
	},
	"event time": func(s *story) {
		w := s.growing(daily, 3)
		w.lag = s.within(2, 10)
		s.add(&topic{name: "documents", partitions: 12}, w)
	},
	"moved": func(s *story) {
		w, moved := shape(daily).rising(s.begin, 0.6), s.now-s.within(6, 120)
		s.add(&topic{name: "docs-v1", partitions: 12}, s.leak(w.during(0, moved), 2), s.neighbour())
		s.add(&topic{name: "docs-v2", partitions: 6, created: moved}, s.leak(w.during(moved, modelled), 2))
	},
	"tenants": func(s *story) {
		w, n := s.growing(daily, 2), 8+s.IntN(20)
		w.life = []int64{1, 3}[s.IntN(2)]
		for i, total := 0, w.perSecond*float64(w.life); i < n; i++ {
			w.perSecond = total / float64(n) * s.between(0.5, 1.5)
			s.add(&topic{name: fmt.Sprint("tenant-", i), partitions: 1}, w)
		}
	},
	"healthy functions": func(s *story) { s.documents(week, s.service(301, s.within(1, 3), 150, 1, 200)) },
	"healthy hourly job": func(s *story) {
		runs := shape(func(t time.Duration) float64 { return shape(steady).during(0, 2*slot)(t % hour) })
		s.add(&topic{name: "features", partitions: 24, retention: week},
			writer{sums: runs.pushes(s.Rand, 0), perSecond: 151 * 48 / 600.0, instances: 151, life: 48, together: true, records: 60})
	},
	"healthy command": func(s *story) {
		s.add(&topic{name: "heartbeat", partitions: 1, retention: 30 * day}, writer{sums: shape(steady).pushes(s.Rand, 0), perSecond: 0.05})
	},
	"healthy busy topic": func(s *story) {
		s.firstID = 5_000_000
		s.add(&topic{name: "events", partitions: 48, retention: 2 * day}, s.service(41, week, 8000, 20, 100))
	},
}

// tell completes a story of some kind. The heap has sufficed so far, and about half of the growing leaks fill it.
func tell(kind string, seed uint64) *story {
	s := newStory(seed, []string{"2.3", "2.8", "3.9", "4.3"}[seed%4], []int64{3, 1, 3}[seed%3])
	if s.version == "2.3" && (kind == "short retention" || kind == "retention of an hour") {
		s.version = "2.8" // Before 2.4, entries go with their records.
	}
	kinds[kind](s)
	s.background(0)
	if s.metrics = s.IntN(3) == 0; s.metrics {
		s.busy = s.between(0, 0.2)
	}
	s.heap = 6 * gib
	if slices.ContainsFunc(s.writers, func(w *writer) bool { return w.leaks }) {
		s.heap = (s.peak(s.now-5*week, s.now)*[]float64{1.2, 1.5, 2, 6}[s.IntN(4)] + s.idle()) / (1 - s.busy)
	}
	return s
}

// scan runs the collector at a time of the story. It returns the scan, and the wall time of the world's time 0.
func (s *story) scan(t *testing.T, at time.Duration, topics ...string) (scan *evidence.Scan, origin time.Time) {
	origin = time.Date(2026, 1, 5, 0, 0, 0, 0, time.UTC)
	synctest.Test(t, func(t *testing.T) {
		<-time.After(time.Until(origin.Add(at)))
		server := &standIn{world: s.world, faults: s.faults, origin: origin, probes: map[int32]int64{}}
		var err error
		scan, err = collect.Scan(t.Context(), collect.Options{
			Bootstrap: []string{"127.0.0.1:1"}, Client: []kgo.Opt{kgo.Dialer(server.dial)}, Given: evidence.Given{HeapBytes: int64(s.heap)}, Topics: topics,
		})
		if err != nil {
			t.Fatal(err)
		}
	})
	for id := range int32(s.brokers) {
		if entries, bytes := s.held(at); s.metrics {
			values := map[string]float64{evidence.MetricHeapMax: s.heap, evidence.MetricHeapAfterGC: bytes + s.idle() + s.busy*s.heap}
			if s.version >= "3.5" {
				values[evidence.MetricProducerIDs] = entries
			}
			scan.Metrics = append(scan.Metrics, evidence.BrokerMetrics{Broker: id + 1, At: scan.Ended, Values: values})
		}
	}
	return scan, origin
}

// levels returns the verdicts that fit the largest share of the heap that entries take within 14 days.
func (s *story) levels(leaks bool) []diagnose.Level {
	switch peak := s.peak(s.now, s.now+2*week) / s.heap; {
	case !leaks && peak < 0.1:
		return []diagnose.Level{diagnose.Healthy}
	case s.unsure || leaks && peak > 0.2 && peak <= 0.28:
		return []diagnose.Level{diagnose.Armed, diagnose.Storm}
	case !leaks || peak <= 0.05:
		return []diagnose.Level{diagnose.Healthy, diagnose.Armed}
	case peak > 0.28:
		return []diagnose.Level{diagnose.Storm}
	}
	return []diagnose.Level{diagnose.Armed}
}

// claims returns whether each claim that applies to a verdict holds.
func (s *story) claims(v *diagnose.Verdict, origin time.Time) map[string]bool {
	leaks := map[string]*writer{}
	for _, w := range s.writers {
		if w.leaks {
			leaks[w.topic.name] = w
		}
	}
	room := s.heap*(1-s.busy) - s.idle()
	full, nearly, levels := s.left(s.now, room), s.left(s.now, room-s.heap/10), s.levels(len(leaks) > 0)
	claims := map[string]bool{"verdict": slices.Contains(levels, v.Level), "never healthy before a full heap": v.Level != diagnose.Healthy || full > 2*week}
	if len(leaks) == 0 || slices.Contains(levels, diagnose.Healthy) {
		return claims
	}
	named := slices.DeleteFunc(v.Leaks(), func(t diagnose.Topic) bool { return t.Maybe })
	claims["topic"] = len(named) > 0 && !slices.ContainsFunc(named, func(t diagnose.Topic) bool { return leaks[t.Name] == nil })
	if claims["onset"] = false; claims["topic"] && named[0].Onset != nil {
		w, o := leaks[named[0].Name], named[0].Onset
		age, latest := s.now-w.time(0), o.Latest.Sub(origin)
		visible := min(age, cmp.Or(w.topic.retention, age))
		claims["onset"] = o.Known && (o.At.Sub(origin)-w.time(0)).Abs() <= age/20 || !o.Known && latest >= w.time(0)-hour/2 && latest <= s.now-visible/2
	}
	entries, _ := s.held(s.now)
	claims["entries"] = math.Abs(float64(v.Worst.Entries)-entries) <= 0.25*entries+s.heap/1e4
	early, late := v.Worst.UntilFull, v.Worst.UntilFullMost
	within := func(seconds float64) float64 { // The truth is known only until never.
		if seconds < 0 {
			return never.Seconds()
		}
		return min(seconds, never.Seconds())
	}
	claims["range"] = within(early) <= 1.25*within(full.Seconds())+3600 && within(late) >= 0.75*within(nearly.Seconds())
	if claims["time"] = (early < 0 || early > week.Seconds()) && (late < 0 || late > 0.6*nearly.Seconds()); full < 30*day {
		claims["time"] = early >= 0 && early <= 1.25*full.Seconds()+3600 && late >= 0.75*nearly.Seconds() && late <= 4*early+3600
	}
	return claims
}

// targets has the share of the scans in which each claim must hold.
var targets = map[string]float64{
	"never healthy before a full heap": 1, "verdict": 0.92, "topic": 0.92, "onset": 0.8, "entries": 0.85,
	"range": 0.9, "time": 0.45, // The range is narrow in fewer scans, because most of them do not measure the heap.
}

func TestHistoriesAgainstTruth(t *testing.T) {
	longtest.Slow(t)
	asked, held := map[string]float64{}, map[string]float64{}
	for i, kind := range slices.Sorted(maps.Keys(kinds)) {
		for n := range longtest.Or(1, 12) {
			s := tell(kind, uint64(1000*i+i+n))
			scan, origin := s.scan(t, s.now)
			v := diagnose.Diagnose(scan)
			for claim, holds := range s.claims(v, origin) {
				if asked[claim]++; holds {
					held[claim]++
				} else {
					t.Logf("%s %d misses %q: %s", kind, n, claim, v.Sentence)
				}
			}
		}
	}
	for _, claim := range slices.Sorted(maps.Keys(targets)) {
		t.Logf("%s: %.0f of %.0f scans", claim, held[claim], asked[claim])
		// The short form has so few scans that it must allow for a standard error.
		if want := targets[claim] * asked[claim]; want == 0 || held[claim] < want-longtest.Or(1.0, 0)*math.Sqrt(want*(1-targets[claim])) {
			t.Errorf("%q must hold in %.0f %% of the scans", claim, 100*targets[claim])
		}
	}
}

func TestEveningIsNoEnd(t *testing.T) {
	s := newStory(1, "2.8", 3)
	s.heap, s.now = gib, 6*week+3*day+22*hour
	s.documents(day, s.growing(office, 7))
	scan, _ := s.scan(t, s.now)
	if v := diagnose.Diagnose(scan); len(v.Leaks()) != 1 || !v.Suspects[0].Pace.Paused || v.Suspects[0].Onset.Known {
		t.Errorf("want a paused leak of unknown age: %s %q", v.Sentence, v.Details)
	}
}

// Six working hours of records suggest far more entries than a whole day has left.
func TestEntriesWithoutRecordsAreNotStatedAsFact(t *testing.T) {
	for _, c := range []struct{ leak, others time.Duration }{{6 * hour, 6 * hour}, {6 * hour, 0}, {0, 0}} {
		s := newStory(1, "4.3", 3)
		s.now = 6*week + 2*day + 16*hour
		s.documents(c.leak, s.growing(office, 7))
		s.background(c.others)
		s.heap = 1.5*s.peak(s.now-5*week, s.now) + s.idle()
		scan, _ := s.scan(t, s.now)
		v := diagnose.Diagnose(scan)
		words := fmt.Sprintln(v.Sentence, v.Holding, v.Lead().Caution)
		assumes := strings.Contains(words, " may hold ") && strings.Contains(words, "entries are assumed")
		claims := strings.Contains(words, " will ") || strings.Contains(words, " about ")
		if assumes != (c.leak > 0) || (assumes && claims) {
			t.Errorf("with a retention of %v, and %v for other topics: %s", c.leak, c.others, words)
		}
	}
}

// The leak is silent on this Sunday, and fills the heap on Monday.
func TestUnseenWeekIsNotQuiet(t *testing.T) {
	for name, c := range map[string]struct {
		faults
		keep  time.Duration
		level diagnose.Level
		says  string
	}{
		"unreadable records, no counter": {faults{noCounter: true, broken: "documents", readable: day}, 0, diagnose.Inconclusive, "but not the older records of documents."},
		"deleted records, no counter":    {faults{noCounter: true}, day, diagnose.Inconclusive, "over at least 1 day."},
		"four days can be read":          {faults{broken: "documents", readable: 4 * day}, 0, diagnose.Storm, "The time left is uncertain."},
		"four days are kept":             {faults{}, 4 * day, diagnose.Storm, "is silent now"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(1, "4.3", 3)
			s.heap, s.now, s.faults, s.metrics = gib, 6*week+6*day+12*hour, c.faults, true
			s.add(&topic{name: "documents", partitions: 12, retention: c.keep}, s.growing(office, 7))
			s.add(&topic{name: "orders", partitions: 3, retention: week}, s.service(7, 20*week, 60, 5, 400))
			scan, _ := s.scan(t, s.now)
			v := diagnose.Diagnose(scan)
			if words := fmt.Sprintln(v.Sentence, v.Details, v.Covers, v.Lead()); v.Level != c.level || !strings.Contains(words, c.says) {
				t.Errorf("want the level %s and %q, got: %s", c.level, c.says, words)
			}
			if len(v.Leaks()) > 0 && v.Suspects[0].Onset.Known && v.At.Sub(v.Suspects[0].Onset.At) < 2*week {
				t.Errorf("the leak is 27 days old, but is dated to %s", v.Suspects[0].Onset.At)
			}
		})
	}
}

func TestShortRetentionWithoutCounter(t *testing.T) {
	s := newStory(1, "4.3", 1)
	s.heap, s.noCounter = gib, true
	s.documents(day)
	s.add(&topic{name: "retired", partitions: 1, retention: week}, writer{sums: shape(steady).during(0, week).pushes(s.Rand, 0), perSecond: 5, life: 1e9})
	scan, _ := s.scan(t, s.now)
	if v := diagnose.Diagnose(scan); v.Level != diagnose.Healthy || !slices.Contains(v.Details, "A leak that pauses can be missed.") {
		t.Errorf("want a healthy cluster, with a caveat on pauses: %s %q", v.Sentence, v.Details)
	}
}

func TestSparseReadsClearNoTopic(t *testing.T) {
	s := newStory(2, "2.8", 1)
	s.heap, s.now = gib, 6*week+5*day+12*hour
	s.add(&topic{name: "events", partitions: 48, retention: week}, s.growing(office, 5), s.service(41, week, 50_000, 30, 100))
	if scan, _ := s.scan(t, s.now, "events"); diagnose.Diagnose(scan).Level == diagnose.Healthy {
		t.Error("a topic whose leak takes much of the heap is called healthy")
	}
}

func TestSingleRunCanReturn(t *testing.T) {
	s := newStory(3, "4.3", 3)
	s.heap, s.now = gib, 6*week
	s.documents(0, s.leak(shape(steady).during(4*week, 4*week+20*hour), 6))
	scan, _ := s.scan(t, s.now)
	if v := diagnose.Diagnose(scan); v.Level != diagnose.Armed || len(v.Leaks()) != 1 {
		t.Errorf("want the leak of two weeks ago to be named: %s", v.Sentence)
	}
}

func TestNextRunMayFillTheHeap(t *testing.T) {
	s := newStory(5, "2.8", 1)
	s.heap, s.now = gib, 85*day
	runs := func(t time.Duration) (rate float64) {
		for i, start := range []time.Duration{28 * day, 59 * day, 89 * day} {
			rate += shape(steady).during(start, start+day)(t) * []float64{1, 1.25, 1.9}[i]
		}
		return rate
	}
	s.add(&topic{name: "invoices", partitions: 12, retention: 400 * day}, s.leak(runs, 28), s.service(5, week, 2, 3, 400))
	scan, _ := s.scan(t, s.now)
	v, full := diagnose.Diagnose(scan), s.left(s.now, s.heap-s.idle()).Seconds()
	if soonest, latest := v.TimeLeft().Seconds(); soonest < 0 || soonest > full || latest >= 0 && latest < full || !strings.Contains(v.Sentence, "run out") {
		t.Errorf("want a heap that may be full in the next run, after %.1f days: %s", full/day.Seconds(), v.Sentence)
	}
}

// The records show only the last run, and the producer ids put the earlier ones into the wrong weeks.
func TestGrowthOfBlurredRuns(t *testing.T) {
	longtest.Slow(t)
	for _, seed := range []uint64{19_028, 19_029} {
		s := tell("weekly job", seed)
		scan, origin := s.scan(t, s.now)
		if v := diagnose.Diagnose(scan); !s.claims(v, origin)["range"] || v.TimeLeft().Latest > 6*week {
			t.Errorf("seed %d: want a heap that is full in about three weeks: %s", seed, v.Sentence)
		}
	}
}

// The topic keeps one day, and the producer ids are too coarse to show the growth that fills the heap in 23 days.
func TestBlurredWeeksMayHideGrowth(t *testing.T) {
	s := tell("short retention", 17_020)
	scan, origin := s.scan(t, s.now)
	if v := diagnose.Diagnose(scan); !s.claims(v, origin)["range"] {
		t.Errorf("want a heap that may be full in about three weeks: %s", v.Sentence)
	}
}

// The scan does not read the topic of the older leak, whose ids must not date the newer one.
func TestUnexplainedIDsDateNoLeak(t *testing.T) {
	s := newStory(1, "3.9", 1)
	s.heap, s.now = gib, 6*week+4*day+12*hour
	began := s.now - 2*day
	s.documents(day, s.leak(shape(steady).during(began, modelled), 4))
	s.add(&topic{name: "sessions", partitions: 3}, s.leak(shape(office).during(s.now-4*day, modelled), 5))
	s.add(&topic{name: "ticks", partitions: 1}, writer{sums: shape(steady).pushes(s.Rand, 0), perSecond: 0.02})
	scan, origin := s.scan(t, s.now, "documents", "ticks")
	v := diagnose.Diagnose(scan)
	if len(v.Leaks()) != 1 || !s.claims(v, origin)["onset"] {
		t.Errorf("want a leak that began at %s, or an unknown onset: %s %+v", origin.Add(began), v.Sentence, v.Onset)
	}
}

func TestRemedyAndFixUseTheForecast(t *testing.T) {
	longtest.Slow(t)
	s := newStory(4, "4.3", 3)
	s.heap, s.now = gib, 6*week+2*day+2*hour
	wave := shape(func(t time.Duration) float64 { return 1.35*daily(t) - 0.35 })
	s.documents(0, s.leak(wave.during(s.begin, modelled), 5))
	night, _ := s.scan(t, s.now)
	noon, _ := s.scan(t, s.now-12*hour)
	if fix := diagnose.VerifyFix([]*evidence.Scan{noon, night}); fix.Exit != 2 {
		t.Errorf("a quiet night is taken for progress: %s", fix.Sentence)
	}
	remedies := diagnose.Diagnose(night).Remedies
	i := slices.IndexFunc(remedies, func(r diagnose.Remedy) bool { return r.ID == "R1-expiration" })
	if i < 0 {
		t.Fatalf("no shorter expiration is advised: %+v", remedies)
	}
	ms, _ := strconv.Atoi(regexp.MustCompile(`expiration\.ms=(\d+)`).FindStringSubmatch(remedies[i].Command)[1])
	s.life = time.Duration(ms) * time.Millisecond
	if peak := s.peak(s.now+hour, s.now+week); peak > s.heap/8 {
		t.Errorf("after %v, entries take up to %.0f MiB, want a tenth of the heap: %s", s.life, peak/mib, remedies[i].Effect)
	}
	after, _ := s.scan(t, s.now+day)
	after.Sets = nil
	entries, _ := s.held(s.now + day)
	if got := diagnose.VerifyFix([]*evidence.Scan{night, after}).Points[1]; float64(max(got.Entries, got.Predicted)) > 2*entries {
		t.Errorf("a day later the brokers have %.0f entries, but the check shows %+v", entries, got)
	}
}

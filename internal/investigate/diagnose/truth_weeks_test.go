package diagnose_test

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/internal/base/longtest"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/diagnose/advice"
	"ottla/internal/investigate/evidence"
)

const (
	week   = 7 * day
	monday = 36 * hour // the first Monday, 00:00 UTC, in the times of the model
)

// A rhythm reports whether an application runs, given the seconds since Monday, 00:00.
type rhythm struct {
	words string
	runs  func(t float64) bool
}

var rhythms = map[string]rhythm{
	"steady": {"steady", func(float64) bool { return true }},
	"office hours": {"weekdays, 08:00 to 18:00 UTC", func(t float64) bool {
		return t < 5*day && math.Mod(t, day) >= 8*hour && math.Mod(t, day) < 18*hour
	}},
	"hourly":  {"hourly", func(t float64) bool { return math.Mod(t, hour) < 5*minute }},
	"nightly": {"daily, 01:00 to 03:00 UTC", func(t float64) bool { return math.Mod(t, day) >= hour && math.Mod(t, day) < 3*hour }},
}

// A scheduled cluster has one application that follows a rhythm, in a topic that usually has healthy writers too.
type scheduled struct {
	*cluster
	leak *series
	now  float64
	left float64 // until the heap is full, or forever
	// busy is set if the broker needs much heap for other things, and no metric shows that.
	busy bool
}

// schedule generates a cluster. course is "level", "rising", "young", "repaired" or "small".
func schedule(r *rand.Rand, rh rhythm, course string, now float64) *scheduled {
	g := generator{r, &cluster{
		seed: r.Uint64(), brokers: pick[int32](r, 1, 3), cleanerBuffer: 128 * mib, expiration: pick(r, day, week, week),
		shortenedAt: forever, metrics: r.IntN(3) == 0, readsMax: 8000,
	}}
	age, level := between(r, 15*day, 35*day), func(float64) float64 { return 1 }
	switch growth := between(r, 0.25, 0.7); {
	case course == "young":
		age, g.expiration = between(r, 3*hour, 6*day), week
	case course == "small":
		age = between(r, 5*day, 35*day)
	case course == "rising" && r.IntN(2) == 0:
		level = func(t float64) float64 { return math.Pow(1+growth, (t-now)/week) }
	case course == "rising":
		level = func(t float64) float64 { return 1 + (0.25+growth)*(t-now)/age }
	}
	t, s := g.addTopic("documents"), g.clients(math.Floor((now-age)/hour)*hour, 1)
	for !rh.runs(math.Mod(s.from-monday+20*week, week)) {
		s.from -= hour
	}
	s.leak, s.width, s.batches = true, int64(len(t.replicas)), pick[int64](r, 1, 1, 3)
	s.spread, s.schedule = min(pick[int64](r, 1, 1, 3), s.width), []float64{0}
	for at := s.from; at < now+15*day; at += scheduleStep {
		s.schedule = append(s.schedule, s.schedule[len(s.schedule)-1])
		if rh.runs(math.Mod(at-monday+20*week, week)) {
			s.schedule[len(s.schedule)-1] += scheduleStep * level(at)
		}
	}
	entries := between(r, 1e6, 2e7) // within one lifetime
	if course == "small" {
		entries /= 50
	}
	s.gap = (s.elapsed(now+week) - s.elapsed(now)) / week * g.expiration * float64(s.spread) / entries
	if course == "repaired" {
		s.until = now - between(r, 6*day, 9*day)
	}
	if r.IntN(4) > 0 { // Healthy writers have between a fifth and five times as many batches.
		g.addInstances(t, 3, s.from-20*day, 1).every = 3 * float64(s.width) * g.expiration / entries / between(r, 0.2, 5)
	}
	t.series = append(t.series, s)
	c := &scheduled{cluster: g.cluster, leak: s, now: now, left: forever, busy: !g.metrics && r.IntN(3) == 0}
	c.sizeHeap(r, course)
	return c
}

// sizeHeap selects a heap that has sufficed so far. If the leak still grows, the heap is full within 14 days.
func (c *scheduled) sizeHeap(r *rand.Rand, course string) {
	peak := func(from, to float64) (bytes float64) {
		for t := from; t <= to; t += 10 * minute {
			bytes = max(bytes, c.fullest(t))
		}
		return bytes
	}
	past, room := max(peak(c.now-10*day, c.now), c.fullest(c.now)), peak(c.now, c.now+14*day)
	switch {
	case course == "small":
		room = max(room/between(r, 0.01, 0.05), 512*mib)
	case room > 1.1*past:
		room = past + (room-past)*(0.02+0.96*r.Float64())
	default:
		room = past / between(r, 0.15, 0.8)
	}
	other := r.Float64() * 0.01
	if c.metrics || c.busy {
		other *= 20
	}
	c.heap = (room + c.cleanerBuffer + 38*mib) / (1 - other)
	c.rest = c.heap - room
	for t := 10 * minute; t <= 14*day && c.left == forever; t += 10 * minute {
		if c.fullest(c.now+t) >= c.heap {
			c.left = t
		}
	}
}

// scores counts the scans to which each claim applies, and those in which it holds.
type scores map[string][2]int

// The claims, and the share of the scans in which each must hold.
var claims = map[string]float64{
	"not healthy before a full heap": 1, "topic named": 0.95, "small load is no storm": 1, "entries within 25 %": 0.9,
	"onset within a day": 0.9, "time left within the range": 0.9, "narrow range for a measured heap": 0.35,
	"rhythm named": 0.9, "pause is no end": 1, "repair is an end": 1,
}

func (s scores) add(t *testing.T, claim string, holds bool, detail string) {
	score := s[claim]
	if score[0]++; holds {
		score[1]++
	} else {
		t.Logf("missed %q: %s", claim, detail)
	}
	s[claim] = score
}

// TestWeeksAgainstTruth scans each rhythm and course at every hour of a week, in its long form.
func TestWeeksAgainstTruth(t *testing.T) {
	all, seed, step := scores{}, uint64(0), longtest.Or(83, max(1, 5/longtest.Soak()))
	for _, name := range slices.Sorted(maps.Keys(rhythms)) {
		for _, course := range []string{"level", "rising", "young", "repaired", "small"} {
			for h := range 7 * 24 {
				// Seed 364 is a young leak of which only the coarse pass has several samples.
				if seed++; int(seed)%step != 0 && seed != 364 {
					continue
				}
				r := rand.New(rand.NewPCG(seed, 5))
				c := schedule(r, rhythms[name], course, monday+(float64(h)+r.Float64())*hour)
				// Before Kafka 2.8, brokers do not list their producers.
				v := diagnose.Diagnose(c.scan(c.now, pick(r, loss{}, loss{sources: []string{evidence.SourceSets}, state: evidence.Unsupported})))
				checkScreen(t, v, c.left)
				c.score(v, rhythms[name], course, func(claim string, holds bool, got any) {
					all.add(t, claim, holds, fmt.Sprintf("%s, %s, hour %d, seed %d: %v; %s", name, course, h, seed, got, v.Sentence))
				})
			}
		}
	}
	for _, claim := range slices.Sorted(maps.Keys(claims)) {
		scans, held := all[claim][0], all[claim][1]
		t.Logf("%s: %d of %d scans", claim, held, scans)
		want := claims[claim] * float64(scans)
		if step > 1 { // A sample of the scans must allow for two standard errors.
			want -= 2 * math.Sqrt(want*(1-claims[claim]))
		}
		if scans == 0 || float64(held) < want {
			t.Errorf("%q must hold in %.0f %% of the scans", claim, 100*claims[claim])
		}
	}
}

func (c *scheduled) score(v *diagnose.Verdict, rh rhythm, course string, claim func(string, bool, any)) {
	leak := diagnose.Topic{Onset: &diagnose.Onset{}}
	if leaks := v.Leaks(); len(leaks) > 0 {
		leak = leaks[0]
	}
	if c.left < forever {
		claim("not healthy before a full heap", v.Level != diagnose.Healthy, v.Level)
		claim("topic named", leak.Name == "documents", leak.Name)
	}
	switch course {
	case "young":
		return
	case "small":
		urgent := slices.ContainsFunc(v.Remedies, func(r diagnose.Remedy) bool { return r.Priority == advice.Now })
		claim("small load is no storm", v.Level != diagnose.Storm && !urgent, v.Level)
		return
	}
	w := v.Worst
	entries, _ := c.entries(c.topics[0], w.Broker, c.now)
	claim("entries within 25 %", math.Abs(float64(w.Entries)-entries) <= 0.25*entries+100, fmt.Sprint(w.Entries, " for ", entries))
	if course == "repaired" {
		claim("repair is an end", leak.Name == "" && v.Level == diagnose.Healthy || leak.Pace.Activity == diagnose.Stopped, leak.Pace)
		return
	}
	claim("pause is no end", leak.Pace.Activity != diagnose.Stopped, leak.Pace)
	claim("onset within a day", leak.Onset != nil && leak.Onset.At.Sub(instant(c.leak.from)).Abs().Seconds() <= day, leak.Onset)
	words := ""
	if leak.Curve != nil {
		words = leak.Curve.Rhythm
	}
	claim("rhythm named", words == rh.words, words)
	truth := fmt.Sprintf("%.1f days are left", c.left/day)
	if c.left == forever {
		return
	}
	// The truth is known to ten minutes.
	holds := w.UntilFull >= 0 && w.UntilFull <= c.left && (w.UntilFullMost < 0 || c.left-10*minute <= w.UntilFullMost)
	claim("time left within the range", holds, truth)
	if c.metrics {
		claim("narrow range for a measured heap", holds && w.UntilFullMost >= 0 && w.UntilFullMost <= 4*w.UntilFull+hour, truth)
	}
}

// A week after the first scan, the leak is in a pause, and something hides its bursts.
func TestHiddenBurstsAreNoFix(t *testing.T) {
	const first = monday + 2*day + 15*hour
	s := schedule(rand.New(rand.NewPCG(1, 6)), rhythms["office hours"], "level", first)
	generator{rand.New(rand.NewPCG(1, 7)), s.cluster}.addHealthy()
	s.readsMax, s.metrics = 1000, false
	before, later := s.scan(first, loss{}), first+11*day
	unlisted := loss{sources: []string{evidence.SourceSets}, state: evidence.Unsupported}
	hidden := s.scan(later, loss{topic: "documents"})
	hidden.Partitions = slices.DeleteFunc(hidden.Partitions, func(p evidence.Partition) bool { return p.Topic == "documents" })
	sparse := s.scan(later, unlisted)
	h := sparse.History(evidence.ProducerEntries, "documents")
	at := millis(later - 2*day)
	h.Samples = []evidence.Sample{{From: at, To: at, New: 20, Weight: 1e6}}
	s.topics[0].retention = 12 * hour
	for name, after := range map[string]*evidence.Scan{"hidden": hidden, "sparse": sparse, "deleted": s.scan(later, unlisted)} {
		if fix := diagnose.VerifyFix([]*evidence.Scan{before, after}); fix.Exit != 3 || fix.Stopped {
			t.Errorf("%s: %s %q", name, fix.Sentence, fix.Details)
		}
	}
}

func TestVerifyFixOverWeeks(t *testing.T) {
	const first = monday + 2*day + 15*hour + 2*minute // Wednesday afternoon
	for _, c := range []struct {
		rhythm            string
		later             float64
		repaired, stopped bool
	}{
		{"steady", 3 * minute, true, true},
		{"hourly", 30 * minute, false, false},
		{"hourly", 5 * hour, true, true},
		{"office hours", 29 * hour, false, false},
		{"office hours", 4 * day, false, false},
		{"office hours", 5 * hour, true, false},
		{"office hours", 6 * day, true, true},
	} {
		for seed := range longtest.Or[uint64](1, 10) {
			s := schedule(rand.New(rand.NewPCG(seed, 6)), rhythms[c.rhythm], "level", first)
			before := s.scan(first, loss{})
			if c.repaired {
				s.leak.until = first + minute
			}
			losses := []loss{{}, {sources: []string{evidence.SourceHistory}, state: evidence.Failed}}
			if c.stopped {
				losses = losses[:1]
			}
			for _, l := range losses {
				fix := diagnose.VerifyFix([]*evidence.Scan{before, s.scan(first+c.later, l)})
				// The samples can miss a burst, and so show a longer pause. The advice to wait a little must then hold.
				if wait := fix.Recheck.Sub(instant(first + c.later)); c.stopped && wait > 0 && wait < time.Hour {
					fix = diagnose.VerifyFix([]*evidence.Scan{before, s.scan(first+c.later+wait.Seconds()+minute, l)})
				}
				said := fix.Sentence + strings.Join(fix.Details, " ")
				undecided := fix.Exit == 3 && fix.Recheck.After(instant(first+c.later)) && !saysSafe.MatchString(said)
				if fix.Stopped != c.stopped || undecided == c.stopped {
					t.Errorf("%+v, seed %d, without %v: %s", c, seed, l.sources, said)
				}
			}
		}
	}
}

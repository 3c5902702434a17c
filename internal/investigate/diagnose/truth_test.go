package diagnose_test

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"ottla/internal/base/longtest"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/evidence"
)

// These tests compare verdicts with the known truth of generated clusters. With less evidence a verdict may become less
// certain, but never wrong. With complete evidence it must be right, within these tolerances.
const (
	// rateTolerance is the allowed relative error of a leak's rate. Slow leaks yield few samples, so they may instead
	// be off by four standard errors.
	rateTolerance = 0.25
	// timeTolerance is the fraction by which the true time until a heap is full may lie outside the forecast range. An
	// earlier forecast is also accepted if the heap is 90 % full by then.
	timeTolerance = 0.4
	// A leak must be ranked above another if it takes rankFactor times as much heap, both now and in a week.
	rankFactor = 2
	// A leak must be reported if it takes more than this fraction of the heap, now or in a week. Diagnose may treat a
	// smaller leak as healthy short-lived jobs.
	matters = 0.05
)

var (
	losesRecords = regexp.MustCompile(`--delete --topic|max\.message\.bytes=|delete-records|retention\.(ms|bytes)=|--deny-principal`)
	saysSafe     = regexp.MustCompile(`(?i)\b(is|are) safe|not at risk|no longer threaten|not dangerous|no danger`)
)

// A trial holds the true state of a simulated cluster, against which the verdict on one scan is checked.
type trial struct {
	*testing.T
	*cluster // the ground truth, in which all brokers work
	loss
	now  float64
	left float64 // seconds until a broker runs out of memory
	said string
}

func newTrial(t *testing.T, c *cluster, now float64, l loss) (*trial, *evidence.Scan) {
	scanned := c
	if l.name == stalled {
		scanned = stall(c, l)
	}
	return &trial{T: t, cluster: c, loss: l, now: now, left: c.timeLeft(now)}, scanned.scan(now, l)
}

func (tr *trial) wrong(format string, args ...any) {
	tr.Helper()
	tr.Errorf("%s\n\tloss: %+v\n\tsaid: %s", fmt.Sprintf(format, args...), tr.loss, tr.said)
}

func (tr *trial) running(s *series) bool { return s.until > tr.now }

// size returns the largest number of bytes that a leak takes on any heap, now and in a week.
func (tr *trial) size(name string) (now, later float64) {
	at := func(t float64) (bytes float64) {
		i := slices.IndexFunc(tr.topics, func(t *topic) bool { return t.name == name })
		if i < 0 {
			return kept(tr.groups, t) * groupBytes / float64(tr.brokers)
		}
		for b := range tr.brokers {
			bytes = max(bytes, tr.topicBytes(tr.topics[i], b, t))
		}
		return bytes
	}
	return at(tr.now), max(at(tr.now), at(tr.now+7*day))
}

// threats returns the running leaks that are large enough to require a report.
func (tr *trial) threats() (names []string) {
	leaks := tr.leaks()
	for _, name := range slices.Sorted(maps.Keys(leaks)) {
		if _, later := tr.size(name); tr.running(leaks[name]) && later > matters*tr.heap {
			names = append(names, name)
		}
	}
	return names
}

func TestVerdictAgainstTruth(t *testing.T) {
	for seed := range longtest.Or[uint64](8, 160) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			r, c := rand.New(rand.NewPCG(seed, 2)), generate(seed)
			type variant struct {
				name string
				*cluster
			}
			variants := []variant{{"as generated", c}}
			if len(c.leaks()) > 0 {
				variants = append(variants,
					variant{"all stopped", stop(r, c, -between(r, 30, hour), func(string) bool { return true })},
					variant{"some stopped", stop(r, c, -between(r, 30, hour), func(string) bool { return r.IntN(2) == 0 })},
					variant{"partitions added", addPartitions(r, c, -between(r, 5, 10*minute))})
			}
			for _, v := range variants {
				all := losses(r, c, 0)
				r.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
				t.Run(v.name, func(t *testing.T) {
					for _, l := range append([]loss{{}}, all[:longtest.Or(3, 8)]...) {
						tr, scan := newTrial(t, v.cluster, 0, l)
						tr.judge(scan)
					}
				})
			}
		})
	}
}

// In this cluster, a small leak of producers is seen, but leaked groups fill a heap within hours.
func TestUncheckedGroupsCannotWait(t *testing.T) {
	for _, state := range []evidence.State{evidence.Denied, evidence.Failed} {
		sources := []string{evidence.SourceGroups, evidence.SourceCoordinators}
		tr, scan := newTrial(t, generate(69), 0, loss{name: "no groups", sources: sources, state: state})
		if got := diagnose.Diagnose(scan).Urgency(); strings.Contains(got, "can wait until") || tr.left > day {
			t.Errorf("with %.1f hours left, the verdict says %q; want no advice to wait", tr.left/hour, got)
		}
	}
}

// Even a complete scan cannot give exact figures for these clusters. The verdict must still not be wrong.
func TestHardClustersAgainstTruth(t *testing.T) {
	for seed := range longtest.Or[uint64](8, 80) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			r, c := rand.New(rand.NewPCG(seed, 4)), generate(seed)
			stopped := stop(r, c, -between(r, minute, 20*minute), func(string) bool { return true })
			for name, c := range map[string]*cluster{
				"bursts": inBursts(r, c), "trimmed": trimmed(r, c), "stopped and trimmed": trimmed(r, stopped), "deployment": deploying(r, c),
			} {
				c.readsMax = 800 // These scans are complete; their loss only has a name.
				tr, scan := newTrial(t, c, 0, loss{name: name})
				tr.judge(scan)
			}
		})
	}
}

// countsEntries checks the verdict when producer entries take a large part of a heap. The verdict must not present a
// far smaller size as exact, or call the cluster healthy without saying that the entries were not counted.
func (tr *trial) countsEntries(v *diagnose.Verdict) {
	truth, part := 0.0, v.Worst.Parts[0]
	for _, t := range tr.topics {
		_, bytes := tr.entries(t, v.Worst.Broker, tr.now)
		truth += bytes
	}
	if truth > matters*tr.heap && part.Bytes < truth/3 && part.Basis == evidence.Counted ||
		truth > 0.25*v.Worst.JudgedMax && v.Level == diagnose.Healthy && !strings.Contains(tr.said, "not counted") {
		tr.wrong("the entries take %.0f bytes, but the verdict has %+v", truth, part)
	}
}

// losesOnlyLeakedRecords checks that destructive remedies are offered only for leaking topics, affect no other topic,
// and are marked as losing records.
func (tr *trial) losesOnlyLeakedRecords(scan *evidence.Scan, v diagnose.Verdict) {
	for _, t := range tr.topics {
		v.Remedies = nil
		v.AddRemediesFor(t.name)
		for _, r := range v.Remedies {
			other := slices.ContainsFunc(tr.topics, func(o *topic) bool { return o != t && strings.Contains(r.Command, o.name) })
			if losesRecords.MatchString(r.Command) && (t.leak() == nil || other || !r.LosesRecords) {
				tr.wrong("remedy %s for %s loses the wrong records: %s", r.ID, t.name, r.Command)
			}
		}
	}
}

func (tr *trial) judge(scan *evidence.Scan) {
	v := diagnose.Diagnose(scan)
	tr.said = fmt.Sprintf("%s: %s %s", v.Level, v.Sentence, strings.Join(v.Details, " "))
	if tr.left < forever && (v.Level == diagnose.Healthy || v.Exit == 0 || saysSafe.MatchString(tr.said)) {
		tr.wrong("a broker that dies in %.1f hours is called safe", tr.left/hour)
	}
	checkScreen(tr.T, v, tr.left)
	tr.blamesNoHealthyTopic(v)
	tr.knowsWhatRuns(v)
	tr.countsEntries(v)
	tr.losesOnlyLeakedRecords(scan, *v)
	if groups := v.Leftovers[1]; groups.Leaks && tr.leaks()[""] == nil {
		tr.wrong("the consumer groups are healthy, but are called a leak: %+v", groups)
	}
	for _, b := range tr.missing {
		if !slices.Contains(v.Missing, diagnose.MissingBroker{ID: b, Down: tr.down}) {
			tr.wrong("the missing brokers are %v", v.Missing)
		}
	}
	tr.namesMissing()
	for _, r := range v.Remedies {
		if r.LosesRecords || losesRecords.MatchString(r.Command) {
			tr.wrong("remedy %s loses records", r.ID)
		}
	}
	if tr.loss.name == "" {
		tr.hasLevelAndTime(v)
		tr.hasLeaks(v)
	}
}

func (tr *trial) namesMissing() {
	for _, b := range tr.missing {
		if !regexp.MustCompile(fmt.Sprintf(`(?i)broker %d (is down|do(es)? not respond|did not respond)`, b)).MatchString(tr.said) {
			tr.wrong("broker %d is missing, but the verdict does not mention it", b)
		}
	}
}

func (tr *trial) blamesNoHealthyTopic(v *diagnose.Verdict) {
	for _, t := range tr.topics {
		if t.leak() != nil {
			continue
		}
		// A restart in progress looks like a young leak, so the verdict may report it as uncertain.
		i := slices.IndexFunc(v.Suspects, func(s diagnose.Topic) bool { return s.Name == t.name })
		if i >= 0 && v.Suspects[i].Maybe && t.restarting {
			continue
		}
		if i >= 0 && !v.Suspects[i].Minor {
			tr.wrong("%s is healthy, but is listed as a leak: %+v", t.name, v.Suspects[i])
		}
		if v.Level != diagnose.Healthy && strings.Contains(v.Sentence, t.name) {
			tr.wrong("%s is healthy, but the sentence names it", t.name)
		}
		for _, r := range v.Remedies {
			if strings.Contains(r.Title+r.Command, t.name) {
				tr.wrong("%s is healthy, but remedy %s names it", t.name, r.ID)
			}
		}
	}
}

func (tr *trial) knowsWhatRuns(v *diagnose.Verdict) {
	leaks := tr.leaks()
	for _, s := range v.Suspects {
		switch leak := leaks[s.Name]; {
		case leak == nil:
		case tr.running(leak) && s.Pace.Activity == diagnose.Stopped:
			tr.wrong("the leak of %s runs, but is called stopped", s.Name)
		case !tr.running(leak) && s.Pace.Activity == diagnose.Running:
			tr.wrong("the leak of %s stopped %.0f s ago, but is called running", s.Name, tr.now-leak.until)
		case !tr.running(leak) && tr.loss.name == "" && (s.Pace.Activity != diagnose.Stopped || s.BirthsPerSecond > 0):
			tr.wrong("the leak of %s stopped %.0f s ago, but is %s at %.2f/s", s.Name, tr.now-leak.until, s.Pace.Activity, s.BirthsPerSecond)
		}
	}
	if len(tr.threats()) > 0 && strings.Contains(v.Sentence, " stopped") && !strings.Contains(tr.said, "could not be checked") {
		tr.wrong("%q still leak", tr.threats())
	}
}

func (tr *trial) hasLevelAndTime(v *diagnose.Verdict) {
	restarting := slices.ContainsFunc(v.Suspects, func(s diagnose.Topic) bool { return s.Maybe })
	running := slices.ContainsFunc(slices.Collect(maps.Values(tr.leaks())), tr.running)
	// The limit is only 60 %, because Diagnose has to estimate how much heap the broker uses apart from client state.
	roomy := tr.fullest(tr.now) < 0.6*tr.heap
	switch {
	case v.Level == diagnose.Inconclusive,
		tr.left < 5*day && v.Level != diagnose.Storm,
		len(tr.threats()) > 0 && v.Level == diagnose.Healthy,
		len(tr.leaks()) == 0 && !restarting && v.Level != diagnose.Healthy,
		(!running || max(tr.fullest(tr.now), tr.fullest(tr.now+7*day))-tr.rest < 0.1*tr.heap) && roomy && v.Level == diagnose.Storm:
		tr.wrong("wrong level for %.1f hours left and the leaks %q", tr.left/hour, tr.threats())
	}
	if tr.left > 5*day {
		return
	}
	// Check the forecast of when the heap is full. It may be too early in two cases. If its range ends in "never", the
	// leaks may level off just below the heap size. If a topic gained partitions, the old partitions will hold fewer
	// producer entries over time, which the forecast ignores.
	w := v.Worst
	early := w.UntilFullMost >= 0 && tr.left > w.UntilFullMost*(1+timeTolerance) && !tr.widened
	early = early && tr.fullest(tr.now+w.UntilFullMost) < 0.9*tr.heap
	if early || w.UntilFull < 0 || tr.left < w.UntilFull*(1-timeTolerance) {
		tr.wrong("%.0f s are left, but the forecast is %+v", tr.left, w)
	}
}

func (tr *trial) hasLeaks(v *diagnose.Verdict) {
	for _, name := range tr.threats() {
		leak, rate := tr.leaks()[name], 0.0
		for _, s := range v.Suspects {
			if s.Name == name && !s.Minor && !s.Maybe && s.Pace.Activity == diagnose.Running && s.Transactional == leak.transactional {
				rate = s.BirthsPerSecond
			}
		}
		for _, l := range v.Leftovers {
			if name == "" && l.Kind == evidence.ConsumerGroups && l.Leaks {
				rate = l.PerSecond
			}
		}
		if tr.widened && rate*leak.gap > 1 && rate*leak.gap < 2 {
			continue // Accept up to twice the true rate, because some sampled records predate the new partitions.
		}
		if math.Abs(rate*leak.gap-1) > max(rateTolerance, 4*math.Sqrt(leak.gap/interval)) {
			tr.wrong("%q leaks %.2f/s, but the verdict has %.2f/s", name, 1/leak.gap, rate)
		}
	}
	for i, first := range v.Suspects {
		now, later := tr.size(first.Name)
		for _, second := range v.Suspects[i+1:] {
			if more, moreLater := tr.size(second.Name); more > rankFactor*now && moreLater > rankFactor*later && moreLater > matters*tr.heap {
				tr.wrong("%s (%.0f bytes) is ranked before %s (%.0f bytes)", first.Name, later, second.Name, moreLater)
			}
		}
	}
}

func TestVerifyFixAgainstTruth(t *testing.T) {
	for seed := range longtest.Or[uint64](8, 64) {
		c := generate(seed)
		if len(c.leaks()) == 0 {
			continue
		}
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			r := rand.New(rand.NewPCG(seed, 3))
			first, before := newTrial(t, c, 0, loss{})
			shortened := c.clone()
			shortened.shortenedAt = minute
			for _, v := range []struct {
				name string
				*cluster
			}{
				{"nothing done", c},
				{"expiration shortened", shortened},
				{"some repaired", stop(r, pick(r, c, shortened), minute, func(string) bool { return r.IntN(2) == 0 })},
				{"all repaired", stop(r, pick(r, c, shortened), minute, func(string) bool { return true })},
			} {
				now := between(r, 2*minute, 50*minute)
				all := losses(r, c, now)
				r.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
				t.Run(v.name, func(t *testing.T) {
					for _, l := range append([]loss{{}}, all[:longtest.Or(2, 6)]...) {
						tr, after := newTrial(t, v.cluster, now, l)
						tr.judgeFix(diagnose.VerifyFix([]*evidence.Scan{before, after}), first.threats())
					}
				})
			}
		})
	}
}

// judgeFix checks the result of VerifyFix, which compares the scans before and after a fix. The parameter earlier lists
// the leaks that were running during the first scan and were large enough to require a report. That scan is always
// complete.
func (tr *trial) judgeFix(fix *diagnose.Fix, earlier []string) {
	tr.said = fmt.Sprintf("%s %s %v", fix.Sentence, strings.Join(fix.Details, " "), fix.Rows)
	leaks := tr.leaks()
	remain := slices.DeleteFunc(slices.Clone(earlier), func(name string) bool { return !tr.running(leaks[name]) })
	untouched := tr.shortenedAt == forever && !slices.ContainsFunc(slices.Collect(maps.Values(leaks)), func(s *series) bool { return !tr.running(s) })
	repaired := !slices.ContainsFunc(slices.Collect(maps.Values(leaks)), tr.running)
	switch {
	case tr.left < forever && (fix.Exit == 0 || saysSafe.MatchString(tr.said)):
		tr.wrong("a broker that dies in %.1f hours is called safe", tr.left/hour)
	case len(remain) > 0 && (fix.Exit == 0 || fix.Stopped):
		tr.wrong("%q still leak", remain)
	case repaired && fix.Exit == 2:
		tr.wrong("a working repair is denied")
	case tr.loss.name != "" || len(earlier) == 0:
	case repaired && (!fix.Stopped || fix.Exit > 1):
		tr.wrong("the repair is not recognized")
	case len(remain) > 0 && fix.Exit == 3, untouched && fix.Exit != 2:
		tr.wrong("the result misses that %q still leak", remain)
	}
	for _, row := range fix.Rows {
		name := strings.TrimPrefix(row.Name, string(evidence.ConsumerGroups))
		switch leak := leaks[name]; {
		case slices.ContainsFunc(tr.topics, func(t *topic) bool { return t.name == name && t.leak() == nil }):
			tr.wrong("%s is healthy, but has a row", name)
		case leak == nil:
		case tr.running(leak) && strings.HasPrefix(row.Note, "stopped"), !tr.running(leak) && strings.HasPrefix(row.Note, "not repaired"):
			tr.wrong("the row of %s is wrong", row.Name)
		}
	}
	tr.namesMissing()
}

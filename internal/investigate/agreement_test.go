package investigate_test

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/internal/base/longtest"
	"ottla/internal/investigate/autopsy"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/evidence"
)

// This test scans a world, and runs an autopsy on the files that its broker would leave at that moment. Both must agree
// with each other and with the truth. The tolerances are shares of the true value.
const (
	// The rate of a leak that runs all day is that of its last hour, but a scan reads only the last minutes of that,
	// and the generated rate varies by a tenth every five minutes.
	rateTolerance = 0.15
	// The rate of a nightly leak is its mean. Nights differ by a tenth, and each side may see other ones.
	meanTolerance = 0.2
	// An autopsy counts a sample of a large partition, and knows the time of an expiry to 4 % of the entries. A scan
	// that cannot list the producers estimates them from sampled reads.
	countTolerance    = 0.05
	estimateTolerance = 0.15
	// Brokers look for expired entries every ten minutes, so the entries of that time may or may not be there.
	expiryCheck = 10 * time.Minute
	// The onset may be off by this share of the leak's age, because old records are sampled ever more sparsely.
	onsetTolerance = 0.02
	// A leak is negligible if it takes at most this share of the heap within the next two weeks.
	negligibleShare = 0.05
	// autopsyBudget is how much of each partition's log an autopsy reads.
	autopsyBudget = 64 * mib
)

func nightly(t time.Duration) float64 { return 12 * shape(steady).during(hour, 3*hour)(t%day) }

// courses are the leaks. Each has a mean rate of about 1 at first.
var courses = []struct {
	name  string
	shape func(s *story) shape
}{
	{"steady", func(s *story) shape { return shape(steady).during(s.begin, modelled) }},
	{"daily", func(s *story) shape { return shape(daily).during(s.begin, modelled) }},
	{"nightly", func(s *story) shape { return shape(nightly).during(s.begin, modelled) }},
	{"growing", func(s *story) shape { return shape(steady).rising(s.begin, s.between(0.5, 1.5)) }},
	{"stopped", func(s *story) shape {
		stay := s.life
		if s.version < "2.4" { // Entries go with their records, and the shortest retention is three days.
			stay = min(stay, 3*day)
		}
		silence := s.between(0.15, 0.7) * float64(min(stay, s.now-s.begin))
		return shape(steady).during(s.begin, s.now-time.Duration(silence))
	}},
}

// A comparison is a story with one leak, and the way in which its broker keeps files.
type comparison struct {
	*story
	course string
	leak   *writer
	dir    dataDir
}

// newComparison returns each course on each version within 20 seeds. The first five are short, and older than their
// expiration.
func newComparison(seed uint64) *comparison {
	course := courses[seed%5]
	s := newStory(seed, []string{"4.3", "2.8", "3.9", "2.3"}[seed%4], []int64{1, 3, 3}[seed%3])
	s.heap, s.now = 256*mib, s.begin+s.within(3*24, 16*24)
	t := &topic{name: "documents", partitions: 1 + s.Int64N(3), retention: []time.Duration{0, 0, week, 3 * day}[s.IntN(4)]}
	perSecond := s.between(0.25, 0.4)
	if seed < 5 {
		s.life, s.now, t.retention, perSecond = day, s.begin+s.within(60, 72), 0, 0.25
	}
	writers := []writer{{sums: course.shape(s).pushes(s.Rand, 0.1), perSecond: perSecond, leaks: true, size: 100}}
	if seed%2 != seed/20%2 {
		writers = append(writers, s.service(5, week, 0.05, 3, 30))
	}
	s.add(t, writers...)
	s.add(&topic{name: "orders", partitions: 1, retention: week}, s.service(3, week, 0.01, 1, 100))
	return &comparison{s, course.name, t.writers[0], dataDir{
		end: s.now, roll: []time.Duration{9 * hour, 2 * day, week}[s.IntN(3)], clean: s.IntN(3) == 0 && seed >= 5,
	}}
}

func (c *comparison) String() string {
	t := c.leak.topic
	return fmt.Sprintf("a %s leak of %.1f days on Kafka %s, expiration %v, retention %v, %d writers, roll %v, clean stop %t",
		c.course, (c.now-c.begin).Hours()/24, c.version, c.life, t.retention, len(t.writers), c.dir.roll, c.dir.clean)
}

func (c *comparison) autopsy(t *testing.T, origin time.Time) *diagnose.Verdict {
	c.dir.standIn, c.dir.t, c.dir.path = &standIn{world: c.world, origin: origin}, t, t.TempDir()
	c.dir.write()
	options := autopsy.Options{Now: origin.Add(c.now + hour), Given: autopsy.Given{HeapBytes: int64(c.heap)}}
	e, err := autopsy.Read(t.Context(), []string{c.dir.path}, options)
	if err != nil {
		t.Fatal(err)
	}
	if len(e.Problems) > 0 {
		t.Fatalf("the autopsy finds fault with the files: %+v", e.Problems)
	}
	return autopsy.Judge(e).Verdict
}

// scanWithLists returns a scan that can be compared with the autopsy. Only a broker's list shows the entries of deleted
// records, and a scan requests none if the heap may be too full. It must then not take its count for the whole, and is
// repeated as if the heap were larger.
func (c *comparison) scanWithLists(t *testing.T) (*evidence.Scan, time.Time) {
	scan, origin := c.scan(t, c.now)
	retention := c.leak.topic.retention
	hasDeleted := retention > 0 && c.leak.time(0) < c.now-retention
	if !hasDeleted || !strings.Contains(scan.Source(evidence.SourceSets).Why, "free heap") {
		return scan, origin
	}
	truth, _ := c.held(c.now)
	v := diagnose.Diagnose(scan)
	admitsMore := strings.Contains(strings.Join(v.Details, " "), "were not counted")
	if got := float64(v.Worst.Entries); got < (1-estimateTolerance)*truth && !admitsMore {
		t.Errorf("without lists, the scan counts %.0f of %.0f entries, and says: %s %s", got, truth, v.Sentence, v.Details)
	}
	roomy := *c.story
	roomy.heap *= 4
	scan, origin = roomy.scan(t, c.now)
	scan.Given.HeapBytes = int64(c.heap)
	return scan, origin
}

// agree checks that two results are within margin of the truth, and of each other.
func agree(t *testing.T, what string, truth, scanned, autopsied, margin float64) {
	t.Helper()
	t.Logf("%s: truth %.4g, scan %.4g, autopsy %.4g", what, truth, scanned, autopsied)
	if max(truth, scanned, autopsied)-min(truth, scanned, autopsied) > margin {
		t.Errorf("the values of %q differ by more than %.4g", what, margin)
	}
}

func TestAutopsyAgreesWithScan(t *testing.T) {
	longtest.Slow(t)
	for seed := range 120 * uint64(longtest.Soak()) {
		// In 48, the leak is half a day older than its records. In 49, it has stopped, and its records are deleted.
		// In 92, its first night is deleted. In 109, only a list shows it, for which the heap is too small. In 116, a
		// healthy producer starts days before the leak.
		if !slices.Contains([]uint64{48, 49, 92, 109, 116}, seed) && !longtest.Enabled() {
			continue
		}
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			c := newComparison(seed)
			t.Log(c)
			scan, origin := c.scanWithLists(t)
			live, dead := diagnose.Diagnose(scan), c.autopsy(t, origin)
			peak := c.peak(c.now, c.now+2*week) / c.heap
			for _, v := range []*diagnose.Verdict{live, dead} {
				if leaks := v.Suspects; len(leaks) != 1 || leaks[0].Name != "documents" || leaks[0].Onset == nil {
					t.Fatalf("want one leak with an onset, got: %s %+v", v.Sentence, v.Suspects)
				}
				if peak > negligibleShare && (len(v.Leaks()) != 1 || v.Level == diagnose.Healthy) {
					t.Errorf("the leak will take %.1f %% of the heap, got: %s", 100*peak, v.Sentence)
				}
			}
			c.compareRates(t, &live.Suspects[0], &dead.Suspects[0])
			c.compareOnsets(t, live.Suspects[0].Onset, dead.Suspects[0].Onset, origin)
			c.compareCounts(t, live, dead)
		})
	}
}

// rate returns the true mean rate of the leak in the last period.
func (c *comparison) rate(period time.Duration) float64 {
	return float64(c.leak.count(c.now)-c.leak.count(c.now-period)) / period.Seconds()
}

func (c *comparison) compareRates(t *testing.T, live, dead *diagnose.Topic) {
	truth, tolerance := c.rate(hour), rateTolerance
	if c.course == "nightly" {
		truth, tolerance = c.rate(min(week, (c.now-c.begin).Truncate(day))), meanTolerance
	}
	agree(t, "entries a second", truth, live.EntriesPerSecond, dead.EntriesPerSecond, tolerance*truth)
	agree(t, "producers a second", truth, live.BirthsPerSecond, dead.BirthsPerSecond, tolerance*truth)
	for _, leak := range []*diagnose.Topic{live, dead} {
		if (leak.Pace.Activity == diagnose.Stopped) != (c.course == "stopped") {
			t.Errorf("wrong pace: %+v", leak.Pace)
		}
	}
}

// compareOnsets requires a date from a side that can read the leak's first record. Otherwise a side may give only an
// upper bound, which must be no later than the first day that it can read.
func (c *comparison) compareOnsets(t *testing.T, live, dead *diagnose.Onset, origin time.Time) {
	truth := c.leak.time(0)
	margin := time.Duration(onsetTolerance * float64(c.now-truth))
	kept := c.now - cmp.Or(c.leak.topic.retention, c.now)
	read := kept
	if c.dir.largest > autopsyBudget {
		read = c.now - time.Duration(float64(c.now-max(kept, truth))*autopsyBudget/float64(c.dir.largest)/2)
	}
	for _, side := range []struct {
		*diagnose.Onset
		from time.Duration
	}{{live, kept}, {dead, read}} {
		// A silence of less than four days before the leak's first record may have been a long weekend.
		mustKnow, latest := side.from == 0 || side.from < truth-4*day, side.Latest.Sub(origin)
		switch {
		case side.Known && (side.At.Sub(origin)-truth).Abs() > margin, !side.Known && mustKnow:
			t.Errorf("the leak began at %s, got %+v", origin.Add(truth), *side.Onset)
		case latest < truth-margin || latest > max(side.from+day, truth+margin):
			t.Errorf("the leak began at %s and shows from %s, got %+v", origin.Add(truth), origin.Add(side.from), *side.Onset)
		}
	}
	if live.Known && dead.Known {
		age := func(o *diagnose.Onset) float64 { return (c.now - o.At.Sub(origin)).Hours() }
		agree(t, "hours since the onset", (c.now - truth).Hours(), age(live), age(dead), margin.Hours())
	}
}

func (c *comparison) compareCounts(t *testing.T, live, dead *diagnose.Verdict) {
	truth, _ := c.held(c.now)
	oldest := c.oldest(c.leak, c.now)
	expiring := float64(c.leak.count(oldest+expiryCheck/2) - c.leak.count(oldest-expiryCheck/2))
	tolerance := countTolerance
	if live.Suspects[0].LiveSource != evidence.SourceSets {
		tolerance = estimateTolerance
	}
	agree(t, "entries", truth, float64(live.Worst.Entries), float64(dead.Worst.Entries), tolerance*truth+expiring)
	if got := float64(dead.Worst.Entries); math.Abs(got-truth) > countTolerance*truth+expiring {
		t.Errorf("the autopsy counts %.0f entries, want %.0f", got, truth)
	}
}

package diagnose_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"ottla/internal/base/longtest"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
	"ottla/internal/investigate/report"
)

// A treated cluster is one whose operator has followed the short report, except that no application is repaired.
type treated struct {
	*cluster
	entryLife, idLife, groupLife float64
	slowed                       map[*series]bool // to one new client a second
}

var (
	setsExpiration = regexp.MustCompile(`(producer|transactional)\.id\.expiration\.ms=(\d+)`)
	repeatsWithin  = regexp.MustCompile(`repeat this within ([\d.]+) (minute|hour|day)`)
)

// follow reads the steps as an operator does, from their commands and their texts.
func follow(c *cluster, v *diagnose.Verdict) *treated {
	out := &treated{c, c.expiration, idsLife, idsLife, map[*series]bool{}}
	for _, step := range report.NewView(v).Steps {
		if m := setsExpiration.FindStringSubmatch(step.Command); m != nil {
			ms, _ := strconv.ParseFloat(m[2], 64)
			*map[string]*float64{"producer": &out.entryLife, "transactional": &out.idLife}[m[1]] = ms / 1000
		}
		if m := repeatsWithin.FindStringSubmatch(strings.Join(step.Text, " ")); m != nil {
			n, _ := strconv.ParseFloat(m[1], 64)
			out.groupLife = n * map[string]float64{"minute": minute, "hour": hour, "day": day}[m[2]]
		}
		for name, leak := range c.leaks() {
			if name != "" && strings.Contains(step.Command, "connection_creation_rate") && strings.Contains(step.Title, name) {
				out.slowed[leak] = true
			}
		}
	}
	return out
}

// alive returns the clients of a series that started within life before a time, or were still active then.
func (c *treated) alive(s *series, life, at float64) float64 {
	started := func(t float64) float64 {
		if t > 0 && c.slowed[s] {
			return float64(s.started(0)) + t/max(s.gap, 1)
		}
		return float64(s.started(t))
	}
	return started(at) - started(at-life-s.life())
}

// peaks returns the most bytes on any heap, and the most entries of any partition, at a time. Each expiration takes
// effect as late as it can.
func (c *treated) peaks(at float64) (bytes, entries float64) {
	entryLife, idLife := c.entryLife+expiryCheck, c.idLife+hour
	if at <= expiryCheck {
		entryLife = c.expiration + expiryCheck
	}
	if at <= hour {
		idLife = idsLife
	}
	shared, own := 0.0, make([]float64, c.brokers)
	for _, s := range c.groups {
		shared += c.alive(s, c.groupLife, at) * groupBytes
	}
	for _, s := range transactional(c.topics...) {
		shared += c.alive(s, idLife, at) * transactionalIDBytes
	}
	for _, t := range c.topics {
		for _, s := range t.series {
			each := c.alive(s, entryLife, at) * float64(s.spread) / float64(s.width)
			entries = max(entries, each)
			for _, b := range slices.Concat(t.replicas...) {
				own[b] += each * float64(entryBytes+furtherBatchBytes*(min(s.batches, 5)-1))
			}
		}
	}
	return c.rest + shared/float64(c.brokers) + slices.Max(own), entries
}

// Eight consecutive seeds cover every mix of leaked producers, transactional ids and groups.
func TestShortStepsSaveTheBrokers(t *testing.T) {
	const replaysWithoutDiscard = 178
	for seed := range uint64(240) {
		if seed >= 8 && seed != replaysWithoutDiscard && !longtest.Enabled() {
			continue
		}
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			c := generate(seed)
			v := diagnose.Diagnose(c.scan(0, loss{}))
			var text strings.Builder
			if err := report.Terminal(&text, v, report.Style{}); err != nil {
				t.Fatal(err)
			}
			after := follow(c, v)
			for _, at := range []float64{expiryCheck, hour, 6 * hour, day, 3 * day, 8 * day, 30 * day} {
				bytes, entries := after.peaks(at)
				if bytes >= c.heap || (at > expiryCheck && at <= 3*day && entries > setup.SnapshotEntriesMax) {
					t.Fatalf("%.1f hours after the steps, a heap of %.0f MiB has %.0f MiB, and a partition %.0f entries:\n%s",
						at/hour, c.heap/mib, bytes/mib, entries, &text)
				}
			}
			checkRestarts(t, v)
		})
	}
}

// checkRestarts checks the order of the steps, and the preconditions of those that restart a broker.
func checkRestarts(t *testing.T, v *diagnose.Verdict) {
	t.Helper()
	restarted := false
	for _, r := range v.Remedies {
		if r.Priority != "" && (r.LosesRecords || losesRecords.MatchString(r.Command)) {
			t.Errorf("the step %s loses records", r.ID)
		}
		if restarted && r.Priority != "" && r.Kind == "free memory" && !r.Restarts {
			t.Errorf("the step %s needs no restart, but follows one that does", r.ID)
		}
		restarted = restarted || (r.Priority != "" && r.Restarts)
		for _, commands := range []string{r.Command, r.Undo} {
			before, _, restarts := strings.Cut(commands, "${RESTART")
			guarded := strings.Contains(before, "no longer warns") || strings.Contains(before, "only if its check passes")
			if restarts && v.RestartUnsafe() && !guarded {
				t.Errorf("%s restarts a broker without a precondition:\n%s", r.ID, commands)
			}
		}
	}
}

// largePartitions returns a broker with a heap of 6 GiB, and a leak that has written to three partitions for a week.
func largePartitions(perSecond float64) *cluster {
	g := generator{rand.New(rand.NewPCG(1, 102)), &cluster{
		seed: 1, brokers: 1, heap: 6144 * mib, cleanerBuffer: 128 * mib, rest: 200 * mib, expiration: day,
		shortenedAt: forever,
	}}
	leak := g.clients(-7*day, 1/perSecond)
	leak.leak, leak.width = true, 3
	g.topics = []*topic{{name: "documents", batchBytes: 256, replicas: place(nil, 3, 1, 1, 0), series: []*series{leak}}}
	return g.cluster
}

func TestWarnsAgainstRestartsByVersion(t *testing.T) {
	s := largePartitions(45).scan(0, loss{}) // 1.3 million entries in each partition, and 9 million in its log
	setSegmentAge(s, hour, "static")         // Only the snapshots are at risk.
	for version, want := range map[string]string{
		"4.4.0": "Do not restart a broker. ", "4.3.2": "Do not restart a broker. ", "4.3": "Do not restart a broker if it runs",
		"4.3.1": "Do not upgrade to Kafka 4.2.2, ", "3.9": "Do not upgrade to Kafka 4.2.2, ",
	} {
		s.Given.Version = version
		v := diagnose.Diagnose(s)
		if v.Restart == nil || !strings.HasPrefix(v.Details[0], want) || v.Restart.Partitions != 3 {
			t.Fatalf("%s: want %q first, got %q, %+v", version, want, v.Details, v.Restart)
		}
		if replay := 45 * 7 * day * entryBytes; v.Restart.ReplayBytes < 0.9*replay || v.Restart.ReplayBytes > 1.2*replay {
			t.Errorf("%s: a replay needs %.0f bytes, got %.0f", version, replay, v.Restart.ReplayBytes)
		}
		unsafe := strings.Contains(want, "restart")
		if v.RestartUnsafe() != unsafe || strings.HasPrefix(v.Urgency(), "Run step 1 now") != unsafe {
			t.Errorf("%s: got %s, %+v", version, v.Sentence, v.Restart)
		}
		if first := v.Remedies[0]; unsafe && (first.ID != "R1-expiration" || first.Priority == "") {
			t.Errorf("%s: the first step is %+v", version, first)
		}
		var heap float64
		rolls := false
		for _, r := range v.Remedies {
			if m := regexp.MustCompile(`-Xmx(\d+)m`).FindStringSubmatch(r.Command); m != nil {
				heap, _ = strconv.ParseFloat(m[1], 64)
			}
			rolls = rolls || (r.Priority != "" && strings.Contains(r.Command, "topic roll -b kafka:9092 documents"))
		}
		if rolls != unsafe || (unsafe && heap*mib < v.Restart.ReplayBytes) {
			t.Errorf("%s: a step renews the snapshots: %v; the heap for a recovery has %.0f MiB", version, rolls, heap)
		}
		checkRestarts(t, v)
	}
}

func TestWarnsBeforeAPartitionReachesTheLimit(t *testing.T) {
	young := largePartitions(45)
	young.topics[0].series[0].from = -5 * hour // a million after 13.5 more hours
	risk := diagnose.Diagnose(young.scan(0, loss{})).Restart
	if risk == nil || risk.Seconds < 5*hour || risk.Seconds > 13.5*hour || !strings.Contains(risk.Warning, "broker after ") {
		t.Errorf("got %+v, want a warning for later today", risk)
	}
	if risk := diagnose.Diagnose(largePartitions(15).scan(0, loss{})).Restart; risk != nil {
		t.Errorf("got %+v for partitions that level off at 435,000 entries", risk)
	}
}

func TestIdlePartitionKeepsItsLargeSnapshot(t *testing.T) {
	before := largePartitions(45).scan(0, loss{})
	for _, idle := range []bool{true, false} {
		c := largePartitions(45)
		c.shortenedAt, c.topics[0].series[0].until = minute, minute
		if !idle {
			generator{rand.New(rand.NewPCG(2, 102)), c}.addInstances(c.topics[0], 1, minute, 1)
		}
		after := c.scan(3*hour, loss{})
		setSegmentAge(after, hour, "static") // Only the snapshots are at risk.
		fix := diagnose.VerifyFix([]*evidence.Scan{before, after})
		said := strings.Join(fix.Details, " ")
		if (fix.Restart != nil) != idle || strings.HasPrefix(said, "Do not restart") != idle || (idle && saysSafe.MatchString(said)) {
			t.Errorf("idle: %v, but the comparison says: %s %s", idle, fix.Sentence, said)
		}
		if !strings.Contains(said, "Keep the short expiration") {
			t.Errorf("idle: %v; want no undo yet, got: %s", idle, said)
		}
		if risk := diagnose.Diagnose(after).Restart; (risk != nil && risk.Stale) != idle {
			t.Errorf("idle: %v, but the scan has %+v", idle, risk)
		}
	}
}

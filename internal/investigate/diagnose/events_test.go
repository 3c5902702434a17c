package diagnose_test

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// keptLeak returns four brokers with 1 GiB. Three of them have 24 partitions with 6.9 million producers of 20 days.
func keptLeak() *cluster {
	c := largePartitions(4)
	c.brokers = 4
	c.heap = 1024 * mib
	c.topics[0].replicas = place(nil, 24, 3, 3, 0)
	c.topics[0].series[0].from = -20 * day
	c.topics[0].series[0].width = 24
	return c
}

func copyOn(s *evidence.Scan, broker int32) *diagnose.EventCheck {
	return diagnose.Diagnose(s).Before(forecast.Copy, &broker)
}

// applyTo sets a key on a broker as a remedy's command does.
func applyTo(t *testing.T, b *evidence.Broker, r *diagnose.Remedy, key string) {
	t.Helper()
	m := regexp.MustCompile(key + `=(\d+)`).FindStringSubmatch(r.Command)
	if m == nil {
		t.Fatalf("the remedy does not set %s: %+v", key, r)
	}
	b.Configs = configsWith(b.Configs, key, m[1])
}

func configsWith(configs map[string]evidence.Value, key, value string) map[string]evidence.Value {
	out := maps.Clone(configs)
	out[key] = evidence.Value{Value: value}
	return out
}

func TestEventCopyLoadsAllPartitions(t *testing.T) {
	s := keptLeak().scan(0, loss{})
	v := diagnose.Diagnose(s)
	if v.Level != diagnose.Armed || v.Copy == nil || !slices.Contains(v.Details, v.Copy.Warning) {
		t.Fatalf("got %s %q", v.Sentence, v.Details)
	}
	need := 4*20*day*entryBytes + 164*mib
	for _, h := range v.Heap { // Broker 3 has none of the partitions yet.
		if got := h.Start.CopyBytes; got < need || got > 1.5*need {
			t.Errorf("broker %d: got %.0f MiB for a need of %.0f", h.Broker, got/mib, need/mib)
		}
	}
	applyTo(t, &s.Brokers[3], copyOn(s, 3).Remedy, setup.KeyProducerCheck)
	for broker, want := range map[int32]int{3: 0, 0: 2, 9: 3} {
		if c := copyOn(s, broker); c.Exit != want {
			t.Errorf("with the remedy on broker 3, broker %d gets %+v", broker, c)
		}
	}
	s.Given.HeapBytes = 0
	if c := copyOn(s, 3); c.Exit != 3 {
		t.Errorf("with an unknown heap: %+v", c)
	}
}

func TestEventCopyIsThrottledOnlyIfThatWorks(t *testing.T) {
	scan := func(c *cluster) *evidence.Scan {
		s := c.scan(0, loss{})
		s.Given.Version = "2.6.3"
		for i := range s.Brokers {
			s.Brokers[i].Configs = configsWith(s.Brokers[i].Configs, setup.KeyTransactionalExpiration, "86400000")
		}
		return s
	}
	c := keptLeak()
	if r := copyOn(scan(c), 0).Remedy; r.Command != "" || !strings.Contains(r.Title, "a heap of") {
		t.Errorf("small records defeat a throttle, but got %+v", r)
	}
	c.topics[0].batchBytes = 2048
	s := scan(c)
	r := copyOn(s, 0).Remedy
	applyTo(t, &s.Brokers[0], r, setup.KeyThrottleRate)
	if got := copyOn(s, 0); got.Exit != 2 || !strings.Contains(r.Command, "--delete-config") || !strings.Contains(r.Effect, "takes up to") {
		t.Errorf("with a rate that applies to no topic: %+v, %+v", got, r)
	}
	setTopicConfig(s, setup.KeyThrottledReplicas, evidence.Value{Value: "*"})
	if got := copyOn(s, 0); got.Exit != 0 {
		t.Errorf("with the throttle: %+v", got)
	}
	s.Brokers[0].Configs[setup.KeyThrottleRate] = evidence.Value{Value: "8000"}
	if got := copyOn(s, 0); !strings.Contains(strings.Join(got.Details, " "), "may never catch up") {
		t.Errorf("with a throttle below the rate of the leak: %+v", got)
	}
}

func TestEventCopyOutlastsTheRepair(t *testing.T) {
	c := keptLeak()
	before := c.scan(0, loss{})
	c.topics[0].series[0].until = minute
	after := c.scan(3*day, loss{})
	if v := diagnose.Diagnose(after); v.Exit != 0 || v.Copy == nil {
		t.Errorf("got %s %q", v.Sentence, v.Details)
	}
	fix := diagnose.VerifyFix([]*evidence.Scan{before, after})
	const want = "safe for normal operation, a restart and a start after a crash."
	if fix.Exit != 0 || fix.Copy == nil || !strings.Contains(strings.Join(fix.Details, " "), want) {
		t.Errorf("got %s %q", fix.Sentence, fix.Details)
	}
	// Months later, no sample shows the leak, but its records and its ids remain.
	late := c.scan(200*day, loss{})
	for i := range late.Histories {
		late.Histories[i].Samples = nil
	}
	late.Tails = nil
	if got := copyOn(late, 0); got.Exit != 3 || !strings.Contains(got.Details[0], "earlier leak") {
		t.Errorf("with unread old records: %+v", got)
	}
}

func TestEventCrashTruncatesTheLedPartitions(t *testing.T) {
	s := keptLeak().scan(0, loss{})
	for i := range s.Partitions {
		s.Partitions[i].Leader = 0
		s.Partitions[i].Replicas = []int32{0, 1, 2}
	}
	need := 4*7*day*entryBytes + 164*mib
	for _, h := range diagnose.Diagnose(s).Heap {
		if got := h.Start.CrashBytes; (got >= need) != (h.Broker == 0) || got > 1.5*need {
			t.Errorf("broker %d: got %.0f MiB; the leader needs %.0f", h.Broker, got/mib, need/mib)
		}
	}
}

func TestEventNeedsAllTopics(t *testing.T) {
	c := keptLeak()
	c.heap = 8192 * mib
	c.topics[0].series[0].until = minute
	s := c.scan(3*day, loss{})
	for someTopics, want := range map[bool]int{false: 0, true: 3} {
		s.Given.SomeTopics = someTopics
		for _, event := range forecast.Events {
			got := diagnose.Diagnose(s).Before(event, nil)
			if got.Exit != want || strings.Contains(got.Details[0], "--topic") != someTopics {
				t.Errorf("with --topic %t: %+v", someTopics, got)
			}
		}
	}
}

func TestEventCrashWarningAddsUpPartitions(t *testing.T) {
	c := keptLeak()
	c.heap = 400 * mib
	v := diagnose.Diagnose(c.scan(0, loss{}))
	if v.Restart == nil || !strings.Contains(v.Restart.Warning, "million producers of 24 partitions") {
		t.Errorf("got %q", v.Details)
	}
}

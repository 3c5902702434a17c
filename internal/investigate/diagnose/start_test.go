package diagnose_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/evidence"
	"ottla/internal/investigate/fleet"
	"ottla/internal/investigate/report"
)

// smallLeak returns a broker with 768 MiB, of which the entries of a leak take an eighth. The leak has written to two
// partitions for 6.5 days, so each has 1.2 million producers in its last segment.
func smallLeak() *cluster {
	c := largePartitions(4.3)
	c.heap = 768 * mib
	c.rest = 170 * mib
	leak := c.topics[0].series[0]
	leak.from = -6.5 * day
	leak.width = 2
	c.topics[0].replicas = place(nil, 2, 1, 1, 0)
	return c
}

// stoppedLeak returns two scans of smallLeak: one from before its repair, and one from after its entries have expired.
func stoppedLeak() (before, after *evidence.Scan) {
	before = smallLeak().scan(0, loss{})
	c := smallLeak()
	c.topics[0].series[0].until = minute
	return before, c.scan(2*day, loss{})
}

func setTopicConfig(s *evidence.Scan, key string, value evidence.Value) {
	for i := range s.Topics {
		s.Topics[i].Configs[key] = value
	}
}

func setSegmentAge(s *evidence.Scan, seconds float64, source string) {
	setTopicConfig(s, "segment.ms", evidence.Value{Value: fmt.Sprint(int64(seconds * 1000)), Source: source})
}

func stepOf(v *diagnose.Verdict, id string) (step diagnose.Remedy) {
	for _, r := range v.Remedies {
		if r.ID == id && r.Priority != "" {
			return r
		}
	}
	return step
}

func TestStartAfterACrashReplaysTheLastSegments(t *testing.T) {
	// Kafka 4.4 keeps the producers of both partitions. The older versions load one at a time, with a larger copy.
	for version, want := range map[string]float64{"4.4.0": 1380, "3.9.1": 710, "2.6.3": 620} {
		s := smallLeak().scan(0, loss{})
		s.Given.Version = version
		s.Brokers[0].Configs["transactional.id.expiration.ms"] = s.Brokers[0].Configs["producer.id.expiration.ms"]
		start := diagnose.Diagnose(s).Worst.Start
		if got := start.CrashBytes / mib; got < 0.9*want || got > 1.15*want || start.CleanBytes > 330*mib || start.AtLeast {
			t.Errorf("%s: got %.0f MiB after a crash, want %.0f: %+v", version, got, want, start)
		}
	}
}

func TestShorterSegmentsEndTheWarning(t *testing.T) {
	s := smallLeak().scan(0, loss{})
	s.Given.Version = "4.4.0"
	v := diagnose.Diagnose(s)
	if v.Level != diagnose.Armed || !v.RestartUnsafe() || !v.Restart.OnlyAfterCrash || v.Restart.Seconds != 0 ||
		!strings.HasPrefix(v.Details[0], "Broker 0 may not start again after a crash. ") {
		t.Fatalf("got %s %q", v.Sentence, v.Details)
	}
	step := stepOf(v, "R1-segments")
	if !strings.HasSuffix(step.Command, " documents --add-config segment.ms=86400000") ||
		!strings.HasSuffix(step.Undo, "--delete-config segment.ms") || !strings.Contains(step.Effect, "2,920 files") {
		t.Errorf("got the step %+v", step)
	}
	if !strings.HasPrefix(step.Effect, "First look up segment.ms") || !strings.Contains(v.Details[0], "assumes a segment.ms") {
		t.Errorf("an unread segment.ms is stated as a fact: %s %s", v.Details[0], step.Effect)
	}
	setSegmentAge(s, day, "dynamic-topic")
	if risk := diagnose.Diagnose(s).Restart; risk != nil {
		t.Errorf("after the step: %s", risk.Warning)
	}
}

func TestShorterSegmentsDoNotHelpAnIdlePartition(t *testing.T) {
	s := smallLeak().scan(0, loss{})
	s.Given.Version = "4.4.0"
	setSegmentAge(s, day, "dynamic-topic")
	// The leak last wrote to partition 1 before segment.ms was changed.
	before := s.Started.Add(-8 * time.Minute).UnixMilli()
	for i := range s.Tails {
		if tail := &s.Tails[i]; tail.Partition == 1 {
			tail.LastTime = before
		}
	}
	for i := range s.Histories {
		h := &s.Histories[i]
		h.Samples = slices.DeleteFunc(h.Samples, func(x evidence.Sample) bool { return x.Partition == 1 && x.To > before })
	}
	v := diagnose.Diagnose(s)
	if !v.RestartUnsafe() || v.Restart.Partition != "documents-1" || stepOf(v, "R1-snapshots").ID == "" {
		t.Errorf("want a warning and a roll: %q %+v", v.Details, v.Restart)
	}
}

func TestStepNeverLengthensSegments(t *testing.T) {
	s := smallLeak().scan(0, loss{})
	s.Tails = nil // The leak is not seen to run, as at night.
	s.Given.Version = "4.4.0"
	setSegmentAge(s, hour, "dynamic-topic")
	v := diagnose.Diagnose(s)
	if !v.RestartUnsafe() || stepOf(v, "R1-segments").ID != "" || stepOf(v, "R1-snapshots").ID == "" {
		t.Errorf("want only a roll: %q %+v", v.Details, v.Remedies)
	}
}

func TestSmallSegmentBytesLimitTheReplay(t *testing.T) {
	s := smallLeak().scan(0, loss{})
	setTopicConfig(s, "segment.bytes", evidence.Value{Value: fmt.Sprint(16 << 20)})
	if risk := diagnose.Diagnose(s).Restart; risk != nil {
		t.Error(risk.Warning)
	}
}

func TestCostlySegmentsAreNotAdvised(t *testing.T) {
	s := smallLeak().scan(0, loss{})
	s.Given.Version = "4.4.0"
	setTopicConfig(s, "retention.ms", evidence.Value{Value: fmt.Sprint(int64(30 * 365 * day * 1000))})
	v := diagnose.Diagnose(s)
	if stepOf(v, "R1-segments").ID != "" || !strings.Contains(stepOf(v, "R1-start-heap").Why, "greater danger") {
		t.Errorf("got %+v", v.Remedies)
	}
}

func TestYoungLeakGetsATimeForTheWarning(t *testing.T) {
	c := smallLeak()
	c.topics[0].series[0].from = -2 * day
	s := c.scan(0, loss{})
	s.Given.Version = "4.4.0"
	// The partitions near the limit of a snapshot after 4.3 days.
	risk := diagnose.Diagnose(s).Restart
	if risk == nil || risk.Seconds < day || risk.Seconds > 3*day || !strings.Contains(risk.Warning, "crash later than") {
		t.Errorf("got %+v, want a warning for the day after tomorrow", risk)
	}
}

func TestStoppedLeakRemainsInTheLastSegment(t *testing.T) {
	before, after := stoppedLeak()
	after.Given.Version = "4.4.0"
	isLeaking := func(p evidence.Partition) bool { return p.Topic == "documents" }
	check := func(what string, unsafe bool) {
		t.Helper()
		v, fix := diagnose.Diagnose(after), diagnose.VerifyFix([]*evidence.Scan{before, after})
		said := strings.Join(fix.Details, " ")
		if v.RestartUnsafe() != unsafe || (fix.Restart != nil) != unsafe || saysSafe.MatchString(said) == unsafe {
			t.Errorf("%s: the scan says %q, and the comparison: %s", what, v.Details, said)
		}
		if rolls := strings.Contains(stepOf(v, "R1-snapshots").Command, "topic roll"); rolls != unsafe {
			t.Errorf("%s: got the steps %+v", what, v.Remedies)
		}
	}
	check("after the entries have expired", true)
	setSegmentAge(after, hour, "dynamic-topic")
	check("with a segment.ms that no write has applied", true)
	for i := range after.Partitions {
		after.Partitions[i].ClosedTime = after.Ended.UnixMilli()
	}
	check("after a roll", false)
	after.Partitions[slices.IndexFunc(after.Partitions, isLeaking)].RolledAtRestart = true
	check("after a roll that kept the snapshot of a recovery", true)
}

func TestUnreadLogIsNeverSafe(t *testing.T) {
	before, after := stoppedLeak()
	after.Histories = nil
	fix := diagnose.VerifyFix([]*evidence.Scan{before, after})
	if said := strings.Join(fix.Details, " "); saysSafe.MatchString(said) {
		t.Error(said)
	}
	if start := diagnose.Diagnose(after).Worst.Start; !start.AtLeast {
		t.Errorf("got %+v, want a lower bound", start)
	}
}

// The heap is so large that every replay fits.
func TestWarnsOfEveryLargeSnapshot(t *testing.T) {
	for _, perSecond := range []float64{20, 30, 45, 150} {
		for _, age := range []float64{5 * hour, 3 * day} {
			c := largePartitions(perSecond)
			c.heap = 31 * 1024 * mib
			c.topics[0].series[0].from = -age
			s := c.scan(0, loss{})
			setSegmentAge(s, hour, "static")
			untilLarge := max(800_000/(perSecond/3)-age, 0)
			warns := perSecond/3*day >= 800_000
			for version, affected := range map[string]bool{"4.4.0": true, "3.9.1": false} {
				s.Given.Version = version
				risk := diagnose.Diagnose(s).Restart
				if (risk != nil) != warns {
					t.Errorf("%s, %.0f/s for %.0f s: got %+v, want a warning: %v", version, perSecond, age, risk, warns)
				} else if warns && (risk.Affected != affected || risk.Partitions != 3 || risk.Seconds > 1.05*untilLarge) {
					t.Errorf("%s, %.0f/s for %.0f s: got %+v, want %.0f s", version, perSecond, age, risk, untilLarge)
				}
			}
		}
	}
}

func TestFleetShowsAnUnsafeStartOfAHealthyCluster(t *testing.T) {
	_, stopped := stoppedLeak()
	stopped.Given.Version = "4.4.0"
	running := largePartitions(1).scan(0, loss{})
	scans := map[string]*evidence.Scan{"a-running.json": running, "b-stopped.json": stopped}
	read := func(path string) (*evidence.Scan, error) { return scans[path], nil }
	r := fleet.Replay(t.Context(), nil, []string{"a-running.json", "b-stopped.json"}, read, fleet.Options{})
	var text strings.Builder
	if err := fleet.Terminal(&text, r, report.Style{}); err != nil {
		t.Fatal(err)
	}
	if first := r.Rows[0]; first.Name != "b-stopped" || first.Level != diagnose.Healthy ||
		!strings.Contains(text.String(), "A restart is unsafe in 1 cluster.") ||
		!strings.Contains(text.String(), "may not start after a crash") {
		t.Error(text.String())
	}
}

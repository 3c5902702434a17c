package diagnose

import (
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/internal/investigate/evidence"
)

// slowLeak returns a scan of a leak that can wait, by an account that may or may not read the settings.
func slowLeak(mayRead bool) *evidence.Scan {
	s := storm(1, 3, 20, time.Hour, 6, 1).scan()
	s.Given.HeapBytes = 2 << 30
	if !mayRead {
		deny(s, evidence.SourceConfigs).Source(evidence.SourceConfigs).Permission = describeCluster
	}
	return withTallies(s, evidence.Tally{Kind: evidence.ConsumerGroups, Basis: evidence.Counted})
}

func TestAssumedSettingsCannotWait(t *testing.T) {
	if v := Diagnose(slowLeak(true)); !strings.HasSuffix(v.Sentence, "can wait until working hours.") || v.Assumed != nil {
		t.Fatalf("with the settings: %s %v", v.Sentence, v.Assumed)
	}
	s := slowLeak(false)
	v := Diagnose(s)
	const caveat = "Unread settings are assumed: 1 day for producer.id.expiration.ms and 128 MiB for " +
		"log.cleaner.dedupe.buffer.size. Specify them with --broker-config KEY=VALUE."
	if v.Urgency() != "Whether this can wait is unknown." || !slices.Contains(v.Details, caveat) ||
		!strings.HasSuffix(v.Holding, "Brokers are assumed to keep each producer for 1 day.") {
		t.Errorf("without them: %s\n%q\n%s", v.Sentence, v.Details, v.Holding)
	}
	s.Given.BrokerConfigs = evidence.BrokerConfigs{keyProducerExpiration: "43200000", keyCleanerBuffer: "16777216"}
	v = Diagnose(s)
	if v.Life.Expiration() != 12*time.Hour || v.Assumed != nil || !strings.HasSuffix(v.Sentence, "working hours.") {
		t.Errorf("with given ones: %s %v %v", v.Sentence, v.Life, v.Assumed)
	}
	wantRemedy(t, v.Remedies, "R4-alerts", " --broker-config producer.id.expiration.ms=43200000 --broker-config log.cleaner")
	if got := find(v.Remedies, "R5-verify").Check; !strings.Contains(got, "--broker-config producer.id.expiration.ms=43200000") {
		t.Errorf("the next scan lacks the setting: %s", got)
	}
}

func TestGivenSettingsYieldToRead(t *testing.T) {
	s := slowLeak(true)
	for i := range s.Brokers {
		delete(s.Brokers[i].Configs, keyTransactionalExpiration)
	}
	s.Given.BrokerConfigs = evidence.BrokerConfigs{keyProducerExpiration: "1000", keyOffsetsRetention: "60"}
	if got := lifeOfScan(s); got.Expiration() != day || got.given {
		t.Errorf("the given expiration replaced the one that was read: %+v", got)
	}
	if life, assumed := lifeOfNames(s, evidence.ConsumerGroups); life != time.Hour || assumed {
		t.Errorf("groups stay for %s, assumed: %t", life, assumed)
	}
	if life, assumed := lifeOfNames(s, evidence.TransactionalIDs); life != week || !assumed {
		t.Errorf("transactional ids stay for %s, assumed: %t", life, assumed)
	}
}

func TestUnreadExpirationIsNotLengthened(t *testing.T) {
	read, unread := find(Diagnose(slowLeak(true)).Remedies, idExpiration), find(Diagnose(slowLeak(false)).Remedies, idExpiration)
	if strings.Contains(read.Command, "ms=600000") || strings.Contains(read.Effect, "Skip") || read.Needs != "" {
		t.Errorf("with the settings: %+v", read)
	}
	if !strings.HasSuffix(unread.Command, "ms=600000") || !strings.Contains(unread.Effect, "Skip this step if it is 600000 or less.") ||
		unread.Needs != "ALTER_CONFIGS on Cluster" {
		t.Errorf("without them: %+v", unread)
	}
}

// listedFor returns a scan without settings, whose one partition lists a producer for each minute of an age. Its log
// has a sample of new producers for every 10 minutes of the time logged.
func listedFor(age, logged time.Duration) *evidence.Scan {
	set := evidence.ProducerSet{Topic: "t", At: simulatedNow, OldestTime: ago(age).UnixMilli()}
	for d := time.Duration(0); d <= age; d += time.Minute {
		set.Ages[evidence.AgeClass(d)]++
		set.Producers++
		set.SequenceZero++
	}
	h := evidence.History{Kind: evidence.ProducerEntries, Topic: "t", Source: evidence.SourceHistory}
	h.From, h.To = ago(logged).UnixMilli(), simulatedNow.UnixMilli()
	for d := logged; d > 0; d -= 10 * time.Minute {
		h.Samples = append(h.Samples, evidence.Sample{From: ago(d).UnixMilli(), To: ago(d).UnixMilli(), New: 1, Weight: 10})
	}
	return &evidence.Scan{
		Cluster:    evidence.Cluster{Vendor: evidence.VendorKafka, VersionLeast: "3.6", VersionMost: "3.6"},
		Partitions: []evidence.Partition{{Topic: "t"}},
		Sets:       []evidence.ProducerSet{set},
		Histories:  []evidence.History{h},
	}
}

func TestLifeIsMeasuredFromEntries(t *testing.T) {
	const age = 4*time.Hour + 5*time.Minute
	backdated, longLived := listedFor(3*day, 4*day), listedFor(age, 2*day)
	backdated.Sets[0].Ages = [9]int64{0: 5, 6: 100}
	longLived.Sets[0].SequenceZero, longLived.Sets[0].Producers = 0, 1000
	for name, c := range map[string]struct {
		scan        *evidence.Scan
		least, life time.Duration
		measured    bool
	}{
		"4 hours":                   {listedFor(age, 2*day), age - checkInterval, 4*time.Hour + 10*time.Minute, true},
		"7 days":                    {listedFor(week, 8*day), week - checkInterval, week + 10*time.Minute, true},
		"nothing has expired":       {listedFor(4*time.Hour, 4*time.Hour), 4*time.Hour - checkInterval, day, false},
		"older than the default":    {listedFor(4*day, 4*day), 4*day - checkInterval, 4*day - checkInterval, false},
		"backdated records":         {backdated, 0, day, false},
		"producers that write more": {longLived, age - checkInterval, day, false},
	} {
		l := lifeOfScan(c.scan)
		if l.Least != c.least.Seconds() || l.Expiration() != c.life || l.Measured != c.measured || l.Assumed == c.measured {
			t.Errorf("%s: got %+v, want %s to %s", name, l.StateLife, c.least, c.life)
		}
	}
}

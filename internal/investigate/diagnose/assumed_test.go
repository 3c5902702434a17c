package diagnose

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/internal/investigate/diagnose/advice"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// slowLeak returns a scan of a leak that can wait, by an account that may or may not read the settings.
func slowLeak(mayRead bool) *evidence.Scan {
	s := storm(1, 3, 20, time.Hour, 6, 1).scan()
	s.Given.HeapBytes = 2 << 30
	if !mayRead {
		deny(s, evidence.SourceConfigs).Source(evidence.SourceConfigs).Permission = "DESCRIBE_CONFIGS on Cluster"
	}
	return withTallies(s, evidence.Tally{Kind: evidence.ConsumerGroups, Basis: evidence.Counted})
}

func TestAssumedSettingsCannotWait(t *testing.T) {
	if v := Diagnose(slowLeak(true)); !strings.HasSuffix(v.Sentence, "can wait until working hours.") || v.Assumed != nil {
		t.Fatalf("with the settings: %s %v", v.Sentence, v.Assumed)
	}
	s := slowLeak(false)
	v := Diagnose(s)
	const caveat = "Unread settings are assumed: 1 day for producer.id.expiration.ms, 10 minutes for " +
		"producer.id.expiration.check.interval.ms, 7 days for segment.ms, no limit for segment.bytes, 1 year for " +
		"retention.ms, 8 for num.recovery.threads.per.data.dir and 128 MiB for log.cleaner.dedupe.buffer.size. " +
		"Specify them with --broker-config KEY=VALUE."
	if v.Urgency() != "Whether this can wait is unknown." || !slices.Contains(v.Details, caveat) ||
		!strings.HasSuffix(v.Holding, "Brokers are assumed to keep each producer for 1 day.") {
		t.Errorf("without them: %s\n%q\n%s", v.Sentence, v.Details, v.Holding)
	}
	s.Given.BrokerConfigs = evidence.BrokerConfigs{
		setup.KeyProducerExpiration: "43200000",
		setup.KeyProducerCheck:      "600000",
		setup.KeyCleanerBuffer:      "16777216",
		setup.KeySegmentAge:         "3600000",
	}
	v = Diagnose(s)
	if v.Life.Expiration() != 12*time.Hour || v.Assumed != nil || !strings.HasSuffix(v.Sentence, "working hours.") {
		t.Errorf("with given ones: %s %v %v", v.Sentence, v.Life, v.Assumed)
	}
	if got := remedyOf(v, "R4-alerts").Command; !strings.Contains(got, " --broker-config producer.id.expiration.ms=43200000 --broker-config producer.id") {
		t.Error(got)
	}
	if got := remedyOf(v, "R5-verify").Check; !strings.Contains(got, "--broker-config producer.id.expiration.ms=43200000") {
		t.Errorf("the next scan lacks the setting: %s", got)
	}
}

func TestGivenSettingsYieldToRead(t *testing.T) {
	s := slowLeak(true)
	for i := range s.Brokers {
		delete(s.Brokers[i].Configs, setup.KeyTransactionalExpiration)
	}
	s.Given.BrokerConfigs = evidence.BrokerConfigs{setup.KeyProducerExpiration: "1000", setup.KeyOffsetsRetention: "60"}
	if got := past.LifeOfScan(s); got.Expiration() != calc.Day || got.Given {
		t.Errorf("the given expiration replaced the one that was read: %+v", got)
	}
	if life, assumed := setup.ReadLifeOfNames(s, evidence.ConsumerGroups); life != time.Hour || assumed {
		t.Errorf("groups stay for %s, assumed: %t", life, assumed)
	}
	if life, assumed := setup.ReadLifeOfNames(s, evidence.TransactionalIDs); life != calc.Week || !assumed {
		t.Errorf("transactional ids stay for %s, assumed: %t", life, assumed)
	}
}

func TestUnreadExpirationIsNotLengthened(t *testing.T) {
	read, unread := remedyOf(Diagnose(slowLeak(true)), "R1-expiration"), remedyOf(Diagnose(slowLeak(false)), "R1-expiration")
	if strings.Contains(read.Command, "ms=600000") || strings.Contains(read.Effect, "Skip") || read.Needs != "" {
		t.Errorf("with the settings: %+v", read)
	}
	if !strings.HasSuffix(unread.Command, "ms=600000") || !strings.Contains(unread.Effect, "Skip this step if it is 600000 or less.") ||
		unread.Needs != "ALTER_CONFIGS on Cluster" {
		t.Errorf("without them: %+v", unread)
	}
}

func assumedKeys(v *Verdict) (keys []string) {
	for _, a := range v.Assumed {
		keys = append(keys, a.Key)
	}
	return keys
}

func setOnBrokers(s *evidence.Scan, key, value string) *evidence.Scan {
	for i := range s.Brokers {
		s.Brokers[i].Configs = maps.Clone(s.Brokers[i].Configs)
		s.Brokers[i].Configs[key] = evidence.Value{Value: value, Source: "static"}
	}
	return s
}

func TestGivenValuesEndEachAssumption(t *testing.T) {
	values := map[string]string{
		setup.KeyProducerExpiration:         "86400000",
		setup.KeyProducerCheck:              "600000",
		setup.KeyCleanerBuffer:              "134217728",
		"num.recovery.threads.per.data.dir": "8",
		"log.dirs":                          "/data",
		setup.KeySegmentAge:                 "604800000",
		setup.KeySegmentBytes:               "1073741824",
		setup.KeyRetention:                  "-1",
		setup.KeyCleanupPolicy:              "delete",
	}
	s := slowLeak(false)
	for range 2 { // A value can reveal that another one matters.
		for _, key := range assumedKeys(Diagnose(s)) {
			if !slices.Contains(evidence.BrokerConfigKeys, key) {
				t.Errorf("%s cannot be given", key)
			}
			s.Given.BrokerConfigs = s.Given.BrokerConfigs.With(evidence.BrokerConfigs{key: values[key]})
		}
	}
	if v := Diagnose(s); v.Assumed != nil || len(s.Given.BrokerConfigs) != len(values) {
		t.Errorf("with %v, it still assumes %v", s.Given.BrokerConfigs, v.Assumed)
	}
	if s.Topics[0].Configs != nil {
		t.Error("the diagnosis changed the scan")
	}
}

func TestPartlyUnreadSettingsCannotWait(t *testing.T) {
	topics, broker := slowLeak(true), slowLeak(true)
	for i := range topics.Topics {
		topics.Topics[i].Configs = nil
	}
	broker.Brokers[1].Configs = nil
	for key, s := range map[string]*evidence.Scan{setup.KeySegmentAge: topics, setup.KeyProducerExpiration: broker} {
		if v := Diagnose(s); !slices.Contains(assumedKeys(v), key) || strings.Contains(v.Sentence, "working hours") {
			t.Errorf("without %s: %s %v", key, v.Sentence, v.Assumed)
		}
	}
}

func TestAutopsyNamesAssumedThreads(t *testing.T) {
	s := slowLeak(false)
	s.Remains = true
	s.Recoveries = []evidence.Recovery{{Topic: "t", Producers: 700_000}, {Topic: "t", Partition: 1, Producers: 700_000}}
	assumed := Diagnose(s)
	if !strings.Contains(strings.Join(assumed.Details, " "), "assumed: 8 for "+"num.recovery.threads.per.data.dir") {
		t.Errorf("the assumption is missing: %q", assumed.Details)
	}
	s.Given.BrokerConfigs = evidence.BrokerConfigs{"num.recovery.threads.per.data.dir": "1", "log.dirs": "/data"}
	given := Diagnose(s)
	if strings.Contains(strings.Join(given.Details, " "), "num.recovery.threads.per.data.dir") ||
		given.Worst.Start.CrashBytes >= assumed.Worst.Start.CrashBytes {
		t.Errorf("with one thread: %+v instead of %+v, %q", given.Worst.Start, assumed.Worst.Start, given.Details)
	}
}

func TestCheckIntervalLengthensTheStay(t *testing.T) {
	usual, rare := Diagnose(slowLeak(true)), Diagnose(setOnBrokers(slowLeak(true), setup.KeyProducerCheck, "86400000"))
	if rare.Worst.Peak() < 1.9*usual.Worst.Peak() || !strings.Contains(rare.Life.Rule, "checked every 1 day;") {
		t.Errorf("the peak is %.0f instead of %.0f: %s", rare.Worst.Peak(), usual.Worst.Peak(), rare.Life.Rule)
	}
	s := slowLeak(false)
	if check, assumed := setup.CheckOfNames(s, evidence.TransactionalIDs); check != time.Hour || !assumed {
		t.Errorf("ids are checked every %s, assumed: %t", check, assumed)
	}
	s.Given.BrokerConfigs = evidence.BrokerConfigs{setup.NameChecks[evidence.TransactionalIDs].Key: "60000"}
	if check, assumed := setup.CheckOfNames(s, evidence.TransactionalIDs); check != time.Minute || assumed {
		t.Errorf("with a given value, ids are checked every %s, assumed: %t", check, assumed)
	}
}

func TestNoStepLengthensAValue(t *testing.T) {
	s := setOnBrokers(slowLeak(true), setup.KeyProducerExpiration, "86400000")
	s.Brokers[1].Configs[setup.KeyProducerExpiration] = evidence.Value{Value: "60000", Source: setup.SourceOwn}
	r := remedyOf(Diagnose(s), "R1-expiration")
	if !strings.HasSuffix(r.Command, "ms=600000") || !strings.Contains(r.Effect, "use 60000 instead of 600000") {
		t.Errorf("with a broker that has 1 minute: %+v", r)
	}
	r = remedyOf(Diagnose(slowLeak(false)), advice.IDCrashLoop)
	if !strings.Contains(r.Risk, setup.KeyProducerExpiration+" was not read. If it is 600000 or less") {
		t.Errorf("a start with an unread expiration: %+v", r)
	}
	s = slowLeak(false)
	s.Cluster.Vendor = evidence.VendorRedpanda
	if r = remedyOf(Diagnose(s), "R1-redpanda"); !strings.Contains(r.Effect, "Skip this step if it is 10000 or less") {
		t.Errorf("with an unread limit: %+v", r)
	}
	s.Given.BrokerConfigs = evidence.BrokerConfigs{setup.KeyRedpandaProducers: "1000"}
	if slices.ContainsFunc(Diagnose(s).Remedies, func(r Remedy) bool { return r.ID == "R1-redpanda" }) {
		t.Error("a limit of 1000 producers is raised")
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
	backdated, longLived := listedFor(3*calc.Day, 4*calc.Day), listedFor(age, 2*calc.Day)
	backdated.Sets[0].Ages = [9]int64{0: 5, 6: 100}
	longLived.Sets[0].SequenceZero, longLived.Sets[0].Producers = 0, 1000
	for name, c := range map[string]struct {
		scan        *evidence.Scan
		least, life time.Duration
		measured    bool
	}{
		"4 hours":                   {listedFor(age, 2*calc.Day), age - setup.CheckInterval, 4*time.Hour + 10*time.Minute, true},
		"7 days":                    {listedFor(calc.Week, 8*calc.Day), calc.Week - setup.CheckInterval, calc.Week + 10*time.Minute, true},
		"nothing has expired":       {listedFor(4*time.Hour, 4*time.Hour), 4*time.Hour - setup.CheckInterval, calc.Day, false},
		"older than the default":    {listedFor(4*calc.Day, 4*calc.Day), 4*calc.Day - setup.CheckInterval, 4*calc.Day - setup.CheckInterval, false},
		"backdated records":         {backdated, 0, calc.Day, false},
		"producers that write more": {longLived, age - setup.CheckInterval, calc.Day, false},
	} {
		l := past.LifeOfScan(c.scan)
		if l.Least != c.least.Seconds() || l.Expiration() != c.life || l.Measured != c.measured || l.Assumed == c.measured {
			t.Errorf("%s: got %+v, want %s to %s", name, l.StateLife, c.least, c.life)
		}
	}
}

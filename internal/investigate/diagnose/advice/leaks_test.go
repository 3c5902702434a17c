package advice

import (
	"slices"
	"strings"
	"testing"

	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/diagnose/suspect"
	"ottla/internal/investigate/evidence"
)

// illWithTwoLeaks returns a scan and a verdict with two leaking topics. "payments.audit" adds 3,600 KiB of producer
// entries an hour. "invoices" adds 900 KiB of entries and 900 KiB of transactional ids an hour.
func illWithTwoLeaks() (*evidence.Scan, *judge.Findings) {
	s, v := ill("4.3")
	readDefaults(s)
	s.ACLs.ACLs = []evidence.ACL{{Resource: "topic:*"}}
	s.Attributions = []evidence.Attribution{
		{ClientID: "audit", Principal: "User:payments", Address: "10.0.0.7", Topic: "payments.audit", Inits: 300},
		{ClientID: "biller", Principal: "User:shop", Address: "10.0.0.8", Topic: "invoices", Inits: 100},
	}
	ids := forecast.HeapPart{Kind: evidence.TransactionalIDs, Bytes: 5 << 20, BytesPerSecond: 256, Plateau: 256 * 7 * 86400}
	v.Worst.Parts = []forecast.HeapPart{ids}
	v.Suspects[0].Application, v.Suspects[0].Parts[0].BytesPerSecond = "audit", 1024
	v.Suspects = slices.Insert(v.Suspects, 1, judge.Topic{
		Name: "invoices", Application: "biller", Transactional: true, Confidence: evidence.Confirmed, BirthsPerSecond: 16,
		Parts: []forecast.HeapPart{{Kind: evidence.ProducerEntries, Bytes: 2 << 20, BytesPerSecond: 256}, ids},
	})
	for i := range 2 {
		v.Suspects[i].Who = suspect.Applications(s.Attributions, v.Suspects[i].Name)
	}
	return s, v
}

// wantRemedy checks that a remedy contains each of the texts. A text that starts with "!" must be absent.
func wantRemedy(t *testing.T, rs []Remedy, id string, texts ...string) {
	t.Helper()
	r := find(rs, id)
	if r == nil {
		t.Fatalf("%s is missing in %s", id, ids(rs))
	}
	for _, text := range texts {
		if text, not := strings.CutPrefix(text, "!"); strings.Contains(list([]Remedy{*r}), text) == not {
			t.Errorf("%q is wanted: %v\n%s", text, !not, list([]Remedy{*r}))
		}
	}
}

func TestEachRemedyKeepsToItsLeak(t *testing.T) {
	s, v := illWithTwoLeaks()
	got := advise(s, v)
	wantRemedy(t, got, "R3-client", "payments.audit (audit)", "explain H1", "3.52 MiB of heap an hour", "!invoices", "!biller")
	wantRemedy(t, got, "R3-pool", "invoices (biller)", "explain H4b", "1.76 MiB of heap an hour", "!payments")
	wantRemedy(t, got, "R2-connections", "--entity-name 10.0.0.7 ", "--entity-name 10.0.0.8 ", "5.27 MiB")
	wantRemedy(t, got, "R2-requests", "payments --entity-type clients --entity-name audit ", "shop --entity-type clients --entity-name biller ")
	wantRemedy(t, got, "R1-expiration", "The transactional ids of invoices still grow to 148 MiB.")
	wantRemedy(t, got, "R1-transactional", "rolling restart", "transactional.id.expiration.ms=172800000")

	s.Attributions, v.Suspects[0].Who, v.Suspects[0].Application = s.Attributions[1:], nil, ""
	got = advise(s, v)
	wantRemedy(t, got, "R0-who", "writes to payments.audit")
	wantRemedy(t, got, "R2-connections", "invoices", "1.76 MiB", "!payments.audit")
}

func TestLosingRecordsNeedsAConfirmedTopic(t *testing.T) {
	s, v := illWithTwoLeaks()
	if text := list(advise(s, v)); strings.Contains(text, "--deny") || strings.Contains(text, "--delete --topic") || strings.Contains(text, "max.message") {
		t.Errorf("without a request:\n%s", text)
	}
	got := remediesFor(s, v, "payments.audit")
	wantRemedy(t, got, "R2-deny", "LOSES RECORDS", "User:payments --operation Write --topic payments.audit", "3.52 MiB", "!invoices")
	wantRemedy(t, got, "R1-delete-topic", "LOSES RECORDS", "frees 1,000 MiB", "!invoices")

	got = remediesFor(s, v, "invoices")
	wantRemedy(t, got, "R2-deny", "900 KiB", "does not stop the leak", "!payments")
	wantRemedy(t, got, "R1-delete-topic", "frees 2 MiB", "does not stop the leak", "!payments")
	if s.ACLs = nil; find(remediesFor(s, v, "invoices"), "R2-refuse") != nil {
		t.Error("a topic is blocked, although that does nothing against a transactional leak")
	}

	for why, change := range map[string]func(*evidence.Scan, *judge.Topic){
		"does not confirm a leak": func(_ *evidence.Scan, c *judge.Topic) { c.Name = "renamed" },
		"not confirmed":           func(_ *evidence.Scan, c *judge.Topic) { c.Confidence = evidence.Likely },
		"too few":                 func(_ *evidence.Scan, c *judge.Topic) { c.Minor = true },
		"restart":                 func(_ *evidence.Scan, c *judge.Topic) { c.Maybe = true },
		"has stopped":             func(_ *evidence.Scan, c *judge.Topic) { c.Confidence, c.Pace.Activity = evidence.Likely, past.Stopped },
		"itself needs":            func(s *evidence.Scan, _ *judge.Topic) { s.Topics[0].Internal = true },
		"Ottla":                   func(s *evidence.Scan, _ *judge.Topic) { s.Cluster.Vendor = evidence.VendorOttla },
	} {
		s, v := illWithTwoLeaks()
		change(s, &v.Suspects[0])
		got := remediesFor(s, v, "payments.audit")
		if wantRemedy(t, got, "R0-withheld", why); slices.ContainsFunc(got, func(r Remedy) bool { return r.LosesRecords }) {
			t.Errorf("%s: %s", why, ids(got))
		}
	}
}

func TestOnlyRunningLeaksAreThrottled(t *testing.T) {
	for name, change := range map[string]func(*judge.Topic){
		"minor": func(c *judge.Topic) { c.Minor = true }, "maybe": func(c *judge.Topic) { c.Maybe = true }, "stopped": func(c *judge.Topic) { c.Pace.Activity = past.Stopped },
	} {
		s, v := ill("4.3")
		change(&v.Suspects[0])
		if name == "minor" {
			v.Suspects[1] = judge.Topic{Name: "orders", Pace: past.Pace{Activity: past.Stopped}}
		}
		if got := advise(s, v); slices.ContainsFunc(got, func(r Remedy) bool { return r.Kind == kindThrottle }) {
			t.Errorf("%s: %s", name, ids(got))
		}
		if v.Suspects[0].Who = nil; (find(advise(s, v), "R0-who") != nil) != (name == "maybe") {
			t.Errorf("%s: %s", name, ids(advise(s, v)))
		}
	}
}

func TestRemediesForGroups(t *testing.T) {
	s, v := ill("4.3")
	v.Suspects, v.Horsemen = nil, nil
	v.Leftovers = []past.Leftover{{Kind: evidence.ConsumerGroups, Prefix: "report-", PerSecond: 9, Leaks: true, Unattributed: true, LifeSeconds: 7 * 86400}}
	v.Worst.Bytes, v.Worst.Parts = 0, []forecast.HeapPart{{Kind: evidence.ConsumerGroups, Bytes: 1 << 20, BytesPerSecond: 8192, Plateau: 8192 * 7 * 86400}}
	got := advise(s, v)
	if want := "R1-delete-groups R1-offsets-retention R3-group R5-verify R4-alerts R4-gate R0-restart R0-heap R0-client"; ids(got) != want {
		t.Errorf("got %s, want %s", ids(got), want)
	}
	wantRemedy(t, got, "R1-offsets-retention", "offsets.retention.minutes=1440", "rolling restart", "loses its offsets", "still too much")
	wantRemedy(t, got, "R1-delete-groups", "grep -F -e report-", "${REVIEWED:?", "repeat this within 6 hours")
	if r := find(got, "R1-offsets-retention"); r.Priority != "" {
		t.Errorf("healthy groups lose offsets by a step of the short report: %+v", r)
	}
	wantRemedy(t, got, "R3-group", `"report-"`, "explain groups", "28.1 MiB")
}

func TestCommandsAvoidMissingBrokers(t *testing.T) {
	s, v := illWithTwoLeaks()
	s.Brokers = append(s.Brokers, evidence.Broker{ID: 2, Answered: true})
	s.Partitions[0].Leader, s.Partitions[0].Replicas = 1, []int32{1, 2}
	v.Missing, v.Suspects[0].Who, v.Suspects[0].Application = []past.MissingBroker{{ID: 1}}, nil, ""
	got := advise(s, v)
	wantRemedy(t, got, "R0-who", "machine of broker 2", "!--entity-name 1")
	wantRemedy(t, got, "R1-expiration", "--entity-name 2", "!--entity-name 1")
	wantRemedy(t, got, "R1-transactional", "while broker 1 is missing")
	wantRemedy(t, got, "R1-crash-loop", "twice the heap")
}

func TestRecoveryExpiresOnlyLargeState(t *testing.T) {
	s, v := illWithTwoLeaks()
	v.Missing = []past.MissingBroker{{ID: 1}}
	idBytes := forecast.SumParts(v.Worst.Parts, evidence.TransactionalIDs).Bytes
	v.Worst.Bytes = 2 * idBytes
	wantRemedy(t, advise(s, v), "R1-crash-loop", setup.KeyProducerExpiration, setup.KeyTransactionalExpiration)
	v.Worst.Bytes = 60 * idBytes
	wantRemedy(t, advise(s, v), "R1-crash-loop", setup.KeyProducerExpiration, "!"+setup.KeyTransactionalExpiration)
}

func TestRecoveryNamesAnExpirationThatIsAlreadyShort(t *testing.T) {
	s, v := illWithTwoLeaks()
	v.Missing = []past.MissingBroker{{ID: 1}}
	wantRemedy(t, advise(s, v), "R1-crash-loop", setup.KeyProducerExpiration+"=", "!already expire")
	s.Brokers[0].Configs = map[string]evidence.Value{setup.KeyProducerExpiration: {Value: "600000", Source: setup.SourceCluster}}
	wantRemedy(t, advise(s, v), "R1-crash-loop", "!"+setup.KeyProducerExpiration+"=", "already expire after 10 minutes")
}

func TestQuotasNameBystanders(t *testing.T) {
	s, v := ill("4.3")
	s.Attributions = []evidence.Attribution{
		{ClientID: "audit", Principal: "User:payments", Address: "10.0.0.7", Inits: 500},
		{ClientID: "ledger", Principal: "User:payments", Address: "10.0.0.8", Produces: 900},
		{ClientID: "search", Principal: "User:shop", Address: "10.0.0.7", Produces: 900},
		{ClientID: "audit", Principal: "User:payments", Address: "10.0.0.9", Produces: 900, Topic: "other"},
	}
	v.Suspects[0].Who = suspect.Applications(s.Attributions, "payments.audit")
	want := func(id, names string) {
		t.Helper()
		if r := find(advise(s, v), id); r == nil || !strings.Contains(r.Risk, " Also affected: "+names+".") {
			t.Errorf("%s does not name %s: %+v", id, names, r)
		}
	}
	want("R2-connections", "client id search at 10.0.0.7")
	want("R2-requests", "client id audit at 10.0.0.9")
	s.Cluster.Vendor, v.Level, v.Worst = evidence.VendorOttla, judge.Healthy, nil
	want("R2-quota", "client id audit at 10.0.0.9")
	wantRemedy(t, advise(s, v), "R2-quota", "--user payments --client-id audit ", "!ledger")

	s.Attributions = nil
	v.Suspects[0].Who = []suspect.Suspect{{What: suspect.ClientID, Name: "mailer-3-producer", Confidence: evidence.Confirmed}}
	// The remedy must replace the number in the client id with *, or Ottla would reject the quota.
	wantRemedy(t, advise(s, v), "R2-quota", "--client-id 'mailer-*-producer' ")
	v.Suspects[0].Who[0].Name = "rdkafka"
	if r := find(advise(s, v), "R2-quota-trial"); !strings.Contains(r.Effect, "every other application") {
		t.Errorf("the trial has no warning: %+v", r)
	}
}

func TestAdviceOnOttla(t *testing.T) {
	s, v := ill("4.3")
	s.Cluster.Vendor, v.Level, v.Worst = evidence.VendorOttla, judge.Healthy, nil
	v.Suspects[0].Who, v.Suspects[0].DiskBytesPerDay = []suspect.Suspect{{What: suspect.ClientID, Name: "mailer-*", Confidence: evidence.Confirmed}}, 220<<20
	got := advise(s, v)
	wantRemedy(t, got, "R3-client", "220 MiB of disk a day")
	wantRemedy(t, got, "R2-quota-trial", "--client-id 'mailer-*' producer_birth_rate_trial=1", "producers top")
	wantRemedy(t, got, "R2-quota", "--client-id 'mailer-*' producer_birth_rate=1")
	if find(got, "R2-quota-trial").Priority != Next || find(got, "R2-quota").Priority != "" {
		t.Error("the trial does not come first")
	}
	v.Suspects[0].Who[0].Name = "producer-*" // healthy Java clients have this client id too
	if got := advise(s, v); find(got, "R2-quota") != nil {
		t.Error(list(got))
	}
	v.Suspects[0].Pace.Activity = past.Stopped
	if got := advise(s, v); got != nil {
		t.Error(list(got))
	}
}

// The first remedy is to identify the application, unless the evidence already does.
func TestHowToFindTheApplication(t *testing.T) {
	for _, c := range []struct {
		version string
		vendor  evidence.Vendor
		host    string
		want    []string
	}{
		{"4.3", evidence.VendorKafka, "", []string{
			"kafka-configs.sh --bootstrap-server kafka1.example.com:9092 --alter --entity-type broker-loggers --entity-name 3 --add-config kafka.request.logger=DEBUG\n", "--add-config kafka.request.logger=WARN\n",
			"ottla investigate -b kafka1.example.com:9092 --logs ",
		}},
		{"2.3", evidence.VendorKafka, "", []string{"log4j.properties\"\nottla investigate"}},
		{"4.3", evidence.VendorRedpanda, "", []string{"rpk cluster connections list"}},
		{"3.6", evidence.VendorKafka, "b-1.x.kafka.eu-west-1.amazonaws.com", []string{"--logs authorizer.log"}},
	} {
		s, v := ill(c.version)
		if got := advise(s, v); find(got, "R0-who") != nil {
			t.Errorf("%s %s: the principal is known", c.vendor, c.version)
		}
		v.Suspects[0].Who = []suspect.Suspect{{What: "address", Name: "10.0.0.7", Confidence: evidence.Possible, Source: evidence.SourceLogs}, {What: "address", Name: "10.0.0.8", Confidence: evidence.Possible, Source: evidence.SourceLogs}}
		if got := advise(s, v); find(got, "R0-who") != nil {
			t.Errorf("%s %s: the log has been read", c.vendor, c.version)
		}
		// a library alone does not identify the application
		v.Suspects[0].Who = []suspect.Suspect{{What: "client library", Name: "apache-kafka-java 3.7.0"}}
		s.Cluster.Vendor = c.vendor
		s.Partitions[0].Leader, s.Partitions[0].Replicas = 3, []int32{3, 1}
		if s.Brokers[0].Host = "kafka1.example.com"; c.host != "" {
			s.Brokers[0].Host = c.host
		}
		s.Brokers = append(s.Brokers, evidence.Broker{ID: 3, Answered: true})
		v.Level, v.Worst = judge.Armed, nil
		got := advise(s, v)
		if got[0].ID != "R0-who" {
			t.Fatalf("%s %s: the first remedy is %s", c.vendor, c.version, got[0].ID)
		}
		if v.Worst = (&forecast.Heap{HeapMax: 1 << 30, UntilFull: 60}); advise(s, v)[0].ID == "R0-who" {
			t.Errorf("%s %s: a heap that is full in a minute waits for a log", c.vendor, c.version)
		}
		for _, want := range c.want {
			if !strings.Contains(got[0].Command+"\n", want) {
				t.Errorf("%s %s: no %q in\n%s", c.vendor, c.version, want, got[0].Command)
			}
		}
	}
}

func TestNoRestartForFewTransactionalIDs(t *testing.T) {
	for plateau, want := range map[float64]Priority{5 << 20: "", 4 << 30: Now} {
		s, v := ill("4.3")
		v.Suspects, v.Horsemen, v.Worst.Bytes, v.Worst.UntilFull = nil, nil, 0, 3600
		v.Leftovers = []past.Leftover{{Kind: evidence.TransactionalIDs, Leaks: true, Unattributed: true}}
		v.Worst.Parts = []forecast.HeapPart{{Kind: evidence.TransactionalIDs, Bytes: 1 << 20, Plateau: plateau}}
		if r := find(advise(s, v), "R1-transactional"); r == nil || r.Priority != want {
			t.Errorf("%v bytes: want priority %q, got %+v", plateau, want, r)
		}
	}
}

package advice

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/diagnose/suspect"
	"ottla/internal/investigate/evidence"
	"ottla/internal/investigate/explain"
	"ottla/internal/protocol/batch"
)

// ill is a scan and a verdict of a cluster of one version with a leak into two topics.
func ill(version string) (*evidence.Scan, *judge.Findings) {
	s := &evidence.Scan{
		Bootstrap: []string{"kafka1.example.com:9092"}, Ended: time.Date(2026, 11, 21, 9, 30, 0, 0, time.UTC),
		Cluster: evidence.Cluster{Vendor: evidence.VendorKafka, VersionLeast: version, VersionMost: version},
		Brokers: []evidence.Broker{{ID: 1, Host: "kafka1.example.com", Answered: true}},
		Topics:  []evidence.Topic{{Name: "payments.audit"}, {Name: "orders"}},
		Partitions: []evidence.Partition{
			{Topic: "payments.audit", Index: 0, Start: 1000, End: 11_000, Since: -1}, {Topic: "payments.audit", Index: 1, Start: 0, End: 0, Since: -1}, {Topic: "other", Index: 0, Start: 0, End: 5},
		},
		ACLs: &evidence.ACLsSeen{Topics: []string{"payments.audit"}, ACLs: []evidence.ACL{{Resource: "topic:payments", Pattern: "prefixed", Principal: "User:payments", Operation: "Write", Permission: "Allow"}}},
	}
	h := forecast.Heap{Broker: 1, EntryBytes: 264, PerSecond: 38, HeapMax: 2 << 30, UntilFull: 40 * 3600, Bytes: 1 << 30, Plateau: 38 * 605_400 * 264}
	v := &judge.Findings{
		Level: judge.Storm, Horsemen: []judge.Horseman{{ID: "H1", Status: judge.Found}, {ID: "H2", Status: judge.Found}, {ID: "H5", Status: judge.Absent}},
		Suspects: []judge.Topic{{
			Name: "payments.audit", HeapShare: 0.96, BirthsPerSecond: 38, Confidence: evidence.Confirmed, Pace: past.Pace{Activity: past.Running},
			Parts: []forecast.HeapPart{{Kind: evidence.ProducerEntries, Bytes: 1000 << 20, BytesPerSecond: 38 * 264}},
			Who:   []suspect.Suspect{{What: "principal", Name: "User:payments-audit", Confidence: evidence.Likely}, {What: "client library", Name: "apache-kafka-java 3.7.0"}},
		}, {Name: "orders", Minor: true}},
		Forecast: blank(judge.Storm).Forecast,
	}
	v.Heaps, v.Worst = []forecast.Heap{h}, &h
	return s, v
}

func blank(level judge.Level) *judge.Findings {
	return &judge.Findings{Level: level, Forecast: &forecast.Forecast{Facts: &past.Facts{Input: &past.Input{}}}}
}

// readDefaults gives the first broker the default expirations of its version, as if the scan had read them.
func readDefaults(s *evidence.Scan) {
	s.Brokers[0].Configs = map[string]evidence.Value{setup.KeyTransactionalExpiration: {Value: "604800000", Source: "default"}}
	if !setup.ReleasesOf(&s.Cluster, s.Given).AllBelow(3, 4) {
		s.Brokers[0].Configs[setup.KeyProducerExpiration] = evidence.Value{Value: "86400000", Source: "default"}
	}
}

// withLoad returns a copy of a verdict that was written by hand, in which the leaks continue at their present rates.
func withLoad(s *evidence.Scan, v *judge.Findings) *judge.Findings {
	v.Scan, v.Life, v.Version, v.Weights = setup.WithGivenTopics(s), past.LifeOfScan(s), setup.ReleasesOf(&s.Cluster, s.Given), map[string]float64{}
	v.Source = past.Observe(&evidence.Scan{Remains: s.Remains}).Source
	for i, l := range v.Leftovers {
		v.Weights[string(l.Kind)], v.Leftovers[i].Trend = l.HeapShare, v.Tallied(0, 0, 0)
	}
	if v.Worst == nil || v.Worst.Load != nil {
		return v
	}
	out, h := *v, *v.Worst
	out.Forecast = new(*v.Forecast)
	out.Worst, h.Load = &h, &curve.Load{}
	for _, kind := range curve.Kinds {
		part := newTreatment(v).partOf(kind)
		life := calc.Week
		if kind == evidence.ProducerEntries {
			life = setup.LifeMax
		}
		*h.Load.Of(kind) = v.Tallied(part.Bytes, part.BytesPerSecond, life).PileAt(part.Bytes, life, 1)
	}
	return &out
}

func advise(s *evidence.Scan, v *judge.Findings) []Remedy {
	return newTreatment(withLoad(s, v)).remedies()
}

// remediesFor returns all remedies, with those that lose records of a topic.
func remediesFor(s *evidence.Scan, v *judge.Findings, topic string) []Remedy {
	return append(advise(s, v), Destructive(v, topic)...)
}

func list(rs []Remedy) string {
	var out strings.Builder
	for _, r := range rs {
		fmt.Fprintf(&out, "[%s] %s: %s\n", r.ID, r.Kind, r.Title)
		for _, part := range [][2]string{{"effect", r.Effect}, {"why", r.Why}, {"risk", r.Risk}, {"undo", r.Undo}, {"check", r.Check}} {
			if part[1] != "" {
				fmt.Fprintf(&out, "  %s: %s\n", part[0], part[1])
			}
		}
		for line := range strings.Lines(r.Command) {
			fmt.Fprintf(&out, "    | %s\n", strings.TrimRight(line, "\n"))
		}
	}
	return out.String()
}

func ids(rs []Remedy) string {
	var out []string
	for _, r := range rs {
		out = append(out, r.ID)
	}
	return strings.Join(out, " ")
}

func find(rs []Remedy, id string) *Remedy {
	for i := range rs {
		if rs[i].ID == id {
			return &rs[i]
		}
	}
	return nil
}

func TestRemediesByVersion(t *testing.T) {
	for _, c := range []struct{ version, want, command string }{
		{"4.3", "R1-expiration R3-client R3-idempotence R2-connections R2-requests R5-verify R4-alerts R4-gate R0-restart R0-trim R0-move R0-heap R0-client", "producer.id.expiration.ms=14400000"},
		{"3.4", "R1-expiration", "--entity-default --add-config producer.id.expiration.ms="},
		{"3.3", "R1-transactional", "transactional.id.expiration.ms="},
		{"2.4", "R1-transactional R3-client R3-idempotence R2-requests", "transactional.id.expiration.ms="},
		{"2.3", "R1-transactional R3-client R3-idempotence R2-requests R5-verify R4-alerts R4-gate R0-restart R0-move R0-heap R0-client", "transactional.id.expiration.ms="},
	} {
		s, v := ill(c.version)
		readDefaults(s)
		got := advise(s, v)
		if !strings.HasPrefix(ids(got), c.want) || !strings.Contains(got[0].Command, c.command) {
			t.Errorf("%s: want %s with %s, got %s:\n%s", c.version, c.want, c.command, ids(got), list(got))
		}
	}
}

func TestRemediesByVendor(t *testing.T) {
	for vendor, want := range map[evidence.Vendor]string{
		evidence.VendorRedpanda:   "R1-redpanda R1-redpanda-time R3-client R3-idempotence R2-connections R5-verify R4-alerts R4-gate R0-trim",
		evidence.VendorOttla:      "R3-client R3-idempotence R2-quota-trial R2-quota R5-verify R4-alerts R4-gate",
		evidence.VendorWarpStream: "R3-client R3-idempotence R5-verify R4-alerts R4-gate",
	} {
		s, v := ill("3.5")
		s.Cluster.Vendor = vendor
		got := advise(s, v)
		if ids(got) != want {
			t.Errorf("%s: want %s, got %s", vendor, want, ids(got))
		}
		for _, r := range got {
			if vendor != evidence.VendorWarpStream && r.Kind == kindFree && strings.Contains(r.Command, "kafka-") {
				t.Errorf("%s: memory is freed with Kafka's own tools: %s", vendor, r.Command)
			}
		}
	}
}

func TestHealthyNeedsNothing(t *testing.T) {
	s, v := ill("4.3")
	v.Level = judge.Healthy
	if got := advise(s, v); got != nil {
		t.Errorf("got %s", ids(got))
	}
	empty := blank(judge.Inconclusive)
	if got := advise(&evidence.Scan{}, empty); len(got) != 0 {
		t.Errorf("nothing is known, got %s", ids(got))
	}
	// Found, and nothing else known: no panic, no empty name.
	empty.Horsemen = []judge.Horseman{{ID: "H1", Status: judge.Found}, {ID: "H4b", Status: judge.Half}, {ID: "H5", Status: judge.Found}}
	if text := list(advise(&evidence.Scan{}, empty)); strings.Contains(text, "--entity-name --") || strings.Contains(text, "  ''") {
		t.Errorf("a name is empty:\n%s", text)
	}
}

// The time is such that the leak takes a tenth of the heap at most, and never so short that retries are stored twice.
func TestExpirationIsComputed(t *testing.T) {
	for _, c := range []struct {
		rate, heap float64
		want       time.Duration
	}{
		{38, 2 << 30, 4 * time.Hour}, {38, 32 << 30, 2 * 24 * time.Hour}, {0.001, 2 << 30, 2 * 24 * time.Hour}, {5000, 1 << 30, expirationLeast}, {38, 0, expirationLeast},
	} {
		s, v := ill("4.3")
		v.Worst.PerSecond, v.Worst.HeapMax = c.rate, c.heap
		s.Brokers[0].Configs = map[string]evidence.Value{setup.KeyProducerExpiration: {Value: "604800000", Source: "static"}}
		x := newTreatment(withLoad(s, v))
		target := x.target(&x.expiries()[0])
		if target != c.want {
			t.Errorf("%v a second, heap %v: want %v, got %v", c.rate, c.heap, c.want, target)
		}
		if share := c.rate * (target + setup.CheckInterval).Seconds() * 264 / c.heap; target > expirationLeast && share > heapWanted {
			t.Errorf("%v of the heap", share)
		}
	}
	s, v := ill("4.3")
	s.Brokers[0].Configs = map[string]evidence.Value{setup.KeyProducerExpiration: {Value: "600000", Source: "dynamic-default-broker"}}
	got := advise(s, v)
	if r := find(got, "R0-expiration"); find(got, "R1-expiration") != nil || r == nil || !strings.Contains(r.Why, "is already 10 minutes") || got[0].Kind != KindRepair {
		t.Errorf("it is as short as can be: %s", list(got))
	}
	s, v = ill("2.8")
	s.Tails = []evidence.Tail{{Transactional: 3}}
	if r := find(advise(s, v), "R1-transactional"); r == nil || !strings.Contains(r.Command, "=86400000") {
		t.Errorf("transactions are in use: %+v", r)
	}
}

func TestUndoIsWhatWas(t *testing.T) {
	s, v := ill("4.3")
	s.Brokers = append(s.Brokers, evidence.Broker{ID: 2, Configs: map[string]evidence.Value{setup.KeyProducerExpiration: {Value: "172800000", Source: "dynamic-broker"}}})
	s.Brokers[0].Configs = map[string]evidence.Value{setup.KeyProducerExpiration: {Value: "43200000", Source: "dynamic-default-broker"}}
	r := find(advise(s, v), "R1-expiration")
	if r == nil || strings.Count(r.Command, "kafka-configs.sh") != 2 || !strings.Contains(r.Command, "--entity-name 2 --add-config") ||
		!strings.Contains(r.Undo, "ms=172800000") || !strings.Contains(r.Undo, "--entity-default --add-config producer.id.expiration.ms=43200000") {
		t.Errorf("got %+v", r)
	}
}

// TestRemediesSayWhatTheyDo: each has its effect, and its undo restores the earlier value.
func TestRemediesSayWhatTheyDo(t *testing.T) {
	s, v := ill("4.3")
	wantRemedy(t, advise(s, v), "R1-expiration", "# The configuration was not read")
	readDefaults(s)
	got := remediesFor(s, v, "payments.audit")
	if r := find(got, "R1-expiration"); r == nil || r.Effect != "Their heap use then levels off at 144 MiB instead of 5.66 GiB. It takes up to 10 minutes." ||
		int(r.Frees.Bytes)>>20 != 886 {
		t.Errorf("%+v", r)
	}
	if r := find(got, "R1-delete-topic"); r == nil || r.Effect != "This frees 1,000 MiB on broker 1 within 1 minute." {
		t.Errorf("%+v", r)
	}
	v.Worst.PerSecond = 0
	if r := find(advise(s, v), "R1-expiration"); r == nil || r.Frees.Seconds != 20*60 || r.Frees.Bytes != v.Worst.Bytes {
		t.Errorf("how old the entries are is not known, the last goes after its time and the wait for a look: %+v", r)
	}
	s.Brokers[0].Configs = map[string]evidence.Value{setup.KeyProducerExpiration: {Value: "86400000", Source: "default"}}
	const warningLines = 2 // of undoTooEarly; there must be no comment on an earlier value
	if r := find(advise(s, v), "R1-expiration"); r == nil || strings.Count(r.Undo, "#") != warningLines ||
		!strings.Contains(r.Undo, "--delete-config") {
		t.Errorf("it was the default: %+v", r)
	}
	s.Brokers[0] = evidence.Broker{ID: 1, Host: "prod-kafka-0.prod-kafka-brokers.streams.svc", Configs: map[string]evidence.Value{setup.KeyProducerExpiration: {Value: "43200000", Source: "static"}}}
	if r := find(advise(s, v), "R1-expiration"); r == nil || !strings.Contains(r.Undo, `"producer.id.expiration.ms":43200000`) {
		t.Errorf("it was set in the resource: %+v", r)
	}
}

func TestPlacesHaveTheirOwnWay(t *testing.T) {
	for host, want := range map[string]string{
		"prod-kafka-0.prod-kafka-brokers.streams.svc":                    `kubectl -n streams patch kafka prod --type merge -p '{"spec":{"kafka":{"config":{"producer.id.expiration.ms":14400000}}}}'`,
		"prod-broker-3.prod-kafka-brokers.streams.svc.cluster.local":     "kubectl -n streams patch kafka prod",
		"b-1.example.abc123.c2.kafka.eu-west-1.amazonaws.com":            "ottla kafka-configs.sh",
		"ec2-1-2-3-4.eu-west-1.compute.amazonaws.com":                    "ottla kafka-configs.sh",
		"boot-1.c2.kafka-serverless.eu-west-1.amazonaws.com":             "",
		"pkc-example.eu-west-1.aws.confluent.cloud":                      "",
		"x.$(reboot)-kafka-brokers.streams.svc":                          "ottla kafka-configs.sh",
		"prod-kafka-0.prod-kafka-brokers.streams.svc.evil.example.com\n": "kubectl -n streams patch kafka prod",
	} {
		s, v := ill("4.3")
		readDefaults(s)
		s.Brokers[0].Host = host
		if r := find(advise(s, v), "R1-expiration"); r == nil || !strings.HasPrefix(r.Command, want) || (r.Command == "") != (want == "") {
			t.Errorf("%s: want %s, got %+v", host, want, r)
		}
	}
	// MSK takes what Kafka allows dynamically from Kafka's scripts; what is static goes into its own configuration.
	s, v := ill("3.3")
	s.Brokers[0].Host = "b-1.example.abc123.c2.kafka.eu-west-1.amazonaws.com"
	if r := find(advise(s, v), "R1-transactional"); !strings.HasPrefix(r.Command, "aws kafka update-cluster-configuration ") {
		t.Errorf("got %s", r.Command)
	}
}

// Below 2.4 the newest tenth stays; compacted topics, other topics and empty partitions are left out; a long list is cut and says so.
func TestTrimKeepsTheNewest(t *testing.T) {
	s, v := ill("2.3")
	for i := range remedyPartitionsMax + 7 {
		s.Partitions = append(s.Partitions, evidence.Partition{Topic: "payments.audit", Index: int32(i + 2), Start: 0, End: 10, Since: -1})
	}
	r := find(remediesFor(s, v, "payments.audit"), "R1-trim")
	if r == nil || !strings.Contains(r.Command, `{"topic":"payments.audit","partition":0,"offset":10000}`) || strings.Contains(r.Command, `"partition":1,`) ||
		strings.Contains(r.Command, "other") || !strings.Contains(r.Effect, "omits 8 partitions") {
		t.Errorf("got %+v", r)
	}
	s.Topics[0].Configs = map[string]evidence.Value{"cleanup.policy": {Value: "compact"}}
	if r := find(remediesFor(s, v, "payments.audit"), "R1-trim"); r != nil {
		t.Errorf("Kafka refuses to delete records of a compacted topic: %+v", r)
	}
}

func TestFutureRecords(t *testing.T) {
	for version, want := range map[string]string{"4.3": "message.timestamp.after.max.ms=3600000", "3.5": "message.timestamp.type=LogAppendTime", "": "message.timestamp.type=LogAppendTime"} {
		s, v := ill(version)
		v.Horsemen, v.Suspects = []judge.Horseman{{ID: "H5", Status: judge.Found}}, nil
		s.Tails = []evidence.Tail{{Topic: "reminders", Idempotent: 3, Future: 3}, {Topic: "stamped", Idempotent: 3, Future: 3, LogAppendTime: 3}}
		got := advise(s, v)
		if r := find(got, "R4-future"); r == nil || !strings.Contains(r.Command, "reminders --add-config "+want) {
			t.Errorf("%s: got %+v", version, r)
		}
		if text := list(got); strings.Contains(text, "stamped") || strings.Contains(text, "--delete --topic") {
			t.Errorf("%s: got %s", version, text)
		}
		if find(got, "R1-expiration") != nil {
			t.Error("a shorter expiration does not free what is dated in the future")
		}
	}
}

// A mere possibility must not be throttled or locked out, and nobody must be where everybody is meant.
func TestOnlyTheLikelyAreThrottled(t *testing.T) {
	for _, c := range []struct {
		who  []suspect.Suspect
		from []evidence.Attribution
		want string
	}{
		{[]suspect.Suspect{{What: "principal", Name: "User:a", Confidence: evidence.Possible}, {What: "principal", Name: "User:b", Confidence: evidence.Possible}}, nil, ""},
		{[]suspect.Suspect{{What: "principal", Name: "User:*", Confidence: evidence.Likely}}, nil, ""},
		{[]suspect.Suspect{{What: "principal", Name: "User:a", Confidence: evidence.Likely}}, nil, "--entity-type users --entity-name a --add-config"},
		{nil, []evidence.Attribution{{ClientID: "x", Inits: 10}, {ClientID: "y", Inits: 9}}, "--entity-type clients --entity-name x --add-config"},
		{nil, []evidence.Attribution{{ClientID: "x", Inits: 4}, {ClientID: "y", Inits: 3}, {ClientID: "z", Inits: 3}}, ""},
		{nil, []evidence.Attribution{{ClientID: "x", Inits: 10, Topic: "another"}, {ClientID: "y", Inits: 9, Topic: "payments.audit", Principal: "User:ANONYMOUS"}}, "--entity-type clients --entity-name y --add-config"},
	} {
		s, v := ill("4.3")
		v.Suspects[0].Who, s.Attributions = append(c.who, suspect.Applications(c.from, "payments.audit")...), c.from
		r := find(advise(s, v), "R2-requests")
		if (r != nil) != (c.want != "") || r != nil && !strings.Contains(r.Command, c.want) {
			t.Errorf("%v %v: want %q, got %+v", c.who, c.from, c.want, r)
		}
	}
}

// Names come from strangers: what is pasted must give the very name to the tool, and nothing else.
func TestCommandsAreQuoted(t *testing.T) {
	for _, name := range []string{"plain.topic-1_x", "a b", "it's", "$(touch pwned)", "`touch pwned`", "a;b|c&d>e<f", "-rf", "*", "~", "#x", "=x", "k=v", "a\nEOF\ntouch pwned", "\x1b[2J", "é", "a\\b", "!!", "", "\xff7", "'$'\n'"} {
		if strings.ContainsRune(name, 0) {
			continue
		}
		out, err := exec.Command("bash", "-c", "printf %s "+phrase.ShellWordASCII(name)).CombinedOutput()
		if err != nil || string(out) != name {
			t.Errorf("%q quoted as %s comes out as %q (%v)", name, phrase.ShellWordASCII(name), out, err)
		}
		if strings.ContainsFunc(phrase.ShellWordASCII(name), func(r rune) bool { return r < ' ' || r > '~' }) {
			t.Errorf("%q quoted as %q cannot be read", name, phrase.ShellWordASCII(name))
		}
	}
}

// Every command of every kind of cluster is a script that bash can read, whatever the names are; the list of offsets stays one line.
func TestCommandsParse(t *testing.T) {
	for _, name := range []string{"payments.audit", "it's $(touch pwned)\nEOF\n`touch pwned`", "-x"} {
		var commands []string // Versions and vendors share most of them, and each runs once.
		for _, version := range []string{"", "0.11", "2.3", "2.8", "3.3", "4.3"} {
			for _, vendor := range []evidence.Vendor{evidence.VendorKafka, evidence.VendorRedpanda, evidence.VendorOttla} {
				s, v := ill(version)
				s.Cluster.Vendor, s.Given.ClientConfig = vendor, "my client.properties"
				s.Bootstrap = []string{name}
				s.Partitions[0].Topic, s.Topics[0].Name, v.Suspects[0].Name = name, name, name
				v.Suspects[0].Who = []suspect.Suspect{{What: "principal", Name: "User:" + name, Confidence: evidence.Likely}}
				s.Attributions = []evidence.Attribution{{ClientID: name, Address: name, Inits: 3}}
				s.Tails = []evidence.Tail{{Topic: name, Idempotent: 1, Future: 1}}
				v.Horsemen = []judge.Horseman{{ID: "H1", Status: judge.Found}, {ID: "H4b", Status: judge.Found}, {ID: "H5", Status: judge.Found}}
				s.Brokers[0].Answered = version != "2.8"
				v.Leftovers = []past.Leftover{{Kind: evidence.ConsumerGroups, Prefix: name, Unattributed: true}, {Kind: evidence.TransactionalIDs, Prefix: name, Unattributed: true}}
				for _, r := range remediesFor(s, v, name) {
					if all := lines(r.Command, r.Undo, r.Check); !slices.Contains(commands, all) {
						commands = append(commands, all)
					}
				}
			}
		}
		bash(t, lines(commands...))
	}
}

// bash runs each line by itself, with every tool replaced by one that does nothing, in an empty directory. What only an administrator knows is set.
func bash(t *testing.T, commands string) {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "server.properties")
	if err := os.WriteFile(file, []byte("log.dirs=x"), 0o600); err != nil {
		t.Fatal(err)
	}
	var script strings.Builder
	for _, tool := range []string{"kafka-configs.sh", "kafka-topics.sh", "kafka-acls.sh", "kafka-delete-records.sh", "kafka-server-start.sh", "rpk", "kubectl", "aws", "ottla", "bash", "curl", "grep", "awk", "xargs", "sleep", "sed"} {
		script.WriteString(tool + "() { :; }\n")
	}
	for line := range strings.Lines(commands) {
		script.WriteString("(\n" + strings.TrimRight(line, "\n") + "\n:)\n")
	}
	run := exec.Command("bash", "-euc", script.String())
	run.Dir = dir
	run.Env = []string{"PATH=" + os.Getenv("PATH"), "SERVER_PROPERTIES=" + file, "RESTART=true", "REVIEWED=" + file}
	for _, name := range []string{"BROKER", "ZOOKEEPER", "ADDRESS", "HEAP", "TEST", "CLUSTER_ARN", "CLUSTER_VERSION", "CONFIGURATION_ARN", "REVISION", "CLIENT_PROPERTIES", "LOGS", "NAMESPACE"} {
		run.Env = append(run.Env, name+"=x")
	}
	if out, err := run.CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("%v %s\n%s", err, out, commands)
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		if f.Name() != "trim.json" && f.Name() != "groups.txt" && f.Name() != "server.properties" {
			t.Errorf("%s was made:\n%s", f.Name(), commands)
		}
	}
}

// TestUnknownRunsNothing: a command lacks what only the administrator knows until that is set, and says what it is.
func TestUnknownRunsNothing(t *testing.T) {
	s, v := ill("4.3")
	r := find(advise(s, v), "R2-connections")
	if r == nil {
		t.Fatal("no quota for addresses")
	}
	run := exec.Command("bash", "-c", "kafka-configs.sh() { echo ran; }\n"+r.Command)
	run.Env = []string{"PATH=" + os.Getenv("PATH")}
	if out, err := run.CombinedOutput(); err == nil || !strings.Contains(string(out), "ADDRESS: IP address of the application") || strings.Contains(string(out), "ran") {
		t.Errorf("%v %s", err, out)
	}
}

// TestQuotasMeetSomebody: a name that a library gave itself is another one tomorrow, or everybody's.
func TestQuotasMeetSomebody(t *testing.T) {
	for name, own := range map[string]bool{
		"producer-17": false, "producer-*": false, "rdkafka": false, "sarama": false, "kgo": false, "kafka-python-producer-1": false, "kafkajs": false,
		"payments-audit": true, "producer-payments": true, "audit-3": true, "kgo2x": true,
	} {
		s, v := ill("4.3")
		s.Attributions = []evidence.Attribution{{ClientID: name, Address: "10.0.0.7", Inits: 10}}
		v.Suspects[0].Who = suspect.Applications(s.Attributions, "payments.audit")
		got := advise(s, v)
		if r := find(got, "R2-requests"); (r != nil) != own {
			t.Errorf("%s: %+v", name, r)
		}
		if r := find(got, "R2-connections"); r == nil || !strings.Contains(r.Command, "--entity-name 10.0.0.7 ") {
			t.Errorf("%s: the address is known: %+v", name, r)
		}
	}
	for version, want := range map[string]bool{"2.7": false, "2.8": true} {
		s, v := ill(version)
		if r := find(advise(s, v), "R2-connections"); (r != nil) != want {
			t.Errorf("%s: quotas for addresses came with 2.8: %+v", version, r)
		}
	}
}

// TestEverybodyIsNobody: where clients do not log in, the one principal that may write is no application.
func TestEverybodyIsNobody(t *testing.T) {
	s, v := ill("4.3")
	v.Suspects[0].Who = []suspect.Suspect{{What: "principal", Name: "User:ANONYMOUS", Confidence: evidence.Likely, Source: evidence.SourceACLs}}
	if got := remediesFor(s, v, "payments.audit"); find(got, "R0-who") == nil || strings.Contains(list(got), "ANONYMOUS") {
		t.Error(list(got))
	}
}

// TestDenyShutsOutNobodyElse: the first rule on a topic would, so none is made where there is no other.
func TestDenyShutsOutNobodyElse(t *testing.T) {
	s, v := ill("4.3")
	s.ACLs.ACLs = nil
	if r := find(remediesFor(s, v, "payments.audit"), "R2-deny"); r != nil {
		t.Errorf("%+v", r)
	}
	for _, rule := range []evidence.ACL{{Resource: "topic:payments.audit"}, {Resource: "topic:*"}, {Resource: "topic:payments", Pattern: "prefixed"}} {
		s.ACLs.ACLs = []evidence.ACL{rule}
		if r := find(remediesFor(s, v, "payments.audit"), "R2-deny"); r == nil || strings.Contains(r.Command, "--allow") {
			t.Errorf("with %+v: %+v", rule, r)
		}
	}
}

// TestRefusalEndsTransactions: a topic that takes no records still has to take what ends a transaction, and its replicas what they lack.
func TestRefusalEndsTransactions(t *testing.T) {
	s, v := ill("4.3")
	s.ACLs = nil
	marker, err := batch.BuildMarker(nil, 7, 0, batch.Marker{Commit: true, CoordinatorEpoch: 3}, 1)
	if err != nil {
		t.Fatal(err)
	}
	if r, want := find(remediesFor(s, v, "payments.audit"), "R2-refuse"), fmt.Sprintf("max.message.bytes=%d", len(marker)); r == nil || !strings.HasSuffix(r.Command, want) || !strings.Contains(r.Check, want+" ") {
		t.Errorf("want %s: %+v", want, r)
	}
	s, v = ill("2.5")
	s.ACLs = nil
	if r := find(remediesFor(s, v, "payments.audit"), "R2-refuse"); r != nil {
		t.Errorf("below 2.6: %+v", r)
	}
}

// TestRangesOfVersions: where the version may lie on both sides of a change, each remedy says for which side it is, or fits both.
func TestRangesOfVersions(t *testing.T) {
	s, v := ill("")
	s.Cluster.VersionLeast, s.Cluster.VersionMost = "3.3", "3.4"
	got := advise(s, v)
	dynamic, static := find(got, "R1-expiration"), find(got, "R1-transactional")
	if dynamic == nil || static == nil || !strings.HasSuffix(dynamic.Title, "for Kafka 3.4 and later.") || !strings.HasSuffix(static.Title, "for Kafka before 3.4.") {
		t.Errorf("%s", list(got))
	}
	s.Remains = true
	if r := find(advise(s, v), "R1-crash-loop"); r == nil || !strings.Contains(r.Command, setup.KeyProducerExpiration+"=") || !strings.Contains(r.Command, setup.KeyTransactionalExpiration+"=") {
		t.Errorf("a broker reads the key that it knows: %+v", r)
	}
	s.Brokers[0].Configs = map[string]evidence.Value{setup.KeyProducerExpiration: {Value: "86400000", Source: "default"}}
	if got := advise(s, v); find(got, "R1-transactional") != nil || strings.Contains(find(got, "R1-expiration").Title, "for Kafka") {
		t.Errorf("the brokers know the key: %s", list(got))
	}
	s.Cluster.VersionLeast, s.Cluster.VersionMost = "2.5", "2.7"
	s.Brokers[0].Configs = nil
	if r := find(advise(s, v), "R2-requests"); r == nil || !strings.Contains(r.Command, "--zookeeper") {
		t.Errorf("2.5 knows quotas from ZooKeeper alone, 2.7 takes them from there too: %+v", r)
	}
}

// TestTooLateIsSaid: the step says so if the heap may be full before a shorter expiration frees memory.
func TestTooLateIsSaid(t *testing.T) {
	for untilFull, late := range map[float64]bool{-1: false, 0: true, 84: true, 40 * 3600: false} {
		s, v := ill("4.3")
		v.Worst.UntilFull = untilFull
		rs := advise(s, v)
		r, other := find(rs, "R1-expiration"), find(rs, "R1-crash-loop")
		if r == nil || strings.HasSuffix(r.Effect, "The heap may be full before then.") != late {
			t.Errorf("full in %v s: %+v", untilFull, r)
		}
		if late && other == nil {
			t.Errorf("full in %v s: the step is missing: %s", untilFull, list(rs))
		}
	}
}

// TestChangedWhereInForce: Kafka takes a broker's own dynamic value first, then that of the cluster, then the one in server.properties. Nothing
// else than the value in force is worth a change.
func TestChangedWhereInForce(t *testing.T) {
	file, own, cluster := "printf", "--entity-name 1 --add-config producer.id.expiration.ms=600000", "--entity-default --add-config producer.id.expiration.ms=600000"
	for _, c := range []struct {
		in        evidence.Value
		want, not []string
		undo      string
	}{
		{evidence.Value{Value: "1800000", Source: "dynamic-broker", Cluster: "86400000"}, []string{file, own}, []string{cluster}, "--entity-name 1 --add-config producer.id.expiration.ms=1800000"},
		{evidence.Value{Value: "1800000", Source: "dynamic-default-broker"}, []string{file, cluster}, []string{own}, "--entity-default --add-config producer.id.expiration.ms=1800000"},
		{evidence.Value{Value: "1800000", Source: "static"}, []string{file}, []string{own, cluster}, "sed -i"},
		{evidence.Value{}, []string{file, own}, []string{cluster}, "--entity-name 1 --delete-config producer.id.expiration.ms"},
	} {
		s, v := ill("4.3")
		s.Remains, s.Brokers[0].Configs = true, map[string]evidence.Value{setup.KeyProducerExpiration: c.in}
		s.Brokers[0].Death = &evidence.Death{How: "Java heap space"}
		r := find(advise(s, v), "R1-crash-loop")
		if r == nil || !strings.Contains(r.Undo, c.undo) {
			t.Errorf("%+v: %+v", c.in, r)
			continue
		}
		for _, want := range c.want {
			if !strings.Contains(r.Command, want) {
				t.Errorf("%+v: no %q in %s", c.in, want, r.Command)
			}
		}
		for _, not := range c.not {
			if strings.Contains(r.Command, not) {
				t.Errorf("%+v: %q in %s", c.in, not, r.Command)
			}
		}
	}
	s, v := ill("4.3")
	s.Brokers[0].Configs = map[string]evidence.Value{setup.KeyProducerExpiration: {Value: "86400000", Source: "dynamic-broker"}}
	if r := find(advise(s, v), "R1-expiration"); r == nil || !strings.Contains(r.Command, "--entity-name 1 ") || strings.Contains(r.Command, "--entity-default") || !strings.Contains(r.Why, "own dynamic value") {
		t.Errorf("a value for the cluster would not count: %+v", r)
	}
}

func TestCrashLoop(t *testing.T) {
	for version, key := range map[string]string{"4.3": "producer.id.expiration.ms=600000", "3.3": "transactional.id.expiration.ms=3600000", "2.3": "transactional.id.expiration.ms=3600000"} {
		s, v := ill(version)
		if r := find(advise(s, v), "R1-crash-loop"); r != nil {
			t.Errorf("%s: it answers, and its heap lasts: %+v", version, r)
		}
		s.Brokers[0].Answered = false
		r := &advise(s, v)[0]
		if r.ID != "R1-crash-loop" || !strings.Contains(r.Command, key) || !strings.Contains(r.Command, "KAFKA_HEAP_OPTS=-Xmx4096m kafka-server-start.sh") || r.Frees == nil {
			t.Errorf("%s: %+v", version, r)
		}
	}
	s, v := ill("4.3")
	s.Remains = true
	if r := advise(s, v); r[0].ID != "R1-expiration" || find(r, "R1-crash-loop") == nil {
		t.Errorf("the remains of a broker: %s", list(r))
	}
	s.Brokers[0].Death = &evidence.Death{}
	if r := advise(s, v); r[0].ID != "R1-crash-loop" {
		t.Errorf("a broker that died: %s", list(r))
	}
	if r := advise(s, v)[0]; !strings.Contains(r.Title, "twice the heap") || !strings.Contains(r.Command, "-Xmx") {
		t.Errorf("a broker that died: %s: %s", r.Title, r.Command)
	}
}

func TestRepairsSpeakTheLibrarysLanguage(t *testing.T) {
	for software, want := range map[string]string{
		"apache-kafka-java 3.7.0": "KafkaProducer", "kgo": "kgo.NewClient", "Sarama 1.43": "sarama.NewAsyncProducer", "confluent-kafka-dotnet": "AddSingleton",
		"confluent-kafka-javascript": "kafka.producer()", "confluent-kafka-python 2.5": "atexit", "something else": "explain H1", "": "explain H1",
	} {
		s, v := ill("4.3")
		v.Suspects[0].Who = []suspect.Suspect{{What: "client library", Name: software}}
		if r := find(advise(s, v), "R3-client"); r == nil || !strings.Contains(r.Code+r.Command, want) || r.Command != "ottla investigate explain H1" {
			t.Errorf("%s: want %s, got %+v", software, want, r)
		}
	}
	for _, id := range []string{"H1", "H2", "H4b"} {
		if _, found := explain.Page(id); !found {
			t.Errorf("remedies point to the page %s", id)
		}
	}
}

// TestQuotaOfOneApplication: one on the user of an application together with the client id of another would hold nobody.
func TestQuotaOfOneApplication(t *testing.T) {
	s, v := ill("4.3")
	v.Suspects[0].Who = []suspect.Suspect{
		{What: "principal", Name: "User:alone", Confidence: evidence.Likely, Source: evidence.SourceACLs},
		{What: suspect.ClientID, Name: "audit", Confidence: evidence.Likely, Source: evidence.SourceLogs}, {What: "address", Name: "10.0.0.9", Confidence: evidence.Likely, Source: evidence.SourceLogs},
	}
	r := find(advise(s, v), "R2-requests")
	if r == nil || !strings.Contains(r.Command, "users --entity-name alone --entity-type clients --entity-name audit ") {
		t.Errorf("who alone may write is who was seen: %+v", r)
	}
	if r := find(advise(s, v), "R2-connections"); r == nil || strings.Contains(r.Command, "10.0.0.9") {
		t.Errorf("the address is another application's: %+v", r)
	}
	v.Suspects[0].Who = v.Suspects[0].Who[1:]
	v.Suspects[0].Who[1] = suspect.Suspect{What: "principal", Name: "User:other", Confidence: evidence.Likely, Source: evidence.SourceLogs}
	if r := find(advise(s, v), "R2-requests"); r == nil || strings.Contains(r.Command, "other") || !strings.Contains(r.Command, "clients --entity-name audit ") {
		t.Errorf("%+v", r)
	}
}

// TestUndoRestores: what was set before and is not in the scan is printed first, and the heap goes back to the size that it had.
func TestUndoRestores(t *testing.T) {
	s, v := ill("4.3")
	for _, id := range []string{"R2-connections", "R2-requests"} {
		if r := find(advise(s, v), id); r == nil || strings.Index(r.Command, "--describe") > strings.Index(r.Command, "--alter") || !strings.Contains(r.Command, "--describe") || !strings.HasPrefix(r.Undo, "# If the command printed") {
			t.Errorf("%s: a quota of before is lost: %+v", id, r)
		}
	}
	s.Cluster.Vendor = evidence.VendorRedpanda
	for _, id := range []string{"R1-redpanda", "R2-connections"} {
		if r := find(advise(s, v), id); r == nil || !strings.HasPrefix(r.Command, "rpk cluster config get ") || !strings.HasPrefix(r.Undo, "# If the command printed") {
			t.Errorf("%s: a limit of before is lost: %+v", id, r)
		}
	}
	s.Cluster.Vendor = evidence.VendorKafka
	s.Brokers[0].Host, s.Brokers[0].Answered = "my-kafka-0.my-kafka-brokers.ns.svc", false
	if r := find(advise(s, v), "R1-crash-loop"); r == nil || !strings.Contains(r.Command, `"-Xmx":"4096m"`) || !strings.Contains(r.Undo, `"-Xmx":"2048m"`) {
		t.Errorf("%+v", r)
	}
	v.Worst.HeapMax = 0
	if r := find(advise(s, v), "R1-crash-loop"); r == nil || !strings.Contains(r.Undo, "# If the resource had an -Xmx before") {
		t.Errorf("%+v", r)
	}
}

// What was set before is text of users: only a number stands without quotes in a patch.
func TestStrimziTakesBackWhatWasSet(t *testing.T) {
	s, v := ill("3.6")
	s.Brokers[0].Host = "kafka-0.prod-kafka-brokers.data.svc"
	for was, want := range map[string]string{"86400000": `:86400000}`, `1"},x`: `:"1\"},x"}`, "": ":null}"} {
		s.Brokers[0].Configs = map[string]evidence.Value{setup.KeyProducerExpiration: {Value: was, Source: "static-broker"}}
		if r := find(advise(s, v), "R1-expiration"); r == nil || !strings.Contains(r.Undo, `"`+setup.KeyProducerExpiration+`"`+want) {
			t.Errorf("%q: %+v", was, r)
		}
	}
}

// A quota on one of an application's addresses leaves the others, and who is one application is known by all that was counted of it.
func TestLoudestIsAnApplication(t *testing.T) {
	s, v := ill("3.6")
	v.Suspects[0].Who = nil
	s.Attributions = []evidence.Attribution{
		{ClientID: "audit", Address: "10.0.0.7", Inits: 300}, {ClientID: "audit", Address: "10.0.0.8", Inits: 300}, {ClientID: "other", Address: "10.0.0.9", Inits: 400},
	}
	v.Suspects[0].Who = suspect.Applications(s.Attributions, "payments.audit")
	if l := newTreatment(withLoad(s, v)).leakers[0]; l.client != "audit" || l.address != "" {
		t.Errorf("%+v", l)
	}
}

func TestMigrationIsOnlyForALeakOnKafka(t *testing.T) {
	migration := func(s *evidence.Scan, v *judge.Findings) bool { return newTreatment(withLoad(s, v)).mayMigrate() }
	if !migration(ill("2.3")) || migration(ill("2.2")) {
		t.Error("want the line for a leak on Kafka 2.8 and later")
	}
	for name, change := range map[string]func(*evidence.Scan, *judge.Findings){
		"Ottla":        func(s *evidence.Scan, _ *judge.Findings) { s.Cluster.Vendor = evidence.VendorOttla },
		"dead broker":  func(s *evidence.Scan, _ *judge.Findings) { s.Remains = true },
		"healthy":      func(_ *evidence.Scan, v *judge.Findings) { v.Level = judge.Healthy },
		"no leak":      func(_ *evidence.Scan, v *judge.Findings) { *v = *blank(judge.Armed) },
		"stopped leak": func(_ *evidence.Scan, v *judge.Findings) { v.Suspects[0].Pace.Activity = past.Stopped },
		"unsure":       func(_ *evidence.Scan, v *judge.Findings) { v.Suspects[0].Maybe = true },
	} {
		s, v := ill("4.3")
		if change(s, v); migration(s, v) {
			t.Errorf("%s: the report recommends a migration", name)
		}
	}
}

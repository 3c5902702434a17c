package advice

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/suspect"
	"ottla/internal/investigate/evidence"
)

const leakingTopic = "payments.audit"

// pods returns n copies of a client of leakingTopic. A %d in its client id, principal or address becomes 1 to n.
func pods(n int, a evidence.Attribution) (out []evidence.Attribution) {
	if a.From == "" {
		a.From = "log requests.log"
		a.Topic = leakingTopic
	}
	for i := 1; i <= n; i++ {
		pod := a
		for _, field := range []*string{&pod.ClientID, &pod.Principal, &pod.Address} {
			*field = strings.ReplaceAll(*field, "%d", fmt.Sprint(i))
		}
		out = append(out, pod)
	}
	return out
}

// leakingPods returns n clients that each create a producer for every write.
func leakingPods(n int, id, principal, address string) []evidence.Attribution {
	return pods(n, evidence.Attribution{ClientID: id, Principal: principal, Address: address, Inits: 100, Produces: 100})
}

// steadyPods returns n clients that have each started once.
func steadyPods(n int, id, principal, address string) []evidence.Attribution {
	return pods(n, evidence.Attribution{ClientID: id, Principal: principal, Address: address, Inits: 1, Produces: 15})
}

// adviseOn returns the topic and the remedies of a leak of 100 producers a second with the given clients.
func adviseOn(seen []evidence.Attribution, change func(*evidence.Scan, *judge.Findings)) (*judge.Topic, []Remedy) {
	s, v := ill("4.3")
	s.Attributions = seen
	topic := &v.Suspects[0]
	topic.BirthsPerSecond = 100
	topic.Who = suspect.Applications(seen, leakingTopic)
	c := suspect.CulpritsOf(topic.Who)
	topic.Application = suspect.ApplicationName(seen, topic.Who)
	topic.Creators = c.Published()
	if change != nil {
		change(s, v)
	}
	return topic, advise(s, v)
}

const (
	python    = "kafka-python-producer-*"
	coversAll = "covers 100 % of the leak"
)

var culpritCases = []struct {
	name        string
	seen        [][]evidence.Attribution
	application string
	addresses   int
	// The texts of the throttles, as wantRemedy takes them. nil means that the throttle must be absent.
	connections, requests []string
}{{
	name:        "24 pods among healthy ones",
	seen:        [][]evidence.Attribution{leakingPods(24, python, "", "10.2.0.%d"), steadyPods(9, python, "", "10.2.7.%d")},
	application: "24 addresses in 10.2.0.0/27, kafka-python",
	addresses:   24,
	connections: []string{coversAll, "each of 24 addresses", " 10.2.0.24;", "!10.2.7.", "About 9.6 new", "No other such client"},
}, {
	name:        "200 pods that are each below the limit",
	seen:        [][]evidence.Attribution{leakingPods(200, python, "", "fd00:0:0:0:0:0:0:%d")},
	application: "200 addresses in fd00::/118, kafka-python",
	addresses:   200,
}, {
	name: "five services with one client id and no user",
	seen: [][]evidence.Attribution{
		leakingPods(1, "shop", "", "10.0.0.7"), steadyPods(4, "shop", "", "10.0.1.%d"),
	},
	application: "shop at 10.0.0.7",
	addresses:   1,
	connections: []string{coversAll, "--entity-name 10.0.0.7 "},
}, {
	name: "five services with one client id and their own users",
	seen: [][]evidence.Attribution{
		leakingPods(3, "shop", "User:mail", "10.0.0.%d"), steadyPods(4, "shop", "User:team%d", "10.0.1.%d"),
	},
	application: "shop as User:mail at 3 addresses in 10.0.0.0/30",
	addresses:   3,
	connections: []string{coversAll},
	requests:    []string{coversAll, "mail --entity-type clients --entity-name shop ", "No other such client"},
}, {
	name: "pods behind a NAT",
	seen: [][]evidence.Attribution{
		leakingPods(1, "mailer", "", "10.0.0.1"), steadyPods(1, "search", "", "10.0.0.1"),
	},
	application: "mailer at 10.0.0.1",
	addresses:   1,
	connections: []string{"Also affected: client id search at 10.0.0.1."},
	requests:    []string{coversAll, "No other such client"},
}, {
	name: "two applications",
	seen: [][]evidence.Attribution{
		leakingPods(3, "mailer", "", "10.0.0.%d"), leakingPods(1, "rdkafka", "", "10.0.1.1"),
	},
	application: "mailer; 10.0.1.1",
	addresses:   4,
	connections: []string{coversAll},
	requests:    []string{"covers 75 % of the leak", "!rdkafka"},
}, {
	name: "a rolling restart of another application",
	seen: [][]evidence.Attribution{
		leakingPods(2, "mailer", "", "10.0.0.%d"), steadyPods(40, "billing", "", "10.0.1.%d"),
	},
	application: "mailer",
	addresses:   2,
	connections: []string{coversAll},
	requests:    []string{coversAll, "!billing"},
}, {
	name: "a list that has no room for healthy clients",
	seen: [][]evidence.Attribution{
		pods(2, evidence.Attribution{ClientID: "shop", Address: "10.0.0.%d", Inits: 99, Produces: 99, ClientsLeftOut: true}),
	},
	application: "shop",
	addresses:   2,
	connections: []string{"too many clients", "!No other such client"},
	requests:    []string{"too many clients", "!No other such client"},
}, {
	name:        "a client id and a user for each pod",
	seen:        [][]evidence.Attribution{leakingPods(24, "web%d", "User:web%d", "10.2.0.%d")},
	application: "24 addresses in 10.2.0.0/27 (web1, web2 and 22 more)",
	addresses:   24,
	connections: []string{coversAll},
	requests:    []string{coversAll, "--entity-name web24 "},
}, {
	name: "a request log and an authorizer log of the same pods",
	seen: [][]evidence.Attribution{
		leakingPods(24, "mailer", "User:mail", "10.2.0.%d"), leakingPods(24, "", "User:mail", "10.2.0.%d"),
	},
	application: "mailer",
	addresses:   24,
	connections: []string{coversAll, "No other such client"},
	requests:    []string{coversAll, "No other such client"},
}, {
	name: "a request log and metrics of the same pods",
	seen: [][]evidence.Attribution{
		leakingPods(4, "mailer-*", "", "10.2.0.%d"), {{From: "metrics of x", ClientID: "mailer-*", ClientIDs: 900}},
	},
	application: "mailer-*",
	addresses:   4,
	connections: []string{coversAll},
}, {
	name: "more addresses than the evidence keeps",
	seen: [][]evidence.Attribution{
		leakingPods(10, python, "", "10.2.0.%d"),
		pods(1, evidence.Attribution{ClientID: python, Omitted: 30, Inits: 1000, Produces: 1000}),
	},
	application: "10 or more addresses, the busiest in 10.2.0.0/28, kafka-python",
	addresses:   10,
	connections: []string{"covers 50 % of the leak", "About 54 new"},
}, {
	name: "samples from a heap dump",
	seen: [][]evidence.Attribution{
		pods(24, evidence.Attribution{From: "heap dump x", ClientID: "producer-%d", Address: "10.2.0.%d", Inits: 1}),
	},
	application: "24 addresses in 10.2.0.0/27, Java client",
	addresses:   24,
	connections: []string{coversAll},
}}

func TestCulprits(t *testing.T) {
	for _, c := range culpritCases {
		t.Run(c.name, func(t *testing.T) {
			topic, got := adviseOn(slices.Concat(c.seen...), nil)
			if topic.Application != c.application || topic.Creators.AddressCount != c.addresses {
				t.Errorf("got %q with %+v, want %q", topic.Application, topic.Creators, c.application)
			}
			for id, texts := range map[string][]string{"R2-connections": c.connections, "R2-requests": c.requests} {
				if texts != nil {
					wantRemedy(t, got, id, texts...)
				} else if r := find(got, id); r != nil {
					t.Errorf("unwanted: %+v", r)
				}
			}
		})
	}
}

func TestTheThrottleThatSparesOthersComesFirst(t *testing.T) {
	_, got := adviseOn(slices.Concat(leakingPods(1, "mailer", "", "10.0.0.1"), steadyPods(1, "search", "", "10.0.0.1")), nil)
	if !strings.Contains(ids(got), "R2-requests R2-connections") {
		t.Error(ids(got))
	}
}

func TestPodsThatStartedOnceAreNotBlamed(t *testing.T) {
	if topic, _ := adviseOn(steadyPods(12, "rdkafka", "", "10.0.0.%d"), nil); topic.Application != "" {
		t.Errorf("the application is %q", topic.Application)
	}
}

func TestRegistryThatIsCutOff(t *testing.T) {
	seen := pods(evidence.RegistryClientsMax, evidence.Attribution{
		From:     evidence.SourceRegistry,
		ClientID: "rdkafka",
		Address:  "10.2.0.%d",
		Topic:    leakingTopic,
		Inits:    50,
	})
	topic, _ := adviseOn(seen, nil)
	if topic.Application != "100 or more addresses, the busiest in 10.2.0.0/25, librdkafka" {
		t.Errorf("the application is %q", topic.Application)
	}
}

func TestFlinkJobIsOneApplication(t *testing.T) {
	seen := pods(4, evidence.Attribution{
		ClientID:  "producer-enrich-%d-*",
		Principal: "User:jobs",
		Address:   "10.0.0.%d",
		Software:  "apache-kafka-java 3.4.0",
		Inits:     2,
		Produces:  900,
	})
	seen[3].Inits = 0 // Its request went to another broker.
	topic, got := adviseOn(seen, func(_ *evidence.Scan, v *judge.Findings) { v.Suspects[0].Transactional = true })
	if topic.Application != "producer-enrich-*-*" || topic.Creators.AddressCount != 4 {
		t.Errorf("got %q with %+v", topic.Application, topic.Creators)
	}
	wantRemedy(t, got, "R2-requests", "covers 100 %", "!Also affected", "!--entity-type clients")
	wantRemedy(t, got, "R3-pool", "Flink", "POOLING", "!fixed transactional.id", "!HOSTNAME")
}

func TestRepairFitsTheFramework(t *testing.T) {
	for id, texts := range map[string][]string{
		"shop-*-StreamThread-1-producer": {"Kafka Streams", "producer.enable.idempotence=false"},
		"connector-producer-orders-0":    {"Kafka Connect", "producer.override.enable.idempotence=false"},
		"spark-etl":                      {"foreachPartition", "kafka.enable.idempotence"},
		"mailer":                         {"Create one producer at startup", "enable.idempotence=false"},
	} {
		_, got := adviseOn(leakingPods(2, id, "", "10.0.0.%d"), nil)
		wantRemedy(t, got, "R3-client", texts[0])
		if code := find(got, "R3-idempotence").Code; !strings.Contains(code, texts[1]) {
			t.Errorf("%s: the code is %q", id, code)
		}
	}

	spring := func(s *evidence.Scan, _ *judge.Findings) {
		s.Fingerprints = []evidence.Fingerprint{{Topic: leakingTopic, HeaderKeys: map[string]int64{"__TypeId__": 9}}}
	}
	_, got := adviseOn(nil, spring)
	wantRemedy(t, got, "R3-client", "ProducerFactory bean")

	// With the prefix tx-N-, Spring's ids have the form of Flink's.
	_, got = adviseOn(leakingPods(2, "producer-tx-%d-0", "", "10.0.0.%d"), spring)
	wantRemedy(t, got, "R3-client", "ProducerFactory bean", "!Flink")

	_, got = adviseOn(nil, func(s *evidence.Scan, v *judge.Findings) {
		const id = "enrich-#0a1b2c3d"
		s.Transactions = &evidence.TransactionsSeen{Known: []evidence.Transaction{{ID: id, Subtask: true}}}
		v.Suspects[0].Transactional = true
		v.Suspects[0].Who = []suspect.Suspect{{Name: id, Confidence: evidence.Likely, Source: evidence.SourceTransactions}}
	})
	wantRemedy(t, got, "R3-pool", "POOLING")
}

// Without a topic, as in an autopsy of a request log, the name alone must tell the leaking service from the others.
func TestSharedClientIDWithoutTopic(t *testing.T) {
	seen := slices.Concat(leakingPods(1, "shop", "User:mail", "10.0.0.7"), steadyPods(4, "shop", "User:b%d", "10.0.1.%d"))
	f := judge.Judge(forecast.Foresee(past.Observe(&evidence.Scan{Remains: true, Attributions: seen})))
	wantRemedy(t, Advise(f).Remedies, "R3-client", "client id shop as User:mail at 10.0.0.7")
}

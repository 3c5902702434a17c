package metrics

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

var update = flag.Bool("update", false, "regenerate docs/reference/metrics.md")

const documentHead = `<!-- Generated from internal/base/metrics: go generate ./internal/base/metrics -->
# Metrics

This page lists every metric that a broker exports at ~/metrics~, for people who write dashboards and alerts.
[Monitor a broker](../operate/monitor.md#3-know-what-is-healthy) names the few to watch first. The metrics of ~ottla investigate watch~ are in [its reference](fleet.md#metrics).

- A name that ends in ~_total~ is a counter, which starts at 0 with the broker. Others are gauges, unless they are marked. Labels are in parentheses.
- A histogram ~NAME~ has the series ~NAME_bucket~, ~NAME_sum~ and ~NAME_count~.
- A label with fixed values is shown with them. A metric with any other label appears only once it has a value.
- The gauges of topics, logs, producers, groups and transactions describe the data that this broker serves. A spare broker reports 0 for them, or omits them.
`

// sections lists the sections of docs/reference/metrics.md. A metric belongs to the section with the longest
// matching prefix.
var sections = []struct{ title, prefixes, about string }{
	{"Requests and connections", "request server_", ""},
	{"Topics and partitions", "topics partition removal", "A partition is loaded at its first use, or in the background after a start."},
	{"Traffic and size of each topic", "topic_", aboutTopics},
	{"Log and disk", "log_", "A *commit pass* makes all appends since the previous pass durable together. A small pass writes to the *journal* instead of syncing each segment."},
	{"Compaction", "cleaner_", ""},
	{"Erasure", "erasure_", "Every broker reports [the promise](../operate/erase.md) for the whole cluster. The limit is ~log.erase.deadline.ms~, plus ~store.delete.delay.ms~ in a cluster."},
	{"Producers", "producer_", "An *entry* is the state of one producer id on one partition, and a *birth* is the first batch of such a pair.\n" +
		"Entries are in the *overlay* while they are in use, in the *hot* cache afterwards, and in the *cold* store on disk.\n" +
		"The series for sources add them up by [application](sources.md): a user and a client id without its generated parts."},
	{"Cold store of producers", "cold_", "This key-value store on disk holds all producer entries."},
	{"Consumer groups", "group_ metrics_", "The series with the label ~group~ come from the group's coordinator, for at most ~metrics.groups.max~ groups. [Lag and lost records](lag.md) defines their values.\n" +
		"The exception is [dead letters](#traffic-and-size-of-each-topic), which each broker counts for its partitions."},
	{"Cold store of groups", "group_cold_", "This key-value store on disk holds groups, committed offsets and the state of transactions."},
	{"Share groups", "share_", "A *share partition* is the state of one group on one partition. A record is *in flight* from its delivery until it is acknowledged. It is *abandoned* if its lock expires or its session ends first. A record with a dead letter does not count as skipped."},
	{"Transactions", "transaction_", ""},
	{"Copies from other clusters", "migration_", "These exist only while ~ottla migrate~ copies a topic. In a cluster, the controller exports them, and counts from 0 when it takes over.\n" +
		"The first 100 topics by name have their own series. The rest share the value ~(other)~."},
	{"Schema registry", "schema_registry_", "Only brokers with ~schema.registry.listener~ export these."},
	{"Security and quotas", "logins_ access_ certificate_ quota_", ""},
	{"Cluster", "catalog_ cluster_ controller_ peer_ store_ volumes_", "Only brokers that [share a store](../cluster/overview.md) export these."},
	{"Database", "database_", "Only brokers with ~store.log~ export these. One without it exports ~ottla_database_bypassed_volumes~ while another uses a database."},
}

const aboutTopics = `A broker counts the partitions that it serves, so add up the brokers of a cluster. After a volume has moved, the former
broker keeps its counters, and the new one adds only later traffic. The size is absent while a partition is loading.

- **In** includes copies from other clusters, dead letters and aborted records. Bytes are counted after compression.
- **Out** counts each read, also those of the console. For Fetch, its records are the offsets from the requested one to
  the end of the last batch, so a compacted topic reports more than it sends. For ShareFetch, they are the acquired offsets.
- **At most ~metrics.topics.max~ topics** have series on a broker: half for the largest, and half for the busiest of the
  rest. Traffic counts half after an hour. To displace a topic, another needs twice its size or traffic, plus 64 KiB.
- **~topic="(other)"~** is the sum of the omitted topics, and of all with ~metrics.names.enable=false~. A topic's own
  counters grow only while it is shown. They start at 0, or continue if it was shown within the last day.
- A deleted topic loses its series, and its traffic since the last scrape.

~ottla_group_dead_letters_total~ is limited likewise, by ~metrics.groups.max~. It appears with a group's first dead letter.
If there is no series left, the group replaces one that has had none for two hours, or counts as ~group="(other)"~.`

// anyValue is the placeholder for a label that has no fixed set of values.
const anyValue = "any"

// allMetrics returns the metrics of a broker in a cluster, each with at least one series. An empty vector is not
// gathered, so its type would be unknown.
func allMetrics() *Metrics {
	m := New()
	m.AddWithheld()
	store := NewStore()
	store.AddTo(m)
	NewDatabase().AddTo(m)
	NewSchemas(m, func() float64 { return 0 })
	NewTail().AddTo(m)
	NewBypassed(m).Set(map[string]int{})
	store.Peers.Called(anyValue, nil)
	store.Bucket.SetState(anyValue, anyValue, true)
	store.SetAssessment(&Assessment{Brokers: map[int32]string{0: anyValue}, Differences: []string{anyValue}})
	NewVolume(m).SetSweep(time.Unix(1, 0), 0)
	m.Certificates.Set(anyValue, time.Time{}, time.Time{}, time.Time{})
	m.Migration.Set([]TopicCopy{{Topic: anyValue, Lag: new(int64(0)), Complete: time.Unix(1, 0)}})
	m.Migration.SetOmissions(map[string]int{anyValue: 1}, time.Time{})
	m.Quota.Throttled(anyValue, 0)
	m.Sources.Set(0, 0, []SourceUse{{User: anyValue, ClientID: anyValue}})
	m.Lag.Set(&LagSnapshot{
		Groups:    []GroupLag{{Name: anyValue, Kind: anyValue, Topics: []TopicLag{{Name: anyValue, Uncounted: 1, Unsubscribed: true, FaustChangelog: true}}}},
		GroupsMax: 1, Current: func() bool { return true },
	})
	m.Topics.Update(time.Time{}, 1, slices.Values([]TopicSample{{Name: anyValue}}), nil)
	m.Share.GroupLetters.SetLimit(1)
	m.Share.GroupLetters.Add(time.Time{}, anyValue, 1)
	for reason := range deleteReasons {
		m.Log.Deleted.Add(anyValue+"-0", reason, 1)
	}
	return m
}

// registered returns the sorted names of all metrics, including those without series.
func registered(m *Metrics) (names []string) {
	descs := make(chan *prometheus.Desc)
	go func() {
		m.Registry().Describe(descs)
		close(descs)
	}()
	name := regexp.MustCompile(`fqName: "([^"]+)"`)
	for d := range descs {
		names = append(names, name.FindStringSubmatch(d.String())[1])
	}
	slices.Sort(names)
	return names
}

func sectionOf(name string) int {
	best, longest := -1, 0
	for i, s := range sections {
		for prefix := range strings.FieldsSeq(s.prefixes) {
			if strings.HasPrefix(name, namespace+"_"+prefix) && len(prefix) > longest {
				best, longest = i, len(prefix)
			}
		}
	}
	return best
}

// labelValues returns the values of each label, sorted.
func labelValues(f *dto.MetricFamily) map[string][]string {
	out := map[string][]string{}
	for _, s := range f.GetMetric() {
		for _, l := range s.GetLabel() {
			out[l.GetName()] = append(out[l.GetName()], l.GetValue())
		}
	}
	for label, values := range out {
		out[label] = slices.Compact(slices.Sorted(slices.Values(values)))
	}
	return out
}

func codeList(words []string, separator string) string {
	return "~" + strings.Join(words, "~"+separator+"~") + "~"
}

func documentRow(f *dto.MetricFamily) string {
	var cells []string
	values := labelValues(f)
	for _, label := range slices.Sorted(maps.Keys(values)) {
		switch {
		case label == "api": // too many values to list
			cells = append(cells, "[~api~](#values-of-the-label-api)")
		case values[label][0] == anyValue, label == "broker":
			cells = append(cells, "~"+label+"~")
		default:
			cells = append(cells, "~"+label+"~: "+codeList(values[label], ", "))
		}
	}
	if kind := strings.ToLower(f.GetType().String()); kind != usualType(f.GetName()) {
		cells = slices.Insert(cells, 0, kind)
	}
	details := ""
	if len(cells) > 0 {
		details = " (" + strings.Join(cells, "; ") + ")"
	}
	return fmt.Sprintf("- ~%s~%s: %s\n", f.GetName(), details, f.GetHelp())
}

// usualType returns the type that the page's introduction gives a metric.
func usualType(name string) string {
	if strings.HasSuffix(name, "_total") {
		return "counter"
	}
	return "gauge"
}

// document returns the contents of docs/reference/metrics.md. The templates use ~ for a backtick, which a raw
// string cannot contain.
func document(t *testing.T) string {
	m := allMetrics()
	families, rows := gather(t, m), make([]string, len(sections))
	for _, name := range registered(m) {
		switch at := sectionOf(name); {
		case strings.HasPrefix(name, "go_"), strings.HasPrefix(name, "process_"):
		case families[name] == nil:
			t.Fatalf("%s has no series: give it one in allMetrics", name)
		case at < 0:
			t.Fatalf("%s belongs to none of the sections", name)
		default:
			rows[at] += documentRow(families[name])
		}
	}
	page := documentHead
	for i, s := range sections {
		page += "\n" + strings.TrimSpace("## "+s.title+"\n\n"+s.about) + "\n\n" + rows[i]
	}
	page += "\n## Values of the label api\n\nEach API that the broker serves has its name in the Kafka protocol as its value, such as ~Produce~ or ~InitProducerId~.\n~other~ is for unknown API keys. For some APIs, ~ottla_request_seconds~ appears only with their first request.\n"
	page += "\n## Go runtime and process\n\nThe standard metrics of the Prometheus client for Go start with ~go_~ or ~process_~. ~/metrics~ describes them.\n"
	return strings.ReplaceAll(page, "~", "`")
}

func TestDocumentIsFresh(t *testing.T) {
	name := filepath.Join("..", "..", "..", "docs", "reference", "metrics.md")
	want := document(t)
	if *update {
		if err := os.WriteFile(name, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Errorf("%s is stale: go generate ./internal/base/metrics", name)
	}
}

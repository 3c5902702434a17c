package main

import (
	"bytes"
	"context"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"ottla/bench/bed"
	"ottla/bench/results"
)

func TestChoose(t *testing.T) {
	b := &bench{}
	all := b.sections()
	reach := len(b.reachSections())
	for names, want := range map[string]int{
		firstSection: 1, "latency,groups": 2, hundredMillion: 1, results.ClusterSection: 1, reachSections: reach,
		otherRows: len(all) - reach - 9, // without 100m, and the eight sections that are published whole
	} {
		if got, err := choose(all, names); err != nil || len(got) != want {
			t.Errorf("%s: %d sections, %v, want %d", names, len(got), err, want)
		}
	}
	if _, err := choose(all, "latency,nothing"); err == nil {
		t.Error("an unknown section is accepted")
	}
}

func TestPlan(t *testing.T) {
	for line, want := range map[string]string{ // An empty want is an error.
		"":                                     "first on-disk bulk lean bucket-reads demanding latency storm remembered deadly crowded",
		"--profile KiB":                        "first",
		"--sections on-disk --profile KiB":     "on-disk",
		"--profile nothing":                    "",
		"--sections nothing --profile KiB":     "",
		"--sections latency":                   "latency",
		"--sections reach latency":             "latency/store",
		"--sections reach -mib 9 cache idle":   "cache/few cache/many idle",
		"takeover/small":                       "takeover/small",
		"idle -mib 9":                          "",
		"first":                                "",
		"-store s3 throughput":                 "throughput",
		"-store s3 upload":                     "",
		"--sections cluster -rows send -save":  "",
		"--sections cluster -save":             "cluster",
		"--sections failover -save":            "failover",
		"-sections failover -systems postgres": "",
		"--sections groups -save":              "",
		"--sections cluster -rows nothing":     "",
		"--sections cluster -systems before":   "",
		"--sections cluster -delay 1ms":        "cluster",
		"--sections cluster -delay -1ms":       "",
		"-delay 1ms steady":                    "",
		"--sections quiet -save":               "quiet",
		"--sections quiet -save -scale 20":     "",
		"--sections quiet -scale 0":            "",
		"--sections quiet -profile ,000":       "quiet",
		"-only members quiet":                  "quiet/single quiet/cluster",
		"--sections cluster idle":              "",
	} {
		t.Run(line, func(t *testing.T) {
			b := &bench{}
			var sections []section
			args, err := b.parse(strings.Fields(line))
			if err == nil {
				sections, err = b.plan(b.sections(), args)
			}
			var got []string
			for _, s := range sections {
				got = append(got, s.Name)
			}
			if strings.Join(got, " ") != want || (err != nil) != (want == "") {
				t.Errorf("got %v, %v; want %q", got, err, want)
			}
		})
	}
}

func TestOttlaOnly(t *testing.T) {
	all := new(bench).sections()
	got, err := ottlaOnly(all, "^[15]0 consumers")
	if err != nil || len(got) != 1 || len(got[0].rows) != 3 || !slices.Equal(got[0].brokers, []results.Broker{results.Ottla}) {
		t.Fatalf("got %+v, %v", got, err)
	}
	if usesLibrdkafka(got[0]) || !usesLibrdkafka(all[0]) {
		t.Error("librdkafka's tool is built for the wrong section")
	}
	for _, pattern := range []string{"(", "no such row"} {
		if _, err := ottlaOnly(all, pattern); err == nil {
			t.Errorf("%q is accepted", pattern)
		}
	}
}

func TestMissingProfiles(t *testing.T) {
	b := &bench{out: io.Discard, profile: true}
	unmarked := row{name: "a storm", load: func(context.Context, *bed.Broker) (results.Sample, error) { return results.Sample{}, nil }}
	b.record(t.Context(), "storms", unmarked, &bed.Broker{}, 0)
	if err := missingProfiles(b.run.Samples); err != nil {
		t.Errorf("after warming up: %v", err)
	}
	b.record(t.Context(), "storms", unmarked, &bed.Broker{}, 1)
	const want = "--profile: a storm: this load cannot be profiled"
	if err := missingProfiles(b.run.Samples); err == nil || err.Error() != want {
		t.Errorf("got %v, want %q", err, want)
	}
}

// TestNames: results are told apart by the names of sections and rows.
func TestNames(t *testing.T) {
	b := &bench{}
	seen := map[string]bool{}
	for _, s := range b.sections() {
		for _, r := range s.rows {
			if name := s.Name + ": " + r.name; seen[name] || r.name == "" || r.load == nil {
				t.Errorf("%q is there twice, or has no name or load", name)
			} else {
				seen[name] = true
			}
		}
	}
}

func TestCounters(t *testing.T) {
	for name, test := range map[string]struct {
		counter counter
		lines   []string
		want    int64
	}{
		"rdkafka_performance": {column("dr"), []string{"|    elapsed |       msgs |      bytes |        rtt |         dr |", "|        205 |      71644 |    7164400 |          0 |         12 |"}, 12},
		"ProducerPerformance": {sentRecords(), []string{"4800 records sent, 19047.6 records/sec (1.82 MB/sec)", "200 records sent, 800.0 records/sec (0.08 MB/sec)"}, 5000},
		"ConsumerPerformance": {fetchedRecords, []string{"2026-12-21 07:02:39:975, 0, 3.9072, 15.5627, 4001, 15936.2550, 0, 251, 15.5627, 15936.2550"}, 4001},
	} {
		if _, ok := test.counter("WARN something"); ok {
			t.Errorf("%s: a warning is counted", name)
		}
		var got int64
		for _, line := range test.lines {
			got, _ = test.counter(line)
		}
		if got != test.want {
			t.Errorf("%s: %d, want %d", name, got, test.want)
		}
	}
}

func TestAddBefore(t *testing.T) {
	b := &bench{}
	sections := b.sections()
	addBefore(sections)
	for _, s := range sections {
		lists := [][]results.Broker{s.brokers}
		for _, r := range s.rows {
			lists = append(lists, r.brokers)
		}
		for _, brokers := range lists {
			if slices.Contains(brokers, results.Ottla) != slices.Contains(brokers, results.OttlaBeforeFsync) ||
				slices.Contains(brokers, results.OttlaNoFsync) != slices.Contains(brokers, results.OttlaBefore) {
				t.Errorf("%s: %v does not have both builds with each setting", s.Name, brokers)
			}
		}
	}
}

func TestOnlyPublishedRunsReachTheManual(t *testing.T) {
	for line, want := range map[string]bool{
		"": true, "--sections bulk --save": true, "--sections cluster --save": true,
		"--sections bulk": false, "--sections rest": false, "--sections cluster": false, "--quick": false, "--only Java": false,
	} {
		var o options
		if _, err := o.parse(strings.Fields(line)); err != nil || (o.outputPage() == manualPage) != want {
			t.Errorf("%q writes %s, %v; want the manual: %t", line, o.outputPage(), err, want)
		}
	}
}

func TestPublishedRowsExist(t *testing.T) {
	rows := map[string][]string{}
	for _, s := range new(bench).sections() {
		for _, r := range s.rows {
			rows[s.Name] = append(rows[s.Name], r.name)
		}
	}
	for _, l := range clusterLoads {
		rows[results.ClusterSection] = append(rows[results.ClusterSection], l.title)
	}
	for _, f := range brokerFailures {
		rows[failoverSection] = append(rows[failoverSection], f.title)
	}
	for section, names := range published {
		if rows[section] == nil || slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(rows[section], name) }) {
			t.Errorf("the section %s has the rows %q, want %q among them", section, rows[section], names)
		}
	}
	for _, l := range append(slices.Clone(summary), leakLine) {
		if !isPublished(l.Section, l.Row) || !slices.Contains(rows[l.Section], l.Row) {
			t.Errorf("%q names no published row", l.Label)
		}
	}
}

// TestPagesAreCurrent also fails if a table lacks the result for a line of the summary.
func TestPagesAreCurrent(t *testing.T) {
	t.Chdir("..")
	all := new(bench).sections()
	files, unused, err := render(manualPage, all, nil)
	if err != nil || len(unused) > 0 {
		t.Fatalf("got %v and the unused results %v; run go run ./bench --render", err, unused)
	}
	for path, want := range files {
		if got, err := os.ReadFile(path); !bytes.Equal(got, want) {
			t.Errorf("%s is not what the results give (%v); run go run ./bench --render", path, err)
		}
	}
	for _, l := range append(slices.Clone(summary), leakLine) {
		s := all[slices.IndexFunc(all, func(s section) bool { return s.Name == l.Section })]
		measured := bytes.Contains(files["docs/reference/benchmark-tables.md"], []byte("## "+s.Title+"\n"))
		readme := bytes.ReplaceAll(files["README.md"], []byte(" (1 round) |"), []byte(" |"))
		readme = bytes.ReplaceAll(readme, []byte(" (Kafka not warm) |"), []byte(" |"))
		want := "| " + l.Label + " |"
		if l.Limit.Label != "" {
			want = "| " + l.Label + " (" + l.Limit.Label + " allows "
		}
		page := readme
		if l.ChartOnly {
			page = files["docs/pictures/compared.svg"]
			want = ">" + l.Label
		}
		if measured && !bytes.Contains(page, []byte(want)) {
			t.Errorf("the summary has no result for %q", l.Label)
		}
	}
}

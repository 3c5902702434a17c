package report

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ottla/bench/results"
)

func sample(broker results.Broker, round int, value float64) results.Sample {
	return results.Sample{Section: "first", Row: "Produce", Broker: broker, Round: round, Values: map[string]float64{"throughput": value}}
}

func example() *results.Run {
	return &results.Run{
		Began: "2026-12-21T10:00:00Z", Commit: "abc", Rounds: 3, Versions: map[string]string{"Apache Kafka": "4.3.1"}, Machine: map[string]string{"memory": "24 GiB"},
		Sections: []results.Section{{Name: "first", Metrics: []results.Metric{{Name: "throughput", Unit: "MB/s", Better: results.Higher}}}},
		Samples: []results.Sample{
			sample(results.Kafka, 0, 1), sample(results.Kafka, 1, 200), sample(results.Kafka, 2, 210), sample(results.Kafka, 3, 190),
			sample(results.Ottla, 1, 100), sample(results.Ottla, 2, 90), sample(results.Ottla, 3, 110),
			sample(results.OttlaNoFsync, 1, 1500), sample(results.OttlaNoFsync, 2, 195),
		},
	}
}

func TestTable(t *testing.T) {
	run := example()
	table := tableOf(run, run.Sections[0])
	const want = `|  | Kafka | Ottla, no fsync | Ottla | neither fsyncs | as shipped |
| --- | --- | --- | --- | --- | --- |
| Produce (MB/s) | 200 <sub>190 - 210</sub> | 848 <sub>195 - 1,500</sub> | 100 <sub>90.0 - 110</sub> | ≈ 4.24 | **0.500** |
`
	if got := table.Main(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := table.Losses(); len(got) != 1 || got[0] != "Produce (MB/s), as shipped: 0.500" {
		t.Errorf("losses: %q", got)
	}
	if got := table.Details(); got != "" {
		t.Errorf("details: %q", got)
	}
}

func TestClientLimitAndWarmUp(t *testing.T) {
	for _, c := range []struct {
		client, kafka float64
		marked        bool
	}{{1.4, 0.5, true}, {1.2, 0.8, false}, {0.5, 0.1, false}} {
		run := example()
		for i, s := range run.Samples {
			run.Samples[i].Seconds, s.Values[results.ClientCores] = 35, c.client
			if s.Broker == results.Kafka {
				s.Values[results.BrokerCores] = c.kafka
			}
		}
		run.Samples = append(run.Samples, run.Samples[0])
		table := tableOf(run, run.Sections[0])
		if marked := strings.Contains(table.Main(), "†"); marked != c.marked || table.WarmUp() != "70" {
			t.Errorf("%+v: marked is %v, and the warm-up took %q", c, marked, table.WarmUp())
		}
	}
}

func TestLowerIsBetter(t *testing.T) {
	l := &line{better: results.Lower, cells: map[results.Broker]*cell{results.Kafka: {values: []float64{4}}, results.Ottla: {values: []float64{1}}}}
	if times, clear, ok := l.compare(results.Kafka, results.Ottla); times != 4 || !clear || !ok {
		t.Errorf("%v times better, clear %v, %v", times, clear, ok)
	}
	if _, _, ok := l.compare(results.KafkaFsync, results.Ottla); ok {
		t.Error("compared with nothing")
	}
}

func TestNumber(t *testing.T) {
	for v, want := range map[float64]string{0: "0", 0.01234: "0.0123", 0.5: "0.500", 12.345: "12.3", 99.96: "100", 1234: "1,230", 1234567: "1,230,000"} {
		if got := number(v); got != want {
			t.Errorf("%v: %s, want %s", v, got, want)
		}
	}
}

// TestPageOfSeveralRuns: the first table is that of the newest run alone; an older run adds the tables that the newest lacks.
func TestPageOfSeveralRuns(t *testing.T) {
	dir := t.TempDir()
	newer, older := example(), example()
	older.Began, older.Commit = "2026-11-01T10:00:00Z", "old"
	curve := func(broker results.Broker, points ...[2]float64) results.Sample {
		return results.Sample{Section: "deadly", Row: "Storm", Broker: broker, Round: 1, Curve: points, Texts: map[string]string{"end": "it <ends>"}}
	}
	older.Sections = append(older.Sections, results.Section{Name: "deadly", Title: "The storm"})
	older.Samples = append(older.Samples, curve(results.Kafka, [2]float64{0, 200}, [2]float64{1e6, 400}), curve(results.Ottla, [2]float64{0, 50}, [2]float64{9e6, 130}))
	var files []string
	for i, run := range []*results.Run{older, newer} {
		files = append(files, filepath.Join(dir, string(rune('a'+i))+".json"))
		if err := run.Save(files[i]); err != nil {
			t.Fatal(err)
		}
	}
	page := filepath.Join(dir, "page.md")
	if err := Write(page, files, []string{"first", "deadly"}); err != nil {
		t.Fatal(err)
	}
	text, _ := os.ReadFile(page)
	last := -1
	for _, want := range []string{"| Produce (MB/s) |", "commit abc", "## The storm", "2026-11-01, commit old"} {
		at := strings.Index(string(text), want)
		if at <= last {
			t.Errorf("%q is missing, or too early", want)
		}
		last = at
	}
	if n := strings.Count(string(text), "commit old"); n != 1 {
		t.Errorf("%d tables of the older run are shown, want 1", n)
	}
	svg, err := os.ReadFile(filepath.Join(dir, "pictures", "storm.svg"))
	if err != nil || !strings.Contains(string(svg), "Kafka: it &lt;ends&gt;") {
		t.Errorf("the picture: %v\n%s", err, svg)
	}
}

// TestOldResults: what runs of before have left can still be read.
func TestOldResults(t *testing.T) {
	page := filepath.Join(t.TempDir(), "page.md")
	if err := Write(page, []string{filepath.Join("testdata", "old-results.json")}, []string{"first"}); err != nil {
		t.Fatal(err)
	}
	text, _ := os.ReadFile(page)
	for _, want := range []string{"## Single-use producers\n", "| to the only partition: single-use producers (1/s) | 8,470 <sub>5,160 - 11,800</sub> |"} {
		if !strings.Contains(string(text), want) {
			t.Errorf("%q is missing", want)
		}
	}
}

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
	table := tableOf(run.Sections[0], run)
	const want = `|  | Kafka | Ottla, no fsync | Ottla | neither fsyncs | as shipped |
|---|---|---|---|---|---|
| Produce (MB/s) | 200 <sub>190–210</sub> | 848 <sub>195–1,500</sub> | 100 <sub>90.0–110</sub> | ≈ 4.24 | **0.500** |
`
	if got := table.Main(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := table.Details(); got != "" {
		t.Errorf("details: %q", got)
	}
}

func TestClientLimit(t *testing.T) {
	for _, c := range []struct {
		client, kafka float64
		marked        bool
	}{{1.4, 0.5, true}, {1.2, 0.8, false}, {0.5, 0.1, false}} {
		run := example()
		for _, s := range run.Samples {
			s.Values[results.ClientCores] = c.client
			if s.Broker == results.Kafka {
				s.Values[results.BrokerCores] = c.kafka
			}
		}
		table := tableOf(run.Sections[0], run)
		if marked := strings.Contains(table.Main(), "†"); marked != c.marked {
			t.Errorf("%+v: marked is %v", c, marked)
		}
	}
}

func TestLowerIsBetter(t *testing.T) {
	l := &line{metric: results.Metric{Better: results.Lower}, cells: map[results.Broker]*cell{results.Kafka: {values: []float64{4}}, results.Ottla: {values: []float64{1}}}}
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

// generate returns the generated files of some runs, by their paths relative to the page.
func generate(t *testing.T, layout Layout, runs ...*results.Run) (*Report, map[string][]byte) {
	t.Helper()
	var files []string
	for _, run := range runs {
		files = append(files, filepath.Join(t.TempDir(), run.FileName()))
		if err := run.Save(files[len(files)-1]); err != nil {
			t.Fatal(err)
		}
	}
	r, err := Read(files, layout)
	if err != nil {
		t.Fatal(err)
	}
	contents, err := r.Files("page.md")
	if err != nil {
		t.Fatal(err)
	}
	return r, contents
}

var tablesPage = filepath.Join("reference", "benchmark-tables.md")

func TestEachTableComesFromItsNewestRun(t *testing.T) {
	newer, older := example(), example()
	older.Began, older.Commit = "2026-11-01T10:00:00Z", "old"
	curve := func(broker results.Broker, points ...[2]float64) results.Sample {
		return results.Sample{Section: "deadly", Row: "Storm", Broker: broker, Round: 1, Curve: points, Texts: map[string]string{"end": "it <ends>"}}
	}
	other := sample(results.Kafka, 1, 777)
	other.Row = "Consume"
	older.Sections = append(older.Sections, results.Section{Name: "deadly", Title: "The storm"})
	older.Samples = []results.Sample{
		sample(results.KafkaFsync, 1, 666), other,
		curve(results.Kafka, [2]float64{0, 200}, [2]float64{1e6, 400}), curve(results.Ottla, [2]float64{0, 50}, [2]float64{9e6, 130}),
	}
	oldest, hidden := example(), sample(results.OttlaBefore, 1, 555)
	oldest.Began, newer.Samples = "2026-10-01T10:00:00Z", append(newer.Samples, hidden)
	r, files := generate(t, Layout{Shows: func(s results.Sample) bool { return s.Broker != hidden.Broker }}, newer, oldest, older)
	if len(r.Unused) != 1 || filepath.Base(r.Unused[0]) != oldest.FileName() {
		t.Errorf("the unused files are %v, want only %s", r.Unused, oldest.FileName())
	}
	text, last := string(files[tablesPage]), -1
	for _, want := range []string{"| Produce (MB/s) | 200 ", "## The storm", "| abc | 4.3.1 |", "| old | 4.3.1 |  |\n"} {
		at := strings.Index(text, want)
		if at <= last {
			t.Errorf("%q is missing, or too early", want)
		}
		last = at
	}
	for _, figure := range []string{"555", "666", "777"} {
		if strings.Contains(text, figure) {
			t.Errorf("the page shows %s, which is hidden or replaced", figure)
		}
	}
	if svg := files[filepath.Join("pictures", "storm.svg")]; !strings.Contains(string(svg), "Kafka: it &lt;ends&gt;") {
		t.Errorf("the picture:\n%s", svg)
	}
}

func TestOneRoundHasNoWinner(t *testing.T) {
	run := example()
	run.Samples = []results.Sample{sample(results.Kafka, 1, 200), sample(results.Ottla, 1, 100)}
	line := Line{Label: "Produce", Section: "first", Row: "Produce", Metric: "throughput", Ottla: results.Ottla}
	r, _ := generate(t, Layout{Summary: []Line{line}}, run)
	if got := r.Summary.Table(); !strings.Contains(got, "| Produce (1 round) | 100 MB/s | 200 MB/s |") {
		t.Errorf("the summary:\n%s", got)
	}
	if got := tableOf(run.Sections[0], run).Main(); !strings.Contains(got, "| 200 | 100 | 0.500 |") {
		t.Errorf("the table:\n%s", got)
	}
}

func TestColdKafkaIsMarked(t *testing.T) {
	for share, want := range map[float64]bool{0.04: false, 0.7: true} {
		run := example()
		run.Samples = []results.Sample{sample(results.Kafka, 1, 100), sample(results.Ottla, 1, 200)}
		run.Samples[0].Values[results.CompilerShare] = share
		line := Line{Label: "Produce", Section: "first", Row: "Produce", Metric: "throughput", Ottla: results.Ottla}
		r, _ := generate(t, Layout{Summary: []Line{line}}, run)
		for _, text := range []string{r.Summary.Table(), tableOf(run.Sections[0], run).Main()} {
			if strings.Contains(text, "(Kafka not warm)") != want {
				t.Errorf("with compilers that take %v of a core:\n%s", share, text)
			}
		}
	}
}

func TestSummary(t *testing.T) {
	line := func(label string, ottla results.Broker) Line {
		return Line{Label: label, Section: "first", Row: "Produce", Metric: "throughput", Ottla: ottla}
	}
	run := example()
	r, files := generate(t, Layout{Summary: []Line{
		line("Lost", results.Ottla), line("A <tie>", results.OttlaNoFsync), line("Not measured", results.OttlaBucket),
	}}, run)
	const want = "|  | Ottla | Kafka 4.3.1 |\n| --- | ---: | ---: |\n| Lost | 100 MB/s | **200 MB/s** |\n| A <tie> | 848 MB/s | 200 MB/s |\n"
	if got := r.Summary.Table(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	chart := string(files[filepath.Join("pictures", "compared.svg")])
	for _, want := range []string{`class="bar kafka" d="M650 102h-25.6"`, ">2.00×<", `class="bar ottla pale"`, "A &lt;tie&gt;"} {
		if !strings.Contains(chart, want) {
			t.Errorf("the chart lacks %s:\n%s", want, chart)
		}
	}

	readme := filepath.Join(t.TempDir(), "README.md")
	for text, want := range map[string]string{
		"a\n" + tableStart + "stale\n" + tableEnd + "b\n": "a\n" + tableStart + "\n" + r.Summary.Table() + "\n" + tableEnd + "b\n",
		"a\n" + tableStart + "b\n":                        "",
	} {
		if err := os.WriteFile(readme, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		if got, err := r.WithSummary(readme); string(got) != want || (err != nil) != (want == "") {
			t.Errorf("%q becomes %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestChartOnlyLine(t *testing.T) {
	line := Line{Label: "Produce", Section: "first", Row: "Produce", Metric: "throughput", Ottla: results.Ottla, ChartOnly: true}
	r, files := generate(t, Layout{Summary: []Line{line}}, example())
	chart := string(files[filepath.Join("pictures", "compared.svg")])
	if table := r.Summary.Table(); strings.Contains(table, "Produce") || !strings.Contains(chart, ">Produce<") {
		t.Errorf("want the line only in the chart:\n%s\n%s", table, chart)
	}
}

func TestLeakRow(t *testing.T) {
	const died = results.Silent + " after 21 s"
	for name, c := range map[string]struct{ kafkaEnd, ottlaNote, want string }{
		"Kafka dies":     {died, "", "| Leak (1 round) | holds 9,000,000 entries in 130 MiB | dies at 700,000 entries |\n"},
		"Kafka survives": {"answers", "", "| Leak (1 round) | holds 9,000,000 entries in 130 MiB | holds 700,000 entries in 400 MiB |\n"},
		"a failed run":   {died, "no topic", ""},
	} {
		run := example()
		kafka := sample(results.Kafka, 1, 0)
		kafka.Values = map[string]float64{"entries": 7e5, results.ResidentMemory: 400}
		kafka.Texts = map[string]string{"end": c.kafkaEnd}
		ottla := sample(results.Ottla, 1, 0)
		ottla.Values = map[string]float64{"entries": 9e6, results.ResidentMemory: 130}
		ottla.Note = c.ottlaNote
		run.Samples = []results.Sample{kafka, ottla}
		r, _ := generate(t, Layout{Leak: Line{Label: "Leak", Section: "first", Row: "Produce", Ottla: results.Ottla}}, run)
		if _, got, _ := strings.Cut(r.Summary.Table(), "---: |\n"); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestFixedHeapIsNotCompared(t *testing.T) {
	run := example()
	run.Sections[0].Metrics = []results.Metric{{Name: results.ResidentMemory, Unit: "MiB", Better: results.Lower}}
	run.Samples = []results.Sample{sample(results.Kafka, 1, 0), sample(results.Ottla, 1, 0)}
	run.Samples[0].Values[results.ResidentMemory] = 1220
	run.Samples[1].Values[results.ResidentMemory] = 104
	const want = "| Produce (MiB) | 1,220 (fixed heap) | 104 |\n"
	if got := tableOf(run.Sections[0], run).Main(); !strings.HasSuffix(got, want) {
		t.Errorf("got\n%s\nwant the row\n%s", got, want)
	}
}

// TestOldResults checks that the files of early runs can still be read.
func TestOldResults(t *testing.T) {
	run, err := results.Read(filepath.Join("testdata", "old-results.json"))
	if err != nil {
		t.Fatal(err)
	}
	_, files := generate(t, Layout{}, run)
	for _, want := range []string{"## Single-use producers\n", "| to the only partition: single-use producers (1/s) | 8,470 <sub>5,160–11,800</sub> |"} {
		if !strings.Contains(string(files[tablesPage]), want) {
			t.Errorf("%q is missing", want)
		}
	}
}

package autopsy

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/internal/investigate/diagnose"
)

// 39,083 single-use producers in ten minutes are reported as a leak, whichever kind of file shows them.
func TestOneLeakInAllForms(t *testing.T) {
	const n, seconds = 39_083, 600
	begin := testNow.Add(-seconds * time.Second)
	once := &Producers{Entries: n, PIDMin: 4000, PIDMax: 4000 + n - 1, EpochZero: n, OneBatch: n, SequenceZero: n, TimeMin: begin.UnixMilli(), TimeMax: testNow.UnixMilli()}
	partition := func(p Partition) *Evidence {
		p.Dir, p.Topic = "mail-0", "mail"
		return &Evidence{OneBatchIDs: n, Partitions: []Partition{p}}
	}
	blocks := []Block{}
	for id := int64(1000); id <= n; id += 1000 {
		blocks = append(blocks, Block{At: begin.Add(time.Duration(float64(id) / n * seconds * float64(time.Second))), Next: id})
	}
	for name, e := range map[string]*Evidence{
		"snapshot": partition(Partition{Snapshots: []Snapshot{{Entries: n, Opened: true, Content: once}}}),
		"segments": partition(Partition{Segments: &Segments{Files: 1, Batches: n, Idempotent: n, Producers: n, Newborn: n, Sampled: 1, PIDMin: 4000, PIDMax: 4000 + n - 1, BatchesMedian: 1,
			TimeMin: once.TimeMin, TimeMax: once.TimeMax}}),
		"heap dump":      {Dumps: []Dump{{Path: "x.hprof", At: testNow, EntryBytes: 264, FirstBatches: n, IDs: n, All: *once, Of: 1, Partitions: []DumpPartition{{Topic: "mail", Entries: n, Sample: once}}}}},
		"two histograms": {Histograms: []Histogram{histogramAt(begin, 100, 100, 1<<29), histogramAt(testNow, n, n, 1<<29)}},
		"server.log":     {Logs: []TextLog{{Path: "server.log", First: begin, Last: testNow, Partitions: []*LoggedPartition{{Name: "mail-0", Points: []Point{{begin, 100}, {testNow, n}}}}}}},
		"metadata log":   {Metadata: &Metadata{Blocks: blocks}},
		"controller.log and a histogram": {Logs: []TextLog{{Path: "controller.log", First: begin, Last: testNow, Blocks: blocks}},
			Histograms: []Histogram{histogramAt(testNow, n, n, 1<<29)}},
	} {
		e.At = testNow
		e.Given.HeapBytes = 64 << 30
		r := checkReport(t, e)
		if r.Level != diagnose.Armed && r.Level != diagnose.Storm || r.Horsemen[0].Status != diagnose.Found && r.Horsemen[0].Status != diagnose.Half {
			t.Errorf("%s: %s: %s; H1 %s", name, r.Level, r.Sentence, r.Horsemen[0].Status)
		}
	}
}

// The same growth gets the same verdict, whether it is seen in two histograms or in server.log.
func TestGrowthInALog(t *testing.T) {
	begin := testNow.Add(-12 * time.Hour)
	log := &Evidence{At: testNow, Given: Given{HeapBytes: 1 << 30, Version: "3.3"}, Logs: []TextLog{{Path: "server.log", First: begin, Last: testNow,
		Partitions: []*LoggedPartition{{Name: "orders-0", Points: []Point{{begin, 2_000}, {begin.Add(time.Hour), 15_000}, {testNow, 158_000}}}}}}}
	looks := &Evidence{At: testNow, Given: log.Given, Histograms: []Histogram{histogramAt(begin, 2_000, 9_000, 1<<28), histogramAt(testNow, 158_000, 700_000, 1<<28)}}
	for name, e := range map[string]*Evidence{"log": log, "histograms": looks} {
		r := checkReport(t, e)
		if r.Level != diagnose.Armed || !strings.Contains(r.Sentence, "from 2,000 to 158,000 in 12 hours") || !r.Heap.Known || r.Heap.PerSecond < 3.6 || r.Heap.PerSecond > 3.62 {
			t.Errorf("%s: %s: %s; %v/s", name, r.Level, r.Sentence, r.Heap.PerSecond)
		}
	}
	if r := checkReport(t, log); !strings.Contains(strings.Join(r.Details, " "), "orders-0 holds 100 %") {
		t.Errorf("the partition is not named: %q", r.Details)
	}
}

// A broker that ran out of memory never gets exit code 0, even if its files show few producers.
func TestADeadBrokerIsNotHealthy(t *testing.T) {
	minute := testNow.Add(-time.Minute)
	died := TextLog{Path: "server.log", First: minute, Last: testNow, OutOfMem: 3, OutFirst: testNow, OutKind: "Java heap space"}
	growing := died
	growing.Partitions = []*LoggedPartition{{Name: "mail-0", Points: []Point{{minute, 100}, {testNow, 2_080}}}}
	few := &Producers{Entries: 20, PIDMax: 19, EpochZero: 20, TimeMin: minute.UnixMilli(), TimeMax: testNow.UnixMilli()}
	channels := histogramAt(testNow, 10, 50, 3<<30)
	channels.Classes["org.apache.kafka.common.network.KafkaChannel"] = Count{60_000, 64 * 60_000}
	for name, c := range map[string]struct {
		e    Evidence
		says string
	}{
		"alone":                     {Evidence{Logs: []TextLog{died}}, "the files do not show why"},
		"33 new producers a second": {Evidence{Logs: []TextLog{growing}}, "33 new entries a second"},
		"few entries":               {Evidence{Logs: []TextLog{died}, DataDirs: []DataDir{{}}, Partitions: []Partition{{Dir: "a-0", Topic: "a", Segments: &Segments{}, Snapshots: []Snapshot{{Entries: 20, Opened: true, Content: few}}}}}, "producers do not explain it"},
		"connections":               {Evidence{Logs: []TextLog{died}, Histograms: []Histogram{channels}}, "60,000 connections take"},
	} {
		c.e.At = testNow
		r := checkReport(t, &c.e)
		if r.Level != diagnose.Armed && r.Level != diagnose.Inconclusive || r.Exit == 0 || !strings.Contains(r.text(), c.says) || !strings.Contains(strings.Join(r.Details, " "), "logged an OutOfMemoryError in server.log at 2026-12-01 12:00 UTC (Java heap space)") {
			t.Errorf("%s: %s: %s %q, want %q", name, r.Level, r.Sentence, r.Details, c.says)
		}
	}
}

// The classes in this histogram fit Kafka 1.1 to 3.4, and those versions differ in the setting that expires entries.
func TestRemediesOfAllVersions(t *testing.T) {
	h := Histogram{At: testNow, Total: Count{1, 3 << 30}, Classes: map[string]Count{classEntryLog: {20_000_000, 960_000_000}, classBatchLog: {20_000_000, 800_000_000}}}
	commands := func(version string) string {
		r := checkReport(t, &Evidence{At: testNow, Given: Given{HeapBytes: 12 << 30, Version: version}, Histograms: []Histogram{h}})
		var all strings.Builder
		for _, m := range r.Remedies {
			fmt.Fprintln(&all, m.Title, m.Command)
		}
		return all.String()
	}
	const older, newer = "transactional.id.expiration.ms=", "producer.id.expiration.ms="
	for _, c := range []struct {
		version      string
		older, newer bool
	}{{"", true, true}, {"2.8", true, false}, {"3.4", false, true}} {
		if got := commands(c.version); strings.Contains(got, older) != c.older || strings.Contains(got, newer) != c.newer || (c.version == "") != strings.Contains(got, "This is for Kafka before 3.4.") {
			t.Errorf("Kafka %q:\n%s", c.version, got)
		}
	}
}

// If producer entries grew until the broker ran out of memory, the verdict is Storm and the first remedy is to free
// memory.
func TestGrownUntilItDied(t *testing.T) {
	points := []Point{{At: testNow.Add(-10 * time.Hour), Entries: 100_000}, {At: testNow.Add(-time.Hour), Entries: 2_900_000}}
	log := TextLog{Path: "server.log", Lines: 3, First: points[0].At, Last: testNow, Partitions: []*LoggedPartition{{Name: "orders-0", Points: points}}}
	e := &Evidence{At: testNow, Given: Given{HeapBytes: 1 << 30, Version: "3.6"}, Logs: []TextLog{log}}
	if r := checkReport(t, e); r.Level != diagnose.Armed {
		t.Errorf("before it died: %s: %s", r.Level, r.Sentence)
	}
	e.Logs[0].OutOfMem, e.Logs[0].OutFirst = 1, testNow
	if r := checkReport(t, e); r.Level != diagnose.Storm || r.Remedies[0].Kind != "free memory" {
		t.Errorf("%s: %s; first %s", r.Level, r.Sentence, r.Remedies[0].Title)
	}
}

// The report recommends freeing memory even if the histogram lists only the class of producer entries. Such a histogram
// does not show how often each producer was used, but it does show that the entries fill the heap.
func TestAFullHeapIsFreed(t *testing.T) {
	h := Histogram{At: testNow, Cut: true, Classes: map[string]Count{classEntryLog: {3_000_000, 144_000_000}}}
	r := checkReport(t, &Evidence{At: testNow, Given: Given{HeapBytes: 1 << 30}, Histograms: []Histogram{h}})
	if !slices.ContainsFunc(r.Remedies, func(m diagnose.Remedy) bool { return m.ID == "R1-expiration" }) {
		t.Errorf("%s: %s: nothing frees memory", r.Level, r.Sentence)
	}
}

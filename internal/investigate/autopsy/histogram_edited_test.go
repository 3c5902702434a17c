package autopsy

import (
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/logline"
)

// A histogram gives the same counts however its lines are sorted and its numbers formatted. An incomplete one is marked
// as such, and does not prove that there are no producers.
func TestEditedHistograms(t *testing.T) {
	lines := []string{
		"   1:       6000000      168000000  [Ljava.lang.Object;",
		"   2:       3000000      120000000  " + classEntryJava,
		"   3:       3000000      110000000  " + classBatchJava,
		"   4:          1200          48000  java.lang.Long",
	}
	total := "Total      12001200      398048000"
	reversed := slices.Clone(lines)
	slices.Reverse(reversed)
	with := func(rows []string, old ...string) string {
		return strings.NewReplacer(old...).Replace(strings.Join(append(slices.Clone(rows), total), "\n"))
	}
	for _, c := range []struct {
		name, text string
		entries    int64
		cut        bool
	}{
		{"as printed", with(lines), 3_000_000, false},
		{"sorted the other way", with(reversed), 3_000_000, false},
		{"groups of digits", with(lines, "6000000", "6 000 000", "168000000", "168 000 000", "3000000", "3 000 000", "120000000", "120 000 000",
			"110000000", "110\u00a0000\u00a0000", "48000", "48 000", "1200 ", "1 200 ", "12001200", "12 001 200", "398048000", "398 048 000"), 3_000_000, false},
		{"a spreadsheet's numbers", with(lines, "6000000", "6E+06", "3000000", "3,0E+06"), 3_000_000, false},
		{"wrapped at 80 columns", with(lines, "ProducerStateEntry", "Produ\ncerStateEntry"), 0, true},
		{"only the first line and the Total", with(lines[:1]), 0, true},
		{"no Total", strings.Join(lines[:2], "\n"), 3_000_000, true},
	} {
		p := histogramParser{fallback: time.Unix(1, 0)}
		for line := range strings.SplitSeq(c.text, "\n") {
			p.line(logline.Line{Text: []byte(line)})
		}
		got := p.done()
		if len(got) != 1 || got[0].Entries().Objects != c.entries || got[0].Cut != c.cut {
			t.Errorf("%s: %d histograms, %+v, want %d entries, cut %v", c.name, len(got), got, c.entries, c.cut)
		}
	}
}

// A histogram that is truncated before the producer classes does not override the counts from other files.
func TestTruncatedHistogramHidesNothing(t *testing.T) {
	cut := histogramAt(testNow.Add(time.Hour), 0, 0, 1<<30)
	cut.Cut = true
	full := histogramAt(testNow, 5_000_000, 5_000_000, 3<<30)
	full.Source = "full.txt"
	snapshots := []Partition{{Dir: "d", Topic: "orders", Snapshots: []Snapshot{{Entries: 5_000_000}}}}
	for name, e := range map[string]*Evidence{
		"another histogram": {Histograms: []Histogram{full, cut}},
		"snapshots":         {Histograms: []Histogram{cut}, Partitions: snapshots},
	} {
		e.At = testNow
		if r := checkReport(t, e); r.Heap.Entries != 5_000_000 {
			t.Errorf("%s: %d entries: %s", name, r.Heap.Entries, r.Sentence)
		}
	}
	if r := checkReport(t, &Evidence{At: testNow, Histograms: []Histogram{cut}}); r.Level != diagnose.Inconclusive || !strings.Contains(r.Holding, "no count of producer entries") {
		t.Errorf("nothing else: %s: %s", r.Level, r.Sentence)
	}
}

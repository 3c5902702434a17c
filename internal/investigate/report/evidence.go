package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/evidence"
)

// evidenceTables returns the tables that support a verdict. Those without rows are dropped later.
func evidenceTables(v *diagnose.Verdict, files Files) []Table {
	facts := Table{Title: "Facts"}
	if files.Facts != nil {
		for _, fact := range files.Facts {
			facts.Rows = append(facts.Rows, []string{phrase.Capital(fact[0]), fact[1]})
		}
		return []Table{facts, findingTable(v), sampleTable(v), whoTable(v), leftoverTable(v)}
	}
	facts.Rows = slices.DeleteFunc([][]string{
		{"Cluster", fmt.Sprintf("%s, with %s.", clusterName(v), plural(v.Partitions, "partition"))},
		{"New producers", birthsText(&v.Births)}, {"Start", startText(v)}, {"Expiry", lifeText(&v.Life)},
		{"Rest of the heap", restText(v)},
	}, func(row []string) bool { return row[1] == "" })
	other := Table{Title: "Other possible causes"}
	states := map[diagnose.Status]string{
		diagnose.Absent: "Ruled out", diagnose.Half: "Possible", diagnose.Found: "Found",
	}
	for _, o := range v.Others {
		other.Rows = append(other.Rows, []string{cmp.Or(states[o.Status], "Not checked"), o.Name, o.Why})
	}
	return []Table{
		facts, findingTable(v), sampleTable(v), whoTable(v), leftoverTable(v), heapTable(v), sizeTable(v), other,
	}
}

func clusterName(v *diagnose.Verdict) string {
	return cmp.Or(v.Cluster.ID, strings.Join(v.Bootstrap, ","))
}

func birthsText(b *diagnose.Births) string {
	if !b.Known {
		return strings.TrimSpace("Unknown. " + b.How)
	}
	s := fmt.Sprintf("%s in the whole cluster during the scan (%s).", phrase.RateWithin(b.PerSecond, b.Error), b.Source)
	if b.Ever >= 0 {
		s += fmt.Sprintf(" About %s have been created in total.", count(b.Ever))
	}
	return s
}

// startText describes when the cluster's rate of new producers rose. It returns "" if that is unknown, since the table
// of leaks already shows the start of each leak.
func startText(v *diagnose.Verdict) string {
	o := &v.Onset
	if !o.Known || hasCurves(v) {
		return ""
	}
	s := fmt.Sprintf("New producers rose from %s to %s between %s and %s.",
		phrase.RateInWords(o.Before, ""), phrase.RateInWords(o.After, ""),
		phrase.ClockSeconds(o.Earliest), phrase.ClockSeconds(o.Latest))
	if len(o.NewTopics) > 0 {
		s += " Topics created since then: " + phrase.List(o.NewTopics) + "."
	}
	return s
}

func lifeText(l *diagnose.StateLife) string {
	switch {
	case l.Bounded != "":
		return l.Bounded
	case l.Key == "":
		return ""
	}
	s := fmt.Sprintf("The brokers keep an idle producer for %s (%s).",
		phrase.SpansInWords(l.Seconds, max(l.Seconds, l.Longest)), l.Key)
	if l.Dynamic {
		s += " You can change that without a restart."
	}
	if l.TrimmingHelps {
		s += " Deleting its records also removes it."
	}
	switch {
	case strings.HasPrefix(l.Source, evidence.SourceConfigs):
		return s
	case strings.HasPrefix(l.Source, "given"):
		return s + " That value was given, as the setting was not read."
	case strings.HasPrefix(l.Source, evidence.SourceSets):
		return s + " That follows from the age of the listed entries, as the setting was not read."
	}
	return s + " That is the default, as the setting was not read."
}

func restText(v *diagnose.Verdict) string {
	h := v.Worst
	switch {
	case h == nil || h.RestMost <= 0 || v.Life.Bounded != "":
		return ""
	case h.RestLeast == h.RestMost:
		return fmt.Sprintf("%s (%s).", phrase.Bytes(h.RestMost), h.RestSource)
	}
	return fmt.Sprintf("%s to %s (%s).", phrase.Bytes(h.RestLeast), phrase.Bytes(h.RestMost), h.RestSource)
}

// findingNames maps the id of each finding to a short description.
var findingNames = map[string]string{
	"H1": "producers are recreated", "H2": "idempotence is on", "H3": "entries live long", "H4": "no stable id",
	"H4b": "new transactional ids", "H5": "dates in the future",
}

func findingTable(v *diagnose.Verdict) Table {
	t := Table{Title: "Findings"}
	for i := range v.Horsemen {
		h := &v.Horsemen[i]
		text := h.Sentence
		if h.Why != "" {
			text = strings.TrimSpace(text + " (" + h.Why + ")")
		}
		status := strings.TrimSpace(string(h.Status) + " " + string(h.Confidence))
		t.Rows = append(t.Rows, []string{h.ID + " " + cmp.Or(findingNames[h.ID], h.Name), status, text})
	}
	return t
}

// sampleTable lists all suspect topics, including those that are too small to be called a leak.
func sampleTable(v *diagnose.Verdict) Table {
	t := Table{
		Title: "Sampled records",
		Head:  []string{"Topic", "New producers", "Producers seen", "Batches each", "Entries", "Leak"},
	}
	for i := range v.Suspects {
		s := &v.Suspects[i]
		entries := count(s.Live)
		leak := strings.ToLower(string(s.Confidence))
		if s.Live < 0 && s.LiveBound >= 0 {
			entries = "at most " + count(s.LiveBound)
		}
		if s.Minor {
			leak = "too small"
		}
		seen := fmt.Sprintf("%s (%s new)", count(s.Producers), count(s.Newborn))
		t.Rows = append(t.Rows, []string{
			s.Name, rateCell(s, v.At), seen, phrase.Significant(s.BatchesMedian), entries, leak,
		})
	}
	return t
}

func whoTable(v *diagnose.Verdict) Table {
	t := Table{Title: "Suspected applications"}
	for i := range v.Suspects {
		for _, w := range v.Suspects[i].Who {
			t.Rows = append(t.Rows, []string{
				v.Suspects[i].Name, string(w.Confidence),
				fmt.Sprintf("%s: %s (%s)", w.Label(), w.Why, w.Source),
			})
		}
	}
	return t
}

func leftoverTable(v *diagnose.Verdict) Table {
	t := Table{Title: "Coordinator state"}
	for _, l := range v.Leftovers {
		text := "The number is unknown."
		if l.Basis != evidence.Unchecked {
			text = fmt.Sprintf("%s (%s).", phrase.Count(l.Count), l.Basis)
		}
		if l.RateBasis != evidence.Unchecked {
			text += fmt.Sprintf(" %s are new (%s).", phrase.RateInWords(l.PerSecond, ""), l.RateBasis)
		}
		text += fmt.Sprintf(" Each takes %s for %s (%s).",
			phrase.Bytes(l.BytesEach), phrase.SpanInWords(l.LifeSeconds), l.Key)
		if l.How != "" {
			text += " Method: " + l.How + "."
		}
		t.Rows = append(t.Rows, []string{phrase.Capital(string(l.Kind)), text})
	}
	return t
}

// heapTable returns a table of heap usage with a row for each broker, the fullest first. The leaked bytes include
// producer entries, transactional ids and consumer groups.
func heapTable(v *diagnose.Verdict) Table {
	t := Table{
		Title: "Heap",
		Head:  []string{"Broker", "Entries", "Leaked", "Per hour", "Levels off at", "Heap", "Full in"},
	}
	if v.Life.Bounded != "" {
		return t
	}
	if hasCurves(v) { // Such a leak may pause, or rise without levelling off.
		t.Head[3] = "New per hour"
		t.Head[4] = "Reaches"
	}
	for i := range v.Heap {
		h := &v.Heap[i]
		rate, bytes, plateau := leaked(h)
		entries := count(h.Entries)
		now := phrase.Bytes(bytes)
		size := unknown
		full := unknown
		if h.EntryBytesBound {
			now = "at most " + now
		}
		if h.HeapMax > 0 {
			size = phrase.Bytes(h.HeapMax)
			full = forecast.RangeOf(h.UntilFull, h.UntilFullMost).Words()
		}
		if v.Partial && h.UntilFull < 0 {
			full = unknown
		}
		t.Rows = append(t.Rows, []string{
			fmt.Sprint(h.Broker), entries, now, "+" + phrase.Bytes(rate*time.Hour.Seconds()),
			phrase.Bytes(plateau), size, full,
		})
	}
	return t
}

// leaked sums a broker's producer entries, transactional ids and groups. It returns their growth in bytes per second,
// their current size, and the size at which they level off.
func leaked(h *diagnose.Heap) (rate, bytes, plateau float64) {
	rate = h.PerSecond * h.EntryBytes
	bytes = h.Bytes
	plateau = h.Plateau
	for _, p := range h.Parts {
		if p.Kind != evidence.ProducerEntries {
			rate += p.BytesPerSecond
			bytes += p.Bytes
			plateau += p.Plateau
		}
	}
	return rate, bytes, plateau
}

func sizeTable(v *diagnose.Verdict) Table {
	t := Table{Title: "For other heap sizes", Head: []string{"Heap", "Full in"}}
	fills := func(z forecast.HeapSize) bool { return z.UntilFull >= 0 }
	if v.Worst == nil || v.Life.Bounded != "" || !slices.ContainsFunc(v.Worst.Sizes, fills) {
		return t
	}
	for _, z := range v.Worst.Sizes {
		left := forecast.RangeOf(z.UntilFull, z.UntilFullMost)
		t.Rows = append(t.Rows, []string{phrase.Bytes(z.HeapMax), left.Words()})
	}
	return t
}

func blindTable(v *diagnose.Verdict) Table {
	t := Table{Title: "Missing evidence"}
	for _, b := range v.Blind {
		text := strings.TrimSuffix(b.Why, ".") + "."
		if b.Permission != "" {
			text += " Requires " + b.Permission + "."
		}
		if b.Matters != "" {
			text += " As a result, " + strings.TrimSuffix(b.Matters, ".") + "."
		}
		t.Rows = append(t.Rows, []string{b.Source, string(b.State), text})
	}
	return t
}

func ledgerTable(v *diagnose.Verdict) Table {
	t := Table{Title: "Ledger", Head: []string{"Figure", "Value", "From"}}
	for _, n := range v.Ledger {
		t.Rows = append(t.Rows, []string{
			figureLabels.Replace(n.Name), numberText(n), strings.TrimSuffix(n.Source+": "+n.How, ": "),
		})
	}
	return t
}

// numberText formats n according to its unit, with its margin of error if it has one.
func numberText(n diagnose.Number) string {
	print := func(v float64) string {
		switch n.Unit {
		case "bytes":
			return phrase.Bytes(v)
		case "s":
			return phrase.Span(v)
		case "share":
			return phrase.Percent(v)
		case "":
			return phrase.Count(v)
		}
		return phrase.Count(v) + " " + n.Unit
	}
	switch n.Unit {
	case "/s":
		return phrase.RateWithin(n.Value, n.Error)
	case "/min":
		return phrase.RateWithin(n.Value/60, n.Error/60)
	}
	if n.Error > 0 {
		return print(n.Value) + " ± " + print(n.Error)
	}
	return print(n.Value)
}

// figureLabels turns the names of figures, which are fixed keys in JSON, into plain words.
var figureLabels = strings.NewReplacer(
	"state life", "entry lifetime",
	"births of producer ids", "new producer ids",
	"producers ever made, about", "producers ever created (estimate)",
	"births by the counter", "new producer ids by the counter",
	"births before the onset", "new producer ids before the leak",
	"births since the onset", "new producer ids during the leak",
	"error of the onset", "uncertainty of the leak's start",
	"entries that were looked into", "entries inspected",
	": newborn share", ": share of new producers",
	": births", ": new producers",
	"bytes an entry", "bytes per entry",
	": plateau", ": bytes when it levels off",
	"newborn share of ", "share of new producers in ",
	"life of a producer, median, at least", "median producer lifetime (lower bound)",
	"newborns that wrote again in the next round", "new producers that wrote again later in the scan",
	"plateau on the fullest broker", "peak on the fullest broker",
	"newborn without a stable id", "new producers without a stable id",
	"live entries with such a date", "entries dated over an hour ahead",
	"entries of producers", "producer entries",
	"remembered batches of an entry", "batches per entry",
)

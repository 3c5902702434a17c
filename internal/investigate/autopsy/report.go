package autopsy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/evidence"
)

// Report is the verdict on what is left of a broker, and what its files say beside it.
type Report struct {
	*diagnose.Verdict
	files        *remains
	heap         Heap
	partitions   []Suspect // the largest first, at most SuspectsMax
	partitionsOf int       // with entries
	blamed       bool      // the headline names one large allocation
	killLeads    bool      // the headline is that of the kill
}

// Judge gives the verdict on the evidence: that of the rules which judge a live cluster too. What only files tell is added to its details and to
// what could not be seen. It does not change the evidence.
func Judge(e *Evidence) *Report {
	f := remainsOf(e)
	v := diagnose.Diagnose(f.scan)
	r := &Report{Verdict: v, files: f, heap: f.heapBeside(v)}
	ranked := f.rank(v.Replayed())
	r.partitionsOf = len(ranked)
	for _, s := range ranked[:min(len(ranked), SuspectsMax)] {
		s.Bytes = float64(s.Entries) * r.heap.EntryBytes
		r.partitions = append(r.partitions, s)
	}
	r.blameCause()
	r.blameKill()
	v.Details = r.details()
	v.Blind = r.blind()
	return r
}

// heapBeside puts the verdict's numbers beside what the inputs say of the heap.
func (r *remains) heapBeside(v *diagnose.Verdict) Heap {
	h := r.heap
	h.Entries, h.BatchesPerEntry, h.UntilFull = -1, -1, -1
	w := v.Worst
	if w == nil {
		return h
	}
	h.EntryBytes, h.EntryHow = w.EntryBytes, cmp.Or(h.EntryHow, "reference measurement for this Kafka version")
	h.EntryBound = w.EntryBytesBound
	h.Start = w.Start
	if r.e.ottla() {
		h.EntryBytes, h.EntryHow = 0, "Ottla keeps entries on disk"
	}
	if h.Source != "" {
		h.Entries, h.Bytes = w.Entries, w.Bytes
	}
	if r.hist != nil && r.hist.Batches().Objects > 0 && r.hist.Entries().Objects > 0 {
		h.BatchesPerEntry = float64(r.hist.Batches().Objects) / float64(r.hist.Entries().Objects)
	}
	h.Share = h.Bytes / w.JudgedMax // above 1 where the heap was larger than what is known of it
	switch {
	case h.Max > 0:
		h.ShareOf = "the heap (-Xmx)"
	case h.Used > 0:
		h.ShareOf = "the heap in use"
	default:
		h.ShareOf = fmt.Sprintf("an assumed heap of %s", phrase.Bytes(w.JudgedMax))
	}
	if g := v.Growth; g != nil && !g.Guessed {
		h.Known, h.PerSecond, h.GrowthHow = true, g.PerSecond, fmt.Sprintf("%s, over %s", g.Source, phrase.SpanInWords(g.Seconds))
	} else if w.PerSecond > 0 {
		h.Known, h.PerSecond, h.GrowthHow = true, w.PerSecond, "new producers in the partitions; expired entries are not subtracted"
	}
	if h.Max > 0 {
		h.UntilFull = w.UntilFull
	}
	if left := evidence.Duration(h.UntilFull); left >= 0 && left < evidence.DurationMax {
		h.FullAt = r.scan.Ended.Add(left)
	}
	for _, row := range w.Sizes {
		row.Share = max(row.Share, h.Bytes/row.HeapMax)
		h.Sizes = append(h.Sizes, row)
	}
	return h
}

// heapMatters is the share of the heap from which on it matters where the entries are.
const heapMatters = 0.05

// details are further sentences: what was not read, those of the verdict, where the entries are, what was left out.
func (r *Report) details() (out []string) {
	f, v := r.files, r.Verdict
	add := func(s string) {
		if s != "" {
			out = append(out, s)
		}
	}
	out = r.killWords()
	add(f.unread())
	add(f.tooSmall)
	add(f.recovered)
	for _, d := range v.Details {
		add(d)
	}
	add(r.allocationWords())
	for _, s := range f.e.omittedWords() {
		add(s)
	}
	add(f.gap)
	// A count in a log is weaker evidence than any that rules a leak out.
	if len(v.Suspects) == 0 && v.Level != diagnose.Healthy && v.Horsemen[0].Status != diagnose.Absent {
		add(f.loggedHint())
	}
	if r.Level != diagnose.Healthy && (len(v.Suspects) > 0 || v.Growth != nil && v.Growth.PerSecond > 0 || r.heap.Share >= heapMatters) {
		add(f.where())
	}
	if r.Level == diagnose.Inconclusive {
		add(f.wanted())
	}
	if f.expired > 0 && f.hist == nil {
		add(fmt.Sprintf("%s entries are not counted, because their partitions had no write for %s.",
			phrase.Count(float64(f.expired)), phrase.SpanInWords(f.life.LongestExpiration().Seconds())))
	}
	return out
}

// hintEntries is the least number of entries in a partition that loggedHint names.
const hintEntries = 1_000

// loggedHint returns a sentence on the largest partition whose logged count is close to its number of records, or "".
// A transaction takes two offsets, one of them for its marker.
func (r *remains) loggedHint() string {
	for _, h := range r.partitions {
		if h.logged && h.Entries >= hintEntries && h.loggedOffset >= h.Entries && h.loggedOffset <= 3*h.Entries {
			return fmt.Sprintf("%s had %s producers for %s records, which suggests a leak.", h.Name, phrase.Count(float64(h.Entries)), phrase.Count(float64(h.loggedOffset)))
		}
	}
	return ""
}

// wanted returns a sentence on the input that would decide an inconclusive verdict, or "" if there is none.
func (r *remains) wanted() string {
	died := r.crashed()
	switch {
	case r.fromHeap && r.gap == "", r.failed != nil && r.failed.Cause, r.kill != nil && !died:
		return ""
	case r.gap == "" && r.sawPartitions() && died:
		return "To see what else filled the heap, add the heap dump."
	case len(r.e.DataDirs) > 0 && died:
		return "To find out, add the heap dump of the crash."
	case len(r.e.DataDirs) > 0:
		return "To find out, add the output of jcmd PID GC.class_histogram."
	case died:
		return "To find out, add the heap dump of the crash or the whole data directory."
	}
	return "To find out, add the whole data directory or the output of jcmd PID GC.class_histogram."
}

// where names the topic and the partitions that hold most of the entries.
func (r *remains) where() string {
	if len(r.partitions) == 0 || r.partitions[0].Entries <= 0 {
		return ""
	}
	share, most := map[string]float64{}, r.partitions[0].topic()
	for _, h := range r.partitions {
		if share[h.topic()] += h.Share; share[h.topic()] > share[most] {
			most = h.topic()
		}
	}
	parts, least, highest := []*holding{}, int64(-1), int64(-1)
	for _, h := range r.partitions {
		if h.topic() != most || h.Entries <= 0 {
			continue
		}
		parts = append(parts, h)
		if h.PIDMin >= 0 && (least < 0 || h.PIDMin < least) {
			least = h.PIDMin
		}
		highest = max(highest, h.PIDMax)
	}
	s := fmt.Sprintf("Topic %s holds %s of the entries, in %d partitions", most, phrase.Percent(share[most]), len(parts))
	if top := parts[0]; len(parts) == 1 || top.Share >= 0.5 { // of a topic whose other partitions hardly matter
		s = fmt.Sprintf("Partition %s holds %s of the entries", top.Name, phrase.Percent(top.Share))
	}
	if least >= 0 {
		s += fmt.Sprintf(" (producer ids %d to %d)", least, highest)
	}
	return s + "."
}

// unread names what could not be read, or is empty: the verdict is on the rest.
func (r *remains) unread() string {
	var first *Problem
	n := 0
	for i := range r.e.Problems {
		if p := &r.e.Problems[i]; p.Unread {
			first = cmp.Or(first, p)
			n++
		}
	}
	switch n {
	case 0:
		return ""
	case 1:
		return fmt.Sprintf("Not read: %s: %s.", first.Path, first.Text)
	}
	return fmt.Sprintf("%d inputs were not read (-v lists them). The first is %s: %s.", n, first.Path, first.Text)
}

// blind says what could not be seen and what would show it.
func (r *Report) blind() (out []diagnose.Blind) {
	f := r.files
	add := func(source string, state evidence.State, why, matters string) {
		out = append(out, diagnose.Blind{Source: source, State: state, Why: why, Matters: matters})
	}
	broker, entries := !f.e.ottla(), r.heap.Entries > 0
	if r.heap.Max == 0 && broker {
		add("-Xmx", evidence.Skipped, "no input contains the heap size; specify it with --heap", "the share of the heap and the time left are uncertain")
	}
	if f.hist == nil && broker {
		add("heap", evidence.Skipped, "no histogram (jcmd PID GC.class_histogram) and no heap dump was given", "the other objects on the heap are unknown")
	}
	if f.gap != "" {
		add("count", evidence.Partly, strings.TrimSuffix(f.gap, "."), "the number of entries is a lower bound, which cannot rule out a leak")
	}
	partlyCounted := func(p Partition) bool { return p.Recovery != nil && p.Recovery.AtLeast }
	if i := slices.IndexFunc(f.e.Partitions, partlyCounted); i >= 0 && broker {
		why := "only a part of the log of " + f.e.Partitions[i].name() + " was read"
		add("start", evidence.Partly, why, "the heap that a start needs is a lower bound")
	}
	if len(r.partitions) == 0 && entries {
		add("partitions", evidence.Skipped, "a histogram contains no topic names; add the data directory, a heap dump or server.log", "the topics that hold the entries are unknown")
	}
	if len(f.scan.Tails) == 0 && entries {
		add("entries", evidence.Skipped, "the entries were only counted; add snapshots, segments or a heap dump", "the ids, timestamps and usage of the producers are unknown")
	}
	if why := r.shortHistory(); why != "" {
		add(evidence.SourceHistory, evidence.Partly, why, "the start, the rhythm or the end of the leak may be missing")
	}
	if !r.heap.Known && entries && broker && !r.hasCurve() {
		why := "the files show only one point in time; add a second histogram from an hour later"
		if len(f.e.Histograms) > 1 {
			why = "the histograms have no dates; put the output of date -Is before each"
		}
		add("growth", evidence.Skipped, why, "the growth rate is unknown")
	}
	for i := range f.e.Dumps {
		if d := &f.e.Dumps[i]; d.Cut != "" {
			add("heap dump", evidence.Partly, d.Path+": "+d.Cut, "all counts from the dump are lower bounds")
		}
	}
	if n := len(f.e.Problems) + int(f.e.ProblemsLeftOut); n > 0 {
		why := fmt.Sprintf("%s: %s", f.e.Problems[0].Path, f.e.Problems[0].Text)
		if n > 1 {
			why += fmt.Sprintf("; and %d more problems (-v)", n-1)
		}
		add("files", evidence.Partly, why, "the evidence in some files is missing from the report")
	}
	if why := r.missingClientsHint(); why != "" {
		add("clients", evidence.Skipped, why, "the leaking application is unknown")
	}
	return out
}

// hasCurve reports whether the files show a leak over time.
func (r *Report) hasCurve() bool {
	return slices.ContainsFunc(r.Suspects, func(t diagnose.Topic) bool { return t.Curve != nil }) ||
		slices.ContainsFunc(r.Leftovers, func(l diagnose.Leftover) bool { return l.Curve != nil })
}

// shortHistory describes the history of the largest leak whose start or end the files do not cover, or returns "".
func (r *Report) shortHistory() string {
	s := r.files.scan
	for _, t := range r.Leaks() {
		h := s.History(evidence.ProducerEntries, t.Name)
		if h != nil && t.Curve != nil && (t.Onset == nil || !t.Onset.Known || evidence.Between(h.To, newestWrite(r.files.e)) > time.Hour) {
			return fmt.Sprintf("the files that were read show all new producers of %s only from %s to %s",
				t.Name, phrase.Clock(msTime(h.From)), phrase.Clock(msTime(h.To)))
		}
	}
	return ""
}

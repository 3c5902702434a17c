package autopsy

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/report"
)

// msTime is the zero time for 0.
func msTime(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms).UTC()
}

// finish puts the evidence in order at the end of reading.
func (r *reader) finish() {
	r.out.OneBatchIDs = r.once.count()
	// Whatever the order of the arguments, the last log is the newest one.
	slices.SortStableFunc(r.out.Logs, func(a, b TextLog) int { return a.Last.Compare(b.Last) })
	r.omitLogs()
	r.out.Names = r.nameTallies()
	if r.out.Metadata != nil && len(r.out.Metadata.Configs) == 0 {
		r.out.Metadata.Configs = nil
	}
}

// Terminal prints the report for people.
func Terminal(w io.Writer, r *Report, s report.Style) error {
	return report.TerminalOfFiles(w, r.Verdict, r.page(), s)
}

// Markdown prints the report for a ticket.
func Markdown(w io.Writer, r *Report) error {
	return report.MarkdownOfFiles(w, r.Verdict, r.page())
}

// page is what the report shows in the places of a live cluster's facts.
func (r *Report) page() report.Files {
	return report.Files{Facts: r.facts(), Tables: []report.Table{r.partitionTable(), r.otherTable(), r.inputTable()}}
}

func (r *Report) facts() (out [][2]string) {
	add := func(name, text string) { out = append(out, [2]string{name, text}) }
	kafka := "unknown"
	if v := r.files.version; v.How != "" {
		kafka = fmt.Sprintf("Kafka %s (%s)", v.Text(), v.How)
	}
	if r.files.e.ottla() {
		add("version", "Ottla, in "+strings.Join(r.files.e.Ottla, ", "))
		add("entries", fmt.Sprintf("%s, on disk", phrase.Count(float64(max(0, r.heap.Entries)))))
		return out
	}
	add("version", kafka)
	if r.Life.Rule != "" && r.files.version.How != "" {
		lives := phrase.Span(r.Life.Seconds)
		if r.Life.Longest > 0 {
			lives += " to " + phrase.Span(r.Life.Longest)
		}
		add("expiry", fmt.Sprintf("an entry lives %s; %s", lives, r.Life.Rule))
	}
	h := &r.heap
	if h.Entries >= 0 {
		most := ""
		if h.EntryBound {
			most = "at most "
		}
		entries := phrase.Count(float64(h.Entries))
		if h.LowerBound {
			entries = "at least " + entries
		}
		add("entries", fmt.Sprintf("%s x %s%.0f bytes = %s (%s)", entries, most, h.EntryBytes, phrase.Bytes(h.Bytes), h.Source))
	}
	heap := "-Xmx unknown"
	if h.Max > 0 {
		heap = fmt.Sprintf("-Xmx %s (%s)", phrase.Bytes(float64(h.Max)), h.MaxSource)
	}
	if h.Used > 0 {
		heap += fmt.Sprintf(", in use %s (%s)", phrase.Bytes(float64(h.Used)), h.UsedSource)
	}
	add("heap", heap)
	if h.Start != nil && len(r.Replayed()) > 0 {
		bound := "about"
		if h.Start.AtLeast {
			bound = "at least"
		}
		add("start", fmt.Sprintf("needs %s %s of heap after a crash", bound, phrase.Bytes(h.Start.CrashBytes)))
	}
	if h.Start != nil && r.Copy != nil {
		bound := "about"
		if h.Start.CopyMost > h.Start.CopyBytes {
			bound = "at least"
		}
		add("copy", fmt.Sprintf("needs %s %s of heap on a new disk", bound, phrase.Bytes(h.Start.CopyBytes)))
	}
	if r.Births.Ever > 0 {
		add("ids", fmt.Sprintf("this cluster has created about %s producers", phrase.Count(float64(r.Births.Ever))))
	}
	if len(h.Sizes) > 0 && h.Entries > 0 && r.Level != diagnose.Healthy {
		var parts []string
		for _, s := range h.Sizes {
			part := fmt.Sprintf("%.0f GiB: %s", s.HeapMax/(1<<30), phrase.Percent(s.Share))
			if s.UntilFull >= 0 {
				part += ", time left: " + forecast.RangeOf(s.UntilFull, s.UntilFullMost).Words()
			}
			parts = append(parts, part)
		}
		add("by heap size", strings.Join(parts, "; "))
	}
	return out
}

func (r *Report) partitionTable() report.Table {
	var rows [][]string
	const shown = 10
	for i := range r.partitions[:min(len(r.partitions), shown)] {
		s := &r.partitions[i]
		entries := phrase.Count(float64(s.Entries))
		if s.LowerBound {
			entries = ">= " + entries
		}
		if s.StartEntries > s.Entries {
			entries += fmt.Sprintf(" (%s at a start)", phrase.Count(float64(s.StartEntries)))
		}
		ids, single, rate := "?", "?", "?"
		if s.PIDMin >= 0 {
			ids = fmt.Sprintf("%d to %d", s.PIDMin, s.PIDMax)
		}
		if s.SingleUse >= 0 {
			single = phrase.Percent(s.SingleUse)
		}
		if s.PerSecond >= 0 {
			rate = phrase.Rate(s.PerSecond)
		}
		rows = append(rows, []string{s.Name, entries, phrase.Percent(s.Share), phrase.Bytes(s.Bytes), ids, single, rate})
	}
	if more := r.partitionsOf - len(rows); more > 0 && len(rows) > 0 {
		rows = append(rows, []string{fmt.Sprintf("(and %d more)", more)})
	}
	return report.Table{Title: "Where the entries are", Head: []string{"partition", "entries", "share", "bytes", "producer ids", "used once", "new producers"}, Rows: rows, Details: true}
}

func (r *Report) otherTable() report.Table {
	const shown = 6
	var rows [][]string
	for i := range r.OnHeap {
		o := &r.OnHeap[i]
		if o.CoveredBy(r.Leftovers) || len(rows) == shown {
			continue
		}
		rows = append(rows, []string{o.Name, phrase.Count(float64(o.Objects)), phrase.Bytes(o.Bytes), phrase.Percent(o.Share), string(o.Status), o.Means})
	}
	return report.Table{Title: "Other objects on the heap (estimates)", Head: []string{"kind", "objects", "bytes", "share", "status", "likely cause"}, Rows: rows, Details: true}
}

// inputTable is what was read, and what could not be.
func (r *Report) inputTable() report.Table {
	var rows [][]string
	for _, in := range r.files.e.Inputs {
		what := string(in.Kind)
		if in.Gzip {
			what += ", gzip"
		}
		for _, k := range []Kind{KindText, KindDump, KindSnapshot, KindSegment, KindMetadata, KindAccessory, KindUnknown, KindUnreadable} {
			if n := in.Files[k]; n > 0 {
				what += fmt.Sprintf(", %d %s", n, k)
			}
		}
		rows = append(rows, []string{in.Path, phrase.Bytes(float64(in.Bytes)), what})
	}
	for _, o := range r.files.e.Omitted {
		rows = append(rows, []string{o.name(), "", "left out, because it is from " + o.Process})
	}
	for _, problem := range r.files.e.Problems {
		rows = append(rows, []string{problem.Path, "", "! " + problem.Text})
	}
	return report.Table{Title: "Files read", Head: []string{"input", "size", "contents"}, Rows: rows, Details: true}
}

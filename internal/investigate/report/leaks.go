package report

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

const noTopic = "(none)"

// leakTable returns one row for each leak, the largest first. The finds parameter maps a leak's name to the number of
// the report step that shows how to identify the leaking application. A row refers to that step if the application is
// unknown.
func leakTable(v *diagnose.Verdict, finds map[string]int) Table {
	t := Table{Head: []string{"Topic", "Application", "Since", "New producers", "Share of leak"}, whole: 1}
	var shares []float64
	add := func(name, topic, application, since, rate string, share float64, c *leakCurve) {
		if application == "" && finds[name] > 0 {
			application = fmt.Sprintf("%s (see step %d)", unknown, finds[name])
		}
		row := []string{topic, cmp.Or(application, unknown), since, rate, unknown}
		if share > 0 {
			row[4] = phrase.Percent(share)
		}
		at := len(shares)
		// Leaking topics are already sorted, so append them. Insert a leak that has no topic, such as one of consumer
		// groups, in order of its share of the leaked memory.
		for topic == noTopic && at > 0 && shares[at-1] < share {
			at--
		}
		t.Rows = slices.Insert(t.Rows, at, row)
		shares = slices.Insert(shares, at, share)
		t.curves = slices.Insert(t.curves, at, c)
	}
	for i := range v.Suspects {
		if s := &v.Suspects[i]; !s.Minor {
			c := newLeakCurve("New producer entries in "+s.Name, s.Curve, s.Pace)
			add(s.Name, s.Name, s.Application, sinceCell(s.Onset, v.At), rateCell(s, v.At), s.HeapShare, c)
		}
	}
	for _, l := range v.Leftovers {
		if !l.Unattributed {
			continue
		}
		application := ""
		rate := string(l.Kind) + ", rate unknown"
		var pace diagnose.Pace
		if l.Pace != nil {
			pace = *l.Pace
		}
		if l.Prefix != "" {
			application = string(l.Kind) + " " + l.Prefix
		}
		if l.RateBasis != evidence.Unchecked && l.PerSecond > 0 {
			units := map[evidence.Kind]string{evidence.TransactionalIDs: "ids", evidence.ConsumerGroups: "groups"}
			rate = phrase.RateInWords(l.PerSecond, units[l.Kind])
			rate = qualified(rate, pace, false)
		} else if pace.Activity == diagnose.Stopped && !pace.Last.IsZero() {
			rate = "stopped " + phrase.Moment(pace.Last, v.At)
		} else if l.Stopped() {
			rate = "no new " + string(l.Kind)
		}
		c := newLeakCurve("New "+string(l.Kind), l.Curve, pace)
		add(string(l.Kind), noTopic, application, sinceCell(l.Onset, v.At), rate, l.HeapShare, c)
	}
	if len(t.Rows) == 1 || v.Cluster.Vendor == evidence.VendorOttla { // Drop the column "Share of leak".
		t.Head = t.Head[:4]
		for i := range t.Rows {
			t.Rows[i] = t.Rows[i][:4]
		}
	}
	return t
}

func sinceCell(o *diagnose.Onset, now time.Time) string {
	if o == nil {
		return unknown
	}
	switch {
	case o.Known:
		return phrase.Moment(o.At, now)
	case !o.Earliest.IsZero():
		return "after " + phrase.Moment(o.Earliest, now)
	case !o.Latest.IsZero():
		return "before " + phrase.Moment(o.Latest, now)
	}
	return unknown
}

func rateCell(t *diagnose.Topic, now time.Time) string {
	switch {
	case t.Pace.Activity == diagnose.Stopped && t.Pace.Last.IsZero():
		return "stopped"
	case t.Pace.Activity == diagnose.Stopped:
		return "stopped " + phrase.Moment(t.Pace.Last, now)
	case t.BirthsPerSecond <= 0:
		return unknown
	}
	return qualified(phrase.RateInWords(t.BirthsPerSecond, ""), t.Pace, t.Maybe)
}

// qualified adds a note to a rate, unless it is the current rate of a certain leak.
func qualified(rate string, pace diagnose.Pace, maybe bool) string {
	var notes []string
	switch {
	case pace.Paused:
		notes = []string{"mean", "paused"}
	case pace.Mean:
		notes = []string{"mean"}
	case pace.Activity == diagnose.Unmeasured && !maybe:
		notes = []string{"earlier"}
	}
	if maybe {
		notes = append(notes, "may be healthy")
	}
	if notes == nil {
		return rate
	}
	return rate + " (" + strings.Join(notes, ", ") + ")"
}

// hasCurves reports whether a leak has a curve. The report then omits the start that the producer ids suggest, which is
// rougher and can differ by days.
func hasCurves(v *diagnose.Verdict) bool { return cmp.Or(leakTable(v, nil).curves...) != nil }

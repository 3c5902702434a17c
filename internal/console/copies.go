package console

import (
	"slices"

	"ottla/internal/base/phrase"
	"ottla/internal/protocol/migrate"
)

// copiesShown is the number of rows in the panel of copies.
const copiesShown = 10

// copiesPanel lists the topics that are being copied from another cluster.
type copiesPanel struct {
	Rows     []copyRow
	More     int    // number of copies omitted from Rows
	Missing  string // why the state is unknown
	Standbys []standbyNote
}

// standbyNote is the verdict on a standby, with the first lines of its list.
type standbyNote struct {
	Verdict    string
	Incomplete bool
	Lines      []string
}

func newStandbyNote(s migrate.Standby) standbyNote {
	n := standbyNote{Verdict: "The standby has not caught up yet.", Incomplete: len(s.Omissions) > 0}
	switch {
	case n.Incomplete && s.Listed.IsZero():
		n.Verdict = "The standby is incomplete."
	case n.Incomplete:
		n.Verdict = "The standby is incomplete, as of " + phrase.ClockSeconds(s.Listed) + "."
	case !s.CompleteUntil.IsZero():
		n.Verdict = "The standby is complete until " + phrase.ClockSeconds(s.CompleteUntil) + "."
	}
	for _, d := range s.Omissions[:min(len(s.Omissions), copiesShown)] {
		n.Lines = append(n.Lines, d.String())
	}
	for _, item := range s.OnlyHere[:min(len(s.OnlyHere), copiesShown)] {
		n.Lines = append(n.Lines, "Only the standby has "+item.Kind+" "+item.Name+": "+item.Reason)
	}
	if more := len(s.Omissions) + len(s.OnlyHere) - len(n.Lines); more > 0 {
		n.Lines = append(n.Lines, "ottla migrate status lists "+number(int64(more))+" more.")
	}
	return n
}

type copyRow struct {
	migrate.Topic
	Behind, TimeLeft string
	Done, Total      int64 // offsets; Total is 0 if the progress is unknown
}

// copies returns the copies that have not ended, without the excluded topics.
func (r *request) copies(excluded func(name string) bool) copiesPanel {
	topics, standbys, err := r.cluster.Copies(r.ctx)
	topics = slices.DeleteFunc(topics, func(t migrate.Topic) bool { return t.State.Ended() || excluded(t.Name) })
	p := copiesPanel{More: max(len(topics)-copiesShown, 0), Missing: r.errorText(err)}
	for _, s := range standbys {
		p.Standbys = append(p.Standbys, newStandbyNote(s))
	}
	var names []string
	for _, t := range migrate.ByUrgency(topics)[:len(topics)-p.More] {
		row := copyRow{Topic: t, Behind: unknown, TimeLeft: unknown}
		if t.Lag != nil {
			row.Behind = number(*t.Lag)
			if t.Offsets != nil {
				// At least the lag, so that Done is not negative, and at least 1, because 0 means unknown.
				row.Total = max(*t.Offsets, *t.Lag, 1)
				row.Done = row.Total - *t.Lag
			}
		}
		if t.SecondsLeft != nil {
			row.TimeLeft = "caught up"
			if *t.SecondsLeft > 0 {
				row.TimeLeft = phrase.Span(max(*t.SecondsLeft, 1))
			}
		}
		p.Rows = append(p.Rows, row)
		names = append(names, t.Name)
	}
	r.findGone(names...)
	return p
}

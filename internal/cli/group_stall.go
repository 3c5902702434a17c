package cli

import (
	"io"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/output"
	"ottla/internal/client/query"
)

// waiting has the fields of query.Waiting, for a group or a partition. They are omitted if they are unknown.
type waiting struct {
	AgeSeconds     *int64 `json:"lag_seconds,omitempty"`
	StalledSeconds *int64 `json:"stalled_seconds,omitempty"`
}

func waitingOf(w query.Waiting) waiting {
	return waiting{ifKnown(w.AgeSeconds), ifKnown(w.StalledSeconds)}
}

// stallRemark returns the remark on a partition in which the group does not advance, or "".
func (w waiting) stallRemark() string {
	if w.StalledSeconds == nil || *w.StalledSeconds < query.StallSecondsMin {
		return ""
	}
	return "no progress for " + phrase.Span(float64(*w.StalledSeconds))
}

// printWaiting prints the age and the stall, unless they are as short as between two commits of a healthy consumer.
func (d *groupDescription) printWaiting(out io.Writer) {
	w := d.Waiting()
	if w.AgeSeconds >= query.StallSecondsMin {
		output.PrintLine(out, "the oldest unread record was written %s ago", phrase.SpanInWords(float64(w.AgeSeconds)))
	}
	span := phrase.SpanInWords(float64(w.StalledSeconds))
	switch {
	case w.IsStalled() && len(d.Members) > 0:
		output.PrintLine(out, "stalled for %s: the group has members, but does not advance in %s", span, w.Topic)
	case w.IsStalled():
		output.PrintLine(out, "no progress in %s for %s: the group has no members", w.Topic, span)
	}
	for _, topic := range d.ChangelogTopics {
		output.PrintLine(out, "never committed in %s: it is compacted, so it is taken for a Faust changelog, and is not checked for stalls", topic)
	}
}

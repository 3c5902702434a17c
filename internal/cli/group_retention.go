package cli

import (
	"io"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/output"
	"ottla/internal/client/query"
)

// groupRetention is the part of a group's description that has the fields of query.Retention.
type groupRetention struct {
	Lost        int64     `json:"lost_records,omitempty"`
	Gone        int64     `json:"total_deleted_unread,omitempty"`
	LostAt      time.Time `json:"lost_at,omitzero"`
	LeftSeconds *int64    `json:"retention_left_seconds,omitempty"`
	LeftTopic   string    `json:"retention_left_topic,omitempty"`
	Failure     string    `json:"retention_error,omitempty"`
	groupExpiry
	groupSkip
}

func retentionOfGroup(g *query.GroupDetail) groupRetention {
	r := g.Retention()
	return groupRetention{
		r.Lost, r.Gone, r.LostAt, ifKnown(r.LeftSeconds), r.LeftTopic, r.Failure, expiryOfGroup(r.Expiry), groupSkip{},
	}
}

func (r *groupRetention) printRetention(w io.Writer) {
	if r.Lost > 0 {
		text := "deleted before the group read them"
		if !r.LostAt.IsZero() {
			text += ", most recently at " + phrase.Clock(r.LostAt)
		}
		output.PrintLine(w, "lost records %d: %s", r.Lost, text)
	}
	r.printSkip(w)
	if r.expiry.IsFirst {
		r.printExpiry(w)
	}
	r.printTimeLeft(w)
	if r.expiry.IsShort && !r.expiry.IsFirst {
		r.printExpiry(w)
	}
}

// printTimeLeft prints when retention reaches the group's unread records, if there is an estimate.
func (r *groupRetention) printTimeLeft(w io.Writer) {
	if r.Failure != "" {
		output.PrintLine(w, "past losses and the time until retention are unknown: %s", r.Failure)
		return
	}
	if r.LeftSeconds == nil {
		return
	}
	if *r.LeftSeconds == 0 {
		output.PrintLine(w, "retention can delete unread records of %s at any moment", phrase.Typed(r.LeftTopic))
		return
	}
	output.PrintLine(w, "retention reaches the unread records of %s in %s",
		phrase.Typed(r.LeftTopic), phrase.SpanInWords(float64(*r.LeftSeconds)))
}

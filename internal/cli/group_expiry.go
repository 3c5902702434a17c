package cli

import (
	"io"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/output"
	"ottla/internal/client/query"
)

// groupExpiry is the part of a group's description that has the fields of query.Expiry.
type groupExpiry struct {
	ExpiryLeftSeconds *int64 `json:"expiry_left_seconds,omitempty"`
	ExpiryLeftTopic   string `json:"expiry_left_topic,omitempty"`
	expiry            query.Expiry
}

func expiryOfGroup(e query.Expiry) groupExpiry {
	if e.Topic == "" {
		return groupExpiry{}
	}
	return groupExpiry{&e.LeftSeconds, e.Topic, e}
}

func (g *groupExpiry) printExpiry(w io.Writer) {
	when := "can expire at any moment"
	if g.expiry.LeftSeconds > 0 {
		when = "expire in " + phrase.SpanInWords(float64(g.expiry.LeftSeconds))
	}
	output.PrintLine(w, "the offsets of %s %s (offsets.retention.minutes); a consumer with auto.offset.reset=latest then skips the unread records", phrase.Typed(g.expiry.Topic), when)
}

// groupSkip is the part of a group's description that has the fields of query.Skip.
type groupSkip struct {
	MaybeSkipped  int64  `json:"maybe_skipped_records,omitempty"`
	RereadCommand string `json:"reread_command,omitempty"`
	advice        string
}

func (f *clientFlags) skipOfGroup(g *query.GroupDetail) groupSkip {
	s := g.Skip()
	if s == nil {
		return groupSkip{}
	}
	return groupSkip{s.Passed, f.command("%s", s.Reset) + " " + phrase.LastArgument(g.Name), s.Advice()}
}

func (g *groupSkip) printSkip(w io.Writer) {
	if g.RereadCommand != "" {
		output.PrintLine(w, "%s", g.advice)
		output.PrintLine(w, "  %s", g.RereadCommand)
	}
}

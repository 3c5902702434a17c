package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/output"
	"ottla/internal/client/query"
)

// deadLetters is the part of a share group's description that concerns its dead-letter topic.
type deadLetters struct {
	Topic   *query.DeadLetterTopic `json:"topic,omitempty"`
	Waiting *int64                 `json:"waiting,omitempty"` // only Ottla reports it
	Error   string                 `json:"error,omitempty"`   // why Topic is unknown
	Blocked string                 `json:"blocked,omitempty"` // why the broker's last write has failed
}

// addDeadLetters completes the descriptions of the groups that are known to have a dead-letter topic.
func addDeadLetters(ctx context.Context, c *query.Client, groups []groupDescription) {
	var names []string
	for _, g := range groups {
		if g.MayHaveDeadLetters() && !slices.Contains(names, g.Name) {
			names = append(names, g.Name)
		}
	}
	topics := c.DeadLetterTopics(ctx, names...)
	for i, g := range groups {
		blocked := query.BlockedLetters(g.Positions)
		switch t, waiting := topics[g.Name], ifKnown(query.WaitingLetters(g.Positions)); {
		case t.Name != "":
			groups[i].DeadLetters = &deadLetters{Topic: &t, Waiting: waiting, Blocked: blocked}
		// An unreadable setting is reported only if the broker has a count of waiting records for the group.
		case t.Err != nil && waiting != nil:
			groups[i].DeadLetters = &deadLetters{Waiting: waiting, Error: t.Err.Error(), Blocked: blocked}
		case blocked != "":
			groups[i].DeadLetters = &deadLetters{Waiting: waiting, Blocked: blocked}
		}
	}
}

func (d *deadLetters) print(w io.Writer) {
	switch {
	case d.Topic == nil && d.Error == "":
		output.PrintLine(w, "no dead-letter topic")
	case d.Topic == nil:
		output.PrintLine(w, "dead-letter topic unknown: failed to read the group's settings: %s", d.Error)
	case d.Topic.CopiesRecords:
		output.PrintLine(w, "dead-letter topic %s, with keys and values", phrase.Typed(d.Topic.Name))
	default:
		output.PrintLine(w, "dead-letter topic %s, with headers only", phrase.Typed(d.Topic.Name))
	}
	if d.Blocked != "" {
		output.PrintLine(w, "dead letters cannot be written: %s", phrase.Typed(d.Blocked))
	} else if d.Topic != nil && d.Topic.Problem != "" {
		output.PrintLine(w, "dead letters cannot be written: %s", d.Topic.Problem)
	}
	if d.Waiting != nil {
		output.PrintLine(w, "records waiting for the dead-letter topic %d", *d.Waiting)
	}
}

// warnOfDeadLetterTopic warns if changes leave a group with a dead-letter topic that cannot be written. Brokers check
// that only when they have a dead letter.
func (f *clientFlags) warnOfDeadLetterTopic(
	ctx context.Context, c *query.Client, group string, changes []kadm.AlterConfig,
) {
	isOfDeadLetters := func(x kadm.AlterConfig) bool { return strings.HasPrefix(x.Name, "errors.deadletterqueue.") }
	if !slices.ContainsFunc(changes, isOfDeadLetters) {
		return
	}
	if t := c.DeadLetterTopics(ctx, group)[group]; t.Problem != "" {
		f.PrintWarning(fmt.Sprintf("dead letters cannot be written to %s yet: %s", phrase.Typed(t.Name), t.Problem))
	}
}

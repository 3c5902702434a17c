package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/output"
	"ottla/internal/client/query"
)

// lossTimeout limits the estimate of a loss, so that a slow broker leaves time for the change itself.
const lossTimeout = 10 * time.Second

// lossesShown limits the kinds of loss in a warning, and the names of topics for each.
const lossesShown = 10

// lossWarning describes the records that changes let the broker delete from a topic, or returns "" if there are none.
// Call it before the change, and print it unless the broker rejects the change.
func (f *clientFlags) lossWarning(
	ctx context.Context, c *query.Client, topic string, changes []kadm.AlterConfig, validateOnly bool,
) string {
	ctx, cancel := context.WithTimeout(ctx, min(lossTimeout, f.Timeout/2))
	defer cancel()
	losses, err := c.PreviewLosses(ctx, topic, changes, time.Now())
	if err != nil {
		return fmt.Sprintf("failed to check whether this change deletes records of topic %s: %v", phrase.Typed(topic), err)
	} else if len(losses) == 0 {
		return ""
	}
	lines := []string{fmt.Sprintf("this change can delete records of topic %s", phrase.Typed(topic))}
	var former []string
	for _, key := range slices.Sorted(maps.Keys(losses)) {
		former = append(former, phrase.ShellWord(key+"="+losses[key].From))
		for _, effect := range lossEffects(losses[key], "its") {
			// Several keys can have the same effect.
			if !slices.Contains(lines, effect) {
				lines = append(lines, effect)
			}
		}
	}
	if !validateOnly {
		lines = append(lines, "If that is a mistake, set "+phrase.List(former)+
			" again now. That does not restore deleted records.")
	}
	return strings.Join(lines, "\n  ")
}

// defaultLossWarning is like lossWarning for the settings of one broker or of all, which topics inherit.
func (f *clientFlags) defaultLossWarning(
	ctx context.Context, c *query.Client, r resource, changes []kadm.AlterConfig, validateOnly bool,
) string {
	ctx, cancel := context.WithTimeout(ctx, min(lossTimeout, f.Timeout/2))
	defer cancel()
	found, err := c.PreviewDefaultLosses(ctx, r.name, changes, time.Now())
	if err != nil {
		return fmt.Sprintf("failed to check whether this change deletes records of the topics that use the defaults: %v", err)
	} else if found == nil {
		return ""
	}
	lines := []string{"this change can delete records of the topics that use the defaults of " + r.String()}
	var former []string
	for i, loss := range found.Losses {
		if was := phrase.ShellWord(loss.Key + "=" + loss.From); !slices.Contains(former, was) {
			former = append(former, was)
		}
		// Only the effects are truncated. All former values are listed, because the user needs them to undo the change.
		if i < lossesShown {
			lines = append(lines, sharedLossLines(loss)...)
		}
	}
	if len(found.Losses) > lossesShown {
		lines = append(lines, "Further topics are affected in other ways.")
	}
	if found.Unread > 0 {
		lines = append(lines, fmt.Sprintf("The settings of %s could not be read, so the effect there is unknown: %v",
			output.Quantity(found.Unread, "topic"), found.UnreadErr))
	}
	if found.MayHideTopics {
		lines = append(lines, "If ACLs hide topics from this user, those were not checked.")
	}
	if !validateOnly {
		undo := "undo it now"
		if len(former) > 0 {
			undo += "; the brokers had " + phrase.List(former)
		}
		lines = append(lines, "If that is a mistake, "+undo+". That does not restore deleted records.")
	}
	return strings.Join(lines, "\n  ")
}

// warnIfUnknown prints the warning of a loss if the change may have taken effect despite err.
func (f *clientFlags) warnIfUnknown(loss string, err error) {
	if loss != "" && query.IsUnknown(err) {
		f.PrintWarning(loss)
	}
}

// someTopics lists the first topics, and counts the others.
func someTopics(topics []string) string {
	var names []string
	for _, name := range topics[:min(len(topics), lossesShown)] {
		names = append(names, phrase.Typed(name))
	}
	if more := len(topics) - len(names); more > 0 {
		names = append(names, fmt.Sprint(more, " more"))
	}
	return phrase.List(names)
}

// sharedLossLines returns a line that lists the topics, and their effects below it.
func sharedLossLines(loss *query.SharedLoss) []string {
	noun := "topics"
	owner := "their"
	if len(loss.Topics) == 1 {
		noun = "topic"
		owner = "its"
	}
	lines := []string{fmt.Sprintf("%s affects %s %s:", loss.Key, noun, someTopics(loss.Topics))}
	for _, effect := range lossEffects(&loss.Loss, owner) {
		lines = append(lines, "  "+effect)
	}
	return lines
}

// lossEffects returns a sentence or two for each way in which records are deleted. owner is "its" or "their".
func lossEffects(l *query.Loss, owner string) (out []string) {
	const unknown = "The number of affected records is unknown."
	amount := func(n int64, none, some string) string {
		switch {
		case n < 0:
			return unknown
		case n == 0:
			return none
		}
		return "That is up to " + some + " now."
	}
	if l.ByAge && l.Before.IsZero() {
		out = append(out, "Records will be deleted by age. "+unknown)
	} else if l.ByAge {
		some := fmt.Sprintf("%s of %s %s",
			phrase.Exact(float64(l.OldRecords)), owner, phrase.Plural(float64(l.Records), "record", "records"))
		out = append(out, "Records older than "+phrase.ClockSeconds(l.Before)+" will be deleted. "+
			amount(l.OldRecords, "No record is that old yet.", some))
	}
	if l.BySize && l.Limit < 0 {
		out = append(out, "The oldest records of large partitions will be deleted. "+unknown)
	} else if l.BySize {
		out = append(out, "The oldest records of each partition above "+phrase.Bytes(float64(l.Limit))+
			" will be deleted. "+
			amount(l.ExcessBytes, "No partition is that large yet.", phrase.Bytes(float64(l.ExcessBytes))))
	}
	if l.Compaction {
		out = append(out, "Compaction will delete all but the latest record of each key, and all records without a key.")
	}
	if l.Tombstones {
		out = append(out, "Tombstones will be deleted earlier, so a slow consumer can miss that a key was deleted.")
	}
	if l.Sooner {
		out = append(out, "Records that have expired, or that compaction may remove, will be deleted earlier.")
	}
	if l.Remote {
		out = append(out, "Apache Kafka will delete the records that are only in tiered storage. Ottla keeps them.")
	}
	return out
}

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
	"ottla/internal/client/query"
)

// unpinCommand returns the command that replaces a pin with the current default.
func unpinCommand(key, topic string) string {
	return fmt.Sprintf("`ottla topic alter --unset %s %s`", key, phrase.LastArgument(topic))
}

// pinWarning names the topics that do not follow a default which changes raise, or returns "" if there are none. Call
// it before the change.
func (f *clientFlags) pinWarning(ctx context.Context, c *query.Client, r resource, changes []kadm.AlterConfig) string {
	ctx, cancel := context.WithTimeout(ctx, min(lossTimeout, f.Timeout/4))
	defer cancel()
	found, err := c.PreviewOutgrownPins(ctx, r.name, changes, time.Now())
	var lines []string
	if len(found) > 0 {
		lines = append(lines, "topics that are or were protected keep their pinned values, and so delete records sooner than the new default")
	}
	for _, key := range slices.Sorted(maps.Keys(found)) {
		topics := found[key]
		example := "TOPIC"
		if len(topics) == 1 {
			example = topics[0]
		}
		lines = append(lines, fmt.Sprintf("%s is pinned for %s. To apply the new default, run %s after this change.",
			key, someTopics(topics), unpinCommand(key, example)))
	}
	if err != nil {
		lines = append(lines,
			fmt.Sprintf("failed to check whether pins keep topics from following a longer default: %v", err))
	}
	return strings.Join(lines, "\n  ")
}

// notePins names the pins of a topic on stderr, because scripts read the settings on stdout as KEY=VALUE.
func (f *clientFlags) notePins(topic string, configs []configDescription) {
	var keys []string
	for _, c := range configs {
		if c.Pinned {
			keys = append(keys, phrase.Typed(c.Name))
		}
	}
	f.Confirm("Topic %s has pins, which do not follow the brokers' defaults: %s.",
		phrase.Typed(topic), strings.Join(keys, ", "))
	f.Confirm("To replace one with the current default, run %s.", unpinCommand("KEY", topic))
}

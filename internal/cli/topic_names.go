package cli

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/client/query"
)

// Commands that take several topics read a value without its flag as one more name, as in "topic create pay 3". Such a
// name is valid, so it is an error only where the command could not succeed anyway.

// strayValues lists the forms of such values. In the advice, VALUE stands for the value.
var strayValues = []struct {
	pattern *regexp.Regexp
	advice  string
}{
	{regexp.MustCompile(`^\d+$`), "for a number of partitions, write --partitions VALUE"},
	{regexp.MustCompile(`^(\d+(ms|s|m|h|d|w))+$`), "for a retention time, write --set retention.ms=VALUE"},
	{regexp.MustCompile(`^(?i)\d+([kmgt]i?b?|b)$`), "for a retention size, write --set retention.bytes=VALUE"},
	{regexp.MustCompile(`^compact(ed)?$`), "for compaction, write --set cleanup.policy=compact"},
	{regexp.MustCompile(`^(true|false)$`), "a flag takes such a value only as --FLAG=VALUE"},
	{regexp.MustCompile(`^(partitions|replication-factor|if-not-exists)$`), "for the flag, write --VALUE"},
}

// strayAdvice returns how to pass name to "topic create" as a value, or "" if it does not look like one.
func strayAdvice(name string) string {
	for _, v := range strayValues {
		if v.pattern.MatchString(name) {
			return strings.ReplaceAll(v.advice, "VALUE", name)
		}
	}
	return ""
}

// strayNames returns the names that look like values. If all do, the user evidently has such topics, and it returns
// none.
func strayNames(names []string) []string {
	stray := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return strayAdvice(name) == "" })
	if len(stray) == len(names) {
		return nil
	}
	return stray
}

// warnOfStrayName warns of the first name of a new topic that looks like a value.
func (f *clientFlags) warnOfStrayName(names []string) {
	stray := strayNames(names)
	if len(stray) > 0 {
		f.PrintWarning(fmt.Sprintf("%s is taken as the name of another topic; %s", stray[0], strayAdvice(stray[0])))
	}
}

// refuseStrayName returns an error if a name looks like a value, and no topic has it. "topic delete pay 3" may be an
// attempt to delete one partition, and must not delete the topic before it fails.
func refuseStrayName(ctx context.Context, c *query.Client, names []string) error {
	stray := strayNames(names)
	if len(stray) == 0 {
		return nil
	}
	topics, err := c.Topics(ctx, stray...)
	if err != nil {
		return err
	}
	for _, t := range topics {
		if errors.Is(t.Err, kerr.UnknownTopicOrPartition) {
			return fmt.Errorf("topic %s does not exist, so no topic was deleted: each argument is the name of a whole topic", t.Name)
		}
	}
	return nil
}

package manager

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"ottla/internal/protocol/migrate"
)

// A copy keeps the values that its topic has inherited on the source. A topic that is created after a switch gets this
// cluster's defaults instead.

// The keys of the broker settings that hold the defaults for topics.
const (
	logRetentionMillis  = "log.retention.ms"
	logRetentionMinutes = "log.retention.minutes"
	logRetentionHours   = "log.retention.hours"
	logRetentionBytes   = "log.retention.bytes"
	logCleanupPolicy    = "log.cleanup.policy"
)

// hiddenValue is what survey.Source.BrokerSettings returns for a value that the source hides.
const hiddenValue = ""

// adviseDefaults warns of the defaults with which a new topic would lose records here that the source would keep.
func adviseDefaults(ctx context.Context, l *link) []migrate.Difference {
	source, err := l.survey.BrokerSettings(ctx,
		[]string{logRetentionMillis, logRetentionMinutes, logRetentionHours, logRetentionBytes, logCleanupPolicy})
	if err != nil {
		var c comparison
		c.add(migrate.OfSettings, migrate.Warning, everything,
			"failed to read the default retention and cleanup policy of the source's brokers: %v", err)
		return c.differences
	}
	return compareDefaults(source, l.ownDefault)
}

// compareDefaults returns the warnings of adviseDefaults. source has the distinct values of the source's brokers for a
// key such as log.retention.ms. ownDefault returns this cluster's value for a key of topics, such as retention.ms.
func compareDefaults(source map[string][]string, ownDefault func(key string) string) []migrate.Difference {
	var c comparison
	times, unitMillis := retentionTimes(source)
	c.compareDefaultLimit(logRetentionMillis, times, unitMillis, ownDefault(retentionMillis))
	c.compareDefaultLimit(logRetentionBytes, source[logRetentionBytes], 1, ownDefault(retentionBytes))
	c.compareDefaultPolicy(source[logCleanupPolicy], ownDefault("cleanup.policy"))
	return c.differences
}

// retentionTimes returns the values of the key that decides the retention time, and their unit. As in Kafka,
// milliseconds take precedence over minutes, and minutes over hours.
func retentionTimes(source map[string][]string) (values []string, unitMillis int64) {
	if values := source[logRetentionMillis]; len(values) > 0 {
		return values, 1
	}
	if values := source[logRetentionMinutes]; len(values) > 0 {
		return values, time.Minute.Milliseconds()
	}
	return source[logRetentionHours], time.Hour.Milliseconds()
}

// compareDefaultLimit warns if a broker of the source has a higher limit than own, or hides its limit. unit converts
// the source's values to the unit of own.
func (c *comparison) compareDefaultLimit(key string, source []string, unit int64, own string) {
	if limitOf(own) == unlimited { // No limit of the source can be higher, not even a hidden one.
		return
	}
	visible := filter(source, func(value string) bool { return value != hiddenValue })
	highest := highestLimit(visible, unit)
	if highest > limitOf(own) {
		c.addOtherDefault(key, formatLimit(highest), own, "deletes records sooner")
	} else if slices.Contains(source, hiddenValue) {
		c.addUnknownDefault(key, own)
	}
}

// compareDefaultPolicy warns if a broker of the source has another cleanup policy than own.
func (c *comparison) compareDefaultPolicy(source []string, own string) {
	for _, policy := range source {
		if isSamePolicy(policy, own) {
			continue
		}
		if policy == hiddenValue { // An empty policy looks the same.
			c.addUnknownDefault(logCleanupPolicy, own)
		} else {
			c.addOtherDefault(logCleanupPolicy, policy, own, "keeps other records")
		}
		return
	}
}

func (c *comparison) addOtherDefault(key, source, own, effect string) {
	c.add(migrate.OfSettings, migrate.Warning, key, "the source's default is %q, but this cluster's is %q, so a topic that is created here after a switch %s; set the source's value here", source, own, effect)
}

func (c *comparison) addUnknownDefault(key, own string) {
	c.add(migrate.OfSettings, migrate.Warning, key, "the source reports no value for its default, so a topic that is created here after a switch may lose records that the source would keep; compare the source's configuration with this cluster's %q", own)
}

// isSamePolicy compares two values of cleanup.policy, whatever the order and the spacing of their words.
func isSamePolicy(a, b string) bool {
	return strings.Contains(a, "delete") == strings.Contains(b, "delete") &&
		strings.Contains(a, "compact") == strings.Contains(b, "compact")
}

// formatLimit is the inverse of limitOf.
func formatLimit(limit int64) string {
	if limit == unlimited {
		return "-1"
	}
	return strconv.FormatInt(limit, 10)
}

// highestLimit returns the highest of some limits, multiplied by unit, or 0 if there is none.
func highestLimit(values []string, unit int64) (highest int64) {
	for _, value := range values {
		n := limitOf(value)
		if n > unlimited/unit { // The product would overflow.
			return unlimited
		}
		highest = max(highest, n*unit)
	}
	return highest
}

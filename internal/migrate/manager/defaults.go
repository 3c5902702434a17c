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

const (
	defaultMillis  = "log.retention.ms"
	defaultMinutes = "log.retention.minutes"
	defaultHours   = "log.retention.hours"
	defaultBytes   = "log.retention.bytes"
	defaultPolicy  = "log.cleanup.policy"
)

// adviseDefaults warns of the defaults with which a new topic would lose records here that the source would keep.
func adviseDefaults(ctx context.Context, l *link) []migrate.Difference {
	var c comparison
	theirs, err := l.survey.BrokerSettings(ctx,
		[]string{defaultMillis, defaultMinutes, defaultHours, defaultBytes, defaultPolicy})
	if err != nil {
		c.add(migrate.OfSettings, migrate.Warning, everything,
			"failed to read the default retention and cleanup policy of the source's brokers: %v", err)
		return c.differences
	}
	return compareDefaults(theirs, l.ownDefault)
}

// compareDefaults takes the values of the source's brokers by broker key, and this cluster's by topic key.
func compareDefaults(theirs map[string][]string, ours func(key string) string) []migrate.Difference {
	var c comparison
	add := func(key, there, here, effect string) {
		c.add(migrate.OfSettings, migrate.Warning, key, "the source's default is %q, but this cluster's is %q, so a topic that is created here after a switch %s; set the source's value here", there, here, effect)
	}
	compareLimit := func(key, here string, there int64) {
		if there <= limitOf(here) {
			return
		}
		if there == unlimited {
			there = -1
		}
		add(key, strconv.FormatInt(there, 10), here, "deletes records sooner")
	}
	// As in Kafka, milliseconds take precedence over minutes, and minutes over hours.
	millis := highestLimit(theirs[defaultHours], time.Hour.Milliseconds())
	if values := theirs[defaultMillis]; len(values) > 0 {
		millis = highestLimit(values, 1)
	} else if values := theirs[defaultMinutes]; len(values) > 0 {
		millis = highestLimit(values, time.Minute.Milliseconds())
	}
	compareLimit(defaultMillis, ours(retentionMillis), millis)
	compareLimit(defaultBytes, ours(retentionBytes), highestLimit(theirs[defaultBytes], 1))
	here := ours("cleanup.policy")
	differs := func(there string) bool {
		return strings.Contains(there, "delete") != strings.Contains(here, "delete") ||
			strings.Contains(there, "compact") != strings.Contains(here, "compact")
	}
	if i := slices.IndexFunc(theirs[defaultPolicy], differs); i >= 0 {
		add(defaultPolicy, theirs[defaultPolicy][i], here, "keeps other records")
	}
	return c.differences
}

// highestLimit returns the highest of some limits, multiplied by unit, or 0 if there is none.
func highestLimit(values []string, unit int64) (highest int64) {
	for _, value := range values {
		n := limitOf(value)
		if n > unlimited/unit {
			return unlimited
		}
		highest = max(highest, n*unit)
	}
	return highest
}

package config

import (
	"fmt"
	"slices"

	"ottla/internal/base/configkey"
)

// order requires that the value of low is at most that of high, or below it if strict is set.
type order struct {
	low, high string
	strict    bool
}

// ordered lists the checks that Kafka makes, and one for the session timeouts of the classic protocol.
var ordered = slices.Concat(
	[]order{{low: "group.min.session.timeout.ms", high: "group.max.session.timeout.ms"}},
	withinBounds("group.consumer.", "heartbeat.interval.ms", "session.timeout.ms"),
	withinBounds("group.share.", "heartbeat.interval.ms", "session.timeout.ms", "assignment.interval.ms",
		"record.lock.duration.ms", "delivery.count.limit", "partition.max.record.locks"),
	withinBounds("group.streams.", "heartbeat.interval.ms", "session.timeout.ms", "assignment.interval.ms"),
	[]order{
		{low: "group.streams.heartbeat.interval.ms", high: "group.streams.session.timeout.ms", strict: true},
		{low: "group.streams.num.standby.replicas", high: "group.streams.max.standby.replicas"},
		{low: "group.consumer.heartbeat.interval.ms", high: "group.consumer.session.timeout.ms", strict: true},
		{low: "group.share.heartbeat.interval.ms", high: "group.share.session.timeout.ms", strict: true},
		{low: "group.share.max.size", high: "group.share.max.share.sessions"},
		{low: "log.cleaner.min.compaction.lag.ms", high: "log.cleaner.max.compaction.lag.ms"},
	},
)

// withinBounds returns the checks of keys that have a minimum key and a maximum key.
func withinBounds(prefix string, names ...string) (all []order) {
	for _, name := range names {
		low := prefix + "min." + name
		value := prefix + name
		high := prefix + "max." + name
		all = append(all, order{low: low, high: high}, order{low: low, high: value}, order{low: value, high: high})
	}
	return all
}

func (c *Config) checkOrder() {
	for again := true; again; { // Each round resets a key, and the defaults have no conflict.
		again = c.resetLenientConflict()
	}
	for _, o := range ordered {
		c.problem(c.conflict(o))
	}
}

// resetLenientConflict restores the defaults of the first two lenient keys that conflict, and reports whether it did.
func (c *Config) resetLenientConflict() bool {
	for _, o := range ordered {
		if err := c.conflict(o); err != nil && byName[o.low].Lenient {
			for _, k := range []*configkey.Key{byName[o.low], byName[o.high]} {
				c.values[k.Name] = Value{Key: k, Text: k.Default}
			}
			c.adjusted = append(c.adjusted,
				fmt.Sprintf("%v; using their defaults, %s and %s", err, c.Text(o.low), c.Text(o.high)))
			return true
		}
	}
	return false
}

// conflict returns an error if the two keys are out of order.
func (c *Config) conflict(o order) error {
	low := c.Int(o.low)
	high := c.Int(o.high)
	if low < high || (!o.strict && low == high) {
		return nil
	}
	relation := "more than"
	if o.strict {
		relation = "not less than"
	}
	where := o.low
	if c.values[where].place == "" {
		where = o.high
	}
	return c.at(where, fmt.Errorf("%w: %s=%d is %s %s=%d", ErrInvalid, o.low, low, relation, o.high, high))
}

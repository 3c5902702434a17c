package catalog

import (
	"strconv"
	"strings"
	"time"
)

// The offsets of a copied topic depend on the time at which its copy ended, so that time must outlive Import.Record.
// It is stored among the feature levels: unlike the tables, these reach all volumes, and every version keeps the keys
// that it does not know. There is at most one key for each topic that existed at the last call of KeepCopyEnds.
const copyEndPrefix = "copy.ended."

func copyEndKey(id [16]byte) string { return copyEndPrefix + formatID(id) }

// KeepCopyEnds durably stores when the copies of topics ended, by topic id. It drops the times of deleted topics.
func (c *Catalog) KeepCopyEnds(ends map[[16]byte]time.Time) error {
	return c.committer.propose(func(t *tx) error {
		current := t.brokers[featuresName]
		next := map[string]string{}
		for key, value := range current {
			if !strings.HasPrefix(key, copyEndPrefix) {
				next[key] = value
			}
		}
		for id := range t.topics {
			key := copyEndKey(id)
			if !ends[id].IsZero() {
				next[key] = strconv.FormatInt(ends[id].UnixMilli(), 10)
			} else if current[key] != "" {
				next[key] = current[key]
			}
		}
		if settings := difference(current, next); len(settings) > 0 {
			t.add(change{kind: kindBrokerConfig, name: featuresName, settings: settings})
		}
		return nil
	})
}

// CopyEnd returns the time that KeepCopyEnds has stored for a topic, or zero.
func (c *Catalog) CopyEnd(id [16]byte) time.Time {
	millis, err := strconv.ParseInt(c.brokers.Load().features[copyEndKey(id)], 10, 64)
	if err != nil {
		return time.Time{}
	}
	return time.UnixMilli(millis)
}

package manager

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

// Retention is suspended while a topic is copied, and applies as soon as it is open. This file has the warnings about
// the records that it would then remove.

const (
	retentionMillis = "retention.ms"
	retentionBytes  = "retention.bytes"
	unlimited       = math.MaxInt64

	expiredAgeMax = 10 * time.Second // of an observation of the source that is used again
)

// limitOf parses the value of a key of retention. It returns unlimited for a negative value, and for no number.
func limitOf(value string) int64 {
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil || n < 0 {
		return unlimited
	}
	return n
}

// retentionOf returns the limits that apply here to a topic with the given overrides.
func (m *Manager) retentionOf(overrides map[string]string) (millis, bytes int64) {
	value := func(key string) string { return m.opts.Catalog.TopicValue(key, overrides) }
	if !strings.Contains(value("cleanup.policy"), "delete") {
		return unlimited, unlimited
	}
	return limitOf(value(retentionMillis)), limitOf(value(retentionBytes))
}

// retainsLess reports whether a limit of a topic's copy may be below that of its source.
func (m *Manager) retainsLess(name string, source survey.Topic) bool {
	overrides, _ := m.settings(name, source)
	millis, bytes := m.retentionOf(overrides)
	deletes := strings.Contains(source.Setting("cleanup.policy"), "delete")
	isShorter := millis < limitOf(source.Setting(retentionMillis))
	return !deletes || isShorter || bytes < limitOf(source.Setting(retentionBytes))
}

// addRetention adds the warning that a limit will remove some records of a topic.
func (c *comparison) addRetention(name, key string, limit int64, records string) {
	c.add(migrate.OfSettings, migrate.Warning, name, "with %s=%d, this cluster may delete the oldest %s within minutes of finish; to keep them, set %s=true here before finish, and raise the topic's setting after it", key, limit, records, catalog.HoldKey)
}

// adviseRetention examines the records on the source. It sends requests for each distinct limit, not for each topic.
func (m *Manager) adviseRetention(
	ctx context.Context, l *link, names []string, topics map[string]survey.Topic,
) []migrate.Difference {
	ctx, cancel := context.WithTimeout(ctx, listingTimeout)
	defer cancel()
	now := time.Now().UnixMilli()
	byMillis := map[int64][]string{}
	bytesOf := map[string]int64{}
	for _, name := range filter(names, func(name string) bool { return topics[name].Own != nil }) {
		overrides, _ := m.settings(name, topics[name])
		millis, bytes := m.retentionOf(overrides)
		if millis < now && !m.isEmptyCopy(name) { // A longer retention reaches back before 1970, and removes nothing.
			byMillis[millis] = append(byMillis[millis], name)
		}
		if bytes != unlimited {
			bytesOf[name] = bytes
		}
	}
	var c comparison
	for millis, names := range byMillis {
		c.addExpired(ctx, l, names, millis)
	}
	c.addOversized(ctx, l, topics, bytesOf)
	return c.differences
}

// isEmptyCopy reports whether a topic is being copied from one that had no records a moment ago.
func (m *Manager) isEmptyCopy(name string) bool {
	t, exists := m.opts.Catalog.Topic(name)
	if !exists || !t.Import.ReadOnly {
		return false
	}
	size := m.lastKnown(decode(t))
	return size.start == size.end && time.Since(size.at) < expiredAgeMax
}

// addExpired adds the topics that have records older than millis.
func (c *comparison) addExpired(ctx context.Context, l *link, names []string, millis int64) {
	counts, err := l.offsetsOlderThan(ctx, names, millis)
	for _, name := range names {
		switch n := counts[l.source.Rename.Remote(name)]; {
		case err != nil:
			c.addRetentionUnknown(name, retentionMillis, err)
		case n > 0 && l.rules().countsExpired:
			c.addRetention(name, retentionMillis, millis, offsets(n))
		case n > 0: // Without the number, the many topics of a move share a line.
			c.addRetention(name, retentionMillis, millis, "records")
		}
	}
}

// expiredOffsets is a result of offsetsOlderThan.
type expiredOffsets struct {
	names  []string
	counts map[string]int64
	at     time.Time
}

// offsetsOlderThan is survey.Source.OffsetsBefore for an age. The comparisons of one finish share a recent result,
// because lookups by time read the source's disk.
func (l *link) offsetsOlderThan(ctx context.Context, names []string, millis int64) (map[string]int64, error) {
	if last := l.expired[millis]; time.Since(last.at) < expiredAgeMax && slices.Equal(last.names, names) {
		return last.counts, nil
	}
	now := time.Now()
	counts, err := l.survey.OffsetsBefore(ctx, l.remoteNames(names), now.UnixMilli()-millis)
	if err == nil {
		l.expired[millis] = expiredOffsets{names: names, counts: counts, at: now}
	}
	return counts, err
}

// addOversized adds the topics that have a partition above their limit.
func (c *comparison) addOversized(
	ctx context.Context, l *link, topics map[string]survey.Topic, limits map[string]int64,
) {
	limited := map[string]survey.Topic{}
	for name := range limits {
		limited[l.source.Rename.Remote(name)] = topics[name]
	}
	sizes, err := l.survey.Sizes(ctx, limited)
	if err == nil {
		err = errors.New("the source did not report the size, which needs DESCRIBE on its cluster")
	}
	for _, name := range slices.Sorted(maps.Keys(limits)) {
		switch size, found := sizes[l.source.Rename.Remote(name)]; {
		case !found || size.Bytes < 0:
			c.addRetentionUnknown(name, retentionBytes, err)
		case size.LargestPartition() > limits[name]:
			c.addRetention(name, retentionBytes, limits[name], "records")
		}
	}
}

func (c *comparison) addRetentionUnknown(name, key string, err error) {
	c.add(migrate.OfSettings, migrate.Warning, name,
		"failed to check whether %s will delete copied records: %v", key, err)
}

// adviseRetentionHere is like adviseRetention for copies whose source cannot be examined. It goes by the local logs.
func (m *Manager) adviseRetentionHere(ctx context.Context, cs copies) []migrate.Difference {
	var c comparison
	r := m.poll(ctx, cs)
	now := time.Now().UnixMilli()
	for _, t := range cs {
		millis, bytes := m.retentionOf(t.Overrides())
		list := r.of(t)
		if slices.ContainsFunc(list, func(p migrate.Progress) bool { return p.Oldest > 0 && now-p.Oldest > millis }) {
			c.addRetention(t.Name, retentionMillis, millis, "records")
		}
		if slices.ContainsFunc(list, func(p migrate.Progress) bool { return p.Size > bytes }) {
			c.addRetention(t.Name, retentionBytes, bytes, "records")
		}
		i := slices.IndexFunc(list, func(p migrate.Progress) bool { return !p.Loaded })
		if i >= 0 && min(millis, bytes) != unlimited {
			c.addRetentionUnknown(t.Name, "retention", errors.New(list[i].Problem))
		}
	}
	return c.differences
}

package manager

import (
	"context"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"

	"ottla/internal/base/phrase"
	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/batch"
	"ottla/internal/protocol/migrate"
)

const (
	// schemasTopic is where Confluent's schema registry and Karapace store their schemas by default.
	schemasTopic = "_schemas"
	autoCreate   = "auto.create.topics.enable"
	// producerBytesInFlight is what Java's producer sends to a partition before it waits for a response, with its
	// defaults: five requests, each with a batch of 16 KiB.
	producerBytesInFlight = 5 * 16 << 10
)

// brokerLimit is a setting of brokers that an application may rely on, and that no topic carries with it.
type brokerLimit struct {
	key     string
	minimum bool   // a higher value is the stricter one
	effect  string // of a stricter value
}

var brokerLimits = []brokerLimit{
	{key: "offsets.retention.minutes", effect: "a group that pauses for longer loses its offsets"},
	{key: "offset.metadata.max.bytes", effect: "a commit with more metadata fails"},
	{key: "transaction.max.timeout.ms", effect: "a producer with a longer transaction.timeout.ms cannot start"},
	{key: "transactional.id.expiration.ms", effect: "a transactional producer that is idle for longer fails"},
	{key: "producer.id.expiration.ms", effect: "a batch that is retried later is stored twice"},
	{
		key:     "group.min.session.timeout.ms",
		minimum: true,
		effect:  "a consumer with a shorter session.timeout.ms cannot join",
	},
	{key: "group.max.session.timeout.ms", effect: "a consumer with a longer session.timeout.ms cannot join"},
	{key: "group.max.size", effect: "further members cannot join"},
	{key: "group.consumer.max.size", effect: "further members cannot join"},
	{key: "group.consumer.session.timeout.ms", effect: "a member that pauses for longer loses its partitions"},
	{key: "group.share.max.size", effect: "further members cannot join"},
	{key: "group.share.record.lock.duration.ms", effect: "a job that takes longer is delivered again"},
	{key: "group.share.delivery.count.limit", effect: "a job is dropped after fewer attempts"},
	{key: "socket.request.max.bytes", effect: "a larger request closes its connection"},
	{key: "max.connections", effect: "further clients cannot connect"},
	{key: "max.connections.per.ip", effect: "further clients cannot connect"},
	{key: autoCreate, effect: "an application cannot create a topic by writing to it"},
}

// oldFormat matches the values of message.format.version before 0.11.
var oldFormat = regexp.MustCompile(`^0\.(8|9|10)(\.|$)`)

// advise returns the differences that outlast a move, and so are no reason to refuse it. topics is the result of
// survey.Source.Topics for the names.
func (m *Manager) advise(
	ctx context.Context, l *link, names []string, topics map[string]survey.Topic, p policy,
) []migrate.Difference {
	if len(names) == 0 {
		return nil
	}
	examined := names
	if p.copy.expectsRetention {
		examined = filter(names, func(name string) bool { return m.retainsLess(name, topics[name]) })
	}
	retention := m.adviseRetention(ctx, l, examined, topics)
	ctx, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	return slices.Concat(retention, p.advise(ctx, m, l, names, topics))
}

func (m *Manager) adviseLimits(ctx context.Context, l *link) (out []migrate.Difference) {
	var keys []string
	for _, limit := range brokerLimits {
		if m.opts.Settings[limit.key] != "" {
			keys = append(keys, limit.key)
		}
	}
	if len(keys) == 0 {
		return nil
	}
	sourceValues, err := l.survey.BrokerSettings(ctx, keys)
	if err != nil {
		const failure = "failed to read the limits of the source's brokers, which may be higher than those here: "
		reason := failure + err.Error()
		return []migrate.Difference{{Kind: migrate.OfSettings, Severity: migrate.Warning, Name: "*", Reason: reason}}
	}
	for _, limit := range brokerLimits {
		own := m.opts.Settings[limit.key]
		// The brokers of a source may differ, and an application may rely on the one that allows the most.
		loosest := own
		for _, value := range sourceValues[limit.key] {
			if limit.isStricter(loosest, value) {
				loosest = value
			}
		}
		if loosest != own {
			out = append(out, migrate.Difference{
				Kind:     migrate.OfSettings,
				Severity: migrate.Warning,
				Name:     limit.key,
				Reason:   fmt.Sprintf("the source's brokers have %s, but this cluster has %s, so %s; set the source's value here", loosest, own, limit.effect),
			})
		}
	}
	return out
}

// isStricter reports whether the value a allows less than b. Kafka's default of "no limit" does not count for b,
// because it is no evidence of what applications need.
func (l brokerLimit) isStricter(a, b string) bool {
	x, errA := strconv.ParseInt(a, 10, 64)
	y, errB := strconv.ParseInt(b, 10, 64)
	switch {
	case errA != nil || errB != nil:
		return a == "false" && b == "true"
	case l.minimum:
		return x > y
	}
	return x < y && (y != math.MaxInt32 || !slices.Contains(unlimitedByDefault, l.key))
}

var unlimitedByDefault = []string{
	"group.max.size", "group.consumer.max.size", "max.connections", "max.connections.per.ip",
}

// adviseVersion lists the checks that an old source does not allow, and the clients that only it may serve.
func adviseVersion(
	ctx context.Context, l *link, names []string, topics map[string]survey.Topic,
) (out []migrate.Difference) {
	add := func(kind migrate.Kind, severity migrate.Severity, name, reason string) {
		out = append(out, migrate.Difference{Kind: kind, Severity: severity, Name: name, Reason: reason})
	}
	lacksID := func(name string) bool { return topics[name].Partitions > 0 && topics[name].ID == "" }
	if slices.ContainsFunc(names, lacksID) {
		add(migrate.OfTopics, migrate.Note, "*", "the source has topics without ids, as all are before Kafka 2.8, so a recreated topic is recognized only by its records and leader epochs; do not recreate one during the copy")
	}
	features, err := l.survey.Features(ctx)
	if err != nil {
		add(migrate.OfSettings, migrate.Warning, "*", fmt.Sprintf("failed to read the version of the source: %v", err))
		return out
	}
	if features.OldClients {
		add(migrate.OfSettings, migrate.Note, "*", "the source is older than Kafka 4, and accepts old request versions that Ottla rejects, such as those of kafka-node; before the cut-over, find and upgrade such clients with the source's metric DeprecatedRequestsPerSec (from Kafka 3.7) or its request log; see docs/migrate/differences.md")
	}
	if !features.StableOffsets {
		add(migrate.OfOffsets, migrate.Note, "*", "Kafka before 2.5 does not report offsets that an open transaction is about to commit; let transactional applications complete their transactions before the cut-over")
	}
	for _, name := range names {
		if features.OldFormats && oldFormat.MatchString(topics[name].Setting("message.format.version")) {
			add(migrate.OfRecords, migrate.Warning, name, "the source stores new records in a format from before Kafka 0.11, at which a copy stalls; raise message.format.version there")
		}
	}
	return out
}

// adviseExpanding returns a difference for each topic whose sample has a batch that a producer could not write here.
// Kafka does not limit the decompressed size of a batch.
func adviseExpanding(f findings) (out []migrate.Difference) {
	for _, name := range slices.Sorted(maps.Keys(f.sample.Expanding)) {
		b := f.sample.Expanding[name]
		allowed, _ := strconv.ParseInt(f.topics[name].Setting("max.message.bytes"), 10, 64) // 0 if unknown
		size := fmt.Sprint(b.Bytes, " bytes")
		remedy := "raise max.message.bytes on the source to more than that"
		if b.Bytes > batch.DecompressedBytesMax {
			size = "more than 1 GiB"
			remedy = "no setting allows that, so make them send smaller batches"
		} else if b.Bytes <= allowed {
			continue
		}
		out = append(out, migrate.Difference{
			Kind:     migrate.OfRecords,
			Severity: migrate.Warning,
			Name:     name,
			Reason:   fmt.Sprintf("the batch at offset %d of partition %d decompresses to %s; it is copied, but producers get MESSAGE_TOO_LARGE for such a batch here; %s", b.Offset, b.Partition, size, remedy),
		})
	}
	return out
}

// busyTopics returns a difference for each topic that one producer with default settings could not keep up with here.
// It is of use only before a copy, whose large commits raise the latency.
func (m *Manager) busyTopics(ctx context.Context, l *link, sizes map[string]survey.Size) (out []migrate.Difference) {
	latency := m.opts.CommitLatency()
	if latency <= 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	limit := producerBytesInFlight / latency.Seconds()
	rates, err := l.survey.BusyTopics(ctx, sizes, limit)
	add := func(name, finding string) {
		out = append(out, migrate.Difference{
			Kind:     migrate.OfRecords,
			Severity: migrate.Warning,
			Name:     name,
			Reason: fmt.Sprintf("%s; a commit here takes about %.3g ms, so a Java producer with default settings writes at most %s/s to a partition; raise its batch.size",
				finding, latency.Seconds()*1000, phrase.Bytes(limit)),
		})
	}
	for _, name := range slices.Sorted(maps.Keys(rates)) {
		add(name, fmt.Sprintf("a partition received about %s/s on the source", phrase.Bytes(rates[name])))
	}
	if err != nil {
		add("*", fmt.Sprintf("failed to read how fast the source is written (%v)", err))
	}
	return out
}

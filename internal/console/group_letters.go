package console

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/client/query"
)

// The page of a share group counts the group's dead letters, and lists the newest. It shows only where they and their
// originals are, and no content of a record, so it has no event in the audit trail.

const (
	// lettersShown is the number of dead letters on the page. The messages page has the others.
	lettersShown = 10
	// lettersScanMax and lettersTimeout limit the search, in records and in time, so that the page stays fast.
	lettersScanMax, lettersTimeout = 10_000, 3 * time.Second
)

// groupLetters describes the dead letters of one group. It is immutable, because refreshes share it.
type groupLetters struct {
	Topic        *query.DeadLetterTopic // nil if the group has none, or if TopicMissing is set
	TopicMissing string                 // why the topic is unknown

	Rows    []letterRow
	Count   int64  // query.Unknown if the search has not run, or has found none in a part of the topic
	Partial bool   // Count is a lower bound
	Missing string // why the search has failed
	version topicVersion
}

// topicVersion changes when a topic gains or loses records. The zero value is that of no topic.
type topicVersion struct {
	id               [16]byte
	written, records int64
}

// letterRow is a dead letter without its content.
type letterRow struct {
	Partition  int32
	Offset     int64
	Time       time.Time
	Original   *query.DeadLetter // only its position; nil if that is invalid
	Deliveries int64
	Cause      string
}

// groupLetters looks up the dead letters of a group. A refresh keeps the settings that the page has read, and repeats
// the search only if the topic has changed.
func (r *request) groupLetters(group string) *groupLetters {
	key := seriesKey{r.user.owner(), "letters", group}
	var last *groupLetters
	if r.isRefresh() {
		r.console.letters.update(key, time.Now(), func(kept **groupLetters) { last = *kept })
	}
	if last == nil {
		last = &groupLetters{}
		last.Topic, last.TopicMissing = r.deadLetterTopic(group)
	}
	l := r.findLetters(group, last)
	r.console.letters.update(key, time.Now(), func(kept **groupLetters) { *kept = l })
	return l
}

// deadLetterTopic returns nil if the group has no dead-letter topic, or with the reason why that is unknown.
func (r *request) deadLetterTopic(group string) (_ *query.DeadLetterTopic, missing string) {
	wanted := need("DESCRIBE_CONFIGS", "group", group)
	if r.lacks(wanted) {
		return nil, r.howToGet(wanted)
	}
	t := r.cluster.DeadLetterTopics(r.ctx, group)[group]
	if t.Name == "" {
		return nil, r.errorText(r.needing(t.Err, wanted))
	}
	return &t, ""
}

// findLetters returns last if that is still current, and else the result of a new search in its topic.
func (r *request) findLetters(group string, last *groupLetters) *groupLetters {
	l := &groupLetters{Topic: last.Topic, TopicMissing: last.TopicMissing, Count: query.Unknown}
	if l.Topic == nil {
		return l
	}
	wanted := need("READ", "topic", l.Topic.Name)
	if r.lacks(wanted) {
		l.Missing = r.howToGet(wanted)
		return l
	}
	ctx, cancel := context.WithTimeout(r.ctx, lettersTimeout)
	defer cancel()
	t, err := r.cluster.Topic(ctx, l.Topic.Name)
	if errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.InvalidTopicException) {
		l.Count = 0
		return l
	}
	if err == nil {
		err = r.cluster.FindOffsets(ctx, t)
	}
	if err == nil {
		l.version = topicVersion{t.ID, t.Written(), t.Records()}
		isUnchanged := l.version == last.version && l.version.written > 0
		// A search that has failed is repeated even if the topic is unchanged.
		if isUnchanged && last.Missing == "" {
			return last
		}
		err = l.search(ctx, r.cluster, group)
	}
	if err != nil && ctx.Err() != nil {
		l.Missing = "The search has reached its time limit."
	} else {
		l.Missing = r.errorText(r.needing(err, wanted))
	}
	return l
}

// search reads the newest records of the topic. After an error, l has the dead letters that were found until then.
func (l *groupLetters) search(ctx context.Context, cluster *query.Client, group string) error {
	var unreadable error
	at, err := cluster.Read(ctx, query.Read{
		Topic:         l.Topic.Name,
		Partition:     query.AllPartitions,
		PartitionsMax: readPartitionsMax,
		From:          query.FromNewest,
		Limit:         lettersShown,
		ScanMax:       lettersScanMax,
		Match:         func(record *kgo.Record) bool { return query.IsLetterOf(record, group) },
	}, query.Sink{
		Record: func(record *query.Record) error {
			l.Rows = append(l.Rows, letterRowOf(record))
			return nil
		},
		Problem: func(err error) { unreadable = invalid("Failed to read a part of the topic: %v.", err) },
	})
	err = cmp.Or(err, unreadable)
	l.Partial = err != nil || at.Partial || at.Partitions > readPartitionsMax
	// Finding none in a part of the topic proves nothing, so the count then remains unknown.
	if at.Found > 0 || !l.Partial {
		l.Count = at.Found
	}
	return err
}

func letterRowOf(record *query.Record) letterRow {
	row := letterRow{
		Partition:  record.Partition,
		Offset:     record.Offset,
		Time:       record.Timestamp,
		Deliveries: query.Unknown,
		Cause:      unknown,
	}
	letter := query.AsDeadLetter(&record.Record)
	if !letter.HasPlace() {
		return row
	}
	// Only the position is copied, because the page must show no content of a record.
	row.Original = &query.DeadLetter{TopicPartition: letter.TopicPartition, Offset: letter.Offset}
	row.Deliveries = letter.Deliveries
	if letter.Rejected {
		row.Cause = "rejected"
	} else if letter.Exhausted {
		row.Cause = "no deliveries left"
	}
	return row
}

package cli

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/protocol/batch"
)

// recordLimits holds the constraints on produced records. Size limits apply to a batch containing only that record.
type recordLimits struct {
	client          int32 // --batch-bytes-max, before compression
	topic           int32 // max.message.bytes, after compression; 0 if unknown
	partitions      int32 // the topic's partition count; 0 if unknown
	retentionMillis int64 // 0 if it is unknown, or if records are not deleted by age
	compressed      bool
	needsKey        bool // the topic is compacted
	appendTime      bool // the broker sets the timestamps
}

// largeRecord describes a record that was rejected as too large.
type largeRecord struct {
	line  int
	bytes int64 // uncompressed size of a batch containing only this record
}

// setFromConfigs reads the limits from the topic's configuration.
func (l *recordLimits) setFromConfigs(configs []kadm.Config) {
	deletes := false
	for _, c := range configs {
		if n, err := strconv.ParseInt(c.MaybeValue(), 10, 64); err == nil && c.Key == "retention.ms" {
			l.retentionMillis = max(n, 0)
		}
		if n, err := strconv.ParseInt(c.MaybeValue(), 10, 32); err == nil && c.Key == "max.message.bytes" {
			l.topic = int32(n)
		}
		if c.Key == "message.timestamp.type" {
			l.appendTime = c.MaybeValue() == "LogAppendTime"
		}
		if c.Key == "cleanup.policy" {
			l.needsKey = strings.Contains(c.MaybeValue(), "compact")
			deletes = strings.Contains(c.MaybeValue(), "delete")
		}
	}
	// retention.ms has no effect unless the policy includes delete. The keys may come in any order.
	if !deletes {
		l.retentionMillis = 0
	}
}

// expired reports whether retention may immediately delete a record that is written with the given timestamp.
func (l *recordLimits) expired(timestamp time.Time) bool {
	return !l.appendTime && l.retentionMillis > 0 && !timestamp.IsZero() &&
		time.Since(timestamp).Milliseconds() > l.retentionMillis
}

// maxBatchBytes returns the client's batch size limit. It respects the topic's limit where possible, so that small
// records are not rejected merely because they share a batch.
func (l *recordLimits) maxBatchBytes() int32 {
	const (
		lengthBytes = 4   // kgo includes the length prefix in the batch size; the broker does not
		minBytes    = 512 // the smallest limit that kgo accepts
	)
	if l.topic > 0 && l.topic < l.client-lengthBytes && !l.compressed {
		return max(l.topic+lengthBytes, minBytes)
	}
	return l.client
}

// tooLargeError returns an error with the record's line number and every limit that it exceeds.
func (l *recordLimits) tooLargeError(r *largeRecord) error {
	// The record fits on its own, so the compressed batch as a whole was too large.
	if l.topic > 0 && r.bytes <= int64(min(l.client, l.topic)) {
		return fmt.Errorf("the batch containing line %d exceeds the topic's max.message.bytes=%d: use --batch-bytes-max=%d", r.line, l.topic, l.topic)
	}
	var over []string
	if r.bytes > int64(l.client) {
		over = append(over, fmt.Sprintf("--batch-bytes-max=%d", l.client))
	}
	// The topic's limit applies after compression. So a compressed record is known to exceed it only if the client's
	// limit was not the cause.
	overTopic := l.topic > 0 && r.bytes > int64(l.topic) && (!l.compressed || len(over) == 0)
	switch {
	case overTopic:
		over = append(over, fmt.Sprintf("the topic's max.message.bytes=%d", l.topic))
	case len(over) == 0:
		over = append(over, "the topic's max.message.bytes")
	}
	return fmt.Errorf("line %d is too large: as a batch it takes %d bytes, more than %s",
		r.line, r.bytes, strings.Join(over, " and "))
}

// batchBytes returns the size of an uncompressed batch containing only r, or 0 if no such batch can be built.
func batchBytes(r *kgo.Record) int64 {
	one := batch.Record{Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		one.Headers = append(one.Headers, batch.RecordHeader{Key: h.Key, Value: h.Value})
	}
	b, err := batch.Build(nil, batch.Header{}, 0, []batch.Record{one})
	if err != nil {
		return 0
	}
	return int64(len(b))
}

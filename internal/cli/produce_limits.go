package cli

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/batch"
)

// recordLimits are what a record must meet. Sizes are those of the batch that holds it alone.
type recordLimits struct {
	client     int32 // --batch-bytes-max, before compression
	topic      int32 // max.message.bytes, after compression; 0: not known
	partitions int32 // of the topic; 0: not known
	compressed bool
	needsKey   bool // the topic is compacted
	appendTime bool // the broker sets the timestamps
}

// largeRecord is one that was refused.
type largeRecord struct {
	line  int
	bytes int64 // of a batch with nothing else, not compressed
}

// take reads the topic's limits.
func (l *recordLimits) take(configs []kadm.Config) {
	for _, c := range configs {
		if n, err := strconv.ParseInt(c.MaybeValue(), 10, 32); err == nil && c.Key == "max.message.bytes" {
			l.topic = int32(n)
		}
		if c.Key == "message.timestamp.type" {
			l.appendTime = c.MaybeValue() == "LogAppendTime"
		}
		if c.Key == "cleanup.policy" {
			l.needsKey = strings.Contains(c.MaybeValue(), "compact")
		}
	}
}

// batch is how large the client may make a batch. Small records must not be refused because they share one.
func (l *recordLimits) batch() int32 {
	const (
		lengthBytes = 4   // the client counts them, the broker does not
		least       = 512 // that kgo takes
	)
	if l.topic > 0 && l.topic < l.client-lengthBytes && !l.compressed {
		return max(l.topic+lengthBytes, least)
	}
	return l.client
}

// refused names the line and every limit that it exceeds.
func (l *recordLimits) refused(r *largeRecord) error {
	if l.topic > 0 && r.bytes <= int64(min(l.client, l.topic)) { // compressed: what is sent together was too large
		return fmt.Errorf("line %d and others, sent as one batch, take more than the topic's max.message.bytes=%d: give --batch-bytes-max=%d", r.line, l.topic, l.topic)
	}
	var over []string
	if r.bytes > int64(l.client) {
		over = append(over, fmt.Sprintf("--batch-bytes-max=%d", l.client))
	}
	switch {
	case l.topic > 0 && r.bytes > int64(l.topic) && (!l.compressed || len(over) == 0):
		over = append(over, fmt.Sprintf("the topic's max.message.bytes=%d", l.topic))
	case len(over) == 0:
		over = append(over, "the topic's max.message.bytes")
	}
	return fmt.Errorf("line %d is too large: as a batch it takes %d bytes, more than %s", r.line, r.bytes, strings.Join(over, " and "))
}

// batchBytes is what a record takes as a batch of its own.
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

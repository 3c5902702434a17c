package console

import (
	"errors"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/query"
)

func (r *request) send() error {
	partition, partitionErr := r.integer("to", query.AllPartitions, 0, math.MaxInt32)
	headers, err := r.pairs("headers")
	if err = errors.Join(partitionErr, err); err != nil {
		return err
	}
	// Browsers send each line break of a text area as CR LF.
	record := &kgo.Record{Topic: r.get("topic"), Partition: int32(partition), Value: []byte(strings.ReplaceAll(r.PostFormValue("value"), "\r\n", "\n"))}
	if key := r.PostFormValue("key"); key != "" {
		record.Key = []byte(key)
	}
	if r.PostFormValue("null") != "" {
		if len(record.Value) > 0 {
			return invalid("A tombstone has no value. Remove the value, or clear the tombstone checkbox.")
		}
		record.Value = nil
	}
	for _, h := range headers {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: h[0], Value: []byte(h[1])})
	}
	return r.sendRecord(record)
}

// sendAgain appends the key, value and headers of a record to its partition, byte for byte.
func (r *request) sendAgain() error {
	old, err := r.record()
	if err != nil {
		return err
	}
	return r.sendRecord(&kgo.Record{Topic: old.Topic, Partition: old.Partition, Key: old.Key, Value: old.Value, Headers: slices.Clone(old.Headers)})
}

func (r *request) sendRecord(record *kgo.Record) error {
	sent, err := r.cluster.Send(r.ctx, record)
	if err != nil {
		return err
	}
	// Show the topic's page if the record cannot be read back, for example because the user may only write.
	if _, err := r.cluster.Record(r.ctx, query.TopicPartition{Topic: sent.Topic, Partition: sent.Partition}, sent.Offset); err != nil {
		return r.done("written", "/topic", "name", sent.Topic)
	}
	return r.done("sent", "/message", "topic", sent.Topic, "partition", sent.Partition, "offset", sent.Offset)
}

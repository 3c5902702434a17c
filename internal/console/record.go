package console

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"

	"ottla/internal/client/query"
)

// record returns the untruncated record specified in the URL.
func (r *request) record() (*query.Record, error) {
	partition, partitionErr := r.integer("partition", 0, 0, math.MaxInt32)
	offset, err := r.integer("offset", 0, 0, math.MaxInt64)
	if err = errors.Join(partitionErr, err); err != nil {
		return nil, err
	}
	return r.cluster.Record(r.ctx, query.TopicPartition{Topic: r.get("topic"), Partition: int32(partition)}, offset)
}

func (r *request) message() error {
	f, err := r.formatter(wholeBytes)
	if err != nil {
		return err
	}
	record, err := r.record()
	if err != nil {
		return err
	}
	if r.get("raw") != "" {
		name := fmt.Sprintf("%s-%d-%d.bin", record.Topic, record.Partition, record.Offset)
		r.attachment(name, "application/octet-stream")
		_, _ = r.Write(record.Value) // the browser may have disconnected
		return nil
	}
	if r.get("copy") != "" {
		text, isBase64 := asTyped(record.Value)
		if decoded, _, err := f.decode(&record.Record, false); err == nil {
			text = string(decoded)
			isBase64 = false
		}
		r.writer.Header().Set("Content-Type", "application/json")
		// The browser may have disconnected.
		_ = json.NewEncoder(r).Encode(map[string]any{"text": text, "base64": isBase64})
		return nil
	}
	row := f.row(record)
	title := fmt.Sprintf("Record %d of %s, partition %d", record.Offset, record.Topic, record.Partition)
	return r.show("message", "messages", title, row)
}

// RecordLink returns the URL of a page about the record in Data. It keeps the choices that affect the record's display.
func (p *page) RecordLink(to string, pairs ...any) string {
	row, _ := p.Data.(recordRow)
	pairs = append(pairs,
		"topic", row.Topic, "partition", row.Partition, "offset", row.Offset,
		"format", p.Get("format"), "message", p.Get("message"))
	return p.Link(to, pairs...)
}

package console

import (
	"errors"
	"fmt"
	"math"

	"ottla/internal/query"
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
		r.attachment(fmt.Sprintf("%s-%d-%d.bin", record.Topic, record.Partition, record.Offset), "application/octet-stream")
		_, _ = r.Write(record.Value) // the browser may have disconnected
		return nil
	}
	return r.show("message", "messages", fmt.Sprintf("Record %d of %s, partition %d", record.Offset, record.Topic, record.Partition), f.row(record))
}

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
)

// leanVersion is the last version of Fetch that identifies topics by name.
const leanVersion = 12

// leanConsumer is a minimal consumer. It uses so little processor time that the broker is the bottleneck. It fetches
// with the default sizes of Kafka's Java consumer, and decodes only the headers of the batches.
type leanConsumer struct {
	topic      string
	partitions []int32
	until      time.Time     // the topic is reread until this time; if zero, it is read once
	follows    bool          // at the end of a partition, wait for new records until the context is done
	minBytes   int32         // 0 means 1
	end        int64         // the offset at which a partition counts as read; 0 means its end
	records    *atomic.Int64 // counts the received records
}

func (c leanConsumer) run(ctx context.Context, address string) error {
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer socket.Close()
	if err := socket.SetDeadline(time.Now().Add(toolMax)); err != nil {
		return err
	}
	request := kmsg.NewPtrFetchRequest()
	request.Version = leanVersion
	request.MaxBytes = 50 << 20
	request.MinBytes = max(c.minBytes, 1)
	request.MaxWaitMillis = 500
	request.Topics = []kmsg.FetchRequestTopic{{Topic: c.topic}}
	wanted := &request.Topics[0].Partitions
	for _, index := range c.partitions {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition = index
		p.PartitionMaxBytes = 1 << 20
		*wanted = append(*wanted, p)
	}
	to := &conn{Conn: socket}
	for len(*wanted) > 0 && ctx.Err() == nil && (c.until.IsZero() || time.Now().Before(c.until)) {
		response, err := call[*kmsg.FetchResponse](to, request)
		if err != nil {
			return err
		}
		if len(response.Topics) != 1 || len(response.Topics[0].Partitions) != len(*wanted) {
			return errors.Join(errors.New("a response lacks partitions"), kerr.ErrorForCode(response.ErrorCode))
		}
		for i, p := range response.Topics[0].Partitions {
			if err := c.advance(&(*wanted)[i], p); err != nil {
				return fmt.Errorf("partition %d: %w", p.Partition, err)
			}
		}
		*wanted = slices.DeleteFunc(*wanted, func(p kmsg.FetchRequestTopicPartition) bool { return p.FetchOffset < 0 })
	}
	return ctx.Err()
}

// advance moves the fetch offset past the complete batches in p, and counts their records. At the end of the partition
// it sets the offset to 0 if the topic is to be reread, and to -1 if it is read once.
func (c leanConsumer) advance(wanted *kmsg.FetchRequestTopicPartition, p kmsg.FetchResponseTopicPartition) error {
	if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
		return err
	}
	from := wanted.FetchOffset
	for data := p.RecordBatches; len(data) >= batch.HeaderSize; {
		h, err := batch.DecodeHeader(data)
		if err != nil || h.BaseOffset != wanted.FetchOffset {
			return errors.Join(fmt.Errorf("received no batch at offset %d", wanted.FetchOffset), err)
		}
		if h.Size() > int64(len(data)) {
			break // Kafka may truncate the last batch at the fetch size limit.
		}
		wanted.FetchOffset = h.LastOffset() + 1
		data = data[h.Size():]
	}
	c.records.Add(wanted.FetchOffset - from)
	if wanted.FetchOffset >= cmp.Or(c.end, p.HighWatermark) && !c.follows {
		wanted.FetchOffset = 0
		if c.until.IsZero() {
			wanted.FetchOffset = -1
		}
	}
	return nil
}

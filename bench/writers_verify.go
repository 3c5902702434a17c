package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// verify reads the producer's partitions from the start. They must hold exactly the acknowledged records, in order.
func (p *producer) verify(ctx context.Context) error {
	offsets := map[int32]int64{}
	return withConn(ctx, p.brokers, func(c *conn) error {
		for {
			topic := kmsg.FetchRequestTopic{Topic: p.topic}
			for _, partition := range p.partitions {
				if offsets[partition] < int64(p.acked) {
					topic.Partitions = append(topic.Partitions, kmsg.FetchRequestTopicPartition{
						Partition:          partition,
						CurrentLeaderEpoch: -1,
						FetchOffset:        offsets[partition],
						PartitionMaxBytes:  mib,
					})
				}
			}
			if len(topic.Partitions) == 0 {
				return nil
			}
			resp, err := call[*kmsg.FetchResponse](c, &kmsg.FetchRequest{
				Version:       11,
				ReplicaID:     -1,
				MaxWaitMillis: 500,
				MinBytes:      1,
				MaxBytes:      8 * mib,
				SessionEpoch:  -1,
				Topics:        []kmsg.FetchRequestTopic{topic},
			})
			if err == nil {
				err = p.verifyResponse(resp, offsets)
			}
			if err != nil {
				return err
			}
		}
	})
}

// verifyResponse checks the batches of a response, and advances the offsets past them.
func (p *producer) verifyResponse(resp *kmsg.FetchResponse, offsets map[int32]int64) error {
	for _, topic := range resp.Topics {
		for _, got := range topic.Partitions {
			err := kerr.ErrorForCode(got.ErrorCode)
			if err == nil && got.HighWatermark != int64(p.acked) {
				err = fmt.Errorf("the partition has %d records, but %d were acknowledged", got.HighWatermark, p.acked)
			}
			if err == nil {
				offsets[got.Partition], err = p.verifyBatches(got.Partition, offsets[got.Partition], got.RecordBatches)
			}
			if err != nil {
				return fmt.Errorf("failed to verify %s-%d at offset %d: %w",
					p.topic, got.Partition, offsets[got.Partition], err)
			}
		}
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

// verifyBatches checks batches that must start at offset, and returns the offset after the last good one.
func (p *producer) verifyBatches(partition int32, offset int64, data []byte) (int64, error) {
	for len(data) >= headerBytes {
		size := lengthAt + 4 + int(binary.BigEndian.Uint32(data[lengthAt:]))
		if size != len(p.bulk) && size != len(p.small) {
			return offset, fmt.Errorf("no batch of %d bytes was produced", size)
		}
		if size > len(data) { // A response may end with a part of a batch.
			break
		}
		b := data[:size]
		switch {
		case crc32.Checksum(b[attributesAt:], castagnoli) != binary.BigEndian.Uint32(b[crcAt:]):
			return offset, errors.New("the batch has a wrong checksum")
		case int64(binary.BigEndian.Uint64(b[producerAt:])) != p.id ||
			int32(binary.BigEndian.Uint32(b[size-markFromEnd:])) != partition:
			return offset, errors.New("the batch was produced to another partition")
		case int64(binary.BigEndian.Uint64(b)) != offset || int64(binary.BigEndian.Uint32(b[sequenceAt:])) != offset:
			return offset, errors.New("the batch belongs at another offset")
		}
		offset += int64(recordCount(b))
		data = data[size:]
	}
	return offset, nil
}

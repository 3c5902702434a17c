package faults

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/protocol/batch"
)

// A marker is a record with a unique value in the probe topic. It shows whether a fault has lost acknowledged records.

// writeMarkers returns the values that the partitions have acknowledged with acks=all, and updates c.leaders.
func (c *cluster) writeMarkers() (values []string, err error) {
	value := rand.Text()
	h := batch.Header{ProducerID: -1, ProducerEpoch: -1, BaseSequence: batch.NoSequence, LeaderEpoch: -1}
	record := batch.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(value)}
	records, err := batch.Build(nil, h, batch.CodecNone, []batch.Record{record})
	if err != nil {
		return nil, err
	}
	for p := range c.Partitions {
		values = append(values, markerOf(int32(p), value))
	}
	return values, c.writeToAll(context.Background(), records)
}

func markerOf(partition int32, value string) string { return fmt.Sprint(partition, "/", value) }

// readMarkers returns all markers. It writes new ones first, which show it the end of each partition.
func (c *cluster) readMarkers() (map[string]bool, error) {
	ends, err := c.writeMarkers()
	if err != nil {
		return nil, err
	}
	client, err := c.newDirect(kgo.ConsumeTopics(c.Probes), kgo.MetadataMinAge(probeInterval))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), c.Settle)
	defer cancel()
	found := map[string]bool{}
	for slices.ContainsFunc(ends, func(end string) bool { return !found[end] }) {
		if ctx.Err() != nil {
			return nil, errors.New("failed to read the probe topic to its end")
		}
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { found[markerOf(r.Partition, string(r.Value))] = true })
	}
	return found, nil
}

// Package convention finds out how the records of a topic are partitioned and encoded, so that a new record can follow
// them. Kafka stores neither fact: each producer chooses its own partitioner and serializer.
package convention

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"ottla/internal/client/query"
	"ottla/internal/schema"
)

const (
	// sampleMax is the number of newest records that stand for a topic, and samplePartitionsMax limits the partitions
	// from which they are read.
	sampleMax, samplePartitionsMax = 100, 100
	// sampleTimeout limits the reading, so that time remains for sending.
	sampleTimeout = 5 * time.Second
)

// Topic holds the conventions of a topic's newest records. It is not safe for concurrent use.
type Topic struct {
	// Err is the reason why the records could not be read, or not all of them.
	Err error

	name       string
	partitions int
	keys       map[string][]int32 // the partition of each record with a key, newest first
	usual      *partitioner       // nil if no known partitioner explains the keys

	session   *schema.Session
	message   string
	sample    []*query.Record
	encodings map[bool][]Encoding // of the sample, by Part.Key; filled on first use
}

// Of reads the newest records of a topic that has the given number of partitions. The session may be nil. Unless
// message is empty, it is the local Protobuf type of the values.
func Of(
	ctx context.Context, c *query.Client, topic string, partitions int, session *schema.Session, message string,
) *Topic {
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	t := &Topic{
		name:       topic,
		partitions: max(partitions, 1),
		keys:       map[string][]int32{},
		session:    session,
		message:    message,
		encodings:  map[bool][]Encoding{},
	}
	read := query.Read{
		Topic:         topic,
		Partition:     query.AllPartitions,
		PartitionsMax: samplePartitionsMax,
		From:          query.FromNewest,
		Limit:         sampleMax,
	}
	at, err := c.Read(ctx, read, query.Sink{
		Record:  func(r *query.Record) error { t.add(*r); return nil },
		Problem: func(err error) { t.Err = err },
	})
	t.Err = cmp.Or(t.Err, err)
	mayHaveMore := at.Partial || at.Pending > 0 || partitions > samplePartitionsMax
	if t.Err == nil && len(t.sample) == 0 && mayHaveMore {
		t.Err = fmt.Errorf("no committed record was found at the end of the first %d partitions", min(partitions, samplePartitionsMax))
	}
	t.usual = t.findPartitioner()
	return t
}

func (t *Topic) add(r query.Record) {
	t.sample = append(t.sample, &r)
	if len(r.Key) > 0 && len(r.Key) == r.KeyBytes {
		t.keys[string(r.Key)] = append(t.keys[string(r.Key)], r.Partition)
	}
}

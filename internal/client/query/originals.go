package query

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/protocol/topicid"
)

// topicNameBytesMax is Kafka's limit on the name of a topic.
const topicNameBytesMax = 249

// DeadLetter is a share group's dead letter. Any producer can write its headers, so it proves nothing about the record
// that it identifies, which is called its original.
type DeadLetter struct {
	// TopicPartition and Offset are the position of the original. A number is Unknown if its header is invalid.
	TopicPartition
	Offset int64
	// Deliveries is Unknown if its header is missing or invalid.
	Deliveries int64
	// Rejected and Exhausted are the causes that brokers specify: a member has rejected the record, or it has used up
	// its deliveries.
	Rejected, Exhausted bool

	written    time.Time
	key, value []byte
}

// AsDeadLetter returns nil unless r has the header of a dead letter. The result shares the memory of r.
func AsDeadLetter(r *kgo.Record) *DeadLetter {
	l := DeadLetter{
		TopicPartition: TopicPartition{Partition: Unknown},
		Offset:         Unknown,
		Deliveries:     Unknown,
		written:        r.Timestamp,
		key:            r.Key,
		value:          r.Value,
	}
	number := func(text []byte, bits int) int64 {
		n, err := strconv.ParseInt(string(text), 10, bits)
		if err != nil || n < 0 {
			return Unknown
		}
		return n
	}
	for _, h := range r.Headers {
		switch h.Key {
		case "__dlq.errors.topic":
			l.Topic = string(h.Value)
		case "__dlq.errors.partition":
			l.Partition = int32(number(h.Value, 32))
		case "__dlq.errors.offset":
			l.Offset = number(h.Value, 64)
		case "__dlq.errors.delivery.count":
			l.Deliveries = number(h.Value, 32)
		case "__dlq.errors.message":
			l.Rejected = bytes.HasPrefix(h.Value, []byte("Offset rejected"))
			l.Exhausted = bytes.HasPrefix(h.Value, []byte("Offset delivery count exceeded"))
		}
	}
	if l.Topic == "" {
		return nil
	}
	return &l
}

// IsLetterOf reports whether r is a dead letter of the group. Several groups can share a dead-letter topic.
func IsLetterOf(r *kgo.Record, group string) bool {
	return slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool {
		return h.Key == "__dlq.errors.group" && string(h.Value) == group
	})
}

// HasPlace reports whether l has a valid position of an original. l may be nil.
func (l *DeadLetter) HasPlace() bool {
	return l != nil && l.Partition != Unknown && l.Offset != Unknown && len(l.Topic) <= topicNameBytesMax
}

// IsBare reports whether l is a dead letter without a key and a value, as by default. l may be nil.
func (l *DeadLetter) IsBare() bool { return l != nil && len(l.key)+len(l.value) == 0 }

// The reasons why the record at a dead letter's position is not its original.
var (
	ErrOtherTopic  = errors.New("the dead letter belongs to another topic")
	ErrRecreated   = errors.New("the topic was created again after the dead letter was written")
	ErrNewerRecord = errors.New("the record at that offset is newer than the dead letter, so the topic may have been created again")
	ErrOtherRecord = errors.New("the record at that offset has another key or value than the dead letter")
)

// Original reads the original of a dead letter, or returns ErrNoRecord if it is gone. It reads only from the sender's
// own topic, so that forged headers cannot copy a record to a topic with other readers.
func (s *Sender) Original(ctx context.Context, l *DeadLetter) (*Record, error) {
	if l.Topic != s.topic.Name {
		return nil, ErrOtherTopic
	}
	created, dated := topicid.Created(s.topic.ID)
	if dated && created.After(l.written) {
		return nil, ErrRecreated
	}
	r, err := s.client.recordOf(ctx, s.topic, l.Partition, l.Offset)
	switch {
	case err != nil:
		return nil, err
	case !l.IsBare() && (!bytes.Equal(r.Key, l.key) || !bytes.Equal(r.Value, l.value)):
		return nil, ErrOtherRecord
	case l.IsBare() && !dated && r.Timestamp.After(l.written): // the only evidence that such a topic offers
		return nil, ErrNewerRecord
	}
	return r, nil
}

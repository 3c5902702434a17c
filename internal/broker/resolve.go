package broker

import (
	"context"

	"ottla/internal/storage/catalog"
	"ottla/internal/storage/partition"
)

// noEpoch is how clients say that they do not know a leader epoch.
const noEpoch int32 = -1

// operationsNotAsked stands for the authorized operations (KIP-430) that were not asked for.
const operationsNotAsked int32 = -2147483648

// partitionOf returns a live partition of t. It is nil if t is nil, or its catalog does not hold the partition.
func partitionOf(t *catalog.Topic, index int32) *partition.Partition {
	if t == nil || index < 0 || int(index) >= len(t.Partitions) {
		return nil
	}
	return t.Partitions[index]
}

// topicByName returns nil if the catalog lacks the topic. In a front, the topic may exist anyway; see findTopic.
func (b *Broker) topicByName(name string) *catalog.Topic {
	t, _ := b.o.Catalog.Topic(name)
	return t
}

// checkLeaderEpoch compares the leader epoch a client knows with the one in force
// (Partition.checkCurrentLeaderEpoch of Kafka). A negative one is none.
func checkLeaderEpoch(p *partition.Partition, known int32) int16 {
	switch current := p.LeaderEpoch(); {
	case known < 0 || known == current:
		return codeNone
	case known < current:
		return codeFencedLeaderEpoch
	default:
		return codeUnknownLeaderEpoch
	}
}

// loadBound bounds how long one request waits for partitions that are still being
// recovered or committed, or for the turn of its transaction, all of them together. It costs nothing where none is.
type loadBound struct {
	parent  context.Context
	bounded context.Context
	cancel  context.CancelFunc
}

// of returns the context to use p with.
func (l *loadBound) of(p *partition.Partition) context.Context {
	if p.Loaded() {
		return l.parent
	}
	return l.limited()
}

func (l *loadBound) limited() context.Context {
	if l.bounded == nil {
		l.bounded, l.cancel = context.WithTimeout(l.parent, LoadWaitMax)
	}
	return l.bounded
}

// caughtUp returns the offsets of p when everything that was appended before is
// committed, within the same bound: as with Kafka on one broker, who was answered that a
// record is written finds it, though only what is durable is shown. Who was answered that transactions have ended finds their records too.
func (l *loadBound) caughtUp(p *partition.Partition) (partition.State, error) {
	s, err := p.State(l.of(p))
	if err != nil || s.Stable == s.End {
		return s, err
	}
	return p.CaughtUp(l.limited())
}

// end must be called once after the last use.
func (l *loadBound) end() {
	if l.cancel != nil {
		l.cancel()
	}
}

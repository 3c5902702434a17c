package coordinator

import (
	"context"
	"math"
	"time"

	"ottla/internal/coordination/group"
)

// This file decides when an offset expires. The sweep and Positions both use it, so that a reported deadline cannot
// differ from the one that applies.

// Expiry is the time from which the sweep removes an offset, if nothing changes. The zero value means never.
type Expiry struct {
	At int64 // in milliseconds since 1970
	// PeriodMillis is the length of the retention that ends at At.
	PeriodMillis int64
}

// Applies reports whether the offset expires at all.
func (e Expiry) Applies() bool { return e != Expiry{} }

// expiryRule holds the inputs that the offsets of a group in one topic share.
type expiryRule struct {
	coordinator *Coordinator
	group       *group.Group
	topic       string
	copied      TopicCopy
	keepMillis  int64 // see OffsetsConfig.KeepMillis
}

func (c *Coordinator) expiryRule(g *group.Group, topic string) expiryRule {
	r := expiryRule{coordinator: c, group: g, topic: topic, copied: c.o.CopyOf(topic)}
	if c.o.Offsets.KeepMillis != nil {
		r.keepMillis = c.o.Offsets.KeepMillis()
	}
	return r
}

// of returns the expiry of an offset. The arguments are those of its offsetValue.
func (r *expiryRule) of(committed, expires int64) Expiry {
	from, mayExpire := r.retentionStart(committed)
	if !mayExpire || r.keepMillis == math.MaxInt64 {
		return Expiry{}
	}
	if expires != -1 {
		return Expiry{At: r.coordinator.ownExpiry(committed, expires), PeriodMillis: max(expires-committed, 1)}
	}
	period := max(r.coordinator.o.Offsets.RetentionMillis, r.keepMillis)
	return Expiry{At: min(from.UnixMilli(), math.MaxInt64-period) + period, PeriodMillis: period}
}

// isExpired is OffsetExpirationConditionImpl.isOffsetExpired with Group.offsetExpirationCondition.
func (r *expiryRule) isExpired(v *offsetValue, now time.Time) bool {
	e := r.of(v.committed, v.expires)
	return e.Applies() && now.UnixMilli() >= e.At
}

// ownExpiry returns the expiry time that the commit of an offset has set, or -1. A rewind restarts that period.
func (c *Coordinator) ownExpiry(committed, expires int64) int64 {
	if expires == -1 {
		return -1
	}
	delay := max(c.o.Offsets.Rewound.UnixMilli()-committed, 0)
	return min(expires, math.MaxInt64-delay) + delay
}

// addExpiries sets the Expiry of each committed offset.
func (c *Coordinator) addExpiries(p *Positions, g *group.Group) {
	for i := range p.Topics {
		t := &p.Topics[i]
		rule := c.expiryRule(g, t.Name)
		for index := range t.Partitions {
			position := &t.Partitions[index]
			if position.Offset >= 0 {
				position.Expiry = rule.of(position.Committed, position.expires)
			}
		}
	}
}

// ExpiredOffset is an offset that the sweep is about to remove.
type ExpiredOffset struct {
	Topic     string
	TopicID   [16]byte
	Partition int32
	Offset    int64
}

// ExpiryObserver receives the expired offsets of one sweep before their removal, sorted by topic. Those of a large
// group take several calls. The sweep waits for it, but holds no lock, so a member or a commit may still save the
// offsets. Otherwise the sweep calls onRemoval, unless that is nil.
type ExpiryObserver func(ctx context.Context, group string, offsets []ExpiredOffset) (onRemoval func())

// reportAndExpire removes the expired ones of a chunk of a group's offsets. It reports them first, because a crash
// after the removal would otherwise lose the only copy.
func (s *shard) reportAndExpire(k *look, from []byte, observe ExpiryObserver) sweptChunk {
	chunk := s.expireChunk(k, from, nil)
	if len(chunk.unreported) == 0 {
		return chunk
	}
	onRemoval := s.c.reportExpired(observe, k.id, chunk.unreported)
	reported := make(map[topicPartition]int64, len(chunk.unreported))
	for _, o := range chunk.unreported {
		reported[o.topicPartition] = o.v.offset
	}
	chunk = s.expireChunk(k, from, reported)
	if onRemoval != nil && len(chunk.removed) > 0 { // A removal whose wait fails may be durable all the same.
		onRemoval()
	}
	return chunk
}

// reportExpired omits the offsets that name no position in a topic that exists.
func (c *Coordinator) reportExpired(observe ExpiryObserver, id string, expired []coldOffset) (onRemoval func()) {
	if observe == nil {
		return nil
	}
	topics := c.o.Topics()
	var offsets []ExpiredOffset
	for _, o := range expired {
		t, found := topics.Topic(o.topic)
		if found && !otherTopic(o.v.topicID, t.ID) && o.v.offset >= 0 {
			offsets = append(offsets, ExpiredOffset{o.topic, t.ID, o.partition, o.v.offset})
		}
	}
	if len(offsets) == 0 {
		return nil
	}
	return observe(c.ctx, id, offsets)
}

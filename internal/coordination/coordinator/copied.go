package coordinator

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/coordination/group"
	"ottla/internal/protocol/batch"
	"ottla/internal/protocol/migrate"
)

// This file has the rules for committed offsets that are copied from another cluster, along with their topic.

// ErrGroupInUse reports that a group uses the topics (see migrate.Group.InUse), or is of the other type.
var ErrGroupInUse = errors.New("coordinator: the group is in use")

// FollowOffsets starts another batch at either limit. The size is far below max.message.bytes.
const (
	followOffsetsMax = 1000
	followBytesMax   = 128 << 10
)

// TopicCopy is the state of a topic's copy. It is zero for a topic that was not copied.
type TopicCopy struct {
	Running bool
	Ended   time.Time
}

// FollowOffsets durably applies the offsets that a group has on another cluster, for the partitions that are being
// copied. See group.Follows for the rule. It waits for the group's shard to load. The checks and the append of each
// batch are one step of the shard, so no member or commit can come between them. After an error, some of the offsets
// may be applied.
//
// wrote reports whether it has appended a record, which proves that the broker still owned the volume.
func (c *Coordinator) FollowOffsets(ctx context.Context, g migrate.Group) (wrote bool, err error) {
	id := string(g.Name)
	if len(id) > groupIDBytesMax {
		return false, kerr.InvalidGroupID
	}
	s := c.shard(id)
	if s == nil {
		return false, kerr.ErrorForCode(c.codeNoTopic())
	}
	if _, err := c.host.Enter(ctx, s); err != nil {
		return false, err
	}
	if g.Share {
		return s.followShare(ctx, id, g.Offsets)
	}
	for offsets := g.Offsets; len(offsets) > 0; {
		if code := c.overloaded(); code != 0 {
			return false, kerr.ErrorForCode(code)
		}
		step, err := s.follow(id, offsets)
		if err == nil {
			// The next step reads the cold store, so this one must be applied first.
			err = awaitApplied(ctx, step.applied)
		}
		if err != nil {
			return false, err
		}
		offsets = offsets[step.handled:]
		wrote = wrote || len(step.records) > 0
	}
	return wrote, nil
}

// awaitApplied waits for the result of live.appliedLocked.
func awaitApplied(ctx context.Context, applied *Future) error {
	if applied == nil {
		return nil
	}
	if _, err := applied.Wait(ctx); err != nil {
		return err
	}
	return kerr.ErrorForCode(applied.code)
}

// followStep is one batch of FollowOffsets.
type followStep struct {
	handled int // the length of a prefix of the offsets, which may be empty
	records []group.Record
	applied *Future // may be nil
}

// follow appends one batch for the leading offsets, and does not wait for it.
func (s *shard) follow(id string, offsets []migrate.Offset) (step followStep, err error) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	l, code := s.groupLocked(id, now)
	if code != 0 {
		return step, kerr.ErrorForCode(code)
	}
	defer s.settleLocked(l, now)
	if err := s.checkUnusedLocked(l, offsets[:min(len(offsets), followOffsetsMax)]); err != nil {
		return step, err
	}
	if step, err = s.planFollowLocked(l, offsets, now); err != nil {
		return step, err
	}
	if len(step.records) > 0 {
		l.g.Simple()
		if _, err = s.appendLocked(l, step.records, now); isFinal(err) {
			s.c.SetOffline(err)
		}
	}
	if err == nil && slices.ContainsFunc(step.records, func(r group.Record) bool { return r.Value == nil }) {
		_, _ = s.removeEmptyLocked(l, now) // If this fails, the group has no offsets, and expires later.
	}
	step.applied = l.appliedLocked()
	return step, err
}

// checkUnusedLocked must precede the reads of committed offsets, because the queue may concurrently turn a pending
// offset into a committed one.
func (s *shard) checkUnusedLocked(l *live, offsets []migrate.Offset) error {
	topics := map[string]bool{}
	for _, o := range offsets {
		topics[o.Topic] = true
	}
	if l.uses(topics) || (l.g.Exists() && !l.g.StoresOffsets()) {
		return ErrGroupInUse
	}
	for topic := range topics {
		undecided, err := hasEntry(s.c.o.Store, s.mu.P.Num(), appendTopic(groupPrefix(spacePending, l.g.ID()), topic))
		switch {
		case err != nil:
			return err
		case undecided:
			return ErrGroupInUse
		}
	}
	return nil
}

// uses reports whether the group has members that may read one of the topics, or a transactional commit for one that is
// not in the cold store yet. For members, the rule is that for deleting the offsets of a running group.
func (l *live) uses(topics map[string]bool) bool {
	if l.g.MembersCount() > 0 {
		for topic := range topics {
			if l.g.OffsetDeleteAllowed(topic) != 0 {
				return true
			}
		}
	}
	// A record that cannot be parsed counts as a use.
	isOfTopics := func(r group.Record) bool {
		key, _, _, err := coldKey(r.Key)
		if err != nil {
			return true
		}
		topic, err := topicOfOffset(key)
		return err != nil || topics[topic]
	}
	return slices.ContainsFunc(l.unapplied, func(p *pending) bool {
		return p.producer != batch.NoProducerID && slices.ContainsFunc(p.records, isOfTopics)
	})
}

// topicOfOffset returns the topic in the key of a committed offset in the cold store.
func topicOfOffset(key []byte) (string, error) {
	_, rest, err := splitCold(key)
	if err != nil {
		return "", err
	}
	topic, _, err := splitOffsetKey(rest)
	return topic, err
}

// planFollowLocked stops at the first offset whose current value is not in the cold store yet.
func (s *shard) planFollowLocked(l *live, offsets []migrate.Offset, now time.Time) (step followStep, err error) {
	topics := s.c.o.Topics()
	unapplied := l.unappliedOffsets()
	inBatch := map[string]bool{}
	bytes := 0
	for _, o := range offsets[:min(len(offsets), followOffsetsMax)] {
		key := offsetColdKey(l.g.ID(), o.Topic, o.Partition)
		if _, busy := unapplied[string(key)]; busy || inBatch[string(key)] || bytes >= followBytesMax {
			break
		}
		step.handled++
		topic, copying := s.c.copying(topics, o)
		if !copying {
			continue
		}
		old, err := s.committedLocked(key, topic)
		if err != nil {
			return followStep{}, err
		}
		same := old.copied && old.offset == o.Offset && old.metadata == string(o.Metadata)
		if same || !group.Follows(old.offset, old.copied, o.Offset) {
			continue
		}
		r := group.Record{Key: offsetRecordKey(l.g.ID(), o.Topic, o.Partition)}
		// Without a value, the record is a tombstone.
		if o.Offset != migrate.NoOffset {
			r.Value = (&offsetValue{
				offset:    o.Offset,
				epoch:     -1,
				metadata:  string(o.Metadata),
				committed: now.UnixMilli(),
				expires:   -1,
				topicID:   topic,
				copied:    true,
			}).encode()
		}
		step.records = append(step.records, r)
		inBatch[string(key)] = true
		bytes += len(r.Key) + len(r.Value)
	}
	return step, nil
}

// copying reports whether an offset is valid and its partition is being copied, and returns the id of its topic.
func (c *Coordinator) copying(topics group.Topics, o migrate.Offset) (id [16]byte, ok bool) {
	t, found := topics.Topic(o.Topic)
	valid := found && o.Partition >= 0 && o.Partition < t.Partitions && o.Offset >= migrate.NoOffset
	return t.ID, valid && c.o.CopyOf(o.Topic).Running
}

// committedLocked returns the value that the cold store has for a key. Its offset is -1 if there is none for this very
// topic.
func (s *shard) committedLocked(key []byte, topic [16]byte) (offsetValue, error) {
	none := offsetValue{offset: -1}
	stored, found, err := s.c.o.Store.GetBytes(s.mu.P.Num(), key, nil)
	if !found || err != nil {
		return none, err
	}
	v, err := decodeOffset(stored)
	if err != nil || otherTopic(v.topicID, topic) {
		return none, err
	}
	return *v, nil
}

// retentionStart returns the time from which the retention of an offset runs, or false if it must not expire now. A
// group's members are on the source until the copy of their topic ends, so the retention starts no earlier. Committing
// the copied offsets repeatedly would prevent their expiry only while the source is alive.
func (r *expiryRule) retentionStart(committed int64) (from time.Time, mayExpire bool) {
	from, mayExpire = r.group.OffsetsExpireFrom(r.topic, time.UnixMilli(committed))
	// Kafka ignores the commits to a classic group after its last member has left. There, only a deletion of the group
	// renews its offsets, and a consumer that starts before they are committed again skips its backlog.
	if last := time.UnixMilli(committed); last.After(from) {
		from = last
	}
	if r.copied.Ended.After(from) {
		from = r.copied.Ended
	}
	c := r.coordinator
	if c.o.Offsets.Rewound.After(from) {
		from = c.o.Offsets.Rewound
	}
	return from, mayExpire && !r.copied.Running
}

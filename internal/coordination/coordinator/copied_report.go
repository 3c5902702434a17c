package coordinator

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/coordination/group"
	"ottla/internal/protocol/batch"
	"ottla/internal/protocol/migrate"
)

// The sizes in memory of the parts of a report, without names and metadata.
const (
	reportGroupBytes  = 128
	reportOffsetBytes = 64
)

// groupReport is the state of one call of Groups.
type groupReport struct {
	coordinator     *Coordinator
	names           map[string]bool // of the requested topics, which need not exist
	topics          map[string]group.TopicInfo
	filter          topicFilter
	groups          []migrate.Group
	inUse           map[string]bool // of all shards
	bytes, bytesMax int
}

// Groups returns the groups of this volume that have offsets for the topics, with only those offsets, and then the
// names of the others that use them. It fails if a shard cannot be read, or if the result would take more than
// bytesMax in memory. In a cluster, the caller must confirm afterwards that the broker still owns the volume.
func (c *Coordinator) Groups(ctx context.Context, topics []string, bytesMax int) ([]migrate.Group, error) {
	r := &groupReport{
		coordinator: c,
		names:       map[string]bool{},
		topics:      map[string]group.TopicInfo{},
		inUse:       map[string]bool{},
		bytesMax:    bytesMax,
	}
	known := c.o.Topics()
	for _, name := range topics {
		r.names[name] = true
		if t, found := known.Topic(name); found {
			r.topics[name] = t
		}
	}
	r.filter = newTopicFilter(maps.Keys(r.topics))
	for _, s := range c.host.All() {
		if err := r.addShard(ctx, s); err != nil {
			return nil, fmt.Errorf("failed to read the groups in %s-%d: %w", Topic, s.Base().Index, err)
		}
	}
	if err := r.addShareGroups(ctx); err != nil {
		return nil, fmt.Errorf("failed to read the share groups: %w", err)
	}
	// A group with offsets already has its InUse, so only the others need an entry.
	for _, g := range r.groups {
		delete(r.inUse, string(g.Name))
	}
	for id := range r.inUse {
		if err := r.reserve(reportGroupBytes + len(id)); err != nil {
			return nil, err
		}
		r.groups = append(r.groups, migrate.Group{Name: []byte(id), InUse: true})
	}
	return r.groups, nil
}

func (r *groupReport) addShard(ctx context.Context, s *shard) error {
	if _, err := r.coordinator.host.Enter(ctx, s); err != nil {
		return err
	}
	// A transactional commit moves from memory to the pending offsets, and then to the committed ones. These are read
	// in the same order, so that a concurrent commit is found in at least one of them.
	inUse, num, err := s.usedGroups(r.names)
	if err != nil {
		return err
	}
	notePending := func(key, _ []byte) ([]byte, error) { return nil, r.notePending(key, inUse) }
	for from, more := []byte(nil), true; more; {
		from, more, err = r.coordinator.o.Store.ScanBytes(num, []byte{spacePending}, from, scanChunk, notePending)
		if err != nil {
			return err
		}
	}
	maps.Copy(r.inUse, inUse)
	addOffset := func(key, val []byte) ([]byte, error) {
		if seek, other := r.filter.skip(key); other {
			return seek, nil
		}
		return nil, r.addOffset(key, val, inUse)
	}
	for from, more := []byte(nil), true; more; {
		if err := ctx.Err(); err != nil {
			return err
		}
		from, more, err = r.coordinator.o.Store.ScanBytes(num, []byte{spaceOffset}, from, scanChunk, addOffset)
		if err != nil {
			return err
		}
	}
	return nil
}

// notePending adds the group of an undecided transactional commit to inUse, if the commit is for a requested topic.
func (r *groupReport) notePending(pending []byte, inUse map[string]bool) error {
	key, _, err := splitPending(pending)
	if err != nil {
		return err
	}
	topic, err := topicOfOffset(key)
	if err != nil || !r.names[topic] {
		return err
	}
	id, _, err := splitCold(key)
	inUse[id] = true
	return err
}

// usedGroups returns the groups for which live.uses holds.
func (s *shard) usedGroups(topics map[string]bool) (inUse map[string]bool, num uint64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if code := s.enterLocked(); code != 0 {
		return nil, 0, kerr.ErrorForCode(code)
	}
	inUse = map[string]bool{}
	for id, l := range s.mu.groups {
		if l.uses(topics) {
			inUse[id] = true
		}
	}
	return inUse, s.mu.P.Num(), nil
}

func (l *live) inUse() bool {
	inTransaction := func(p *pending) bool { return p.producer != batch.NoProducerID }
	return l.g.MembersCount() > 0 || slices.ContainsFunc(l.unapplied, inTransaction)
}

// addOffset adds an entry of the cold store. The entries of a group are adjacent.
func (r *groupReport) addOffset(key, val []byte, inUse map[string]bool) error {
	id, rest, err := splitCold(key)
	if err != nil {
		return err
	}
	topic, partition, err := splitOffsetKey(rest)
	if err != nil {
		return err
	}
	v, err := decodeOffset(val)
	if err != nil {
		return fmt.Errorf("group %q, %s-%d: %w", id, topic, partition, err)
	}
	t := r.topics[topic]
	if v.offset < 0 || otherTopic(v.topicID, t.ID) {
		return nil
	}
	o := migrate.Offset{Topic: t.Name, Partition: partition, Offset: v.offset, Copied: v.copied}
	if v.metadata != "" {
		o.Metadata = []byte(v.metadata)
	}
	if n := len(r.groups); n == 0 || string(r.groups[n-1].Name) != id {
		r.groups = append(r.groups, migrate.Group{Name: []byte(id), InUse: inUse[id]})
		r.bytes += reportGroupBytes + len(id)
	}
	g := &r.groups[len(r.groups)-1]
	g.Offsets = append(g.Offsets, o)
	return r.reserve(reportOffsetBytes + len(o.Metadata))
}

func (r *groupReport) reserve(bytes int) error {
	r.bytes += bytes
	if r.bytes > r.bytesMax {
		return fmt.Errorf("the offsets take more than %d MiB; copy fewer topics at a time", r.bytesMax>>20)
	}
	return nil
}

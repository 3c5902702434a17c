package coordinator

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"strings"

	"ottla/internal/coordination/group"
)

// This file lets package lag read the positions of groups. It never adds a group to those in memory, and never starts
// to load a shard.

var errTooManyPositions = errors.New("coordinator: the group reads too many partitions")

const (
	// scanSteps is the cost of starting a scan of the cold store, in entries.
	scanSteps = 5
	// subscriptionMax is the size of the largest subscription whose topics are listed without a committed offset.
	subscriptionMax = 1000
)

// Positions holds the committed offsets of a group.
type Positions struct {
	Type    string // as in group.Listing
	Share   bool   // A share group has no offsets here, but lists its topics.
	Members int
	// SubscriptionKnown is set if the group has members, and is not waiting for them to join a rebalance.
	SubscriptionKnown bool
	// Committed is the time of the last commit in milliseconds, or 0. For a share group, it is when partitions were
	// last assigned. A later restore, import or end of a copy replaces it, because it hides when the group was used.
	Committed int64
	// Assigned is when the current members received their partitions, in milliseconds, or 0.
	Assigned int64
	Topics   []TopicPositions // by name
	isFaust  bool             // see group.Group.UsesFaust
	added    int              // the partitions that addTopic has added
}

// TopicPositions holds the committed offsets of a group in a topic that exists.
type TopicPositions struct {
	Name string
	ID   [16]byte
	// Unsubscribed is set if the group has members, and it is known that none of them subscribes to the topic.
	Unsubscribed bool
	// Uncommitted is set if members subscribe to the topic, but the group has no offset in any of its partitions.
	Uncommitted bool
	// FaustChangelog is as in backlog.Topic. It implies Uncommitted.
	FaustChangelog bool
	Partitions     []Position // all of the topic, by index
}

// Position is a committed offset with the time of its commit in milliseconds. The offset is -1 if there is none. An
// inherited offset is not raised here, so that the records that its group has lost are counted.
type Position struct {
	Offset, Committed int64
	Expiry            Expiry // set only by Positions
	expires           int64  // see offsetValue
}

// Size returns the number of partitions in all topics.
func (p *Positions) Size() (n int) {
	for i := range p.Topics {
		n += len(p.Topics[i].Partitions)
	}
	return n
}

// Began returns the earliest time at which the group is known to have read a topic, in milliseconds, or 0. That is its
// oldest commit there, or the assignment of its members, because clients repeat their commits.
func (p *Positions) Began(t *TopicPositions) (millis int64) {
	if !t.Unsubscribed {
		millis = p.Assigned
	}
	for _, position := range t.Partitions {
		if position.Committed > 0 && (millis == 0 || position.Committed < millis) {
			millis = position.Committed
		}
	}
	return millis
}

func (p *Positions) addTopic(t group.TopicInfo, sizeMax int) error {
	if p.added+int(t.Partitions) > sizeMax {
		return errTooManyPositions
	}
	p.added += int(t.Partitions)
	none := slices.Repeat([]Position{{Offset: -1}}, int(t.Partitions))
	p.Topics = append(p.Topics, TopicPositions{Name: t.Name, ID: t.ID, Partitions: none})
	return nil
}

// AddUncommitted adds those of the topics that p lacks, as far as they fit into sizeMax partitions.
func (p *Positions) AddUncommitted(topics []group.TopicInfo, sizeMax int) {
	if len(topics) == 0 {
		return
	}
	listed := make(map[string]bool, len(p.Topics))
	for i := range p.Topics {
		listed[p.Topics[i].Name] = true
	}
	for _, t := range topics {
		if listed[t.Name] {
			continue
		}
		if err := p.addTopic(t, sizeMax); err == nil {
			p.Topics[len(p.Topics)-1].Uncommitted = true
			p.Topics[len(p.Topics)-1].FaustChangelog = p.isFaust && t.Compacted
		}
	}
	p.sortTopics()
}

func (p *Positions) sortTopics() {
	slices.SortFunc(p.Topics, func(a, b TopicPositions) int { return strings.Compare(a.Name, b.Name) })
}

// Loaded returns a channel that is closed when each shard has loaded, or has failed to, after Start.
func (c *Coordinator) Loaded() <-chan struct{} { return c.loaded }

// Changes returns a number that grows when records reach the cold store.
func (c *Coordinator) Changes() uint64 { return c.applied.Load() }

// Coordinates reports whether a group belongs to this coordinator.
func (c *Coordinator) Coordinates(id string) bool {
	_, found := c.host.For(id)
	return found
}

// loadedNum returns the shard's number in the cold store, if it is loaded.
func (s *shard) loadedNum() (num uint64, loaded bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.P == nil || s.c.offline.Load() {
		return 0, false
	}
	return s.mu.P.Num(), true
}

// WithMembers returns the set of groups that have members.
func (c *Coordinator) WithMembers() map[string]bool {
	ids := map[string]bool{}
	for _, s := range c.host.All() {
		s.mu.Lock()
		for id, l := range s.mu.groups {
			if l.members > 0 {
				ids[id] = true
			}
		}
		s.mu.Unlock()
	}
	return ids
}

// Positions returns the positions of a group, which may be empty. It reads the disk. It fails if the group's topics
// have more than sizeMax partitions. With an error, it returns the part that it has read.
func (c *Coordinator) Positions(id string, sizeMax int) (*Positions, error) {
	p := &Positions{}
	topics := c.o.Topics()
	s, found := c.host.For(id)
	if !found || len(id) > groupIDBytesMax {
		return p, ErrOffline
	}
	num, loaded := s.loadedNum()
	if !loaded {
		return p, ErrLoading
	}
	if err := c.addOffsets(num, id, p, topics, sizeMax); err != nil {
		return p, err
	}
	s.mu.Lock()
	l := s.mu.groups[id]
	inMemory := l != nil && !l.broken
	var err error
	if inMemory {
		c.addExpiries(p, l.g)
		err = p.addGroup(l.g, topics, sizeMax)
	}
	s.mu.Unlock()
	// This reads the disk, so it runs without the shard's lock.
	if !inMemory {
		err = c.addColdGroup(num, id, p, topics, sizeMax)
	}
	rule := inheritance{coordinator: c}
	for i := range p.Topics {
		if !p.Topics[i].Uncommitted {
			p.Committed = max(p.Committed, rule.since(p.Topics[i].Name))
		}
	}
	p.sortTopics()
	return p, err
}

// addOffsets omits offsets that are unreadable or negative, and those of deleted topics.
func (c *Coordinator) addOffsets(num uint64, id string, p *Positions, topics group.Topics, sizeMax int) error {
	prefix := groupPrefix(spaceOffset, id)
	var topic group.TopicInfo // that of the previous key
	_, err := c.scanAll(c.ctx, num, prefix, func(key, value []byte) error {
		o, ok := storedOffset(key, value)
		if !ok {
			return nil
		}
		p.Committed = max(p.Committed, o.Committed)
		if topic.Name != string(o.Topic) {
			topic, _ = topics.Topic(string(o.Topic))
		}
		if !o.IsOf(topic.ID) || o.Partition < 0 || o.Partition >= topic.Partitions || o.Offset < 0 {
			return nil
		}
		if len(p.Topics) == 0 || p.Topics[len(p.Topics)-1].Name != topic.Name {
			if err := p.addTopic(topic, sizeMax); err != nil {
				return err
			}
		}
		p.Topics[len(p.Topics)-1].Partitions[o.Partition] = o.Position
		return nil
	})
	return err
}

// addGroup adds the members of a group, their subscriptions, and the topics of a share group.
func (p *Positions) addGroup(g *group.Group, topics group.Topics, sizeMax int) error {
	p.Type = g.Listing().Type
	p.Members = g.MembersCount()
	p.isFaust = g.UsesFaust()
	assigned, isShare := g.ShareAssigned()
	if isShare {
		p.Share = true
		p.Committed = assigned
	}
	for id := range g.SharePartitions() {
		topic, found := topics.TopicByID(id)
		if !found {
			continue
		}
		if err := p.addTopic(topic, sizeMax); err != nil {
			return err
		}
	}
	p.SubscriptionKnown = p.Members > 0 && !g.IsCollectingMembers()
	p.Assigned = g.AssignedAt()
	for i := range p.Topics {
		p.Topics[i].Unsubscribed = g.HasDropped(p.Topics[i].Name)
	}
	var subscribed []group.TopicInfo
	for _, name := range g.Subscription(subscriptionMax) {
		topic, found := topics.Topic(name)
		if found {
			subscribed = append(subscribed, topic)
		}
	}
	p.AddUncommitted(subscribed, sizeMax)
	return nil
}

// addColdGroup is like addExpiries and addGroup, for a group without members.
func (c *Coordinator) addColdGroup(num uint64, id string, p *Positions, topics group.Topics, sizeMax int) error {
	prefix := groupPrefix(spaceGroup, id)
	g := group.New(id, c.o.Config(id))
	_, err := c.scanAll(c.ctx, num, prefix, func(key, value []byte) error {
		record, err := metadataRecordKey(id, key[len(prefix):])
		if err == nil {
			// A load skips an unreadable record too, and reports it. Each pass would repeat that warning.
			_ = g.Replay(group.Record{Key: record, Value: slices.Clone(value)})
		}
		return err
	})
	g.Simple()
	p.Type = g.Listing().Type
	if err != nil {
		return err
	}
	c.addExpiries(p, g)
	if g.StoresOffsets() {
		return nil
	}
	return p.addGroup(g, topics, sizeMax)
}

// kindOfCold returns the kind of a metadata record. rest is its key in the cold store, after the group.
func kindOfCold(rest []byte) group.Kind {
	if len(rest) < versionBytes {
		return group.KindUnknown
	}
	return group.KindOf(int16(binary.BigEndian.Uint16(rest)))
}

// StoredOffset is a committed offset in the cold store. Its slices are valid only during the call that receives it.
type StoredOffset struct {
	Group, Topic []byte
	TopicID      [16]byte // zero if it is not known
	Partition    int32
	Inherited    int64 // the last restore, import or end of the topic's copy, in milliseconds, or 0
	Position
}

// IsOf reports whether the offset belongs to the topic with the given id, and not to an earlier one of that name.
func (o *StoredOffset) IsOf(topic [16]byte) bool {
	return o.TopicID == [16]byte{} || o.TopicID == topic
}

func storedOffset(key, value []byte) (o StoredOffset, ok bool) {
	topic, ok := topicInKey(key)
	v, err := decodeOffset(value)
	if !ok || err != nil || len(topic) < lengthBytes {
		return o, false
	}
	end := len(key) - partitionBytes
	return StoredOffset{
		Group:     key[1+lengthBytes : end-len(topic)],
		Topic:     topic[lengthBytes:],
		TopicID:   v.topicID,
		Partition: int32(binary.BigEndian.Uint32(key[end:])),
		Position:  Position{Offset: v.original(), Committed: v.committed, expires: v.expires},
	}, true
}

// EachStored scans the loaded shards. It calls offset for each committed offset, with those of a group in sequence, and
// share for each share group that has partitions, with Positions.Committed. steps measures the work in entries.
func (c *Coordinator) EachStored(
	ctx context.Context, offset func(*StoredOffset), share func(id string, assigned int64),
) (steps int, err error) {
	var o StoredOffset
	rule := inheritance{coordinator: c}
	each := func(key, value []byte) error {
		var ok bool
		o, ok = storedOffset(key, value)
		if ok {
			o.Inherited = rule.since(string(o.Topic))
			offset(&o)
		}
		return nil
	}
	for _, s := range c.host.All() {
		num, loaded := s.loadedNum()
		if !loaded {
			continue
		}
		n, err := c.scanAll(ctx, num, []byte{spaceOffset}, each)
		steps += n
		if err == nil && c.o.Shares != nil && c.o.Shares.Enabled() {
			n, err = c.eachShareGroup(ctx, num, share)
			steps += n
		}
		if err != nil {
			return steps, err
		}
	}
	return steps, nil
}

func (c *Coordinator) eachShareGroup(ctx context.Context, num uint64, visit func(string, int64)) (int, error) {
	var open *group.Group // the group whose records are being read
	end := func() {
		if open != nil && len(open.SharePartitions()) > 0 {
			assigned, _ := open.ShareAssigned()
			visit(open.ID(), max(assigned, c.o.Offsets.Restored.UnixMilli()))
		}
	}
	steps, err := c.scanAll(ctx, num, []byte{spaceGroup}, func(key, value []byte) error {
		id, rest, err := splitCold(key)
		if err != nil || kindOfCold(rest) != group.KindShare {
			return err
		}
		if open == nil || id != open.ID() {
			end()
			open = group.New(id, c.o.Config(id))
		}
		return c.replayCold(open, id, rest, value)
	})
	if err == nil {
		end()
	}
	return steps, err
}

// scanAll calls visit for each entry of a shard whose key starts with prefix.
func (c *Coordinator) scanAll(
	ctx context.Context, num uint64, prefix []byte, visit func(key, value []byte) error,
) (steps int, err error) {
	each := func(key, value []byte) ([]byte, error) {
		steps++
		return nil, visit(key, value)
	}
	var from []byte
	for more := true; more && err == nil; {
		if err := ctx.Err(); err != nil {
			return steps, err
		}
		steps += scanSteps
		from, more, err = c.o.Store.ScanBytes(num, prefix, from, scanChunk, each)
	}
	return steps, err
}

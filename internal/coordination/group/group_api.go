package group

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Group is a classic, consumer, share or streams group, or a group that does not exist. It is not safe for concurrent use.
type Group struct {
	id   string
	cfg  *Config
	kind groupKind // never nil

	budget Budget // may be nil
}

// ErrRecord is what Replay and RecordGroup say of bytes that are no record of theirs.
var ErrRecord = errors.New("group: not a group record")

// New makes a group that has no type and no members, and so does not exist for others yet.
func New(id string, cfg *Config) *Group {
	g := &Group{id: id, cfg: cfg}
	g.kind = absentGroup{g}
	return g
}

// ID is the name of the group.
func (g *Group) ID() string { return g.id }

// SetConfig replaces the configuration; it counts for what happens from now on.
func (g *Group) SetConfig(cfg *Config) { g.cfg = cfg }

// Step gives the group one request: JoinGroup, SyncGroup, Heartbeat, LeaveGroup or ConsumerGroupHeartbeat. Its answer comes in
// out.Replies of this step or of a later one, in the request's version. A group of the wrong type is converted where Kafka converts
// it: an empty one at once, one with members by the rules of KIP-848's online migration.
func (g *Group) Step(now time.Time, call Call, req kmsg.Request, client Client, topics Topics, out *Output) {
	if r, ok := req.(*kmsg.ConsumerGroupHeartbeatRequest); ok {
		g.stepConsumerHeartbeat(now, call, r, client, topics, out)
		return
	}
	g.kind.stepClassic(now, call, req, client, topics, out)
}

// Tick handles all deadlines up to now.
func (g *Group) Tick(now time.Time, topics Topics, out *Output) { g.kind.tick(now, topics, out) }

// RemoveMembers removes all members of a group that has just been loaded, as if their sessions had expired. It leaves
// those of a share group, which hold no positions.
func (g *Group) RemoveMembers(now time.Time, topics Topics, out *Output) {
	switch c := g.kind.(type) {
	case *classicGroup:
		c.all(func(m *classicMember) { c.remove(m, out) })
		c.completeJoin(now, out)
	case *consumerGroup:
		c.derive()
		c.fence(now, topics, c.allMembers(), out)
	case *streamsGroup:
		c.fence(c.allMembers(), out)
	}
}

// Deadline is when Tick has to be called next: maybe early, never late. It costs O(1).
func (g *Group) Deadline() (time.Time, bool) { return g.kind.deadline() }

// Drop forgets a parked call whose caller is gone; the member stays until its session ends. A call that is not parked is no error.
func (g *Group) Drop(call Call) { g.kind.drop(call) }

// Abandon replies to every parked call, with code if the reply has a response. The group must not be used afterwards.
func (g *Group) Abandon(code int16, out *Output) { g.kind.abandon(code, out) }

// Idle reports whether the group has no members, parked calls, deadlines or pending changes. The host may then discard
// it, and rebuild it from its records.
func (g *Group) Idle() bool { return g.kind.idle() }

// Exists is false for a group of which nothing is known: no type, or dead (Kafka's GROUP_ID_NOT_FOUND). A group that has only
// committed offsets exists too: see Simple.
func (g *Group) Exists() bool {
	_, absent := g.kind.(absentGroup)
	return !absent
}

// Simple makes a group of no type the one Kafka makes for committed offsets without a group: classic, empty, of no protocol type.
// It has no record. The host calls it when it knows of offsets, or before the first commit with a negative generation.
func (g *Group) Simple() {
	if !g.Exists() {
		g.kind = newClassicGroup(g)
	}
}

// StoresOffsets reports whether the group exists and keeps its progress as committed offsets. Only such a group expires
// when it has none.
func (g *Group) StoresOffsets() bool { return g.kind.storesOffsets() }

// CommitCheck is what an offset commit says of its sender.
type CommitCheck struct {
	Member   string
	Instance *string
	// Epoch is the generation of a classic member, the epoch of a consumer member, negative for a commit from outside the group.
	Epoch   int32
	Txn     bool  // TxnOffsetCommit
	Version int16 // of the request (OffsetCommit or TxnOffsetCommit)
	// Topic is the name of the topic that CommitPartitionAllowed is called for.
	Topic string
}

// knowsEpochs reports whether the response may have STALE_MEMBER_EPOCH or GROUP_ID_NOT_FOUND. Older versions get
// ILLEGAL_GENERATION instead.
func (q CommitCheck) knowsEpochs() bool {
	if q.Txn {
		return q.Version >= 6
	}
	return q.Version >= 9
}

// CommitAllowed is the error code for an offset commit, 0 when it may go ahead (ClassicGroup.validateOffsetCommit,
// ConsumerGroup.validateOffsetCommit). It counts as a heartbeat of a classic member. On a group that does not exist it answers as
// OffsetMetadataManager.validateOffsetCommit does: a negative epoch is allowed (then the host calls Simple).
func (g *Group) CommitAllowed(c CommitCheck, now time.Time) int16 {
	return g.kind.commitAllowed(c, now)
}

// CommitsByPartition reports whether CommitPartitionAllowed can reject a partition.
func (g *Group) CommitsByPartition() bool { return g.kind.commitsByPartition() }

// CommitPartitionAllowed returns the error code for one partition of a commit that CommitAllowed has accepted. An error
// rejects the whole commit, as in OffsetMetadataManager.commitOffset.
func (g *Group) CommitPartitionAllowed(q CommitCheck, topic [16]byte, partition int32) int16 {
	return g.kind.commitPartitionAllowed(q, topic, partition)
}

// FetchAllowed is the error code for an OffsetFetch that names a member (version 9 and above); an empty member with a negative epoch
// asks from outside. A group that does not exist allows it and has no offsets.
func (g *Group) FetchAllowed(member string, epoch int32) int16 {
	return g.kind.fetchAllowed(member, epoch)
}

// DeleteAllowed is the error code for DeleteGroups: NON_EMPTY_GROUP while there are members, GROUP_ID_NOT_FOUND when there is no
// such group.
func (g *Group) DeleteAllowed() int16 { return g.kind.deleteAllowed() }

// OffsetDeleteAllowed is the error code for deleting the committed offsets of topic: GROUP_SUBSCRIBED_TO_TOPIC while members consume
// it; NON_EMPTY_GROUP for an active group of another protocol type (then for the whole request); GROUP_ID_NOT_FOUND.
func (g *Group) OffsetDeleteAllowed(topic string) int16 { return g.kind.offsetDeleteAllowed(topic) }

// Subscribed says that members consume topic, so that its offsets do not expire.
func (g *Group) Subscribed(topic string) bool { return g.kind.subscribed(topic) }

// OffsetsExpireFrom is the moment from which the retention of an offset of topic runs that was committed at committed; false while
// it must not expire at all (Group.offsetExpirationCondition and isSubscribedToTopic).
func (g *Group) OffsetsExpireFrom(topic string, committed time.Time) (time.Time, bool) {
	if g.Subscribed(topic) {
		return time.Time{}, false
	}
	return g.kind.offsetsExpireFrom(committed)
}

// EmptySince is when the group became Empty; false while it has members, and when that moment is not known.
func (g *Group) EmptySince() (time.Time, bool) { return g.kind.emptySince() }

// Tombstones adds the records that delete the group, which then no longer exists. DeleteAllowed must have returned 0.
// For a share group, the host must call DeleteShareGroup instead.
func (g *Group) Tombstones(out *Output) {
	g.kind.tombstones(out)
	g.kind = absentGroup{g}
}

// Listing is a group as ListGroups shows it.
type Listing struct {
	ID           string
	ProtocolType string // "consumer" for groups of the consumer protocol
	State        string // Kafka's name: Empty, PreparingRebalance, CompletingRebalance, Stable, Dead; Assigning, Reconciling, NotReady
	Type         string // "classic", "consumer", "share" or "streams"
}

// Listing is the group's line in ListGroups; a group that does not exist is Dead.
func (g *Group) Listing() Listing { return g.kind.listing() }

// Describe answers DescribeGroups. What the version of the request lets out the caller leaves out (the error message below version 6,
// GROUP_ID_NOT_FOUND below version 6).
func (g *Group) Describe() kmsg.DescribeGroupsResponseGroup {
	c, r := as[*classicGroup](g, "classic")
	if r == nil {
		return c.describe()
	}
	d := kmsg.NewDescribeGroupsResponseGroup()
	d.Group, d.State, d.ErrorCode, d.ErrorMessage = g.id, stateDead.String(), r.code, &r.message
	return d
}

// DescribeConsumer answers ConsumerGroupDescribe; the caller fills in AuthorizedOperations.
func (g *Group) DescribeConsumer(topics Topics) kmsg.ConsumerGroupDescribeResponseGroup {
	c, r := as[*consumerGroup](g, "consumer")
	if r == nil {
		return c.describe(topics)
	}
	d := kmsg.NewConsumerGroupDescribeResponseGroup()
	d.Group, d.ErrorCode, d.ErrorMessage = g.id, r.code, &r.message
	return d
}

// MembersCount is how many members the group has, without those that were given an id and have not joined with it.
func (g *Group) MembersCount() int { return g.kind.membersCount() }

// Bytes returns the size of the ids and metadata of members, including those that have an id but have not joined. It
// adds the assignments of a classic group, the partitions and matched topics of a consumer group, the list of a share
// group's partitions, and the topology and tasks of a streams group.
func (g *Group) Bytes() int64 { return int64(g.kind.heldBytes()) }

// Replay folds one of this group's metadata records into it, at load, in the order of the log or of keys.
func (g *Group) Replay(r Record) error {
	version, name, err := recordKey(r.Key)
	switch {
	case err != nil:
		return err
	case name != g.id:
		return fmt.Errorf("%w: the record belongs to group %q, not %q", ErrRecord, name, g.id)
	case KindOf(version) == KindClassic:
		return g.replayClassic(r)
	case KindOf(version) == KindConsumer:
		return g.replayConsumer(version, r)
	case KindOf(version) == KindShare:
		return g.replayShare(version, r)
	case KindOf(version) == KindStreams:
		return g.replayStreams(version, r)
	}
	return fmt.Errorf("%w: unknown key version %d", ErrRecord, version)
}

// Loaded ends a load: the sessions of all members start now, as after Kafka's onLoaded.
func (g *Group) Loaded(now time.Time, _ Topics) { g.kind.loaded(now) }

// Kind says what a record of __consumer_offsets is about.
type Kind uint8

// The kinds of records; the versions of their keys are those of Kafka's CoordinatorRecordType.
const (
	KindUnknown  Kind = iota // a type that this version does not know
	KindOffset               // a committed offset: 0, 1
	KindClassic              // the metadata of a classic group: 2
	KindConsumer             // any metadata of a consumer group: 3 to 8, 16
	KindShare                // any metadata of a share group: 10 to 15
	KindStreams              // any metadata of a streams group: 17, 19 to 23
)

// KindOf returns the kind of a record from the version of its key.
func KindOf(version int16) Kind {
	switch {
	case version == 0 || version == 1:
		return KindOffset
	case version == 2:
		return KindClassic
	case version >= 3 && version <= 8, version == 16:
		return KindConsumer
	case version >= keyShareMember && version <= keyShareTopics:
		return KindShare
	case version == keyStreamsMetadata, version >= keyStreamsMember && version <= keyStreamsTopology:
		return KindStreams
	}
	return KindUnknown
}

// RecordGroup says what the key of a record is about, and of which group. All keys begin with a version and the group's id; a key of
// an unknown kind has no group.
func RecordGroup(key []byte) (Kind, string, error) {
	if len(key) >= 2 && KindOf(int16(binary.BigEndian.Uint16(key))) == KindUnknown {
		return KindUnknown, "", nil
	}
	version, name, err := recordKey(key)
	return KindOf(version), name, err
}

func recordKey(key []byte) (version int16, group string, err error) {
	if len(key) < 4 {
		return -1, "", fmt.Errorf("%w: a key of %d bytes is too short", ErrRecord, len(key))
	}
	version = int16(binary.BigEndian.Uint16(key))
	n := int(int16(binary.BigEndian.Uint16(key[2:])))
	if n < 0 || n > len(key)-4 {
		return -1, "", fmt.Errorf("%w: invalid group id length %d in a key of %d bytes", ErrRecord, n, len(key))
	}
	return version, string(key[4 : 4+n]), nil
}

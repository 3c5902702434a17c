package group

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/share"
)

// shareHeartbeatIntervalMin is the shortest heartbeat interval of a member that waits for its assignment.
const shareHeartbeatIntervalMin = 100 * time.Millisecond

// ShareStep is the context of a request to a share group. A method that takes it either returns an error and changes
// nothing, or replies to Call in this step or a later one. The error wraps a *kerr.Error.
type ShareStep struct {
	Now    time.Time
	Call   Call
	Topics Topics
	// Stamp is given to the changes that the step decides. It must be later than that of each earlier step that
	// produced a record.
	Stamp share.Stamp
	Out   *Output
}

// CheckShareHeartbeat makes the checks that do not depend on the group, in Kafka's order. The error wraps a
// *kerr.Error.
func (cfg *Config) CheckShareHeartbeat(req *kmsg.ShareGroupHeartbeatRequest) error {
	invalid := func(message string) error { return &refusal{kerr.InvalidRequest.Code, message} }
	switch size := shareMetadataSize(req); {
	case blank(&req.MemberID):
		return invalid("MemberId can't be empty.")
	case blank(&req.GroupID):
		return invalid("GroupId can't be empty.")
	case blank(req.RackID):
		return invalid("RackId can't be empty.")
	case req.MemberEpoch == epochJoin && len(req.SubscribedTopicNames) == 0:
		return invalid("SubscribedTopicNames must list a topic when joining.")
	case req.MemberEpoch < epochLeave:
		return invalid("MemberEpoch is invalid.")
	case len(req.MemberID) > stringMax || len(req.GroupID) > stringMax:
		return invalid(fmt.Sprintf("GroupId and MemberId must not exceed %d bytes.", stringMax))
	case cfg.MetadataBytesMax > 0 && size > cfg.MetadataBytesMax:
		return invalid(fmt.Sprintf("The member's metadata has %d bytes, which exceeds the limit of %d.", size, cfg.MetadataBytesMax))
	}
	return nil
}

func shareMetadataSize(req *kmsg.ShareGroupHeartbeatRequest) int {
	return (&memberData{rack: req.RackID, names: req.SubscribedTopicNames}).size()
}

// ShareHeartbeat handles a ShareGroupHeartbeat that has passed CheckShareHeartbeat. It replies in the same step.
func (g *Group) ShareHeartbeat(s *ShareStep, req *kmsg.ShareGroupHeartbeatRequest, client Client) error {
	c, r := g.shareFor(req.MemberEpoch == epochJoin)
	if r != nil {
		return r
	}
	m, r := c.sender(req)
	if r != nil {
		return r
	}
	// All checks have passed, so a new group can be installed.
	g.kind = c
	resp := req.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse)
	resp.MemberID = &m.id
	resp.MemberEpoch = epochLeave
	// The reply holds a pointer, so the steps below still complete it.
	s.Out.Replies = append(s.Out.Replies, Reply{s.Call, resp})
	if req.MemberEpoch == epochLeave {
		c.evict(m, s.Out)
		c.bump(s.Now, c.metadataHash(s.Topics), s.Out)
		return nil
	}
	resubscribed := c.subscribe(m, req, client, s.Out)
	bumped := c.refresh(s, resubscribed)
	c.retarget(s)
	moved := false
	if bumped || m.epoch != c.assignmentEpoch {
		moved = c.reconcile(s, m)
	}
	c.startSession(m, s.Now, g.cfg.ShareSessionTimeout)

	resp.MemberEpoch = m.epoch
	resp.HeartbeatIntervalMillis = int32(c.heartbeatInterval(s.Now).Milliseconds())
	if moved || req.SubscribedTopicNames != nil {
		resp.Assignment = &kmsg.ShareGroupHeartbeatResponseAssignment{}
		for _, t := range m.owned {
			resp.Assignment.TopicPartitions = append(resp.Assignment.TopicPartitions,
				kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{TopicID: t.id, Partitions: t.parts})
		}
	}
	return nil
}

// sender returns the member that sent a heartbeat. A new member is not added to the group yet.
func (c *shareGroup) sender(req *kmsg.ShareGroupHeartbeatRequest) (*consumerMember, *refusal) {
	epoch := req.MemberEpoch
	r := c.full(shareType, c.g.cfg.ShareMembersMax, req.MemberID, shareMetadataSize(req))
	if r != nil && epoch != epochLeave {
		return nil, r
	}
	m := c.members[req.MemberID]
	switch {
	case m == nil && epoch == epochJoin:
		return &consumerMember{id: strings.Clone(req.MemberID)}, nil
	case m == nil:
		return nil, c.unknownMember(req.MemberID)
	case epoch > epochJoin && epoch != m.epoch && epoch != m.previous: // The last response may have been lost.
		return nil, &refusal{
			kerr.FencedMemberEpoch.Code,
			fmt.Sprintf("The member's epoch is %d, not %d. It must rejoin.", m.epoch, epoch),
		}
	}
	return m, nil
}

// subscribe updates a member from the fields of a request that are not null. It reports whether the subscription has
// changed, which is always so for a new member.
func (c *shareGroup) subscribe(
	m *consumerMember, req *kmsg.ShareGroupHeartbeatRequest, client Client, out *Output,
) bool {
	next := m.memberData
	next.clientID = keptID(client.ID)
	next.clientHost = client.Host
	update(&next.rack, req.RackID)
	if req.SubscribedTopicNames != nil && !slices.Equal(req.SubscribedTopicNames, m.names) {
		next.names = sortedNames(req.SubscribedTopicNames)
	}
	if m.sameMetadata(&next) {
		return false
	}
	changed := !slices.Equal(next.names, m.names)
	c.put(m, next)
	c.record(out, keyShareMember, m.id, encodeShareMember(&next))
	return changed
}

// refresh initializes new partitions, and increases the group epoch if the target is outdated. It reports whether it
// did the latter. If nothing has changed, it costs O(1).
func (c *shareGroup) refresh(s *ShareStep, resubscribed bool) bool {
	revision := s.Topics.Revision()
	if !resubscribed && c.revisionKnown && revision == c.revision {
		return false
	}
	c.revision = revision
	c.revisionKnown = true
	c.followTopics(s)
	hash := c.metadataHash(s.Topics)
	outdated := resubscribed || hash != c.hash || (c.assignmentEpoch >= c.epoch && c.hasUnassigned())
	if outdated {
		c.bump(s.Now, hash, s.Out)
	}
	return outdated
}

func (c *shareGroup) metadataHash(topics Topics) int64 {
	return hashTopics(slices.Collect(maps.Keys(c.names)), topics)
}

func (c *shareGroup) bump(now time.Time, hash int64, out *Output) {
	c.epoch++
	c.hash = hash
	c.changedAt = now
	c.record(out, keyShareMetadata, "", encodeShareMetadata(c.epoch, hash))
}

// hasUnassigned reports whether a ready partition of a subscribed topic is in no member's target.
func (c *shareGroup) hasUnassigned() bool {
	covered := make(map[partitionKey]bool, c.targetSize)
	for _, target := range c.target {
		target.each(func(id topicID, partition int32) { covered[partitionKey{id, partition}] = true })
	}
	for id, t := range c.topics {
		isUnassigned := func(p int32) bool { return !covered[partitionKey{id, p}] }
		if c.subscribed(t.name) && slices.ContainsFunc(t.ready, isUnassigned) {
			return true
		}
	}
	return false
}

// retarget computes the target for the group epoch, if it is missing and due. An empty target is replaced without
// delay, so that a new group starts as soon as its partitions are initialized.
func (c *shareGroup) retarget(s *ShareStep) {
	if c.assignmentEpoch >= c.epoch {
		return
	}
	if c.targetSize > 0 && !c.retargetDue(s.Now, c.g.cfg.ShareAssignmentInterval) {
		return
	}
	resolver := subscriptionResolver{topics: s.Topics}
	members := make([]assigned, 0, len(c.members))
	for _, id := range c.memberIDs() {
		members = append(members, assigned{
			id:     id,
			topics: resolver.topicsOf(&c.members[id].memberData),
			target: c.target[id],
		})
	}
	ready := make([]topicParts, 0, len(c.topics))
	for id, t := range c.topics {
		ready = append(ready, topicParts{id: id, parts: t.ready})
	}
	c.setTargets(s.Now, members, assignSimple(members, newAssignment(ready)), s.Out,
		targetRecords{keyShareTargetMember, keyShareTargetMetadata, encodeTargetMember})
}

// reconcile moves a member to its target, and reports whether its partitions have changed. The target may predate the
// member's subscription, so other topics are omitted.
func (c *shareGroup) reconcile(s *ShareStep, m *consumerMember) bool {
	owned := slices.DeleteFunc(slices.Clone(c.target[m.id]), func(t topicParts) bool {
		info, exists := s.Topics.TopicByID(t.id)
		_, subscribes := slices.BinarySearch(m.names, info.Name)
		return !exists || !subscribes
	})
	moved := !owned.equal(m.owned)
	if m.epoch != c.assignmentEpoch {
		m.previous = m.epoch
		m.epoch = c.assignmentEpoch
	} else if !moved {
		return false
	}
	m.owned = owned
	c.record(s.Out, keyShareAssignment, m.id, encodeShareAssignment(&m.memberData))
	return moved
}

// heartbeatInterval is shorter than configured while a new target is expected, because only a heartbeat can fetch it.
func (c *shareGroup) heartbeatInterval(now time.Time) time.Duration {
	wait := c.g.cfg.ShareHeartbeatInterval
	switch {
	case c.pending > 0:
		wait = now.Sub(c.changedAt) // This doubles each time, so an unavailable volume causes few heartbeats.
	case c.assignmentEpoch < c.epoch:
		wait = c.g.cfg.ShareAssignmentInterval - now.Sub(time.UnixMilli(c.assignmentMillis))
	}
	return min(max(wait, shareHeartbeatIntervalMin), c.g.cfg.ShareHeartbeatInterval)
}

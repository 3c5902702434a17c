package group

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Kafka's values of two internal settings, which every response carries.
const (
	taskOffsetIntervalMillis = 60_000
	acceptableRecoveryLag    = 10_000
)

// StreamsStep is the context of a heartbeat of a streams group.
type StreamsStep struct {
	Now    time.Time
	Call   Call
	Client Client
	Topics Topics
	Out    *Output
}

// streamsHeartbeat is a heartbeat on its way through a group.
type streamsHeartbeat struct {
	*StreamsStep
	*StreamsRequest
	group *streamsGroup
	resp  *kmsg.StreamsGroupHeartbeatResponse

	// check sets the remaining fields.
	member        *consumerMember // a new one is not in the group yet
	replaces      *consumerMember // the static member whose place it takes, or nil
	next          memberData      // the member's data with the request's metadata
	groupTopology *topology       // the group's topology after the request
	layout        *taskLayout
}

// StreamsHeartbeat handles a heartbeat, and replies in the same step. It returns the internal topics that the caller
// should create. That list is shared, and must not be changed.
func (g *Group) StreamsHeartbeat(s *StreamsStep, req *StreamsRequest) []kmsg.CreateTopicsRequestTopic {
	h := &streamsHeartbeat{
		StreamsStep:    s,
		StreamsRequest: req,
		resp:           req.req.ResponseKind().(*kmsg.StreamsGroupHeartbeatResponse),
	}
	h.resp.Status = []streamsStatus{} // For clients, null would mean that the status is unchanged.
	s.Out.Replies = append(s.Out.Replies, Reply{s.Call, h.resp})
	missing, r := h.handle(g)
	if r != nil {
		h.resp.ErrorCode = r.code
		h.resp.ErrorMessage = &r.message
	}
	return missing
}

// handle applies the heartbeat to g. It returns the missing internal topics, or the reason for rejecting the heartbeat.
func (h *streamsHeartbeat) handle(g *Group) (missing []kmsg.CreateTopicsRequestTopic, r *refusal) {
	h.group, r = g.streamsFor(h.req.MemberEpoch == epochJoin)
	if r != nil {
		return nil, r
	}
	if h.req.MemberEpoch < epochJoin {
		return nil, h.leave()
	}
	if r := h.check(); r != nil {
		return nil, r
	}
	h.run()
	return h.layout.missing, nil
}

func (h *streamsHeartbeat) leave() *refusal {
	c := h.group
	h.recordShutdown() // It also counts if the sender has just been fenced.
	m, r := c.findMember(h.req.MemberID, h.req.InstanceID)
	switch {
	case r != nil:
		return r
	case h.req.MemberEpoch == epochLeaveStatic:
		c.put(m, m.away())
		c.record(h.Out, keyStreamsAssignment, m.id, c.topology.encodeAssignment(&m.memberData))
	default:
		c.fence([]*consumerMember{m}, h.Out)
	}
	h.resp.MemberID = m.id
	h.resp.MemberEpoch = h.req.MemberEpoch
	return nil
}

// recordShutdown stores a request for a shutdown, so that it also reaches the members after a takeover.
func (h *streamsHeartbeat) recordShutdown() {
	if c := h.group; h.req.ShutdownApplication && c.shutdownBy == "" && len(c.members) > 0 {
		c.shutdownBy = strings.Clone(h.req.MemberID)
		c.recordState(h.Out)
	}
}

// check returns the reason to reject the request. It changes nothing.
func (h *streamsHeartbeat) check() (r *refusal) {
	c := h.group
	h.member, h.replaces, r = c.findSender(h.req.MemberID, h.req.InstanceID, h.req.MemberEpoch, h.owned)
	if r != nil {
		return r
	}
	if h.member == nil {
		h.member = newStreamsMember(strings.Clone(h.req.MemberID))
	}
	if old := h.replaces; old != nil {
		// The new member gets a copy of the static member's data, without its epochs and its reported offsets.
		stored := *old.streams
		stored.offsets = nil
		stored.endOffsets = nil
		h.member.memberData = old.memberData
		h.member.epoch = 0
		h.member.previous = 0
		h.member.streams = &stored
	}
	h.next = h.update(h.member.memberData, h.Client)
	// A replacement adds no member, so the limits count it under the id that it replaces.
	counted := cmp.Or(h.replaces, h.member).id
	adds := h.next.size() + len(h.member.id) - len(counted)
	if r := c.full(streamsType, c.g.cfg.Streams.MembersMax, counted, adds); r != nil {
		return r
	}
	h.groupTopology = cmp.Or(c.topology, h.topology)
	switch {
	case h.groupTopology == nil:
		return &refusal{
			kerr.FencedMemberEpoch.Code, "The record of the group's topology is lost. The member must rejoin.",
		}
	case h.topology != nil && h.topology.epoch >= h.groupTopology.epoch && !h.topology.equal(h.groupTopology):
		return invalidRequest("The topology differs from that of streams group %s, and cannot be updated. Use another application.id, or stop all instances and join once with group.protocol=classic, which keeps the offsets.", c.g.id)
	}
	h.layout = c.layout
	if h.layout == nil || h.layout.revision != h.Topics.Revision() {
		h.layout = h.groupTopology.layout(h.Topics)
	}
	return h.checkTasks()
}

// checkTasks rejects reported tasks that the topology does not have.
func (h *streamsHeartbeat) checkTasks() *refusal {
	if h.layout.problem != nil {
		return nil
	}
	for _, t := range slices.Concat(h.tasks[:]...) {
		n := h.layout.tasks[tasksID(t.SubtopologyID)]
		if n == 0 {
			return invalidRequest("The topology has no subtopology %.64s.", t.SubtopologyID)
		}
		if i := slices.IndexFunc(t.Partitions, func(p int32) bool { return p < 0 || p >= n }); i >= 0 {
			return invalidRequest("Subtopology %s has %d tasks, and none for partition %d.", t.SubtopologyID, n, t.Partitions[i])
		}
	}
	return nil
}

// run applies a heartbeat that has passed check, and completes the response.
func (h *streamsHeartbeat) run() {
	c := h.group
	m := h.member
	cfg := &h.group.g.cfg.Streams
	h.install()
	if len(c.members) == 0 && !c.delayedUntil.After(h.Now) {
		c.delayedUntil = h.Now.Add(cfg.InitialRebalanceDelay)
	}
	before := m.memberData
	membersChanged := h.admit()
	h.refresh(membersChanged)
	h.recordShutdown()
	delay := h.retarget()
	c.reconcile(m, h.Now, h.owned, h.Out)
	c.startSession(m, h.Now, cfg.SessionTimeout)

	resp := h.resp
	resp.MemberID = m.id
	resp.MemberEpoch = m.epoch
	resp.HeartbeatIntervalMillis = int32(cfg.HeartbeatInterval.Milliseconds())
	resp.TaskOffsetIntervalMillis = taskOffsetIntervalMillis
	resp.AcceptableRecoveryLag = acceptableRecoveryLag
	moved := !before.owned.equal(m.owned)
	// A member reports its tasks after a failed heartbeat. If they differ, it may have missed a response.
	reportsOtherTasks := h.owned != nil && !h.owned.is(m.owned)
	if h.req.MemberEpoch == epochJoin || moved || reportsOtherTasks {
		tasks := c.topology.lists(m.owned)
		resp.ActiveTasks = tasks[roleActive]
		resp.StandbyTasks = tasks[roleStandby]
		resp.WarmupTasks = tasks[roleWarmup]
	}
	if !before.streams.sameEndpoint(m.streams) || (moved && m.streams.endpoint != nil) {
		c.endpointEpoch++
	}
	resp.EndpointInformationEpoch = c.endpointEpoch
	if h.req.EndpointInformationEpoch != c.endpointEpoch {
		resp.PartitionsByUserEndpoint = c.endpoints(h.Topics)
	}
	h.addStatuses(delay)
}

// install stores a new group. Clients that wait in the empty classic group that it replaces must join again.
func (h *streamsHeartbeat) install() {
	c := h.group
	if old := c.g.classic(); old != nil {
		old.abandon(kerr.RebalanceInProgress.Code, h.Out)
		old.tombstones(h.Out)
	}
	c.g.kind = c
	c.layout = h.layout
	if c.topology == nil {
		c.topology = h.groupTopology
		c.record(h.Out, keyStreamsTopology, "", h.topologyValue)
	}
}

// admit stores the member with its new metadata, and reports whether that needs a new target. A static member that
// restarts with another client id, host or endpoint keeps its target.
func (h *streamsHeartbeat) admit() (outdated bool) {
	c := h.group
	m := h.member
	next := &h.next
	isNew := c.members[m.id] != m
	changed := isNew || !m.sameMetadata(next)
	if changed {
		keepsPlace := h.req.InstanceID != nil && sameString(m.rack, next.rack) && m.streams.samePlacement(next.streams)
		outdated = !keepsPlace
	}
	if h.replaces != nil {
		// The target is read first, because evict removes it.
		target := c.target[h.replaces.id]
		c.evict(h.replaces, h.Out)
		if namesake := c.members[m.id]; namesake != nil {
			c.evict(namesake, h.Out)
			outdated = true
		}
		c.target[m.id] = target
		c.record(h.Out, keyStreamsTargetMember, m.id, c.topology.encodeTarget(target))
		c.record(h.Out, keyStreamsAssignment, m.id, c.topology.encodeAssignment(next))
	} else if isNew {
		outdated = true
	}
	// The reported offsets are kept in memory, but are no part of the record.
	if changed || h.sent.offsets != nil || h.sent.endOffsets != nil {
		c.put(m, *next)
	}
	if changed {
		c.record(h.Out, keyStreamsMember, m.id, encodeStreamsMember(next))
	}
	return outdated
}

// refresh increases the group epoch if the members, the topics or the configuration have changed.
func (h *streamsHeartbeat) refresh(membersChanged bool) {
	c := h.group
	cfg := &h.group.g.cfg.Streams
	validated := h.groupTopology.epoch
	if h.layout.problem != nil {
		validated = notValidated
	}
	topicsChanged := h.layout.hash != c.hash || validated != c.validatedEpoch
	configChanged := cfg.Standbys != c.standbys || !slices.Equal(cfg.RackTags, c.tags)
	if membersChanged || topicsChanged || configChanged {
		c.epoch++
		c.hash = h.layout.hash
		c.validatedEpoch = validated
		c.standbys = cfg.Standbys
		c.tags = cfg.RackTags
		c.recordState(h.Out)
	}
}

// retarget computes the target for the group epoch if it is missing, or returns the reason for a delay.
func (h *streamsHeartbeat) retarget() *streamsStatus {
	c := h.group
	switch {
	case c.delayedUntil.After(h.Now):
		return newStatus(statusAssignmentDelayed,
			"The group waits for more members, until streams.initial.rebalance.delay.ms has passed.")
	case c.assignmentEpoch >= c.epoch:
		return nil
	case c.awaitsMemory(taskBytes):
		return statusNoMemory
	case !c.retargetDue(h.Now, c.g.cfg.Streams.AssignmentInterval):
		return newStatus(statusAssignmentDelayed,
			"The next assignment waits until streams.assignment.interval.ms has passed.")
	}
	var members []*consumerMember
	var ids []assigned
	for _, id := range c.memberIDs() {
		members = append(members, c.members[id])
		ids = append(ids, assigned{id: id})
	}
	targets := assignSticky(members, c.topology, h.layout.tasks, c.standbys)
	if h.installTargets(ids, targets) {
		return nil
	}
	// The target does not fit the budget. The group keeps the tasks that it already covers, with as many standbys as
	// fit.
	covered := map[topicID]int32{}
	for id, n := range h.layout.tasks {
		covered[id] = min(n, c.covered[id])
	}
	for standbys := min(c.standbys, len(members)-1); standbys >= 0; standbys-- {
		if h.installTargets(ids, assignSticky(members, c.topology, covered, standbys)) {
			// This leaves the target outdated, so that a later heartbeat tries the full one again.
			c.epoch++
			c.recordState(h.Out)
			break
		}
	}
	c.wanted = sizeOf(targets)
	c.wantedEpoch = c.epoch
	return statusNoMemory
}

var statusNoMemory = newStatus(statusAssignmentDelayed, "The group gets no further tasks, because the broker's memory for groups is exhausted. Stop other groups, or raise the broker's memory limit.")

// installTargets reports false, and changes nothing, if the targets do not fit the budget.
func (h *streamsHeartbeat) installTargets(members []assigned, targets []assignment) bool {
	c := h.group
	if !c.reserve(sizeOf(targets), taskBytes) {
		return false
	}
	records := targetRecords{keyStreamsTargetMember, keyStreamsTargetMetadata, c.topology.encodeTarget}
	c.setTargets(h.Now, members, targets, h.Out, records)
	c.measureTarget()
	return true
}

func (h *streamsHeartbeat) addStatuses(delay *streamsStatus) {
	c := h.group
	m := h.member.streams
	add := func(s *streamsStatus) {
		if s != nil {
			h.resp.Status = append(h.resp.Status, *s)
		}
	}
	if m.topologyEpoch < c.topology.epoch {
		add(newStatus(statusStaleTopology, "The member has topology epoch %d, but the group has %d.", m.topologyEpoch, c.topology.epoch))
	}
	add(delay)
	add(h.layout.problem)
	if c.shutdownBy != "" {
		add(newStatus(statusShutdown, "Member %.200s has requested the shutdown of the application.", c.shutdownBy))
	}
	lacking := slices.DeleteFunc(slices.Clone(c.tags), func(key string) bool {
		return slices.ContainsFunc(m.tags, func(t clientTag) bool { return t.Key == key })
	})
	if len(lacking) > 0 && h.req.Version >= 1 { // Clients of version 0 fail on this status.
		add(newStatus(statusMissingClientTags, "The member lacks these tags of streams.rack.aware.assignment.tags: %s. Set client.tag.NAME in the application.", someOf(lacking)))
	}
}

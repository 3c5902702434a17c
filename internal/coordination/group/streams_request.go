package group

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// StreamsRequest is a StreamsGroupHeartbeat that has passed the checks that do not depend on the group.
type StreamsRequest struct {
	req   *kmsg.StreamsGroupHeartbeatRequest
	tasks taskLists
	owned ownedTopics
	// sent has copies of the request's metadata. Its lists are nil if the request omits them.
	sent streamsMetadata
	// The remaining fields are set if the member joins.
	topology      *topology
	topologyValue []byte // its record
}

func invalidRequest(format string, args ...any) *refusal {
	return &refusal{kerr.InvalidRequest.Code, fmt.Sprintf(format, args...)}
}

// ParseStreamsHeartbeat validates a request, which must not change afterwards. The error wraps a *kerr.Error.
func (cfg *Config) ParseStreamsHeartbeat(req *kmsg.StreamsGroupHeartbeatRequest) (*StreamsRequest, error) {
	s := &StreamsRequest{req: req, tasks: taskLists{req.ActiveTasks, req.StandbyTasks, req.WarmupTasks}}
	r := s.checkFields()
	if r == nil {
		r = s.copyMetadata(cfg.MetadataBytesMax)
	}
	if r == nil && req.Topology != nil {
		r = s.copyTopology()
	}
	if r != nil {
		return nil, r
	}
	s.owned = s.tasks.owned()
	return s, nil
}

// checkFields makes Kafka's checks, in its order.
func (s *StreamsRequest) checkFields() *refusal {
	req := s.req
	joins := s.req.MemberEpoch == epochJoin
	omitted := 0
	listed := 0
	for _, list := range s.tasks {
		listed += len(list)
		if list == nil {
			omitted++
		}
	}
	usesRegex := func(s subtopologySpec) bool { return len(s.SourceTopicRegex) > 0 }
	switch {
	case req.Topology != nil && slices.ContainsFunc(req.Topology.Subtopologies, usesRegex):
		return invalidRequest("Streams groups cannot select source topics by regular expression. Use group.protocol=classic.")
	case blank(&req.MemberID):
		return invalidRequest("MemberId can't be empty.")
	case blank(&req.Group):
		return invalidRequest("GroupId can't be empty.")
	case blank(req.InstanceID):
		return invalidRequest("InstanceId can't be empty.")
	case blank(req.RackID):
		return invalidRequest("RackId can't be empty.")
	case joins && req.RebalanceTimeoutMillis == -1:
		return invalidRequest("The first heartbeat must have RebalanceTimeoutMs.")
	case joins && omitted+listed > 0:
		return invalidRequest("ActiveTasks, StandbyTasks and WarmupTasks must be empty when joining.")
	case joins != (req.Topology != nil):
		return invalidRequest("Topology must be set when joining, and only then.")
	case req.MemberEpoch == epochLeaveStatic && req.InstanceID == nil:
		return invalidRequest("InstanceId can't be null.")
	case req.MemberEpoch < epochLeaveStatic:
		return invalidRequest("MemberEpoch is invalid.")
	case omitted > 0 && omitted < len(s.tasks):
		return invalidRequest("ActiveTasks, StandbyTasks and WarmupTasks must be set together.")
	case len(req.MemberID) > stringMax || len(req.Group) > stringMax:
		return invalidRequest("GroupId and MemberId must not exceed %d bytes.", stringMax)
	}
	return nil
}

// sentMetadata returns the metadata in a request, without copying its strings.
func sentMetadata(req *kmsg.StreamsGroupHeartbeatRequest) *memberData {
	sent := &streamsMetadata{tags: req.ClientTags, offsets: req.TaskOffsets, endOffsets: req.TaskEndOffsets}
	if req.ProcessID != nil {
		sent.process = *req.ProcessID
	}
	if e := req.UserEndpoint; e != nil {
		sent.endpoint = &kmsg.Endpoint{Host: e.Host, Port: e.Port}
	}
	return &memberData{instance: req.InstanceID, rack: req.RackID, streams: sent}
}

func (s *StreamsRequest) copyMetadata(bytesMax int) *refusal {
	sent := sentMetadata(s.req)
	if size := sent.size(); bytesMax > 0 && size > bytesMax {
		return invalidRequest("The member's metadata has %d bytes, which exceeds the limit of %d.", size, bytesMax)
	}
	// The member keeps this metadata, so it must not refer to the memory of the request.
	s.sent = *sent.streams
	s.sent.process = strings.Clone(s.sent.process)
	if s.sent.endpoint != nil {
		s.sent.endpoint.Host = strings.Clone(s.sent.endpoint.Host)
	}
	copyTag := func(t clientTag) clientTag {
		return clientTag{Key: strings.Clone(t.Key), Value: strings.Clone(t.Value)}
	}
	if !sortedCopy(&s.sent.tags, copyTag, func(a, b clientTag) int { return cmp.Compare(a.Key, b.Key) }) {
		return invalidRequest("ClientTags has a key twice.")
	}
	copyOffset := func(o kmsg.TaskOffset) kmsg.TaskOffset {
		return kmsg.TaskOffset{SubtopologyID: strings.Clone(o.SubtopologyID), Partition: o.Partition, Offset: o.Offset}
	}
	byTask := func(a, b kmsg.TaskOffset) int {
		return cmp.Or(cmp.Compare(a.SubtopologyID, b.SubtopologyID), cmp.Compare(a.Partition, b.Partition))
	}
	if !sortedCopy(&s.sent.offsets, copyOffset, byTask) || !sortedCopy(&s.sent.endOffsets, copyOffset, byTask) {
		return invalidRequest("TaskOffsets or TaskEndOffsets has a task twice.")
	}
	return nil
}

// sortedCopy replaces a list by a sorted deep copy, and reports whether its elements are distinct. nil remains nil.
func sortedCopy[T any](list *[]T, clone func(T) T, compare func(a, b T) int) bool {
	out := slices.Clone(*list)
	for i := range out {
		out[i] = clone(out[i])
	}
	slices.SortFunc(out, compare)
	*list = slices.CompactFunc(out, func(a, b T) bool { return compare(a, b) == 0 })
	return len(*list) == len(out)
}

func (s *StreamsRequest) copyTopology() *refusal {
	for _, sub := range s.req.Topology.Subtopologies {
		for _, info := range sub.StateChangelogTopics {
			if info.NumPartitions != 0 {
				return invalidTopology("Changelog topic %s must not specify a partition count.", info.Topic)
			}
		}
	}
	r := checkTopologyLimits(s.req.Topology)
	if r != nil {
		return r
	}
	// The group keeps the topology that it would load from the record, and no string of the request.
	s.topologyValue = encodeTopology(s.req.Topology)
	v, err := decodeStreamsValue(keyStreamsTopology, s.topologyValue)
	if err != nil {
		panic("BUG: failed to decode an encoded topology: " + err.Error())
	}
	s.topology, r = newTopology(&v.topology)
	return r
}

// update returns a member's data after the request. Fields that it omits are unchanged.
func (s *StreamsRequest) update(m memberData, client Client) memberData {
	req := s.req
	next := *m.streams
	m.clientID = keptID(client.ID)
	m.clientHost = client.Host
	m.streams = &next
	update(&m.instance, req.InstanceID)
	update(&m.rack, req.RackID)
	if req.RebalanceTimeoutMillis != -1 {
		m.rebalanceMillis = req.RebalanceTimeoutMillis
	}
	if s.topology != nil {
		next.topologyEpoch = s.topology.epoch
	}
	if req.ProcessID != nil {
		next.process = s.sent.process
	}
	// Only a join has a topology. A join without an endpoint removes the earlier one.
	if s.topology != nil || s.sent.endpoint != nil {
		next.endpoint = s.sent.endpoint
	}
	if s.sent.tags != nil {
		next.tags = s.sent.tags
	}
	if s.sent.offsets != nil {
		next.offsets = s.sent.offsets
	}
	if s.sent.endOffsets != nil {
		next.endOffsets = s.sent.endOffsets
	}
	return m
}

// streamsNewcomerGrowth is newcomerGrowth for a member that joins a streams group without a topology.
func streamsNewcomerGrowth(r *kmsg.StreamsGroupHeartbeatRequest, client Client) int {
	size, _ := topologySize(r.Topology)
	return size + sentMetadata(r).size() + newcomerSize(r.MemberID, nil, client)
}

// growth does not foresee tasks; see budget.go.
func (c *streamsGroup) growth(req kmsg.Request, client Client) int {
	r, is := req.(*kmsg.StreamsGroupHeartbeatRequest)
	if !is {
		return newcomerGrowth(req, client)
	}
	m := c.members[r.MemberID]
	if m == nil && r.InstanceID != nil {
		m = c.static(*r.InstanceID)
	}
	switch {
	case r.MemberEpoch < epochJoin, m == nil && r.MemberEpoch != epochJoin:
		return 0
	case m == nil:
		return sentMetadata(r).size() + newcomerSize(r.MemberID, nil, client)
	}
	next := (&StreamsRequest{req: r, sent: *sentMetadata(r).streams}).update(m.memberData, client)
	return next.size() - m.size() + len(r.MemberID) - len(m.id)
}

package conformance

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// streamsClient is what a member of a streams group remembers from its responses.
type streamsClient struct {
	epoch, previous, endpoints int32
	active, standby            []kmsg.TaskIDs
}

// subtopology parses a text such as "a b r:in copartition > r:out c:store". See the package comment.
func (a *args) subtopology(id int, text string) kmsg.StreamsGroupHeartbeatRequestTopologySubtopology {
	s := kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{SubtopologyID: strconv.Itoa(id)}
	writes := false
	for word := range strings.FieldsSeq(text) {
		kind, rest, _ := strings.Cut(word, ":")
		name, count, _ := strings.Cut(rest, "*")
		n, _ := strconv.ParseInt(count, 10, 32) // 0 leaves the count to the broker.
		info := kmsg.TopicInfo{Topic: a.names.sent(name), NumPartitions: int32(n)}
		switch {
		case word == ">":
			writes = true
		case word == "copartition":
			s.CopartitionGroups = append(s.CopartitionGroups,
				kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup{
					SourceTopics:            indexes(len(s.SourceTopics)),
					RepartitionSourceTopics: indexes(len(s.RepartitionSourceTopics)),
				})
		case kind == "regex":
			s.SourceTopicRegex = append(s.SourceTopicRegex, name)
		case kind == "c" || kind == "bad":
			policy := map[string]string{"c": "compact", "bad": "unknown"}[kind]
			info.Configs = []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: policy}}
			s.StateChangelogTopics = append(s.StateChangelogTopics, info)
		case kind == "r" && writes:
			s.RepartitionSinkTopics = append(s.RepartitionSinkTopics, info.Topic)
		case kind == "r":
			s.RepartitionSourceTopics = append(s.RepartitionSourceTopics, info)
		default:
			s.SourceTopics = append(s.SourceTopics, a.names.sent(word))
		}
	}
	return s
}

func indexes(n int) (all []int16) {
	for i := range n {
		all = append(all, int16(i))
	}
	return all
}

// task parses a name such as 0_1.
func (a *args) task(name string) (subtopology string, partition int32) {
	subtopology, number, _ := strings.Cut(name, "_")
	n, err := strconv.ParseInt(number, 10, 32)
	if err != nil {
		a.fail("%s is not a task", name)
	}
	return subtopology, int32(n)
}

// tasks consumes a list of tasks, which is empty for "none". It returns otherwise if the argument is missing.
func (a *args) tasks(key string, otherwise []kmsg.TaskIDs) []kmsg.TaskIDs {
	names, found := a.list(key)
	if !found {
		return otherwise
	}
	out := []kmsg.TaskIDs{}
	for _, name := range slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == "none" }) {
		subtopology, partition := a.task(name)
		if len(out) == 0 || out[len(out)-1].SubtopologyID != subtopology {
			out = append(out, kmsg.TaskIDs{SubtopologyID: subtopology})
		}
		out[len(out)-1].Partitions = append(out[len(out)-1].Partitions, partition)
	}
	return out
}

func tasksText(active, standby, warmup []kmsg.TaskIDs) string {
	var text string
	for i, list := range [][]kmsg.TaskIDs{active, standby, warmup} {
		var names []string
		for _, t := range list {
			for _, p := range t.Partitions {
				names = append(names, fmt.Sprintf("%s_%d", t.SubtopologyID, p))
			}
		}
		slices.Sort(names)
		if i == 0 || len(names) > 0 {
			text += fmt.Sprintf(" %s=(%s)", []string{"active", "standby", "warmup"}[i], strings.Join(names, ","))
		}
	}
	return text
}

// streamsMetadata consumes the arguments that describe a member.
func (a *args) streamsMetadata(r *kmsg.StreamsGroupHeartbeatRequest) {
	r.InstanceID = a.optional("instance")
	r.RackID = a.optional("rack")
	r.ShutdownApplication = a.flag("shutdown")
	if process, found := a.list("process"); found {
		r.ProcessID = &process[0]
	}
	if port := a.number("endpoint", 0); port > 0 {
		r.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: "host", Port: uint16(port)}
	}
	tags, _ := a.list("tags")
	for _, key := range tags {
		r.ClientTags = append(r.ClientTags, kmsg.StreamsGroupHeartbeatRequestClientTag{Key: key, Value: "x"})
	}
	offsets, _ := a.list("offsets")
	for _, text := range offsets {
		name, number, _ := strings.Cut(text, "@")
		o := kmsg.TaskOffset{}
		o.SubtopologyID, o.Partition = a.task(name)
		o.Offset, _ = strconv.ParseInt(number, 10, 64)
		r.TaskOffsets = append(r.TaskOffsets, o)
	}
}

func (s *Script) streamsHeartbeat(a *args) exchange {
	m := a.shareMember()
	c := s.streams[m]
	r := &kmsg.StreamsGroupHeartbeatRequest{
		Version:                a.version(1),
		Group:                  m.group,
		MemberID:               m.id,
		RebalanceTimeoutMillis: -1,
	}
	if subtopologies, joins := a.list("topology"); joins {
		c = streamsClient{endpoints: -1}
		r.RebalanceTimeoutMillis = 60_000
		r.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Epoch: int32(a.number("topology-epoch", 0))}
		for i, text := range subtopologies {
			r.Topology.Subtopologies = append(r.Topology.Subtopologies, a.subtopology(i, text))
		}
	}
	r.MemberEpoch = int32(a.number("epoch", int64(c.epoch)))
	if a.flag("previous") {
		r.MemberEpoch = c.previous
	}
	r.EndpointInformationEpoch = c.endpoints
	r.RebalanceTimeoutMillis = int32(a.number("timeout", int64(r.RebalanceTimeoutMillis)))
	if !a.flag("silent") {
		none := []kmsg.TaskIDs{}
		r.ActiveTasks = append(none, c.active...)
		r.StandbyTasks = append(none, c.standby...)
		r.WarmupTasks = none
	}
	r.ActiveTasks = a.tasks("active", r.ActiveTasks)
	r.StandbyTasks = a.tasks("standby", r.StandbyTasks)
	r.WarmupTasks = a.tasks("warmup", r.WarmupTasks)
	a.streamsMetadata(r)
	repeats := a.flag("repeats")
	settings := a.flag("settings")
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			got := resp.(*kmsg.StreamsGroupHeartbeatResponse)
			if got.ErrorCode != 0 {
				return codeName(got.ErrorCode)
			}
			text := fmt.Sprintf("ok %s epoch=%d", got.MemberID, got.MemberEpoch)
			if settings {
				text += fmt.Sprintf(" interval=%d offset-interval=%d lag=%d/%d description=%v", got.HeartbeatIntervalMillis,
					got.TaskOffsetIntervalMillis, got.AcceptableRecoveryLagLegacy, got.AcceptableRecoveryLag,
					got.TopologyDescriptionRequired)
			}
			text += c.receive(got, repeats || r.Topology != nil) + s.statusText(got)
			s.streams[m] = c
			if r.Topology == nil && r.MemberEpoch > 0 { // The request may be repeated.
				r.MemberEpoch = c.epoch
				r.EndpointInformationEpoch = c.endpoints
			}
			return text
		},
	}
}

// receive applies a response, and returns its tasks as text. That is empty if they are unchanged, unless always is set.
func (c *streamsClient) receive(got *kmsg.StreamsGroupHeartbeatResponse, always bool) (text string) {
	if got.MemberEpoch != c.epoch {
		c.previous = c.epoch
		c.epoch = got.MemberEpoch
	}
	c.endpoints = got.EndpointInformationEpoch
	if got.ActiveTasks == nil {
		return ""
	}
	text = tasksText(got.ActiveTasks, got.StandbyTasks, got.WarmupTasks)
	if !always && text == tasksText(c.active, c.standby, nil) {
		return ""
	}
	c.active = got.ActiveTasks
	c.standby = got.StandbyTasks
	return text
}

var statusNames = map[int8]string{
	0: "STALE_TOPOLOGY", 1: "MISSING_SOURCE_TOPICS", 2: "INCORRECTLY_PARTITIONED_TOPICS", 3: "MISSING_INTERNAL_TOPICS",
	4: "SHUTDOWN_APPLICATION", 5: "ASSIGNMENT_DELAYED", 6: "MISSING_CLIENT_TAGS",
}

// statusText shows the statuses without their details, and the endpoints.
func (s *Script) statusText(got *kmsg.StreamsGroupHeartbeatResponse) (text string) {
	if got.Status == nil {
		text = " status=null"
	}
	for _, status := range got.Status {
		text += " " + cmp.Or(statusNames[status.StatusCode], strconv.Itoa(int(status.StatusCode)))
	}
	var lines []string
	for _, e := range got.PartitionsByUserEndpoint {
		var active, standby []string
		for _, t := range e.ActivePartitions {
			active = append(active, fmt.Sprint(s.names.shown(t.Topic), t.Partitions))
		}
		for _, t := range e.StandbyPartitions {
			standby = append(standby, fmt.Sprint(s.names.shown(t.Topic), t.Partitions))
		}
		slices.Sort(active)
		slices.Sort(standby)
		lines = append(lines, fmt.Sprintf("  %s:%d%s%s",
			e.UserEndpoint.Host, e.UserEndpoint.Port, listText("active", active), listText("standby", standby)))
	}
	if got.PartitionsByUserEndpoint != nil {
		text += strings.TrimRight(" endpoints\n"+sorted(lines), "\n")
	}
	return text
}

func (s *Script) describeStreamsGroup(a *args) exchange {
	r := &kmsg.StreamsGroupDescribeRequest{
		Version:                     a.version(1),
		Groups:                      []string{a.shareGroup()},
		IncludeAuthorizedOperations: a.flag("operations"),
		IncludeTopologyDescription:  a.flag("description"),
	}
	topology := a.flag("topology")
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			g := resp.(*kmsg.StreamsGroupDescribeResponse).Groups[0]
			if g.ErrorCode != 0 {
				return codeName(g.ErrorCode)
			}
			text := fmt.Sprintf("ok %s epoch=%d assignment-epoch=%d assignor=%s",
				g.State, g.Epoch, g.AssignmentEpoch, orNull(g.AssignorName))
			if g.AuthorizedOperations >= 0 {
				text += fmt.Sprintf(" operations=%b", g.AuthorizedOperations)
			}
			if g.TopologyDescriptionStatus != 0 {
				text += fmt.Sprint(" description=", g.TopologyDescriptionStatus)
			}
			if topology {
				text += s.topologyText(g.Topology)
			}
			var lines []string
			for i := range g.Members {
				lines = append(lines, s.streamsMemberText(&g.Members[i]))
			}
			return strings.TrimSpace(text + "\n" + sorted(lines))
		},
	}
}

func (s *Script) topologyText(t *kmsg.StreamsGroupDescribeResponseGroupTopology) string {
	text := fmt.Sprint("\n  topology ", t.Epoch)
	internal := func(kind string, topics []kmsg.TopicInfo) {
		for _, t := range topics {
			text += fmt.Sprintf(" %s:%s*%d/%d", kind, s.names.shown(t.Topic), t.NumPartitions, t.ReplicationFactor)
			for _, c := range t.Configs {
				text += "," + c.Value
			}
		}
	}
	for _, sub := range t.Subtopologies {
		text += "\n    " + sub.SubtopologyID + ":"
		for _, name := range sub.SourceTopics {
			text += " " + s.names.shown(name)
		}
		internal("r", sub.RepartitionSourceTopics)
		text += " >"
		for _, name := range sub.RepartitionSinkTopics {
			text += " r:" + s.names.shown(name)
		}
		internal("c", sub.StateChangelogTopics)
	}
	return text
}

func (s *Script) streamsMemberText(m *kmsg.StreamsGroupDescribeResponseGroupMember) string {
	text := fmt.Sprintf("  %s epoch=%d topology=%d client=%s%s process=%s instance=%s rack=%s",
		m.MemberID, m.MemberEpoch, m.TopologyEpoch, m.ClientID, m.ClientHost, m.ProcessID,
		s.names.shown(orNull(m.InstanceID)), s.names.shown(orNull(m.RackID)))
	if e := m.UserEndpoint; e != nil {
		text += fmt.Sprintf(" endpoint=%s:%d", e.Host, e.Port)
	}
	var tags, offsets []string
	for _, tag := range m.ClientTags {
		tags = append(tags, tag.Key)
	}
	for _, o := range m.TaskOffsets {
		offsets = append(offsets, fmt.Sprintf("%s_%d@%d", o.SubtopologyID, o.Partition, o.Offset))
	}
	slices.Sort(tags)
	has := m.Assignment
	target := m.TargetAssignment
	return text + listText("tags", tags) + listText("offsets", offsets) +
		"\n    has" + tasksText(has.ActiveTasks, has.StandbyTasks, has.WarmupTasks) +
		" target" + tasksText(target.ActiveTasks, target.StandbyTasks, target.WarmupTasks)
}

func (s *Script) updateTopologyDescription(a *args) exchange {
	m := a.shareMember()
	r := &kmsg.StreamsGroupTopologyDescriptionUpdateRequest{Group: m.group, MemberID: m.id}
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			return codeName(resp.(*kmsg.StreamsGroupTopologyDescriptionUpdateResponse).ErrorCode)
		},
	}
}

// describeTopic shows the number of partitions of a topic.
func (s *Script) describeTopic(a *args) exchange {
	r := &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: new(s.names.sent(a.word()))}}}
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			t := resp.(*kmsg.MetadataResponse).Topics[0]
			return fmt.Sprintf("%s partitions=%d", codeName(t.ErrorCode), len(t.Partitions))
		},
	}
}

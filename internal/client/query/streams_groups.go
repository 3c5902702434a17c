package query

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/fields"
)

// TypeStreams is the Type of a streams group.
const TypeStreams = "streams"

// IsStreams reports whether the group is a streams group. An application with group.protocol=classic has none.
func (g Group) IsStreams() bool { return g.Type == TypeStreams }

// NotReadyNote returns sentences on why a streams group has no tasks, or "" if its state is not NotReady.
func (d *GroupDetail) NotReadyNote() string {
	if d.State != "NotReady" {
		return ""
	}
	const unreported = "The cluster does not report the cause, but the application's log has it. Usually a topic is missing, or has the wrong number of partitions."
	return "No tasks are assigned. " + cmp.Or(d.NotReady, unreported)
}

// StreamsMember holds what only a member of a streams group has.
type StreamsMember struct {
	Process  string `json:"process"`            // shared by the threads of one instance of the application
	Endpoint string `json:"endpoint,omitempty"` // for interactive queries
	Active   Tasks  `json:"active_tasks"`
	Standby  Tasks  `json:"standby_tasks"`
}

// Tasks holds partition numbers by subtopology.
type Tasks map[string][]int32

// String returns the names that Kafka Streams gives the tasks, such as "0_1 0_2", or "-" if there are none.
func (t Tasks) String() string {
	var names []string
	for _, subtopology := range slices.Sorted(maps.Keys(t)) {
		for _, p := range t[subtopology] {
			names = append(names, subtopology+"_"+strconv.Itoa(int(p)))
		}
	}
	return cmp.Or(strings.Join(names, " "), "-")
}

func tasksOf(list []kmsg.TaskIDs) Tasks {
	out := Tasks{}
	for _, t := range list {
		out[t.SubtopologyID] = slices.Sorted(slices.Values(t.Partitions))
	}
	return out
}

// describeStreamsMembers describes the streams groups among the groups that were not found.
func (c *Client) describeStreamsMembers(ctx context.Context, groups []*GroupDetail) {
	missing := map[string][]*GroupDetail{}
	for _, d := range groups {
		if errors.Is(d.Err, kerr.GroupIDNotFound) {
			missing[d.Name] = append(missing[d.Name], d)
		}
	}
	if len(missing) == 0 {
		return
	}
	fail := func(err error, names ...string) {
		for _, name := range names {
			for _, d := range missing[name] {
				if !IsUnsupported(err) {
					d.Err = err
				}
			}
		}
	}
	byBroker := map[int32][]string{}
	for name, found := range c.admin.FindGroupCoordinators(ctx, slices.Sorted(maps.Keys(missing))...) {
		if found.Err != nil {
			fail(found.Err, name)
		} else {
			byBroker[found.NodeID] = append(byBroker[found.NodeID], name)
		}
	}
	for broker, names := range byBroker {
		resp, err := (&kmsg.StreamsGroupDescribeRequest{Groups: names}).RequestWith(ctx, c.raw.Broker(int(broker)))
		if err != nil {
			fail(err, names...)
			continue
		}
		for i := range resp.Groups {
			g := &resp.Groups[i]
			if err := kerr.ErrorForCode(g.ErrorCode); err != nil {
				fail(err, g.Group)
				continue
			}
			for _, d := range missing[g.Group] {
				d.Err = c.setStreams(ctx, d, g)
				d.Coordinator = broker
				d.noShareGroups = false
			}
		}
	}
}

// setStreams gives each member the partitions that its active tasks read.
func (c *Client) setStreams(ctx context.Context, d *GroupDetail, g *kmsg.StreamsGroupDescribeResponseGroup) error {
	d.Group = Group{g.Group, TypeStreams, TypeStreams, g.State}
	d.Epoch = &g.Epoch
	cause, _ := fields.Tagged(&g.UnknownTags, fields.NotReadyTag)
	d.NotReady = string(cause)
	_, d.LacksMemory = fields.Tagged(&g.UnknownTags, fields.NoMemoryTag)
	if g.AssignorName != nil {
		d.Assignor = *g.AssignorName
	}
	if len(g.Members) == 0 || g.Topology == nil {
		return nil
	}
	inputs := map[string][]string{}
	for _, s := range g.Topology.Subtopologies {
		names := slices.Clone(s.SourceTopics)
		for _, t := range s.RepartitionSourceTopics {
			names = append(names, t.Topic)
		}
		inputs[s.SubtopologyID] = names
		d.subscribed = append(d.subscribed, names...)
	}
	var topics []*Topic
	if len(d.subscribed) > 0 { // Without names, all topics would be requested.
		var err error
		if topics, err = c.topics(ctx, slices.Compact(slices.Sorted(slices.Values(d.subscribed))), false); err != nil {
			return err
		}
	}
	for i := range g.Members {
		d.Members = append(d.Members, streamsMember(&g.Members[i], inputs, byName(topics)))
	}
	return nil
}

func streamsMember(
	m *kmsg.StreamsGroupDescribeResponseGroupMember, inputs map[string][]string, topics map[string]*Topic,
) Member {
	s := &StreamsMember{
		Process: m.ProcessID,
		Active:  tasksOf(m.Assignment.ActiveTasks),
		Standby: tasksOf(m.Assignment.StandbyTasks),
	}
	if e := m.UserEndpoint; e != nil {
		s.Endpoint = net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port)))
	}
	partitions := map[string][]int32{}
	for subtopology, tasks := range s.Active {
		for _, name := range inputs[subtopology] {
			for _, p := range tasks {
				if t := topics[name]; t != nil && int(p) < len(t.Partitions) { // Its topics may differ in size.
					partitions[name] = append(partitions[name], p)
				}
			}
		}
	}
	return Member{m.MemberID, m.InstanceID, m.ClientID, m.ClientHost, &m.MemberEpoch, partitions, s}
}

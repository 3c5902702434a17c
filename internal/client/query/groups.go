package query

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/backlog"
)

// groupsBatch is the maximum number of groups in one request.
const groupsBatch = 250

// Group is an entry of a ListGroups response.
type Group struct {
	Name         string `json:"name"`
	Type         string `json:"type"`          // classic, consumer, share or streams; empty on old brokers
	ProtocolType string `json:"protocol_type"` // consumer, connect or sr; empty if the group only stores offsets
	State        string `json:"state"`
}

// OfConsumers reports whether the group's members are consumers, rather than, for example, Kafka Connect workers.
func (g Group) OfConsumers() bool {
	return !g.IsStreams() && !g.IsShare() && (g.ProtocolType == "" || g.ProtocolType == "consumer")
}

// Groups returns all groups that the user may see, sorted by name. With an *IncompleteError, it returns a part.
func (c *Client) Groups(ctx context.Context) ([]Group, error) { return c.listGroups(ctx, nil, nil) }

// FindGroups is like Groups, but filters by state and by type. An empty list matches all groups.
func (c *Client) FindGroups(ctx context.Context, states, types []string) ([]Group, error) {
	groups, missing := c.listGroups(ctx, states, types)
	if missing != nil && !IsIncomplete(missing) {
		return nil, missing
	}
	// Old brokers ignore the filters, and list groups without their state or type.
	lacking := map[string]*Group{}
	for i := range groups {
		if g := &groups[i]; (len(states) > 0 && g.State == "") || (len(types) > 0 && g.Type == "") {
			lacking[g.Name] = g
		}
	}
	for batch := range slices.Chunk(slices.Sorted(maps.Keys(lacking)), groupsBatch) {
		for _, d := range c.describeMembers(ctx, batch) {
			if d.Err == nil {
				*lacking[d.Name] = d.Group
			} else if !isHidden(d.Err) {
				return nil, d.Err
			}
		}
	}
	excludes := func(filter []string, value string) bool { return len(filter) > 0 && !slices.Contains(filter, value) }
	groups = slices.DeleteFunc(groups, func(g Group) bool {
		return excludes(states, g.State) || excludes(types, g.Type)
	})
	return groups, missing
}

// isHidden reports whether err means that a listed group has since been deleted, or that the user may not describe it.
func isHidden(err error) bool { return errors.Is(err, kerr.GroupIDNotFound) || IsDenied(err) }

// BrokerGroups is the part of the list of groups that one broker coordinates.
type BrokerGroups struct {
	Broker    int32
	Groups    []Group
	Responded bool  // Err is then nil, or the error code of the response
	Err       error // Groups may be incomplete
}

// GroupsByBroker requests the groups from each broker that is in the cluster's metadata. Old brokers ignore the filters
// by state and by type.
func (c *Client) GroupsByBroker(ctx context.Context, states, types []string) (out []BrokerGroups) {
	req := kmsg.NewPtrListGroupsRequest()
	req.StatesFilter = states
	req.TypesFilter = types
	if slices.Contains(states, "NotReady") {
		req.StatesFilter = append(slices.Clone(states), "not_ready") // Kafka matches only this spelling.
	}
	c.countGroups(ctx)
	for _, shard := range c.requestAll(ctx, func() kmsg.Request { return new(*req) }) {
		if shard.Err != nil {
			out = append(out, BrokerGroups{Broker: shard.Meta.NodeID, Err: shard.Err})
			continue
		}
		resp := shard.Resp.(*kmsg.ListGroupsResponse)
		part := BrokerGroups{Broker: shard.Meta.NodeID, Responded: true, Err: kerr.ErrorForCode(resp.ErrorCode)}
		for _, g := range resp.Groups {
			listed := Group{g.Group, strings.ToLower(g.GroupType), g.ProtocolType, g.GroupState}
			part.Groups = append(part.Groups, listed)
		}
		out = append(out, part)
	}
	return out
}

func (c *Client) listGroups(ctx context.Context, states, types []string) ([]Group, error) {
	out := []Group{}
	var failures []error
	parts := c.GroupsByBroker(ctx, states, types)
	for _, part := range parts {
		out = append(out, part.Groups...)
		switch {
		case !part.Responded:
			failures = append(failures, part.Err)
		case part.Err != nil:
			failures = append(failures, fmt.Errorf("listing the groups of broker %d: %w", part.Broker, part.Err))
		}
	}
	slices.SortFunc(out, func(a, b Group) int { return strings.Compare(a.Name, b.Name) })
	// A group that has moved during the listing may be listed twice.
	out = slices.CompactFunc(out, func(a, b Group) bool { return a.Name == b.Name })
	return out, c.ListError(ctx, "__consumer_offsets", len(parts), failures)
}

// GroupDetail is a group with its members and offsets.
type GroupDetail struct {
	Group
	Assignor    string   `json:"assignor"`
	Coordinator int32    `json:"coordinator"`
	Epoch       *int32   `json:"epoch,omitempty"` // set only for groups of type consumer, share or streams
	Members     []Member `json:"members"`
	// NotReady is why a streams group has that state. Only Ottla reports it.
	NotReady string `json:"not_ready,omitempty"`
	// LacksMemory is set if the group lacks partitions or tasks, because its coordinator's memory for groups is
	// exhausted. Only Ottla reports it. For a consumer or share group, it requires CheckMemory.
	LacksMemory bool `json:"lacks_memory,omitempty"`
	// Positions lists, in sorted order, every partition of the topics in which the group has an offset, an assignment
	// or a subscription.
	Positions []Position `json:"-"`
	// Backlog is nil unless AddBacklogs has received it.
	Backlog *backlog.Report `json:"-"`
	// BacklogErr is why AddBacklogs has failed. It is nil if the coordinator does not report backlogs at all.
	BacklogErr error `json:"-"`
	// Err is why the group cannot be described: kerr.GroupIDNotFound, ErrGroupType, or the failure of a request.
	Err error `json:"-"`

	subscribed    []string // topics that the members subscribe to; may have duplicates
	memoryErr     error    // why CheckMemory has failed
	hasPattern    bool     // a member subscribes with a regular expression that the coordinator resolves
	noShareGroups bool     // the group was not found, and the cluster cannot describe share groups
}

// ErrGroupType is the value of GroupDetail.Err for a share or streams group that the cluster lists but does not
// describe. Its type, state and committed offsets are still reported.
var ErrGroupType = errors.New("describing or resetting it is not supported")

// Member is a member of a group.
type Member struct {
	ID             string             `json:"id"`
	Instance       *string            `json:"instance,omitempty"`
	Client         string             `json:"client"`
	Host           string             `json:"host"`
	Epoch          *int32             `json:"epoch,omitempty"`
	Assignment     map[string][]int32 `json:"assignment"` // partitions by topic
	*StreamsMember                    // nil in other groups
}

// DescribeGroups returns one GroupDetail for each name, in the same order. It fails as a whole only if the topics of
// the groups cannot be looked up.
func (c *Client) DescribeGroups(ctx context.Context, names ...string) (out []*GroupDetail, err error) {
	fetched := c.newBudget()
	for batch := range slices.Chunk(names, groupsBatch) {
		groups := c.describeMembers(ctx, batch)
		c.findOtherTypes(ctx, groups)
		fetched.each(groups, groupsBatch, func(some []*GroupDetail) { c.fetchCommitted(ctx, some) })
		out = append(out, groups...)
	}
	return out, c.findLags(ctx, out)
}

// AwaitGroups is like DescribeGroups, but retries while a coordinator is unavailable, or a topic has no name. A new
// Kafka cluster creates its coordinators only when the first group is requested.
func (c *Client) AwaitGroups(ctx context.Context, names ...string) (out []*GroupDetail, err error) {
	_ = Retry(ctx, func() error { // if the retries run out, GroupDetail.Err still holds the error
		out, err = c.DescribeGroups(ctx, names...)
		for _, d := range out {
			if lacksCoordinator(d.Err) {
				return d.Err
			}
			if hasUnnamedTopic(d.Positions) {
				return kerr.UnknownTopicID
			}
		}
		return nil
	})
	return out, err
}

// lacksCoordinator reports whether err means that a group has no coordinator for now.
func lacksCoordinator(err error) bool {
	return errors.Is(err, kerr.CoordinatorNotAvailable) || errors.Is(err, kerr.CoordinatorLoadInProgress) ||
		errors.Is(err, kerr.NotCoordinator)
}

// describeMembers describes classic groups, consumer groups (KIP-848), share and streams groups, without offsets.
func (c *Client) describeMembers(ctx context.Context, names []string) []*GroupDetail {
	// On a broker that does not support ConsumerGroupDescribe, this call fails for every group.
	consumers, consumerErrs := describeEach(ctx, names, c.admin.DescribeConsumerGroups)
	isConsumer := func(name string) bool { g, found := consumers[name]; return found && g.Err == nil }
	classic, errs := describeEach(ctx, slices.DeleteFunc(slices.Clone(names), isConsumer), c.admin.DescribeGroups)
	out := make([]*GroupDetail, len(names))
	for i, name := range names {
		g, found := classic[name]
		d := &GroupDetail{Group: Group{Name: name}, Members: []Member{}}
		switch {
		case isConsumer(name):
			d.setConsumer(consumers[name])
		case !found:
			d.Err = cmp.Or(errs[name], errNotInResponse)
		case g.Err == nil && g.State == "Dead", errors.Is(g.Err, kerr.GroupIDNotFound):
			// Kafka before 4.0 reports an unknown group as Dead.
			// DescribeGroups cannot find groups that use the consumer protocol, so prefer the error from
			// ConsumerGroupDescribe.
			d.Err = cmp.Or(consumerErrs[name], consumers[name].Err)
			if d.Err == nil || IsUnsupported(d.Err) {
				d.Err = kerr.GroupIDNotFound
			}
		case g.Err != nil:
			d.Err = refusal(g.Err, g.ErrMessage)
		default:
			d.setClassic(g)
		}
		out[i] = d
	}
	c.describeShareMembers(ctx, out)
	c.describeStreamsMembers(ctx, out)
	c.describeConverted(ctx, out)
	return out
}

// describeConverted looks again for the groups that were not found. A classic group that has changed to the consumer
// protocol between the requests for the two types is missing from both responses.
func (c *Client) describeConverted(ctx context.Context, groups []*GroupDetail) {
	missing := slices.DeleteFunc(slices.Clone(groups), func(d *GroupDetail) bool {
		return !errors.Is(d.Err, kerr.GroupIDNotFound)
	})
	consumers, _ := describeEach(ctx, distinctNames(missing), c.admin.DescribeConsumerGroups)
	for _, d := range missing {
		g, found := consumers[d.Name]
		if found && g.Err == nil {
			d.Err = nil
			d.setConsumer(g)
		}
	}
}

// describeEach calls describe, which is one of kadm's functions that describe groups. It returns the descriptions, and
// the error for each requested group that is missing from them.
func describeEach[M ~map[string]G, G any](
	ctx context.Context, names []string, describe func(context.Context, ...string) (M, error),
) (M, map[string]error) {
	found := M{}
	errs := map[string]error{}
	if len(names) == 0 {
		return found, errs // with no names, kadm would describe all groups
	}
	some, err := describe(ctx, names...)
	maps.Copy(found, some)
	for _, name := range names {
		if _, has := found[name]; has {
			continue
		}
		errs[name] = FirstShardError(err)
		if len(names) > 1 && IsDenied(err) { // kadm fails the whole call if one group is denied
			one, err := describe(ctx, name)
			maps.Copy(found, one)
			errs[name] = FirstShardError(err)
		}
	}
	return found, errs
}

func (d *GroupDetail) setConsumer(g kadm.DescribedConsumerGroup) {
	d.Group = Group{g.Group, "consumer", "consumer", g.State}
	d.Assignor = g.AssignorName
	d.Coordinator = g.Coordinator.NodeID
	d.Epoch = &g.Epoch
	for _, m := range g.Members {
		d.Members = append(d.Members, Member{
			m.MemberID, m.InstanceID, m.ClientID, m.ClientHost, &m.MemberEpoch, assigned(m.Assignment), nil,
		})
		d.subscribed = append(d.subscribed, m.SubscribedTopics...)
		d.hasPattern = d.hasPattern || (m.SubscribedTopicRegex != nil && *m.SubscribedTopicRegex != "")
	}
}

func (d *GroupDetail) setClassic(g kadm.DescribedGroup) {
	d.Group = Group{g.Group, "classic", g.ProtocolType, g.State}
	d.Assignor = g.Protocol
	d.Coordinator = g.Coordinator.NodeID
	for _, m := range g.Members {
		if join, ok := m.Join.AsConsumer(); ok {
			d.subscribed = append(d.subscribed, join.Topics...)
		}
		partitions := kadm.TopicsSet{}
		if a, ok := m.Assigned.AsConsumer(); ok {
			for _, t := range a.Topics {
				partitions.Add(t.Topic, t.Partitions...)
			}
		}
		d.Members = append(d.Members, Member{
			m.MemberID, m.InstanceID, m.ClientID, m.ClientHost, nil, assigned(partitions), nil,
		})
	}
}

func assigned(set kadm.TopicsSet) map[string][]int32 {
	out := map[string][]int32{}
	for topic, partitions := range set {
		out[topic] = slices.Sorted(maps.Keys(partitions))
	}
	return out
}

// findOtherTypes recognises share and streams groups among the groups that were not found.
func (c *Client) findOtherTypes(ctx context.Context, groups []*GroupDetail) {
	notFound := func(d *GroupDetail) bool { return errors.Is(d.Err, kerr.GroupIDNotFound) }
	if !slices.ContainsFunc(groups, notFound) {
		return
	}
	others, _ := c.listGroups(ctx, nil, []string{"share", "streams"}) // ignore failure: the list only refines an error
	for _, d := range groups {
		i := slices.IndexFunc(others, func(g Group) bool { return g.Name == d.Name })
		if i >= 0 && notFound(d) && (others[i].IsShare() || others[i].IsStreams()) {
			d.Group = others[i]
			d.Err = ErrGroupType
		}
	}
}

// DeleteGroups deletes groups that have no members, with their offsets. It returns the result for each name.
func (c *Client) DeleteGroups(ctx context.Context, names ...string) (map[string]error, error) {
	responses, err := c.admin.DeleteGroups(ctx, names...)
	out := map[string]error{}
	for name, r := range responses {
		out[name] = refusal(r.Err, r.ErrMessage)
	}
	return out, err
}

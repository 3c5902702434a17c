package query

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/share"
)

// TypeShare is the Type of a share group.
const TypeShare = "share"

// ErrNoShareGroups means that the cluster does not support share groups, or has them disabled.
var ErrNoShareGroups = errors.New("this cluster does not offer share groups")

var errNoLag = errors.New("the broker reports no lag")

// IsShare reports whether the group is a share group.
func (g Group) IsShare() bool { return g.Type == TypeShare }

// OffsetName returns Kafka's term for Position.Committed in this type of group.
func (g Group) OffsetName() string {
	if g.IsShare() {
		return "start offset"
	}
	return "committed offset"
}

// CheckShare returns nil if the group is a share group, or does not exist and can become one.
func (d *GroupDetail) CheckShare() error {
	switch {
	case d.noShareGroups:
		return ErrNoShareGroups
	case errors.Is(d.Err, kerr.GroupIDNotFound):
		return nil
	case d.Type != "" && !d.IsShare():
		return fmt.Errorf("this is a %s group, not a share group; use another name, or delete the group first", d.Type)
	}
	return d.Err
}

// InFlight returns the number of records that the members of a share group hold, or Unknown.
func InFlight(positions []Position) int64 {
	total := int64(Unknown)
	for _, p := range positions {
		if p.InFlight != nil {
			total = add(max(total, 0), *p.InFlight)
		} else if !p.Uncommitted() { // a broker omits the partitions that the group has never used
			return Unknown
		}
	}
	return total
}

// describeShareMembers describes the share groups among the groups that were not found.
func (c *Client) describeShareMembers(ctx context.Context, groups []*GroupDetail) {
	var names []string
	var missing []*GroupDetail
	for _, d := range groups {
		if errors.Is(d.Err, kerr.GroupIDNotFound) {
			names = append(names, d.Name)
			missing = append(missing, d)
		}
	}
	described, errs := describeEach(ctx, names, c.admin.DescribeShareGroups)
	for _, d := range missing {
		g, found := described[d.Name]
		if !found {
			g.Err = cmp.Or(errs[d.Name], errNotInResponse)
		}
		d.noShareGroups = IsUnsupported(g.Err)
		if d.noShareGroups {
			continue
		}
		d.Err = g.Err
		if d.Err == nil {
			d.setShare(g)
		}
	}
}

func (d *GroupDetail) setShare(g kadm.DescribedShareGroup) {
	d.Group = Group{g.GroupID, TypeShare, TypeShare, g.GroupState}
	d.Assignor = g.Assignor
	d.Coordinator = g.Coordinator.NodeID
	d.Epoch = &g.GroupEpoch
	for _, m := range g.Members {
		d.Members = append(d.Members, Member{
			m.MemberID, nil, m.ClientID, m.ClientHost, &m.MemberEpoch, assigned(m.Assignment), nil,
		})
		d.subscribed = append(d.subscribed, m.SubscribedTopicNames...)
	}
}

// fetchStarts is fetchCommitted for the share groups among groups.
func (c *Client) fetchStarts(ctx context.Context, groups []*GroupDetail) {
	groups = slices.DeleteFunc(slices.Clone(groups), func(d *GroupDetail) bool { return !d.IsShare() || d.Err != nil })
	fetched := c.StartOffsets(ctx, distinctNames(groups))
	for _, d := range groups {
		if starts, found := fetched[d.Name]; !found || starts.Err != nil {
			d.Err = cmp.Or(starts.Err, errNotInResponse)
		} else {
			d.setPositions(slices.SortedFunc(maps.Values(sharePositions(starts.Topics)), comparePositions))
		}
	}
}

func sharePositions(topics []kmsg.DescribeShareGroupOffsetsResponseGroupTopic) map[TopicPartition]Position {
	found := map[TopicPartition]Position{}
	for _, t := range topics {
		for _, reported := range t.Partitions {
			p := newPosition(TopicPartition{t.Topic, reported.Partition})
			if p.Err = codeError(reported.ErrorCode, reported.ErrorMessage); p.Err != nil {
				p.unfetched = true
			} else if reported.StartOffset >= 0 {
				p.Committed = reported.StartOffset
				p.unfinished = &reported.Lag
				if reported.Lag < 0 {
					p.Err = errNoLag
				}
			}
			reported.UnknownTags.Each(func(tag uint32, value []byte) {
				n, size := binary.Uvarint(value)
				switch isCount := size > 0 && n <= math.MaxInt64 && !p.unfetched; {
				case tag == share.LockedTag && isCount:
					p.InFlight = new(int64(n))
				case tag == share.LettersTag && isCount:
					p.letters = new(int64(n))
				case tag == share.BlockedTag:
					p.blocked = new(string(value))
				case tag == share.FinishedTag && p.unfinished != nil:
					p.finished = append(share.Bitmap{}, value...)
				}
			})
			found[p.TopicPartition] = p
		}
	}
	return found
}

// alterStarts implements Commit for a share group.
func (c *Client) alterStarts(ctx context.Context, group string, moves []Move) error {
	req := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	req.GroupID = group
	errs := map[TopicPartition]error{}
	for i, m := range moves {
		if i == 0 || m.Topic != moves[i-1].Topic {
			req.Topics = append(req.Topics, kmsg.AlterShareGroupOffsetsRequestTopic{Topic: m.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{
			Partition:   m.Partition,
			StartOffset: m.To,
		})
		errs[m.TopicPartition] = errNotInResponse
	}
	resp, err := req.RequestWith(ctx, coordinator{c, group})
	if err == nil {
		err = codeError(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			errs[TopicPartition{t.Topic, p.Partition}] = codeError(p.ErrorCode, p.ErrorMessage)
		}
	}
	for i := range moves {
		moves[i].Err = errs[moves[i].TopicPartition]
	}
	return nil
}

// coordinator is a kmsg.Requestor that looks up a group's coordinator for each request. For AlterShareGroupOffsets and
// ShareGroupHeartbeat, kgo would keep using a cached coordinator after NOT_COORDINATOR.
type coordinator struct {
	client *Client
	group  string
}

func (to coordinator) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	found := to.client.admin.FindGroupCoordinators(ctx, to.group)[to.group]
	if found.Err != nil {
		return nil, found.Err
	}
	return to.client.raw.Broker(int(found.NodeID)).Request(ctx, req)
}

package query

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// groupsBatch is of how many groups the offsets are in memory at a time.
const groupsBatch = 250

// Group is a group as it is listed.
type Group struct{ Name, State string }

// Groups returns all groups that the user may see, by name.
func (c *Client) Groups(ctx context.Context) ([]Group, error) {
	listed, err := c.admin.ListGroups(ctx)
	out := make([]Group, 0, len(listed))
	for _, g := range listed.Sorted() {
		out = append(out, Group{g.Group, g.State})
	}
	return out, first(err)
}

// Position is how far a group is on a partition.
type Position struct {
	TopicPartition
	Committed, End int64 // End is Unknown if the partition does not answer
}

// Lag is how many offsets the group has yet to read.
func (p Position) Lag() int64 {
	if p.End < 0 {
		return Unknown
	}
	return max(p.End-p.Committed, 0)
}

// Lag adds up lags. If one is Unknown, so is the sum: a part of it would look like progress.
func Lag(positions []Position) (total int64) {
	for _, p := range positions {
		if p.Lag() == Unknown {
			return Unknown
		}
		total += p.Lag()
	}
	return total
}

// eachCommitted calls do with the committed offsets of each group, in the order of their partitions, or with the reason why they are not told.
func (c *Client) eachCommitted(ctx context.Context, groups []string, do func(group string, committed []Position, err error)) error {
	for batch := range slices.Chunk(groups, groupsBatch) {
		fetched := c.admin.FetchManyOffsets(ctx, batch...)
		if err := ctx.Err(); err != nil {
			return err
		}
		for _, group := range batch {
			var committed []Position
			fetched[group].Fetched.Each(func(o kadm.OffsetResponse) {
				if o.Err == nil && o.At >= 0 {
					committed = append(committed, Position{TopicPartition{o.Topic, o.Partition}, o.At, Unknown})
				}
			})
			slices.SortFunc(committed, func(a, b Position) int { return comparePartitions(a.TopicPartition, b.TopicPartition) })
			do(group, committed, fetched[group].Err)
		}
	}
	return nil
}

// Positions returns how far groups are. A group whose offsets are not told has an error in their place.
func (c *Client) Positions(ctx context.Context, groups ...string) (positions map[string][]Position, errs map[string]error, err error) {
	positions, errs = map[string][]Position{}, map[string]error{}
	partitions := map[TopicPartition]bool{}
	err = c.eachCommitted(ctx, groups, func(group string, committed []Position, err error) {
		positions[group], errs[group] = committed, err
		for _, p := range committed {
			partitions[p.TopicPartition] = true
		}
	})
	if err != nil {
		return nil, nil, err
	}
	ends, _, err := c.offsets(ctx, slices.Collect(maps.Keys(partitions)), atEnd, readUncommitted)
	for _, committed := range positions {
		for i := range committed {
			committed[i].End = known(ends, committed[i].TopicPartition)
		}
	}
	return positions, errs, err
}

// Reader is a group that has committed offsets of a topic.
type Reader struct {
	Group string
	Lag   int64
}

// Readers returns which of some groups read each of some measured topics, those furthest behind first. Kafka cannot be asked by topic, so each group is asked.
func (c *Client) Readers(ctx context.Context, groups []Group, topics ...*Topic) (map[string][]Reader, error) {
	ends := map[TopicPartition]int64{}
	for _, t := range topics {
		for _, p := range t.Partitions {
			ends[TopicPartition{t.Name, p.Index}] = p.End
		}
	}
	names := make([]string, len(groups))
	for i, g := range groups {
		names[i] = g.Name
	}
	out := map[string][]Reader{}
	err := c.eachCommitted(ctx, names, func(group string, committed []Position, _ error) {
		byTopic := map[string][]Position{}
		for _, p := range committed {
			if end, wanted := ends[p.TopicPartition]; wanted {
				byTopic[p.Topic] = append(byTopic[p.Topic], Position{p.TopicPartition, p.Committed, end})
			}
		}
		for topic, positions := range byTopic {
			out[topic] = append(out[topic], Reader{group, Lag(positions)})
		}
	})
	for _, readers := range out {
		slices.SortStableFunc(readers, func(a, b Reader) int { return cmp.Compare(b.Lag, a.Lag) })
	}
	return out, err
}

// Members is who is in a group.
type Members struct {
	State  string
	Count  int
	Owners map[TopicPartition]string // the client id and host of the member that has a partition
}

// Members describes a group of the classic protocol, or of the consumer protocol (KIP-848).
func (c *Client) Members(ctx context.Context, group string) (Members, error) {
	out := Members{Owners: map[TopicPartition]string{}}
	if all, err := c.admin.DescribeConsumerGroups(ctx, group); err == nil && all[group].Err == nil && all[group].State != "" {
		out.State, out.Count = all[group].State, len(all[group].Members)
		for _, m := range all[group].Members {
			m.Assignment.Each(func(topic string, p int32) { out.Owners[TopicPartition{topic, p}] = m.ClientID + " at " + m.ClientHost })
		}
		return out, nil
	}
	all, err := c.admin.DescribeGroups(ctx, group)
	g := all[group]
	if err = cmp.Or(first(err), g.Err); err != nil {
		return out, err
	}
	if g.State == "Dead" { // how brokers before 4.0 say it
		return out, kerr.GroupIDNotFound
	}
	out.State, out.Count = g.State, len(g.Members)
	for _, m := range g.Members {
		var topics []kmsg.ConsumerMemberAssignmentTopic
		if assigned, is := m.Assigned.AsConsumer(); is {
			topics = assigned.Topics
		}
		for _, t := range topics {
			for _, p := range t.Partitions {
				out.Owners[TopicPartition{t.Topic, p}] = m.ClientID + " at " + m.ClientHost
			}
		}
	}
	return out, nil
}

// Reset says where a group is to go on. Without any field it is the start.
type Reset struct {
	Topic  string // empty: all of which it has offsets
	End    bool
	Time   time.Time
	Offset *int64
	Shift  *int64
}

// Move is what a reset does on one partition. Where the group has no offset yet, Committed is Unknown, and nothing counts as read again or skipped.
type Move struct {
	Position
	To int64
}

// Again is how many offsets are read again.
func (m Move) Again() int64 { return max(m.Committed-m.To, 0) }

// Skipped is how many offsets are not read.
func (m Move) Skipped() int64 {
	if m.Committed == Unknown {
		return 0
	}
	return max(m.To-m.Committed, 0)
}

// untouched returns the other partitions of the topics of some positions.
func (c *Client) untouched(ctx context.Context, positions []Position) (out []Position, err error) {
	has := kadm.TopicsSet{}
	for _, p := range positions {
		has.Add(p.Topic, p.Partition)
	}
	if len(has) == 0 {
		return nil, nil // kadm would list all topics
	}
	ends, err := c.admin.ListEndOffsets(ctx, has.Topics()...)
	ends.Each(func(end kadm.ListedOffset) {
		if err = cmp.Or(err, end.Err); !has.Lookup(end.Topic, end.Partition) {
			out = append(out, Position{TopicPartition{end.Topic, end.Partition}, Unknown, end.Offset})
		}
	})
	slices.SortFunc(out, func(a, b Position) int { return comparePartitions(a.TopicPartition, b.TopicPartition) })
	return out, first(err)
}

// PlanReset returns the moves of a reset from some positions. As with Kafka's tool, it covers all partitions of their topics, unless it is a shift.
// No move leaves the offsets that its partition has.
func (c *Client) PlanReset(ctx context.Context, positions []Position, r Reset) ([]Move, error) {
	positions = slices.DeleteFunc(slices.Clone(positions), func(p Position) bool { return r.Topic != "" && r.Topic != p.Topic })
	if r.Shift == nil {
		others, err := c.untouched(ctx, positions)
		if err != nil {
			return nil, err
		}
		positions = append(positions, others...)
	}
	var moves []Move
	var partitions []TopicPartition
	for _, p := range positions {
		moves, partitions = append(moves, Move{Position: p}), append(partitions, p.TopicPartition)
	}
	starts, errs, err := c.offsets(ctx, partitions, atStart, readUncommitted)
	var timed map[TopicPartition]int64
	if err == nil && len(errs) == 0 && !r.Time.IsZero() {
		timed, errs, err = c.offsets(ctx, partitions, max(r.Time.UnixMilli(), 0), readUncommitted)
	}
	if err = cmp.Or(append(errs, err)...); err != nil {
		return nil, err
	}
	for i := range moves {
		m := &moves[i]
		switch {
		case m.End < 0:
			return nil, kerr.LeaderNotAvailable
		case r.End, !r.Time.IsZero() && timed[m.TopicPartition] < 0:
			m.To = m.End
		case !r.Time.IsZero():
			m.To = timed[m.TopicPartition]
		case r.Offset != nil:
			m.To = *r.Offset
		case r.Shift != nil:
			m.To = m.Committed + min(*r.Shift, m.End)
		}
		m.To = max(min(m.To, m.End), starts[m.TopicPartition])
	}
	return moves, nil
}

// Commit makes moves. The broker refuses them while the group has members.
func (c *Client) Commit(ctx context.Context, group string, moves []Move) error {
	offsets := kadm.Offsets{}
	for _, m := range moves {
		offsets.AddOffset(m.Topic, m.Partition, m.To, -1)
	}
	return c.admin.CommitAllOffsets(ctx, group, offsets)
}

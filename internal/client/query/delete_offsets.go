package query

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// ErrNothingToDelete is returned for a selection in which a group has no offset.
var ErrNothingToDelete = errors.New("the group has no offset there")

// Unsubscribed returns the topics in which the group has offsets, but to which none of its running members subscribes.
// Only Ottla reports them, in the Backlog.
func (d *GroupDetail) Unsubscribed() (topics []string) {
	if d.Backlog == nil {
		return nil
	}
	for _, t := range d.Backlog.Topics {
		if t.Unsubscribed {
			topics = append(topics, t.Name)
		}
	}
	return topics
}

// Reads reports whether the description shows that a member subscribes to the topic, or has a partition of it.
func (d *GroupDetail) Reads(topic string) bool {
	isAssigned := func(m Member) bool { return len(m.Assignment[topic]) > 0 }
	return slices.Contains(d.subscribed, topic) || slices.ContainsFunc(d.Members, isAssigned)
}

// PlanDeletion returns the moves that delete the group's offsets in topics, which is like Reset.Topics. It fails with a
// *TopicError for a topic that has none, or that members read, and with NON_EMPTY_GROUP for an active share group.
func (d *GroupDetail) PlanDeletion(topics map[string][]int32) (moves []Move, err error) {
	if d.IsShare() && len(d.Members) > 0 {
		return nil, kerr.NonEmptyGroup
	}
	if hasUnnamedTopic(d.Positions) {
		return nil, errUnnamedTopic
	}
	for _, topic := range slices.Sorted(maps.Keys(topics)) {
		if d.Reads(topic) {
			return nil, &TopicError{topic, kerr.GroupSubscribedToTopic}
		}
		before := len(moves)
		for _, p := range d.Positions {
			selected := p.Topic == topic && (topics[topic] == nil || slices.Contains(topics[topic], p.Partition))
			if !selected || p.Uncommitted() {
				continue
			}
			if p.unfetched { // The deletion could not be undone.
				return nil, &PartitionError{p.TopicPartition, p.Err}
			}
			p.Err = nil // The start and the end of the partition are not needed.
			moves = append(moves, Move{Position: p, To: Unknown})
		}
		if len(moves) == before {
			return nil, &TopicError{topic, ErrNothingToDelete}
		}
	}
	return moves, nil
}

// DeleteOffsets applies the result of PlanDeletion, and sets Err on the moves that the broker rejects. Unlike Commit,
// it works while a consumer or streams group has members.
func (c *Client) DeleteOffsets(ctx context.Context, group Group, moves []Move) error {
	if group.IsShare() {
		return c.alterStarts(ctx, group.Name, moves)
	}
	c.removeOffsets(ctx, group.Name, moves)
	return nil
}

package query

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// Target is the kind of an offset reset. The values have the same meaning as in kafka-consumer-groups.sh.
type Target int

// The targets of a reset.
const (
	ToEarliest Target = iota
	ToLatest
	ToOffset  // the offset in Reset.Number
	ShiftBy   // the committed offset plus Reset.Number
	ToTime    // the first record at or after Reset.Time, or the end
	ToCurrent // the committed offset, or the end if there is none
	ToOffsets // the per-partition offsets in Reset.Offsets
)

// Reset specifies the new offsets of a group.
type Reset struct {
	To      Target
	Number  int64
	Time    time.Time
	Offsets map[TopicPartition]int64
	// Topics lists the partitions to reset; a nil list means the whole topic. If Topics is empty, the partitions with a
	// committed offset are reset. ToOffsets ignores it.
	Topics map[string][]int32
}

// Errors of PlanReset.
var (
	ErrNoOffsets      = errors.New("the group has no committed offsets")
	ErrNothingToShift = errors.New("there is no committed offset to shift")
)

// Move is the change that a reset makes to the committed offset of one partition.
type Move struct {
	Position
	To int64

	ahead int64 // the offsets after its start offset that a share group has finished
}

// from returns how far the group has read. The broker does not report which records a share group has finished after
// its start offset, so they are assumed to be the first ones. Kafka's start offset often trails by a whole fetch.
func (m Move) from() int64 { return m.within(add(m.within(m.Committed), m.ahead)) }

// within clamps offset to the partition's range.
func (m Move) within(offset int64) int64 { return max(min(offset, m.End), m.Start) }

// Again returns the number of offsets that the group will read a second time after the reset.
func (m Move) Again() int64 { return max(m.from()-m.within(m.To), 0) }

// Skipped returns the number of unread offsets that the reset skips. If the group has no committed offset, they are
// counted from the start of the partition.
func (m Move) Skipped() int64 { return max(m.within(m.To)-m.from(), 0) }

// Totals returns the number of offsets that a reset makes the group reread, and the number that it skips, summed over
// all moves.
func Totals(moves []Move) (again, skipped int64) {
	for _, m := range moves {
		again, skipped = add(again, m.Again()), add(skipped, m.Skipped())
	}
	return again, skipped
}

// scope returns the partitions to reset, in the form of Reset.Topics.
func (r *Reset) scope(positions []Position) map[string][]int32 {
	out := map[string][]int32{}
	switch {
	case r.To == ToOffsets:
		for p := range r.Offsets {
			out[p.Topic] = append(out[p.Topic], p.Partition)
		}
	case len(r.Topics) > 0:
		return r.Topics
	default:
		for _, p := range positions {
			if !p.Uncommitted() {
				out[p.Topic] = append(out[p.Topic], p.Partition)
			}
		}
	}
	return out
}

// PlanReset computes the moves of a reset, sorted by partition. positions must come from the group's GroupDetail. Only
// ToCurrent can yield an offset outside the partition's range. An error on any partition fails the whole plan.
func (c *Client) PlanReset(ctx context.Context, positions []Position, r Reset) ([]Move, error) {
	scope := r.scope(positions)
	if len(scope) == 0 {
		return nil, ErrNoOffsets
	}
	names := slices.Sorted(maps.Keys(scope))
	topics, err := c.withOffsets(ctx, names, scope)
	if err != nil {
		return nil, err
	}
	partitions := make([]TopicPartition, 0, len(positions))
	for _, name := range names {
		if t := topics[name]; t.Err != nil {
			return nil, &TopicError{name, t.Err}
		} else if scope[name] == nil {
			partitions = append(partitions, partitionsOf(t)...)
		}
		for _, n := range slices.Compact(slices.Sorted(slices.Values(scope[name]))) {
			partitions = append(partitions, TopicPartition{name, n})
		}
	}
	moves := make([]Move, len(partitions))
	for i, at := range partitions {
		m := &moves[i]
		m.Position = newPosition(at)
		if p := findPosition(positions, at); p != nil {
			if m.Committed = p.Committed; p.unfetched {
				m.Err = p.Err
			} else if p.unfinished != nil && p.Err == nil {
				m.ahead = max(p.End-max(p.Committed, p.Start)-p.Lag(), 0)
			}
		}
		if m.setBounds(topics[at.Topic]); m.Err == nil && r.To == ShiftBy && m.Uncommitted() {
			m.Err = ErrNothingToShift
		}
		if m.Err != nil {
			return nil, &PartitionError{at, m.Err}
		}
	}
	if r.To == ToTime {
		var errs []error
		if r.Offsets, errs, err = c.offsetsAtTime(ctx, topics, partitions, max(r.Time.UnixMilli(), 0)); err != nil {
			return nil, err
		} else if len(errs) > 0 {
			return nil, errs[0]
		}
	}
	for i := range moves {
		moves[i].To = r.newOffset(moves[i])
	}
	return moves, nil
}

func (r *Reset) newOffset(m Move) int64 {
	switch r.To {
	case ToEarliest:
		return m.Start
	case ToOffset:
		return m.within(r.Number)
	case ShiftBy:
		return m.within(add(m.Committed, r.Number))
	case ToCurrent:
		if !m.Uncommitted() {
			return m.Committed
		}
	case ToTime, ToOffsets:
		if offset := r.Offsets[m.TopicPartition]; offset >= 0 {
			return m.within(offset)
		}
	}
	return m.End
}

// Commit applies moves, and sets Err on those that the broker rejects. The broker rejects all of them while the group
// has members. A group that does not exist is created: as a share group if that is its Type.
func (c *Client) Commit(ctx context.Context, group Group, moves []Move) error {
	if group.IsShare() {
		return c.alterStarts(ctx, group.Name, moves)
	}
	offsets := kadm.Offsets{}
	for _, m := range moves {
		offsets.AddOffset(m.Topic, m.Partition, m.To, -1)
	}
	responses, err := c.admin.CommitOffsets(ctx, group.Name, offsets)
	if err != nil {
		return err
	}
	for i := range moves {
		moves[i].Err = responses[moves[i].Topic][moves[i].Partition].Err
	}
	return nil
}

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
	ToOffsets // the per-partition offsets in Reset.Offsets, where Unknown removes the committed offset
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
	To int64 // Unknown removes the offset

	// The offsets after its start offset that a share group has finished, if Position.finished does not list them.
	// ahead is their number, or Unknown.
	ahead int64
}

// within clamps offset to the partition's range.
func (m Move) within(offset int64) int64 { return max(min(offset, m.End), m.Start) }

// counts returns upper bounds of the offsets that are repeated and skipped, and whether both are exact. A share group
// finishes records in any order, so one move can do both.
func (m Move) counts() (again, skipped int64, exact bool) {
	from := m.within(m.Committed)
	to := m.within(m.To)
	back := max(from-to, 0)
	passed := max(to-from, 0)
	rest := m.End - from - passed
	switch {
	case m.finished != nil:
		from -= m.Committed
		finishedRest := m.finished.Count(from+passed, from+passed+rest)
		finishedPassed := m.finished.Count(from, from+passed)
		return back + finishedRest, passed - finishedPassed, true
	case m.ahead == Unknown:
		return back + rest, passed, passed+rest == 0
	}
	ahead := min(m.ahead, passed+rest)
	// how many of them the move passes
	passedMin := max(ahead-rest, 0)
	passedMax := min(ahead, passed)
	return back + ahead - passedMin, passed - passedMin, passedMin == passedMax
}

// Again returns the number of offsets that the group will read a second time after the reset; see IsBound.
func (m Move) Again() int64 {
	again, _, _ := m.counts()
	return again
}

// Skipped returns the number of unread offsets that the reset skips; see IsBound. If the group has no committed offset,
// they are counted from the start of the partition.
func (m Move) Skipped() int64 {
	_, skipped, _ := m.counts()
	return skipped
}

// IsBound reports whether Again and Skipped are only upper bounds, because the broker does not report which records a
// share group has finished.
func (m Move) IsBound() bool {
	_, _, exact := m.counts()
	return !exact
}

// Sentences that qualify the numbers of a preview.
const (
	BoundNote = "The broker does not report which records after its start offset the group has finished, so these are upper bounds."
	GapsNote  = "The numbers count offsets. With compaction or transactions, they are upper bounds of the records."
)

// Totals returns the number of offsets that a reset makes the group reread, and the number that it skips, summed over
// all moves.
func Totals(moves []Move) (again, skipped int64) {
	for _, m := range moves {
		again = add(again, m.Again())
		skipped = add(skipped, m.Skipped())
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
	if hasUnnamedTopic(positions) {
		return nil, errUnnamedTopic
	}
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
			m.Committed = p.Committed
			if p.unfetched {
				m.Err = p.Err
			} else if p.unfinished != nil {
				m.finished = p.finished
				m.ahead = Unknown
				if p.Err == nil {
					m.ahead = max(p.End-max(p.Committed, p.Start)-p.Lag(), 0)
				}
			}
		}
		m.setBounds(topics[at.Topic])
		if m.Err == nil && r.To == ShiftBy && m.Uncommitted() {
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
		if offset := r.Offsets[m.TopicPartition]; offset >= 0 { // For ToTime, PlanReset has looked these up.
			return m.within(offset)
		} else if r.To == ToOffsets {
			return Unknown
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
		if m.To != Unknown {
			offsets.AddOffset(m.Topic, m.Partition, m.To, -1)
		}
	}
	responses, err := c.admin.CommitOffsets(ctx, group.Name, offsets)
	if err != nil {
		return err
	}
	for i := range moves {
		moves[i].Err = responses[moves[i].Topic][moves[i].Partition].Err
	}
	c.removeOffsets(ctx, group.Name, moves)
	return nil
}

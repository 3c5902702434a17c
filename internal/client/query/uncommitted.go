package query

import (
	"context"
	"slices"
)

// A consumer group may have no offset in a partition because it has started at the end, and has received nothing. Only
// Ottla's coordinator knows which records there have arrived since the group began. These count as lag. Whether the
// group has read the others is unknown.

// counted returns the offsets that the group is known not to have read. Err must be nil.
func (p Position) counted() int64 {
	switch {
	case p.Committed == Unknown:
		return max(p.End-p.Start, 0) - p.Uncounted()
	case p.unfinished != nil:
		return *p.unfinished
	}
	return p.End - p.Committed
}

// Uncounted returns the offsets of a partition without a committed offset that Lag omits.
func (p Position) Uncounted() int64 {
	switch {
	case p.Err != nil, p.Committed != Unknown, p.ofShareGroup:
		return 0
	case p.countedFrom != nil:
		return max(min(*p.countedFrom, p.End)-p.Start, 0)
	}
	return max(p.End-p.Start, 0)
}

// Uncounted returns the sum of Position.Uncounted.
func Uncounted(positions []Position) (total int64) {
	for _, p := range positions {
		total = add(total, p.Uncounted())
	}
	return total
}

// IsUncounted reports whether the partitions have uncounted offsets, and neither a committed offset nor a lag.
func IsUncounted(positions []Position) bool {
	isCounted := func(p Position) bool { return p.Committed != Unknown || p.Lag() > 0 }
	return !slices.ContainsFunc(positions, isCounted) && Uncounted(positions) > 0
}

// CountedLag is like Lag, but returns 0 if the group has read all that is counted. It is for trends, which would
// otherwise lose the samples in which a consumer has caught up.
func CountedLag(positions []Position) (total int64) {
	if len(positions) == 0 || IsUncounted(positions) {
		return Unknown
	}
	for _, p := range positions {
		if p.Err != nil || p.lacksOrigin {
			return Unknown
		}
		total = add(total, p.counted())
	}
	return total
}

// countUncommitted requests where the lag starts in partitions without a committed offset. If that fails, it remains
// unknown.
func (c *Client) countUncommitted(ctx context.Context, groups []*GroupDetail) {
	var wanted []*GroupDetail
	var unlocated []string
	for _, d := range groups {
		for i := range d.Positions {
			d.Positions[i].ofShareGroup = d.IsShare()
		}
		if d.Err != nil || Uncounted(d.Positions) == 0 {
			continue
		}
		wanted = append(wanted, d)
		if d.Members == nil { // The group was listed, but not described.
			unlocated = append(unlocated, d.Name)
		}
	}
	if len(unlocated) > 0 {
		found := c.admin.FindGroupCoordinators(ctx, unlocated...)
		for _, d := range wanted {
			if d.Members == nil {
				d.Coordinator = found[d.Name].NodeID
				d.BacklogErr = found[d.Name].Err
			}
		}
	}
	c.AddBacklogs(ctx, wanted...)
	for _, d := range wanted {
		d.markMissingOrigins()
	}
}

// markMissingOrigins marks the partitions whose lag the coordinator has failed to count. Any number of records may wait
// there, so the lag of the other partitions must not pass for the total.
func (d *GroupDetail) markMissingOrigins() {
	for i := range d.Positions {
		p := &d.Positions[i]
		measured := d.measured(p.TopicPartition)
		isUnmeasured := measured != nil && measured.Lag == nil && measured.CountedFrom == nil
		p.lacksOrigin = p.Uncounted() > 0 && (d.BacklogErr != nil || isUnmeasured)
	}
}

// LacksOrigin reports whether the coordinator has failed to count the lag of a partition without a committed offset.
func LacksOrigin(positions []Position) bool {
	return slices.ContainsFunc(positions, func(p Position) bool { return p.lacksOrigin })
}

// Package backlog describes the records that a group has not read, and those that were deleted before it read them.
// Ottla reports both in a tagged field of DescribeGroups, for groups of every type.
package backlog

import (
	"slices"
	"strings"
	"time"
)

// Tag identifies the tagged fields. The request has an empty one. The response then describes no group, but has a
// field with a Report as JSON in each group without an error.
const Tag = 0x4f4c

// Report is the backlog of one group.
type Report struct {
	// Abandoned is set if the group has no members, and has not committed for seven days.
	Abandoned bool `json:"abandoned"`
	// Topics is sorted by name. It has the topics in which the group has a position or a subscription, and that the
	// user may describe.
	Topics []Topic `json:"topics"`
}

// Topic is the backlog of a group in one topic. A nil value is unknown, or does not apply.
type Topic struct {
	Name string `json:"name"`
	// Unsubscribed is set if the group has members, their subscriptions are known, and none includes the topic.
	Unsubscribed bool `json:"unsubscribed,omitempty"`
	// Lag is the sum of the partitions' lags. It is nil instead of 0 if there are uncounted offsets.
	Lag *int64 `json:"lag"`
	// Uncounted is the number of offsets before Partition.CountedFrom. Whether the group has read them is unknown.
	Uncounted int64 `json:"uncounted,omitempty"`
	// FaustChangelog is set if the group uses the assignor faust, and has no offset in this compacted topic. Faust
	// subscribes to the changelogs that it writes, but never commits there. So the topic has no lag and no stall.
	FaustChangelog bool `json:"faust_changelog,omitempty"`
	// KeepsUp is set if the group reads records soon after they arrive, whatever their timestamps are.
	KeepsUp bool `json:"keeps_up,omitempty"`
	// AgeSeconds is the age of the oldest record that is next to be read in a partition, or 0 without lag.
	AgeSeconds *int64 `json:"age_seconds"`
	// StalledSeconds is the longest time for which a partition has had unread records, and the position has not moved.
	StalledSeconds *int64 `json:"stalled_seconds"`
	// RetentionLeftSeconds is the time until retention deletes an unread record. It is a part of RetentionSeconds,
	// which for retention by size is the estimated time that a record stays.
	RetentionLeftSeconds *int64 `json:"retention_left_seconds"`
	RetentionSeconds     *int64 `json:"retention_seconds"`
	// ExpiryLeftSeconds is the time until a committed offset expires whose lag is not known to be 0. It is a part of
	// ExpirySeconds, the retention of that offset.
	ExpiryLeftSeconds *int64 `json:"expiry_left_seconds,omitempty"`
	ExpirySeconds     *int64 `json:"expiry_seconds,omitempty"`
	// Lost is the number of offsets that retention deleted before the group had read them, most recently at LostAt. It
	// remains for a week after that, even if the group skips ahead, but not after its coordinator restarts or moves.
	Lost   int64     `json:"lost"`
	LostAt time.Time `json:"lost_at,omitzero"`
	// Deleted is the sum of Partition.Deleted. Usually Lost includes these offsets, so the two must not be added.
	Deleted    int64       `json:"deleted"`
	Partitions []Partition `json:"partitions"` // by index
}

// Partition is the backlog of a group in one partition.
type Partition struct {
	Index int32 `json:"index"`
	// Lag is the number of offsets from the group's position, or from the log start if that is later, to the end. It is
	// 0 if they hold only transaction markers, aborted records and gaps.
	Lag *int64 `json:"lag"`
	// CountedFrom replaces the position if a consumer group has no commit in the partition. It is the first offset that
	// arrived after the group began.
	CountedFrom *int64 `json:"counted_from,omitempty"`
	// Deleted is the number of offsets between the group's position and the log start, whatever has deleted them.
	// It is 0 if they are known to have had no record, and meaningless if Lag is nil.
	Deleted int64 `json:"deleted,omitempty"`
	// AgeSeconds and StalledSeconds are as in Topic. They are nil without lag, and from a broker before 0.8.
	AgeSeconds     *int64 `json:"age_seconds,omitempty"`
	StalledSeconds *int64 `json:"stalled_seconds,omitempty"`
	// HasLost is set if the partition has a part of Topic.Lost. It is never set for a share group.
	HasLost bool `json:"has_lost,omitempty"`
}

// Topic returns the named topic, or nil. r may be nil.
func (r *Report) Topic(name string) *Topic {
	if r == nil {
		return nil
	}
	compare := func(t Topic, name string) int { return strings.Compare(t.Name, name) }
	at, found := slices.BinarySearchFunc(r.Topics, name, compare)
	if !found {
		return nil
	}
	return &r.Topics[at]
}

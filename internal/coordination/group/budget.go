package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/fields"
)

// Growth foresees only what a request carries. Partitions and tasks arrive later, and without a request of their size:
// after a delay, when a topic grows or a pattern matches another, or when a setting adds standby tasks. So a group
// reserves their memory at the moment when it takes them.
//
// If the target for the group epoch does not fit, the group installs one for the partitions that it had before, so that
// it survives the loss of a member. It then increases its epoch. That records that a target is still missing, and each
// heartbeat checks whether it fits now.

// The approximate memory for each of these.
const (
	// partitionBytes is for a partition of a consumer group: in the target, in its member's assignment, and in owners.
	partitionBytes = 80
	// taskBytes is the same for a task of a streams group.
	taskBytes = 128
	// regexTopicBytes is for a topic that a regular expression matches.
	regexTopicBytes = 48
)

// Budget reports whether a group's Bytes may rise to the given total, and reserves the difference if so.
type Budget func(total int64) bool

// SetBudget limits the growth of the group's assignments. Without it, there is no limit.
func (g *Group) SetBudget(b Budget) { g.budget = b }

// AssignedBytes returns the part of the last result of Bytes that is for the partitions and matched topics of a
// consumer group, or the tasks of a streams group.
func (g *Group) AssignedBytes() int64 {
	if c, assigns := g.kind.(interface{ assignedBytes() int }); assigns {
		return int64(c.assignedBytes())
	}
	return 0
}

// grow reports whether the group may hold n more bytes than Bytes reports.
func (g *Group) grow(n int) bool {
	return n <= 0 || g.budget == nil || g.budget(g.Bytes()+int64(n))
}

// reservation is the memory for the target of a consumer or streams group. It is not stored.
type reservation struct {
	// reserved is the size of the largest target so far, in partitions or tasks. It does not fall, because members may
	// be slow to revoke, and the maps of owners never shrink.
	reserved int
	// covered has the number of partitions of each topic in the last target, including those of members that have left.
	covered map[topicID]int32
	// wanted is the size of the target for wantedEpoch, which did not fit.
	wanted      int
	wantedEpoch int32
}

func sizeOf(targets []assignment) (n int) {
	for _, target := range targets {
		n += target.size()
	}
	return n
}

// reserve reports whether the group may have a target of the given size.
func (c *roster) reserve(size, bytesEach int) bool {
	if !c.g.grow((size - c.reserved) * bytesEach) {
		return false
	}
	c.reserved = max(c.reserved, size)
	return true
}

// awaitsMemory reports whether the target for the group epoch still does not fit. It saves computing that target again.
func (c *roster) awaitsMemory(bytesEach int) bool {
	return c.wantedEpoch == c.epoch && !c.reserve(c.wanted, bytesEach)
}

// lacksMemory reports whether the members wait for a target that did not fit at the last attempt.
func (c *roster) lacksMemory() bool {
	return len(c.members) > 0 && c.epoch > c.assignmentEpoch && c.wantedEpoch == c.epoch && c.wanted > c.reserved
}

// lacksMemory also covers the topics that a pattern matches, which the group's state does not show.
func (c *consumerGroup) lacksMemory() bool {
	for _, r := range c.regexes {
		if r.starved && r.members > 0 {
			return true
		}
	}
	return c.roster.lacksMemory()
}

func (c *shareGroup) lacksMemory() bool { return len(c.members) > 0 && c.starved }

// tagMemory adds fields.NoMemoryTag to the description of a group that lacks memory.
func tagMemory(tags *kmsg.Tags, c interface{ lacksMemory() bool }) {
	if c.lacksMemory() {
		tags.Set(fields.NoMemoryTag, nil)
	}
}

// measureTarget must follow each change of the target as a whole.
func (c *roster) measureTarget() {
	c.targetSize = 0
	c.covered = map[topicID]int32{}
	for _, target := range c.target {
		c.targetSize += target.size()
		target.each(func(id topicID, partition int32) { c.covered[id] = max(c.covered[id], partition+1) })
	}
	c.reserved = max(c.reserved, c.targetSize)
}

// coveredTopics hides the partitions that were not in the last target.
type coveredTopics struct {
	Topics
	covered map[topicID]int32
}

// Topic implements Topics.
func (t coveredTopics) Topic(name string) (TopicInfo, bool) {
	info, found := t.Topics.Topic(name)
	info.Partitions = min(info.Partitions, t.covered[info.ID])
	return info, found && info.Partitions > 0
}

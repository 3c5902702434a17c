package query

import (
	"slices"

	"ottla/internal/protocol/backlog"
)

// StallSecondsMin is the time without progress from which a group is called stalled. A healthy consumer also makes no
// progress between two commits, which may be a minute apart.
const StallSecondsMin = 65

// Waiting describes how long unread records have waited. Only Ottla reports it. A figure may be Unknown.
type Waiting struct {
	// AgeSeconds is the age of the oldest record that is next to be read, or 0 without lag.
	AgeSeconds int64
	// StalledSeconds is the longest time for which a partition has had unread records and no progress.
	StalledSeconds int64
	// Topic is the topic of that stall.
	Topic string
}

// IsStalled reports whether the stall has lasted longer than the time between two commits.
func (w Waiting) IsStalled() bool { return w.StalledSeconds >= StallSecondsMin }

// Waiting returns the figures of the whole group, without the topics that it has left. If those of a topic are
// unknown, it returns only figures that are alarming already.
func (d *GroupDetail) Waiting() Waiting {
	if d.Backlog == nil || len(d.Backlog.Topics) == 0 {
		return Waiting{AgeSeconds: Unknown, StalledSeconds: Unknown}
	}
	var w Waiting
	lacksAge := false
	lacksStall := false
	for _, t := range d.Backlog.Topics {
		if d.HasLeft(t.Name) || t.FaustChangelog {
			continue
		}
		lacksAge = lacksAge || t.AgeSeconds == nil
		lacksStall = lacksStall || t.StalledSeconds == nil
		w.AgeSeconds = max(w.AgeSeconds, orUnknown(t.AgeSeconds))
		if stalled := orUnknown(t.StalledSeconds); stalled > w.StalledSeconds {
			w.StalledSeconds = stalled
			w.Topic = t.Name
		}
	}
	if lacksAge && w.AgeSeconds < StallSecondsMin {
		w.AgeSeconds = Unknown
	}
	if lacksStall && !w.IsStalled() {
		w.StalledSeconds = Unknown
	}
	return w
}

// WaitingAt is like Waiting, for one partition. Before 0.8, a broker reports only the figures of topics.
func (d *GroupDetail) WaitingAt(at TopicPartition) Waiting {
	w := Waiting{AgeSeconds: Unknown, StalledSeconds: Unknown, Topic: at.Topic}
	p := d.measured(at)
	if p == nil {
		return w
	}
	w.AgeSeconds = orUnknown(p.AgeSeconds)
	if !d.HasLeft(at.Topic) {
		w.StalledSeconds = orUnknown(p.StalledSeconds)
	}
	return w
}

// HasReadAll reports whether the broker knows that no record follows the group's position in a partition. The
// position can still have a lag, from transaction markers, aborted records and gaps.
func (d *GroupDetail) HasReadAll(at TopicPartition) bool {
	p := d.measured(at)
	return p != nil && p.Lag != nil && *p.Lag == 0 && p.Deleted == 0
}

// HasLeft reports whether the group has running members, of which none reads a topic. Ottla marks such a topic.
// For other clusters, the members' subscriptions tell.
func (d *GroupDetail) HasLeft(topic string) bool {
	if t := d.Backlog.Topic(topic); t != nil {
		return t.Unsubscribed
	}
	if len(d.subscribed) == 0 || d.State != "Stable" {
		return false
	}
	holds := func(m Member) bool { return len(m.Assignment[topic]) > 0 } // as after a subscription by pattern
	return !slices.Contains(d.subscribed, topic) && !slices.ContainsFunc(d.Members, holds)
}

// IsFaustChangelog reports whether Ottla has marked a topic with backlog.Topic.FaustChangelog.
func (d *GroupDetail) IsFaustChangelog(topic string) bool {
	t := d.Backlog.Topic(topic)
	return t != nil && t.FaustChangelog
}

// FaustChangelogs returns the sorted topics for which IsFaustChangelog is true.
func (d *GroupDetail) FaustChangelogs() []string {
	return slices.DeleteFunc(TopicsOf(d.Positions), func(topic string) bool { return !d.IsFaustChangelog(topic) })
}

// measured returns the broker's figures of a partition, or nil.
func (d *GroupDetail) measured(at TopicPartition) *backlog.Partition {
	t := d.Backlog.Topic(at.Topic)
	if t == nil || at.Partition < 0 || int(at.Partition) >= len(t.Partitions) {
		return nil
	}
	return &t.Partitions[at.Partition]
}

func orUnknown(n *int64) int64 {
	if n == nil {
		return Unknown
	}
	return *n
}

package group

import (
	"maps"
	"slices"
)

// IsCollectingMembers reports whether a classic group waits for its members to join. Until they have, Subscribed and
// Subscription describe the previous generation, which may have been empty.
func (g *Group) IsCollectingMembers() bool {
	c := g.classic()
	return c != nil && c.state == statePreparing
}

// UsesFaust reports whether the members have chosen the assignor of Faust, a stream processor for Python.
func (g *Group) UsesFaust() bool {
	c := g.classic()
	return c != nil && c.protocol != nil && *c.protocol == "faust"
}

// Subscription returns the sorted topics in which the members would commit offsets. The topics need not exist. It
// returns nil if they are unknown, or more than limit.
func (g *Group) Subscription(limit int) []string {
	if g.MembersCount() == 0 {
		return nil
	}
	var names []string
	switch c := g.kind.(type) {
	case *classicGroup:
		if len(c.subscription) > limit {
			return nil
		}
		names = slices.Collect(maps.Keys(c.subscription))
	case *streamsGroup:
		if c.topology == nil || len(c.topology.readers) > limit {
			return nil
		}
		names = slices.Collect(maps.Keys(c.topology.readers))
	case *consumerGroup:
		c.derive()
		if len(c.names) > limit {
			return nil
		}
		names = slices.Collect(maps.Keys(c.names))
		for _, r := range c.regexes {
			if len(names)+len(r.topics) > limit {
				return nil
			}
			names = append(names, r.topics...)
		}
		names = slices.DeleteFunc(names, func(name string) bool { return !c.subscribed(name) })
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// dropWorkMax limits the work of matching one topic in HasDropped, in the unit of regexWorkMax.
const dropWorkMax = 100_000

// HasDropped reports whether the group has members, all their subscriptions are known, and none includes the topic. An
// empty subscription is no evidence: a client's pattern yields it if the client may not see the topics.
func (g *Group) HasDropped(topic string) bool {
	if g.MembersCount() == 0 || g.IsCollectingMembers() || g.Subscribed(topic) {
		return false
	}
	switch c := g.kind.(type) {
	case *classicGroup:
		return len(c.subscription) > 0
	case *streamsGroup:
		return c.topology != nil
	case *consumerGroup:
		return len(c.names)+len(c.regexes) > 0 && !c.mayMatch(topic)
	}
	return true
}

// mayMatch reports whether a member's pattern may match the topic. The resolved topics do not suffice, because they may
// be out of date, and lack those that the member may not describe.
func (c *consumerGroup) mayMatch(topic string) bool {
	work := 0
	for pattern, r := range c.regexes {
		if r.members <= 0 {
			continue
		}
		if r.compiled == nil {
			compiled, err := compileRegex(pattern)
			if err != nil {
				return true
			}
			r.compiled = compiled
		}
		work += r.compiled.work(topic)
		// A pattern that is too costly to try may match, like one that does not compile.
		if work > dropWorkMax || r.compiled.match(topic) {
			return true
		}
	}
	return false
}

// AssignedAt returns when the members last received their partitions, in milliseconds. It returns 0 if that is unknown,
// or if the group has no members. The time is stored, so it outlasts a restart.
func (g *Group) AssignedAt() int64 {
	if g.MembersCount() == 0 {
		return 0
	}
	switch c := g.kind.(type) {
	case *classicGroup:
		return max(c.changed, 0)
	case *consumerGroup:
		return max(c.assignmentMillis, 0)
	case *streamsGroup:
		return max(c.assignmentMillis, 0)
	}
	return 0
}

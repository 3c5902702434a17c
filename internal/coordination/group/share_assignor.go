package group

import (
	"cmp"
	"encoding/binary"
	"slices"
)

// assignorSimple is the name of the only assignor of share groups.
const assignorSimple = "simple"

// assignSimple computes the targets of a share group from its ready partitions, in the order of members.
//
// Topics with the same subscribers form a pool. All partitions of a pool get the same number of members: the lowest
// that leaves no member without a partition. The members' numbers of partitions differ by at most one, and members keep
// their partitions where that allows it.
func assignSimple(members []assigned, ready assignment) []assignment {
	targets := make([]assignment, len(members))
	loads := make([]int, len(members))
	for _, p := range poolsOf(members, ready) {
		// Additional partitions go to the first members, so these should have the fewest from other pools.
		slices.SortStableFunc(p.members, func(a, b int) int { return cmp.Compare(loads[a], loads[b]) })
		for i, held := range distribute(len(p.partitions), p.previous(members)) {
			m := p.members[i]
			loads[m] += len(held)
			slices.Sort(held)
			for _, at := range held {
				key := p.partitions[at]
				if n := len(targets[m]); n == 0 || targets[m][n-1].id != key.id {
					targets[m] = append(targets[m], topicParts{id: key.id})
				}
				last := &targets[m][len(targets[m])-1]
				last.parts = append(last.parts, key.partition)
			}
		}
	}
	for m := range targets {
		targets[m] = newAssignment(targets[m])
	}
	return targets
}

// pool is a set of topics that have the same subscribers.
type pool struct {
	members    []int // indexes of the subscribers
	topics     assignment
	partitions []partitionKey // those of topics, in order
}

// poolsOf returns the pools with the fewest members first, because the others can compensate for them.
func poolsOf(members []assigned, ready assignment) (pools []*pool) {
	subscribers := map[topicID][]int{}
	for m := range members {
		for _, t := range members[m].topics {
			subscribers[t.id] = append(subscribers[t.id], m)
		}
	}
	bySubscribers := map[string]*pool{}
	for _, t := range ready {
		var key []byte
		for _, m := range subscribers[t.id] {
			key = binary.AppendUvarint(key, uint64(m))
		}
		if key == nil {
			// No member subscribes to the topic.
			continue
		}
		p := bySubscribers[string(key)]
		if p == nil {
			p = &pool{members: subscribers[t.id]}
			bySubscribers[string(key)] = p
			pools = append(pools, p)
		}
		p.topics = append(p.topics, t)
		for _, partition := range t.parts {
			p.partitions = append(p.partitions, partitionKey{t.id, partition})
		}
	}
	slices.SortStableFunc(pools, func(a, b *pool) int { return cmp.Compare(len(a.members), len(b.members)) })
	return pools
}

// previous returns the last target of each member of the pool, as indexes in p.partitions.
func (p *pool) previous(members []assigned) [][]int {
	out := make([][]int, len(p.members))
	first := 0
	for _, t := range p.topics {
		for i, m := range p.members {
			old, _ := members[m].target.topic(t.id)
			for _, partition := range old.parts {
				if at, ready := slices.BinarySearch(t.parts, partition); ready {
					out[i] = append(out[i], first+at)
				}
			}
		}
		first += len(t.parts)
	}
	return out
}

// distribute assigns the partitions 0 to count-1 of a pool. It consumes previous, which has an entry for each member.
func distribute(count int, previous [][]int) [][]int {
	members := len(previous)
	sharing := (members + count - 1) / count // the number of members that each partition gets
	quota := count * sharing / members       // the number of partitions that each member gets at least
	extra := count * sharing % members       // the number of members that get one more
	held := make([][]int, members)
	free := slices.Repeat([]int{sharing}, count)
	give := func(m, p int) {
		held[m] = append(held[m], p)
		free[p]--
	}
	keep := func(m, limit int) {
		for ; len(previous[m]) > 0 && len(held[m]) < limit; previous[m] = previous[m][1:] {
			if p := previous[m][0]; free[p] > 0 {
				give(m, p)
			}
		}
	}
	for m := range members {
		keep(m, quota)
	}
	for m := 0; m < members && extra > 0; m++ {
		keep(m, quota+1)
		if len(held[m]) > quota {
			extra--
		}
	}
	// If partitions are shared, the quota is 1. So filling a quota cannot give a member the same partition twice.
	for m, p := 0, 0; m < members; p = (p + 1) % count {
		for m < members && len(held[m]) >= quota {
			m++
		}
		if m < members && free[p] > 0 {
			give(m, p)
		}
	}
	for p := range count {
		for free[p] > 0 {
			give(makeRoomFor(p, held, quota), p)
		}
	}
	return held
}

// makeRoomFor returns a member that has exactly quota partitions, and not p.
func makeRoomFor(p int, held [][]int, quota int) int {
	if m := slices.IndexFunc(held, func(h []int) bool { return len(h) == quota && !slices.Contains(h, p) }); m >= 0 {
		return m
	}
	// The members with spare capacity have p and nothing else. One of them takes a partition from a member without p.
	to := slices.IndexFunc(held, func(h []int) bool { return len(h) == quota })
	from := slices.IndexFunc(held, func(h []int) bool { return !slices.Contains(h, p) })
	held[to] = append(held[to], held[from][quota])
	held[from] = held[from][:quota]
	return from
}

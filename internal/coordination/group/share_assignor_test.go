package group

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// readyTopics returns topics with the given numbers of partitions, and a subscription to all of them.
func readyTopics(sizes ...int) (ready assignment, all []topicInfo) {
	for i, n := range sizes {
		t := topicParts{id: idOf(fmt.Sprintf("%04d", i))}
		for p := range int32(n) {
			t.parts = append(t.parts, p)
		}
		ready, all = append(ready, t), append(all, topicInfo{id: t.id})
	}
	return ready, all
}

// reassign replaces the members' targets, and returns the number of partitions that they lose.
func reassign(members []assigned, ready assignment) (lost int) {
	for m, target := range assignSimple(members, ready) {
		members[m].target.each(func(id topicID, p int32) {
			if !target.has(id, p) {
				lost++
			}
		})
		members[m].target = target
	}
	return lost
}

func TestSimpleAssignorGuarantees(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var members []assigned
	for round := range 3000 {
		ready, all := readyTopics([]int{1 + r.IntN(6), 1 + r.IntN(3), 1 + r.IntN(20)}[:1+r.IntN(3)]...)
		members = append(slices.DeleteFunc(members, func(assigned) bool { return r.IntN(4) == 0 }), make([]assigned, 1+r.IntN(3))...)
		alike := round%3 > 0
		for m := range members {
			members[m].topics = slices.DeleteFunc(slices.Clone(all), func(topicInfo) bool { return !alike && r.IntN(2) == 0 })
		}
		reassign(members, ready)
		sharing, subscribed := map[partitionKey]int{}, map[topicID]bool{}
		var loads []int
		for _, m := range members {
			m.target.each(func(id topicID, p int32) {
				if sharing[partitionKey{id, p}]++; !ready.has(id, p) || !slices.Contains(m.topics, topicInfo{id: id}) {
					t.Fatalf("round %d: a wrong partition in %+v", round, m)
				}
			})
			for _, topic := range m.topics {
				subscribed[topic.id] = true
			}
			if loads = append(loads, m.target.size()); len(m.topics) > 0 && len(m.target) == 0 {
				t.Fatalf("round %d: a member has no partition", round)
			}
		}
		ready.each(func(id topicID, p int32) {
			if n := sharing[partitionKey{id, p}]; subscribed[id] && n == 0 || alike && n != (len(members)-1)/ready.size()+1 {
				t.Fatalf("round %d: one of %d partitions has %d of %d members", round, ready.size(), n, len(members))
			}
		})
		if alike && slices.Max(loads)-slices.Min(loads) > 1 {
			t.Fatalf("round %d: loads %v", round, loads)
		}
		if lost := reassign(members, ready); lost > 0 {
			t.Fatalf("round %d: %d partitions moved without a change", round, lost)
		}
	}
}

func TestSimpleAssignorMovesLittle(t *testing.T) {
	ready, all := readyTopics(100, 20)
	members := slices.Repeat([]assigned{{topics: all}}, 10)
	reassign(members[1:], ready)
	if lost := reassign(members, ready); lost != 12 {
		t.Errorf("a new member has moved %d partitions, want 12", lost)
	}
	if lost := reassign(members[:9], ready); lost != 0 {
		t.Errorf("the remaining members have lost %d partitions", lost)
	}
}

func TestSimpleAssignorBalancesAcrossPools(t *testing.T) {
	ready, all := readyTopics(3, 1)
	members := []assigned{{topics: all}, {topics: all[:1]}}
	if reassign(members, ready); members[0].target.size() != 2 || members[1].target.size() != 2 {
		t.Errorf("targets: %+v", members)
	}
}

func BenchmarkSimpleAssignor(b *testing.B) {
	ready, all := readyTopics(slices.Repeat([]int{100}, 50)...)
	for _, subscriptions := range []int{1, 50} {
		b.Run(fmt.Sprint("subscriptions=", subscriptions), func(b *testing.B) {
			members := make([]assigned, 200)
			for m := range members {
				members[m].topics = all[m%subscriptions:]
			}
			reassign(members[1:], ready)
			for b.Loop() {
				assignSimple(members, ready)
			}
		})
	}
}

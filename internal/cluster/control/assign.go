package control

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"ottla/internal/storage/layout"
)

// The controller assigns the volumes other than 0, and orders splits. It stores nothing about either: a new controller
// starts from the brokers' reports. An assignment is only advice, because the fence decides who owns a volume. Two
// controllers therefore cost a takeover, and no data.

// failureMemory is how long a broker that has failed to serve a volume receives none for the sake of balance.
const failureMemory = time.Minute

// settleTime is how long a controller moves no volume for the sake of balance after it has replaced another. Its
// predecessor has just lost a volume and so would receive one, but may be about to turn out drained or failed.
const settleTime = 6 * time.Second

// assignment is the controller's intention for a volume.
type assignment struct {
	owner   int32
	modulus uint32 // the owner splits the volume if its modulus is lower
}

// candidate is the state of a running broker that reaches both the controller and the store.
type candidate struct {
	*Status
	failures []uint32 // the volumes that it has failed to serve within failureMemory
}

func (b candidate) takesVolumes() bool { return !b.Offline && !b.Drained }

func (b candidate) held(number uint32) (Held, bool) {
	if b.Status != nil {
		for _, v := range b.Volumes {
			if v.Number == number {
				return v, true
			}
		}
	}
	return Held{}, false
}

// planner decides on assignments. It does no I/O, and does not read the clock.
type planner struct {
	growth   []uint32          // the ascending moduli through which all volumes pass; see volume.Growth
	moduli   map[uint32]uint32 // the highest modulus that each volume is known to have reached
	assigned map[uint32]assignment
	settling bool // see settleTime
}

func newPlanner(controller int32) planner {
	return planner{growth: []uint32{1}, moduli: map[uint32]uint32{}, assigned: map[uint32]assignment{0: {owner: controller}}}
}

// observe records the modulus of a volume. Its owner has created all children before it reports that modulus.
func (p *planner) observe(s layout.Share) { p.moduli[s.Number] = max(p.moduli[s.Number], s.Modulus) }

func (p *planner) highestModulus() (highest uint32) {
	for _, modulus := range p.moduli {
		highest = max(highest, modulus)
	}
	return highest
}

// adopt lets a broker keep the volumes that it held before this controller heard from it.
func (p *planner) adopt(s *Status) {
	for _, v := range s.Volumes {
		if _, taken := p.assigned[v.Number]; !taken {
			p.assigned[v.Number] = assignment{owner: s.ID}
		}
	}
}

// volumes returns the numbers of the volumes that are known to exist, ascending.
func (p *planner) volumes() []uint32 {
	all := []uint32{0}
	for i, to := range p.growth[1:] {
		from := p.growth[i]
		for number := from; number < to; number++ {
			if p.moduli[number%from] >= to || p.moduli[number] > 0 {
				all = append(all, number)
			}
		}
	}
	return all
}

// ordersFor returns the volumes of a broker, ascending. Each has the modulus to which it is to be split, or 0.
func (p *planner) ordersFor(id int32) (orders []layout.Share) {
	for number, a := range p.assigned {
		if a.owner == id {
			orders = append(orders, layout.Share{Number: number, Modulus: a.modulus})
		}
	}
	slices.SortFunc(orders, func(a, b layout.Share) int { return cmp.Compare(a.Number, b.Number) })
	return orders
}

// plan updates the assignments, and returns the number of volumes that are not being served. Free volumes get an owner
// immediately. A volume that is being served is paused only while no other is changing owners.
func (p *planner) plan(brokers map[int32]candidate) (unserved int) {
	maps.DeleteFunc(p.assigned, func(number uint32, a assignment) bool {
		b, works := brokers[a.owner]
		_, held := b.held(number)
		return number > 0 && (!works || slices.Contains(b.Failed, number) || !held && !b.takesVolumes())
	})
	// A volume is suspect from a failure until it is served again. It may be damaged, and must not hold up the others.
	counts, held, suspect := map[int32]int{}, map[uint32]bool{}, map[uint32]bool{}
	for _, a := range p.assigned {
		counts[a.owner]++
	}
	for _, b := range brokers {
		for _, v := range b.Volumes {
			held[v.Number] = true
		}
		for _, number := range b.failures {
			suspect[number] = true
		}
	}
	all, changing := p.volumes(), false
	for _, number := range all {
		a, taken := p.assigned[number]
		if !taken && !held[number] { // a volume that is still held is being handed over
			if a.owner, taken = fewest(brokers, counts, number); taken {
				p.assigned[number] = a
				counts[a.owner]++
			}
		}
		if v, _ := brokers[a.owner].held(number); !taken || !v.Serves {
			unserved++
			changing = changing || (taken || held[number]) && !suspect[number]
		} else {
			delete(suspect, number)
		}
	}
	// These volumes get no owner until the rest of the growth is known.
	for number, count := slices.Max(p.growth), p.highestModulus(); number < count; number++ {
		if !held[number] {
			unserved++
		}
	}
	if !changing && !p.drainOne(brokers, all) && !p.splitOne(all) && !p.settling {
		p.moveOne(brokers, all, suspect)
	}
	return unserved
}

// fewest returns the broker with the fewest volumes among those that can take the given one.
func fewest(brokers map[int32]candidate, counts map[int32]int, number uint32) (best int32, found bool) {
	for id, b := range brokers {
		if !b.takesVolumes() || slices.Contains(b.Failed, number) {
			continue
		}
		if !found || cmp.Or(cmp.Compare(counts[id], counts[best]), cmp.Compare(id, best)) < 0 {
			best, found = id, true
		}
	}
	return best, found
}

// drainOne takes a volume from a broker that should have none, and reports whether there was one.
func (p *planner) drainOne(brokers map[int32]candidate, all []uint32) bool {
	for _, number := range all[1:] {
		if a, taken := p.assigned[number]; taken && !brokers[a.owner].takesVolumes() {
			delete(p.assigned, number)
			return true
		}
	}
	return false
}

// splitOne orders the next split unless one is in progress. It reports false if there is nothing to split.
func (p *planner) splitOne(all []uint32) bool {
	for number, a := range p.assigned {
		if a.modulus > p.moduli[number] {
			return true
		}
	}
	for _, modulus := range p.growth {
		for _, number := range all {
			if a, taken := p.assigned[number]; taken && p.moduli[number] < modulus {
				p.assigned[number] = assignment{a.owner, modulus}
				return true
			}
		}
	}
	return false
}

// moveOne takes a volume from the busiest broker if another has at least two fewer. The volume is assigned again once
// its owner has closed it.
func (p *planner) moveOne(brokers map[int32]candidate, all []uint32, suspect map[uint32]bool) {
	counts := map[int32]int{}
	for number, a := range p.assigned {
		if !suspect[number] {
			counts[a.owner]++
		}
	}
	number, highest := uint32(0), 0
	for _, n := range all[1:] {
		if a, taken := p.assigned[n]; taken && !suspect[n] && counts[a.owner] >= highest {
			number, highest = n, counts[a.owner]
		}
	}
	to, found := fewest(brokers, counts, number)
	unreliable := slices.ContainsFunc(brokers[to].failures, func(failed uint32) bool { return !suspect[failed] })
	if found && !unreliable && highest >= counts[to]+2 {
		delete(p.assigned, number)
	}
}

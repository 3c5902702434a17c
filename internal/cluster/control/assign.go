package control

import (
	"cmp"
	"slices"
	"time"

	"ottla/internal/storage/layout"
)

// The controller assigns the volumes other than 0, and orders splits. It stores nothing about either: a new controller
// starts from the brokers' reports. An assignment is only advice, because the fence decides who owns a volume. Two
// controllers therefore cost a takeover, and no data.

// settleTime is how long a controller moves no volume for the sake of balance after it has replaced another. Its
// predecessor has just lost a volume and so would receive one, but may be about to turn out drained or failed.
const settleTime = 6 * time.Second

// assignment is the controller's intention for a volume.
type assignment struct {
	owner   int32
	modulus uint32 // the owner splits the volume if its modulus is lower
}

// planner decides on assignments. It does no I/O, and does not read the clock.
type planner struct {
	growth   []uint32          // the ascending moduli through which all volumes pass; see volume.Growth
	moduli   map[uint32]uint32 // the highest modulus that each volume is known to have reached
	assigned map[uint32]assignment
	verdicts map[int32]verdict // those of the last plan
	// spreading is set while volumes move to their homes. The loss of a broker ends it, so that the volumes of the
	// others stay in place until that broker returns or is forgotten.
	spreading bool
	returning map[uint32]int32 // the destination of each volume that is being closed for a move to a better rack
	successor *int32           // see layout.Layout.Successor
	// The controller sets the following fields before each plan.
	racks      layout.Racks
	settling   bool // see settleTime
	recovering bool // the store has just returned, so the brokers' reports may still show the outage
	complete   bool // all known brokers are running
}

func newPlanner(controller int32) planner {
	return planner{
		growth:    []uint32{1},
		moduli:    map[uint32]uint32{},
		assigned:  map[uint32]assignment{0: {owner: controller}},
		returning: map[uint32]int32{},
	}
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

// plan updates the verdicts and the assignments, and returns the number of volumes that are not being served. Free
// volumes get an owner immediately, and so do those of an unfit broker. Any other volume is paused only while no other
// is changing owners.
func (p *planner) plan(brokers map[int32]candidate) (unserved int) {
	owns := map[int32]bool{}
	for _, a := range p.assigned {
		owns[a.owner] = !brokers[a.owner].restarted
	}
	p.verdicts = judge(brokers, owns)
	r := p.newRound(brokers)
	if !p.spreading && p.complete {
		p.spreading = r.allReceive()
	}
	// The successor remains while volume 0 is being closed, because the standbys then act on it.
	if p.successor != nil && (r.isServed(0) || !r.isRunningAndReceives(*p.successor)) {
		p.successor = nil
	}
	changing := false
	for _, number := range r.numbers[1:] {
		if a, taken := p.assigned[number]; taken && r.mustLeave(number, a.owner) {
			delete(p.assigned, number)
			p.spreading = false
		}
	}
	for _, number := range r.numbers {
		a, taken := p.assigned[number]
		if !taken {
			a.owner, taken = r.choose(number)
			if taken {
				p.assigned[number] = a
				delete(p.returning, number)
			}
		}
		if !r.isServed(number) {
			unserved++
			moving := taken || r.isHeld(number)
			if moving && !r.suspect[number] {
				changing = true
			}
		}
	}
	// These volumes get no owner until the rest of the growth is known.
	for number, count := slices.Max(p.growth), p.highestModulus(); number < count; number++ {
		if !r.isHeld(number) {
			unserved++
		}
	}
	if !changing {
		r.startOneChange()
	}
	return unserved
}

// startOneChange starts the most urgent change, if there is one: a drain, then a split, then a move for balance.
func (r *round) startOneChange() {
	if r.drainOne() {
		return
	}
	if r.splitOne(r.numbers) {
		return
	}
	if !r.settling && !r.recovering {
		r.moveOne()
	}
}

func (r *round) isHeld(number uint32) bool {
	return slices.ContainsFunc(r.ids, func(id int32) bool {
		_, held := r.brokers[id].held(number)
		return held
	})
}

// mustLeave reports whether a volume needs another owner now.
func (r *round) mustLeave(number uint32, owner int32) bool {
	b, works := r.brokers[owner]
	_, held := b.held(number)
	switch flaw := r.verdicts[owner].flaw; {
	case !works || slices.Contains(b.Failed, number):
		return true
	case !held && !b.takesVolumes(): // If it holds the volume, drainOne paces the move.
		return true
	case !flaw.Unfit() || r.recovering:
		return false
	case flaw == layout.Stuck:
		return slices.ContainsFunc(r.ids, func(id int32) bool { return r.isFit(id) && r.canTake(id, number) })
	}
	return slices.ContainsFunc(r.ids, func(id int32) bool {
		return r.isFit(id) && !slices.Contains(r.brokers[id].Failed, number)
	})
}

// drainOne takes a volume from a broker that should have none, and reports whether there was one.
func (r *round) drainOne() bool {
	for _, number := range r.numbers[1:] {
		a, taken := r.assigned[number]
		if b := r.brokers[a.owner]; taken && (b.Drained || (b.Offline && !r.recovering)) {
			delete(r.assigned, number)
			r.spreading = false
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
				p.assigned[number] = assignment{owner: a.owner, modulus: modulus}
				return true
			}
		}
	}
	return false
}

package control

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"ottla/internal/storage/layout"
)

// takersMax is how long the volumes of a stuck broker wait for the other fit brokers after one has outlasted it.
// Brokers probe and report once a second, each at its own time.
const takersMax = 3 * time.Second

// round is one call of planner.plan.
type round struct {
	*planner
	brokers map[int32]candidate
	ids     []int32  // of the brokers, ascending
	numbers []uint32 // the volumes, ascending
	// A volume is suspect from a failure until it is served again. It may be damaged, and must not hold up the others.
	suspect map[uint32]bool
}

func (p *planner) newRound(brokers map[int32]candidate) *round {
	r := &round{
		planner: p,
		brokers: brokers,
		ids:     slices.Sorted(maps.Keys(brokers)),
		numbers: p.volumes(),
		suspect: map[uint32]bool{},
	}
	for _, b := range brokers {
		for number := range b.failures {
			r.suspect[number] = !r.isServed(number)
		}
	}
	return r
}

// isServed reports whether the broker to which a volume is assigned serves it.
func (r *round) isServed(number uint32) bool {
	a, taken := r.assigned[number]
	v, _ := r.brokers[a.owner].held(number)
	return taken && v.Serves
}

// counts returns the number of volumes of each broker, apart from suspect ones.
func (r *round) counts() map[int32]int {
	counts := map[int32]int{}
	for number, a := range r.assigned {
		if !r.suspect[number] {
			counts[a.owner]++
		}
	}
	return counts
}

// isFit reports whether a broker can have volumes, and is known to be fit.
func (r *round) isFit(id int32) bool {
	return r.brokers[id].takesVolumes() && r.verdicts[id].flaw <= layout.New
}

// receives reports whether volumes may move to a broker for the sake of balance.
func (r *round) receives(id int32) bool {
	b := r.brokers[id]
	for number := range b.failures {
		if !r.suspect[number] { // The broker is to blame, not the volume.
			return false
		}
	}
	return b.takesVolumes() && r.verdicts[id].flaw == layout.Flawless && !b.resting
}

// allReceive reports whether volumes may move to every broker.
func (r *round) allReceive() bool {
	for _, id := range r.ids {
		if !r.receives(id) {
			return false
		}
	}
	return true
}

func (r *round) isRunningAndReceives(id int32) bool {
	_, running := r.brokers[id]
	return running && r.receives(id)
}

// canTake reports whether a broker could open a volume. Only a fit broker that has outlasted a stuck one may take the
// volume from it. In all other cases, the volume must be closed first.
func (r *round) canTake(id int32, number uint32) bool {
	b := r.brokers[id]
	if !b.takesVolumes() || slices.Contains(b.Failed, number) {
		return false
	}
	for holder, other := range r.brokers {
		if _, held := other.held(number); !held {
			continue
		}
		outlastsStuck := r.verdicts[holder].flaw == layout.Stuck && r.isFit(id) && b.outlasts(other)
		if !outlastsStuck || r.awaitsTakers(holder) {
			return false
		}
	}
	return true
}

// awaitsTakers reports whether more fit brokers may be about to outlast a stuck one. The first would otherwise get all
// its volumes, and moves for balance would follow.
func (r *round) awaitsTakers(stuck int32) bool {
	isBehind := func(id int32) bool { return r.isFit(id) && !r.brokers[id].outlasts(r.brokers[stuck]) }
	return r.brokers[stuck].outlasted < takersMax && slices.ContainsFunc(r.ids, isBehind)
}

// choose returns the best broker for a free volume: the least flawed one, then the one in the best rack, then the one
// with the fewest volumes, and then the one whose volumes are the farthest away from it.
//
// After a failure, the fit brokers take turns instead. Two that cannot open the volume, for example because they do not
// reach its database, would otherwise pass it back and forth for ever.
func (r *round) choose(number uint32) (best int32, found bool) {
	if id, has := r.returning[number]; has && r.isRunningAndReceives(id) && r.canTake(id, number) {
		return id, true
	}
	able := slices.DeleteFunc(slices.Clone(r.ids), func(id int32) bool { return !r.canTake(id, number) })
	if len(able) == 0 {
		return 0, false
	}
	counts := r.counts()
	nearness := r.nearness(number)
	resting := func(id int32) int {
		if r.brokers[id].resting {
			return 1
		}
		return 0
	}
	best = slices.MinFunc(able, func(a, b int32) int {
		turn := r.brokers[a].failures[number].Compare(r.brokers[b].failures[number])
		if turn != 0 && r.isFit(a) && r.isFit(b) {
			return turn
		}
		return cmp.Or(
			cmp.Compare(r.verdicts[a].flaw, r.verdicts[b].flaw),
			cmp.Compare(resting(a), resting(b)),
			cmp.Compare(r.tier(a), r.tier(b)),
			cmp.Compare(counts[a], counts[b]),
			cmp.Compare(nearness[a], nearness[b]),
		)
	})
	if r.spreading { // Any broker other than its home would mean a second move.
		if id, has := r.homes(r.tier(best))[number]; has && r.receives(id) && r.canTake(id, number) {
			return id, true
		}
	}
	return best, true
}

// nearness rates how near each broker's nearest volume is to the given one. The numbers form a ring, and the rating is
// the longer way around it.
func (r *round) nearness(number uint32) map[int32]uint32 {
	count := r.numbers[len(r.numbers)-1] + 1
	nearness := map[int32]uint32{}
	for other, a := range r.assigned {
		apart := max(other, number) - min(other, number)
		nearness[a.owner] = max(nearness[a.owner], apart, count-min(apart, count))
	}
	return nearness
}

// homes returns the broker of a tier on which each volume belongs.
//
// A topic's partitions go to consecutive volumes, so with k brokers, the volumes whose numbers are equal modulo k form
// a stripe, and each broker gets one stripe. The stripes go to the brokers that already have most of them, and that of
// volume 0 to the controller if it is in the tier. A move of a volume to its home does not change the result, and
// neither does an attempt to open a suspect volume.
func (r *round) homes(tier int) map[uint32]int32 {
	counts := r.counts()
	controller := r.assigned[0].owner
	ids := slices.DeleteFunc(slices.Clone(r.ids), func(id int32) bool {
		keepsVolumes := counts[id] > 0 && r.isFit(id)
		getsStripe := r.tier(id) == tier && (r.receives(id) || keepsVolumes)
		return !getsStripe
	})
	controllerResigns := r.tier(controller) == tier && !slices.Contains(ids, controller)
	if len(ids) == 0 || controllerResigns {
		return nil
	}
	type pair struct {
		stripe uint32
		id     int32
	}
	k := uint32(len(ids))
	has := map[pair]int{{0, controller}: len(r.numbers)} // No other pair can have as many, so this one sorts first.
	for number, a := range r.assigned {
		if slices.Contains(ids, a.owner) && !r.suspect[number] {
			has[pair{number % k, a.owner}]++
		}
	}
	pairs := slices.SortedFunc(maps.Keys(has), func(a, b pair) int {
		return cmp.Or(cmp.Compare(has[b], has[a]), cmp.Compare(a.stripe, b.stripe), cmp.Compare(a.id, b.id))
	})
	owners := map[uint32]int32{}
	for _, p := range pairs {
		if _, taken := owners[p.stripe]; !taken && slices.Contains(ids, p.id) {
			owners[p.stripe] = p.id
			ids = slices.DeleteFunc(ids, func(id int32) bool { return id == p.id })
		}
	}
	homes := map[uint32]int32{}
	for _, number := range r.numbers {
		if _, taken := owners[number%k]; !taken {
			owners[number%k] = ids[0]
			ids = ids[1:]
		}
		homes[number] = owners[number%k]
	}
	return homes
}

// moveOne takes one volume from a broker that is not its home, starting with the greatest imbalance. The volume is
// assigned again once its owner has closed it.
func (r *round) moveOne() {
	counts := r.counts()
	tier := r.worstTier()
	// A stuck owner may only be the first to report an outage, or the last to report its end.
	isStuck := func(id int32) bool { return r.verdicts[id].flaw == layout.Stuck }
	if slices.ContainsFunc(r.ids, func(id int32) bool { return counts[id] > 0 && isStuck(id) }) {
		return
	}
	if r.returnOne() || r.awaitsReturn(tier) {
		return
	}
	homes := r.homes(tier)
	maps.DeleteFunc(counts, func(id int32, _ int) bool { return r.tier(id) != tier })
	highest := slices.Max(append(slices.Collect(maps.Values(counts)), 0))
	// A stuck controller places its other volumes before it loses volume 0, which then goes to any standby. That one
	// volume is no reason to pause others.
	gapMax := 1
	if slices.ContainsFunc(r.ids, isStuck) {
		gapMax++
	}
	r.spreading = r.spreading || slices.ContainsFunc(r.ids, func(id int32) bool {
		return r.tier(id) == tier && r.receives(id) && highest-counts[id] > gapMax
	})
	if !r.spreading {
		return
	}
	// While a broker cannot receive its stripe, other moves could make the imbalance worse.
	gainMin := 2
	if !slices.ContainsFunc(slices.Collect(maps.Values(homes)), func(id int32) bool { return !r.receives(id) }) {
		gainMin = -len(r.numbers)
	}
	var chosen uint32
	for _, number := range r.numbers[1:] {
		a, taken := r.assigned[number]
		home, has := homes[number]
		misplaced := taken && has && home != a.owner
		movable := misplaced && !r.suspect[number] && !slices.Contains(r.brokers[home].Failed, number)
		if movable && r.tier(a.owner) == tier && r.receives(home) && counts[a.owner]-counts[home] >= gainMin {
			chosen = number
			gainMin = counts[a.owner] - counts[home]
		}
	}
	if chosen > 0 {
		delete(r.assigned, chosen)
	}
}

package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"
)

// growthState is the operator's last `ottla cluster grow` that has yet to succeed.
type growthState struct {
	site    *simCluster // nil if there is none
	volumes uint32
}

type drainedBroker struct {
	site *simCluster
	id   int32 // as the commands take it
}

func init() {
	addFeature(historyFeature{
		name: "growth", given: "cluster", share: 0.3, needs: []string{probesFeature}, order: 50,
		steps:   []historyStep{{"grow", byOperator, 2, (*simHistory).grow}},
		recover: (*simHistory).completeGrowth,
	})
	addFeature(historyFeature{
		// The drains end before awaitBrokers, because no broker has a listener while all are drained.
		name: "drains", given: "cluster", share: 0.2, needs: []string{probesFeature}, order: -110,
		steps: []historyStep{
			{"drain", byOperator, 2, (*simHistory).drainAny},
			{"undo a drain", byOperator, 1, (*simHistory).undrainAny},
		},
		recover: (*simHistory).undrainAll,
	})
}

// grow mostly interrupts the command, so that the following steps meet the splits. It may also repeat an earlier one.
func (h *simHistory) grow(rng *rand.Rand) bool {
	if h.c.o.single {
		return false
	}
	volumes, err := h.wantedVolumes()
	if err != nil { // The store has a fault.
		return false
	}
	targets := slices.DeleteFunc([]uint32{2, 3, historyVolumes}, func(n uint32) bool { return n%volumes != 0 })
	if len(targets) == 0 {
		return false
	}
	patience := oneOf(rng, 10*time.Millisecond, 10*time.Millisecond, time.Second, 30*time.Second)
	h.growTo(oneOf(rng, targets...), patience)
	if faults := h.briefFaults(); len(faults) > 0 && h.isSplitting() && rng.IntN(3) > 0 {
		h.overlap(rng, faults, 1+rng.IntN(2))
	}
	return true
}

// growTo interrupts the command after the given time, unless that is 0.
func (h *simHistory) growTo(volumes uint32, abandonAfter time.Duration) commandResult {
	args := []string{"cluster", "grow", "--volumes", fmt.Sprint(volumes), "--yes"}
	r := h.tell(simCommand{args: args, abandonAfter: abandonAfter})
	h.volumes.growth = growthState{h.c, volumes}
	if r.code != 0 || r.abandoned {
		return r
	}
	h.volumes.growth = growthState{}
	if err := grownTo(h.c.store.Clone(), volumes); err != nil { // The clone has no faults.
		h.report("grow", ruleClaim.broken("the command has succeeded, but a split is missing: %v", err))
	}
	return r
}

func (h *simHistory) isSplitting() bool {
	g := h.volumes.growth
	return g.site == h.c && grownTo(h.c.store, g.volumes) != nil
}

// completeGrowth runs an interrupted command again, as the guide says.
func (h *simHistory) completeGrowth() {
	g := h.volumes.growth
	if g.site != h.c {
		return
	}
	if r := h.growTo(g.volumes, 0); r.code != 0 {
		h.report("grow", ruleWayOut.broken("the command fails without a fault: %s", r.output()))
	}
}

// drainAny may drain a broker again, or by mistake the last one.
func (h *simHistory) drainAny(rng *rand.Rand) bool {
	if !h.hasPeers() {
		return false
	}
	h.drainBroker(rng, h.aim(rng))
	return true
}

func (h *simHistory) drainBroker(_ *rand.Rand, id int32) {
	h.faulty = true // The others may be down, or drained too.
	b := drainedBroker{h.c, h.c.nodeID(id)}
	if !slices.Contains(h.volumes.drained, b) {
		h.volumes.drained = append(h.volumes.drained, b)
	}
	h.ottla("cluster", "drain", strconv.Itoa(int(b.id)))
}

func (h *simHistory) undrain(b drainedBroker) commandResult {
	r := h.tell(simCommand{site: b.site, args: []string{"cluster", "drain", strconv.Itoa(int(b.id)), "--undo"}})
	if r.code == 0 {
		h.volumes.drained = slices.DeleteFunc(h.volumes.drained, func(other drainedBroker) bool { return other == b })
	}
	return r
}

func (h *simHistory) undrainAny(rng *rand.Rand) bool {
	if len(h.volumes.drained) == 0 {
		return false
	}
	h.undrain(oneOf(rng, h.volumes.drained...))
	return true
}

func (h *simHistory) undrainAll() {
	for _, b := range slices.Clone(h.volumes.drained) {
		if r := h.undrain(b); r.code != 0 && b.site == h.c {
			h.report("undo a drain", ruleWayOut.broken("the command fails without a fault: %s", r.output()))
		}
	}
}

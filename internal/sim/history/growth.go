package history

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"ottla/internal/cluster/volume"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// growthState is the operator's last `ottla cluster grow` that has yet to succeed.
type growthState struct {
	site    *world.Cluster // nil if there is none
	volumes uint32
}

type drainedBroker struct {
	site *world.Cluster
	id   int32 // as the commands take it
}

func init() {
	addFeature(historyFeature{
		name:    "growth",
		given:   "cluster",
		share:   0.3,
		needs:   []string{probesFeature},
		order:   50,
		steps:   []historyStep{{name: "grow", kind: byOperator, weight: 2, do: (*simHistory).grow}},
		recover: (*simHistory).completeGrowth,
	})
	addFeature(historyFeature{
		// The drains end before awaitBrokers, because no broker has a listener while all are drained.
		name:  "drains",
		given: "cluster",
		share: 0.2,
		needs: []string{probesFeature},
		order: -110,
		steps: []historyStep{
			{name: "drain", kind: byOperator, weight: 2, do: (*simHistory).drainAny},
			{name: "undo a drain", kind: byOperator, weight: 1, do: (*simHistory).undrainAny},
		},
		recover: (*simHistory).undrainAll,
	})
}

// grow mostly interrupts the command, so that the following steps meet the splits. It may also repeat an earlier one.
func (h *simHistory) grow(rng *rand.Rand) bool {
	if h.C.O.Single {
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
	target := oneOf(rng, targets...)
	if rng.IntN(4) == 0 {
		h.growTo(target, oneOf(rng, time.Second, 30*time.Second))
	} else {
		h.startGrowth(target)
	}
	if faults := h.briefFaults(); len(faults) > 0 && h.isSplitting() && rng.IntN(3) > 0 {
		h.overlap(rng, faults, 1+rng.IntN(2))
	}
	return true
}

// growTo interrupts the command after the given time, unless that is 0.
func (h *simHistory) growTo(volumes uint32, abandonAfter time.Duration) commandResult {
	return h.runGrow(volumes, simCommand{abandonAfter: abandonAfter})
}

// startGrowth interrupts the command as soon as its request is in effect.
func (h *simHistory) startGrowth(volumes uint32) {
	ctx := h.t.Context()
	store := h.C.Store
	h.runGrow(volumes, simCommand{
		abandonAfter: 30 * time.Second,
		abandonWhen: func() bool {
			chain, err := volume.Growth(ctx, store, nil)
			return err == nil && slices.Contains(chain, volumes)
		},
	})
}

func (h *simHistory) runGrow(volumes uint32, command simCommand) commandResult {
	command.args = []string{"cluster", "grow", "--volumes", fmt.Sprint(volumes), "--yes"}
	r := h.tell(command)
	h.volumes.growth = growthState{h.C, volumes}
	if r.code != 0 || r.abandoned {
		return r
	}
	h.volumes.growth = growthState{}
	if err := world.GrownTo(h.C.Store.Clone(), volumes); err != nil { // The clone has no faults.
		h.Report("grow", ledger.RuleClaim.Broken("the command has succeeded, but a split is missing: %v", err))
	}
	return r
}

func (h *simHistory) isSplitting() bool {
	if h.volumes.growth.site != h.C {
		return false
	}
	volumes, err := h.wantedVolumes()
	return err == nil && world.GrownTo(h.C.Store, volumes) != nil
}

// completeGrowth runs an interrupted command again, as the guide says.
func (h *simHistory) completeGrowth() {
	g := h.volumes.growth
	if g.site != h.C {
		return
	}
	// An earlier request for more volumes may be in effect.
	volumes, err := h.wantedVolumes()
	h.Report("count the volumes", err)
	if volumes > 0 && g.volumes%volumes == 0 {
		volumes = g.volumes
	}
	if r := h.growTo(volumes, 0); r.code != 0 {
		h.Report("grow", ledger.RuleWayOut.Broken("the command fails without a fault: %s", r.output()))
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
	b := drainedBroker{h.C, h.C.NodeID(id)}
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
		if r := h.undrain(b); r.code != 0 && b.site == h.C {
			h.Report("undo a drain", ledger.RuleWayOut.Broken("the command fails without a fault: %s", r.output()))
		}
	}
}

package history

import (
	"math/rand/v2"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/sim/world"
)

// The simulated disks are unlimited, so the reserve only needs room for the stage in which groups still write.
const (
	reserveSetting = "log.free.disk.min.bytes=4"
	freeInReserve  = 3
)

func init() {
	addFeature(historyFeature{
		name:  "full disks",
		share: 0.25,
		needs: []string{"producers"},
		steps: []historyStep{
			{name: "the disk runs full", kind: byFault, weight: 2, do: (*simHistory).runOutOfSpace},
			{name: "records reach the reserve", kind: byFault, weight: 1, do: (*simHistory).reachReserve},
		},
		quiet: (*simHistory).awaitLateRequests,
	})
}

// runOutOfSpace fails a single broker's writes without a warning, as a disk quota or another program does. The broker
// must recover by itself once there is space: docs/runbooks/disk-full.md.
func (h *simHistory) runOutOfSpace(rng *rand.Rand) bool {
	id := h.C.IDs()[0]
	if !h.C.O.Single || !h.C.IsRunning(id) {
		return false
	}
	h.awaitBrokers() // A start needs free space.
	faults := h.C.Process(id).Faults
	fault := disk.Fault{
		At:    rng.Int64N(8),
		Times: disk.Forever,
		Kind:  oneOf(rng, disk.FaultNoSpace, disk.FaultShortWrite),
		Ops:   oneOf(rng, disk.OpWrite|disk.OpCreate, disk.OpCreate),
	}
	h.say("the broker's disk runs full after %d more operations", fault.At)
	faults.Add(fault)
	for range 1 + rng.IntN(3) {
		oneOf(rng, h.produce, h.produceOnce, h.wait)(rng)
	}
	h.tally.add("full disks: failed operations", int(faults.Fired()))
	if rng.IntN(3) == 0 {
		h.say("the broker loses power, and the operator enlarges its disk")
		h.C.LosePower(id, rng.Float64())
		world.Elapse(time.Second)
		h.C.Start(id)
		return true
	}
	h.say("the operator enlarges the disk")
	faults.Clear()
	h.admin.doubtful = true // The broker still stores a batch whose producer has stopped waiting for the space.
	return true
}

// reachReserve leaves each broker too little space for records. A group must still be able to commit.
func (h *simHistory) reachReserve(rng *rand.Rand) bool {
	h.rest()
	p, found := h.anyPlace(rng)
	if !found || h.t.Failed() {
		return false
	}
	h.say("all disks are filled up to the reserve, and a group commits")
	for _, id := range h.C.IDs() {
		h.C.LeaveFree(id, freeInReserve)
	}
	world.Elapse(2*time.Second + world.UpTo(rng, 10*time.Second))
	k := h.Client()
	defer k.Close()
	k.Patience = auditPatience
	group := oneOf(rng, consumerGroups...)
	h.Report("a commit in the reserve", k.Retry(func() error { return h.advanceOffset(k, group, p) }))
	h.say("the operator enlarges the disks")
	h.C.Heal(world.EveryBroker)
	return true
}

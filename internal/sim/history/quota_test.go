package history

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"ottla/internal/cluster/member"
	"ottla/internal/sim/world"
)

// heartbeatOf returns the status entry of a running broker.
func (h *simHistory) heartbeatOf(id int32) (e member.Entry) {
	entries, err := member.Entries(h.t.Context(), h.C.Store)
	h.Report("read the heartbeats", err)
	node := h.C.NodeID(id)
	i := slices.IndexFunc(entries, func(e member.Entry) bool { return e.ID == node })
	if i < 0 {
		h.Report("read the heartbeats", fmt.Errorf("broker %d has none", id))
		return member.Entry{}
	}
	return entries[i]
}

// loseOwnerInFullBucket takes a stuck owner out of service. Others must fence its volumes, although they cannot commit
// large records either.
func (h *simHistory) loseOwnerInFullBucket(f briefFault, rng *rand.Rand, victim int32) {
	owned := h.heartbeatOf(victim).Volumes
	if len(owned) == 0 {
		h.Report("read the heartbeats", fmt.Errorf("broker %d has no volumes", victim))
		return
	}
	h.atEnd(h.writeLarge(victim, -1))
	h.limitSize(world.EveryBroker, sizeLimit, world.ErrForbidden)
	world.Elapse(20 * time.Second)
	h.inject(f, rng, victim)
	world.Elapse(world.FailoverMax)
	now := h.storedEpochs()
	for _, v := range owned { // Those other than 0 may also have been handed over for balance since.
		if fences := now[v.Number] - v.Epoch; fences == 0 || (v.Number == 0 && fences > 1) {
			h.Report(f.name+" in a full bucket", fmt.Errorf("volume %d had %d takeovers, want 1", v.Number, fences))
		}
	}
	h.endLastingFault()
}

// checkNoProbes fails if the store has a probe with a body, once all brokers have noticed the end of the faults.
func (h *simHistory) checkNoProbes() {
	world.Elapse(world.RecoveryMax)
	all, err := h.C.Store.List(h.t.Context(), "", "", 1<<20)
	h.Report("list the store", err)
	for _, o := range all {
		if strings.HasSuffix(o.Name, "/probe") && o.Size > 0 {
			h.Report("probes", fmt.Errorf("%s remains with %d bytes", o.Name, o.Size))
		}
	}
}

// checkStuckField checks the field of the heartbeat that lets earlier versions fence the victim after an empty probe.
func (h *simHistory) checkStuckField(rng *rand.Rand, victim int32) {
	h.faulty = true
	h.atEnd(h.writeLarge(victim, -1))
	check := func(when string, want bool) {
		world.Elapse(15 * time.Second)
		f := h.heartbeatOf(victim).Fitness
		if f == nil || f.StuckIn() == "" || (f.Stuck != "") != want {
			h.Report(when, fmt.Errorf("the heartbeat has %+v; want a stuck broker, and Stuck set: %v", f, want))
		}
	}
	h.limitSize(world.EveryBroker, sizeLimit, world.ErrForbidden)
	check("with a limit of sizes", false)
	h.failCreates(rng, victim)
	check("with failing creates", true)
	h.endLastingFault()
}

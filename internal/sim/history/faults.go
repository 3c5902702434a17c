package history

import (
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"ottla/internal/cluster/peers"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// The faults of this file last over the following steps, until the history comes to rest.

// While the store or the database is unreliable, each kind of fault affects one in faultyRequestOdds requests.
// faultyRequestDelay is the longest delay of a request.
const (
	faultyRequestOdds  = 12
	faultyRequestDelay = 3 * time.Second
)

// crashedAfterWrite is the tally of crashLeaderAfter.
const crashedAfterWrite = "faults: crashes of a leader just after a write"

// briefFault starts a fault of a cluster, which healBrokers and awaitBrokers end.
type briefFault struct {
	name   string
	inject func(h *simHistory, rng *rand.Rand, victim int32)
}

var (
	killFault = briefFault{"kill", func(h *simHistory, _ *rand.Rand, id int32) {
		h.say("broker %d dies", id)
		h.C.Kill(id)
	}}
	stopFault = briefFault{"stop", func(h *simHistory, _ *rand.Rand, id int32) {
		h.say("the machine of broker %d shuts down", id)
		h.C.Terminate(id)
	}}
	freezeFault = briefFault{"freeze", func(h *simHistory, _ *rand.Rand, id int32) {
		h.say("broker %d loses its network", id)
		h.C.Freeze(id)
	}}
	storeCutFault = briefFault{"store cut", func(h *simHistory, _ *rand.Rand, id int32) {
		h.say("broker %d no longer reaches the store", id)
		h.C.CutStore(id)
	}}
)

var networkFaults = []briefFault{
	freezeFault, killFault, stopFault,
	{"peers cut", func(h *simHistory, _ *rand.Rand, id int32) {
		h.say("broker %d is cut off from the other brokers", id)
		h.C.CutPeers(id)
	}},
	{"links cut", (*simHistory).cutLinks},
	{"bad calls", (*simHistory).spoilCalls},
}

var storeFaults = []briefFault{
	storeCutFault,
	{"failing creates", (*simHistory).failCreates},
	{"limit of sizes", func(h *simHistory, rng *rand.Rand, _ int32) {
		// The limit may also be too low for heartbeats, or for any commit.
		h.limitSize(world.EveryBroker, 200<<rng.IntN(7),
			oneOf(rng, world.ErrForbidden, world.ErrStoreFails, world.ErrHangs))
	}},
	{"full disk", (*simHistory).fillDisk},
	{"unreadable drain marker", (*simHistory).hideDrainMarkers},
	{"bad store", func(h *simHistory, rng *rand.Rand, _ int32) {
		h.say("the store loses, delays and repeats requests")
		h.C.Store.SetFaults(faultyRequestOdds, rng.Uint64(), faultyRequestDelay)
	}},
}

func init() {
	for name, faults := range map[string][]briefFault{"network faults": networkFaults, "store faults": storeFaults} {
		several := func(count int) func(*simHistory, *rand.Rand) bool {
			return func(h *simHistory, rng *rand.Rand) bool { return h.overlap(rng, faults, count) }
		}
		addFeature(historyFeature{
			name:  name,
			given: "cluster",
			share: 0.25,
			needs: []string{probesFeature},
			steps: []historyStep{
				{name: "one fault", kind: byFault, weight: 2, do: several(1)},
				{name: "two faults", kind: byFault, weight: 1, do: several(2)},
			},
		})
	}
}

// overlap starts faults. Half of the time they then have an effect before the next step: some last longer than the
// controller's patience, and a few than a lease.
func (h *simHistory) overlap(rng *rand.Rand, faults []briefFault, count int) bool {
	if !h.hasPeers() {
		return false
	}
	for range count {
		h.inject(oneOf(rng, faults...), rng, h.aim(rng))
	}
	if rng.IntN(2) == 0 {
		d := world.UpTo(rng, oneOf[time.Duration](rng, 1, 4, 12, 16, 20, 50)*time.Second).Round(time.Millisecond)
		h.say("%v pass", d)
		world.Elapse(d)
	}
	if rng.IntN(3) == 0 { // Otherwise the faults would pile up until nothing works.
		h.rest()
	}
	return true
}

// briefFaults returns the faults of this file that the history has drawn.
func (h *simHistory) briefFaults() (all []briefFault) {
	if h.plan.has("network faults") {
		all = append(all, networkFaults...)
	}
	if h.plan.has("store faults") {
		all = append(all, storeFaults...)
	}
	return all
}

// hasPeers reports whether the primary is a cluster of several brokers.
func (h *simHistory) hasPeers() bool { return !h.C.O.Single && len(h.C.IDs()) > 1 }

func (h *simHistory) inject(f briefFault, rng *rand.Rand, victim int32) {
	h.faulty = true
	f.inject(h, rng, victim)
	h.tally.add("faults: "+f.name, 1)
}

// aim waits for the moment of a fault, and returns its broker. While the cluster grows, that is shortly after one of
// the checkpoints of a split.
func (h *simHistory) aim(rng *rand.Rand) int32 {
	victim := oneOf(rng, h.C.IDs()...)
	if !h.isSplitting() {
		return victim
	}
	select {
	case id := <-h.volumes.checkpoints:
		h.tally.add("faults aimed at a split", 1)
		world.Elapse(world.UpTo(rng, 2*time.Second))
		return oneOf(rng, id, id, victim)
	case <-time.After(6 * time.Second):
		return victim
	}
}

// crashLeaderAfter kills the leader of a partition as soon as a write to it has returned. A fault that is a separate
// step seldom meets that broker at that moment. Half of the time the leader loses the store before the write, because
// the store executes a request that was sent even if its broker dies.
func (h *simHistory) crashLeaderAfter(rng *rand.Rand, p ledger.Place, write func()) {
	k := h.Client()
	defer k.Close()
	leader, err := k.LookUp(p.Route())
	if err != nil || !h.hasPeers() { // An earlier fault may have left the partition without a leader.
		write()
		return
	}
	if rng.IntN(2) == 0 {
		h.inject(storeCutFault, rng, leader)
	}
	write()
	h.faulty = true
	if h.crashBroker(rng, leader) {
		h.tally.add(crashedAfterWrite, 1)
	}
}

func (h *simHistory) cutLinks(rng *rand.Rand, _ int32) {
	ids := h.C.IDs()
	for range 1 + rng.IntN(4) {
		order := rng.Perm(len(ids))
		from := ids[order[0]]
		to := ids[order[1]]
		h.say("broker %d no longer reaches broker %d", from, to)
		h.C.CutLink(from, to)
	}
}

// spoilCalls loses, delays and repeats calls between brokers. Some arrive long after the fault has ended.
func (h *simHistory) spoilCalls(seeds *rand.Rand, _ int32) {
	h.say("the network loses, delays and repeats calls between brokers")
	var mu sync.Mutex
	rng := rand.New(rand.NewPCG(seeds.Uint64(), 0))
	// Seven of the outcomes are faults, and with the others the call passes. So 30 to 88 % of the calls have a fault.
	outcomes := 8 + seeds.IntN(16)
	h.C.OnCall(func(world.PeerCall) (f peers.Fault) {
		mu.Lock()
		defer mu.Unlock()
		late := world.UpTo(rng, 30*time.Second>>rng.IntN(8))
		switch rng.IntN(outcomes) {
		case 0:
			f.LoseRequest = true
		case 1:
			f.LoseResponse = true
		case 2:
			f.Delay = late
		case 3:
			f.ResponseDelay = late
		case 4, 5, 6:
			f.Twice = true
			f.TwiceAfter = late
		}
		return f
	})
}

// failCreates lets a broker write its heartbeats, but no commit.
func (h *simHistory) failCreates(rng *rand.Rand, id int32) {
	h.say("the store refuses new objects of broker %d", id)
	h.C.Refuse(oneOf(rng, world.ErrStoreFails, world.ErrForbidden), func(r world.StoreRequest) bool {
		return r.Broker == id && r.Op == "create"
	})
}

func (h *simHistory) fillDisk(_ *rand.Rand, id int32) {
	h.say("the disk of broker %d is full", id)
	h.C.FillDisk(id)
}

func (h *simHistory) hideDrainMarkers(_ *rand.Rand, id int32) {
	h.say("broker %d fails to read the drain markers", id)
	h.C.Refuse(world.ErrStoreFails, func(r world.StoreRequest) bool {
		return r.Broker == id && strings.HasPrefix(r.Name, "drain/")
	})
}

func isUpload(r world.StoreRequest) bool { return r.Op == "create" || r.Op == "put" }

// limitSize fails the uploads of more than limit bytes. id may be EveryBroker.
func (h *simHistory) limitSize(id int32, limit int, err error) {
	if id == world.EveryBroker {
		h.say("all uploads above %d bytes fail: %v", limit, err)
	} else {
		h.say("the uploads of broker %d above %d bytes fail: %v", id, limit, err)
	}
	h.C.Refuse(err, func(r world.StoreRequest) bool {
		return isUpload(r) && r.Bytes > limit && (id == world.EveryBroker || r.Broker == id)
	})
}

package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/peers"
)

// This file has the faults of a volumeHistory.

type volumeFault struct {
	name   string
	inject func(h *volumeHistory, id int32)
}

// brokerFaults take one broker out of service, so that the others must take its volumes.
var brokerFaults = []volumeFault{
	{"kill", func(h *volumeHistory, id int32) { h.c.kill(id) }},
	{"freeze", func(h *volumeHistory, id int32) { h.c.freeze(id) }},
	{"store cut", func(h *volumeHistory, id int32) { h.c.cutStore(id) }},
	{"stop", func(h *volumeHistory, id int32) { h.c.terminate(id); h.stopping = append(h.stopping, id) }},
	{"drain", func(h *volumeHistory, id int32) {
		h.c.note("drain broker %d", id)
		h.report("drain", member.Drain(h.c.t.Context(), h.c.store, id))
	}},
}

var volumeFaults = append([]volumeFault{
	{"kill with disk", func(h *volumeHistory, id int32) { h.c.kill(id); h.c.loseDisk(id) }},
	{"peers cut", func(h *volumeHistory, id int32) { h.c.cutPeers(id) }},
	{"links cut", func(h *volumeHistory, _ int32) {
		for range 1 + h.rng.IntN(4) {
			from := h.anyBroker()
			h.c.cutLink(from, (from+h.rng.Int32N(h.c.o.brokers-1))%h.c.o.brokers+1)
		}
	}},
	{"failing creates", (*volumeHistory).failCreates},
	{"limit of sizes", (*volumeHistory).limitAnySize},
	{"full disk", func(h *volumeHistory, id int32) { h.c.fillDisk(id) }},
	{"unreadable drain marker", (*volumeHistory).hideDrainMarkers},
	{"bad calls", func(h *volumeHistory, _ int32) { h.spoilCalls() }},
	{"bad store", func(h *volumeHistory, _ int32) {
		h.c.note("lose, delay and repeat requests to the store")
		h.c.store.SetFaults(12, h.rng.Uint64(), 3*time.Second)
	}},
}, brokerFaults...)

func (h *volumeHistory) anyBroker() int32 { return 1 + h.rng.Int32N(h.c.o.brokers) }

func (h *volumeHistory) inject(f volumeFault, id int32) {
	f.inject(h, id)
	h.faults++
	h.tally.add("faults", 1)
	h.tally.add("faults: "+f.name, 1)
}

// spoilCalls loses, delays and repeats calls between brokers. Some arrive long after the fault has ended.
func (h *volumeHistory) spoilCalls() {
	h.c.note("lose, delay and repeat calls")
	var mu sync.Mutex
	rng, kinds := rand.New(rand.NewPCG(h.rng.Uint64(), 0)), 8+h.rng.IntN(16)
	h.c.onCall(func(peerCall) (f peers.Fault) {
		mu.Lock()
		defer mu.Unlock()
		switch late := upTo(rng, 30*time.Second>>rng.IntN(8)); rng.IntN(kinds) {
		case 0:
			f.LoseRequest = true
		case 1:
			f.LoseResponse = true
		case 2:
			f.Delay = late
		case 3:
			f.ResponseDelay = late
		case 4, 5, 6:
			f.Twice, f.TwiceAfter = true, late
		}
		return f
	})
}

// refuse makes the matching requests to the store fail with err, until endFaults.
func (h *volumeHistory) refuse(err error, matches func(storeRequest) bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.refusals = append(h.refusals, storeRefusal{matches, err})
}

func (h *volumeHistory) endRefusals() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.refusals = nil
}

// watchStore is the hook of the store.
func (h *volumeHistory) watchStore(r storeRequest) error {
	h.mu.Lock()
	refusals := h.refusals
	h.mu.Unlock()
	for _, x := range refusals {
		if !r.done && x.matches(r) {
			return x.err
		}
	}
	switch {
	case r.done:
	case r.op == "delete":
		h.tally.add("swept log objects", strings.Count(r.name, "log/"))
		h.tally.add("swept data objects", strings.Count(r.name, "data/"))
	case r.op == "create" && strings.Contains(r.name, "base/"):
		select {
		case h.checkpoints <- r.broker:
		default:
		}
	}
	return nil
}

// aim waits for the moment of a fault, and returns its broker. While the cluster grows, that is shortly after one of
// the checkpoints of a split.
func (h *volumeHistory) aim() int32 {
	if grownTo(h.c.store, h.volumes) != nil {
		select {
		case id := <-h.checkpoints:
			h.tally.add("faults aimed at a split", 1)
			if elapse(upTo(h.rng, 2*time.Second)); h.rng.IntN(3) > 0 {
				return id
			}
		case <-time.After(6 * time.Second):
		}
		return h.anyBroker()
	}
	elapse(upTo(h.rng, 4*time.Second)) // the handovers that follow the previous fault take about this long
	return h.anyBroker()
}

// overlap injects faults that end together. Some last longer than the controller's patience, and a few than a lease.
func (h *volumeHistory) overlap(faults int) {
	for range faults {
		h.inject(oneOf(h.rng, volumeFaults...), h.aim())
	}
	limits := []time.Duration{1, 4, 12, 16, 20, 50}
	elapse(upTo(h.rng, limits[h.rng.IntN(len(limits))]*time.Second))
}

// isolate takes one broker of a balanced cluster out of service. The others must take over its partitions and
// coordinators, and serve their own without a single error.
func (h *volumeHistory) isolate() {
	h.awaitBalance()
	h.probeAll("in a balanced cluster")
	victim, probes := h.anyBroker(), slices.Clone(h.probes)
	for i, p := range probes {
		probes[i].owner = p.k.routes[p.to]
	}
	f := brokerFaults[h.rng.IntN(len(brokerFaults))]
	h.inject(f, victim)
	h.tally.add("faults with bystanders", 1)
	ctx, cancel := context.WithCancel(h.c.t.Context())
	var moving, staying sync.WaitGroup
	for _, p := range probes {
		if p.owner == victim {
			moving.Go(func() { h.report(fmt.Sprintf("takeover after a %s of broker %d", f.name, victim), p.awaitMove()) })
		} else if first := upTo(h.rng, bystanderPause); p.writes {
			staying.Go(func() {
				for pause := first; timing.Sleep(ctx, pause); pause = bystanderPause {
					h.report(fmt.Sprintf("broker %d after a %s of broker %d", p.owner, f.name, victim), p.within(0, bystanderMax))
				}
			})
		}
	}
	moving.Wait()
	elapse(bystanderPause)
	cancel()
	staying.Wait()
}

// endFaults ends all faults, and starts the brokers that are down.
func (h *volumeHistory) endFaults() {
	c := h.c
	c.onCall(nil)
	h.endRefusals()
	c.store.SetFaults(0, 0, 0)
	c.healDatabase()
	c.heal(everyBroker)
	for _, id := range c.ids() {
		h.report("undrain", member.Undrain(c.t.Context(), c.store, id))
	}
	for _, id := range h.stopping {
		if timing.Sleep(c.process(id).life, 2*recoveryMax) {
			h.report("stop", fmt.Errorf("broker %d does not exit", id))
		}
	}
	h.stopping = nil
	h.startAll()
}

// startAll starts the brokers that are down, as a service manager would. It is also needed after the end of a fault: a
// broker gives up a startup without the store after 30 s, and takes a moment to exit.
func (h *volumeHistory) startAll() {
	for _, id := range h.c.ids() {
		h.c.start(id)
	}
}

package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/volume"
)

// This file has the lasting faults in which the store accepts small objects, but no large ones.

const (
	// A commit with a record of largeRecordBytes exceeds sizeLimit. Heartbeats, fences and most other commits do not.
	largeRecordBytes, sizeLimit = 40_000, 30_000
	// limitTime is how long the store limits sizes. It covers the lazy commit of a large record, and two takeovers.
	limitTime = 45 * time.Second
)

// limitFaults affect all brokers alike, so no volume may move. The last one must move the victim's volumes.
var limitFaults = []enduredFault{
	limitFault("full bucket", func(h *simHistory) { h.limitSize(everyBroker, sizeLimit, errForbidden) }),
	limitFault("large uploads time out", func(h *simHistory) { h.limitSize(everyBroker, sizeLimit, errHangs) }),
	limitFault("probes use up the quota", (*simHistory).admitOneProbe),
	limitFault("no room for the controller's heartbeat", (*simHistory).limitHeartbeats),
	{name: "size limit of one broker", inject: (*simHistory).limitVictim, unfit: true, applies: (*simHistory).lacksDatabase},
}

func init() { enduredFaults = append(enduredFaults, limitFaults...) }

func limitFault(name string, start func(*simHistory)) enduredFault {
	inject := func(h *simHistory, _ *rand.Rand, victim int32) { h.outlastLimit(victim, start) }
	return enduredFault{name: name, inject: inject}
}

// admitOneProbe is a quota in a bucket that keeps deleted objects. Now and then it has room for one large object, and a
// probe always gets it.
func (h *simHistory) admitOneProbe() {
	h.say("the bucket has room for one large object every 15 s")
	var admitted atomic.Int64
	h.c.refuse(errForbidden, func(r storeRequest) bool {
		if !isUpload(r) || r.bytes <= sizeLimit {
			return false
		}
		period := time.Now().Unix() / 15
		return path.Base(r.name) != "probe" || admitted.Swap(period) == period
	})
}

// limitHeartbeats leaves room for the heartbeats of all brokers as they are, but not for a report of a problem.
func (h *simHistory) limitHeartbeats() {
	entries, err := h.c.store.List(h.t.Context(), "b/", "", 100)
	h.report("list the heartbeats", err)
	var largest int64
	for _, e := range entries {
		largest = max(largest, e.Size)
	}
	h.limitSize(everyBroker, int(largest)+50, errForbidden)
}

// storedEpochs returns the epoch of each volume. It does not depend on a broker.
func (h *simHistory) storedEpochs() (epochs []int32) {
	volumes, err := h.wantedVolumes()
	h.report("count the volumes", err)
	for number := range volumes {
		last, err := volume.LastOf(h.t.Context(), h.c.store, number)
		h.report("read an epoch", err)
		epochs = append(epochs, last.Epoch)
	}
	return epochs
}

// writeLarge writes to each partition of the wide topic until stop is called. Those of the victim get large records.
func (h *simHistory) writeLarge(victim int32, acks int16) (stop func()) {
	ctx, stop := context.WithCancel(h.t.Context())
	for i, now := range h.mustPlacementAt(victim) {
		k, p := h.client(), ledgerPlace{h.wideTopic(), int32(i)}
		h.report("producer id for large records", k.init())
		h.volumes.writers.Go(func() {
			defer k.close()
			for n := 0; timing.Sleep(ctx, time.Second) && !h.t.Failed(); n++ {
				k.padding = 0
				if now.leader == victim && n%4 == 0 {
					k.padding = largeRecordBytes
				}
				all := k.prepare(p, 1)
				h.mu.Lock()
				all[0].request.Acks, all[0].record.hasty = acks, acks == 1
				h.mu.Unlock()
				h.report("large records", k.send(all))
			}
		})
	}
	return stop
}

// outlastLimit returns at the end of a fault that start injects. No broker fails, so no volume may be fenced, and the
// ledger expects even the records with acks=1 to survive. The probes that follow make them durable.
func (h *simHistory) outlastLimit(victim int32, start func(*simHistory)) {
	stop, before := h.writeLarge(victim, 1), h.storedEpochs()
	start(h)
	elapse(limitTime)
	if now := h.storedEpochs(); !slices.Equal(now, before) {
		h.report("limit of sizes", fmt.Errorf("the epochs went from %v to %v, want no takeover", before, now))
	}
	stop()
	h.say("the store accepts all uploads again")
	h.c.endRefusals()
}

// limitVictim lets all brokers but one commit large records.
func (h *simHistory) limitVictim(_ *rand.Rand, victim int32) {
	h.atEnd(h.writeLarge(victim, -1))
	h.limitSize(victim, sizeLimit, errForbidden)
	elapse(volume.BundleInterval + time.Second) // until the first large upload
}

// heartbeatOf returns the status entry of a running broker.
func (h *simHistory) heartbeatOf(id int32) (e member.Entry) {
	entries, err := member.Entries(h.t.Context(), h.c.store)
	h.report("read the heartbeats", err)
	node := h.c.nodeID(id)
	i := slices.IndexFunc(entries, func(e member.Entry) bool { return e.ID == node })
	if i < 0 {
		h.report("read the heartbeats", fmt.Errorf("broker %d has none", id))
		return member.Entry{}
	}
	return entries[i]
}

// loseOwnerInFullBucket takes a stuck owner out of service. Others must fence its volumes, although they cannot commit
// large records either.
func (h *simHistory) loseOwnerInFullBucket(f briefFault, rng *rand.Rand, victim int32) {
	owned := h.heartbeatOf(victim).Volumes
	if len(owned) == 0 {
		h.report("read the heartbeats", fmt.Errorf("broker %d has no volumes", victim))
		return
	}
	h.atEnd(h.writeLarge(victim, -1))
	h.limitSize(everyBroker, sizeLimit, errForbidden)
	elapse(20 * time.Second)
	h.inject(f, rng, victim)
	elapse(failoverMax)
	now := h.storedEpochs()
	for _, v := range owned { // Those other than 0 may also have been handed over for balance since.
		if fences := now[v.Number] - v.Epoch; fences == 0 || (v.Number == 0 && fences > 1) {
			h.report(f.name+" in a full bucket", fmt.Errorf("volume %d had %d takeovers, want 1", v.Number, fences))
		}
	}
	h.endLastingFault()
}

// checkNoProbes fails if the store has a probe with a body, once all brokers have noticed the end of the faults.
func (h *simHistory) checkNoProbes() {
	elapse(recoveryMax)
	all, err := h.c.store.List(h.t.Context(), "", "", 1<<20)
	h.report("list the store", err)
	for _, o := range all {
		if strings.HasSuffix(o.Name, "/probe") && o.Size > 0 {
			h.report("probes", fmt.Errorf("%s remains with %d bytes", o.Name, o.Size))
		}
	}
}

// checkStuckField checks the field of the heartbeat that lets earlier versions fence the victim after an empty probe.
func (h *simHistory) checkStuckField(rng *rand.Rand, victim int32) {
	h.faulty = true
	h.atEnd(h.writeLarge(victim, -1))
	check := func(when string, want bool) {
		elapse(15 * time.Second)
		f := h.heartbeatOf(victim).Fitness
		if f == nil || f.StuckIn() == "" || (f.Stuck != "") != want {
			h.report(when, fmt.Errorf("the heartbeat has %+v; want a stuck broker, and Stuck set: %v", f, want))
		}
	}
	h.limitSize(everyBroker, sizeLimit, errForbidden)
	check("with a limit of sizes", false)
	h.failCreates(rng, victim)
	check("with failing creates", true)
	h.endLastingFault()
}

package sim

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/volume"
)

// This file has the faults of a volumeHistory in which the store accepts small objects, but no large ones.

// sizeFaults affect all brokers alike, so no volume may move.
var sizeFaults = []lastingFault{
	sizeFault("full bucket", func(h *volumeHistory) { h.limitSize(everyBroker, sizeLimit, errForbidden) }),
	sizeFault("large uploads time out", func(h *volumeHistory) { h.limitSize(everyBroker, sizeLimit, errHangs) }),
	sizeFault("probes use up the quota", (*volumeHistory).admitOneProbe),
	sizeFault("no room for the controller's heartbeat", (*volumeHistory).limitHeartbeats),
}

// sizeFaultOfOne must move the victim's volumes.
var sizeFaultOfOne = lastingFault{"size limit of one broker", (*volumeHistory).limitVictim, true}

func sizeFault(name string, start func(*volumeHistory)) lastingFault {
	return lastingFault{name, untilEnd(func(h *volumeHistory, victim int32) { h.outlastLimit(victim, start) }), false}
}

// limitSize fails the uploads of more than limit bytes.
func (h *volumeHistory) limitSize(id int32, limit int, err error) {
	h.c.note("fail the uploads of broker %d above %d bytes: %v", id, limit, err)
	h.refuse(err, func(r storeRequest) bool {
		refused := isUpload(r) && r.bytes > limit && (id == everyBroker || r.broker == id)
		if refused {
			h.tally.add("uploads refused by size", 1)
		}
		return refused
	})
}

// limitAnySize has a limit that may also be too low for heartbeats, or for any commit.
func (h *volumeHistory) limitAnySize(int32) {
	h.limitSize(everyBroker, 200<<h.rng.IntN(7), []error{errForbidden, errStoreFails, errHangs}[h.rng.IntN(3)])
}

// admitOneProbe is a quota in a bucket that keeps deleted objects. Now and then it has room for one large object, and a
// probe always gets it.
func (h *volumeHistory) admitOneProbe() {
	var admitted atomic.Int64
	h.refuse(errForbidden, func(r storeRequest) bool {
		if !isUpload(r) || r.bytes <= sizeLimit {
			return false
		}
		period := time.Now().Unix() / 15
		return path.Base(r.name) != "probe" || admitted.Swap(period) == period
	})
}

// limitHeartbeats leaves room for the heartbeats of all brokers as they are, but not for a report of a problem.
func (h *volumeHistory) limitHeartbeats() {
	entries, err := h.c.store.List(h.c.t.Context(), "b/", "", 100)
	h.report("list the heartbeats", err)
	var largest int64
	for _, e := range entries {
		largest = max(largest, e.Size)
	}
	h.limitSize(everyBroker, int(largest)+50, errForbidden)
}

// storedEpochs returns the epoch of each volume. It does not depend on a broker.
func (h *volumeHistory) storedEpochs() (epochs []int32) {
	for number := range h.volumes {
		last, err := volume.LastOf(h.c.t.Context(), h.c.store, number)
		h.report("read an epoch", err)
		epochs = append(epochs, last.Epoch)
	}
	return epochs
}

// writeLarge writes to each partition of plain until stop is called. Those of the victim get large records.
func (h *volumeHistory) writeLarge(victim int32, acks int16) (stop func()) {
	ctx, cancel := context.WithCancel(h.c.t.Context())
	var writers sync.WaitGroup
	for i, p := range h.placementAt(victim) {
		k := h.client()
		h.report("producer id for large records", k.init())
		writers.Go(func() {
			defer k.close()
			for n := 0; timing.Sleep(ctx, time.Second) && !h.c.t.Failed(); n++ {
				if k.padding = 0; p.leader == victim && n%4 == 0 {
					k.padding = largeRecordBytes
				}
				all := k.prepare(ledgerPlace{h.plain, int32(i)}, 1)
				all[0].request.Acks = acks
				h.report("large records", k.send(all))
			}
		})
	}
	return func() {
		cancel()
		h.load.Go(writers.Wait) // a request may still be waiting for its response
	}
}

// outlastLimit returns at the end of a fault that start injects. No broker fails, so no volume may be fenced, and the
// ledger expects even the records with acks=1 to survive. The probes that follow make them durable.
func (h *volumeHistory) outlastLimit(victim int32, start func(*volumeHistory)) {
	stop, before := h.writeLarge(victim, 1), h.storedEpochs()
	start(h)
	elapse(limitTime)
	if now := h.storedEpochs(); !slices.Equal(now, before) {
		h.report("limit of sizes", fmt.Errorf("the epochs of the volumes have changed from %v to %v, want no takeover", before, now))
	}
	stop()
	h.endRefusals()
}

// limitVictim lets all brokers but one commit large records.
func (h *volumeHistory) limitVictim(victim int32) (undo func()) {
	stop := h.writeLarge(victim, -1)
	h.limitSize(victim, sizeLimit, errForbidden)
	elapse(volume.BundleInterval + time.Second) // until the first large upload
	return stop
}

// loseOwnerInFullBucket takes a stuck owner out of service. Others must fence its volumes, although they cannot commit
// large records either.
func (h *volumeHistory) loseOwnerInFullBucket(victim int32, f volumeFault) {
	entries, err := member.Entries(h.c.t.Context(), h.c.store)
	h.report("read the heartbeats", err)
	entries = slices.DeleteFunc(entries, func(e member.Entry) bool { return e.ID != victim })
	if len(entries) != 1 || len(entries[0].Volumes) == 0 {
		h.report("read the heartbeats", fmt.Errorf("got %+v, want the volumes of broker %d", entries, victim))
		return
	}
	stop := h.writeLarge(victim, -1)
	h.limitSize(everyBroker, sizeLimit, errForbidden)
	elapse(20 * time.Second)
	h.inject(f, victim)
	elapse(failoverMax)
	now := h.storedEpochs()
	for _, v := range entries[0].Volumes { // Those other than 0 may also have been handed over for balance since.
		if fences := now[v.Number] - v.Epoch; fences == 0 || v.Number == 0 && fences > 1 {
			h.report(f.name+" in a full bucket", fmt.Errorf("volume %d had %d takeovers, want 1", v.Number, fences))
		}
	}
	stop()
	h.endFaults()
	h.probeAll("after a full bucket")
}

// checkNoProbes fails if the store has a probe with a body, once all brokers have noticed the end of the faults.
func (h *volumeHistory) checkNoProbes() {
	elapse(recoveryMax)
	all, err := h.c.store.List(h.c.t.Context(), "", "", 1<<20)
	h.report("list the store", err)
	for _, o := range all {
		if strings.HasSuffix(o.Name, "/probe") && o.Size > 0 {
			h.report("probes", fmt.Errorf("%s remains with %d bytes", o.Name, o.Size))
		}
	}
}

// checkStuckField checks the field of the heartbeat that lets earlier versions fence the victim after an empty probe.
func (h *volumeHistory) checkStuckField(victim int32) {
	stop := h.writeLarge(victim, -1)
	check := func(when string, want bool) {
		elapse(15 * time.Second)
		entries, err := member.Entries(h.c.t.Context(), h.c.store)
		h.report("read the heartbeats", err)
		for _, e := range entries {
			if e.ID == victim && (e.Fitness.StuckIn() == "" || (e.Fitness.Stuck != "") != want) {
				h.report(when, fmt.Errorf("the heartbeat has %+v; want a stuck broker, and Stuck set: %v", *e.Fitness, want))
			}
		}
	}
	h.limitSize(everyBroker, sizeLimit, errForbidden)
	check("with a limit of sizes", false)
	h.failCreates(victim)
	check("with failing creates", true)
	stop()
	h.endFaults()
}

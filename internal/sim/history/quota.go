package history

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"sync/atomic"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/cluster/volume"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// This file has the lasting faults in which the store accepts small objects, but no large ones.

const (
	// A commit with a record of largeRecordBytes exceeds sizeLimit. Heartbeats, fences and most other commits do not.
	largeRecordBytes = 40_000
	sizeLimit        = 30_000
	// limitTime is how long the store limits sizes. It covers the lazy commit of a large record, and two takeovers.
	limitTime = 45 * time.Second
)

// limitFaults affect all brokers alike, so no volume may move. The last one must move the victim's volumes.
var limitFaults = []enduredFault{
	limitFault("full bucket", func(h *simHistory) { h.limitSize(world.EveryBroker, sizeLimit, world.ErrForbidden) }),
	limitFault("large uploads time out", func(h *simHistory) {
		h.limitSize(world.EveryBroker, sizeLimit, world.ErrHangs)
	}),
	limitFault("probes use up the quota", (*simHistory).admitOneProbe),
	limitFault("no room for the controller's heartbeat", (*simHistory).limitHeartbeats),
	{
		name:    "size limit of one broker",
		inject:  (*simHistory).limitVictim,
		unfit:   true,
		applies: (*simHistory).lacksDatabase,
	},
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
	var admitted atomic.Int64 // the last period of 15 s in which a probe was admitted
	h.C.Refuse(world.ErrForbidden, func(r world.StoreRequest) bool {
		if !isUpload(r) || r.Bytes <= sizeLimit {
			return false
		}
		if path.Base(r.Name) != "probe" {
			return true
		}
		period := time.Now().Unix() / 15
		previous := admitted.Swap(period)
		return previous == period
	})
}

// limitHeartbeats leaves room for the heartbeats of all brokers as they are, but not for a report of a problem.
func (h *simHistory) limitHeartbeats() {
	entries, err := h.C.Store.List(h.t.Context(), "b/", "", 100)
	h.Report("list the heartbeats", err)
	var largest int64
	for _, e := range entries {
		largest = max(largest, e.Size)
	}
	h.limitSize(world.EveryBroker, int(largest)+50, world.ErrForbidden)
}

// storedEpochs returns the epoch of each volume. It does not depend on a broker.
func (h *simHistory) storedEpochs() (epochs []int32) {
	volumes, err := h.wantedVolumes()
	h.Report("count the volumes", err)
	for number := range volumes {
		last, err := volume.LastOf(h.t.Context(), h.C.Store, number)
		h.Report("read an epoch", err)
		epochs = append(epochs, last.Epoch)
	}
	return epochs
}

// writeLarge writes to each partition of the wide topic until stop is called. Those of the victim get large records.
func (h *simHistory) writeLarge(victim int32, acks int16) (stop func()) {
	ctx, stop := context.WithCancel(h.t.Context())
	for i, now := range h.mustPlacementAt(victim) {
		k := h.Client()
		p := ledger.Place{Topic: h.wideTopic(), Index: int32(i)}
		h.Report("producer id for large records", k.Init())
		h.volumes.writers.Go(func() {
			defer k.Close()
			for n := 0; timing.Sleep(ctx, time.Second) && !h.t.Failed(); n++ {
				k.Padding = 0
				if now.leader == victim && n%4 == 0 {
					k.Padding = largeRecordBytes
				}
				all := k.Prepare(p, 1)
				h.Mu.Lock()
				all[0].Request.Acks = acks
				all[0].Record.Hasty = acks == 1
				h.Mu.Unlock()
				h.Report("large records", k.Send(all))
			}
		})
	}
	return stop
}

// outlastLimit returns at the end of a fault that start injects. No broker fails, so no volume may be fenced, and the
// ledger expects even the records with acks=1 to survive. The probes that follow make them durable.
func (h *simHistory) outlastLimit(victim int32, start func(*simHistory)) {
	stop := h.writeLarge(victim, 1)
	before := h.storedEpochs()
	start(h)
	world.Elapse(limitTime)
	if now := h.storedEpochs(); !slices.Equal(now, before) {
		h.Report("limit of sizes", fmt.Errorf("the epochs went from %v to %v, want no takeover", before, now))
	}
	stop()
	h.say("the store accepts all uploads again")
	h.C.EndRefusals()
}

// limitVictim lets all brokers but one commit large records.
func (h *simHistory) limitVictim(_ *rand.Rand, victim int32) {
	h.atEnd(h.writeLarge(victim, -1))
	h.limitSize(victim, sizeLimit, world.ErrForbidden)
	world.Elapse(volume.BundleInterval + time.Second) // until the first large upload
}

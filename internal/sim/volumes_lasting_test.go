package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/timing"
	"ottla/internal/cluster/member"
	"ottla/internal/protocol/batch"
)

// This file has the faults of a volumeHistory that leave a broker half alive or different from the others, and those
// of the store. The cluster must serve again within failoverMax, and its volumes must then stay where they are.

// lastingFault is injected into a balanced cluster.
type lastingFault struct {
	name string
	// inject returns when the time limit starts. undo, unless it is nil, ends what endFaults does not.
	inject func(h *volumeHistory, victim int32) (undo func())
	unfit  bool // the victim must lose its volumes
}

func untilEnd(inject func(*volumeHistory, int32)) func(*volumeHistory, int32) func() {
	return func(h *volumeHistory, id int32) func() {
		inject(h, id)
		return nil
	}
}

var lastingFaults = []lastingFault{
	{"failing creates", untilEnd((*volumeHistory).failCreates), true},
	{"full disk", untilEnd(func(h *volumeHistory, id int32) { h.c.fillDisk(id) }), true},
	{"closed peer port", untilEnd(func(h *volumeHistory, id int32) { h.c.cutLink(everyBroker, id) }), true},
	{"shorter retention", restartWith("log.retention.ms=1000"), false},
	{"missing listener", restartWith("listeners=PLAINTEXT://HOST:9092"), true},
	{"missing authorizer", restartWith("authorizer.class.name="), true},
	{"store outage", untilEnd((*volumeHistory).interruptStore), false},
	{"unreadable drain marker", untilEnd((*volumeHistory).hideDrainMarkers), false},
	{"unreadable marker of a drain", untilEnd((*volumeHistory).drainAndHide), true},
}

// forbiddenObject needs three volumes, and an archive that was written before the first split.
var forbiddenObject = lastingFault{"forbidden object in a split", (*volumeHistory).growWithForbiddenObject, false}

// endure injects a fault, checks the cluster while it lasts, and ends it.
func (h *volumeHistory) endure(f lastingFault) {
	if h.awaitBalance(); !h.c.t.Failed() {
		h.endureAt(f, h.anyBroker())
	}
}

func (h *volumeHistory) endureAt(f lastingFault, victim int32) {
	h.probeAll("in a balanced cluster")
	witness := victim%h.c.o.brokers + 1
	what := fmt.Sprintf("%s with broker %d", f.name, victim)
	h.c.note("lasting fault: %s", what)
	var undo func()
	h.inject(volumeFault{"lasting " + f.name, func(h *volumeHistory, id int32) { undo = f.inject(h, id) }}, victim)
	h.tally.add("lasting faults", 1)

	settled := time.After(failoverMax)
	h.probeWithin(what, failoverMax)
	<-settled
	before := h.placementAt(witness)
	if slices.ContainsFunc(before, func(p placement) bool { return p.leader < 0 || f.unfit && p.leader == victim }) {
		h.report(what, fmt.Errorf("after %v, the leaders and epochs are %v", failoverMax, before))
	}
	for end := time.Now().Add(steadyTime); time.Now().Before(end) && !h.c.t.Failed(); {
		h.probeWithin(what+", once settled", steadyProbeMax)
		elapse(steadyTime / 4)
		if now := h.placementAt(witness); !slices.Equal(now, before) {
			h.report(what, fmt.Errorf("the volumes have moved from %v to %v", before, now))
		}
	}
	h.audit(h.plain, false)
	if undo != nil {
		undo()
	}
	h.endFaults()
}

// probeWithin requires that all partitions and coordinators serve within limit.
func (h *volumeHistory) probeWithin(what string, limit time.Duration) {
	var probing sync.WaitGroup
	for _, p := range h.probes {
		probing.Go(func() { h.report(what, p.within(limit, limit)) })
	}
	probing.Wait()
}

func (h *volumeHistory) controller() int32 {
	k := h.client()
	defer k.close()
	return k.locate(toController())
}

// placementAt returns a broker's view of the topic that has a partition in each volume.
func (h *volumeHistory) placementAt(id int32) (all []placement) {
	k := h.client()
	defer k.close()
	resp, err := k.at(id, metadataRequest(h.plain.name))
	if resp == nil { // the error of a partition shows in its leader
		h.report(fmt.Sprint("metadata of broker ", id), err)
		return nil
	}
	for _, p := range resp.(*kmsg.MetadataResponse).Topics[0].Partitions {
		all = append(all, placement{p.Leader, p.LeaderEpoch})
	}
	return all
}

// failCreates lets a broker write its heartbeats, but no commit.
func (h *volumeHistory) failCreates(id int32) {
	h.c.note("fail the creates of broker %d", id)
	h.refuse([]error{errStoreFails, errForbidden}[h.rng.IntN(2)], func(r storeRequest) bool { return r.broker == id && r.op == "create" })
}

func (h *volumeHistory) hideDrainMarkers(id int32) {
	h.c.note("fail the reads of drain markers by broker %d", id)
	h.refuse(errStoreFails, func(r storeRequest) bool { return r.broker == id && strings.HasPrefix(r.name, "drain/") })
}

// drainAndHide leaves a drained broker alone for a while, so that volume 0 is free while it cannot read its marker.
func (h *volumeHistory) drainAndHide(id int32) {
	h.report("drain", member.Drain(h.c.t.Context(), h.c.store, id))
	elapse(recoveryMax)
	h.hideDrainMarkers(id)
	for _, other := range h.c.ids() {
		if other != id {
			h.c.kill(other)
		}
	}
	elapse(recoveryMax)
	h.startAll()
}

// restartWith returns a fault that replaces a broker with one that has another setting.
func restartWith(setting string) func(*volumeHistory, int32) func() {
	return func(h *volumeHistory, id int32) func() {
		if h.rng.IntN(2) == 0 {
			h.c.kill(id)
		} else {
			h.c.stop(id)
		}
		h.c.start(id, setting)
		return func() { h.c.stop(id) }
	}
}

func (h *volumeHistory) interruptStore(int32) {
	h.interrupt(func(fails bool) {
		if fails {
			h.c.note("fail all requests to the store")
			h.refuse(errStoreFails, func(storeRequest) bool { return true })
			return
		}
		for _, id := range h.c.ids() {
			h.c.cutStore(id)
		}
	})
}

// interrupt returns at the end of an outage that is longer than a lease. start makes all commits fail or hang. No
// broker fails, so the ledger expects even the records with acks=1 to survive. The probes that follow make them
// durable.
func (h *volumeHistory) interrupt(start func(fails bool)) {
	ctx, stop := context.WithCancel(h.c.t.Context())
	var writers sync.WaitGroup
	var overdue atomic.Bool
	for i := range h.plain.partitions {
		k := h.client()
		if i%2 == 0 { // The retry of a batch must not be acknowledged sooner than the batch.
			h.report("acks=1", k.init())
		} else {
			k.sequences, k.patience = map[ledgerPlace]int32{}, 0 // without a producer id, it must not retry
		}
		writers.Go(func() {
			defer k.close()
			for timing.Sleep(ctx, hastyPause) && !h.c.t.Failed() {
				all := k.prepare(ledgerPlace{h.plain, i}, 1)
				all[0].request.Acks = 1
				if err := k.send(all); err != nil && !mayRetry(err) {
					h.report("acks=1", err)
				} else if err == nil && overdue.Load() {
					h.report("acks=1", fmt.Errorf("%v is acknowledged more than %v into an outage", all[0].record, overdueMax))
				}
			}
		})
	}
	elapse(time.Second)
	start(h.rng.IntN(2) == 0)
	elapse(overdueMax)
	overdue.Store(true)
	elapse(30*time.Second + upTo(h.rng, time.Minute))
	overdue.Store(false)
	stop()
	h.endRefusals()
	h.c.healDatabase()
	h.c.heal(everyBroker)
	h.load.Go(writers.Wait) // a request may still be waiting for its response
}

// writeArchive creates a topic whose first segment no broker needs in order to open its volume.
func (h *volumeHistory) writeArchive() {
	k, req := h.client(), createTopicRequest("archive", 1)
	defer k.close()
	req.Topics[0].Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "segment.bytes", Value: new("1048576")}}
	k.must(toAnyBroker(), req)
	value := make([]byte, 3*archiveReadMin/2)
	for range 4 {
		_, _ = rand.NewChaCha8([32]byte{}).Read(value) // never fails
		header := batch.Header{ProducerID: -1, ProducerEpoch: -1, BaseSequence: batch.NoSequence, LeaderEpoch: -1}
		data, err := batch.Build(nil, header, batch.CodecNone, []batch.Record{{Timestamp: time.Now().UnixMilli(), Value: value}})
		h.report("build a batch", err)
		k.produce("archive", 0, data)
	}
}

// growWithForbiddenObject splits the volumes while a consumer waits for records that the store refuses to return.
func (h *volumeHistory) growWithForbiddenObject(int32) (undo func()) {
	var refused atomic.Bool
	h.refuse(errForbidden, func(r storeRequest) bool {
		forbidden := r.op == "get" && strings.Contains(r.name, "data/") && r.length >= archiveReadMin
		refused.CompareAndSwap(false, forbidden)
		return forbidden
	})
	ctx, stop := context.WithCancel(h.c.t.Context())
	h.load.Go(func() {
		k := h.client()
		defer k.close()
		for timing.Sleep(ctx, simBackoff) {
			if _, err := k.try(toLeader("archive", 0), readRequest("archive", 0, 0)); err != nil {
				elapse(simBackoffMax)
			}
		}
	})
	elapse(time.Second + upTo(h.rng, 10*time.Second))
	if !refused.Load() {
		h.report("archive", errors.New("its records were not read from the store"))
	}
	h.growTo(historyVolumes)
	return func() {
		stop()
		h.report("split with a forbidden object", grownTo(h.c.store, h.volumes))
	}
}

// damageVolume corrupts a commit of a volume other than 0, and kills its owner. The other volumes must serve and stay
// where they are. It returns when the repaired volume serves too. The cluster must have all its volumes.
func (h *volumeHistory) damageVolume() {
	if h.awaitBalance(); h.c.t.Failed() {
		return
	}
	h.probeAll("in a balanced cluster")
	ctx, number := h.c.t.Context(), 1+h.rng.Uint32N(historyVolumes-1)
	// The names are newest first. The prefix leaves out the empty object that a probe may have left.
	log := func() []string { return objectNames(h.c.t, h.c.store, fmt.Sprintf("v/%d/log/f", number)) }
	entries, err := member.Entries(ctx, h.c.store)
	i := slices.IndexFunc(entries, func(e member.Entry) bool {
		return slices.ContainsFunc(e.Volumes, func(v member.VolumeEntry) bool { return v.Number == number })
	})
	// With the newest object intact, each takeover writes its fence before it finds the damage.
	name := log()[1]
	intact, getErr := h.c.store.Get(ctx, name, 0, -1)
	if err := errors.Join(err, getErr); err != nil || i < 0 {
		h.report("damage", errors.Join(err, fmt.Errorf("failed to find volume %d and its owner", number)))
		return
	}
	h.inject(volumeFault{"damaged volume", func(h *volumeHistory, id int32) {
		h.c.note("damage %s", name)
		h.report("damage", h.c.store.Put(ctx, name, append(slices.Clone(intact[:len(intact)-1]), ^intact[len(intact)-1])))
		h.c.kill(id)
		h.c.start(id)
	}}, entries[i].ID)

	var served atomic.Int32
	var probing sync.WaitGroup
	probes := h.probes[:3*historyVolumes] // a partition and both coordinators in each volume
	for _, p := range probes {
		probing.Go(func() {
			h.report("probe with a damaged volume", p.within(repairMax, repairMax))
			served.Add(1)
		})
	}
	elapse(failoverMax)
	before, objectsBefore := h.placementAt(1), len(log())
	if n := int(served.Load()); n < len(probes)-3 {
		h.report("damage", fmt.Errorf("only %d of %d probes are served after %v: %v", n, len(probes), failoverMax, before))
	}
	elapse(steadyTime)
	for i, now := range h.placementAt(1) {
		if before != nil && now != before[i] && (now.leader >= 0 || before[i].leader >= 0) {
			h.report("damage", fmt.Errorf("partition %d has moved from %v to %v", i, before[i], now))
		}
	}
	fencesMax := int(h.c.o.brokers) * int(1+steadyTime/failoverMax) // by now, each broker pauses for at least that long
	if added := len(log()) - objectsBefore; added > fencesMax && int(served.Load()) < len(probes) {
		h.report("damage", fmt.Errorf("the log of volume %d has grown by %d objects in %v", number, added, steadyTime))
	}
	h.c.note("repair %s", name)
	h.report("repair", h.c.store.Put(ctx, name, intact))
	probing.Wait()
}

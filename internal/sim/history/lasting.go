package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/cluster/member"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// This file has the faults that leave a broker half alive or different from the others, and those of the store. The
// cluster must serve again within FailoverMax while they last, and its volumes must then stay where they are.

const (
	// overdueMax is how long into an outage of the store a record may be acknowledged. It allows for a writer's pause.
	overdueMax = 4 * time.Second
	hastyPause = 300 * time.Millisecond
	// archiveReadMin is the length from which a read of the store can only be that of the archive's consumer.
	archiveReadMin = 200_000
	// repairMax is how long after the damage a repaired volume must serve. It allows for the pause between attempts.
	repairMax = 8 * time.Minute
)

// steadyProbeMax allows a probe to find a new route, also by way of a broker that no longer serves.
const steadyProbeMax = 10 * time.Second

// enduredFault is injected into a balanced cluster.
type enduredFault struct {
	name string
	// inject returns when the time limit starts.
	inject func(h *simHistory, rng *rand.Rand, victim int32)
	unfit  bool // the victim must lose its volumes
	// relative is set if the victim is unfit only in comparison with the other owners. The only owner is then fit.
	relative bool
	// applies, if set, reports whether the primary can have the fault.
	applies func(h *simHistory) bool
}

const (
	spareListener      = "listeners=PLAINTEXT://HOST:9092,SPARE://HOST:9094"
	standardAuthorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
)

var closedPeerPort = enduredFault{name: "closed peer port", inject: (*simHistory).closePeerPort, unfit: true}

// enduredFaults are drawn by the feature "lasting faults". The init functions of other files add to them.
var enduredFaults = slices.Clone(placementFaults)

var placementFaults = []enduredFault{
	{name: "failing creates", inject: (*simHistory).failCreates, unfit: true},
	{name: "full disk", inject: (*simHistory).fillDisk, unfit: true},
	closedPeerPort,
	{name: "shorter retention", inject: restartingWith("log.retention.ms=1000")},
	{
		name: "missing listener", inject: restartingWith("listeners=PLAINTEXT://HOST:9092"),
		unfit: true, relative: true, applies: hasSetting(spareListener),
	},
	{
		name: "missing authorizer", inject: restartingWith("authorizer.class.name="),
		unfit: true, relative: true, applies: hasSetting(standardAuthorizer),
	},
	// With a database, acknowledgements continue into an outage of the store.
	{name: "store outage", inject: (*simHistory).interruptStore, applies: (*simHistory).lacksDatabase},
	{name: "unreadable drain marker", inject: (*simHistory).hideDrainMarkers},
	{name: "unreadable marker of a drain", inject: (*simHistory).drainAndHide, unfit: true},
}

func init() {
	addFeature(historyFeature{
		name:  "lasting faults",
		given: "cluster",
		share: 0.1,
		needs: []string{probesFeature, "drains"},
		order: 60,
		configure: func(_ *simHistory, _ *rand.Rand, o *world.Options) {
			// Give all brokers something that a restarted one can lack.
			if settingOf(o.Settings, "listeners") == "" {
				o.Settings = append(o.Settings, spareListener)
			}
			if settingOf(o.Settings, "authorizer.class.name") == "" {
				o.Settings = append(o.Settings, standardAuthorizer, "allow.everyone.if.no.acl.found=true")
			}
		},
		steps: []historyStep{
			{name: "a fault lasts", kind: byFault, weight: 1, do: (*simHistory).endureAny},
			{name: "a broker is away", kind: byFault, weight: 1, do: (*simHistory).isolate},
		},
	})
}

// settingOf returns the last KEY=VALUE with the given key, or "".
func settingOf(settings []string, key string) string {
	for _, s := range slices.Backward(settings) {
		if strings.HasPrefix(s, key+"=") {
			return s
		}
	}
	return ""
}

func hasSetting(setting string) func(*simHistory) bool {
	key, _, _ := strings.Cut(setting, "=")
	return func(h *simHistory) bool { return settingOf(h.C.O.Settings, key) == setting }
}

func (h *simHistory) lacksDatabase() bool {
	return !slices.ContainsFunc(h.C.IDs(), func(id int32) bool { return h.C.DatabaseOf(id) != nil })
}

// balanced brings the history to rest, and waits for the balance. It reports whether the primary is then a cluster
// that can have a lasting fault.
func (h *simHistory) balanced() bool {
	if !h.hasPeers() {
		return false
	}
	h.rest()
	h.awaitBalance()
	return h.hasPeers() && h.Exists(h.wideTopic()) && !h.t.Failed()
}

// warmProbes returns probes that have their routes and producer ids.
func (h *simHistory) warmProbes() volumeProbes {
	probes := h.newProbes()
	h.probeWithin(probes, "in a balanced cluster", world.RecoveryMax)
	return probes
}

func (h *simHistory) endureAny(rng *rand.Rand) bool {
	if !h.balanced() {
		return h.hasPeers()
	}
	if h.lacksDatabase() && rng.IntN(len(enduredFaults)) == 0 {
		h.damageVolume(rng)
		return true
	}
	possible := slices.DeleteFunc(slices.Clone(enduredFaults), func(f enduredFault) bool {
		return f.applies != nil && !f.applies(h)
	})
	h.endure(oneOf(rng, possible...), rng, oneOf(rng, h.C.IDs()...))
	return true
}

// anotherBroker returns the broker after id.
func anotherBroker(c *world.Cluster, id int32) int32 {
	ids := c.IDs()
	return ids[(slices.Index(ids, id)+1)%len(ids)]
}

var excuseOnlyOwner = ledger.NewExcuse("the only owner is never unfit",
	"A broker is unfit only if it lacks a listener or an authorizer that all owners have: docs/reference/cluster.md#unfit-brokers.")

// endure injects a fault into a balanced cluster, checks the cluster while it lasts, and brings the history to rest.
func (h *simHistory) endure(f enduredFault, rng *rand.Rand, victim int32) {
	probes := h.warmProbes()
	defer probes.close()
	witness := anotherBroker(h.C, victim)
	what := fmt.Sprintf("%s with broker %d", f.name, victim)
	ledByOther := func(p placement) bool { return p.leader != victim }
	if f.relative && !slices.ContainsFunc(h.mustPlacementAt(witness), ledByOther) {
		f.unfit = false
		excuseOnlyOwner.Use()
	}
	h.inject(briefFault{"lasting " + f.name, f.inject}, rng, victim)
	h.tally.add("lasting faults", 1)
	h.excuseUncommitted()

	settled := time.After(world.FailoverMax)
	h.probeWithin(probes, what, world.FailoverMax)
	<-settled
	before := h.mustPlacementAt(witness)
	if slices.ContainsFunc(before, func(p placement) bool { return p.leader < 0 || (f.unfit && p.leader == victim) }) {
		h.Report(what, fmt.Errorf("after %v, the leaders and epochs are %v", world.FailoverMax, before))
	}
	for end := time.Now().Add(world.SteadyTime); time.Now().Before(end) && !h.t.Failed(); {
		h.probeWithin(probes, what+", once settled", steadyProbeMax)
		world.Elapse(world.SteadyTime / 4)
		if now := h.mustPlacementAt(witness); !slices.Equal(now, before) {
			h.Report(what, fmt.Errorf("the volumes have moved from %v to %v", before, now))
		}
	}
	h.Audit(h.wideTopic(), false)
	h.endLastingFault()
}

// atEnd registers what ends a lasting fault, if the end of all faults does not.
func (h *simHistory) atEnd(undo func()) { h.volumes.undo = append(h.volumes.undo, undo) }

func (h *simHistory) endLastingFault() {
	for _, undo := range h.volumes.undo {
		undo()
	}
	h.volumes.undo = nil
	h.healBrokers()
	h.C.HealDatabase()
	h.undrainAll()
	h.startBrokersThatAreDown()
	h.volumes.writers.Wait()
	h.rest()
}

// outages take one broker out of service, so that the others must take its volumes.
var outages = []briefFault{killFault, freezeFault, storeCutFault, stopFault, {"drain", (*simHistory).drainBroker}}

// isolate takes one broker of a balanced cluster out of service. The others must take over its partitions and
// coordinators, and serve their own without a single error.
func (h *simHistory) isolate(rng *rand.Rand) bool {
	// With more brokers, the takeover of volume 0 can upset the balance, and move a bystander's volume.
	if len(h.C.IDs()) > 3 || !h.balanced() {
		return false
	}
	victim := oneOf(rng, h.C.IDs()...)
	probes := h.warmProbes()
	defer probes.close()
	f := oneOf(rng, outages...)
	h.inject(f, rng, victim)
	h.tally.add("faults with bystanders", 1)
	ctx, cancel := context.WithCancel(h.t.Context())
	var moving, staying sync.WaitGroup
	for _, p := range probes {
		p.owner = p.k.Routes[p.to]
		if p.owner == victim {
			what := fmt.Sprintf("takeover after a %s of broker %d", f.name, victim)
			moving.Go(func() { h.Report(what, p.awaitMove()) })
			continue
		}
		first := world.UpTo(rng, world.BystanderPause)
		staying.Go(func() {
			what := fmt.Sprintf("broker %d after a %s of broker %d", p.owner, f.name, victim)
			for pause := first; timing.Sleep(ctx, pause); pause = world.BystanderPause {
				h.Report(what, p.within(0, world.BystanderMax))
			}
		})
	}
	moving.Wait()
	world.Elapse(world.BystanderPause)
	cancel()
	staying.Wait()
	return true
}

func (h *simHistory) controller() int32 {
	k := h.Client()
	defer k.Close()
	return k.Locate(world.ToController())
}

func (h *simHistory) closePeerPort(_ *rand.Rand, id int32) {
	h.say("a firewall closes the peer port of broker %d", id)
	h.C.CutLink(world.EveryBroker, id)
}

// drainAndHide leaves a drained broker alone for a while, so that volume 0 is free while it cannot read its marker.
func (h *simHistory) drainAndHide(rng *rand.Rand, id int32) {
	h.drainBroker(rng, id)
	world.Elapse(world.RecoveryMax)
	h.hideDrainMarkers(rng, id)
	for _, other := range h.C.IDs() {
		if other != id {
			killFault.inject(h, rng, other)
		}
	}
	world.Elapse(world.RecoveryMax)
	h.say("the brokers start again")
	h.startBrokersThatAreDown()
}

// restartingWith returns a fault that replaces a broker with one that has another setting.
func restartingWith(setting string) func(*simHistory, *rand.Rand, int32) {
	return func(h *simHistory, rng *rand.Rand, id int32) {
		h.say("by mistake, the operator restarts broker %d with %s", id, setting)
		oneOf(rng, h.C.Kill, h.C.Stop)(id)
		h.C.Start(id, setting)
		h.atEnd(func() { h.C.Stop(id) })
	}
}

func (h *simHistory) interruptStore(rng *rand.Rand, _ int32) {
	h.interrupt(rng, func(fails bool) {
		if fails {
			h.say("all requests to the store fail")
			h.C.Refuse(world.ErrStoreFails, func(world.StoreRequest) bool { return true })
			return
		}
		h.say("all requests to the store hang")
		for _, id := range h.C.IDs() {
			h.C.CutStore(id)
		}
	})
}

var excuseHastyProducer = ledger.NewExcuse("a producer with acks=1 fails after a logged loss",
	"Its sequence numbers have a gap: docs/reference/warnings.md.")

// interrupt returns at the end of an outage that is longer than a lease. start makes all commits fail or hang. No
// broker fails, so the ledger expects even the records with acks=1 to survive, unless a broker has named their offsets.
// The probes that follow make them durable.
func (h *simHistory) interrupt(rng *rand.Rand, start func(fails bool)) {
	ctx, stop := context.WithCancel(h.t.Context())
	var overdue atomic.Bool
	for i := range int32(historyVolumes) {
		k := h.Client()
		p := ledger.Place{Topic: h.wideTopic(), Index: i}
		if i%2 == 0 { // The retry of a batch must not be acknowledged sooner than the batch.
			h.Report("acks=1", k.Init())
		} else {
			// without a producer id, it must not retry
			k.Sequences = map[ledger.Place]int32{}
			k.Patience = 0
		}
		h.volumes.writers.Go(func() {
			defer k.Close()
			for timing.Sleep(ctx, hastyPause) && !h.t.Failed() {
				all := k.Prepare(p, 1)
				h.Mu.Lock()
				all[0].Request.Acks = 1
				all[0].Record.Hasty = true
				h.Mu.Unlock()
				err := k.Send(all)
				if err == nil && overdue.Load() {
					err = fmt.Errorf("%v is acknowledged more than %v into an outage", all[0].Record, overdueMax)
					h.Report("acks=1", err)
				} else if !world.MayRetry(err) && len(h.uncommittedIn(p)) == 0 {
					h.Report("acks=1", err)
				} else if err != nil && !world.MayRetry(err) {
					excuseHastyProducer.Use()
				}
			}
		})
	}
	world.Elapse(time.Second)
	start(rng.IntN(2) == 0)
	world.Elapse(overdueMax)
	overdue.Store(true)
	world.Elapse(30*time.Second + world.UpTo(rng, time.Minute))
	overdue.Store(false)
	stop()
	h.say("the outage ends")
	h.C.HealDatabase()
	h.healBrokers()
}

// uncommittedIn returns the first and last offsets that brokers have reported as perhaps lost. A broker abandons its
// volumes in an outage that threatens the deadline of erasure.
func (h *simHistory) uncommittedIn(p ledger.Place) (ranges [][2]int64) {
	pattern := regexp.MustCompile(`\b` + p.String() + `:(\d+)(?:-(\d+))?`)
	for _, line := range h.C.Logged("a volume stopped before it committed records that were sent with acks=1") {
		if match := pattern.FindStringSubmatch(line); match != nil {
			first, _ := strconv.ParseInt(match[1], 10, 64)
			last, _ := strconv.ParseInt(cmp.Or(match[2], match[1]), 10, 64)
			ranges = append(ranges, [2]int64{first, last})
		}
	}
	return ranges
}

var excuseHastyLoss = ledger.NewExcuse("a takeover loses records with acks=1",
	"The broker logs their offsets: docs/reference/warnings.md.")

func (h *simHistory) excuseUncommitted() {
	wide := h.wideTopic()
	for i := range int32(historyVolumes) {
		p := ledger.Place{Topic: wide, Index: i}
		ranges := h.uncommittedIn(p)
		h.Mu.Lock()
		for _, r := range wide.Records {
			named := slices.ContainsFunc(ranges, func(x [2]int64) bool { return r.Offset >= x[0] && r.Offset <= x[1] })
			if r.Place == p && r.Hasty && named {
				r.Excuse(excuseHastyLoss)
			}
		}
		h.Mu.Unlock()
	}
}

// damageVolume corrupts a commit of a volume other than 0 in a balanced cluster, and kills its owner. The other volumes
// must serve and stay where they are. It returns when the repaired volume serves too.
func (h *simHistory) damageVolume(rng *rand.Rand) {
	volumes, err := h.wantedVolumes()
	h.Report("count the volumes", err)
	if volumes < 2 {
		return
	}
	probes := h.warmProbes()
	defer probes.close()
	ctx := h.t.Context()
	number := 1 + rng.Uint32N(volumes-1)
	// The names are newest first. The prefix leaves out the empty object that a probe may have left.
	log := func() []string { return world.ObjectNames(h.t, h.C.Store, fmt.Sprintf("v/%d/log/f", number)) }
	entries, err := member.Entries(ctx, h.C.Store)
	i := slices.IndexFunc(entries, func(e member.Entry) bool {
		owns := slices.ContainsFunc(e.Volumes, func(v member.VolumeEntry) bool { return v.Number == number })
		return owns && e.ID == h.C.NodeID(world.IDOf(e.Listeners["PLAINTEXT"]))
	})
	// With the newest object intact, each takeover writes its fence before it finds the damage.
	name := log()[1]
	intact, getErr := h.C.Store.Get(ctx, name, 0, -1)
	if err := errors.Join(err, getErr); err != nil || i < 0 {
		h.Report("damage", errors.Join(err, fmt.Errorf("failed to find volume %d and its owner", number)))
		return
	}
	h.inject(briefFault{"damaged volume", func(h *simHistory, rng *rand.Rand, id int32) {
		h.say("a bit of the object %s flips", name)
		damaged := slices.Clone(intact)
		damaged[len(damaged)-1] ^= 1
		h.Report("damage", h.C.Store.Put(ctx, name, damaged))
		killFault.inject(h, rng, id)
		h.C.Start(id)
	}}, rng, world.IDOf(entries[i].Listeners["PLAINTEXT"]))

	var served atomic.Int32
	var probing sync.WaitGroup
	for _, p := range probes {
		probing.Go(func() {
			h.Report("probe with a damaged volume", p.within(repairMax, repairMax))
			served.Add(1)
		})
	}
	world.Elapse(world.FailoverMax)
	witness := h.C.IDs()[0]
	before := h.mustPlacementAt(witness)
	objectsBefore := len(log())
	// Each kind of probes is spread evenly over the volumes.
	perVolume := func(n int) int { return (n + int(volumes) - 1) / int(volumes) }
	affected := perVolume(historyVolumes) + 2*perVolume((len(probes)-historyVolumes)/2)
	if n := int(served.Load()); n < len(probes)-affected {
		h.Report("damage", fmt.Errorf("only %d of %d probes are served in time: %v", n, len(probes), before))
	}
	world.Elapse(world.SteadyTime)
	for i, now := range h.mustPlacementAt(witness) {
		if before != nil && now != before[i] && (now.leader >= 0 || before[i].leader >= 0) {
			h.Report("damage", fmt.Errorf("partition %d has moved from %v to %v", i, before[i], now))
		}
	}
	// By now, each broker pauses for at least world.FailoverMax.
	fencesMax := len(h.C.IDs()) * int(1+world.SteadyTime/world.FailoverMax)
	if added := len(log()) - objectsBefore; added > fencesMax && int(served.Load()) < len(probes) {
		h.Report("damage", fmt.Errorf("the log of volume %d has grown by %d objects in %v", number, added, world.SteadyTime))
	}
	h.say("the operator restores an earlier version of %s", name)
	h.Report("repair", h.C.Store.Put(ctx, name, intact))
	probing.Wait()
	h.rest()
}

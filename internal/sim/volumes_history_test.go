package sim

import (
	"context"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ottla/internal/cluster/volume"
)

// A history grows a simulated cluster from 1 to 3 to 6 volumes under load and random faults.
//
//	volumes_ledger_test.go   the model of the records, and its comparison with the logs
//	volumes_clients_test.go  a client that keeps that model
//	volumes_load_test.go     producers, transactions and the recreation of a topic
//	volumes_faults_test.go   the faults and their timing
//	volumes_lasting_test.go  faults that the cluster must overcome while they last
//	volumes_quota_test.go    a store that accepts only small objects
//	volumes_probes_test.go   availability, leader epochs and balance
//
// A seed fixes the random choices of the test, but not the order of goroutines, so repeat a failed seed with -count.
// With -artifacts, a failure saves the whole log.

var historySettings = []string{
	"store.delete.delay.ms=10000", "log.retention.check.interval.ms=15000", "log.segment.delete.delay.ms=1000",
	"log.cleaner.dedupe.buffer.size=1048576", "log.free.disk.min.bytes=1",
}

// sharedSettings give all brokers something that a restarted one can lack.
var sharedSettings = []string{
	"listeners=PLAINTEXT://HOST:9092,SPARE://HOST:9094", "allow.everyone.if.no.acl.found=true",
	"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
}

type volumeHistory struct {
	*ledger
	tally            *eventTally
	plain, recreated *ledgerTopic
	lasting          []*ledgerTopic // all but recreated, starting with plain
	load             sync.WaitGroup
	issued           sync.Map   // producer ids
	checkpoints      chan int32 // the broker that writes one

	// The following fields are owned by the test's goroutine.
	rng      *rand.Rand
	probes   []volumeProbe
	members  []*ledgerClient // the clients that commit offsets
	volumes  uint32          // the number that was last requested
	faults   int
	stopping []int32

	// The following fields describe the partitions of plain. They are guarded by ledger.mu.
	leaders map[[2]int32]int32 // by partition and epoch
	epochs  [historyVolumes]int32

	refusals []storeRefusal // guarded by ledger.mu
}

func runVolumeHistory(t *testing.T, seed uint64, faults int, total *eventTally) {
	withVolumeHistory(t, seed, total, func(h *volumeHistory) { h.injectRandomly(faults) })
}

// withVolumeHistory calls inject on a cluster with one volume, while the load runs.
func withVolumeHistory(t *testing.T, seed uint64, total *eventTally, inject func(*volumeHistory)) {
	withVolumeHistoryOn(t, simOptions{}, seed, total, inject)
}

// withVolumeHistoryOn is withVolumeHistory with the database and the level of o.
func withVolumeHistoryOn(t *testing.T, o simOptions, seed uint64, total *eventTally, inject func(*volumeHistory)) {
	o.brokers, o.latency, o.seed = []int32{4, 3, 3, 2, 3}[seed%5], likeS3, seed
	o.settings = slices.Concat(historySettings, sharedSettings)
	var lines []string
	defer func() {
		if t.Failed() {
			if err := os.WriteFile(filepath.Join(t.ArtifactDir(), "log"), []byte(strings.Join(lines, "")), 0o600); err != nil {
				t.Error(err)
			}
		}
	}()
	simulate(t, o, func(_ *testing.T, c *simCluster) {
		h := &volumeHistory{
			ledger: &ledger{c: c}, tally: total, rng: rand.New(rand.NewPCG(seed, 1)), volumes: 1,
			plain: &ledgerTopic{name: "plain", partitions: historyVolumes}, recreated: &ledgerTopic{name: "recreated", partitions: 2},
			checkpoints: make(chan int32), leaders: map[[2]int32]int32{},
		}
		h.lasting = []*ledgerTopic{h.plain, {name: "compacted", partitions: 2, compacts: true}, {name: "expiring", partitions: 2, retention: 30 * time.Second}}
		if h.run(inject); !c.t.Failed() {
			h.finish(seed%10 == 2)
		}
		lines = c.logged("")
	})
}

func (h *volumeHistory) topics() []*ledgerTopic { return append(slices.Clone(h.lasting), h.recreated) }

func (h *volumeHistory) growTo(volumes uint32) {
	h.c.note("grow to %d volumes", volumes)
	h.report("grow", volume.Grow(h.c.t.Context(), h.c.store, h.volumes, volumes))
	h.volumes = volumes
}

// run returns after the last fault, when all clients have finished their work.
func (h *volumeHistory) run(inject func(*volumeHistory)) {
	h.c.onStore(h.watchStore)
	for _, t := range h.topics() {
		h.report("create a topic", h.client().create(t))
	}
	h.createProbes()
	h.probeAll("at the start")
	ctx, stop := context.WithCancel(h.c.t.Context())
	h.startLoad(ctx)
	inject(h)
	stop()
	late := time.AfterFunc(2*time.Minute, func() { h.report("clients after the last fault", context.DeadlineExceeded) })
	defer late.Stop()
	h.load.Wait()
}

func (h *volumeHistory) injectRandomly(faults int) {
	archives := h.rng.IntN(4) == 0
	if archives {
		h.writeArchive()
	}
	for calm, second := 0, 1+h.rng.IntN(faults/2); h.faults < faults && !h.c.t.Failed(); calm++ {
		if h.volumes == 1 && h.faults >= faults/20 || h.volumes == 3 && h.faults >= second {
			if archives && h.volumes == 3 {
				h.endure(forbiddenObject)
			} else {
				h.growTo(min(3*h.volumes, historyVolumes))
			}
			calm = 0 // the rounds since the last growth
		}
		switch {
		case calm%5 == 2 && h.c.o.brokers <= 3:
			// With more brokers, the takeover of volume 0 can upset the balance, and move a bystander's volume.
			h.isolate()
		case calm == 4 && h.volumes == historyVolumes && h.rng.IntN(3) == 0:
			h.damageVolume()
		case calm%5 == 4 && h.rng.IntN(2) == 0:
			all := append(slices.Clone(sizeFaults), sizeFaultOfOne)
			h.endure(all[h.rng.IntN(len(all))])
		case calm%5 == 1 && h.rng.IntN(2) == 0, calm%5 == 3:
			h.endure(oneOf(h.rng, lastingFaults...))
		default:
			h.overlap(min(1+h.rng.IntN(3), faults-h.faults, max(faults/6, 1)))
		}
		h.endFaults()
		h.probeAll("after a fault")
	}
}

// finish checks the cluster at rest, and again on empty disks, which shows that the sweeps have left all that is
// needed. If ages is set, every volume first writes a checkpoint of its own, which frees inherited objects.
func (h *volumeHistory) finish(ages bool) {
	elapse(abandonedTimeout + recoveryMax)
	h.awaitBalance()
	h.auditAll()
	if ages {
		elapse(volume.CheckpointAgeDefault)
		h.probeAll("after a pause")
		elapse(150 * time.Second)
	}
	for _, id := range h.c.ids() {
		h.c.kill(id)
		h.c.loseDisk(id)
	}
	h.c.start(1)
	h.auditAll()
	h.tally.add("records", len(h.records))
	h.tally.add("compacted records", h.compacted)
	h.tally.add("expired records", h.expired)
	h.tally.add("handovers", len(h.c.logged("has handed over a volume")))
	for _, line := range h.c.logged("level=ERROR") {
		h.tally.add("logged: "+strings.Split(line+`"`, `"`)[1], 1)
	}
	if !h.c.t.Failed() {
		h.tally.add("histories", 1)
	}
}

func (h *volumeHistory) auditAll() {
	h.compacted, h.expired = 0, 0
	for _, t := range h.topics() {
		h.audit(t, true)
	}
	for _, k := range h.members {
		k.patience = recoveryMax
		h.report("offsets at rest", k.checkOffset(h.plain))
	}
}

package history

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/longtest"
	"ottla/internal/base/timing"
	"ottla/internal/cluster/logdb"
	"ottla/internal/protocol/batch"
	"ottla/internal/sim/fixture"
	"ottla/internal/sim/world"
)

// The tests of volumes are settings of the history, and histories with one fixed step.

// volumeFeatures grow a cluster under load and all faults of brokers, of the network and of the store.
var volumeFeatures = []string{
	"load", "compaction", "retention", "topic deletions", "crashes", "network faults", "store faults", "growth",
	"drains", "replacements",
}

// TestVolumeHistories has about 200 faults for each unit of SOAK. TestSmallVolumeHistory is its short form.
func TestVolumeHistories(t *testing.T) {
	if !longtest.Enabled() {
		t.Skip("needs LONG_TESTS=1")
	}
	features := append(slices.Clone(volumeFeatures), "lasting faults")
	total := runSetting(t, historySetting{always: features, only: true, steps: 50}, 0, 12)
	requireEvents(t, total, "transactions", "repeated batches", "commits without a response", "compacted records",
		"expired records", "swept log objects", "faults aimed at a split", "faults with bystanders", "lasting faults",
		"step: topic deletions: create a topic again")
}

// TestSmallVolumeHistory is short enough for the race detector.
func TestSmallVolumeHistory(t *testing.T) {
	total := runSetting(t, historySetting{always: volumeFeatures, only: true, steps: 14}, 1, 1)
	requireEvents(t, total, "transactions")
}

// runLoaded runs a history under load, on a cluster of two to four brokers that starts with one volume. Its only step
// is do. change, unless it is nil, has the last word on the options.
func runLoaded(t *testing.T, seed uint64, change func(*world.Options), do func(*simHistory, *rand.Rand)) {
	features := []string{"load", "compaction", "retention", "growth", "lasting faults", "replacements"}
	plan := planHistory(seed, historySetting{always: features, only: true})
	plan.features = append(plan.features, &historyFeature{
		name: "fixed options",
		configure: func(_ *simHistory, _ *rand.Rand, o *world.Options) {
			o.Brokers, o.AutomaticIDs = []int32{4, 3, 3, 2, 3}[seed%5], false
			o.Settings = append(o.Settings, "store.volumes=1",
				fmt.Sprint("offsets.topic.num.partitions=", historyVolumes),
				fmt.Sprint("transaction.state.log.num.partitions=", historyVolumes))
			if change != nil {
				change(o)
			}
		},
	})
	step := historyStep{"fixed", byOperator, 1, func(h *simHistory, rng *rand.Rand) bool { do(h, rng); return true }}
	plan.steps = []plannedStep{{historyStep: step, feature: "lasting faults", seed: seed}}
	runHistory(t, plan, newTally())
}

// growAndBalance reports whether the test may continue.
func (h *simHistory) growAndBalance(volumes uint32) bool {
	h.growTo(volumes, 0)
	return h.balanced()
}

// TestLastingFaults has each fault in its long form, whereas a random history may have none of a kind.
func TestLastingFaults(t *testing.T) {
	longtest.Slow(t)
	cases := 0
	each := func(name string, do func(*simHistory, *rand.Rand)) {
		cases++
		if cases > 1 && !longtest.Enabled() {
			return
		}
		for _, seed := range fixture.SoakSeeds(t, 1, 1, 1) {
			t.Run(fmt.Sprint(name, "/seed", seed), func(t *testing.T) { runLoaded(t, seed, nil, do) })
		}
	}
	for _, f := range placementFaults {
		each(f.name, func(h *simHistory, rng *rand.Rand) {
			if h.growAndBalance(historyVolumes) {
				h.endure(f, rng, oneOf(rng, h.C.IDs()...))
			}
		})
	}
	each("forbidden object in a split", func(h *simHistory, rng *rand.Rand) {
		h.writeArchive()
		if h.growAndBalance(3) {
			f := enduredFault{name: "forbidden object in a split", inject: (*simHistory).growWithForbiddenObject}
			h.endure(f, rng, oneOf(rng, h.C.IDs()...))
		}
	})
	each("closed peer port of the controller", func(h *simHistory, rng *rand.Rand) {
		if h.growAndBalance(historyVolumes) {
			h.endure(closedPeerPort, rng, h.controller())
		}
	})
	each("damaged volume", func(h *simHistory, rng *rand.Rand) {
		if h.growAndBalance(historyVolumes) {
			h.damageVolume(rng)
		}
	})
}

// TestOnlyVolumesOfStuckBrokerMove checks that the volumes of a broker that cannot commit are placed so that no move
// for balance follows. Each such move pauses a volume again, and slow ones go on after FailoverMax.
func TestOnlyVolumesOfStuckBrokerMove(t *testing.T) {
	longtest.Slow(t)
	for _, seed := range fixture.SoakSeeds(t, 1, 1, 3) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			runLoaded(t, seed, nil, func(h *simHistory, rng *rand.Rand) {
				if !h.growAndBalance(historyVolumes) {
					return
				}
				victim := h.controller()
				witness := anotherBroker(h.C, victim)
				if seed%2 == 0 {
					victim, witness = witness, victim
				}
				before := h.mustPlacementAt(witness)
				h.inject(briefFault{"lasting failing creates", (*simHistory).failCreates}, rng, victim)
				world.Elapse(world.FailoverMax)
				for i, now := range h.mustPlacementAt(witness) {
					was := before[i]
					if now.leader < 0 || now.leader == victim || (was.leader != victim && now != was) {
						err := fmt.Errorf("partition %d had %+v, and has %+v", i, was, now)
						h.Report(fmt.Sprint("stuck broker ", victim), err)
					}
				}
			})
		})
	}
}

// TestStoreThatLimitsSizes has each fault in its long form. Odd seeds aim at the controller, and even ones at
// another broker.
func TestStoreThatLimitsSizes(t *testing.T) {
	longtest.Slow(t)
	cases := 0
	each := func(name string, first uint64, change func(*world.Options), inject func(*simHistory, *rand.Rand, int32)) {
		cases++
		if cases > 1 && !longtest.Enabled() {
			return
		}
		for _, seed := range fixture.SoakSeeds(t, first, 1, 2) {
			t.Run(fmt.Sprint(name, "/seed", seed), func(t *testing.T) {
				runLoaded(t, seed, change, func(h *simHistory, rng *rand.Rand) {
					if h.growAndBalance(historyVolumes) {
						inject(h, rng, (h.controller()-int32(seed%2))%h.C.O.Brokers+1)
						h.checkNoProbes()
					}
				})
			})
		}
	}
	enduring := func(f enduredFault) func(*simHistory, *rand.Rand, int32) {
		return func(h *simHistory, rng *rand.Rand, victim int32) { h.endure(f, rng, victim) }
	}
	for i, f := range limitFaults {
		each(f.name, uint64(i+2), nil, enduring(f))
	}
	withDatabase := func(o *world.Options) { o.Database = logdb.NewMem() }
	each("full bucket with a database", 1, withDatabase, enduring(limitFaults[0]))
	each("heartbeats for earlier versions", 3, nil, (*simHistory).checkStuckField)
	for i, f := range []briefFault{killFault, freezeFault} {
		each(f.name+" of a stuck owner", uint64(i+2), nil, func(h *simHistory, rng *rand.Rand, victim int32) {
			h.loseOwnerInFullBucket(f, rng, victim)
		})
	}
}

// writeArchive creates a topic whose first segment no broker needs in order to open its volume.
func (h *simHistory) writeArchive() {
	k, req := h.Client(), world.CreateTopicRequest("archive", 1)
	defer k.Close()
	req.Topics[0].Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "segment.bytes", Value: new("1048576")}}
	k.Must(world.ToAnyBroker(), req)
	value := make([]byte, 3*archiveReadMin/2)
	for range 4 {
		_, _ = rand.NewChaCha8([32]byte{}).Read(value) // never fails
		header := batch.Header{ProducerID: -1, ProducerEpoch: -1, BaseSequence: batch.NoSequence, LeaderEpoch: -1}
		records := []batch.Record{{Timestamp: time.Now().UnixMilli(), Value: value}}
		data, err := batch.Build(nil, header, batch.CodecNone, records)
		h.Report("build a batch", err)
		k.Produce("archive", 0, data)
	}
}

// growWithForbiddenObject splits the volumes while a consumer waits for records that the store refuses to return. It
// needs three volumes, and an archive that was written before the first split.
func (h *simHistory) growWithForbiddenObject(rng *rand.Rand, _ int32) {
	h.say("the store refuses to return the records of the archive")
	var refused atomic.Bool
	h.C.Refuse(world.ErrForbidden, func(r world.StoreRequest) bool {
		forbidden := r.Op == "get" && strings.Contains(r.Name, "data/") && r.Length >= archiveReadMin
		refused.CompareAndSwap(false, forbidden)
		return forbidden
	})
	ctx, stop := context.WithCancel(h.t.Context())
	h.volumes.writers.Go(func() {
		k := h.Client()
		defer k.Close()
		for timing.Sleep(ctx, world.Backoff) {
			if _, err := k.Try(world.ToLeader("archive", 0), world.ReadRequest("archive", 0, 0)); err != nil {
				world.Elapse(world.BackoffMax)
			}
		}
	})
	world.Elapse(time.Second + world.UpTo(rng, 10*time.Second))
	if !refused.Load() {
		h.Report("archive", errors.New("its records were not read from the store"))
	}
	h.startGrowth(historyVolumes)
	h.atEnd(func() {
		stop()
		h.Report("split with a forbidden object", world.GrownTo(h.C.Store, historyVolumes))
	})
}

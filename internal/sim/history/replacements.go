package history

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/longtest"
	"ottla/internal/cluster/volume"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// knownBroker is what a client has once learned from Metadata.
type knownBroker struct {
	site     *world.Cluster
	cluster  string
	restored time.Time // Ledger.Restored at that time
	node     int32
	host     int32
}

func init() {
	addFeature(historyFeature{
		name:      "replacements",
		given:     "cluster",
		share:     0.4,
		needs:     []string{probesFeature},
		configure: func(_ *simHistory, rng *rand.Rand, o *world.Options) { o.AutomaticIDs = rng.IntN(2) == 0 },
		start:     func(h *simHistory, _ *rand.Rand) { h.learnBrokers() },
		steps: []historyStep{
			{name: "replace a broker", kind: byOperator, weight: 2, do: (*simHistory).replaceBroker},
			{name: "replace all brokers", kind: byFault, weight: 1, do: (*simHistory).replaceAllBrokers},
		},
		check:  (*simHistory).reconnectToKnownBrokers,
		finish: (*simHistory).auditOnEmptyDisks,
	})
}

// replaceBroker starts a broker with an empty disk at the address of one that has stopped or died.
func (h *simHistory) replaceBroker(rng *rand.Rand) bool {
	if h.C.O.Single {
		return false
	}
	id := h.aim(rng)
	if !h.faulty && rng.IntN(2) == 0 {
		h.say("the operator stops broker %d, and starts one with an empty disk at its address", id)
		h.C.Stop(id)
	} else {
		h.say("the machine of broker %d dies, and a new one gets its address", id)
		h.C.Kill(id)
		world.Elapse(world.UpTo(rng, 3*time.Second))
	}
	h.faulty = true
	h.C.LoseDisk(id)
	h.C.Start(id)
	return true
}

func (h *simHistory) replaceAllBrokers(*rand.Rand) bool {
	if h.C.O.Single {
		return false
	}
	h.say("all machines die, and new ones get their addresses")
	h.loseAllDisks()
	h.startBrokersThatAreDown()
	return true
}

func (h *simHistory) loseAllDisks() {
	for _, id := range h.C.IDs() {
		h.C.Kill(id)
		h.C.LoseDisk(id)
	}
}

// auditOnEmptyDisks shows that the sweeps have left all that is needed. In some histories of the long form, every
// volume first writes a checkpoint of its own, which frees inherited objects.
func (h *simHistory) auditOnEmptyDisks() {
	if h.C.O.Single {
		return
	}
	if longtest.Enabled() && h.plan.seed%10 == 2 {
		h.say("%v pass", volume.CheckpointAgeDefault)
		world.Elapse(volume.CheckpointAgeDefault)
		h.warmProbes().close()
		world.Elapse(150 * time.Second)
	}
	h.faulty = true
	h.replaceAllBrokers(nil)
	h.restWithoutResuming()
}

func (h *simHistory) learnBrokers() {
	k := h.Client()
	defer k.Close()
	resp, err := k.Request(world.ToAnyBroker(), world.MetadataRequest())
	if err != nil {
		h.Report("list the brokers", err)
		return
	}
	m := resp.(*kmsg.MetadataResponse)
	// Clients start again after a switch or a restore.
	known := slices.DeleteFunc(h.volumes.known, func(b knownBroker) bool {
		return b.site != h.C || b.cluster != *m.ClusterID || !b.restored.Equal(h.Restored)
	})
	for _, b := range m.Brokers {
		now := knownBroker{
			site:     h.C,
			cluster:  *m.ClusterID,
			restored: h.Restored,
			node:     b.NodeID,
			host:     world.IDOf(b.Host),
		}
		if !slices.Contains(known, now) {
			known = append(known, now)
		}
	}
	h.volumes.known = known
}

// reconnectToKnownBrokers is a client that names the broker that it expects, as Java's does from 4.4. The manual
// promises that a replacement serves it, because REBOOTSTRAP_REQUIRED can strand a producer.
func (h *simHistory) reconnectToKnownBrokers() {
	h.learnBrokers()
	for _, b := range h.volumes.known {
		k := h.Client()
		_, err := k.Request(world.ToBroker(b.host), &kmsg.ApiVersionsRequest{
			Version:               5,
			ClientSoftwareName:    "sim",
			ClientSoftwareVersion: "1",
			ClusterID:             &b.cluster,
			NodeID:                b.node,
		})
		k.Close()
		if errors.Is(err, kerr.RebootstrapRequired) {
			err = ledger.RuleWayOut.Broken("a producer that expects the id %d there is stranded: %v", b.node, err)
		}
		h.Report(fmt.Sprint("the address of broker ", b.host), err)
	}
}

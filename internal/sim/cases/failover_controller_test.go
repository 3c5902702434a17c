package cases

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/cluster/logdb"
	"ottla/internal/sim/fixture"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// This file tests a controller that loses changes of the catalog in a failover of the database. The store has one
// volume, so no other has stored them, and it continues without an operator.

const tailOpens = "a volume commits to the database"

func withOneVolume(t *testing.T, brokers int32, test func(t *testing.T, x *lossTrial)) {
	db := logdb.NewMem()
	o := world.Options{
		Brokers: brokers, Latency: world.LikeS3, Seed: 1, Database: db, Settings: []string{"store.volumes=1"}, MayExit: true,
	}
	world.Simulate(t, o, func(t *testing.T, c *world.Cluster) {
		x := &lossTrial{Ledger: &ledger.Ledger{C: c}, db: db}
		x.useServer(false)
		test(t, x)
	})
}

// TestFailoverLosesProducerIDs loses the reservation with which a run starts. The next run starts from the same
// catalog, so only the random part of its distance would keep it from the same ids.
func TestFailoverLosesProducerIDs(t *testing.T) {
	withOneVolume(t, 1, func(t *testing.T, x *lossTrial) {
		c := x.C
		c.Stop(1)
		opened := len(c.Logged(tailOpens))
		var standby atomic.Pointer[logdb.Mem]
		lag := func(db *logdb.Mem) {
			if len(c.Logged(tailOpens)) > opened {
				standby.CompareAndSwap(nil, db.Clone())
			}
		}
		c.Update(func() { c.AppendHook = lag })
		c.OnStore(func(r world.StoreRequest) error {
			if standby.Load() != nil && !r.Done && (r.Op == "create" || r.Op == "put") {
				return world.ErrStoreFails
			}
			return nil
		})
		c.Start(1)
		k := c.Client()
		lost := k.NewProducer()
		c.Kill(1)
		world.Elapse(time.Second) // for the requests that are on their way
		standby.Load().Promote()
		x.db.Restore(standby.Load())
		c.OnStore(nil)
		c.Start(1)
		x.awaitLog("its last acknowledged commits may be lost")
		k.Close()
		const distanceMax = 1 << 32 // of one run
		next := k.NewProducer()
		if next-lost < distanceMax {
			t.Errorf("the distance from the lost producer id is %d, which the lost run may have covered", next-lost)
		}
		c.Stop(1)
		c.Start(1)
		k.Close()
		if distance := k.NewProducer() - next; distance > 2*distanceMax {
			t.Errorf("a restart without a failover skips %d ids", distance)
		}
	})
}

// TestFailoverLosesTopicsThatOnlyMemoryHas loses fewer changes than the next controller starts with, as many, and more.
func TestFailoverLosesTopicsThatOnlyMemoryHas(t *testing.T) {
	for lost := 1; lost <= 4; lost++ {
		t.Run(fmt.Sprint(lost), func(t *testing.T) {
			withOneVolume(t, 2, func(t *testing.T, x *lossTrial) {
				k := x.C.Client()
				k.CreateTopic("early", 1)
				k.Produce("early", 0, fixture.BatchOf(-1, -1, -1, 1, 0))
				victim := k.Locate(world.ToController())
				survivor := 3 - victim
				x.failOver(func() {
					for i := range lost {
						k.CreateTopic(fmt.Sprint("late", i), 1)
					}
				}, victim)
				x.awaitLog(fmt.Sprintf("broker %d has exited: this broker's copy of the catalog contradicts", survivor))
				world.Elapse(2 * time.Second) // RestartSec of the service
				x.C.Start(survivor)
				x.C.AwaitServing(1, 2)
				k.Close()
				if _, err := k.Try(world.ToBroker(survivor), world.MetadataRequest("late0")); !errors.Is(err, kerr.UnknownTopicOrPartition) {
					t.Errorf("the metadata of the lost topic has the error %v, want an unknown topic", err)
				}
				k.CreateTopic("late0", 1)
				k.Produce("late0", 0, fixture.BatchOf(-1, -1, -1, 1, 0))
				if batches := k.Batches("early", 0); len(batches) != 1 {
					t.Errorf("the earlier topic has %d batches, want 1", len(batches))
				}
				if exits := x.C.Logged(" has exited: "); len(exits) != 1 {
					t.Errorf("the exits are %q, want one", exits)
				}
			})
		})
	}
}

package sim

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/cluster/logdb"
)

// This file tests a controller that loses changes of the catalog in a failover of the database. The store has one
// volume, so no other has stored them, and it continues without an operator.

const tailOpens = "a volume commits to the database"

func withOneVolume(t *testing.T, brokers int32, test func(t *testing.T, x *lossTrial)) {
	db := logdb.NewMem()
	o := simOptions{
		brokers: brokers, latency: likeS3, seed: 1, database: db, settings: []string{"store.volumes=1"}, mayExit: true,
	}
	simulate(t, o, func(t *testing.T, c *simCluster) {
		x := &lossTrial{ledger: &ledger{c: c}, db: db}
		x.useServer(false)
		test(t, x)
	})
}

// TestFailoverLosesProducerIDs loses the reservation with which a run starts. The next run starts from the same
// catalog, so only the random part of its distance would keep it from the same ids.
func TestFailoverLosesProducerIDs(t *testing.T) {
	withOneVolume(t, 1, func(t *testing.T, x *lossTrial) {
		c := x.c
		c.stop(1)
		opened := len(c.logged(tailOpens))
		var standby atomic.Pointer[logdb.Mem]
		lag := func(db *logdb.Mem) {
			if len(c.logged(tailOpens)) > opened {
				standby.CompareAndSwap(nil, db.Clone())
			}
		}
		c.update(func() { c.appendHook = lag })
		c.onStore(func(r storeRequest) error {
			if standby.Load() != nil && !r.done && (r.op == "create" || r.op == "put") {
				return errStoreFails
			}
			return nil
		})
		c.start(1)
		k := c.client()
		lost := k.newProducer()
		c.kill(1)
		elapse(time.Second) // for the requests that are on their way
		standby.Load().Promote()
		x.db.Restore(standby.Load())
		c.onStore(nil)
		c.start(1)
		x.awaitLog("its last acknowledged commits may be lost")
		k.close()
		const distanceMax = 1 << 32 // of one run
		next := k.newProducer()
		if next-lost < distanceMax {
			t.Errorf("the distance from the lost producer id is %d, which the lost run may have covered", next-lost)
		}
		c.stop(1)
		c.start(1)
		k.close()
		if distance := k.newProducer() - next; distance > 2*distanceMax {
			t.Errorf("a restart without a failover skips %d ids", distance)
		}
	})
}

// TestFailoverLosesTopicsThatOnlyMemoryHas loses fewer changes than the next controller starts with, as many, and more.
func TestFailoverLosesTopicsThatOnlyMemoryHas(t *testing.T) {
	for lost := 1; lost <= 4; lost++ {
		t.Run(fmt.Sprint(lost), func(t *testing.T) {
			withOneVolume(t, 2, func(t *testing.T, x *lossTrial) {
				k := x.c.client()
				k.createTopic("early", 1)
				k.produce("early", 0, batchOf(-1, -1, -1, 1, 0))
				victim := k.locate(toController())
				survivor := 3 - victim
				x.failOver(func() {
					for i := range lost {
						k.createTopic(fmt.Sprint("late", i), 1)
					}
				}, victim)
				x.awaitLog(fmt.Sprintf("broker %d has exited: this broker's copy of the catalog contradicts", survivor))
				elapse(2 * time.Second) // RestartSec of the service
				x.c.start(survivor)
				x.c.awaitServing(1, 2)
				k.close()
				if _, err := k.try(toBroker(survivor), metadataRequest("late0")); !errors.Is(err, kerr.UnknownTopicOrPartition) {
					t.Errorf("the metadata of the lost topic has the error %v, want an unknown topic", err)
				}
				k.createTopic("late0", 1)
				k.produce("late0", 0, batchOf(-1, -1, -1, 1, 0))
				if batches := k.batches("early", 0); len(batches) != 1 {
					t.Errorf("the earlier topic has %d batches, want 1", len(batches))
				}
				if exits := x.c.logged(" has exited: "); len(exits) != 1 {
					t.Errorf("the exits are %q, want one", exits)
				}
			})
		})
	}
}

package history

import (
	"testing"
	"time"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// TestCleanerWaitsForTransaction checks that the cleaner leaves a log alone while a transaction is open in its first
// segment. A cleaner that keeps picking that log stops the fake clock, and the test times out.
func TestCleanerWaitsForTransaction(t *testing.T) {
	world.Simulate(t, world.Options{Brokers: 1, Settings: worldSettings}, func(t *testing.T, c *world.Cluster) {
		l, topic := &ledger.Ledger{C: c}, &ledger.Topic{Name: "t", Partitions: 1, Compacts: true}
		k := l.Transactional("app", 2)
		l.Report("create a topic", k.Create(topic))
		l.Report("producer id", k.Init())
		for range 4 {
			l.Report("produce", k.Write(ledger.Place{Topic: topic, Index: 0}, 5))
		}
		if world.Elapse(20 * time.Second); len(c.Logged("msg=compacted")) > 0 {
			t.Error("the cleaner ran during the transaction")
		}
		l.Report("commit", k.End(ledger.FateCommitted))
		world.Elapse(20 * time.Second)
		if l.Audit(topic, true); l.Compacted == 0 {
			t.Error("the cleaner did not run after the transaction")
		}
	})
}

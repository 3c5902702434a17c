package sim

import (
	"testing"
	"time"
)

// TestCleanerWaitsForTransaction checks that the cleaner leaves a log alone while a transaction is open in its first
// segment. A cleaner that keeps picking that log stops the fake clock, and the test times out.
func TestCleanerWaitsForTransaction(t *testing.T) {
	simulate(t, simOptions{brokers: 1, settings: worldSettings}, func(t *testing.T, c *simCluster) {
		l, topic := &ledger{c: c}, &ledgerTopic{name: "t", partitions: 1, compacts: true}
		k := l.transactional("app", 2)
		l.report("create a topic", k.create(topic))
		l.report("producer id", k.init())
		for range 4 {
			l.report("produce", k.write(ledgerPlace{topic, 0}, 5))
		}
		if elapse(20 * time.Second); len(c.logged("msg=compacted")) > 0 {
			t.Error("the cleaner ran during the transaction")
		}
		l.report("commit", k.end(fateCommitted))
		elapse(20 * time.Second)
		if l.audit(topic, true); l.compacted == 0 {
			t.Error("the cleaner did not run after the transaction")
		}
	})
}

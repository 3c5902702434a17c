package cases

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"ottla/internal/cluster/objects"
	"ottla/internal/sim/fixture"
	"ottla/internal/sim/world"
)

// TestStoppedVolumeReportsUnconfirmedRecords lets the commits of a broker fail until another one takes over.
func TestStoppedVolumeReportsUnconfirmedRecords(t *testing.T) {
	const warning = "a volume stopped before it committed records"
	world.Simulate(t, world.Options{Brokers: 1}, func(t *testing.T, c *world.Cluster) {
		k := c.Client()
		k.CreateTopic("t", 1)
		stored := len(acksOneFor(k, time.Second))
		c.Stop(1)
		c.Start(1)
		c.AwaitServing(1)
		if lines := c.Logged(warning); len(lines) > 0 {
			t.Fatalf("a clean handover reports a loss: %v", lines)
		}
		k.Produce("t", 0, fixture.BatchOf(-1, -1, -1, 1, 0))
		stored++

		c.OnStore(func(r world.StoreRequest) error {
			if !r.Done && r.Broker == 1 && strings.HasPrefix(r.Name, "log/") {
				return objects.ErrRefused
			}
			return nil
		})
		lost := len(acksOneFor(k, time.Second))
		c.Start(2)
		c.Within(5*time.Minute, "a takeover", func() error {
			if len(c.Logged("[2] level=INFO msg=ready")) == 0 {
				return errors.New("broker 2 does not serve")
			}
			return nil
		})
		c.OnStore(nil)
		world.Elapse(time.Minute)
		if got := len(k.Batches("t", 0)); got != stored || lost == 0 {
			t.Fatalf("%d batches are stored and %d lost, want %d stored and some lost", got, lost, stored)
		}
		want := fmt.Sprintf("t-0:%d-%d", stored, stored+lost-1)
		report, err := checkStore(t, c.Store)
		if err != nil || !strings.Contains(strings.Join(report.Notes, "\n"), want) || len(c.Logged(want)) != 1 {
			t.Errorf("the check returns %+v, %v, and the log has %q; want %s in both", report, err, c.Logged(warning), want)
		}
	})
}

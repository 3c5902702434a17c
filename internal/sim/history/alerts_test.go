package history

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"ottla/internal/base/longtest"
	"ottla/internal/sim/world"
)

func TestEachAlertIsEvaluatedOrListed(t *testing.T) {
	unknown := maps.Clone(unevaluatedAlerts)
	for _, rule := range alertRules() {
		delete(unknown, rule.name)
		if rule.err != nil && unevaluatedAlerts[rule.name] == "" {
			t.Errorf("%s: %v; extend it, or add the alert to unevaluatedAlerts", rule.name, rule.err)
		}
	}
	if len(unknown) > 0 {
		t.Errorf("these alerts do not exist: %v", unknown)
	}
}

// Few random faults keep a partition down until an alert fires, so these histories have fixed steps.
func TestWaitingConsumerReachesAnAlert(t *testing.T) {
	longtest.Slow(t)
	for _, x := range []struct {
		name, feature string
		fault         func(c *world.Cluster, id int32)
	}{
		{"a single broker dies", "alerts", (*world.Cluster).Kill},
		{"all brokers die", "cluster", (*world.Cluster).Kill},
		{"no broker reaches the store", "cluster", (*world.Cluster).CutStore},
	} {
		t.Run(x.name, func(t *testing.T) {
			outage := func(h *simHistory, rng *rand.Rand) bool {
				for _, id := range h.C.IDs() {
					x.fault(h.C, id)
				}
				world.Elapse(time.Minute)
				return h.awaitPartitionOrAlert(rng)
			}
			plan := planHistory(0, historySetting{always: []string{"alerts", x.feature}, only: true})
			plan.steps = []plannedStep{{historyStep: historyStep{x.name, byFault, 1, outage}, feature: "alerts"}}
			total := newTally()
			runHistory(t, plan, total)
			requireEvents(t, total, "outages with an alert")
		})
	}
}

func TestOutageWithoutAlertBreaksARule(t *testing.T) {
	world.Simulate(t, world.Options{Brokers: 1, Single: true, Settings: worldSettings}, func(t *testing.T, c *world.Cluster) {
		m := &alertMonitor{c: c}
		if fired, err := m.await(func() bool { return true }); err == nil {
			t.Errorf("the wait ends with the alerts %v, and no error", fired)
		}
	})
}

func TestAdministrationHistories(t *testing.T) {
	always := []string{"settings", "protection", "partitions", "acls", "schemas", "crashes", "alerts"}
	runSetting(t, historySetting{always: always, only: true, steps: 30}, 2, 100)
}

func TestAlertFiresAfterItsDelay(t *testing.T) {
	world.Simulate(t, world.Options{Brokers: 1, Settings: []string{world.MetricsSetting}}, func(t *testing.T, c *world.Cluster) {
		m := &alertMonitor{c: c}
		m.evaluate()
		c.Kill(1)
		began := time.Now()
		for m.evaluate(); len(m.firing(0)) == 0 && time.Since(began) < unnoticedMax; m.evaluate() {
			world.Elapse(scrapeInterval)
		}
		if got := fmt.Sprint(m.firing(0), time.Since(began)); got != "[OttlaNoBrokerServes[]] 2m0s" {
			t.Errorf("the alerts and their delay are %s", got)
		}
	})
}

// Each volume gets at least 1 MiB, so together they may take more than the key allows.
func TestLeastSharesOfVolumesCauseNoAlert(t *testing.T) {
	o := world.Options{Brokers: 1, Settings: []string{world.MetricsSetting, "store.volumes=3"}}
	world.Simulate(t, o, func(t *testing.T, c *world.Cluster) {
		world.Elapse(world.RecoveryMax)
		m := &alertMonitor{c: c}
		m.evaluate()
		if used, _ := m.history[0].Sum("ottla_cold_memory_bytes"); used <= 1.15*(1<<20) {
			t.Fatalf("the volumes take only %v bytes", used)
		}
		for a := range m.since {
			if a.name == "OttlaProducerMemoryOverBudget" {
				t.Errorf("the condition of %v holds", a)
			}
		}
	})
}

package cases

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/member"
	"ottla/internal/sim/world"
)

// This file tests a cluster at level 3 in which some brokers differ from the others.

// TestOpenTailReachesTheOnlyReader leaves one broker that can read the rows of a dead owner. It is the last choice of
// the controller, because it has the most volumes.
func TestOpenTailReachesTheOnlyReader(t *testing.T) {
	for _, outage := range []time.Duration{0, 3 * time.Minute} {
		t.Run(fmt.Sprint("after an outage of ", outage), func(t *testing.T) {
			withSwitching(t, world.Options{Brokers: 2}, func(f *fastLog) {
				f.Start(3)
				f.Start(4)
				f.AwaitServing(3, 4)
				world.Elapse(10 * time.Second)
				f.writeAll(world.RecoveryMax)
				f.Kill(f.leaders()[slices.IndexFunc(f.leaders(), func(id int32) bool { return id != 1 })])
				for _, id := range f.IDs() {
					f.CutDatabase(id)
				}
				world.Elapse(outage)
				f.Heal(1)
				f.writeAll(world.FailoverMax)
				f.checkRecords()
			})
		})
	}
}

// TestFullDatabaseCostsFewFences has takeovers that pass their check, and fail after their fence in the store.
func TestFullDatabaseCostsFewFences(t *testing.T) {
	for _, victim := range []int32{1, 2} {
		t.Run(fmt.Sprint("broker ", victim), func(t *testing.T) {
			withSwitching(t, world.Options{Brokers: 2}, func(f *fastLog) {
				f.Kill(victim)
				f.FillDatabase(true)
				world.Elapse(time.Minute)
				before := f.epochs()[victim-1]
				world.Elapse(time.Minute)
				if fences := f.epochs()[victim-1] - before; fences > 4 {
					f.T.Errorf("the log has gained %d fences in a minute, want at most 4", fences)
				}
				f.FillDatabase(false)
				f.writeAll(world.FailoverMax)
				f.checkRecords()
			})
		})
	}
}

func isBypassed(reason string) func(member.Database) bool {
	return func(d member.Database) bool { return d.Problem == "" && strings.Contains(d.Bypassed, reason) }
}

// TestHeartbeatExplainsBypass has the causes with which all checks of the database pass.
func TestHeartbeatExplainsBypass(t *testing.T) {
	withSwitching(t, world.Options{Brokers: 2}, func(f *fastLog) {
		f.UseDatabase(3, logdb.NewMem())
		f.Start(3)
		f.awaitHeartbeat(1, "blames broker 3", isBypassed("broker 3 uses another database"))
		if err := member.Drain(f.T.Context(), f.Store, 3); err != nil {
			f.T.Fatal(err)
		}
		f.awaitHeartbeat(1, "ignores a drained broker", func(d member.Database) bool { return d.Bypassed == "" })
		f.wantFast()
		f.FillDatabase(true)
		f.writeAll(world.SwitchMax)
		f.awaitHeartbeat(1, "blames the database", isBypassed("the database"))
	})
}

func TestOwnerWithoutDatabaseExportsBypass(t *testing.T) {
	o := world.Options{Brokers: 1, Settings: []string{"store.volumes=1", "http.listener=HOST:9644"}}
	world.Simulate(t, o, func(t *testing.T, c *world.Cluster) {
		client := http.Client{Transport: &http.Transport{DialContext: c.Dial, DisableKeepAlives: true}}
		scrape := func() string {
			response, err := client.Get("http://" + world.Host(1) + ":9644/metrics")
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			text, err := io.ReadAll(response.Body)
			if err != nil {
				t.Fatal(err)
			}
			return string(text)
		}
		if strings.Contains(scrape(), "ottla_database_") {
			t.Error("a cluster without a database exports metrics of one")
		}
		c.UseDatabase(2, logdb.NewMem())
		c.Start(2)
		world.Elapse(world.FailoverMax)
		if want := `ottla_database_bypassed_volumes{reason="brokers"} 1`; !strings.Contains(scrape(), want) {
			t.Errorf("the only owner does not export %s", want)
		}
	})
}

package cases

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/longtest"
	"ottla/internal/sim/world"
	"ottla/internal/storage/layout"
)

const rackVolumes = 4

func preferRacks(broker, racks string) kmsg.Request {
	return &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: broker,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: layout.RacksKey, Value: &racks}},
	}}}
}

// rackCluster has broker 1 without a rack, 2 in rack b, and 3 and 4 in rack a.
type rackCluster struct {
	*world.Cluster
	k *world.Client
}

func (c rackCluster) startInRack(ids ...int32) {
	for _, id := range ids {
		c.Start(id, "broker.rack="+[]string{2: "b", 3: "a", 4: "a"}[id])
	}
}

// awaitOwners waits until the volumes have the given owners, in any order, and returns the sum of their epochs.
func (c rackCluster) awaitOwners(limit time.Duration, want ...int32) (epochs int32) {
	c.T.Helper()
	return c.awaitOwnersAt(1, limit, want...)
}

// awaitOwnersAt is like awaitOwners, for the metadata of the given broker.
func (c rackCluster) awaitOwnersAt(broker int32, limit time.Duration, want ...int32) (epochs int32) {
	c.T.Helper()
	c.Within(limit, "the owners", func() error {
		resp, err := c.k.At(broker, world.MetadataRequest("t"))
		if err != nil {
			return err
		}
		var owners []int32
		epochs = 0
		for _, p := range resp.(*kmsg.MetadataResponse).Topics[0].Partitions {
			owners, epochs = append(owners, p.Leader), epochs+p.LeaderEpoch
		}
		if slices.Sort(owners); !slices.Equal(owners, want) {
			return fmt.Errorf("they are %v, want %v", owners, want)
		}
		return nil
	})
	return epochs
}

func withRacks(t *testing.T, test func(c rackCluster)) {
	o := world.Options{Brokers: 1, Settings: []string{
		fmt.Sprint("store.volumes=", rackVolumes), "store.balance.delay.ms=0", "log.free.disk.min.bytes=1",
	}}
	world.Simulate(t, o, func(_ *testing.T, sim *world.Cluster) {
		c := rackCluster{sim, sim.Client()}
		c.k.CreateTopic("t", rackVolumes)
		c.awaitOwners(10*time.Second, 1, 1, 1, 1)
		world.Elapse(5 * time.Second) // the children of a split would go to the preferred rack at once
		c.k.Must(world.ToAnyBroker(), preferRacks("", "a,typo,b"))
		c.startInRack(2, 3, 4)
		world.Elapse(55 * time.Second)
		c.awaitOwners(time.Second, 1, 1, 1, 1)
		c.awaitOwners(20*time.Second, 3, 3, 4, 4)
		// Each broker learns of the new controller by itself, and a lookup may go to any of them.
		for _, id := range c.IDs() {
			c.awaitOwnersAt(id, 2*time.Second, 3, 3, 4, 4)
		}
		test(c)
	})
}

func TestPreferredRack(t *testing.T) {
	withRacks(t, func(c rackCluster) {
		if _, err := c.k.At(1, preferRacks("1", "b")); err == nil {
			t.Error("one broker got its own preference")
		}
		if len(c.Logged("racks=typo")) == 0 {
			t.Error("no warning names the rack without a broker")
		}
		for _, to := range []world.Route{world.ToController(), world.ToGroup("g"), world.ToTransaction("x")} {
			if id := c.k.Locate(to); id < 3 {
				t.Errorf("%v is broker %d, outside of the preferred rack", to, id)
			}
		}
		c.Kill(3)
		c.Kill(4)
		away := c.awaitOwners(4*time.Second, 2, 2, 2, 2) // less than one turn
		c.startInRack(3, 4)
		world.Elapse(40 * time.Second)
		c.Kill(3)
		c.Kill(4)
		c.startInRack(3, 4)
		world.Elapse(55 * time.Second)
		if now := c.awaitOwners(time.Second, 2, 2, 2, 2); now != away {
			t.Errorf("%d takeovers while the rack was flapping", now-away)
		}
		c.awaitOwners(20*time.Second, 3, 3, 4, 4)
		world.Elapse(world.SteadyTime)
		if now := c.awaitOwners(time.Second, 3, 3, 4, 4); now != away+rackVolumes {
			t.Errorf("%d takeovers for the return of %d volumes", now-away, rackVolumes)
		}
	})
}

func TestPreferredRackFaults(t *testing.T) {
	longtest.Slow(t)
	faults := []func(*world.Cluster, int32){(*world.Cluster).Freeze, (*world.Cluster).Stop, (*world.Cluster).FillDisk, (*world.Cluster).CutStore}
	for i, fail := range faults[:longtest.Or(1, len(faults))] {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			withRacks(t, func(c rackCluster) {
				first := c.k.Locate(world.ToController())
				other := 7 - first
				fail(c.Cluster, first)
				c.awaitOwners(30*time.Second, other, other, other, other)
				fail(c.Cluster, other)
				c.awaitOwners(30*time.Second, 2, 2, 2, 2)
			})
		})
	}
}

// withReturn starts the test when broker 3, alone in the preferred rack, is about to receive the volumes of broker 1.
func withReturn(t *testing.T, test func(c rackCluster)) {
	o := world.Options{Brokers: 1, Settings: []string{
		fmt.Sprint("store.volumes=", rackVolumes), "store.balance.delay.ms=0", "log.free.disk.min.bytes=1",
	}}
	world.Simulate(t, o, func(_ *testing.T, sim *world.Cluster) {
		c := rackCluster{sim, sim.Client()}
		c.k.CreateTopic("t", rackVolumes)
		c.awaitOwners(10*time.Second, 1, 1, 1, 1)
		world.Elapse(5 * time.Second)
		c.k.Must(world.ToAnyBroker(), preferRacks("", "a"))
		c.startInRack(3)
		world.Elapse(55 * time.Second)
		test(c)
	})
}

func TestPreferredBrokerKeepsCrashing(t *testing.T) {
	longtest.Slow(t)
	withReturn(t, func(c rackCluster) {
		var epochs []int32
		for range 3 {
			world.Elapse(15 * time.Second)
			c.Kill(3)
			epochs = append(epochs, c.awaitOwners(15*time.Second, 1, 1, 1, 1))
			c.startInRack(3)
			world.Elapse(55 * time.Second)
		}
		if epochs[2] != epochs[1] {
			t.Errorf("the volumes keep returning; the sums of their epochs are %v", epochs)
		}
		c.awaitOwners(80*time.Second, 3, 3, 3, 3)
	})
}

// awaitSecondReturn waits until broker 3 serves volume 1, and is opening volume 2.
func (c rackCluster) awaitSecondReturn() {
	var opening atomic.Bool
	c.OnStore(func(r world.StoreRequest) error {
		if r.Broker == 3 && strings.HasPrefix(r.Name, "v/2/") && !opening.Swap(true) {
			world.Elapse(time.Second)
		}
		return nil
	})
	c.Within(20*time.Second, "the return", func() error {
		if !opening.Load() {
			return errors.New("volume 2 is not being opened")
		}
		return nil
	})
}

func lacksLeader(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader < 0 }

func TestPreferredBrokerCannotOpenVolume(t *testing.T) {
	if !longtest.Enabled() {
		t.Skip("set LONG_TESTS=1")
	}
	for _, failing := range []string{"create log/", "create v/2/", "get base/", "get log/", "get v/2/", "list v/2/", "get "} {
		t.Run(failing, func(t *testing.T) {
			withReturn(t, func(c rackCluster) {
				failRequests(c.Cluster, func(r world.StoreRequest) bool {
					return r.Broker == 3 && strings.HasPrefix(r.Op+" "+r.Name, failing)
				})
				unserved := 0
				for range 1200 {
					world.Elapse(time.Second)
					resp, err := c.k.At(1, world.MetadataRequest("t"))
					if err != nil || slices.ContainsFunc(resp.(*kmsg.MetadataResponse).Topics[0].Partitions, lacksLeader) {
						unserved++
					}
				}
				t.Logf("unserved for %d s", unserved)
				if unserved > 240 { // a few attempts, with pauses that double
					t.Errorf("a volume had no owner for %d of 1200 s", unserved)
				}
			})
		})
	}
}

func TestFaultDuringReturn(t *testing.T) {
	longtest.Slow(t)
	away, home := []int32{1, 1, 1, 1}, []int32{3, 3, 3, 3}
	cases := []struct {
		name  string
		fault func(rackCluster)
		want  []int32
	}{
		{"cut off", func(c rackCluster) { c.CutPeers(3) }, away},
		{"full", func(c rackCluster) { c.FillDisk(3) }, away},
		{"draining", func(c rackCluster) { c.Stop(3) }, away},
		{"changed", func(c rackCluster) { c.k.Must(world.ToAnyBroker(), preferRacks("", "b")) }, []int32{1, 1, 3, 3}},
		{"emptied", func(c rackCluster) { c.k.Must(world.ToAnyBroker(), preferRacks("", "")) }, []int32{1, 1, 3, 3}},
		{"new controller", func(c rackCluster) { c.Kill(1); c.Start(1) }, home},
	}
	for _, x := range cases[:longtest.Or(1, len(cases))] {
		t.Run(x.name, func(t *testing.T) {
			withReturn(t, func(c rackCluster) {
				c.awaitSecondReturn()
				x.fault(c)
				c.OnStore(nil)
				world.Elapse(90 * time.Second)
				before := c.awaitOwners(time.Second, x.want...)
				world.Elapse(90 * time.Second)
				if now := c.awaitOwners(time.Second, x.want...); now != before {
					t.Errorf("%d more takeovers", now-before)
				}
			})
		})
	}
}

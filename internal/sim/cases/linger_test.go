package cases

import (
	"testing"
	"time"

	"ottla/internal/sim/world"
)

// TestStoppingBrokerLingers checks that a client can learn the new leaders from a broker that has handed over.
func TestStoppingBrokerLingers(t *testing.T) {
	o := world.Options{Brokers: 2, Settings: []string{"store.volumes=2", "store.shutdown.linger.ms=10000"}}
	for _, leaving := range []int32{1, 2} { // one of them is the controller
		world.Simulate(t, o, func(t *testing.T, c *world.Cluster) {
			c.Client().CreateTopic("t", 2)
			world.Elapse(time.Minute)
			c.Terminate(leaving)
			world.Elapse(9 * time.Second)
			for p := range int32(2) {
				if id, err := c.Client().LookUpAt(leaving, world.ToLeader("t", p)); err != nil || id != 3-leaving {
					t.Errorf("broker %d reports the leader %d for partition %d: %v", leaving, id, p, err)
				}
			}
			if world.Elapse(6 * time.Second); c.IsRunning(leaving) {
				t.Error("the broker still runs")
			}
			c.Terminate(3 - leaving)
			if world.Elapse(5 * time.Second); c.IsRunning(3 - leaving) {
				t.Error("the last broker lingers")
			}
		})
	}
}

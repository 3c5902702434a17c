package cases

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/sim/world"
)

// TestFindCoordinatorsOfAllGroups sends one request for all groups, as admin clients do before they describe them.
func TestFindCoordinatorsOfAllGroups(t *testing.T) {
	world.Simulate(t, world.Options{Brokers: 2}, func(t *testing.T, c *world.Cluster) {
		req := &kmsg.FindCoordinatorRequest{Version: 4}
		for i := range 5000 {
			req.CoordinatorKeys = append(req.CoordinatorKeys, fmt.Sprint("console-consumer-", i))
		}
		for _, id := range c.IDs() {
			resp := c.Client().Must(world.ToBroker(id), req).(*kmsg.FindCoordinatorResponse)
			if len(resp.Coordinators) != len(req.CoordinatorKeys) {
				t.Errorf("broker %d found %d coordinators, want %d", id, len(resp.Coordinators), len(req.CoordinatorKeys))
			}
		}
	})
}

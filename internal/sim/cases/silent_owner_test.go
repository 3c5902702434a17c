package cases

import (
	"testing"
	"time"

	"ottla/internal/sim/world"
)

// TestOnlySilentOwnerCausesPrompts checks which takeovers make the two other brokers prompt their clients.
func TestOnlySilentOwnerCausesPrompts(t *testing.T) {
	for _, test := range []struct {
		name    string
		fault   func(*world.Cluster, int32)
		enabled string
		want    int
	}{
		{"frozen", (*world.Cluster).Freeze, "true", 2},
		{"turned off", (*world.Cluster).Freeze, "false", 0},
		{"killed", (*world.Cluster).Kill, "true", 0},
		{"stopped", (*world.Cluster).Stop, "true", 0},
	} {
		o := world.Options{Brokers: 3, Settings: []string{"store.volumes=3", "store.takeover.prompt.clients=" + test.enabled}}
		for _, victim := range []int32{1, 2} { // the controller, and another owner
			world.Simulate(t, o, func(t *testing.T, c *world.Cluster) {
				world.Elapse(20 * time.Second)
				test.fault(c, victim)
				world.Elapse(30 * time.Second)
				if got := c.Logged("prompting clients"); len(got) != test.want {
					t.Errorf("%s, broker %d: got %q, want %d lines", test.name, victim, got, test.want)
				}
				c.Heal(victim)
			})
		}
	}
}

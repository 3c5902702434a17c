package node

import (
	"time"

	"ottla/internal/node/config"
	"ottla/internal/node/membership"
)

// plainSettings returns manager.Options.Settings. It hides the secrets.
func plainSettings(c *config.Config) map[string]string {
	out := map[string]string{}
	for _, v := range c.Values() {
		out[v.Key.Name] = v.Shown()
	}
	return out
}

// commitLatency implements manager.Options.CommitLatency with the mean of the commits so far. The first write to an
// idle store does not wait for the interval between commits, but those of a busy producer do.
func (m migrationHost) commitLatency() (latency time.Duration) {
	if n, took := m.home.metrics.Log.Commits(); n > 0 {
		latency = took / time.Duration(n)
	}
	if m.home.mode != modeSingle {
		latency = max(latency, membership.CommitInterval(m.home.config))
	}
	return latency
}

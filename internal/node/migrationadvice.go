package node

import (
	"time"

	"ottla/internal/node/membership"
)

// plainSettings implements manager.Options.Settings. It hides the secrets.
func (h *home) plainSettings() map[string]string {
	out := map[string]string{}
	for _, v := range h.config.Values() {
		out[v.Key.Name] = v.Shown()
	}
	return out
}

// commitLatency implements manager.Options.CommitLatency with the mean of the commits so far. The first write to an
// idle store does not wait for the interval between commits, but those of a busy producer do.
func (h *home) commitLatency() (latency time.Duration) {
	if n, took := h.metrics.Log.Commits(); n > 0 {
		latency = took / time.Duration(n)
	}
	if h.mode != modeSingle {
		latency = max(latency, membership.CommitInterval(h.config))
	}
	return latency
}

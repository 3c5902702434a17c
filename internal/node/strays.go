package node

import "strings"

// StraySuffix ends the name of a partition directory that was moved aside because the catalog has no topic for it.
const StraySuffix = "-stray"

// reportStrays counts the partitions that were moved aside as losses, because clients can no longer read their records.
func (h *home) reportStrays() {
	names, err := h.fs.List(h.dir)
	if err != nil {
		h.logger.Warn("failed to look for partitions that belong to no topic", "dir", h.dir, "error", err)
	}
	for _, name := range names {
		if strings.HasSuffix(name, StraySuffix) {
			h.metrics.Log.Losses.Inc()
			h.logger.Warn("a partition belongs to no topic, so clients cannot read its records; delete it if you do not need them", "dir", name)
		}
	}
}

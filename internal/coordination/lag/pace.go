package lag

// The timestamps of a backfill are old, so its reader is always near retention by them. What distinguishes it from a
// group that is days behind is how long the records have waited since they arrived.

const (
	// promptMillis is how long records may wait for a group that keeps up. It covers a commit interval of a minute, and
	// the measurements before and after it.
	promptMillis = 2 * 60_000
	// patienceShare is the part of the time until retention that they may wait instead, while the group advances.
	patienceShare = 0.25
)

// pace times how long a group takes to reach an earlier end of the log.
type pace struct {
	target endSample
	// took is the time that the group needed for the previous target. It is valid if known is set.
	took  int64
	known bool
}

// update records a response and its figures, and reports whether the group keeps up.
func (c *pace) update(now int64, p *Probe, f figures) (keepsUp bool) {
	current := endSample{at: now, end: p.End}
	reachedTarget := p.Position >= p.Start && p.Next.Offset >= c.target.end // by reading, not through retention
	switch {
	case f.lag == 0:
		*c = pace{target: current, known: true}
	case !current.continues(c.target):
		*c = pace{target: current}
	case reachedTarget:
		*c = pace{target: current, took: now - c.target.at, known: true}
	}
	return c.known && float64(max(c.took, now-c.target.at)) <= waitLimit(f)
}

// waitLimit returns how long records may wait for a group that keeps up.
func waitLimit(f figures) float64 {
	limit := float64(promptMillis)
	if f.deadline.applies {
		limit = min(limit, f.deadline.retention*urgentShare)
	}
	if f.deadline.applies && f.stalled < promptMillis {
		limit = max(limit, f.deadline.left*patienceShare)
	}
	return limit
}

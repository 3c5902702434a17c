package console

import (
	"math"
	"strconv"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/client/query"
)

// A flat lag can mean that a consumer keeps up, or that it hangs on a quiet topic. Only its position tells which. Ottla
// reports how long that has not moved. For other clusters, the console compares the positions that it has seen.

// stallKeep is how long a position is remembered after it was last seen, so that a later visit can compare it.
const stallKeep = time.Hour

// stalls tracks the positions that have a lag. All users share it, because each reads only the entries of positions
// that the broker has just shown to that user.
type stalls struct{ watched[standstill] }

// standstill is a position that has not moved since it was first seen with a lag.
type standstill struct {
	progress, firstEnd int64
	since              time.Time
}

// observe records a position with a lag. It returns the seconds for which that has not moved, or query.Unknown if that
// does not show whether the group is stuck.
func (s *stalls) observe(group string, p query.Position, now time.Time) int64 {
	progress := p.End - p.Lag() // For a share group, this also counts the finished records after its start offset.
	if p.Uncommitted() {
		progress = query.Unknown
	}
	seconds := int64(query.Unknown)
	s.update(seriesKey{group, p.Topic, strconv.Itoa(int(p.Partition))}, now, func(state *standstill) {
		if state.since.IsZero() || state.progress != progress || p.End < state.firstEnd {
			*state = standstill{progress: progress, firstEnd: p.End, since: now}
		}
		if p.Uncommitted() && p.End == state.firstEnd { // The group may have started at the end.
			state.since = now
			return
		}
		seconds = int64(now.Sub(state.since).Seconds())
	})
	if p.Lag() == 1 && seconds >= query.StallSecondsMin { // A group that has read a transaction stops at its marker.
		return query.Unknown
	}
	return seconds
}

// observeReaders records the positions of a round of the sampler.
func (s *stalls) observeReaders(readers map[string][]query.Reader, now time.Time) {
	for _, groups := range readers {
		for _, g := range groups {
			for _, p := range g.Positions {
				if p.Lag() > 0 {
					s.observe(g.Group, p, now)
				}
			}
		}
	}
}

// wait is what the broker and the console know of the unread records in some partitions of a group.
type wait struct {
	query.Waiting
	hasMembers bool
	unread     bool // a partition may have unread records
	doubtful   bool // in such a partition, it is unknown whether the group advances
}

// waitOf adds the console's own observations of positions to the broker's figures for them.
func (s *stalls) waitOf(d *query.GroupDetail, positions []query.Position, reported query.Waiting, now time.Time) wait {
	w := wait{Waiting: reported, hasMembers: len(d.Members) > 0}
	for _, p := range positions {
		if p.Lag() <= 0 || d.HasReadAll(p.TopicPartition) || d.IsFaustChangelog(p.Topic) {
			continue
		}
		w.unread = true
		// The members no longer subscribe to the topic, so a position that does not move is no stall.
		if d.HasLeft(p.Topic) {
			w.doubtful = true
			continue
		}
		seconds := s.observe(d.Name, p, now)
		if !p.Uncommitted() {
			seconds = max(seconds, d.WaitingAt(p.TopicPartition).StalledSeconds)
		}
		w.doubtful = w.doubtful || seconds == query.Unknown
		if seconds > w.StalledSeconds {
			w.StalledSeconds = seconds
			w.Topic = p.Topic
		}
	}
	return w
}

func (r *request) groupWait(d *query.GroupDetail) wait {
	return r.console.stalls.waitOf(d, d.Positions, d.Waiting(), time.Now())
}

// Stall returns a phrase for a stall, or "" if there is none.
func (w wait) Stall() string {
	span := phrase.Span(float64(w.StalledSeconds))
	switch {
	case !w.IsStalled():
		return ""
	case w.hasMembers:
		return "stalled for " + span
	}
	return "no progress for " + span // This is normal for a job that runs at night.
}

// IsStuck reports whether the group has members, and still does not advance.
func (w wait) IsStuck() bool { return w.hasMembers && w.IsStalled() }

// outlook is like the function outlook, but calls a lag steady only if the group is known to advance.
func (w wait) outlook(lag int64, t Trend) string {
	isFlat := math.Abs(t.PerSecond) < steadyRateMax
	switch {
	case w.IsStalled() && t.PerSecond >= steadyRateMax:
		return w.Stall() + ", " + outlook(lag, t)
	case w.IsStalled():
		return w.Stall()
	case lag <= 0 || !isFlat:
		return outlook(lag, t)
	case !w.unread:
		return outlook(0, t)
	case w.doubtful && t.Known:
		return "unchanged"
	}
	return outlook(lag, t)
}

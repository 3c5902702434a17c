package node

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"time"

	"ottla/internal/storage/seglog"
)

const (
	// futureRepeat is the time after which a partition that is still blocked is logged again.
	futureRepeat = time.Hour
	// futureLinesMax limits a home's lines per logWindow. One faulty producer can block every partition of a topic.
	futureLinesMax = 10
)

// futureWarnings logs the partitions whose retention is blocked by a timestamp in the future. The logger's own limit
// would let the same partitions through after each check, and never the others. Here they take turns.
type futureWarnings struct {
	mu    sync.Mutex
	found []blockedPartition // in the current check

	loggedAt    map[string]time.Time // of the partitions that were blocked in the previous check
	windowStart time.Time
	lines       int // since windowStart
}

type blockedPartition struct {
	*seglog.FutureSegment
	name     string
	loggedAt time.Time // zero if never
}

// add reports a blocked partition during a check of retention. It is safe for concurrent use.
func (w *futureWarnings) add(name string, s *seglog.FutureSegment) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.found = append(w.found, blockedPartition{FutureSegment: s, name: name, loggedAt: w.loggedAt[name]})
}

// log ends a check, and logs the partitions that have waited longest.
func (w *futureWarnings) log(logger *slog.Logger, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if now.Sub(w.windowStart) >= logWindow {
		w.windowStart = now
		w.lines = 0
	}
	slices.SortFunc(w.found, func(a, b blockedPartition) int {
		return cmp.Or(a.loggedAt.Compare(b.loggedAt), cmp.Compare(a.name, b.name))
	})
	// A new map forgets the partitions that are no longer blocked.
	w.loggedAt = map[string]time.Time{}
	for _, p := range w.found {
		if w.lines < futureLinesMax && now.Sub(p.loggedAt) >= futureRepeat {
			logger.Warn("a record with a future timestamp blocks retention by time; set retention.bytes, or delete its segment",
				"partition", p.name, "largest_timestamp", p.Largest.UTC().Format(time.RFC3339), "segment_end", p.End,
				"blocked_partitions", len(w.found))
			w.lines++
			p.loggedAt = now
		}
		if !p.loggedAt.IsZero() {
			w.loggedAt[p.name] = p.loggedAt
		}
	}
	w.found = nil
}

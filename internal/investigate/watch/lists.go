package watch

import (
	"maps"
	"slices"
	"time"

	"ottla/internal/investigate/evidence"
)

// listPause is how long a broker gets no request for a list after it has failed to send one. The list may have caused
// an OutOfMemoryError, which each further scan would repeat.
const listPause = 24 * time.Hour

// noLists holds the time at which each broker last failed to send a list.
type noLists map[int32]time.Time

// brokers returns the brokers whose pause is not over.
func (n noLists) brokers(now time.Time) []int32 {
	maps.DeleteFunc(n, func(_ int32, failed time.Time) bool { return now.Sub(failed) >= listPause })
	return slices.Sorted(maps.Keys(n))
}

// noteListFailures starts a pause for each broker that failed to send a list during a scan.
func (w *Watch) noteListFailures(scan *evidence.Scan, now time.Time) {
	if w.noLists == nil {
		w.noLists = noLists{}
	}
	for i := range scan.Brokers {
		if b := &scan.Brokers[i]; b.ListFailure != "" {
			w.noLists[b.ID] = now
			w.logf("broker %d may be short of memory (%s); its producers, transactions and groups will not be listed for %.0f hours",
				b.ID, b.ListFailure, listPause.Hours())
		}
	}
}

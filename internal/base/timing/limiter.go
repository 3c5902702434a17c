package timing

import (
	"sync"
	"time"
)

// Limiter allows one event per period, such as a log line that clients can trigger, and counts the others. The zero
// Limiter is ready, and is safe for concurrent use.
type Limiter struct {
	mu      sync.Mutex
	last    time.Time // of the last allowed event
	omitted int
}

// Allow reports whether period has passed since the last allowed event. If so, it also returns the number of events
// that were not allowed in between.
func (l *Limiter) Allow(period time.Duration) (omitted int, allowed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if !l.last.IsZero() && now.Sub(l.last) < period {
		l.omitted++
		return 0, false
	}
	omitted = l.omitted
	l.last = now
	l.omitted = 0
	return omitted, true
}

package timing

import "time"

// Backoff computes the pauses after repeated failures. The zero value has seen none.
type Backoff struct {
	pause time.Duration
	until time.Time
}

// Next records a failure, and returns the pause after it. That is first, or twice the last pause, up to limit. A
// failure counts as a repetition unless a minute, or limit if that is longer, has passed since the end of that pause.
func (b *Backoff) Next(now time.Time, first, limit time.Duration) time.Duration {
	if now.Sub(b.until) >= max(limit, time.Minute) {
		b.pause = 0
	}
	b.pause = min(max(2*b.pause, first), limit)
	b.until = now.Add(b.pause)
	return b.pause
}

// Pausing reports whether the pause after the last failure is still in progress.
func (b Backoff) Pausing(now time.Time) bool { return now.Before(b.until) }

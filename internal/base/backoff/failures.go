package backoff

import "time"

// Failures computes the pauses for a caller that cannot tell when a success has lasted, and so has no moment to reset
// them. It forgets its failures after a quiet time. The zero value has seen none.
type Failures struct {
	pause time.Duration
	until time.Time
}

// Next records a failure, and returns the pause after it. That is first, or twice the last pause, up to limit. A
// failure counts as a repetition unless a minute, or limit if that is longer, has passed since the end of that pause.
func (f *Failures) Next(now time.Time, first, limit time.Duration) time.Duration {
	if now.Sub(f.until) >= max(limit, time.Minute) {
		f.pause = 0
	}
	f.pause = min(max(Doubled(f.pause, 1, limit), first), limit)
	f.until = now.Add(f.pause)
	return f.pause
}

// Pausing reports whether the pause after the last failure is still in progress.
func (f Failures) Pausing(now time.Time) bool { return now.Before(f.until) }

// Package backoff computes the pauses between retries, which double up to a limit.
package backoff

import "time"

// Pauses is a sequence of pauses for one retry loop. It is not safe for concurrent use.
type Pauses struct {
	first time.Duration
	limit time.Duration
	next  time.Duration
}

// Doubling returns a sequence that starts at first. Each later pause is twice the one before it, up to limit.
func Doubling(first, limit time.Duration) Pauses {
	return Pauses{first: first, limit: limit, next: first}
}

// Next returns the pause before the next retry, and advances the sequence.
func (p *Pauses) Next() time.Duration {
	pause := p.next
	p.next = Doubled(pause, 1, p.limit)
	return pause
}

// Reset starts the sequence again, usually after a success.
func (p *Pauses) Reset() { p.next = p.first }

// Doubled returns pause doubled n times, up to limit, for callers that count their failures anyway. A negative n counts
// as zero.
func Doubled(pause time.Duration, n int, limit time.Duration) time.Duration {
	n = max(n, 0)
	if pause > limit>>n { // Shifting the limit instead of the pause cannot overflow.
		return limit
	}
	return pause << n
}

// Package timing provides a sleep and a ticker loop that a context can cancel, and a limiter of events.
package timing

import (
	"context"
	"time"
)

// Sleep waits for d or until ctx is done, and reports whether ctx is still active. It creates no timer unless d is
// positive, because a timer that is already due can crash the race detector in a synctest bubble.
func Sleep(ctx context.Context, d time.Duration) bool {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}

// Every calls do at the end of each interval, until ctx is done. The interval must be positive.
func Every(ctx context.Context, interval time.Duration, do func(now time.Time)) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for ctx.Err() == nil { // After a slow call, select alone would choose at random between the next one and the end.
		select {
		case now := <-ticker.C:
			do(now)
		case <-ctx.Done():
			return
		}
	}
}

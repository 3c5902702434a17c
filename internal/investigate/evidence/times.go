package evidence

import (
	"math"
	"time"
)

// Records and JSON have times in Unix ms, and lengths of time in seconds. This file turns those into durations.

const (
	// DurationMax limits the durations of this package, so that the sum of two cannot overflow.
	DurationMax = 100 * 365 * 24 * time.Hour
	// FutureSlack is how far a timestamp may be ahead of the clock before it counts as one from the future.
	FutureSlack = time.Hour
)

// Duration returns a number of seconds as a duration. It returns 0 for NaN.
func Duration(seconds float64) time.Duration {
	if math.IsNaN(seconds) {
		return 0
	}
	limit := DurationMax.Seconds()
	return time.Duration(math.Round(max(min(seconds, limit), -limit) * float64(time.Second)))
}

// Between returns the time from one Unix ms to another.
func Between(from, to int64) time.Duration {
	limit := float64(DurationMax.Milliseconds())
	return time.Duration(max(min(float64(to)-float64(from), limit), -limit)) * time.Millisecond
}

// AgeClass returns the index of an age in ProducerSet.Ages. A negative age is in the first class.
func AgeClass(age time.Duration) int {
	for i, limit := range AgeLimits {
		if age < limit {
			return i
		}
	}
	return len(AgeLimits)
}

// FutureEntries returns the batches of a tail that are dated in the future and have a producer id, and the latest of
// their dates. Other batches create no entry. Unless the tail lists all its producers, the results are upper bounds.
func (t *Tail) FutureEntries() (batches, latest int64) {
	batches = min(t.Future, t.Idempotent)
	latest = t.FutureTime
	if len(t.Producers) > 0 && t.ProducersLeftOut == 0 {
		listed := int64(0)
		latest = 0
		for _, p := range t.Producers {
			if Between(t.At.UnixMilli(), p.LastTime) > FutureSlack {
				listed += int64(p.Batches)
				latest = max(latest, p.LastTime)
			}
		}
		batches = min(batches, listed)
	}
	if batches <= 0 {
		return 0, 0
	}
	return batches, latest
}

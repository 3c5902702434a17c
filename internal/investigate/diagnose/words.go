package diagnose

import (
	"fmt"
	"math"
	"time"

	"ottla/internal/phrase"
)

// moment is a time in a sentence; it has the day and the year only if they are not those of now.
func moment(t, now time.Time) string {
	t, now = t.UTC(), now.UTC()
	switch {
	case t.Year() != now.Year():
		return t.Format("2 Jan 2006 15:04 UTC")
	case t.YearDay() != now.YearDay():
		return t.Format("2 Jan 15:04 UTC")
	}
	return t.Format("15:04 UTC")
}

// brokerName names a broker in a sentence. The files of a dead one may not tell its number.
func brokerName(id int32) string {
	if id < 0 {
		return "the broker"
	}
	return fmt.Sprintf("broker %d", id)
}

// finite keeps nonsense in evidence out of the verdict.
func finite(n float64) float64 {
	switch {
	case math.IsNaN(n):
		return 0
	case n > 1e300:
		return 1e300
	case n < -1e300:
		return -1e300
	}
	return n
}

// partWords compares a size with the whole that follows it: "40 % of", "8.1 times".
func partWords(share float64) string {
	if share > 1 {
		return phrase.Number(share) + " times"
	}
	return phrase.Percent(share) + " of"
}

package past

import "time"

// This file decides whether a leak has stopped. The newest records, a history and a comparison of two scans only supply
// windows and silences.

const (
	// A window is silent if it should have silentItems new items, and has at most strayPart of those.
	silentItems = 10
	strayPart   = 0.05
	// After LongQuiet without a new producer, neither a failed broker nor a wrong client clock can explain the
	// pause.
	LongQuiet = time.Hour
)

// A Window is a time for which the new items are known, or an upper bound of them.
type Window struct {
	From, To time.Time
	Seen     float64
}

func (w Window) length() time.Duration { return max(w.To.Sub(w.From), 0) }

// RulesOut reports whether w has too few items for a leak with the given rate. It is the only test for a silence.
func (w Window) RulesOut(rate float64) bool {
	expected := rate * w.length().Seconds()
	return expected >= silentItems && w.Seen <= max(strayPart*expected, 1)
}

// A Silence is the time since the last new item of a leak. The zero value means that none was seen.
type Silence struct {
	From, To time.Time
	// Witnessed is set if all brokers were seen to be up at its end, so that no outage explains it.
	Witnessed bool
}

func (s Silence) exists() bool { return !s.From.IsZero() }

// Stops reports whether s is the end of a leak whose pauses last at most patience. It is the only test for that.
func (s Silence) Stops(patience time.Duration) bool {
	length := max(s.To.Sub(s.From), 0)
	return s.exists() && length >= patience && (s.Witnessed || length > LongQuiet)
}

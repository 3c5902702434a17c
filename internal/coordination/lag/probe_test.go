package lag

import (
	"context"
	"testing"

	"ottla/internal/storage/partition"
)

func TestOnlyStuckSearchesArePaused(t *testing.T) {
	expired, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	for name, c := range map[string]struct {
		err   error
		stuck bool
		want  Outcome
	}{
		"stuck until the deadline":   {expired.Err(), true, Unreadable},
		"started late, or advancing": {expired.Err(), false, Measured},
		"slow, but complete":         {nil, true, Measured},
	} {
		if got := outcomeOf(expired, c.err, c.stuck); got != c.want {
			t.Errorf("%s: got outcome %d, want %d", name, got, c.want)
		}
	}
}

func TestProgressOfSearch(t *testing.T) {
	previous := partition.Search{From: 500, Offset: 900}
	for name, c := range map[string]struct {
		next partition.Search
		want bool
	}{
		"continued":                   {partition.Search{From: 500, Offset: 901}, true},
		"continued without progress":  {previous, false},
		"rewound":                     {partition.Search{From: 100, Offset: 300}, true},
		"rewound without progress":    {partition.Search{From: 100, Offset: 100}, false},
		"overtaken, without progress": {partition.Search{From: 1000, Offset: 1000}, false},
	} {
		if got := hasAdvanced(previous, c.next); got != c.want {
			t.Errorf("%s: hasAdvanced = %t, want %t", name, got, c.want)
		}
	}
}

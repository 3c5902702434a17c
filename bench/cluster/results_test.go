package main

import (
	"io"
	"testing"
	"time"
)

func TestLimits(t *testing.T) {
	perSecond := func(units, insertSeconds float64) result {
		return result{Seconds: 1, Units: units, InsertSeconds: insertSeconds}
	}
	for name, c := range map[string]struct {
		all results
		met bool
	}{
		"fast bucket":      {results{"bucket/java-1": {Seconds: 5, Units: 3.6, Commits: 51}}, true},
		"slow bucket":      {results{"bucket/java-1": {Seconds: 5, Units: 3.4, Commits: 50}}, false},
		"too many commits": {results{"bucket/java-1": {Seconds: 5, Units: 3.6, Commits: 52}}, false},
		"more requests than before": {results{
			"bucket/java-1": {Seconds: 1, Units: 1, Requests: 30}, "before/java-1": {Seconds: 1, Units: 0.5, Requests: 14},
		}, false},
		"faster than a cold Kafka": {results{
			"postgres/spread": perSecond(9, 0), "kafka/spread": {Seconds: 1, Units: 5, CompilerShare: 0.85},
		}, false},
		"as fast as Kafka":     {results{"postgres/spread": perSecond(5, 0), "kafka/spread": perSecond(5, 0)}, true},
		"slower than Kafka":    {results{"postgres/spread": perSecond(4, 0), "kafka/spread": perSecond(5, 0)}, false},
		"near a slow INSERT":   {results{"postgres/send": perSecond(250, 0.003), "kafka/send": perSecond(400, 0)}, true},
		"far from slow INSERT": {results{"postgres/send": perSecond(200, 0.003), "kafka/send": perSecond(400, 0)}, false},
		"near a fast INSERT":   {results{"postgres/send": perSecond(390, 0.002), "kafka/send": perSecond(400, 0)}, false},
	} {
		if err := c.all.checkLimits(io.Discard); (err == nil) != c.met {
			t.Errorf("%s: got %v, want met = %t", name, err, c.met)
		}
	}
}

func TestParseStat(t *testing.T) {
	cpu, err := parseStat("71 (a) b) S 70 71 71 0 -1 4194560 9 9 9 9 1 20 300 4000 20 0 1 0 5\n")
	if cpu != 43210*time.Millisecond || err != nil {
		t.Errorf("got %v, %v", cpu, err)
	}
}

package main

import (
	"math"
	"testing"

	"ottla/test/cluster/delayed"
)

func TestLimits(t *testing.T) {
	rounds := func(limit float64, rates ...float64) (r tally) {
		for _, rate := range rates {
			r.Rounds = append(r.Rounds, tally{Seconds: 1, Units: rate, BrokerSeconds: 1, Limit: limit})
		}
		return r
	}
	cold := rounds(0, 5)
	cold.CompilerShare = 0.85
	floors := []floor{{onPostgres, "spread", false, 0.8}, {onPostgres, "send", false, 0.6}, {onPostgres, "java-12", true, 0.9}}
	for name, c := range map[string]struct {
		all clusterResults
		met bool
	}{
		"fast bucket":      {clusterResults{"bucket/java-1": {Seconds: 5, Units: 3.6, Commits: 51}}, true},
		"slow bucket":      {clusterResults{"bucket/java-1": {Seconds: 5, Units: 0.4, Commits: 50}}, true},
		"too many commits": {clusterResults{"bucket/java-1": {Seconds: 5, Units: 4, Commits: 52}}, false},
		"more requests than before": {clusterResults{
			"bucket/java-1": {Seconds: 1, Units: 1, Requests: 30}, "before/java-1": {Seconds: 1, Units: 0.5, Requests: 14},
		}, false},
		"faster than a cold Kafka": {clusterResults{"postgres/spread": rounds(0, 9), "kafka/spread": cold}, false},
		"slower than Kafka":        {clusterResults{"postgres/spread": rounds(0, 4), "kafka/spread": rounds(0, 5)}, true},
		"one bad round":            {clusterResults{"postgres/spread": rounds(0, 1, 4, 4), "kafka/spread": rounds(0, 5, 5, 5)}, true},
		"a bad median":             {clusterResults{"postgres/spread": rounds(0, 3, 9, 3), "kafka/spread": rounds(0, 5, 5, 5)}, false},
		"near the limit":           {clusterResults{"postgres/send": rounds(400, 250), "kafka/send": rounds(0, 900)}, true},
		"far from the limit":       {clusterResults{"postgres/send": rounds(400, 200), "kafka/send": rounds(0, 100)}, false},
		"as costly as Kafka":       {clusterResults{"postgres/java-12": rounds(0, 30), "kafka/java-12": rounds(0, 31)}, true},
		"more costly than before":  {clusterResults{"postgres/java-12": rounds(0, 20), "kafka/java-12": rounds(0, 31)}, false},
	} {
		if err := c.all.checkLimits(false, floors); (err == nil) != c.met {
			t.Errorf("%s: got %v, want met = %t", name, err, c.met)
		}
	}
}

func TestBucketLimits(t *testing.T) {
	s := &system{name: onBucket, rig: &rig{options: options{delays: delayed.S3()}}}
	want := map[string]float64{"java-1": 1.57, "java-12": 17.89, "java-tuned": 142.99, "send": 20, "offset": 20, "spread": 1.43}
	for _, l := range clusterLoads {
		if got := s.rateLimit(l, tally{}); math.Abs(got-want[l.name]) > 0.01 {
			t.Errorf("%s has the limit %.2f, want %.2f", l.name, got, want[l.name])
		}
	}
}

func TestEachRowHasAFloor(t *testing.T) {
	has := map[string]bool{}
	for _, f := range floors {
		if !f.cpu && f.share > 0 {
			has[key(f.system, f.row)] = true
		}
	}
	for _, l := range clusterLoads {
		if !has[key(onBucket, l.name)] || !has[key(onPostgres, l.name)] {
			t.Errorf("%s lacks a floor", l.name)
		}
	}
}

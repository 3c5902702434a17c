package main

import (
	"fmt"
	"slices"

	"ottla/bench/results"
	"ottla/test/cluster/delayed"
)

// floor is the lowest share that the median round of a row may have. The share of a round is its rate divided by its
// limit, or without one, by Kafka's rate in the round with the same number. For the processor time, it is Kafka's time
// divided by Ottla's.
type floor struct {
	system, row string
	cpu         bool
	share       float64
}

// floors has the worst round of each row when that was last improved, rounded down. A run prints its own worst rounds.
// Raise a floor after an improvement, but do not lower one to let a run pass.
var floors = []floor{
	{onBucket, "java-1", false, 0.50},
	{onBucket, "java-12", false, 0.52},
	{onBucket, "java-tuned", false, 0.35},
	{onBucket, "send", false, 0.49},
	{onBucket, "spread", false, 0.98},
	{onBucket, "offset", false, 0.49},
	{onBucket, "transaction", false, 0.21},
	{onPostgres, "java-1", false, 0.99},
	{onPostgres, "java-1", true, 1.48},
	{onPostgres, "java-12", false, 0.70},
	{onPostgres, "java-12", true, 0.92},
	{onPostgres, "java-tuned", false, 0.38},
	{onPostgres, "send", false, 0.52},
	{onPostgres, "spread", false, 0.27},
	{onPostgres, "offset", false, 0.46},
	{onPostgres, "transaction", false, 3.51},
}

// slowToWarm lists the rows in which Kafka's compilers stay near results.ColdShare throughout the warm-up. Their floors
// were measured that way too, so a cold Kafka does not make them undecided.
var slowToWarm = []string{"java-tuned", "transaction"}

// isPublishedSetup reports whether the servers are those for which the floors were measured.
func (o options) isPublishedSetup() bool {
	return o.delay == 0 && o.delays == delayed.S3() && len(o.settings) == 0
}

// checkFloor checks a row, if it was measured.
func (all clusterResults) checkFloor(c *limits, f floor) {
	r, found := all[key(f.system, f.row)]
	if !found || len(r.Rounds) == 0 {
		return
	}
	name := f.system + ", " + f.row
	measure := "the rate, as a share of Kafka's"
	limited := r.Rounds[0].Limit > 0 && !f.cpu
	if limited {
		measure = "the rate, as a share of its limit"
	} else if f.cpu {
		measure = "Kafka's processor time, as a share of Ottla's"
	}
	kafka := all[key(onKafka, f.row)]
	if !limited && len(kafka.Rounds) != len(r.Rounds) {
		fmt.Printf("%s: %s: not checked without kafka\n", name, measure)
		return
	}
	var shares []float64
	for i, round := range r.Rounds {
		switch {
		case limited:
			shares = append(shares, round.rate()/round.Limit)
		case f.cpu:
			shares = append(shares, kafka.Rounds[i].cpuMillis()/round.cpuMillis())
		default:
			shares = append(shares, round.rate()/kafka.Rounds[i].rate())
		}
	}
	slices.Sort(shares)
	median := (shares[(len(shares)-1)/2] + shares[len(shares)/2]) / 2
	met := median >= f.share
	cold := !limited && kafka.CompilerShare > results.ColdShare && !slices.Contains(slowToWarm, f.row)
	if met && cold && !c.countsOnly {
		c.missed = append(c.missed, fmt.Errorf("%s: undecided, because Kafka's compilers took %.0f %% of a core; raise --warm", name, 100*kafka.CompilerShare))
		return
	}
	c.limitRatio(fmt.Sprintf("%s: %s (%.3f in the worst round)", name, measure, shares[0]), median, f.share, met)
}

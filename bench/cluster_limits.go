package main

import (
	"errors"
	"fmt"
	"time"

	"ottla/bench/results"
)

const (
	// commitRateMax is the number of commits a second that the default of store.commit.interval.ms allows a volume.
	commitRateMax = 10
	// windowBytes is what a default Java producer has in flight for each partition: five batches of 16 records.
	windowBytes = 5 * 16 * 1000
	// tunedWindowBytes is what the tuned one has in flight to each broker: five requests of max.request.size.
	tunedWindowBytes = 5 * mib
)

// tally is the measurement of one load on one system.
type tally struct {
	Seconds, Units                 float64
	BrokerSeconds, DatabaseSeconds float64 // processor time
	Requests, Puts, Commits        int64   // to the bucket; the commits are the PUTs of log objects
	InsertSeconds                  float64 // the mean time of a bare INSERT, or 0
	WarmSeconds                    float64 // how long the load had run before
	CompilerShare                  float64 // the share of a core that the compilers of the JVMs took
	Limit                          float64 // of the rate of a round, or 0; see system.rateLimit
	Rounds                         []tally // nil in a round
}

func (r tally) rate() float64 { return r.Units / r.Seconds }

// add adds the counters of another part of the same measurement.
func (r *tally) add(part tally) {
	r.Seconds += part.Seconds
	r.Units += part.Units
	r.BrokerSeconds += part.BrokerSeconds
	r.DatabaseSeconds += part.DatabaseSeconds
	r.Requests += part.Requests
	r.Puts += part.Puts
	r.Commits += part.Commits
}

// cpuMillis returns the processor time of all servers for each unit.
func (r tally) cpuMillis() float64 { return 1000 * (r.BrokerSeconds + r.DatabaseSeconds) / r.Units }

// sample returns the tally of one round as it is stored.
func (r tally) sample(section string, l clusterLoad, kind results.Broker, round int) results.Sample {
	metric := rate
	limit := rateLimit
	if l.unit == "MB" {
		metric = throughput
		limit = throughputLimit
	}
	v := map[string]float64{metric.Name: r.rate(), cpuEach.Name: r.cpuMillis(), results.CompilerShare: r.CompilerShare}
	if r.InsertSeconds > 0 {
		v[insertTime.Name] = 1000 * r.InsertSeconds
	}
	if r.Limit > 0 {
		v[limit.Name] = r.Limit
	}
	return results.Sample{Section: section, Row: l.title, Broker: kind, Round: round, Values: v, Seconds: r.Seconds}
}

func (r tally) describe(l clusterLoad) string {
	text := fmt.Sprintf("%-11s %8.2f a second, %7.2f ms of processor time for each %s",
		l.name, r.rate(), r.cpuMillis(), l.unit)
	if r.DatabaseSeconds > 0 {
		text += fmt.Sprintf(" (PostgreSQL %.2f)", 1000*r.DatabaseSeconds/r.Units)
	}
	if r.Requests > 0 {
		text += fmt.Sprintf("; %d requests in %.1f s, with %d PUTs, %d to log/",
			r.Requests, r.Seconds, r.Puts, r.Commits)
	}
	if r.InsertSeconds > 0 {
		text += fmt.Sprintf("; a bare INSERT takes %.2f ms", 1000*r.InsertSeconds)
	}
	if r.CompilerShare > 0 {
		text += fmt.Sprintf("; after %.0f s of warm-up, the compilers took %.0f %% of a core", r.WarmSeconds, 100*r.CompilerShare)
	}
	return text
}

// rateLimit returns the highest rate that the store or the database allows a load in a round, or 0 if Kafka is the
// measure.
func (s *system) rateLimit(l clusterLoad, round tally) float64 {
	switch {
	case round.InsertSeconds > 0:
		return 1 / (float64(l.commits) * round.InsertSeconds)
	case s.name != onBucket || s.delays.Put <= 0:
		return 0
	case l.commits == 1:
		return 1 / s.delays.Put.Seconds()
	case l.commits > 1:
		return commitRateMax / float64(l.commits)
	case l.operation != "":
		return 0
	}
	window := l.partitions * windowBytes
	if l.settings == tunedProducer {
		window = clusterBrokers * tunedWindowBytes
	}
	object := window / min(l.partitions, clusterBrokers) // Each volume uploads its part.
	put := s.delays.Put + s.delays.PutPerMiB*time.Duration(object)/mib
	return float64(window) / 1e6 / put.Seconds()
}

// clusterResults holds a tally for each key.
type clusterResults map[string]tally

func key(system, row string) string { return system + "/" + row }

// checkLimits checks each limit whose results are present. It fails if one is missed or cannot be decided.
func (all clusterResults) checkLimits(countsOnly bool, floors []floor) error {
	c := limits{countsOnly: countsOnly}
	if r, found := all[key(onBucket, "java-1")]; found {
		// There can be a commit at each end of the measured time.
		c.limit("bucket, java-1: made", float64(r.Commits), commitRateMax*r.Seconds+1, "commits")
		if old, found := all[key(onBefore, "java-1")]; found {
			c.limit("bucket, java-1: for each MB, against before",
				float64(r.Requests)/r.Units, float64(old.Requests)/old.Units, "requests")
		}
	}
	for _, f := range floors {
		all.checkFloor(&c, f)
	}
	return errors.Join(c.missed...)
}

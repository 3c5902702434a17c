package forecast

import (
	"maps"
	"math"
	"slices"
	"time"

	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// This file has the two settings that limit the expired producers of a copy: a follower holds only those that it has
// copied since its last check, so it can check more often, or copy more slowly.

const (
	// copySpeed is the most producers that an unthrottled broker is assumed to copy in a second. One fetcher on a busy
	// machine with two cores copied 300,000.
	copySpeed = 1_000_000
	// quotaWindow is the period over which Kafka averages a throttled rate, to within a second. It forgets any excess
	// after that, so each fetcher gets a full response in each window, however low the rate is.
	quotaWindow = 10 * time.Second
	// These are the defaults of replica.fetch.max.bytes and replica.fetch.response.max.bytes. A throttle does not make
	// a response smaller.
	partitionFetchBytes = 1 << 20
	responseBytes       = 10 << 20
	// batchBytesMin is the size of a batch with one empty record.
	batchBytesMin = 68

	// A throttle must be catchUpFactor times the rate of new records, and end the copy within copyTimeMax.
	catchUpFactor = 2
	copyTimeMax   = calc.Week
	// throttleMax is the first rate that a plan tries, in bytes a second. Each later one is throttleStep of the last.
	throttleMax  = 1 << 30
	throttleStep = 0.8
	// plannedShare is the share of a heap that a plan may fill, so that it still fits by the next scan's estimate.
	plannedShare = 0.95
)

// checkIntervals are the intervals that a plan proposes. Each check visits all entries, so the longest comes first.
var checkIntervals = []time.Duration{time.Second, time.Second / 2, time.Second / 4}

// A CopyPace has the settings of a broker that limit the expired producers of a copy.
type CopyPace struct {
	Check     time.Duration
	Throttle  float64  // in bytes a second; 0 if there is none
	Throttled []string // the topics to which it applies
}

// A CopyPlan is a pace at which the copy of every broker fits into its heap.
type CopyPlan struct {
	CopyPace
	Bytes float64       // the largest heap that a broker then needs
	Takes time.Duration // set only with a throttle
}

// topicTraffic has the sizes of a topic with short-lived producers, on the broker that has most of it.
type topicTraffic struct {
	name      string
	bytesEach float64 // the least bytes of its log for one producer
	stored    float64 // in bytes; 0 if unknown
	written   float64 // in bytes a second
}

// trafficOf returns the topics of the partitions, in the order of their names.
func (f *Forecast) trafficOf(partitions []storedPartition) (out []topicTraffic) {
	reads := map[string][]*evidence.Tail{}
	for i := range partitions {
		reads[partitions[i].Topic] = nil
	}
	for _, tails := range [][]evidence.Tail{f.Scan.Tails, f.Scan.Bursts} {
		for i := range tails {
			if known, wanted := reads[tails[i].Topic]; wanted {
				reads[tails[i].Topic] = append(known, &tails[i])
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(reads)) {
		out = append(out, f.trafficIn(f.FactsFor(name), reads[name]))
	}
	return out
}

func (f *Forecast) trafficIn(t *past.Topic, reads []*evidence.Tail) topicTraffic {
	var bytes, records float64
	var sizes []float64
	current := map[int32]float64{} // the bytes a second of each partition
	for _, r := range reads {
		bytes += float64(r.Bytes)
		records += float64(r.To - r.From)
		// The batches of healthy producers show nothing of those of the leak.
		if births := r.Births(); births >= past.NewbornFew && births*setup.BatchesRemembered >= r.Batches {
			sizes = append(sizes, float64(r.Bytes)/float64(r.Batches))
		}
		span := max(f.Scan.Ended.Sub(time.UnixMilli(r.FirstTime)), time.Second)
		current[r.Partition] = max(current[r.Partition], float64(r.Bytes)/span.Seconds())
	}
	x := topicTraffic{name: t.Name, bytesEach: batchBytesMin}
	if len(sizes) > 0 {
		x.bytesEach = max(slices.Min(sizes), batchBytesMin)
	}
	perRecord := bytes / max(records, 1)
	stored := map[int32]float64{}
	written := map[int32]float64{}
	for _, p := range f.Partitions[t.Name] {
		rate := max(current[p.Index], perRecord*float64(p.Bound())/f.Life.Stay().Seconds())
		if t.LeavesProducers() && !t.Trend.Stopped() { // The scan may fall into a pause.
			rate = max(rate, t.Shares[p.Index]*t.Trend.Mean*x.bytesEach)
		}
		for _, id := range p.Replicas {
			stored[id] += perRecord * float64(p.End-p.Start)
			written[id] += rate
			x.stored = max(x.stored, stored[id])
			x.written = max(x.written, written[id])
		}
	}
	return x
}

// PaceOf returns the settings that are in effect on a broker.
func (f *Forecast) PaceOf(broker int32) CopyPace {
	pace := CopyPace{Check: setup.CheckInterval, Throttle: setup.ThrottleOf(f.Scan, broker)}
	if f.Life.Dynamic {
		pace.Check = setup.CheckOf(f.Scan, broker)
	}
	for _, t := range f.traffic {
		if pace.Throttle > 0 && setup.ThrottlesFollowers(f.FactsFor(t.name).Topic) {
			pace.Throttled = append(pace.Throttled, t.name)
		}
	}
	return pace
}

// fetchBytes returns the size of the responses that a broker can be appending at once.
func (f *Forecast) fetchBytes(c *copyLoad) float64 {
	return min(float64(c.partitions)*partitionFetchBytes, float64(f.fetchers())*responseBytes)
}

// betweenChecks returns the most expired entries that a broker copies between two checks.
func (f *Forecast) betweenChecks(c *copyLoad, pace CopyPace, unseen float64) float64 {
	free := unseen
	throttled := 0.0
	bytesEach := math.Inf(1)
	for _, t := range f.traffic {
		if slices.Contains(pace.Throttled, t.name) {
			throttled += c.expired[t.name]
			bytesEach = min(bytesEach, t.bytesEach)
		} else {
			free += c.expired[t.name]
		}
	}
	windows := 1 + pace.Check.Seconds()/quotaWindow.Seconds()
	allowed := windows * (pace.Throttle*quotaWindow.Seconds() + f.fetchBytes(c))
	return min(free+min(throttled, allowed/bytesEach), copySpeed*pace.Check.Seconds())
}

// CopyTime returns how long a throttled copy can take, and whether it is sure to catch up with the new records.
func (f *Forecast) CopyTime(pace CopyPace) (takes time.Duration, catchesUp bool) {
	var stored, written float64
	for _, t := range f.traffic {
		if slices.Contains(pace.Throttled, t.name) {
			stored += t.stored
			written += t.written
		}
	}
	if stored <= 0 || pace.Throttle <= catchUpFactor*written {
		return 0, false
	}
	return evidence.Duration(stored / (pace.Throttle - written)), true
}

// planCopy returns the fastest pace at which all copies of the topics fit, or nil if there is none.
func (f *Forecast) planCopy(topics []string) *CopyPlan {
	place := setup.PlaceOf(f.Scan.Brokers)
	check := f.Life.Check()
	// The key exists from 3.4 on. It is internal, so a managed service does not offer it.
	if f.Life.Dynamic && f.Life.Longest == 0 && !place.Managed() {
		for _, interval := range checkIntervals {
			if plan := f.planAt(CopyPace{Check: interval}); plan != nil {
				return plan
			}
		}
		check = min(check, checkIntervals[0])
	}
	if place.Provided() || !f.Source.Present {
		return nil
	}
	for rate := float64(throttleMax); rate >= 1; rate = math.Floor(rate * throttleStep) {
		pace := CopyPace{Check: check, Throttle: rate, Throttled: topics}
		takes, catchesUp := f.CopyTime(pace)
		if !catchesUp || takes > copyTimeMax {
			break
		}
		if plan := f.planAt(pace); plan != nil {
			plan.Takes = takes
			return plan
		}
	}
	return nil
}

// planAt returns nil unless the copy of every broker fits at this pace.
func (f *Forecast) planAt(pace CopyPace) *CopyPlan {
	plan := &CopyPlan{CopyPace: pace}
	for i := range f.Heaps {
		bytes := f.copyHeap(&f.Heaps[i], pace, 0)
		if bytes > plannedShare*f.Heaps[i].JudgedMax {
			return nil
		}
		plan.Bytes = max(plan.Bytes, bytes)
	}
	return plan
}

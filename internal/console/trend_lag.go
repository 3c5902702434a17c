package console

import (
	"math"
	"slices"
	"time"
)

// The lag of a consumer that keeps up is a saw-tooth: it rises until the next commit, and then drops. The slope between
// two samples therefore means nothing. But the lowest and the highest lag are the same in every window that is longer
// than the commit interval, so the trend compares these between the oldest and the newest window.
//
// Samples that are almost in step with the commits see the saw-tooth as a slow drift. The lag alone cannot tell that
// from a real change, so the margin of error comes from the records that are written between two samples.
const (
	lagBucket = 5 * time.Second
	// The lengths of a window, of the shortest observation that is compared, and of the longest, in buckets.
	lagWindow     = 13
	lagBucketsMin = 16
	lagBucketsMax = 28
	// commitIntervalMax is the longest commit interval that a window covers.
	commitIntervalMax = lagWindow * lagBucket
	// lagFallMin is how long a lag must be observed before a fall counts. That takes a page two refreshes, of which
	// one shows the rise of a saw-tooth.
	lagFallMin = 3 * time.Second
	// A change counts if it is lagMargin times what the timing of commits and samples explains, plus lagNoise records.
	lagMargin, lagNoise = 1.5, 2
)

// lagRange summarizes the samples of one bucket. Lags are relative to the first sample, so that float32 suffices.
type lagRange struct {
	number    int32
	low, high float32
	written   float32 // the most records that were written from one sample to the next
	riseRate  float32 // the fastest increase of the lag from one sample to the next, per second
}

// lagTrend finds the trend of one lag.
type lagTrend struct {
	first, last sample
	end         float64    // at the last sample
	buckets     []lagRange // oldest first; only those that have samples
	refreshes   int        // the number of samples that came within lagFallMin of the previous one
}

// observe adds a sample. end is the sum of the end offsets from which lag was computed.
func (l *lagTrend) observe(lag, end float64, now time.Time) Trend {
	// A longer gap could hide a whole commit interval, so the observation starts anew.
	if l.buckets == nil || now.Sub(l.last.at) > commitIntervalMax {
		*l = lagTrend{first: sample{lag, now}, last: sample{lag, now}, end: end}
	} else if now.Sub(l.last.at) <= lagFallMin {
		l.refreshes++
	}
	age := now.Sub(l.first.at)
	value := float32(lag - l.first.value)
	number := int32(age / lagBucket)
	if len(l.buckets) == 0 || l.buckets[len(l.buckets)-1].number < number {
		l.buckets = slices.DeleteFunc(l.buckets, func(b lagRange) bool { return b.number <= number-lagBucketsMax })
		l.buckets = append(l.buckets, lagRange{number: number, low: value, high: value})
	}
	b := &l.buckets[len(l.buckets)-1]
	rise := float32(lag - l.last.value)
	b.low = min(b.low, value)
	b.high = max(b.high, value)
	b.written = max(b.written, float32(end-l.end))
	b.riseRate = max(b.riseRate, rise/float32(max(now.Sub(l.last.at), time.Millisecond).Seconds()))
	l.last = sample{lag, now}
	l.end = end
	return l.trend(value, number, age)
}

// trend evaluates the buckets. The latest sample has the given value, and is in the bucket with the given number.
func (l *lagTrend) trend(value float32, number int32, age time.Duration) Trend {
	oldest := l.buckets[0].number
	oldLow, oldHigh := l.extremes(oldest, oldest+lagWindow-1)
	low, high := l.extremes(number-lagWindow, number)
	// Samples miss the tip of a tooth by up to the records written between two of them. The largest such number is
	// ignored, because it may be a single burst.
	var largest, written, riseRate float32
	active := false // records were written recently
	for _, b := range l.buckets {
		written = max(written, min(largest, b.written)) // the second largest so far
		largest = max(largest, b.written)
		riseRate = max(riseRate, b.riseRate)
		active = active || (b.written > 0 && b.number >= number-2)
	}
	slope := func(change float32, buckets int32) Trend {
		return Trend{Known: true, PerSecond: float64(change) / (float64(max(buckets, 1)) * lagBucket.Seconds())}
	}
	enough := number+1 >= lagBucketsMin
	noise := lagMargin*written + lagNoise
	lows := low.low - oldLow.low
	highs := high.high - oldHigh.high
	// A few samples that are far apart can miss every rise of a saw-tooth.
	riseKnown := enough || (age >= lagFallMin && l.refreshes >= 2)
	// tooth is the most that the lag can rise between two commits. If no sample has seen a whole rise, commits are less
	// than two samples apart.
	tooth := max(riseRate*float32(commitIntervalMax.Seconds()), 2*largest)
	windowFell := enough && max(lows, highs) < -noise && value < high.high
	windowRose := enough && min(lows, highs) > noise && value > low.low
	fellByMoreThanTooth := riseKnown && high.high-value > lagMargin*tooth+lagNoise
	switch {
	case windowFell:
		return slope(lows, low.number-oldLow.number)
	case fellByMoreThanTooth:
		return slope(value-high.high, number-high.number)
	case windowRose:
		return slope(highs, high.number-oldHigh.number)
	}
	// Even a constant lag needs enough samples: until then, a stuck consumer looks like one between two commits.
	return Trend{Known: enough, sawTooth: enough && active && high.high > low.low}
}

// extremes returns the buckets with the lowest and the highest lag in a range of numbers, which must contain a bucket.
func (l *lagTrend) extremes(from, to int32) (low, high lagRange) {
	low.low = math.MaxFloat32
	high.high = -math.MaxFloat32
	for _, b := range l.buckets {
		if b.number < from || b.number > to {
			continue
		}
		if b.low <= low.low {
			low = b
		}
		if b.high >= high.high {
			high = b
		}
	}
	return low, high
}

// pastTrend returns the trend of a lag for a page that was just opened. The samples of a history are too far apart to
// show a saw-tooth, so the trend is known only if the lag has changed by more than is written between two commits.
func pastTrend(lag, written *curve) Trend {
	const (
		steps = 4                // the distance between the two samples that are compared
		last  = historySteps - 2 // the current step may not have been sampled yet
	)
	change := lag[last] - lag[last-steps]
	tooth := slices.Max(written[last-steps-1:last+1]) * commitIntervalMax.Seconds()
	if math.Abs(change) > tooth+lagNoise { // false if a value is missing
		return Trend{Known: true, PerSecond: change / (steps * historyStep.Seconds())}
	}
	return Trend{}
}

// orPast returns past if t shows no movement. A page that has seen a constant lag may be between two bursts of writes.
func (t Trend) orPast(past Trend) Trend {
	if past.Known && t.PerSecond == 0 && !t.sawTooth {
		return past
	}
	return t
}

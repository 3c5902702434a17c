// Package curve models the creation of producer entries, transactional ids or consumer groups over time. A Curve is
// built from samples. Its Shape gives the start, the pauses and the rhythm of a leak, and its Forecast the future.
//
// The package is pure. Times are Unix seconds, and rates are per second.
package curve

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"ottla/internal/investigate/evidence"
)

const (
	minute = 60.0
	hour   = 60 * minute
	day    = 24 * hour
	week   = 7 * day
)

const (
	// A gap is a pause only if the samples would have shown pauseItems new items in it, at the rate of the neighbours
	// samples on one side. A Poisson process has such a gap less than once in a million.
	pauseItems = 25
	neighbours = 16
	// sideItemsMin is the number of seen items from which one side of a gap has a rate.
	sideItemsMin = 10
	// pauseSpans is the gap between two reads, in their spans, that proves a pause without a silent read in it. Reads
	// are spread by offset, so a steady log has them about one span apart.
	pauseSpans = 12
	// countMax keeps the sums of a corrupt recording finite.
	countMax = 1e13
)

// A step is a sample with new items, and the interval over which the curve spreads them.
type step struct {
	from, to    float64 // the interval
	first, last float64 // the times of the items that were seen
	count, seen float64
	span        float64 // see evidence.Sample
	variance    float64 // of count
	reach       float64 // span for a read of one partition, and 0 for a slot that covers all
	before      float64 // the sum of the earlier counts
}

// A Curve is the number of new items over time. The zero value has none.
type Curve struct {
	// From and To bound the period that the curve covers.
	From, To float64
	// Complete is set if there were no items before From.
	Complete bool
	steps    []step // in order, without overlap
}

// Of returns the curve of histories of one thing. The first takes precedence, and the others extend its period.
func Of(histories ...*evidence.History) *Curve {
	c := &Curve{}
	var samples []evidence.Sample
	var from, to int64
	for i, h := range histories {
		for _, x := range usable(h) {
			if i == 0 || x.To < from && !c.Complete || x.From > to {
				samples = append(samples, x)
			}
		}
		if i == 0 || h.From < from && !c.Complete {
			from, c.Complete = h.From, h.Complete
		}
		to = max(to, h.To)
	}
	c.From, c.To = seconds(from), seconds(max(from, to))
	slices.SortStableFunc(samples, func(a, b evidence.Sample) int { return cmp.Compare(a.From, b.From) })
	c.spread(c.addSteps(samples))
	return c
}

func seconds(ms int64) float64 { return float64(ms) / 1000 }

// usable returns the valid samples of the partitions that have new items. The silence of other partitions is no pause.
func usable(h *evidence.History) []evidence.Sample {
	active := map[int32]bool{}
	for _, x := range h.Samples {
		active[x.Partition] = active[x.Partition] || x.New > 0
	}
	return slices.DeleteFunc(slices.Clone(h.Samples), func(x evidence.Sample) bool {
		return !active[x.Partition] || !(x.Weight > 0) || x.New < 0 || x.To < x.From || x.To < h.From || x.From > h.To
	})
}

// addSteps adds a step for each sample with new items. For the gap before each step, and the one after the last, it
// returns the share of the records that silent reads covered there, or 0 if it has none.
func (c *Curve) addSteps(samples []evidence.Sample) (read []float64) {
	var total, previous, silent, shares float64
	for i, x := range samples {
		count := min(float64(x.New)*x.Weight, countMax)
		if x.New > 0 {
			c.steps = append(c.steps, step{
				first: max(seconds(x.From), c.From), last: min(seconds(x.To), c.To),
				count: count, seen: float64(x.New), span: max(seconds(x.Span), 0), before: total,
			})
			if s := &c.steps[len(c.steps)-1]; x.Partition >= 0 {
				s.reach = s.span
			}
			read = append(read, shares/max(silent, 1))
			total, silent, shares = total+count, 0, 0
		} else {
			silent, shares = silent+1, shares+1/x.Weight
		}
		// The differences between neighbours estimate the variance of a sample that is spread evenly. A jump in
		// the weights only marks a change in the spacing.
		if n := len(c.steps); i > 0 && n > 0 && math.Abs(math.Log2(x.Weight/samples[i-1].Weight)) < 2 {
			c.steps[n-1].variance += (count - previous) * (count - previous) / 2 * max(1-1/x.Weight, 0)
		}
		previous = count
	}
	return append(read, shares/max(silent, 1))
}

// spread sets the intervals of the steps. Neighbours share the gap between them, unless it is a pause.
func (c *Curve) spread(read []float64) {
	for i := range read {
		a, b := &step{last: c.From, from: c.From}, &step{first: c.To}
		if i > 0 {
			a = &c.steps[i-1]
		}
		if i < len(c.steps) {
			b = &c.steps[i]
		}
		gap := b.first - a.last
		if a.count+b.count == 0 {
			return
		}
		a.to = a.last + gap*a.count/(a.count+b.count)
		if b.from = a.to; c.isPause(i, a, b, read[i]) {
			a.to, b.from = a.last+min(a.margin(), gap/4), b.first-min(b.margin(), gap/4)
		}
		a.to = max(a.to, a.from)
		b.from = max(b.from, a.to)
	}
}

// margin returns how far the records that a step represents reach beyond those that were read, on each side.
func (s *step) margin() float64 {
	if s.count <= s.seen {
		return 0
	}
	return max(s.span-(s.last-s.first), 0) / 2
}

// isPause reports whether the gap between a and b, which is step i, is too long for chance and for the sampling.
func (c *Curve) isPause(i int, a, b *step, read float64) bool {
	gap := b.first - a.last
	if read == 0 {
		read = (a.seen + b.seen) / (a.count + b.count)
		unread := max(a.reach, b.reach, 2*a.margin(), 2*b.margin())
		if gap <= pauseSpans*unread {
			return false
		}
		// If each burst got only a few reads, the mean rate is low, but the pace within the reads shows the pause.
		if unread > 0 && gap/max(a.span, b.span)*min(a.seen, b.seen) >= pauseItems {
			return true
		}
	}
	before, after := c.steps[max(i-neighbours, 0):i], c.steps[i:min(i+neighbours, len(c.steps))]
	return gap*read*max(rateOf(before), rateOf(after)) >= pauseItems
}

// rateOf returns the mean rate of consecutive steps, or 0 if they have too few items to show one.
func rateOf(steps []step) float64 {
	var count, seen float64
	for i := range steps {
		count, seen = count+steps[i].count, seen+steps[i].seen
	}
	if seen < sideItemsMin {
		return 0
	}
	first, last := &steps[0], &steps[len(steps)-1]
	return count / max(last.last+last.margin()-first.first+first.margin(), 1)
}

// Add appends count items, spread evenly over an interval that starts no earlier than the previous one ends.
func (c *Curve) Add(from, to, count float64) {
	if count = min(count, countMax); count > 0 && to >= from {
		s := step{from: from, to: to, first: from, last: to, count: count, seen: count, before: c.until(math.Inf(1))}
		c.steps = append(c.steps, s)
	}
}

// until returns the number of items up to t.
func (c *Curve) until(t float64) float64 {
	i := sort.Search(len(c.steps), func(i int) bool { return c.steps[i].from > t })
	if i == 0 {
		return 0
	}
	s := &c.steps[i-1]
	if t >= s.to {
		return s.before + s.count
	}
	return s.before + s.count*(t-s.from)/(s.to-s.from)
}

// Sum returns the number of items that were created after from, and up to to.
func (c *Curve) Sum(from, to float64) float64 { return max(c.until(to)-c.until(from), 0) }

// Rate returns the mean rate between from and to.
func (c *Curve) Rate(from, to float64) float64 { return c.Sum(from, to) / max(to-from, 1) }

// Burstiness returns the factor by which the busiest interval of the given length exceeds the mean, in the last week.
func (c *Curve) Burstiness(length, mean float64) float64 {
	rate := mean
	for i := range c.steps {
		if s := &c.steps[i]; s.from > c.To-week {
			rate = max(rate, c.Rate(s.from, s.from+length))
		}
	}
	return rate / max(mean, 1/week)
}

// Uncertainty returns the standard error of Sum, as a share of it.
func (c *Curve) Uncertainty(from, to float64) float64 {
	variance := 0.0
	for i := range c.steps {
		if s := &c.steps[i]; s.to > from && s.from < to {
			variance += s.variance
		}
	}
	return min(math.Sqrt(variance)/max(c.Sum(from, to), 1), 1)
}

// Package curve models the creation of producer entries, transactional ids or consumer groups over time. A Curve is
// built from samples. Its Shape gives the start, the pauses and the rhythm of a leak, and its Forecast the future.
//
// An item is one such entry, id or group. A step is a sample that has new items, and a burst is the steps between two
// pauses. A step is inferred if it comes from a count, such as that of the id counter, and not from records. Long
// inferred steps blur a curve, because they do not show when their items were created.
//
// The package is pure. Rates are per second. Unexported code computes in Unix seconds.
package curve

import (
	"cmp"
	"math"
	"slices"
	"sort"
	"time"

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
	// secondsMax does the same for times, and stepMin is the shortest interval of a step.
	secondsMax = 1e12
	stepMin    = 0.001
)

// A step is a sample with new items, and the interval over which the curve spreads them.
type step struct {
	from, to    float64 // the interval
	first, last float64 // the times of the items that were seen
	count, seen float64
	span        float64 // see evidence.Sample
	variance    float64 // of count
	reach       float64 // span for a read of one partition, and 0 for a slot that covers all
	inferred    bool    // it comes from a Slot, so only its interval is known
}

// A Curve is the number of new items over time. It is immutable, and the zero value has no items.
type Curve struct {
	// From and To bound the period that the curve covers. The time before From is unknown, unless Complete is set.
	From, To time.Time
	Complete bool

	steps       []step    // in order; they overlap only in a Total
	times, sums []float64 // the number of items up to each time
}

// A Slot is a number of items that was not sampled, but inferred for an interval, as from the id counter.
type Slot struct {
	From, To time.Time
	Count    float64
}

// Of returns the curve of histories of one thing. The first takes precedence, and the others extend its period.
func Of(histories ...*evidence.History) *Curve {
	c := &Curve{}
	var samples []evidence.Sample
	var from, to int64
	for i, h := range histories {
		for _, x := range usable(h) {
			precedes := x.To < from && !c.Complete // Nothing precedes a complete history.
			if i == 0 || precedes || x.From > to {
				samples = append(samples, x)
			}
		}
		if i == 0 || (h.From < from && !c.Complete) {
			from = h.From
			c.Complete = h.Complete
		}
		to = max(to, h.To)
	}
	c.From = moment(seconds(from))
	c.To = moment(seconds(max(from, to)))
	slices.SortStableFunc(samples, func(a, b evidence.Sample) int { return cmp.Compare(a.From, b.From) })
	c.spread(c.addSteps(samples))
	return c.indexed()
}

// OfSlots returns the curve of slots that are in order, and lie between from and to.
func OfSlots(from, to time.Time, slots ...Slot) *Curve {
	c := &Curve{From: from, To: to}
	for _, x := range slots {
		if start, end := unix(x.From), unix(x.To); x.Count > 0 && end >= start {
			c.steps = append(c.steps, step{
				from:     start,
				to:       end,
				first:    end,
				last:     end,
				count:    min(x.Count, countMax),
				reach:    (end - start) / 2,
				inferred: true,
			})
		}
	}
	return c.indexed()
}

// Total returns the sum of curves. It covers all times that any of them covers.
func Total(curves ...*Curve) *Curve {
	sum := &Curve{Complete: true}
	for i, c := range curves {
		if i == 0 || c.From.Before(sum.From) {
			sum.From = c.From
		}
		if c.To.After(sum.To) {
			sum.To = c.To
		}
		sum.Complete = sum.Complete && c.Complete
		sum.steps = append(sum.steps, c.steps...)
	}
	return sum.indexed()
}

// After returns c, preceded by the part of older that is before its start.
func (c *Curve) After(older *Curve) *Curve {
	if !older.From.Before(c.From) || !older.To.After(older.From) {
		return c
	}
	out := &Curve{From: older.From, To: c.To, Complete: older.Complete, steps: slices.Clone(c.steps)}
	start := unix(c.From)
	for _, s := range older.steps {
		if s.from >= start {
			break
		}
		// A step that reaches into c keeps only its part before the start.
		part := (start - s.from) / (s.to - s.from)
		if s.to > start {
			s.count = part * s.count
			s.seen = part * s.seen
			s.variance = part * part * s.variance
			s.to = start
			s.first = min(s.first, start)
			s.last = min(s.last, start)
		}
		out.steps = append(out.steps, s)
	}
	return out.indexed()
}

// Scaled returns c with factor times as many items.
func (c *Curve) Scaled(factor float64) *Curve {
	out := &Curve{From: c.From, To: c.To, Complete: c.Complete}
	for _, s := range c.steps {
		s.count = min(s.count*factor, countMax)
		s.variance = s.variance * factor * factor
		if s.count > 0 {
			out.steps = append(out.steps, s)
		}
	}
	return out.indexed()
}

// Capped returns c with at most the count of each slot among the samples that end within it.
func (c *Curve) Capped(limits []Slot) *Curve {
	out := &Curve{From: c.From, To: c.To, Complete: c.Complete, steps: slices.Clone(c.steps)}
	for _, limit := range limits {
		outside := func(s step) bool { return s.last <= unix(limit.From) || s.last > unix(limit.To) }
		factor := min(limit.Count/max(total(slices.DeleteFunc(slices.Clone(c.steps), outside)), 1), 1)
		for i, s := range c.steps {
			if !outside(s) {
				out.steps[i].count = s.count * factor
				out.steps[i].variance = s.variance * factor * factor
			}
		}
	}
	return out.indexed()
}

// Delayed returns c with all items later by d. It omits those that would be after its end.
func (c *Curve) Delayed(d time.Duration) *Curve {
	out := &Curve{From: c.From.Add(d), To: c.To, Complete: c.Complete}
	for _, s := range c.steps {
		s = s.delayed(d.Seconds())
		if s.from < unix(c.To) {
			s.to = min(s.to, unix(c.To))
			s.first = min(s.first, unix(c.To))
			s.last = min(s.last, unix(c.To))
			out.steps = append(out.steps, s)
		}
	}
	return out.indexed()
}

func (s *step) delayed(by float64) step {
	out := *s
	out.from = s.from + by
	out.to = s.to + by
	out.first = s.first + by
	out.last = s.last + by
	return out
}

// Slots returns the intervals that have items.
func (c *Curve) Slots() (slots []Slot) {
	for i := range c.steps {
		slots = append(slots, Slot{From: moment(c.steps[i].from), To: moment(c.steps[i].to), Count: c.steps[i].count})
	}
	return slots
}

func seconds(ms int64) float64 { return max(min(float64(ms)/1000, secondsMax), -secondsMax) }
func unix(t time.Time) float64 { return seconds(t.UnixMilli()) }

func moment(unix float64) time.Time { return time.UnixMilli(int64(math.Round(1000 * unix))).UTC() }

func duration(seconds float64) time.Duration {
	return time.Duration(max(min(seconds, Forever.Seconds()), -Forever.Seconds()) * float64(time.Second))
}

// usable returns the valid samples of the partitions that have new items. The silence of other partitions is no pause.
func usable(h *evidence.History) []evidence.Sample {
	active := map[int32]bool{}
	for _, x := range h.Samples {
		active[x.Partition] = active[x.Partition] || x.New > 0
	}
	return slices.DeleteFunc(slices.Clone(h.Samples), func(x evidence.Sample) bool {
		valid := x.Weight > 0 && x.New >= 0 && x.From <= x.To
		inPeriod := x.To >= h.From && x.From <= h.To
		return !active[x.Partition] || !valid || !inPeriod
	})
}

// addSteps adds a step for each sample with new items. For the gap before each step, and the one after the last, it
// returns the share of the records that silent reads covered there, or 0 if it has none.
func (c *Curve) addSteps(samples []evidence.Sample) (read []float64) {
	var previous, silent, shares float64
	for i, x := range samples {
		count := min(float64(x.New)*x.Weight, countMax)
		if x.New > 0 {
			c.steps = append(c.steps, step{
				first: max(seconds(x.From), unix(c.From)),
				last:  min(seconds(x.To), unix(c.To)),
				count: count,
				seen:  float64(x.New),
				span:  max(seconds(x.Span), 0),
			})
			s := &c.steps[len(c.steps)-1]
			if x.Partition >= 0 {
				s.reach = s.span
			}
			read = append(read, shares/max(silent, 1))
			silent = 0
			shares = 0
		} else {
			silent++
			shares += 1 / x.Weight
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
		// The two ends of the curve act as steps without items.
		a := &step{last: unix(c.From), from: unix(c.From)}
		b := &step{first: unix(c.To)}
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
		b.from = a.to
		if c.isPause(i, a, b, read[i]) {
			a.to = a.last + min(a.margin(), gap/4)
			b.from = b.first - min(b.margin(), gap/4)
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
// read is the gap's element in the result of addSteps.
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
	before := c.steps[max(i-neighbours, 0):i]
	after := c.steps[i:min(i+neighbours, len(c.steps))]
	return gap*read*max(rateOf(before), rateOf(after)) >= pauseItems
}

// rateOf returns the mean rate of consecutive steps, or 0 if they have too few items to show one.
func rateOf(steps []step) float64 {
	var count, seen float64
	for i := range steps {
		count += steps[i].count
		seen += steps[i].seen
	}
	if seen < sideItemsMin {
		return 0
	}
	first := &steps[0]
	last := &steps[len(steps)-1]
	return count / max(last.last+last.margin()-first.first+first.margin(), 1)
}

// indexed sorts the steps of c, builds the table of their sums, and returns c.
func (c *Curve) indexed() *Curve {
	// A Shape has whole milliseconds. A finer end would leave a silence after a leak that lasts until then.
	c.From = c.From.Truncate(time.Millisecond)
	c.To = c.To.Truncate(time.Millisecond)

	// An edge is the start or the end of a step. It changes the rate, and the number of steps that are open.
	type edge struct {
		at, rate float64
		opens    int
	}
	slices.SortStableFunc(c.steps, func(a, b step) int { return cmp.Compare(a.from, b.from) })
	edges := make([]edge, 0, 2*len(c.steps))
	for i := range c.steps {
		s := &c.steps[i]
		from := min(s.from, s.to-stepMin)
		rate := s.count / (s.to - from)
		edges = append(edges, edge{at: from, rate: rate, opens: 1}, edge{at: s.to, rate: -rate, opens: -1})
	}
	slices.SortStableFunc(edges, func(a, b edge) int { return cmp.Compare(a.at, b.at) })
	sum := 0.0
	rate := 0.0
	open := 0
	for i, e := range edges {
		if i == 0 || e.at > edges[i-1].at {
			sum += max(rate, 0) * (e.at - edges[max(i-1, 0)].at)
			c.times = append(c.times, e.at)
			c.sums = append(c.sums, sum)
		}
		rate += e.rate
		open += e.opens
		if open == 0 {
			rate = 0 // Rounding errors must not fill a pause.
		}
	}
	return c
}

func (c *Curve) sum(from, to float64) float64 {
	return max(interpolate(c.times, c.sums, to)-interpolate(c.times, c.sums, from), 0)
}

func (c *Curve) rate(from, to float64) float64 { return c.sum(from, to) / max(to-from, 1) }

// Sum returns the number of items that were created after from, and up to to.
func (c *Curve) Sum(from, to time.Time) float64 { return c.sum(unix(from), unix(to)) }

// Count returns the number of all items.
func (c *Curve) Count() float64 { return total(c.steps) }

// Rate returns the mean rate between from and to.
func (c *Curve) Rate(from, to time.Time) float64 { return c.rate(unix(from), unix(to)) }

// Busiest returns the most items that were created within the given length of time, after from.
func (c *Curve) Busiest(length time.Duration, from time.Time) float64 {
	count := c.Sum(from, from.Add(length))
	for _, s := range since(c.steps, unix(from)) {
		count = max(count, c.sum(s.from, s.from+length.Seconds()))
	}
	return count
}

// Uncertainty returns the standard error of Sum, as a share of it.
func (c *Curve) Uncertainty(from, to time.Time) float64 { return c.uncertainty(unix(from), unix(to)) }

func (c *Curve) uncertainty(from, to float64) float64 {
	variance := 0.0
	for i := range c.steps {
		if s := &c.steps[i]; s.to > from && s.from < to {
			variance += s.variance
		}
	}
	return min(math.Sqrt(variance)/max(c.sum(from, to), 1), 1)
}

// blur returns the length of the longest inferred step between from and to. Nothing shorter shows there.
func (c *Curve) blur(from, to float64) (length float64) {
	for i := range c.steps {
		if s := &c.steps[i]; s.inferred && s.to > from && s.from < to {
			length = max(length, s.to-s.from)
		}
	}
	return length
}

// interpolate evaluates the line through the points (xs[i], ys[i]), which is level outside of them.
func interpolate(xs, ys []float64, x float64) float64 {
	switch i := sort.SearchFloat64s(xs, x); {
	case len(xs) == 0:
		return 0
	case i == 0:
		return ys[0]
	case i == len(xs):
		return ys[i-1]
	default:
		return ys[i-1] + (ys[i]-ys[i-1])*(x-xs[i-1])/(xs[i]-xs[i-1])
	}
}

package past

import (
	"cmp"
	"slices"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

const (
	// skewSamples is the number of samples with new entries that a partition should have before it can differ from the
	// others.
	skewSamples = 12
	// FirstPauseMax is the longest silence after which a new application may resume: a long weekend.
	FirstPauseMax = 4 * calc.Day
	// A leak has moved if it starts in one topic within moveSlack of its end in another, or a twentieth of its age, and
	// its rate differs by less than moveFactor.
	moveSlack  = 2 * time.Hour
	moveFactor = 5
	// A leak with few samples comes in bursts if its newest records have burstFactor times the mean of those.
	burstFactor = 4
)

// sampledTopic returns what the histories and the scan's two readings show of a topic, each by itself.
func (in *Input) sampledTopic(sample *topicSample) *Topic {
	counterMost := in.Counter.counterMost(len(in.Scan.Brokers))
	t := factsOf(sample, counterMost, len(in.Missing) == 0)
	t.current = t.Births
	t.Stay = in.stay(t)
	t.now.witnessed = len(in.Missing) == 0 && in.Source.Present && !in.Scan.Interrupted
	if t.churns() && !t.LivesOn() {
		t.now = t.present(t.now.witnessed)
	} else if t.Sampled >= t.written && in.Source.Present {
		t.now.newest = t.Newest()
	}
	if histories := in.Histories[HistoryKey{evidence.ProducerEntries, t.Name}]; len(histories) > 0 {
		*t.History = *histories[0]
		// The reads only estimate where a log starts, but its first record shows that.
		at, known := in.begun(t)
		h := t.History
		sampledFromStart := h.Complete && h.Source == evidence.SourceHistory && len(h.Samples) > 0
		if known && sampledFromStart && at.UnixMilli() <= h.Samples[0].From {
			h.From = at.UnixMilli()
		}
		t.curve = curve.Of(append([]*evidence.History{t.History}, histories[1:]...)...)
	}
	if lag := t.backdated(); lag > 0 && !in.Life.KeptWithRecords {
		whole := t.Stay
		t.Stay = max(t.Stay-lag, setup.CheckInterval)
		// Among current records, the sampler has corrected the times, and has discounted the entries for their short
		// life.
		if n := len(t.History.Samples); n > 0 && evidence.Between(t.History.Samples[n-1].To, t.History.To) < lag/2 {
			t.curve = t.curve.Scaled(whole.Seconds() / t.Stay.Seconds())
		} else if lag < whole {
			t.curve = t.curve.Delayed(lag)
		}
	}
	// Records that are dated in the future do not show when they were written.
	if 2*t.Future <= t.Newborn {
		t.curve, t.Shape = in.upToNow(t.curve, t.now)
		t.earliest = firstSeen(*t.History)
	}
	if burst := in.bursts[t.Name]; burst != nil && sustained(&t.Shape) {
		if earlier := factsOf(burst, counterMost, true); earlier.Newborn > t.Newborn {
			t.newcomers = earlier.newcomers
		}
	}
	return t
}

// present returns what the newest records and the scan's two readings show of a topic that churns.
func (f *Topic) present(witnessed bool) present {
	now := present{pace: f.Pace, last: time.UnixMilli(f.lastBirth).UTC(), silence: f.silence, witnessed: witnessed}
	if f.Pace.Activity == Running {
		now.rate = f.Entries
	}
	return now
}

// upToNow returns a curve and its shape. A history that was read before the scan, as one that a watch has kept, does
// not show the time since. That time is unknown, not quiet, so the leak continues as forecast until the present
// contradicts it.
func (in *Input) upToNow(c *curve.Curve, now present) (*curve.Curve, curve.Shape) {
	shape := c.Shape(now.rate)
	last := in.Scan.Ended
	readEarlier := c.To.UnixMilli() < in.Scan.Started.UnixMilli()
	if !in.Source.Present || !readEarlier || !sustained(&shape) {
		return c, shape
	}
	silent := now.isSilent(shape.Mean)
	withinHistory := Silence{From: shape.End, To: c.To, Witnessed: true}
	switch {
	case c.To.After(shape.End) && withinHistory.Stops(shape.Patience):
		last = c.To
	case now.silence.Stops(0), silent && shape.Patience == 0:
		last = now.last
	case silent:
		last = now.newest.From
	}
	return c.Continued(shape, c.Future(&shape, now.rate), last, in.Scan.Ended)
}

// backdated returns the time by which the producers that appeared during the scan date their records in the past. Their
// entries expire that much sooner. It ignores what an ordinary clock can be wrong by.
func (f *Topic) backdated() time.Duration {
	if f.Watched.Seen < NewbornFew || f.quiet() < LongQuiet {
		return 0
	}
	return f.quiet()
}

// withRetainedPauses extends the curve of each paused job to a whole day, if its topic would have kept any earlier
// record of that day. A leak without a pause is not extended, because an operator may have deleted its records.
func (f *Facts) withRetainedPauses() (revised []Topic) {
	for _, t := range f.Topics {
		c := t.curve
		source := f.Scan.Source(evidence.SourceHistory)
		paused := t.Shape.Older && t.now.rate == 0 && c.To.Sub(t.Shape.Last) >= LongQuiet
		allRead := source != nil && source.State == evidence.Seen && t.History.Unread == 0
		short := c.To.Sub(c.From) < calc.Day && t.backdated() == 0
		if !paused || !allRead || !short || t.Topic == nil {
			continue
		}
		configs := t.Topic.Configs
		retention := evidence.Duration(calc.NumberOf(configs["retention.ms"].Value) / 1000)
		if retention < calc.Day || calc.NumberOf(configs["retention.bytes"].Value) > 0 || setup.Compacted(t.Topic) {
			continue
		}
		longer := *t
		longer.curve = curve.Total(c, &curve.Curve{From: c.To.Add(-calc.Day), To: c.To})
		longer.Shape.Mean = longer.curve.Rate(longer.curve.From, c.To)
		revised = append(revised, longer)
	}
	return revised
}

// settle sets the trend of a topic, and replaces what its newest records suggest by what follows from that.
func (f *Facts) settle(t *Topic) {
	switch {
	case t.confirmed() || t.hideout || sustained(&t.Shape):
		t.Trend = f.trendOf(t.curve, t.Shape, t.now, byHistory, true)
	case t.churns():
		c, source := f.shortCurve(t)
		t.Trend = f.trendOf(c, t.shortShape(c, source), t.present(t.now.witnessed), source, false)
	default:
		return
	}
	t.Shares = f.sharesOf(t)
	t.Pace = t.Trend.Pace
	t.over = t.Pace.Activity == Stopped
	if !t.Trend.Recorded() && !t.Trend.Bursts {
		t.over = t.silence.exists()
		if t.span > 0 && t.span < spanLeast {
			t.Trend.rate = 0
			t.Trend.Future = curve.Constant(0)
		}
		return
	}
	t.Entries = t.Trend.rate
	t.Births = calc.Finite(t.Entries / t.FanOut)
	t.WhileActive = cmp.Or(t.Entries, t.Trend.Mean)
	if t.over || t.Trend.State() == Paused {
		t.current = 0
	}
	if t.Pace.Mean || t.Pace.Activity == Unmeasured {
		t.How = "mean rate of the leak, including its pauses"
	}
}

// shortCurve returns the curve of a topic that churns, but has no sustained history, and its source. The leak is
// minutes old, or its old records were not read.
func (in *Input) shortCurve(t *Topic) (c *curve.Curve, source string) {
	c = t.recent
	source = byTails
	if t.Shape.Seen >= BirthsConfirm && !t.Shape.End.Before(t.recent.From) {
		c = t.recent.After(t.curve)
		source = byHistory
		if t.span > 0 { // A summary has no times.
			c = t.curve
		}
	}
	c = curve.Total(c, &curve.Curve{From: c.From, To: in.Scan.Ended, Complete: true})
	s := c.Shape(t.now.rate)
	c.Complete = c.Complete || (source == byHistory && t.curve.Complete) || s.Onset.Sub(c.From) > 2*s.Pause
	if !c.Complete {
		return in.withUnread(t, c, source)
	}
	return c, source
}

// shortShape returns the shape of a short curve. Its samples are too few to show pauses, so the newest records decide
// whether the leak has any, and when it ends.
func (f *Topic) shortShape(c *curve.Curve, source string) curve.Shape {
	s := c.Shape(f.now.rate)
	lasting := source == byHistory && s.Age() > youngAge && s.Count >= YoungBirths
	// If the newest records show a far higher rate than the curve does, they are from a burst.
	s.Bursts = lasting && f.quiet() < LongQuiet && f.WhileActive > burstFactor*s.Active
	s.Older = false
	s.Mean = s.Active
	s.Patience = 0
	if f.Pace.Activity != Running {
		s.Mean = f.WhileActive
	}
	if s.Bursts {
		s.Mean = c.Rate(s.Onset, c.To)
		s.Pause = LongQuiet / 2
		s.Patience = LongQuiet
	} else {
		s.End = c.To
	}
	if f.silence.exists() {
		s.End = f.silence.From
		s.Last = f.silence.From
	}
	return s
}

// withUnread returns a curve that starts within a leak, preceded by the time that was not read, and its source. Like
// any read, the tails represent the records before them. The listed entries and the id counter bound the result.
func (in *Input) withUnread(t *Topic, c *curve.Curve, source string) (*curve.Curve, string) {
	oldest := in.Scan.Ended.Add(-t.Stay)
	start, whole := in.oldestRecord(t)
	if !whole {
		start = oldest
	}
	unread := c.From.Sub(calc.Later(start, oldest)).Seconds()
	if unread <= 0 {
		return c, source
	}
	rate := t.WhileActive
	how := byRate
	// A count of the entries, or else of the records, is better evidence than the rate in the tails.
	if listed, all := in.listedEntries(t); all {
		rate = (listed - c.Count()) / unread
		how = byOffsets
	} else if records, bounded := in.RecentRecords(t); bounded {
		rate = (records*t.entriesPerOffset() - c.Count()) / unread
		how = byOffsets
	}
	count := rate * c.From.Sub(start).Seconds()
	// A topic cannot have more producers than the cluster has handed out ids, unless its records are copied.
	if ids := in.Counter.counterMost(len(in.Scan.Brokers)); ids > 0 && t.Foreign == 0 {
		count = min(count, float64(ids)*t.FanOut-c.Count())
	}
	before := curve.OfSlots(start, c.From, curve.Slot{From: start, To: c.From, Count: calc.Finite(count)})
	before.Complete = whole
	if source == byHistory {
		how = source
	}
	return c.After(before), how
}

// pool gives the topics that leak by the day or the week one future, that of the sum of their curves. The sum shows a
// trend that the samples of each are too few for, and it follows a leak from one topic to the next.
func (f *Facts) pool() {
	var continuing, others []*Trend
	for _, t := range f.Topics {
		x := t.Trend
		if !x.Recorded() {
			continue
		}
		if x.Older && x.Curve.To.Sub(x.Curve.From) < 2*calc.Week {
			continue // The start of its curve would look like growth.
		}
		if x.Future.Repeats() && x.Future.Period <= calc.Week {
			continuing = append(continuing, x)
		} else {
			others = append(others, x)
		}
	}
	slices.SortStableFunc(others, func(a, b *Trend) int { return b.End.Compare(a.End) })
	var members []*Trend
	for i, old := range others {
		next := slices.Concat(continuing, members, others[:i])
		j := slices.IndexFunc(next, func(t *Trend) bool {
			return t.succeeds(old) && (t.rate > 0 || slices.Contains(members, t))
		})
		if j < 0 {
			continue
		}
		members = append(members, old)
		old.Future = curve.Constant(0) // It continues in another topic.
		old.Return = old.returnAsJob()
		if next[j].rate > 0 && !slices.Contains(continuing, next[j]) {
			continuing = append(continuing, next[j])
		}
	}
	continuing, spread := established(continuing, members)
	members = append(members, continuing...)
	if len(members) >= 2 {
		shareFuture(members, continuing, spread)
	}
}

// shareFuture gives the continuing leaks their shares of the future of the sum of all members. The sum's past counts
// only from the time spread on, when the last of them had joined.
func shareFuture(members, continuing []*Trend, spread time.Time) {
	var curves []*curve.Curve
	for _, t := range members {
		curves = append(curves, t.Curve)
	}
	sum := curve.Total(curves...)
	mean := 0.0
	shape := sum.Shape(0)
	shape.Onset = calc.Later(shape.Onset, spread)
	future := sum.Future(&shape, 0)
	if slices.ContainsFunc(continuing, func(t *Trend) bool { return t.Return == AfterHoliday }) {
		allPaused := !slices.ContainsFunc(continuing, func(t *Trend) bool { return t.State() != Paused })
		future, _ = sum.AfterHoliday(future, allPaused)
	}
	for _, t := range continuing {
		mean += t.Mean
	}
	// The sum's latest leak may lack a part that has been silent for long.
	if mean > 0 && future.Repeats() && shape.Mean > mean/moveFactor {
		for _, t := range continuing {
			t.Future = future
			t.share = t.Mean / mean
		}
	}
}

// established returns the leaks whose sum has a trend, and the latest of their starts. A leak that reaches one topic
// after the other does not grow, so a topic that has joined within the last two weeks is left out. One that succeeds a
// stopped leak has not joined.
func established(leaks, stopped []*Trend) (kept []*Trend, start time.Time) {
	if len(leaks) == 0 {
		return nil, start
	}
	first := slices.MinFunc(leaks, func(a, b *Trend) int { return a.Onset.Compare(b.Onset) })
	for _, t := range leaks {
		late := t.Onset.Sub(first.Onset) > max(moveSlack, first.Age()/20)
		joined := t.Dated && late && !slices.ContainsFunc(stopped, t.succeeds)
		if joined && t.Curve.To.Sub(t.Onset) < 2*calc.Week {
			continue
		}
		if joined {
			start = calc.Later(start, t.Onset)
		}
		kept = append(kept, t)
	}
	return kept, start
}

// succeeds reports whether t continues a leak that has stopped in another topic.
func (t *Trend) succeeds(old *Trend) bool {
	startsAtItsEnd := t.Dated && t.Onset.Sub(old.End).Abs() <= max(moveSlack, old.Age()/20)
	similarRate := t.Mean < moveFactor*old.Mean && old.Mean < moveFactor*t.Mean
	return old.Pace.Activity == Stopped && startsAtItsEnd && similarRate
}

// foresee gives each topic with a trend its forecast.
func (f *Facts) foresee() {
	f.pool()
	for _, t := range f.Topics {
		if t.Trend != nil {
			f.foreseeTopic(t)
		}
	}
}

// foreseeTopic sets the forecast of a topic's entries. It corrects the curve by the listed entries.
func (in *Input) foreseeTopic(t *Topic) {
	c := t.Trend.Curve
	life := t.Stay
	covered := t.curve.To.Sub(t.curve.From)
	if t.Trend.Recorded() {
		switch {
		case in.Life.KeptWithRecords:
			life = max(life, c.To.Sub(c.From))
		case in.Life.TrimmingHelps && t.Shape.Older &&
			slices.ContainsFunc(in.Partitions[t.Name], (*evidence.Partition).Trimmed):
			covered = min(covered, t.History.Period())
			// Entries go with their records.
			t.Stay = min(t.Stay, covered)
			life = min(t.Stay, covered)
		}
	}
	t.Forecast = t.Trend.forecast(life)
	var counted, part float64
	for _, p := range in.Partitions[t.Name] {
		if set := in.Sets[PartitionKey{p.Topic, p.Index}]; set != nil {
			counted += float64(set.Producers)
			part += t.Shares[p.Index]
		}
	}
	t.Forecast = Corrected(t.Forecast, Calibration(counted, part*t.Forecast.Held(0)))
}

// sharesOf returns each partition's share of a topic's new entries. That is its share of the counted entries or of the
// recent records, unless the samples clearly contradict it, as for an application that always uses the same key.
func (in *Input) sharesOf(t *Topic) map[int32]float64 {
	parts := in.Partitions[t.Name]
	set := func(p *evidence.Partition) *evidence.ProducerSet { return in.Sets[PartitionKey{p.Topic, p.Index}] }
	counted := !slices.ContainsFunc(parts, func(p *evidence.Partition) bool { return set(p) == nil })
	shares := map[int32]float64{}
	usual := t.entriesPerOffset()
	var records, known float64
	for _, p := range parts {
		records += float64(max(p.Bound(), 0))
		if p.Bound() >= 0 {
			known++
		}
	}
	for _, p := range parts {
		shares[p.Index] = float64(p.Bound()) + 1
		if p.Bound() < 0 { // Its leader is missing, so take the mean.
			shares[p.Index] = records/max(known, 1) + 1
		}
		switch x := t.sampleOf(p.Index); {
		case counted:
			shares[p.Index] = float64(set(p).Producers) + 1
		case !t.Trend.Recorded() && x != nil && x.offsets > 0 && usual > 0:
			shares[p.Index] *= x.entries / x.offsets / usual
		}
	}
	normalize := func() {
		sum := 0.0
		for _, p := range parts {
			sum += shares[p.Index]
		}
		for index := range shares {
			shares[index] = calc.Finite(shares[index] / max(sum, 1e-9))
		}
	}
	normalize()
	if counted || !t.Trend.Recorded() {
		return shares
	}
	sampled := map[int32]float64{}
	all := 0.0
	for _, x := range t.History.Samples {
		count := calc.Finite(float64(x.New) * x.Weight)
		if x.Partition >= 0 && count >= 0 && x.To > t.Trend.End.Add(-calc.Week).UnixMilli() {
			sampled[x.Partition] += count
			all += count
		}
	}
	for index, count := range sampled {
		seen := calc.Share{Part: count, Whole: all}.Of()
		expected := shares[index]
		larger := max(seen, expected)
		if larger > 2*min(seen, expected) && larger*float64(t.Trend.Samples) >= skewSamples {
			shares[index] = seen
		}
	}
	normalize()
	return shares
}

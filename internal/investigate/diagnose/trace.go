package diagnose

import (
	"cmp"
	"slices"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/evidence"
)

const (
	// skewSamples is the number of samples with new entries that a partition should have before it can differ from the
	// others.
	skewSamples = 12
	// firstPauseMax is the longest silence after which a new application may resume: a long weekend.
	firstPauseMax = 4 * day
	// A leak has moved if it starts in one topic within moveSlack of its end in another, or a twentieth of its age, and
	// its rate differs by less than moveFactor.
	moveSlack  = 2 * time.Hour
	moveFactor = 5
	// A leak with few samples comes in bursts if its newest records have burstFactor times the mean of those.
	burstFactor = 4
)

// trace gives each topic with new producers a trend and a forecast.
func (f *findings) trace() {
	for _, t := range f.topics {
		f.sampleCurve(t)
	}
	f.ids = f.readIDs()
	f.completeByIDs()
	f.suspectHideout()
	for _, t := range f.topics {
		f.addRetainedPause(t)
		f.settle(t)
		f.latestRate(t)
	}
	f.pool()
	for _, t := range f.topics {
		if t.trend != nil {
			f.foresee(t)
		}
	}
}

// sampleCurve sets what the histories and the scan's two readings show of a topic, each by itself.
func (f *findings) sampleCurve(t *topicFacts) {
	t.current = t.births
	t.stay = f.stay(t)
	t.now.witnessed = len(f.missing) == 0 && !f.scan.Remains && !f.scan.Interrupted
	if t.churns() && !t.livesOn() {
		t.now = t.present(t.now.witnessed)
	} else if t.sampled >= t.written && !f.scan.Remains {
		t.now.newest = t.newest()
	}
	if histories := f.histories[historyKey{evidence.ProducerEntries, t.name}]; len(histories) > 0 {
		*t.history = *histories[0]
		// The reads only estimate where a log starts, but its first record shows that.
		at, known := f.begun(t)
		h := t.history
		sampledFromStart := h.Complete && h.Source == evidence.SourceHistory && len(h.Samples) > 0
		if known && sampledFromStart && at.UnixMilli() <= h.Samples[0].From {
			h.From = at.UnixMilli()
		}
		t.curve = curve.Of(append([]*evidence.History{t.history}, histories[1:]...)...)
	}
	if lag := t.backdated(); lag > 0 && !f.life.keptWithRecords {
		whole := t.stay
		t.stay = max(t.stay-lag, checkInterval)
		// Among current records, the sampler has corrected the times, and has discounted the entries for their short
		// life.
		if n := len(t.history.Samples); n > 0 && evidence.Between(t.history.Samples[n-1].To, t.history.To) < lag/2 {
			t.curve = t.curve.Scaled(whole.Seconds() / t.stay.Seconds())
		} else if lag < whole {
			t.curve = t.curve.Delayed(lag)
		}
	}
	// Records that are dated in the future do not show when they were written.
	if 2*t.future <= t.newborn {
		t.curve, t.shape = f.upToNow(t.curve, t.now)
		t.earliest = firstSeen(*t.history)
	}
	if burst := f.bursts[t.name]; burst != nil && sustained(&t.shape) {
		if earlier := factsOf(burst, f.counter.counterMost(len(f.scan.Brokers)), true); earlier.newborn > t.newborn {
			t.newcomers = earlier.newcomers
		}
	}
}

// present returns what the newest records and the scan's two readings show of a topic that churns.
func (f *topicFacts) present(witnessed bool) present {
	now := present{pace: f.pace, last: time.UnixMilli(f.lastBirth).UTC(), silence: f.silence, witnessed: witnessed}
	if f.pace.Activity == Running {
		now.rate = f.entries
	}
	return now
}

// upToNow returns a curve and its shape. A history that was read before the scan, as one that a watch has kept, does
// not show the time since. That time is unknown, not quiet, so the leak continues as forecast until the present
// contradicts it.
func (f *findings) upToNow(c *curve.Curve, now present) (*curve.Curve, curve.Shape) {
	shape := c.Shape(now.rate)
	last := f.scan.Ended
	if f.scan.Remains || !c.To.Before(f.scan.Started) || !sustained(&shape) {
		return c, shape
	}
	silent := now.isSilent(shape.Mean)
	withinHistory := silence{from: shape.End, to: c.To, witnessed: true}
	switch {
	case c.To.After(shape.End) && withinHistory.stops(shape.Patience):
		last = c.To
	case now.silence.stops(0), silent && shape.Patience == 0:
		last = now.last
	case silent:
		last = now.newest.from
	}
	return c.Continued(shape, c.Future(&shape, now.rate), last, f.scan.Ended)
}

// backdated returns the time by which the producers that appeared during the scan date their records in the past. Their
// entries expire that much sooner. It ignores what an ordinary clock can be wrong by.
func (f *topicFacts) backdated() time.Duration {
	if f.watched.seen < newbornFew || f.quiet() < longQuiet {
		return 0
	}
	return f.quiet()
}

// addRetainedPause extends the curve of a paused job to a whole day, if its topic would have kept any earlier record of
// that day. A leak that has shown no pause is not extended, because an operator may have deleted its records.
func (f *findings) addRetainedPause(t *topicFacts) {
	c := t.curve
	source := f.scan.Source(evidence.SourceHistory)
	paused := t.shape.Older && t.now.rate == 0 && c.To.Sub(t.shape.Last) >= longQuiet
	allRead := source != nil && source.State == evidence.Seen && t.history.Unread == 0
	short := c.To.Sub(c.From) < day && t.backdated() == 0
	if !paused || !allRead || !short || t.topic == nil {
		return
	}
	configs := t.topic.Configs
	retention := evidence.Duration(numberOf(configs["retention.ms"].Value) / 1000)
	if retention < day || numberOf(configs["retention.bytes"].Value) > 0 || compacted(t.topic) {
		return
	}
	t.curve = curve.Total(c, &curve.Curve{From: c.To.Add(-day), To: c.To})
	t.shape.Mean = t.curve.Rate(t.curve.From, c.To)
}

// settle sets the trend of a topic, and replaces what its newest records suggest by what follows from that.
func (f *findings) settle(t *topicFacts) {
	switch {
	case t.confirmed || t.hideout || sustained(&t.shape):
		t.trend = trendOf(t.curve, t.shape, t.now, byHistory, true)
	case t.churns():
		c, source := f.shortCurve(t)
		t.trend = trendOf(c, t.shortShape(c, source), t.present(t.now.witnessed), source, false)
	default:
		return
	}
	f.allowHoliday(t.trend)
	t.shares = f.sharesOf(t)
	t.pace = t.trend.pace
	t.over = t.pace.Activity == Stopped
	if !t.trend.recorded() && !t.trend.Bursts {
		t.over = t.silence.exists()
		if t.span > 0 && t.span < spanLeast {
			t.trend.rate = 0
			t.trend.future = curve.Constant(0)
		}
		return
	}
	t.entries = t.trend.rate
	t.births = finite(t.entries / t.fanOut)
	t.whileActive = cmp.Or(t.entries, t.trend.Mean)
	if f.scan.Remains { // The files have no present, so the trend's rate is the latest one.
		t.current = t.births
	} else if t.over || t.pace.Paused {
		t.current = 0
	}
	if t.pace.Mean || t.pace.Activity == Unmeasured {
		t.how = "mean rate of the leak, including its pauses"
	}
}

// shortCurve returns the curve of a topic that churns, but has no sustained history, and its source. The leak is
// minutes old, or its old records were not read.
func (f *findings) shortCurve(t *topicFacts) (c *curve.Curve, source string) {
	c = t.recent
	source = byTails
	if t.shape.Seen >= birthsConfirm && !t.shape.End.Before(t.recent.From) {
		c = t.recent.After(t.curve)
		source = byHistory
		if t.span > 0 { // A summary has no times.
			c = t.curve
		}
	}
	c = curve.Total(c, &curve.Curve{From: c.From, To: f.scan.Ended, Complete: true})
	s := c.Shape(t.now.rate)
	c.Complete = c.Complete || (source == byHistory && t.curve.Complete) || s.Onset.Sub(c.From) > 2*s.Pause
	if !c.Complete {
		return f.withUnread(t, c, source)
	}
	return c, source
}

// shortShape returns the shape of a short curve. Its samples are too few to show pauses, so the newest records decide
// whether the leak has any, and when it ends.
func (f *topicFacts) shortShape(c *curve.Curve, source string) curve.Shape {
	s := c.Shape(f.now.rate)
	lasting := source == byHistory && s.Age() > youngAge && s.Count >= youngBirths
	// If the newest records show a far higher rate than the curve does, they are from a burst.
	s.Bursts = lasting && f.quiet() < longQuiet && f.whileActive > burstFactor*s.Active
	s.Older = false
	s.Mean = s.Active
	s.Patience = 0
	if f.pace.Activity != Running {
		s.Mean = f.whileActive
	}
	if s.Bursts {
		s.Mean = c.Rate(s.Onset, c.To)
		s.Pause = longQuiet / 2
		s.Patience = longQuiet
	} else {
		s.End = c.To
	}
	if f.silence.exists() {
		s.End = f.silence.from
		s.Last = f.silence.from
	}
	return s
}

// withUnread returns a curve that starts within a leak, preceded by the time that was not read, and its source. Like
// any read, the tails represent the records before them. The listed entries and the id counter bound the result.
func (f *findings) withUnread(t *topicFacts, c *curve.Curve, source string) (*curve.Curve, string) {
	oldest := f.scan.Ended.Add(-t.stay)
	start, whole := f.oldestRecord(t)
	if !whole {
		start = oldest
	}
	unread := c.From.Sub(later(start, oldest)).Seconds()
	if unread <= 0 {
		return c, source
	}
	rate := t.whileActive
	how := byRate
	// A count of the entries, or else of the records, is better evidence than the rate in the tails.
	if listed, all := f.listedEntries(t); all {
		rate = (listed - c.Count()) / unread
		how = byOffsets
	} else if records, bounded := f.recentRecords(t); bounded {
		rate = (records*t.entriesPerOffset() - c.Count()) / unread
		how = byOffsets
	}
	count := rate * c.From.Sub(start).Seconds()
	// A topic cannot have more producers than the cluster has handed out ids, unless its records are copied.
	if ids := f.counter.counterMost(len(f.scan.Brokers)); ids > 0 && t.foreign == 0 {
		count = min(count, float64(ids)*t.fanOut-c.Count())
	}
	before := curve.OfSlots(start, c.From, curve.Slot{From: start, To: c.From, Count: finite(count)})
	before.Complete = whole
	if source == byHistory {
		how = source
	}
	return c.After(before), how
}

// pool gives the topics that leak by the day or the week one future, that of the sum of their curves. The sum shows a
// trend that the samples of each are too few for, and it follows a leak from one topic to the next.
func (f *findings) pool() {
	var continuing, others []*trend
	for _, t := range f.topics {
		x := t.trend
		if !x.recorded() {
			continue
		}
		if x.Older && x.curve.To.Sub(x.curve.From) < 2*week {
			continue // The start of its curve would look like growth.
		}
		if x.future.Repeats() && x.future.Period <= week {
			continuing = append(continuing, x)
		} else {
			others = append(others, x)
		}
	}
	slices.SortStableFunc(others, func(a, b *trend) int { return b.End.Compare(a.End) })
	var members []*trend
	for i, old := range others {
		next := slices.Concat(continuing, members, others[:i])
		j := slices.IndexFunc(next, func(t *trend) bool {
			return t.succeeds(old) && (t.rate > 0 || slices.Contains(members, t))
		})
		if j < 0 {
			continue
		}
		members = append(members, old)
		old.future = curve.Constant(0) // It continues in another topic.
		old.onHoliday = false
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
func shareFuture(members, continuing []*trend, spread time.Time) {
	var curves []*curve.Curve
	for _, t := range members {
		curves = append(curves, t.curve)
	}
	sum := curve.Total(curves...)
	mean := 0.0
	shape := sum.Shape(0)
	shape.Onset = later(shape.Onset, spread)
	future := sum.Future(&shape, 0)
	if slices.ContainsFunc(continuing, func(t *trend) bool { return t.onHoliday }) {
		allPaused := !slices.ContainsFunc(continuing, func(t *trend) bool { return !t.pace.Paused })
		future, _ = sum.AfterHoliday(future, allPaused)
	}
	for _, t := range continuing {
		mean += t.Mean
	}
	// The sum's latest leak may lack a part that has been silent for long.
	if mean > 0 && future.Repeats() && shape.Mean > mean/moveFactor {
		for _, t := range continuing {
			t.future = future
			t.share = t.Mean / mean
		}
	}
}

// established returns the leaks whose sum has a trend, and the latest of their starts. A leak that reaches one topic
// after the other does not grow, so a topic that has joined within the last two weeks is left out. One that succeeds a
// stopped leak has not joined.
func established(leaks, stopped []*trend) (kept []*trend, start time.Time) {
	if len(leaks) == 0 {
		return nil, start
	}
	first := slices.MinFunc(leaks, func(a, b *trend) int { return a.Onset.Compare(b.Onset) })
	for _, t := range leaks {
		late := t.Onset.Sub(first.Onset) > max(moveSlack, first.Age()/20)
		joined := t.Dated && late && !slices.ContainsFunc(stopped, t.succeeds)
		if joined && t.curve.To.Sub(t.Onset) < 2*week {
			continue
		}
		if joined {
			start = later(start, t.Onset)
		}
		kept = append(kept, t)
	}
	return kept, start
}

// succeeds reports whether t continues a leak that has stopped in another topic.
func (t *trend) succeeds(old *trend) bool {
	startsAtItsEnd := t.Dated && t.Onset.Sub(old.End).Abs() <= max(moveSlack, old.Age()/20)
	similarRate := t.Mean < moveFactor*old.Mean && old.Mean < moveFactor*t.Mean
	return old.pace.Activity == Stopped && startsAtItsEnd && similarRate
}

// foresee sets the forecast of a topic's entries. It corrects the curve by the entries that brokers have listed.
func (f *findings) foresee(t *topicFacts) {
	c := t.trend.curve
	life := t.stay
	covered := t.curve.To.Sub(t.curve.From)
	if t.trend.recorded() {
		switch {
		case f.life.keptWithRecords:
			life = max(life, c.To.Sub(c.From))
		case f.life.TrimmingHelps && t.shape.Older &&
			slices.ContainsFunc(f.partitions[t.name], (*evidence.Partition).Trimmed):
			covered = min(covered, t.history.Period())
			// Entries go with their records.
			t.stay = min(t.stay, covered)
			life = min(t.stay, covered)
		}
	}
	t.forecast = t.trend.forecast(life)
	var counted, part float64
	for _, p := range f.partitions[t.name] {
		if set := f.sets[partitionKey{p.Topic, p.Index}]; set != nil {
			counted += float64(set.Producers)
			part += t.shares[p.Index]
		}
	}
	t.forecast = corrected(t.forecast, calibration(counted, part*t.forecast.Held(0)))
}

// sharesOf returns each partition's share of a topic's new entries. That is its share of the counted entries or of the
// recent records, unless the samples clearly contradict it, as for an application that always uses the same key.
func (f *findings) sharesOf(t *topicFacts) map[int32]float64 {
	parts := f.partitions[t.name]
	set := func(p *evidence.Partition) *evidence.ProducerSet { return f.sets[partitionKey{p.Topic, p.Index}] }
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
		case !t.trend.recorded() && x != nil && x.offsets > 0 && usual > 0:
			shares[p.Index] *= x.entries / x.offsets / usual
		}
	}
	normalize := func() {
		sum := 0.0
		for _, p := range parts {
			sum += shares[p.Index]
		}
		for index := range shares {
			shares[index] = finite(shares[index] / max(sum, 1e-9))
		}
	}
	normalize()
	if counted || !t.trend.recorded() {
		return shares
	}
	sampled := map[int32]float64{}
	all := 0.0
	for _, x := range t.history.Samples {
		count := finite(float64(x.New) * x.Weight)
		if x.Partition >= 0 && count >= 0 && x.To > t.trend.End.Add(-week).UnixMilli() {
			sampled[x.Partition] += count
			all += count
		}
	}
	for index, count := range sampled {
		seen := share{count, all}.of()
		expected := shares[index]
		larger := max(seen, expected)
		if larger > 2*min(seen, expected) && larger*float64(t.trend.Samples) >= skewSamples {
			shares[index] = seen
		}
	}
	normalize()
	return shares
}

package past

import (
	"math"
	"slices"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/evidence"
)

// Unexplained has the producer ids that no topic and no transactional id accounts for.
type Unexplained struct {
	Now bool // the cluster hands them out during the scan
	// Rollout is set instead of Now if a rolling restart explains them. A young leak can look the same.
	Rollout bool
	// IDs are those since a time in the last week, if their entries could matter to a heap. They reveal a paused leak
	// in a topic that the account cannot see, or that the samples have missed.
	IDs   float64
	Since time.Time
	// Spare is the most ids of a long weekend that can hide outside the known curves. It is infinite without a counter.
	Spare float64
}

func (f *Facts) unexplained() (u Unexplained) {
	u.Now = f.exceedsTopics(f.Counter.Count - f.rolloutIDs)
	u.Rollout = !u.Now && f.exceedsTopics(f.Counter.Count)
	u.IDs, u.Since = f.unexplainedInWeek()
	u.Spare = f.recentIDs()
	for _, t := range f.Topics {
		if t.Trend.Recorded() {
			u.Spare -= excessFactor * t.curve.Sum(f.Scan.Ended.Add(-FirstPauseMax), t.curve.To) / t.FanOut
		}
	}
	u.Spare = max(u.Spare, 0)
	return u
}

// exceedsTopics reports whether so many ids between the probes are clearly more than the topics' new producers.
func (f *Facts) exceedsTopics(ids float64) bool {
	c := &f.Counter
	if !c.Known || ids < counterEnough {
		return false
	}
	rate := ids / c.Span.Seconds()
	return rate-c.Error >= BirthsPerSecondMin && f.birthsAccounted() < ExplainedEnough*rate
}

// without subtracts the ids of some topics from slots of the counter. It modifies slots.
func without(slots []curve.Slot, explained *curve.Curve) []curve.Slot {
	for i := range slots {
		slots[i].Count -= explained.Sum(slots[i].From, slots[i].To)
	}
	return slots
}

const whyHideout = "the cluster hands out producer ids that no topic explains, and too few of this topic's batches were read to rule it out"

// suspectedHideout gives the ids that no curve explains to the topic that can most easily hide them. It does nothing
// beside a known leak, whose deleted or missed records are the likelier cause. That topic is only a suspect, since the
// ids may never write.
func (f *Facts) suspectedHideout() []Topic {
	leaks := func(t *Topic) bool {
		return t.confirmed() || (sustained(&t.Shape) && f.CouldMatter(t.Shape.Count))
	}
	ids := f.IDs.Curve
	noIDs := f.Life.Bounded != "" || f.Scan.Given.SomeTopics || !ids.To.After(ids.From)
	if noIDs || slices.ContainsFunc(f.Topics, leaks) {
		return nil
	}
	t := f.likeliestHideout()
	if t == nil {
		return nil
	}
	others := idsOf(slices.DeleteFunc(slices.Clone(f.Topics), func(x *Topic) bool { return x == t }))
	slots := without(slotsUntil(ids.Slots(), t.curve.To), others)
	from := calc.Later(ids.From, t.curve.To.Add(-calc.Week))
	rate := curve.OfSlots(ids.From, t.curve.To, slots...).Rate(from, t.curve.To)
	rest := rate * t.curve.To.Sub(from).Seconds()
	// The remaining ids must clearly exceed the error of the counter, fit into what the samples can have missed, and
	// matter to a heap.
	unexplained := rest >= max(ExplainedEnough*ids.Sum(from, ids.To), 10*f.IDs.Off)
	if !unexplained || rest > t.canHide() || !f.CouldMatter(rate*t.Stay.Seconds()) {
		return nil
	}
	hidden := curve.OfSlots(ids.From, t.curve.To, f.fromStart(slots, rate)...)
	hidden.Complete = ids.Complete
	host := *t
	host.now = present{witnessed: t.now.witnessed}
	host = host.withCurve(hidden)
	host.hideout = host.Shape.Count > 0
	return []Topic{host}
}

// likeliestHideout returns the topic that can hide the most producers, or nil. Lists of its producers would show them.
func (f *Facts) likeliestHideout() (best *Topic) {
	for _, t := range f.Topics {
		_, listed := f.listedEntries(t)
		isCandidate := !listed && !sustained(&t.Shape) && t.canHide() > 0
		if isCandidate && (best == nil || t.canHide() > best.canHide()) {
			best = t
		}
	}
	return best
}

// canHide returns the most new producers of a week that agree with the few samples that show one.
func (t *Topic) canHide() float64 { return t.History.Unseen() * float64(1+t.Shape.Samples) }

func (f *Facts) unexplainedInWeek() (ids float64, since time.Time) {
	c := f.IDs.Curve
	slots := slices.DeleteFunc(c.Slots(), func(x curve.Slot) bool {
		return f.Scan.Ended.Sub(x.From) > calc.Week+2*calc.Day
	})
	if f.Life.Bounded != "" || f.Scan.Given.SomeTopics || len(slots) == 0 {
		return 0, since
	}
	since = slots[0].From
	ids = c.Sum(since, c.To) - f.IDs.Off
	accounted := f.accountedIDs(since)
	if accounted >= ExplainedEnough*ids || !f.CouldMatter(c.Busiest(f.Life.Expiration(), since)*(1-accounted/ids)) {
		return 0, since
	}
	return ids - accounted, since
}

// accountedIDs returns the producer ids since a time that topics and transactional ids explain.
func (f *Facts) accountedIDs(since time.Time) float64 {
	ids := f.Leftover(evidence.TransactionalIDs).Count
	span := f.Scan.Ended.Sub(since)
	for _, t := range f.Topics {
		entries := t.curve.Rate(calc.Later(since, t.curve.From), t.curve.To) * span.Seconds()
		if t.Forecast != nil {
			entries = t.Forecast.Created(since, f.Scan.Ended)
		}
		ids += max(entries/t.FanOut, t.Births*span.Seconds())
	}
	return ids
}

// recentIDs returns the most producer ids that the cluster can have handed out within a long weekend, except to
// backdated topics.
func (f *Facts) recentIDs() float64 {
	ids := f.mostIDsSince(f.Scan.Ended.Add(-FirstPauseMax))
	for _, t := range f.Topics {
		if t.backdated() > FirstPauseMax { // Its records do not show its past, so its current rate has to.
			ids -= t.Births * FirstPauseMax.Seconds()
		}
	}
	return max(ids, 0)
}

// mostIDsSince returns the most producer ids that the cluster can have handed out since a time. Any id that was in use
// before shows how far the counter had come. The result is infinite without a counter.
func (f *Facts) mostIDsSince(since time.Time) float64 {
	ever, known := f.Counter.Ever()
	if !known {
		return math.Inf(1)
	}
	before := since.UnixMilli()
	reached := int64(0)
	for i := range f.Scan.Histories {
		for _, x := range f.Scan.Histories[i].Samples {
			if x.PID <= ever && x.To < before {
				reached = max(reached, x.PID)
			}
		}
		for _, p := range f.Scan.Histories[i].IDs {
			if p.PID <= ever && p.Time+p.Error < before {
				reached = max(reached, p.PID)
			}
		}
	}
	return float64(ever - reached)
}

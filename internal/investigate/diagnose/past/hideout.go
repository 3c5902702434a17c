package past

import (
	"slices"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
)

// This file forecasts the producer ids that no samples show, if a topic has too many records for its reads to find
// them. That topic is only a suspect, since the ids may never write.

const whyHideout = "the cluster hands out producer ids that no topic explains, and too few of this topic's batches were read to rule it out"

// suspectedHideout gives the ids that no curve explains to the topic that can most easily hide them. It does nothing
// beside a known leak, whose deleted or missed records are the likelier cause.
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
	slots := slotsUntil(ids.Slots(), t.curve.To)
	for i := range slots {
		slots[i].Count -= others.Sum(slots[i].From, slots[i].To)
	}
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

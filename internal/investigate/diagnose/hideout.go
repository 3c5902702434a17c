package diagnose

import (
	"slices"

	"ottla/internal/investigate/curve"
)

// This file forecasts the producer ids that no samples show, if a topic has too many records for its reads to find
// them. That topic is only a suspect, since the ids may never write.

const whyHideout = "the cluster hands out producer ids that no topic explains, and too few of this topic's batches were read to rule it out"

// suspectHideout gives the ids that no curve explains to the topic that can most easily hide them. It does nothing
// beside a known leak, whose deleted or missed records are the likelier cause.
func (f *findings) suspectHideout() {
	leaks := func(t *topicFacts) bool { return t.confirmed || (sustained(&t.shape) && f.couldMatter(t.shape.Count)) }
	ids := f.ids.curve
	noIDs := f.scan.Remains || f.life.Bounded != "" || f.scan.Given.SomeTopics || !ids.To.After(ids.From)
	if noIDs || slices.ContainsFunc(f.topics, leaks) {
		return
	}
	t := f.likeliestHideout()
	if t == nil {
		return
	}
	others := idsOf(slices.DeleteFunc(slices.Clone(f.topics), func(x *topicFacts) bool { return x == t }))
	slots := slotsUntil(ids.Slots(), t.curve.To)
	for i := range slots {
		slots[i].Count -= others.Sum(slots[i].From, slots[i].To)
	}
	from := later(ids.From, t.curve.To.Add(-week))
	rate := curve.OfSlots(ids.From, t.curve.To, slots...).Rate(from, t.curve.To)
	rest := rate * t.curve.To.Sub(from).Seconds()
	// The remaining ids must clearly exceed the error of the counter, fit into what the samples can have missed, and
	// matter to a heap.
	unexplained := rest >= max(explainedEnough*ids.Sum(from, ids.To), 10*f.ids.off)
	if !unexplained || rest > t.canHide() || !f.couldMatter(rate*t.stay.Seconds()) {
		return
	}
	t.curve = curve.OfSlots(ids.From, t.curve.To, f.fromStart(slots, rate)...)
	t.curve.Complete = ids.Complete
	t.now = present{witnessed: t.now.witnessed}
	t.shape = t.curve.Shape(0)
	t.hideout = t.shape.Count > 0
}

// likeliestHideout returns the topic that can hide the most producers, or nil. Lists of its producers would show them.
func (f *findings) likeliestHideout() (best *topicFacts) {
	for _, t := range f.topics {
		_, listed := f.listedEntries(t)
		isCandidate := !listed && !sustained(&t.shape) && t.canHide() > 0
		if isCandidate && (best == nil || t.canHide() > best.canHide()) {
			best = t
		}
	}
	return best
}

// canHide returns the most new producers of a week that agree with the few samples that show one.
func (t *topicFacts) canHide() float64 { return t.history.Unseen() * float64(1+t.shape.Samples) }

package past

import (
	"cmp"
	"slices"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

const (
	// Short-lived clients count as ordinary use if their peak share of the heap and their rate per second are both
	// below these limits.
	harmlessShare = 0.10
	HarmlessRate  = 1.0
	// severalBatches is the estimated mean from which producers count as writing more than one batch.
	severalBatches = 1.8

	whyReused   = "its producers are reused, but new ones have kept appearing for longer than an application restart takes"
	ShareFound  = 0.25 // of the heap, by the plateau
	ShareAbsent = 0.05
	// HeapGuess is what a heap of unknown size is judged by: the size that guides to running Kafka recommend. A guess
	// is better than no estimate, because the time left is the first thing that an operator wants to know.
	HeapGuess = 6 << 30
)

// A Class is what a topic's new producers amount to.
type Class struct {
	Leak     Leak
	Why      string // why they are no certain leak
	Harmless bool   // its new producers are too few to matter to the heap, even if they are a leak
	Minor    bool   // short jobs, too few to matter; leak is NoLeak
}

// classify decides which topics, transactional ids and groups leak. No other function assigns a class.
func (f *Facts) classify() {
	for _, t := range f.Topics {
		if t.Trend != nil {
			t.Loads = f.topicLoads(t)
			t.Class = f.classOf(t)
		}
	}
	for _, t := range f.leakTogether() {
		t.Class = Class{Leak: RealLeak}
	}
	for _, kind := range curve.Kinds[1:] {
		l, proven := f.leftoverOf(kind)
		f.Leftovers = append(f.Leftovers, l)
		if proven != nil {
			proven.Leak = RealLeak
		}
	}
}

// leakTogether returns the topics that are each too small to be a leak, but fill a broker's heap together.
func (f *Facts) leakTogether() []*Topic {
	small := slices.DeleteFunc(slices.Clone(f.Topics), func(t *Topic) bool { return !t.mayAddUp() })
	together := map[int32]*curve.Load{}
	mean := 0.0
	for _, t := range small {
		mean += t.Trend.Mean / float64(len(small))
		for id, l := range t.Loads {
			curve.LoadAt(together, id).Add(l)
		}
	}
	if len(small) < 2 || f.peakShare(together) < harmlessShare {
		return nil
	}
	// A topic that is far below their mean is not blamed for the sum.
	return slices.DeleteFunc(small, func(t *Topic) bool { return t.Trend.Mean < curve.StrayShare*mean })
}

// mayAddUp reports whether a topic is no leak by itself, but still gets producers that write only a few batches.
func (t *Topic) mayAddUp() bool {
	tooSmall := t.Leak == NoLeak && (t.Minor || t.Trend.Recorded())
	return tooSmall && !t.over && !t.LivesOn() && t.batchesEach() <= 2*setup.BatchesRemembered
}

// batchesEach returns how many batches each new producer of a topic writes, at least.
func (t *Topic) batchesEach() float64 {
	if each := t.FanOut * max(t.History.Batches, 1); each >= severalBatches && t.Trend.Recorded() {
		return max(t.BatchesMedian, each)
	}
	return t.BatchesMedian
}

// classOf decides whether a topic's new producers are a leak, whether or not they still come.
func (in *Input) classOf(t *Topic) (c Class) {
	x := t.Trend
	live := in.Live(t)
	peak := in.peakShare(t.Loads)
	rate := t.WhileActive / t.FanOut
	silence := x.Curve.To.Sub(x.Last)
	producers := x.Count / t.FanOut
	large := peak >= ShareAbsent
	// Only a history, or a rhythm, tells a leak from the restart of many producers.
	longOver := t.over && silence > LongQuiet
	unlikeRestart := x.Bursts || x.Age() >= RestartSpan || longOver || !t.churns()
	proven := x.Recorded() && unlikeRestart
	c.Harmless = rate < HarmlessRate && peak < harmlessShare
	switch {
	case !proven:
		large = in.FillsHeap(t, &live)
	case x.State() == MayReturn && in.filledHeap(t):
		large = true
		c.Harmless = false
	// Most such leaks are repaired, so only a dangerous return counts.
	case x.State() == MayReturn && x.Return.Unlikely():
		large = peak > ShareFound
	case x.State() == MayReturn && x.Return == NextRun:
		fewJobs := producers/calc.Day.Seconds() < HarmlessRate && t.batchesEach() > 1
		c.Harmless = !large && (c.Harmless || fewJobs)
	}

	// Harmless producers count as short jobs if they write several batches. With one batch each, a history must show
	// that they are rare. A few days do not show how fast a leak grows, so it then needs room to double.
	mayBeOld := x.Older || t.own != nil
	staysSmall := x.Age() >= calc.Week || (mayBeOld && 2*peak < ShareAbsent)
	rare := proven && !large && (t.Newborn == 0 || staysSmall)
	jobs := c.Harmless && (t.batchesEach() > 1 || rare)

	expiresAtOnce := t.backdated() > in.Life.Expiration() && !in.Life.KeptWithRecords && !t.Transactional
	tooFew := rate < BirthsPerSecondMin || (producers < YoungBirths && !t.churns())
	likeRestart := in.whyLikeRestart(t, large)
	switch {
	case t.hideout:
		c.Leak = MaybeLeak
		c.Why = whyHideout
	case expiresAtOnce && peak < harmlessShare:
		c.Why = "its records are dated so far in the past that their entries expire at once"
	case !proven && likeRestart != "":
		c.Why = likeRestart
		if likeRestart == whyReused {
			c.Leak = MaybeLeak
		}
	case t.over && !large && live.Count/t.FanOut < YoungBirths:
		c.Why = "the topic no longer gets new producers, and few of their entries remain"
		mayContinue := t.Pace.Activity != Stopped && in.Source.Present
		likeLeak := t.Newborn >= NewbornEnough && t.BatchesMedian <= setup.BatchesRemembered && !jobs
		if mayContinue && likeLeak {
			c.Leak = MaybeLeak
			c.Why = "the scan could not determine whether new producers still appear"
		}
	case proven && !large && tooFew:
		c.Why = "the topic gets too few new producers to matter"
	case t.LivesOn() && c.Harmless:
		c.Minor = true
		c.Why = "its new producers are reused, and too few to matter"
	case jobs:
		c.Minor = true
		c.Why = "its producers are short jobs, and too few to matter"
	case t.LivesOn() && x.Age() < calc.Day:
		c.Leak = MaybeLeak
		c.Why = whyReused
	case !proven && in.tooYoung(t, &live, large):
		c.Why = "too few new producers have appeared so far to distinguish a leak from a rolling restart"
		// The producers of a restart would write again, so a few that do not are reason enough for another scan.
		wereWatched := t.Survival.Known() && t.Watched.Seen >= NewbornFew
		if !t.hasFewProducers(&live) || t.Newborn >= NewbornEnough || wereWatched {
			c.Leak = MaybeLeak
		}
	default:
		c.Leak = RealLeak
	}
	return c
}

// filledHeap reports whether a leak took much of a heap in its last week.
func (in *Input) filledHeap(t *Topic) bool {
	x := t.Trend
	shares := map[int32]float64{}
	fullest := 0.0
	for _, p := range in.Partitions[t.Name] {
		for _, id := range p.Replicas {
			shares[id] += t.Shares[p.Index]
			fullest = max(fullest, shares[id])
		}
	}
	bytes := x.Curve.Busiest(t.Stay, calc.Later(x.Onset, x.End.Add(-calc.Week))) * fullest * in.EntrySize(t)
	return in.Life.Bounded == "" && bytes > ShareFound*in.JudgedHeap(float64(in.HeapMax))
}

// whyLikeRestart returns how the new producers of a topic behave like those of a restarted application, or "" if they
// do not. fills is set if its counted entries take much of a heap.
func (in *Input) whyLikeRestart(t *Topic, fills bool) string {
	few := t.Newborn < NewbornEnough || (t.Newborn < YoungBirths && t.span < RestartSpan)
	switch {
	case t.span > 0 && few && !fills:
		return "its few new producers appeared within an hour, as in a rolling restart"
	case t.LivesOn() && in.hasGoneOn(t) && t.Newborn >= NewbornEnough:
		return whyReused
	case t.LivesOn():
		return "its new producers are reused"
	case float64(t.Rose) >= survivalHealthy*float64(t.Newborn):
		return "its producers come back with a higher epoch"
	default:
		return ""
	}
}

// hasGoneOn reports whether a topic has kept getting new producers for longer, and more of them, than a restart
// creates.
func (in *Input) hasGoneOn(t *Topic) bool {
	return t.Trend.Count > 0 && t.Births*(in.Scan.Ended.Sub(t.Trend.First)-youngAge).Seconds() >= YoungBirths
}

// tooYoung reports whether the new producers of a topic are still too few to tell a leak from a restart.
func (in *Input) tooYoung(t *Topic, live *LiveEntries, fills bool) bool {
	few := t.hasFewProducers(live)
	// A restart also leaves a handful of new producers in a short sample. The topic's age and the cluster's ids may
	// have other causes, so it takes many entries to prove a leak then, and a count of them if others write to the
	// topic.
	unproven := t.Newborn < NewbornEnough && (few || (t.Share < NewbornShareFound && !live.Exact))
	old := !t.Trend.Curve.Complete || in.Scan.Ended.Sub(t.Trend.Onset) >= youngAge
	exceedsRestart := old || !few || in.hasGoneOn(t) || fills
	return unproven || !exceedsRestart
}

// hasFewProducers reports whether a restart could explain the number of producers in the entries and in the sample.
func (t *Topic) hasFewProducers(live *LiveEntries) bool {
	return max(live.Count/t.FanOut, float64(t.Newborn)) < YoungBirths
}

// peakShare returns the largest fraction of any heap that client state may take. It follows a trend for two weeks.
func (in *Input) peakShare(loads map[int32]*curve.Load) (part float64) {
	for _, l := range loads {
		part = max(part, calc.ShareOf(l.Project(curve.High).Peak(0, l.All().Horizon()),
			in.JudgedHeap(float64(in.HeapMax))))
	}
	return part
}

// LargestShare returns the fraction of the heap that client state takes on the fullest broker.
func (in *Input) LargestShare(loads map[int32]*curve.Load) (part float64) {
	for _, l := range loads {
		part = max(part, calc.ShareOf(l.Bytes(), in.JudgedHeap(float64(in.HeapMax))))
	}
	return part
}

// JudgedHeap returns the size that shares of a heap refer to: its own if known, else the heap in use, else a guess.
func (in *Input) JudgedHeap(size float64) float64 {
	return cmp.Or(max(size, 0), in.Remembered.Used, HeapGuess)
}

// FillsHeap reports whether the counted entries of one topic alone take a dangerous share of the heap.
func (in *Input) FillsHeap(t *Topic, live *LiveEntries) bool {
	return live.Source == evidence.SourceSets && in.LargestShare(t.Loads) > ShareFound
}

package diagnose

import (
	"slices"

	"ottla/internal/investigate/curve"
)

const (
	// Short-lived clients count as ordinary use if their peak share of the heap and their rate per second are both
	// below these limits.
	harmlessShare = 0.10
	harmlessRate  = 1.0
	// severalBatches is the estimated mean from which producers count as writing more than one batch.
	severalBatches = 1.8
	// jobMax is the longest run of a job.
	jobMax = 5 * day

	whyReused = "its producers are reused, but new ones have kept appearing for longer than an application restart takes"
)

// judge decides which topics leak. A heap belongs to a broker, so the topics whose producers write only a few batches
// are judged together if each is too small by itself.
func (f *findings) judge() {
	var small []*topicFacts
	together := map[int32]*load{}
	for _, t := range f.topics {
		if t.trend == nil {
			continue
		}
		t.loads = f.topicLoads(t)
		f.judgeTopic(t)
		if t.mayAddUp() {
			small = append(small, t)
			for id, l := range t.loads {
				loadAt(together, id).add(l)
			}
		}
	}
	if len(small) > 1 && f.peakShare(together) >= harmlessShare {
		mean := 0.0
		for _, t := range small {
			mean += t.trend.Mean / float64(len(small))
		}
		for _, t := range small {
			// A topic that is far below their mean is not blamed for the sum.
			if t.trend.Mean >= curve.StrayShare*mean {
				t.leak = realLeak
				t.minor = false
				t.harmless = false
				t.why = ""
			}
		}
	}
	f.ranked = slices.DeleteFunc(slices.Clone(f.topics), func(t *topicFacts) bool { return t.leak == noLeak })
}

// mayAddUp reports whether a topic is no leak by itself, but still gets producers that write only a few batches.
func (t *topicFacts) mayAddUp() bool {
	tooSmall := t.leak == noLeak && (t.minor || t.trend.recorded())
	return tooSmall && !t.over && !t.livesOn() && t.batchesEach() <= 2*batchesRemembered
}

// batchesEach returns how many batches each new producer of a topic writes, at least.
func (t *topicFacts) batchesEach() float64 {
	if each := t.fanOut * max(t.history.Batches, 1); each >= severalBatches && t.trend.recorded() {
		return max(t.batchesMedian, each)
	}
	return t.batchesMedian
}

// judgeTopic decides whether a topic's new producers are a leak, whether or not they still come.
func (f *findings) judgeTopic(t *topicFacts) {
	x := t.trend
	live := f.live(t)
	peak := f.peakShare(t.loads)
	rate := t.whileActive / t.fanOut
	silence := x.curve.To.Sub(x.Last)
	producers := x.Count / t.fanOut
	large := peak >= shareAbsent
	// Only a history, or a rhythm, tells a leak from the restart of many producers.
	longOver := t.over && silence > longQuiet
	unlikeRestart := x.Bursts || x.Age() >= restartSpan || longOver || !t.churns()
	proven := x.recorded() && unlikeRestart
	t.harmless = rate < harmlessRate && peak < harmlessShare
	switch {
	case !proven:
		large = f.fillsHeap(t, &live)
	case t.over && f.canReturn(t):
		large = true
		t.harmless = false
	case t.over && x.onHoliday: // Most such leaks are repaired, so only a dangerous return counts.
		large = peak > shareFound
	case x.mayResume:
		fewJobs := producers/day.Seconds() < harmlessRate && t.batchesEach() > 1
		t.harmless = !large && (t.harmless || fewJobs)
	}

	// Harmless producers count as short jobs if they write several batches. With one batch each, a history must show
	// that they are rare. A few days do not show how fast a leak grows, so it then needs room to double.
	mayBeOld := x.Older || t.own != nil
	staysSmall := x.Age() >= week || (mayBeOld && 2*peak < shareAbsent)
	rare := proven && !large && (t.newborn == 0 || staysSmall)
	jobs := t.harmless && (t.batchesEach() > 1 || rare)

	expiresAtOnce := t.backdated() > f.life.Expiration() && !f.life.keptWithRecords && !t.transactional
	tooFew := rate < birthsPerSecondMin || (producers < youngBirths && !t.churns())
	likeRestart := f.whyLikeRestart(t, large)
	switch {
	case t.hideout:
		t.leak = maybeLeak
		t.why = whyHideout
	case expiresAtOnce && peak < harmlessShare:
		t.why = "its records are dated so far in the past that their entries expire at once"
	case !proven && likeRestart != "":
		t.why = likeRestart
		if likeRestart == whyReused {
			t.leak = maybeLeak
		}
	case t.over && !large && live.count/t.fanOut < youngBirths:
		t.why = "the topic no longer gets new producers, and few of their entries remain"
		mayContinue := t.pace.Activity != Stopped && !f.scan.Remains
		likeLeak := t.newborn >= newbornEnough && t.batchesMedian <= batchesRemembered && !jobs
		if mayContinue && likeLeak {
			t.leak = maybeLeak
			t.why = "the scan could not determine whether new producers still appear"
		}
	case proven && !large && tooFew:
		t.why = "the topic gets too few new producers to matter"
	case t.livesOn() && t.harmless:
		t.minor = true
		t.why = "its new producers are reused, and too few to matter"
	case jobs:
		t.minor = true
		t.why = "its producers are short jobs, and too few to matter"
	case t.livesOn() && x.Age() < day:
		t.leak = maybeLeak
		t.why = whyReused
	case !proven && f.tooYoung(t, &live, large):
		t.why = "too few new producers have appeared so far to distinguish a leak from a rolling restart"
		// The producers of a restart would write again, so a few that do not are reason enough for another scan.
		wereWatched := t.survival.known() && t.watched.seen >= newbornFew
		if !t.hasFewProducers(&live) || t.newborn >= newbornEnough || wereWatched {
			t.leak = maybeLeak
		}
	default:
		t.leak = realLeak
	}
}

// canReturn reports whether a leak that has stopped filled much of a heap, and has not yet stayed away for longer than
// a monthly job does, or an application over the holidays.
func (f *findings) canReturn(t *topicFacts) bool {
	x := t.trend
	mayBeJob := (x.Age() <= jobMax && !x.Bursts) || x.Rhythm.Period >= week
	if !mayBeJob && !x.Bursts {
		return false // A steady leak has no schedule that would bring it back.
	}
	patience := outlook
	if mayBeJob {
		patience = curve.Month
	}
	shares := map[int32]float64{}
	fullest := 0.0
	for _, p := range f.partitions[t.name] {
		for _, id := range p.Replicas {
			shares[id] += t.shares[p.Index]
			fullest = max(fullest, shares[id])
		}
	}
	bytes := x.curve.Busiest(t.stay, later(x.Onset, x.End.Add(-week))) * fullest * f.entrySize(t)
	filledHeap := f.life.Bounded == "" && bytes > shareFound*f.judgedHeap(float64(f.heapMax))
	return filledHeap && x.curve.To.Sub(x.End) < patience
}

// whyLikeRestart returns how the new producers of a topic behave like those of a restarted application, or "" if they
// do not. fills is set if its counted entries take much of a heap.
func (f *findings) whyLikeRestart(t *topicFacts, fills bool) string {
	few := t.newborn < newbornEnough || (t.newborn < youngBirths && t.span < restartSpan)
	switch {
	case t.span > 0 && few && !fills:
		return "its few new producers appeared within an hour, as in a rolling restart"
	case t.livesOn() && f.hasGoneOn(t) && t.newborn >= newbornEnough:
		return whyReused
	case t.livesOn():
		return "its new producers are reused"
	case float64(t.rose) >= survivalHealthy*float64(t.newborn):
		return "its producers come back with a higher epoch"
	default:
		return ""
	}
}

// hasGoneOn reports whether a topic has kept getting new producers for longer, and more of them, than a restart
// creates.
func (f *findings) hasGoneOn(t *topicFacts) bool {
	return t.trend.Count > 0 && t.births*(f.scan.Ended.Sub(t.trend.First)-youngAge).Seconds() >= youngBirths
}

// tooYoung reports whether the new producers of a topic are still too few to tell a leak from a restart.
func (f *findings) tooYoung(t *topicFacts, live *liveEntries, fills bool) bool {
	few := t.hasFewProducers(live)
	// A restart also leaves a handful of new producers in a short sample. The topic's age and the cluster's ids may
	// have other causes, so it takes many entries to prove a leak then, and a count of them if others write to the
	// topic.
	unproven := t.newborn < newbornEnough && (few || (t.share < newbornShareFound && !live.exact))
	old := !t.trend.curve.Complete || f.scan.Ended.Sub(t.trend.Onset) >= youngAge
	exceedsRestart := old || !few || f.hasGoneOn(t) || fills
	return unproven || !exceedsRestart
}

// hasFewProducers reports whether a restart could explain the number of producers in the entries and in the sample.
func (t *topicFacts) hasFewProducers(live *liveEntries) bool {
	return max(live.count/t.fanOut, float64(t.newborn)) < youngBirths
}

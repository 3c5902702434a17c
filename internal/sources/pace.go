package sources

import (
	"slices"
	"time"
)

const (
	// PaceMinutes is the time over which new producers are counted to recognise a leak.
	PaceMinutes = 5
	// paceStepSeconds is the time resolution of the producer counts. A window must hold at least 2*paceSteps steps.
	paceStepSeconds = 30
	paceSteps       = PaceMinutes * 60 / paceStepSeconds

	// A starting application instance may create up to startIDsMax producers within startTime. Any further producers
	// are called repeats.
	startTime   = 2 * time.Second
	startIDsMax = 16

	// An application leaks if it creates leakRepeats producers after startup within PaceMinutes. That rule misses
	// instances that create one producer and exit, which look like a rollout that never stops. They are reported as a
	// leak at churnIDs producers in each of two successive periods, or at floodIDs in one period.
	leakRepeats = 100
	churnIDs    = PaceMinutes * 60
	floodIDs    = 2000
	// busyIDs is the number of new producers within PaceMinutes at which the verdict changes from quiet to busy.
	busyIDs = 100

	// Producer creation is considered ongoing if at least ongoingIDs ids were issued within RateSeconds, or in each of
	// the last ongoingSteps complete time steps.
	ongoingIDs   = 3
	ongoingSteps = 3
	// A time step with at least waveIDs ids is part of a wave, such as one run of a scheduled job.
	waveIDs = 20
)

// pace records when a source was issued new producer ids. It counts ids rather than first batches, because one producer
// has a first batch on every partition that it writes to. It is not persisted.
type pace struct {
	bySecond      window
	ids, repeats  window        // in steps of paceStepSeconds
	started, last time.Duration // times of the first and the latest id since the source was last idle for PaceMinutes
	sinceStart    int64         // number of ids issued since started
}

// add counts a new producer id. at is the time since the process started. oneInstance is false for an entry that
// aggregates many sources, where startups cannot be distinguished from repeated creation.
func (p *pace) add(at time.Duration, oneInstance bool) {
	second := int64(at / time.Second)
	p.bySecond.add(second, 1)
	p.ids.add(second/paceStepSeconds, 1)
	if p.sinceStart == 0 || at-p.last > PaceMinutes*time.Minute {
		p.started, p.sinceStart = at, 0
	}
	p.last = at
	p.sinceStart++
	switch {
	case !oneInstance:
	case p.sinceStart == startIDsMax+1 && at-p.started < startTime:
		// This is too many ids for a normal startup, so count the earlier ones as repeats too.
		p.repeats.add(second/paceStepSeconds, startIDsMax)
	case p.sinceStart > startIDsMax || at-p.started >= startTime:
		p.repeats.add(second/paceStepSeconds, 1)
	}
}

func (p *pace) merge(other *pace) {
	p.bySecond.merge(&other.bySecond)
	p.ids.merge(&other.ids)
	p.repeats.merge(&other.repeats)
}

// activity is a snapshot of the number of producer ids recently issued to one or more sources.
type activity struct {
	latest          int64                // within RateSeconds
	steps           [2 * paceSteps]int64 // by time step, the current one first
	recent, repeats int64                // within PaceMinutes
	earlier         int64                // within the preceding period of PaceMinutes
}

func (p *pace) at(second int64) activity {
	step := second / paceStepSeconds
	a := activity{
		latest: p.bySecond.sum(second-RateSeconds+1, second),
		recent: p.ids.sum(step-paceSteps+1, step), repeats: p.repeats.sum(step-paceSteps+1, step),
		earlier: p.ids.sum(step-2*paceSteps+1, step-paceSteps),
	}
	for i := range int64(len(a.steps)) {
		a.steps[i] = p.ids.sum(step-i, step-i)
	}
	return a
}

func (a *activity) add(b *activity) {
	a.latest, a.recent, a.repeats, a.earlier = a.latest+b.latest, a.recent+b.recent, a.repeats+b.repeats, a.earlier+b.earlier
	for i, n := range b.steps {
		a.steps[i] += n
	}
}

func (a *activity) ongoing() bool {
	return max(a.latest, slices.Min(a.steps[1:1+ongoingSteps])) >= ongoingIDs || a.betweenWaves()
}

// betweenWaves reports whether producers have been created in several waves, and the next wave is not overdue yet.
func (a *activity) betweenWaves() bool {
	newest, previous := -1, -1
	for i, n := range a.steps {
		if n < waveIDs {
			continue
		}
		if newest < 0 {
			newest = i
		} else if period := i - previous; period > 1 && newest <= period+1 { // Waves are not aligned with the steps.
			return true
		}
		previous = i
	}
	return false
}

// leaks reports whether the activity indicates a producer leak. The CLI, the console and the alert all use this rule.
func (a *activity) leaks() bool {
	return a.ongoing() && (a.repeats >= leakRepeats || min(a.recent, a.earlier) >= churnIDs || a.recent >= floodIDs)
}

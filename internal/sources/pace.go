package sources

import "time"

const (
	// PaceMinutes is the time over which new producers are counted to recognise a leak.
	PaceMinutes = 5
	// paceStepSeconds is the step of those counts. A window holds twice paceSteps.
	paceStepSeconds = 30
	paceSteps       = PaceMinutes * 60 / paceStepSeconds

	// An instance that starts may create up to startIDsMax producers within startTime. Further ones are repeats.
	startTime   = 2 * time.Second
	startIDsMax = 16

	// An application leaks if it has leakRepeats repeats within PaceMinutes. Instances that create one producer and exit
	// have no repeats, and differ from a rollout only in that they do not stop: they leak from churnIDs producers in each
	// of two successive periods, or from floodIDs in one.
	leakRepeats = 100
	churnIDs    = PaceMinutes * 60
	floodIDs    = 2000
	// busyIDs is the number of new producers within PaceMinutes from which a report does not give the all-clear.
	busyIDs = 100

	// Producers are still being created if there were ongoingIDs within RateSeconds, or in each of the last ongoingSteps
	// whole steps.
	ongoingIDs   = 3
	ongoingSteps = 3
)

// pace records when a source was given new producer ids. It counts ids and not births, because one producer has a birth
// on every partition that it writes to. It is not stored.
type pace struct {
	bySecond      window
	ids, repeats  window        // by step
	started, last time.Duration // the first and the latest id since the source was last idle for PaceMinutes
	sinceStart    int64         // the ids since started
}

// add counts a producer id. at is the time since the start of the process. oneInstance is false for an entry that
// stands for many sources, whose starts cannot be told from repeats.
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
	case p.sinceStart == startIDsMax+1 && at-p.started < startTime: // it was no start, so the earlier ids count too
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

// activity is the pace of one or more sources at one moment, in producer ids.
type activity struct {
	latest          int64 // within RateSeconds
	steps           [ongoingSteps]int64
	recent, repeats int64 // within PaceMinutes
	earlier         int64 // within the PaceMinutes before those
}

func (p *pace) at(second int64) activity {
	step := second / paceStepSeconds
	a := activity{
		latest: p.bySecond.sum(second-RateSeconds+1, second),
		recent: p.ids.sum(step-paceSteps+1, step), repeats: p.repeats.sum(step-paceSteps+1, step),
		earlier: p.ids.sum(step-2*paceSteps+1, step-paceSteps),
	}
	for i := range int64(ongoingSteps) {
		a.steps[i] = p.ids.sum(step-1-i, step-1-i)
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
	fewest := a.steps[0]
	for _, n := range a.steps {
		fewest = min(fewest, n)
	}
	return max(a.latest, fewest) >= ongoingIDs
}

// leaks is the rule by which the command, the console and the alert name a leak.
func (a *activity) leaks() bool {
	return a.ongoing() && (a.repeats >= leakRepeats || min(a.recent, a.earlier) >= churnIDs || a.recent >= floodIDs)
}

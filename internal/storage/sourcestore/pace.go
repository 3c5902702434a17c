package sourcestore

import (
	"slices"
	"time"

	"ottla/internal/protocol/sources"
)

const (
	// paceStepSeconds is the length of the time steps in which new producer ids are counted. Leak detection compares
	// two periods of PaceMinutes, so windowSteps must be at least 2*paceSteps.
	paceStepSeconds = 30
	paceSteps       = sources.PaceMinutes * 60 / paceStepSeconds

	// An application instance normally creates up to startIDsMax producers at startup, all within startTime of the
	// first. Any additional or later producers suggest a leak, and are counted in pace.repeats.
	startTime   = 2 * time.Second
	startIDsMax = 16

	// An application is reported as a producer leak if it is still creating producers, and has reached one of these
	// numbers of new producers:
	//
	//	leakRepeats  in the last PaceMinutes, not counting those that its instances create at startup
	//	churnIDs     in each of the last two periods of PaceMinutes
	//	floodIDs     in the last PaceMinutes
	//
	// The last two thresholds count all producers, to catch instances that create one producer and exit.
	leakRepeats = 100
	churnIDs    = sources.PaceMinutes * 60
	floodIDs    = 2000
	// busyIDs is the number of new producers within PaceMinutes at which the verdict changes from quiet to busy.
	busyIDs = 100

	// An application is considered to be still creating producers if it received at least ongoingIDs producer ids in
	// the last RateSeconds. The same applies if it received that many in each of the last ongoingSteps complete time
	// steps.
	ongoingIDs   = 3
	ongoingSteps = 3
	// waveIDs is the number of new producer ids in one time step that indicates a burst, such as one run of a scheduled
	// job.
	waveIDs = 20
)

// pace records when a source was issued new producer ids. It counts ids rather than first batches, because one producer
// has a first batch on every partition that it writes to. It is saved only with Options.KeepRates.
type pace struct {
	bySecond window
	// ids counts the new producer ids in each step of paceStepSeconds. repeats does the same, but omits the ids that a
	// client requests during a normal startup (see startIDsMax).
	ids, repeats window
	// started and last are the times of the first and the latest producer id in the client's current period of
	// activity. A pause of more than PaceMinutes starts a new period.
	started, last time.Duration
	sinceStart    int64 // number of producer ids issued in the current period of activity
}

// add counts a new producer id. The first argument is the broker's uptime when the id was issued. If oneInstance is
// false, p combines many clients, so add does not try to distinguish the producers of a client's startup from later
// ones.
func (p *pace) add(at time.Duration, oneInstance bool) {
	second := int64(at / time.Second)
	p.bySecond.add(second, 1)
	p.ids.add(second/paceStepSeconds, 1)
	if p.sinceStart == 0 || at-p.last > sources.PaceMinutes*time.Minute {
		p.started = at
		p.sinceStart = 0
	}
	p.last = max(p.last, at) // the events of other brokers arrive late
	p.sinceStart++
	if !oneInstance {
		return // The ids of many clients have no common startup.
	}
	switch {
	case p.sinceStart == startIDsMax+1 && at-p.started < startTime:
		// The client has just exceeded startIDsMax, so this is not a normal startup. Count this producer, and those
		// that were exempt until now, as signs of a leak.
		p.repeats.add(second/paceStepSeconds, startIDsMax+1)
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
	latest int64                // ids issued in the last RateSeconds
	steps  [2 * paceSteps]int64 // ids issued in each time step, the current step first
	// recent counts the ids issued in the last PaceMinutes. repeats counts only those that a client requested after its
	// startup.
	recent, repeats int64
	earlier         int64 // ids issued between 2*PaceMinutes and PaceMinutes ago
}

func (p *pace) at(second int64) activity {
	step := second / paceStepSeconds
	a := activity{
		latest:  p.bySecond.sum(second-sources.RateSeconds+1, second),
		recent:  p.ids.sum(step-paceSteps+1, step),
		repeats: p.repeats.sum(step-paceSteps+1, step),
		earlier: p.ids.sum(step-2*paceSteps+1, step-paceSteps),
	}
	for i := range int64(len(a.steps)) {
		a.steps[i] = p.ids.sum(step-i, step-i)
	}
	return a
}

func (a *activity) add(b *activity) {
	a.latest += b.latest
	a.recent += b.recent
	a.repeats += b.repeats
	a.earlier += b.earlier
	for i, n := range b.steps {
		a.steps[i] += n
	}
}

// hasNewIDs reports whether any id was issued in the last two periods of PaceMinutes.
func (a *activity) hasNewIDs() bool { return a.recent+a.earlier > 0 }

// ongoing reports whether producers are still being created; see ongoingIDs.
func (a *activity) ongoing() bool {
	justNow := a.latest >= ongoingIDs
	steadily := slices.Min(a.steps[1:1+ongoingSteps]) >= ongoingIDs // Step 0 is incomplete.
	return justNow || steadily || a.betweenWaves()
}

// betweenWaves reports whether producers are being created in periodic bursts, and the next burst is not overdue yet.
func (a *activity) betweenWaves() bool {
	newest := -1
	previous := -1
	for i, n := range a.steps {
		if n < waveIDs {
			continue
		}
		if newest < 0 {
			newest = i
		} else if period := i - previous; period > 1 && newest <= period+1 { // a burst may be one time step late
			return true
		}
		previous = i
	}
	return false
}

// leaks reports whether the activity indicates a producer leak. The CLI, the console and the alert all use this rule.
//
// The broker decides this because only it has all sources and their history. The rate of first batches alone cannot
// distinguish a leak from a rollout, or from one producer with many partitions. Applications that have the same user
// and a library's default client id count as one.
func (a *activity) leaks() bool {
	repeating := a.repeats >= leakRepeats
	churning := min(a.recent, a.earlier) >= churnIDs
	flooding := a.recent >= floodIDs
	return a.ongoing() && (repeating || churning || flooding)
}

package advice

import (
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/diagnose/past"
)

const (
	idMeasure = "R0-measure"
	// longWeekend is the longest time until working hours.
	longWeekend = 4 * calc.Day
)

// Urgency is whether the cluster can wait until working hours.
type Urgency int

// The values of Urgency.
const (
	NotInQuestion Urgency = iota // the brokers' memory is not at risk
	ActNow
	SecureStart // a start is unsafe within a day, and the first step cures that without a restart
	WithinADay  // the brokers last a day, but maybe not a long weekend
	Undecided
	DependsOnHeapSize
	DependsOnMeasurement
	WaitsUnlessRestart
	LeakWaits // the leak can wait, but the scan has not seen everything else
	Waits
)

// MustMeasure reports whether the first step is to measure the heap.
func MustMeasure(remedies []Remedy) bool { return len(remedies) > 0 && remedies[0].ID == idMeasure }

// urgency agrees with the first of the remedies.
func (t *treatment) urgency(remedies []Remedy, startFirst bool) Urgency {
	h := t.Worst
	switch {
	case t.Level == judge.Healthy || !t.KeepsOnHeap():
		return NotInQuestion
	case startFirst && remedies[0].Priority == Now:
		return SecureStart
	case slices.ContainsFunc(remedies, func(r Remedy) bool { return r.Priority == Now }):
		return ActNow
	case t.Level == judge.Inconclusive || h == nil || t.FillsOnlyBy != past.NoReturn:
		return Undecided
	case h.HeapMax == 0:
		return DependsOnHeapSize
	case h.Deadline() < calc.Day && MustMeasure(remedies):
		return DependsOnMeasurement
	case h.Deadline() < calc.Day && (t.Leaks() || t.Level == judge.Storm):
		return ActNow
	case h.Deadline() < calc.Day || !t.Leaks() || t.GapsCanFill(calc.Day) || t.NextRunCanFill():
		return Undecided
	case h.Deadline() < longWeekend || t.startUnsafeWithin(longWeekend):
		return WithinADay
	case t.GapsCanFill(longWeekend):
		return Undecided
	case t.Restart.Unsafe():
		return WaitsUnlessRestart
	case t.Gaps.Hide(judge.Figures):
		return LeakWaits
	}
	return Waits
}

func (t *treatment) startUnsafeWithin(d time.Duration) bool {
	return t.Restart.Unsafe() && t.Restart.Seconds < d.Seconds()
}

// startFirst moves the cure of an unsafe start to the front if that is the nearest danger, and reports whether it did.
// A heap that may be full within a day, or a missing broker, is more urgent than a crash that may never happen.
func (t *treatment) startFirst(remedies []Remedy) bool {
	left := t.Worst.Deadline()
	allBrokersRun := t.Source.Present && !t.died() && len(t.Missing) == 0
	if !allBrokersRun || t.Level == judge.Healthy || left < calc.Day || !t.startUnsafeWithin(min(left, longWeekend)) {
		return false
	}
	heapMayFillFirst := t.HeapMax == 0 && t.Restart.Seconds > 0
	if heapMayFillFirst || !slices.ContainsFunc(remedies, t.curesStart) {
		return false
	}
	slices.SortStableFunc(remedies, func(a, b Remedy) int {
		return calc.OneIf(t.curesStart(b)) - calc.OneIf(t.curesStart(a))
	})
	if first := &remedies[0]; first.ID != idStartHeap && t.HeapMax > 0 && t.startUnsafeWithin(calc.Day) {
		first.Priority = Now
	}
	return true
}

// curesStart reports whether a step of the short report removes the first cause of an unsafe start.
func (t *treatment) curesStart(r Remedy) bool {
	if r.Priority == "" || r.Restarts {
		return false
	}
	risk := t.Restart
	replaysSegments := risk.Failed != nil && risk.Failed.Replays()
	switch r.ID {
	case idSegments, idStartHeap:
		return replaysSegments
	case idExpiration:
		return !replaysSegments && !risk.Stale
	case idSnapshots: // A large snapshot shrinks only after its entries have expired.
		return risk.Stale || len(risk.Snapshots) == 0
	}
	return false
}

// horizonOf returns the period within which a time falls: a day, a week, or curve.Forever.
func horizonOf(left time.Duration) time.Duration {
	for _, horizon := range []time.Duration{calc.Day, calc.Week} {
		if left < horizon {
			return horizon
		}
	}
	return curve.Forever
}

// measure returns the step that measures the heap, if the time left is urgent only in case the broker needs much of its
// heap for other things. An estimate alone does not justify the risks of a remedy at night.
func (t *treatment) measure() []Remedy {
	h := t.Worst
	allBrokersRun := t.Source.Present && !t.died() && len(t.Missing) == 0
	if !allBrokersRun || !t.KeepsOnHeap() || !t.sure() || t.FillsOnlyBy != past.NoReturn {
		return nil
	}
	if h == nil || h.RestLeast >= h.RestMost { // There is no range that a measurement could narrow.
		return nil
	}
	horizon := horizonOf(t.untilFull())
	if horizon == curve.Forever || h.TimeLeft().Latest < forecast.WideFactor*horizon {
		return nil // The heap is full soon, whatever the measurement shows.
	}
	measuredFills := func(other forecast.Heap) bool {
		return t.Scan.Given.HeapsUsed[other.Broker] > 0 && other.RestLeast >= other.RestMost &&
			other.Deadline() < horizon
	}
	if slices.ContainsFunc(t.Heaps, measuredFills) { // No measurement of another broker can gain time.
		return nil
	}
	// limit is the most that may be in use now, if the heap is to last until the horizon.
	limit := forecast.Fillable*h.HeapMax - (h.Load.Project(curve.High).Peak(0, horizon) - h.Taken())
	if limit <= h.RestLeast+h.Taken() { // Even an idle broker uses more.
		return nil
	}
	broker := phrase.Broker(h.Broker)
	r := Remedy{
		ID:       idMeasure,
		Kind:     kindVerify,
		Priority: Next,
		Title:    "Measure the heap of " + broker + ".",
		Effect: fmt.Sprintf("The scan could not see what connections and requests take. If more than %s is in use, less than %s may be left",
			phrase.Bytes(min(limit, h.RestMost+h.Taken())), phrase.Duration(horizon)),
		Command: t.lookMeasured() + " --metrics " + unknown("METRICS", "the Prometheus URL of the broker"),
	}
	if horizon == calc.Day {
		r.Effect += ", and the next step cannot wait"
	}
	r.Effect += "."
	if !t.place.Managed() {
		r.Command = lines(r.Command,
			comments("Or, where "+broker+" runs. This pauses the broker, usually for a few seconds."),
			findBroker(h.Broker),
			`HEAP_USED=$(jcmd `+brokerPID+` GC.class_histogram | `+
				`awk '/^Total/ {print int($3 / 1048576) + 1 "MiB"}'); echo "HEAP_USED=$HEAP_USED"`,
			t.lookMeasured()+fmt.Sprintf(" --heap-used %d=", h.Broker)+
				unknown("HEAP_USED", "the size that jcmd measured"))
	}
	return []Remedy{r}
}

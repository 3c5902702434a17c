package diagnose

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/evidence"
)

// This file says how much time is left and whether that can wait. It reads only a Verdict.

const (
	idMeasure = "R0-measure"
	// nearlySame is the ratio up to which the ends of a range count as one time.
	nearlySame = 1.2
	// wideFactor is the ratio of its ends from which a range is worth narrowing by a measurement.
	wideFactor = 3
	// forecastMax is the longest time left that words give. Weeks of history say little about a later time.
	forecastMax = 60 * day
)

// TimeLeft returns the one range of time until the fullest heap is full that every output shows. It starts at the worst
// case.
func (v *Verdict) TimeLeft() Range {
	if v.Worst == nil {
		return Range{curve.Forever, curve.Forever}
	}
	return v.Worst.judgedUntilFull()
}

// FillsOnlyAfterHoliday reports whether the heaps fill only if a leak that has stopped returns from a holiday.
func (v *Verdict) FillsOnlyAfterHoliday() bool { return v.ifResumed && v.onHoliday }

// MustMeasure reports whether the first step is to measure the heap.
func (v *Verdict) MustMeasure() bool { return len(v.Remedies) > 0 && v.Remedies[0].ID == idMeasure }

// horizonOf returns the period within which a time falls: a day, a week, or curve.Forever.
func horizonOf(left time.Duration) time.Duration {
	for _, horizon := range []time.Duration{day, week} {
		if left < horizon {
			return horizon
		}
	}
	return curve.Forever
}

// hasLeak reports whether there certainly is a leak of any kind, running or not.
func (v *Verdict) hasLeak() bool {
	return slices.ContainsFunc(v.Suspects, func(t Topic) bool { return !t.Maybe && !t.Minor }) ||
		slices.ContainsFunc(v.Leftovers, func(l Leftover) bool { return l.Leaks })
}

// onHeap reports whether the brokers are known to keep leaked state in memory, without a limit.
func (v *Verdict) onHeap() bool {
	return v.Life.Bounded == "" && v.Cluster.Vendor != evidence.VendorWarpStream
}

// Urgency returns the last sentence of the headline, which says whether the cluster can wait until tomorrow. It is
// empty if the brokers' memory is not in question.
func (v *Verdict) Urgency() string {
	const undecided = "Whether this can wait is unknown."
	h := v.Worst
	unmeasured := func(t Topic) bool { return !t.Minor && t.Pace.Activity == Unmeasured && !t.Pace.Intermittent() }
	switch {
	case v.Level == Healthy || !v.onHeap():
		return ""
	case slices.ContainsFunc(v.Remedies, func(r Remedy) bool { return r.Priority == Now }):
		return "Act now."
	case v.Level == Inconclusive || h == nil || v.ifResumed:
		return undecided
	case h.HeapMax == 0:
		return "Whether this can wait depends on the size of the heaps."
	case h.Deadline() < day && v.MustMeasure():
		return "Measure the heap to see whether this can wait."
	case h.Deadline() < day && (v.hasLeak() || v.Level == Storm):
		return "Act now."
	case h.Deadline() < day || !v.hasLeak():
		return undecided
	case len(v.Missing) > 0 || v.unexplained || slices.ContainsFunc(v.Suspects, unmeasured):
		return undecided // The forecast rests on incomplete evidence.
	case len(v.Assumed) > 0 || v.nextRunCanFill():
		return undecided
	case v.RestartUnsafe():
		return "Unless a broker restarts, this leak can wait until working hours."
	case v.Partial || (len(h.Parts) > 0 && h.Parts[0].Basis == evidence.AtLeast):
		return "This leak can wait until working hours."
	}
	return "This can wait until working hours."
}

// nextRunCanFill reports whether a leak may be on the first day of a daily schedule, and its next run may not fit into
// the fullest heap. The first run may have been cut short, so the next one can last a working day.
func (v *Verdict) nextRunCanFill() bool {
	const workingHours = 10
	h := v.Worst
	return slices.ContainsFunc(v.Suspects, func(t Topic) bool {
		x := t.trend
		if t.Minor || !x.recorded() {
			return false
		}
		paused := t.Pace.Activity == Stopped || x.Pause >= longQuiet
		firstDay := x.Age() < day && x.curve.To.Sub(x.Onset) > day/2
		mayReturn := x.curve.To.Sub(x.End) < firstPauseMax
		if !paused || !firstDay || !mayReturn {
			return false
		}
		next := max(workingHours*x.curve.Busiest(time.Hour, x.Onset)/max(x.Count, 1), 1)
		return (1+next)*h.Taken()+h.RestMost > Fillable*h.HeapMax
	})
}

// forecastWords is the sentence on what becomes of the brokers' memory.
func forecastWords(v *Verdict) string {
	switch vendor := v.Cluster.Vendor; {
	case vendor == evidence.VendorOttla:
		return "Ottla's memory is not at risk."
	case vendor == evidence.VendorRedpanda && v.Life.Bounded != "":
		return "Redpanda forgets the longest idle producers to make room, and may then store a retry twice."
	case vendor == evidence.VendorWarpStream:
		return "The effect on WarpStream's memory is unknown."
	case v.Worst == nil:
		return "The brokers' heaps are unknown."
	}
	worst := v.Worst
	left := v.TimeLeft()
	if left.Soonest > forecastMax && left.Latest < curve.Forever {
		return "The leaked state keeps growing, but the heaps will last more than " + inWords(forecastMax) + "."
	}
	if left.Soonest > forecastMax {
		return fmt.Sprintf("The leaked state probably reaches %s on %s, %s of its heap.",
			phrase.Bytes(worst.Peak()), brokerName(worst.Broker),
			phrase.Percent(shareOf(worst.Peak(), worst.JudgedMax)))
	}
	// The sentence also names the other running brokers that fill within the same range of time.
	ids := []int32{worst.Broker}
	for i := range v.Heap {
		h := &v.Heap[i]
		missing := slices.ContainsFunc(v.Missing, func(m MissingBroker) bool { return m.ID == h.Broker })
		if h.Broker != worst.Broker && !missing && h.Deadline() <= max(left.end(), scaled(left.Soonest, nearlySame)) {
			ids = append(ids, h.Broker)
		}
	}
	slices.Sort(ids)
	verb := "will"
	if left.openEnded() || (!v.hasLeak() && v.Level != Storm) {
		verb = "may"
	}
	words := brokersWords(ids, verb, verb) + " run out of memory "
	switch {
	case v.ifResumed && v.onHoliday && v.running:
		return "If the leak that has stopped is only on holiday, " + words + left.atWorst() + "."
	case v.ifResumed && v.onHoliday:
		return "If that is only a holiday, " + words + left.atWorst() + "."
	case v.ifResumed:
		return "If it returns each day, " + words + left.atWorst() + "."
	case v.leadsWithLikely():
		return likelyWords(worst, words, brokersWords(ids, "runs", "run")+" out of memory ")
	}
	return sentenceFrom(words + left.when())
}

// leadsWithLikely reports whether the forecast is that of likelyWords.
func (v *Verdict) leadsWithLikely() bool {
	left := v.TimeLeft()
	return left.openEnded() && left.Soonest >= time.Minute && left.Soonest <= forecastMax && v.Worst.load != nil
}

// likelyWords returns the forecast for a range without a useful late end. Most such heaps never fill, so it gives the
// likely outcome before the worst case. mayFill and fills are clauses that a time can follow, as "the heap is full ".
func likelyWords(h *Heap, mayFill, fills string) string {
	likely := h.load.project(curve.Likely)
	soonest := h.Deadline()
	if full := likely.Until(Fillable*h.JudgedMax - h.RestLeast); full <= forecastMax {
		if inWords(max(full, soonest)) == inWords(soonest) {
			return sentenceFrom(fmt.Sprintf("%sin about %s, or at best not within %s",
				mayFill, inWords(soonest), inWords(forecastMax)))
		}
		return sentenceFrom(fmt.Sprintf("%sin about %s: at worst in %s, at best not within %s",
			mayFill, inWords(max(full, soonest)), inWords(soonest), inWords(forecastMax)))
	}
	peak := likely.Peak(0, forecastMax)
	course := "The leaked state probably levels off at "
	if likely.Peak(0, 2*forecastMax) > peak*(1+fixNoise) {
		course = "Within " + inWords(forecastMax) + ", the leaked state probably reaches "
	}
	return fmt.Sprintf("%s%s of the heap; at worst, %sin %s.",
		course, phrase.Percent(shareOf(peak, h.JudgedMax)), fills, inWords(soonest))
}

// openEnded reports whether the late end is of no use: it is beyond forecastMax, or days after an early end of "now".
func (r Range) openEnded() bool {
	return r.Latest > forecastMax || (r.Soonest < time.Minute && r.Latest >= day)
}

// Certain reports whether the heap fills even at the late end of the range.
func (r Range) Certain() bool { return !r.openEnded() }

// atWorst returns the early end as a part of a sentence.
func (r Range) atWorst() string {
	if r.Soonest < time.Minute {
		return "at any moment"
	}
	return "in " + inWords(r.Soonest) + " at worst"
}

// wide reports whether the ends are so far apart that they call for different plans.
func (r Range) wide() bool {
	return r.Soonest <= forecastMax && r.Latest > scaled(r.Soonest, wideFactor)+time.Hour
}

// when returns a range that starts within forecastMax as a part of a sentence. A forecast is not exact to less than a
// minute.
func (r Range) when() string {
	switch {
	case r.Latest < time.Minute, r.Soonest < time.Minute && r.openEnded():
		return "at any moment"
	case r.openEnded():
		return "in " + inWords(r.Soonest) + " or later"
	case r.Soonest < time.Minute:
		return "within " + inWords(r.Latest)
	case r.Latest < scaled(r.Soonest, nearlySame):
		return "in " + inWords(r.Soonest)
	}
	return "in " + phrase.SpansInWords(r.Soonest.Seconds(), r.Latest.Seconds())
}

// Words returns the range for the cell of a table, in the words of the headline.
func (r Range) Words() string {
	switch {
	case r.Soonest == curve.Forever:
		return "never"
	case r.Soonest > forecastMax:
		return "over " + inWords(forecastMax)
	case r.Latest == curve.Forever:
		return Range{r.Soonest, r.Soonest}.Words() + " or never"
	}
	return strings.TrimPrefix(r.when(), "in ")
}

// measure returns the step that measures the heap, if the time left is urgent only in case the broker needs much of its
// heap for other things. An estimate alone does not justify the risks of a remedy at night.
func (t *treatment) measure() []Remedy {
	h := t.v.Worst
	allBrokersRun := !t.s.Remains && !t.died() && len(t.v.Missing) == 0
	if !allBrokersRun || !t.v.onHeap() || !t.sure() || t.v.ifResumed {
		return nil
	}
	if h == nil || h.RestLeast >= h.RestMost { // There is no range that a measurement could narrow.
		return nil
	}
	horizon := horizonOf(t.untilFull())
	if horizon == curve.Forever || h.judgedUntilFull().Latest < wideFactor*horizon {
		return nil // The heap is full soon, whatever the measurement shows.
	}
	measuredFills := func(other Heap) bool {
		return t.s.Given.HeapsUsed[other.Broker] > 0 && other.RestLeast >= other.RestMost && other.Deadline() < horizon
	}
	if slices.ContainsFunc(t.v.Heap, measuredFills) { // No measurement of another broker can gain time.
		return nil
	}
	// limit is the most that may be in use now, if the heap is to last until the horizon.
	limit := Fillable*h.HeapMax - (h.load.project(curve.High).Peak(0, horizon) - h.Taken())
	if limit <= h.RestLeast+h.Taken() { // Even an idle broker uses more.
		return nil
	}
	broker := brokerName(h.Broker)
	r := Remedy{
		ID:       idMeasure,
		Kind:     kindVerify,
		Priority: Next,
		Title:    "Measure the heap of " + broker + ".",
		Effect: fmt.Sprintf("The scan could not see what connections and requests take. If more than %s is in use, less than %s may be left",
			phrase.Bytes(min(limit, h.RestMost+h.Taken())), inWords(horizon)),
		Command: t.lookMeasured() + " --metrics " + unknown("METRICS", "the Prometheus URL of the broker"),
	}
	if horizon == day {
		r.Effect += ", and the next step cannot wait"
	}
	r.Effect += "."
	if !t.place.managed() {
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

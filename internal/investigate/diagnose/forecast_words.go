package diagnose

import (
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/advice"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/evidence"
)

var urgencyWords = map[advice.Urgency]string{
	advice.ActNow:               "Act now.",
	advice.SecureStart:          "Run step 1 now; it needs no restart.",
	advice.WithinADay:           "Act within a day, even on a weekend.",
	advice.Undecided:            "Whether this can wait is unknown.",
	advice.DependsOnHeapSize:    "Whether this can wait depends on the size of the heaps.",
	advice.DependsOnMeasurement: "Measure the heap to see whether this can wait.",
	advice.WaitsUnlessRestart:   "Unless a broker restarts, this leak can wait until working hours.",
	advice.LeakWaits:            "This leak can wait until working hours.",
	advice.Waits:                "This can wait until working hours.",
}

// forecastWords is the sentence on what becomes of the brokers' memory.
func (d *diagnosis) forecastWords() string {
	switch vendor := d.Scan.Cluster.Vendor; {
	case vendor == evidence.VendorOttla:
		return "Ottla's memory is not at risk."
	case vendor == evidence.VendorRedpanda && d.Life.Bounded != "":
		return "Redpanda forgets the longest idle producers to make room, and may then store a retry twice."
	case vendor == evidence.VendorWarpStream:
		return "The effect on WarpStream's memory is unknown."
	case d.Worst == nil:
		return "The brokers' heaps are unknown."
	}
	worst := d.Worst
	left := d.Worst.TimeLeft()
	if left.Soonest > forecast.Horizon && left.Latest < curve.Forever {
		return "The leaked state keeps growing, but the heaps will last more than " +
			phrase.Duration(forecast.Horizon) + "."
	}
	if left.Soonest > forecast.Horizon {
		return fmt.Sprintf("The leaked state probably reaches %s on %s, %s of its heap.",
			phrase.Bytes(worst.Peak()), phrase.Broker(worst.Broker),
			phrase.Percent(calc.ShareOf(worst.Peak(), worst.JudgedMax)))
	}
	// The sentence also names the other running brokers that fill within the same range of time.
	ids := []int32{worst.Broker}
	for i := range d.Heaps {
		h := &d.Heaps[i]
		if h.Broker != worst.Broker && !d.IsMissing(h.Broker) &&
			h.Deadline() <= max(left.End(), calc.Scaled(left.Soonest, forecast.NearlySame)) {
			ids = append(ids, h.Broker)
		}
	}
	slices.Sort(ids)
	verb := "will"
	extrapolated := d.Gaps.Has(judge.ExtrapolatedEntries)
	if extrapolated || left.OpenEnded() || (!d.Leaks() && d.Level != Storm) {
		verb = "may"
	}
	words := phrase.Brokers(ids, verb, verb) + " run out of memory "
	switch {
	case d.FillsOnlyBy == past.AfterHoliday && (d.Running() || len(d.OpenSuspects()) > 0):
		return "If the leak that has stopped is only on holiday, " + words + left.AtWorst() + "."
	case d.FillsOnlyBy == past.AfterHoliday:
		return "If that is only a holiday, " + words + left.AtWorst() + "."
	case d.FillsOnlyBy != past.NoReturn:
		return "If it returns each day, " + words + left.AtWorst() + "."
	case extrapolated && left.Soonest < time.Minute:
		return "If the leak's earlier rate was as high as assumed, " + words + left.When() + "."
	case d.leadsWithLikely() && !extrapolated:
		return likelyWords(worst, words, phrase.Brokers(ids, "runs", "run")+" out of memory ")
	}
	return phrase.Sentence(words + left.When())
}

// leadsWithLikely reports whether the forecast is that of likelyWords.
func (d *diagnosis) leadsWithLikely() bool {
	left := d.Worst.TimeLeft()
	return left.OpenEnded() && left.Soonest >= time.Minute && left.Soonest <= forecast.Horizon
}

// likelyWords returns the forecast for a range without a useful late end. Most such heaps never fill, so it gives the
// likely outcome before the worst case. mayFill and fills are clauses that a time can follow, as "the heap is full ".
func likelyWords(h *Heap, mayFill, fills string) string {
	likely := h.Load.Project(curve.Likely)
	soonest := h.Deadline()
	if full := likely.Until(forecast.Fillable*h.JudgedMax - h.RestLeast); full <= forecast.Horizon {
		if phrase.Duration(max(full, soonest)) == phrase.Duration(soonest) {
			return phrase.Sentence(fmt.Sprintf("%sin about %s, or at best not within %s",
				mayFill, phrase.Duration(soonest), phrase.Duration(forecast.Horizon)))
		}
		return phrase.Sentence(fmt.Sprintf("%sin about %s: at worst in %s, at best not within %s",
			mayFill, phrase.Duration(max(full, soonest)), phrase.Duration(soonest), phrase.Duration(forecast.Horizon)))
	}
	peak := likely.Peak(0, forecast.Horizon)
	course := "The leaked state probably levels off at "
	if likely.Peak(0, 2*forecast.Horizon) > peak*(1+forecast.LevelNoise) {
		course = "Within " + phrase.Duration(forecast.Horizon) + ", the leaked state probably reaches "
	}
	return fmt.Sprintf("%s%s of the heap; at worst, %sin %s.",
		course, phrase.Percent(calc.ShareOf(peak, h.JudgedMax)), fills, phrase.Duration(soonest))
}

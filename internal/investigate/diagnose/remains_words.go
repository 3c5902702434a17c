package diagnose

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/evidence"
)

// describeRemains sets the sentences of a verdict on a dead broker's files.
func (f *findings) describeRemains(v *Verdict) {
	cause := f.namedByRequests()
	if v.hasLeak() {
		cause = []string{prose(f.causeWords(v), lifeWords(v))}
	}
	v.Sentence = prefixes[v.Level] + f.remainsHeadline(v)
	v.Holding = f.takenWords(v)
	v.Details = slices.Concat(f.remainsDetails(v), f.pauseWords(), cause)
}

// remainsHeadline returns the first sentence of a diagnosis made from a dead broker's files. The caller adds the
// prefix, such as "STORM: ".
func (f *findings) remainsHeadline(v *Verdict) string {
	died := f.death() != nil
	leak := f.leakName(v)
	_, share := f.taken(v)
	switch {
	case f.life.Bounded != "":
		return "This is a data directory of Ottla, whose memory is not at risk."
	case v.Level == Healthy:
		return "The files show no producer leak."
	case v.Level == Inconclusive && !died:
		return "The files do not show whether there is a leak."
	case v.Level == Inconclusive && statusOf(v.Horsemen, "H1") == Absent:
		return "The broker ran out of memory, and producers do not explain it."
	case v.Level == Inconclusive && leak == "":
		return "The broker ran out of memory, but the files do not show why."
	case leak == "" && died:
		return "The broker ran out of memory. " + f.warningWords(v)
	case leak == "":
		return f.warningWords(v)
	case died && share > shareFound:
		return fmt.Sprintf("The broker ran out of memory because of %s.", leak)
	case died && statusOf(v.Horsemen, "H1") == NotChecked:
		return fmt.Sprintf("The broker ran out of memory. The files show %s, but not that it was the cause.", leak)
	case died && f.allStopped():
		return fmt.Sprintf("The broker ran out of memory. The files show %s that had stopped.", leak)
	case died:
		return fmt.Sprintf("The broker ran out of memory during %s.", leak)
	case v.Level == Armed && f.allStopped():
		return fmt.Sprintf("The files show %s that has stopped.", leak)
	case v.Level == Storm && f.fullWords(v) != "" && !f.mayMissCause(v):
		if v.leadsWithLikely() {
			return fmt.Sprintf("The broker is at risk because of %s. %s", leak, likelyFullWords(v))
		}
		return fmt.Sprintf("The heap %s because of %s.", f.fullWords(v), leak)
	case share > shareFound && f.allStopped():
		return fmt.Sprintf("Much of the heap is still taken by %s that has stopped.", leak)
	case share > shareFound:
		return fmt.Sprintf("The heap is filling up because of %s.", leak)
	}
	return fmt.Sprintf("The files show %s.", leak)
}

// allStopped reports whether a leak was seen to stop, and none may still run.
func (f *findings) allStopped() bool {
	stopped := func(l Leftover) bool { return l.Leaks && l.Pace != nil && l.Pace.Activity == Stopped }
	return !f.running() && len(f.openSuspects()) == 0 &&
		(len(f.leakTopics()) > 0 || slices.ContainsFunc(f.leftovers, stopped))
}

// mayMissCause reports whether the files show a leak, but cannot rule out a larger one of producers.
func (f *findings) mayMissCause(v *Verdict) bool {
	return f.leaks() && !slices.Contains([]Status{Found, Absent}, statusOf(v.Horsemen, "H1")) &&
		(!f.remembered.known || f.remembered.atLeast)
}

// leakName describes the definite leaks, as in "a leak of producers and consumer groups". It returns "" if there are
// none.
func (f *findings) leakName(v *Verdict) string {
	what := f.leakedKinds()
	if (len(f.leakTopics()) == 0 && statusOf(v.Horsemen, "H1") == Found) || (what == nil && v.Level == Storm) {
		// No leaking topic is known, but broker-wide evidence, such as the number of producer entries, shows a leak.
		what = slices.Insert(what, 0, "producers")
	}
	if what == nil {
		return ""
	}
	return "a leak of " + phrase.List(what)
}

// warningWords returns the report's headline for files that show a warning sign, but no definite leak.
func (f *findings) warningWords(v *Verdict) string {
	h1 := statusOf(v.Horsemen, "H1")
	g := f.remembered.growth
	switch {
	case h1 == Half && f.growing():
		return fmt.Sprintf("Producer entries grew from %s to %s in %s.",
			phrase.Count(float64(g.From)), phrase.Count(float64(g.To)), inWords(g.span()))
	case len(v.Leaks()) > 0 || (h1 == Half && len(v.Suspects) > 0):
		return fmt.Sprintf("An application that writes to %s may leak producers.", v.Suspects[0].Name)
	case h1 == Half:
		return "An application may leak producers."
	case statusOf(v.Horsemen, "H4b") == Half || f.leftover(evidence.TransactionalIDs).suspect:
		return "An application may leak transactional ids."
	case f.leftover(evidence.ConsumerGroups).suspect:
		return "An application may leak consumer groups."
	case statusOf(v.Horsemen, "H5") == Found:
		return "Records are dated in the future, so their producers do not expire."
	}
	finding := "files do not show whether a leak is the cause."
	if h1 == Absent {
		finding = "files show no leak."
	}
	if f.death() != nil {
		return "The " + finding
	}
	return "The heap is at risk, but the " + finding
}

// fullWords returns a forecast such as "is full in 2 hours". It returns "" if the heap size is unknown, the heap will
// not fill up, or the broker has already run out of memory.
func (f *findings) fullWords(v *Verdict) string {
	switch left := v.TimeLeft(); {
	case left.Soonest > forecastMax || v.Worst.HeapMax == 0 || f.death() != nil:
		return ""
	case left.Latest == 0:
		return "is full now"
	case left.openEnded():
		return "may be full " + left.when()
	default:
		return "is full " + left.when()
	}
}

// likelyFullWords returns the sentence that replaces fullWords if the heap may never fill.
func likelyFullWords(v *Verdict) string {
	return likelyWords(v.Worst, "the heap may be full ", "the heap is full ")
}

// taken returns the heap usage of producer entries, and of transactional ids and groups if they leak or are numerous.
// share is the fraction of the heap that they take together.
func (f *findings) taken(v *Verdict) (parts []HeapPart, share float64) {
	w := v.Worst
	if w == nil {
		return nil, 0
	}
	if r := &f.remembered; r.known {
		parts = append(parts, HeapPart{
			Kind:  evidence.ProducerEntries,
			Basis: r.basis(),
			Count: r.entries,
			Bytes: w.Bytes,
		})
	}
	for _, p := range w.Parts {
		if p.Kind != evidence.ProducerEntries && p.Count >= 1 && (f.leftover(p.Kind).Leaks || p.Count >= youngBirths) {
			parts = append(parts, p)
		}
	}
	for _, p := range parts {
		share += shareOf(p.Bytes, w.JudgedMax)
	}
	return parts, share
}

// takenWords returns a sentence on how much of the heap the state of short-lived clients takes.
func (f *findings) takenWords(v *Verdict) string {
	parts, share := f.taken(v)
	switch {
	case f.life.Bounded != "":
		return "Ottla keeps producer entries on disk."
	case len(parts) == 0:
		return "The files contain no count of producer entries."
	}
	var counts []string
	bytes := 0.0
	least := ""
	for _, p := range parts {
		bytes += p.Bytes
		if p.Basis == evidence.AtLeast {
			least = "At least "
		}
		counts = append(counts, phrase.Count(p.Count)+" "+string(p.Kind))
	}
	switch {
	case bytes == 0 && least != "":
		return "The files show no producer entries, but their count is incomplete."
	case bytes == 0:
		return "The broker holds no producer entries."
	}
	heapMax := v.Worst.JudgedMax
	guessed := v.Worst.HeapMax == 0
	of := fmt.Sprintf("the %s heap", phrase.Bytes(heapMax))
	switch {
	case guessed && f.remembered.used > 0:
		of = "the heap in use"
	case guessed:
		of = fmt.Sprintf("an assumed heap of %s", phrase.Bytes(heapMax))
	}
	part := phrase.Percent(share) + " of"
	if share > 1 {
		part = "more than"
	}
	if len(parts) == 1 && parts[0].Count == 1 && parts[0].Kind == evidence.ProducerEntries {
		return fmt.Sprintf("%s1 producer entry takes %s.", least, phrase.Bytes(bytes))
	}
	return fmt.Sprintf("%s%s take %s, %s %s.", least, phrase.List(counts), phrase.Bytes(bytes), part, of)
}

// remainsDetails returns the sentences that follow the headline in a diagnosis made from a dead broker's files. They
// describe the crash, the evidence, and the rate of new producers.
func (f *findings) remainsDetails(v *Verdict) (out []string) {
	add := func(s string) { out = appendUnique(out, s) }
	if d := f.death(); d != nil {
		at := ""
		if !d.At.IsZero() {
			at = " at " + phrase.Clock(d.At)
		}
		where, reason, _ := strings.Cut(d.How, ": ")
		if reason != "" {
			reason = " (" + reason + ")"
		}
		add(fmt.Sprintf("The broker logged an %s%s%s.", where, at, reason))
	}
	add(otherWords(v))
	add(f.numbersWords(v))
	if full := f.fullWords(v); full != "" && (v.Level == Armed || f.mayMissCause(v)) {
		if v.leadsWithLikely() {
			add(likelyFullWords(v))
		} else {
			add("The heap " + full + ".")
		}
	}
	// With suspects, the report's table of leaks already shows the rates and start times.
	if len(v.Suspects) == 0 {
		if rate := f.remainsRateWords(v); rate != "" {
			add(rate)
		}
	}
	return append(out, f.shortGrowthWords(v)...)
}

// remainsRateWords returns a sentence on the rate of new producers, or "" if that is unknown or does not matter.
func (f *findings) remainsRateWords(v *Verdict) string {
	if v.Onset.Known {
		return fmt.Sprintf("New producers went from %s to %s at %s.",
			phrase.RateInWords(v.Onset.Before, ""), phrase.RateInWords(v.Onset.After, ""), phrase.Clock(v.Onset.At))
	}
	b := &v.Births
	if !b.Known || b.PerSecond < birthsPerSecondMin || v.Level == Healthy {
		return ""
	}
	if g := f.remembered.growth; g != nil && b.Source == g.Source {
		return fmt.Sprintf("At least %s.", phrase.RateInWords(b.PerSecond, "new entries"))
	}
	if b.Source == evidence.SourceClock {
		return fmt.Sprintf("The cluster created %s.", phrase.RateInWords(b.PerSecond, "new producers"))
	}
	return ""
}

// numbersWords returns a sentence on the evidence for a leak whose topic is unknown. It returns "" if there is nothing
// to add to the rest of the report.
func (f *findings) numbersWords(v *Verdict) string {
	h1 := &v.Horsemen[0]
	r := &f.remembered
	switch {
	case f.mayMissCause(v):
		return "The total of producer entries is unknown. They may take far more heap than this leak."
	case len(v.Suspects) > 0 || h1.Status == Absent:
		return ""
	case (f.historyShowsLeak() || f.growing()) && !f.manyUsedOnce():
		return ""
	case f.manyUsedOnce() && r.usedOnce() >= allNewborn:
		return "Nearly all of the producers wrote only one batch."
	case f.manyUsedOnce():
		return fmt.Sprintf("At least %s of the producers wrote only one batch.", phrase.Percent(r.usedOnce()))
	case h1.Status != NotChecked:
		return phrase.Capital(h1.Sentence) + "."
	case r.known && !r.atLeast && r.usedOnce() >= newbornShareFound:
		return "Most entries have one batch, which a restart of the broker also causes. Add a second histogram from an hour later."
	}
	return ""
}

// shortGrowthWords returns sentences on growth that was observed too briefly for a forecast.
func (f *findings) shortGrowthWords(v *Verdict) (out []string) {
	g := f.remembered.growth
	if len(v.Suspects) > 0 || !f.growing() {
		return nil
	}
	hasBetterEvidence := f.manyUsedOnce() || f.remembered.projected() > 0 || f.death() != nil
	if hasBetterEvidence {
		return nil
	}
	if g.Guessed {
		out = append(out, "This is based on the files' modification times, which copying may have changed.")
	}
	heapMax := v.Worst.JudgedMax
	again := 10 * time.Minute
	grown := f.grownPile(0, v.Worst.EntryBytes)
	room := Fillable*heapMax - math.Max(v.Worst.Bytes, f.remembered.used)
	if left := grown.project(curve.Likely).Until(room); room > 0 && left <= forecastMax {
		// Suggest checking again well before the heap is full.
		again = min(again, max(left/4, time.Minute))
		out = append(out, fmt.Sprintf("If that continues, a heap of %s is full in %s.",
			phrase.Bytes(heapMax), inWords(left)))
	}
	return append(out, "Many applications starting together could also cause this. Check again in "+inWords(again)+".")
}

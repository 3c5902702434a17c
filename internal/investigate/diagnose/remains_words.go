package diagnose

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/evidence"
)

// describeRemains sets the sentences of a verdict on a dead broker's files.
func (d *diagnosis) describeRemains(v *Verdict) {
	cause := d.namedByRequests()
	if d.Leaks() {
		cause = []string{phrase.Prose(d.causeWords(), d.lifeWords())}
	}
	v.Sentence = prefixes[d.Level] + d.remainsHeadline()
	v.Holding = d.takenWords()
	v.Details = slices.Concat(d.remainsDetails(), d.pauseWords(), cause)
	v.Details = calc.AppendUnique(v.Details, assumedWords(d.AssumedForStart()))
}

// remainsHeadline returns the first sentence of a diagnosis made from a dead broker's files. The caller adds the
// prefix, such as "STORM: ".
func (d *diagnosis) remainsHeadline() string {
	died := d.Death() != nil
	leak := d.leakName()
	_, share := d.taken()
	switch {
	case d.Life.Bounded != "":
		return "This is a data directory of Ottla, whose memory is not at risk."
	case d.Level == Healthy:
		return "The files show no producer leak."
	case d.Level == Inconclusive && !died:
		return "The files do not show whether there is a leak."
	case d.Level == Inconclusive && judge.StatusOf(d.Horsemen, "H1") == Absent:
		return "The broker ran out of memory, and producers do not explain it."
	case d.Level == Inconclusive && leak == "":
		return "The broker ran out of memory, but the files do not show why."
	case leak == "" && died:
		return "The broker ran out of memory. " + d.warningWords()
	case leak == "":
		return d.warningWords()
	case died && share > past.ShareFound:
		return fmt.Sprintf("The broker ran out of memory because of %s.", leak)
	case died && judge.StatusOf(d.Horsemen, "H1") == NotChecked:
		return fmt.Sprintf("The broker ran out of memory. The files show %s, but not that it was the cause.", leak)
	case died && d.allStopped():
		return fmt.Sprintf("The broker ran out of memory. The files show %s that had stopped.", leak)
	case died:
		return fmt.Sprintf("The broker ran out of memory during %s.", leak)
	case d.Level == Armed && d.allStopped():
		return fmt.Sprintf("The files show %s that has stopped.", leak)
	case d.Level == Storm && d.fullWords() != "" && !d.mayMissCause():
		if d.leadsWithLikely() {
			return fmt.Sprintf("The broker is at risk because of %s. %s", leak, d.likelyFullWords())
		}
		return fmt.Sprintf("The heap %s because of %s.", d.fullWords(), leak)
	case share > past.ShareFound && d.allStopped():
		return fmt.Sprintf("Much of the heap is still taken by %s that has stopped.", leak)
	case share > past.ShareFound:
		return fmt.Sprintf("The heap is filling up because of %s.", leak)
	}
	return fmt.Sprintf("The files show %s.", leak)
}

// allStopped reports whether a leak was seen to stop, and none may still run.
func (d *diagnosis) allStopped() bool {
	stopped := func(l Leftover) bool { return l.Leaks && l.Trend.Stopped() }
	return !d.Running() && len(d.OpenSuspects()) == 0 &&
		(len(d.LeakTopics()) > 0 || slices.ContainsFunc(d.Leftovers, stopped))
}

// mayMissCause reports whether the files show a leak, but cannot rule out a larger one of producers.
func (d *diagnosis) mayMissCause() bool {
	return d.Leaks() && !slices.Contains([]Status{Found, Absent}, judge.StatusOf(d.Horsemen, "H1")) &&
		d.Gaps.Has(judge.PartialFiles)
}

// leakName describes the definite leaks, as in "a leak of producers and consumer groups". It returns "" if there are
// none.
func (d *diagnosis) leakName() string {
	what := d.leakedKinds()
	if (len(d.LeakTopics()) == 0 && judge.StatusOf(d.Horsemen, "H1") == Found) || (what == nil && d.Level == Storm) {
		// No leaking topic is known, but broker-wide evidence, such as the number of producer entries, shows a leak.
		what = slices.Insert(what, 0, "producers")
	}
	if what == nil {
		return ""
	}
	return "a leak of " + phrase.List(what)
}

// warningWords returns the report's headline for files that show a warning sign, but no definite leak.
func (d *diagnosis) warningWords() string {
	h1 := judge.StatusOf(d.Horsemen, "H1")
	g := d.Remembered.Growth
	switch {
	case h1 == Half && d.Growing():
		return fmt.Sprintf("Producer entries grew from %s to %s in %s.",
			phrase.Count(float64(g.From)), phrase.Count(float64(g.To)), phrase.Duration(g.Span()))
	case len(d.Ranked) > 0 || (h1 == Half && len(d.Suspects) > 0):
		return fmt.Sprintf("An application that writes to %s may leak producers.", d.Suspects[0].Name)
	case h1 == Half:
		return "An application may leak producers."
	case judge.StatusOf(d.Horsemen, "H4b") == Half || d.Leftover(evidence.TransactionalIDs).Suspect:
		return "An application may leak transactional ids."
	case d.Leftover(evidence.ConsumerGroups).Suspect:
		return "An application may leak consumer groups."
	case judge.StatusOf(d.Horsemen, "H5") == Found:
		return "Records are dated in the future, so their producers do not expire."
	}
	finding := "files do not show whether a leak is the cause."
	if h1 == Absent {
		finding = "files show no leak."
	}
	if d.Death() != nil {
		return "The " + finding
	}
	return "The heap is at risk, but the " + finding
}

// fullWords returns a forecast such as "is full in 2 hours". It returns "" if the heap size is unknown, the heap will
// not fill up, or the broker has already run out of memory.
func (d *diagnosis) fullWords() string {
	switch left := d.Worst.TimeLeft(); {
	case left.Soonest > forecast.Horizon || d.Worst.HeapMax == 0 || d.Death() != nil:
		return ""
	case left.Latest == 0:
		return "is full now"
	case left.OpenEnded():
		return "may be full " + left.When()
	default:
		return "is full " + left.When()
	}
}

// likelyFullWords returns the sentence that replaces fullWords if the heap may never fill.
func (d *diagnosis) likelyFullWords() string {
	return likelyWords(d.Worst, "the heap may be full ", "the heap is full ")
}

// taken returns the heap usage of producer entries, and of transactional ids and groups if they leak or are numerous.
// share is the fraction of the heap that they take together.
func (d *diagnosis) taken() (parts []HeapPart, share float64) {
	w := d.Worst
	if w == nil {
		return nil, 0
	}
	if r := &d.Remembered; r.Known {
		parts = append(parts, HeapPart{
			Kind:  evidence.ProducerEntries,
			Basis: r.Basis(),
			Count: r.Entries,
			Bytes: w.Bytes,
		})
	}
	for _, p := range w.Parts {
		if p.Kind != evidence.ProducerEntries && p.Count >= 1 &&
			(d.Leftover(p.Kind).Leaks || p.Count >= past.YoungBirths) {
			parts = append(parts, p)
		}
	}
	for _, p := range parts {
		share += calc.ShareOf(p.Bytes, w.JudgedMax)
	}
	return parts, share
}

// takenWords returns a sentence on how much of the heap the state of short-lived clients takes.
func (d *diagnosis) takenWords() string {
	parts, share := d.taken()
	switch {
	case d.Life.Bounded != "":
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
	heapMax := d.Worst.JudgedMax
	guessed := d.Worst.HeapMax == 0
	of := fmt.Sprintf("the %s heap", phrase.Bytes(heapMax))
	switch {
	case guessed && d.Remembered.Used > 0:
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
func (d *diagnosis) remainsDetails() (out []string) {
	add := func(s string) { out = calc.AppendUnique(out, s) }
	if death := d.Death(); death != nil {
		at := ""
		if !death.At.IsZero() {
			at = " at " + phrase.Clock(death.At)
		}
		where, reason, _ := strings.Cut(death.How, ": ")
		if reason != "" {
			reason = " (" + reason + ")"
		}
		add(fmt.Sprintf("The broker logged an %s%s%s.", where, at, reason))
	}
	out = append(out, d.otherWords()...)
	add(d.numbersWords())
	if full := d.fullWords(); full != "" && (d.Level == Armed || d.mayMissCause()) {
		if d.leadsWithLikely() {
			add(d.likelyFullWords())
		} else {
			add("The heap " + full + ".")
		}
	}
	// With suspects, the report's table of leaks already shows the rates and start times.
	if len(d.Suspects) == 0 {
		if rate := d.remainsRateWords(); rate != "" {
			add(rate)
		}
	}
	return append(out, d.shortGrowthWords()...)
}

// remainsRateWords returns a sentence on the rate of new producers, or "" if that is unknown or does not matter.
func (d *diagnosis) remainsRateWords() string {
	if d.Onset.Known {
		return fmt.Sprintf("New producers went from %s to %s at %s.",
			phrase.RateInWords(d.Onset.Before, ""), phrase.RateInWords(d.Onset.After, ""), phrase.Clock(d.Onset.At))
	}
	b := &d.Births
	if !b.Known || b.PerSecond < past.BirthsPerSecondMin || d.Level == Healthy {
		return ""
	}
	if g := d.Remembered.Growth; g != nil && b.Source == g.Source {
		return fmt.Sprintf("At least %s.", phrase.RateInWords(b.PerSecond, "new entries"))
	}
	if b.Source == evidence.SourceClock {
		return fmt.Sprintf("The cluster created %s.", phrase.RateInWords(b.PerSecond, "new producers"))
	}
	return ""
}

// numbersWords returns a sentence on the evidence for a leak whose topic is unknown. It returns "" if there is nothing
// to add to the rest of the report.
func (d *diagnosis) numbersWords() string {
	h1 := &d.Horsemen[0]
	r := &d.Remembered
	switch {
	case d.mayMissCause():
		return "The total of producer entries is unknown. They may take far more heap than this leak."
	case len(d.Suspects) > 0 || h1.Status == Absent:
		return ""
	case (d.HistoryShowsLeak() || d.Growing()) && !d.ManyUsedOnce():
		return ""
	case d.ManyUsedOnce() && r.UsedOnce() >= past.AllNewborn:
		return "Nearly all of the producers wrote only one batch."
	case d.ManyUsedOnce():
		return fmt.Sprintf("At least %s of the producers wrote only one batch.", phrase.Percent(r.UsedOnce()))
	case h1.Status != NotChecked:
		return phrase.Capital(h1.Sentence) + "."
	case r.Known && !r.AtLeast && r.UsedOnce() >= past.NewbornShareFound:
		return "Most entries have one batch, which a restart of the broker also causes. Add a second histogram from an hour later."
	}
	return ""
}

// shortGrowthWords returns sentences on growth that was observed too briefly for a forecast.
func (d *diagnosis) shortGrowthWords() (out []string) {
	g := d.Remembered.Growth
	if len(d.Suspects) > 0 || !d.Growing() {
		return nil
	}
	hasBetterEvidence := d.ManyUsedOnce() || d.Remembered.Projected() > 0 || d.Death() != nil
	if hasBetterEvidence {
		return nil
	}
	if g.Guessed {
		out = append(out, "This is based on the files' modification times, which copying may have changed.")
	}
	heapMax := d.Worst.JudgedMax
	again := 10 * time.Minute
	grown := d.GrownPile(0, d.Worst.EntryBytes)
	room := forecast.Fillable*heapMax - math.Max(d.Worst.Bytes, d.Remembered.Used)
	if left := grown.Project(curve.Likely).Until(room); room > 0 && left <= forecast.Horizon {
		// Suggest checking again well before the heap is full.
		again = min(again, max(left/4, time.Minute))
		out = append(out, fmt.Sprintf("If that continues, a heap of %s is full in %s.",
			phrase.Bytes(heapMax), phrase.Duration(left)))
	}
	return append(out, "Many applications starting together could also cause this. Check again in "+phrase.Duration(again)+".")
}

// otherWords returns a sentence on each possible cause of a full heap that is not already reported as a leak. Weak
// signs matter only if the broker has died.
func (d *diagnosis) otherWords() (out []string) {
	died := d.Death() != nil || d.Scan.Killed
	matters := func(s Status) bool { return s == Found || (s == Half && died) }
	for i := range d.OnHeap {
		if o := &d.OnHeap[i]; matters(o.Status) && !o.CoveredBy(d.Leftovers) {
			out = append(out, fmt.Sprintf("%s %s take about %s, %s of the heap in use.",
				phrase.Count(float64(o.Objects)), o.Name, phrase.Bytes(o.Bytes), phrase.Percent(o.Share)))
		}
	}
	if matters(d.ManyPartitions().Status) && d.Life.Bounded == "" {
		out = append(out, fmt.Sprintf("The broker has %s partitions, which can fill a heap without a leak. Delete unused topics, or add brokers.",
			phrase.Exact(float64(len(d.Scan.Partitions)))))
	}
	return out
}

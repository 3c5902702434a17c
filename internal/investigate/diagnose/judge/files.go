package judge

import (
	"fmt"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/evidence"
)

// unproven changes Absent to NotChecked in findings that are based on incomplete or old files. Such files can show a
// cause, but cannot rule it out.
func (f *Findings) unproven(hs []Horseman) []Horseman {
	if f.Life.Bounded != "" || f.Remembered.Basis() == evidence.Counted {
		return hs
	}
	for i := range hs {
		h := &hs[i]
		// H4 checks whether the producers of the suspect topics lack a transactional id. If there are such topics, keep
		// its status, because it does not depend on the missing files.
		ofLeaks := h.ID == "H4" && len(f.Ranked) > 0
		if h.Status == Absent && !ofLeaks {
			h.Status = NotChecked
			h.Why = whyPartial
		}
	}
	return hs
}

const whyPartial = "the files are old or cover only a part of the broker"

// Growing reports whether the growth of the broker's producer entries suggests a leak. The increase must be large. In
// addition, either most entries must have a single batch, or the growth must be fast enough to take much of the heap.
func (f *Findings) Growing() bool {
	g := f.Remembered.Growth
	if g == nil || f.Life.Bounded != "" || f.Worst == nil {
		return false
	}
	increase := g.To - g.From
	if increase < past.GrownLeast || float64(increase) < past.GrownShare*float64(g.From) {
		return false
	}
	if f.Remembered.UsedOnce() >= past.NewbornShareFound {
		return true
	}
	grown := f.GrownPile(0, f.Worst.EntryBytes)
	return grown.Plateau(curve.Forever) > past.ShareAbsent*f.Worst.JudgedMax
}

// ManyUsedOnce reports whether there are too many single-batch entries to blame on a broker restart, which also leaves
// every entry with one batch.
func (f *Findings) ManyUsedOnce() bool {
	return f.Remembered.Entries >= past.ManyEntries && f.Remembered.UsedOnce() >= past.NewbornShareFound
}

// byNumbers decides from the total number of entries whether producers are being recreated (finding H1), and stores the
// result in h. It does nothing and returns false if the total is unknown, or if at least half of the entries were
// inspected individually.
func (f *Findings) byNumbers(h *Horseman) bool {
	r := &f.Remembered
	if !r.Known || f.Covered >= 0.5 {
		return false
	}
	entries := phrase.Count(r.Entries)
	once := r.UsedOnce()
	source := "entries on the heap"
	h.Evidence = []Number{{Name: "entries of producers", Value: r.Entries, Source: source}}
	if r.Batches > 0 {
		h.Evidence = append(h.Evidence, Number{
			Name:   "remembered batches of an entry",
			Value:  r.Batches,
			Source: source,
		})
	}
	h.Sentence = "the broker holds " + entries + " producer entries"
	// The signs of a leak come first, because even a lower bound can show one. Only a complete count rules it out.
	switch {
	case f.ManyUsedOnce():
		h.Status = Found
		h.Confidence = evidence.Possible
		h.Sentence = fmt.Sprintf("%s entries belong to producers that were used once", phrase.Count(r.Entries*once))
		h.Why = fmt.Sprintf("%.2f batches per entry", r.Batches)
	case f.Growing():
		h.Status = Half
		h.Confidence = evidence.Possible
		h.Sentence = r.Growth.Words()
		h.Why = "many applications starting together could also cause this"
		if r.Growth.Span() >= past.RestartSpan && !r.Growth.Guessed {
			h.Confidence = evidence.Likely
			h.Why = "the growth lasted too long to be caused by applications restarting"
		}
	case r.Entries >= past.ManyEntries && once >= past.NewbornShareNone,
		r.Entries >= past.FewEntries && once >= past.NewbornShareFound && f.LargestShare(f.Loaded) >= past.ShareAbsent:
		h.Status = Half
		h.Confidence = evidence.Possible
		h.Sentence = fmt.Sprintf("at least %s of %s entries belong to producers that were used once", phrase.Percent(once), entries)
	case r.AtLeast:
		h.Sentence = "the broker holds at least " + entries + " producer entries"
		h.Why = whyPartial
	case r.Entries < past.FewEntries:
		h.Status = Absent
		h.Sentence += ", too few for a leak"
		if r.Entries == 0 {
			h.Sentence = "the broker holds no producer entries"
		}
	case once >= past.NewbornShareFound:
		h.Sentence = fmt.Sprintf("at least %s of %s entries have one batch", phrase.Percent(once), entries)
		h.Why = "entries also have only one batch after a restart of the broker; add snapshots, or a second histogram from an hour later"
	case r.Batches <= 0:
		h.Why = "add snapshots, segments or a heap dump to see how often each producer was used"
	default:
		h.Status = Absent
		h.Why = fmt.Sprintf("%.2f batches per entry", r.Batches)
	}
	return true
}

// HistoryShowsLeak reports whether a dead broker's files show that producer ids were recently handed out at a high
// rate, which the inspected topics do not explain.
func (f *Findings) HistoryShowsLeak() bool {
	b := &f.Births
	if b.Source != evidence.SourceClock || b.PerSecond-b.Error < past.BirthsPerSecondMin {
		return false
	}
	return f.BirthsSeen() < past.ExplainedEnough*b.PerSecond
}

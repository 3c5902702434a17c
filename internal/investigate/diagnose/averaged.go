package diagnose

import (
	"slices"

	"ottla/internal/investigate/evidence"
)

// Intermittent reports whether the rates that p describes are means, which differ from those during the scan. p may be
// nil.
func (p *Pace) Intermittent() bool { return p != nil && (p.Mean || p.Paused) }

// Averaged returns a copy of v in which the cluster's rate of new producers, and each topic's share of it, count an
// intermittent leak at its mean rate. They then do not depend on the hour of the scan. Without such a leak, it returns
// v and false.
func (v *Verdict) Averaged() (*Verdict, bool) {
	var ofTopics, others float64
	if v.Explained >= 0 {
		others = v.Births.PerSecond * (1 - v.Explained)
	}
	intermittent := false
	for i := range v.Suspects {
		t := &v.Suspects[i]
		ofTopics, intermittent = ofTopics+t.BirthsPerSecond, intermittent || !t.Minor && t.Pace.Intermittent()
	}
	for _, l := range v.Leftovers {
		if l.Kind == evidence.TransactionalIDs && l.Unattributed && l.Pace.Intermittent() {
			others, intermittent = l.PerSecond, true // Each new transactional id takes a producer id.
		}
	}
	if !intermittent {
		return v, false
	}
	out, all := *v, ofTopics+others
	out.Births = withRate(v.Births, all, 0, evidence.SourceHistory, "mean rate of the leaks, including their pauses")
	out.Births.AtLeast = v.Births.AtLeast || !v.Births.Known
	if v.Explained >= 0 {
		out.Suspects, out.Explained = slices.Clone(v.Suspects), share{ofTopics, all}.of()
		for i := range out.Suspects {
			out.Suspects[i].Explains = share{out.Suspects[i].BirthsPerSecond, all}.of()
		}
	}
	return &out, true
}

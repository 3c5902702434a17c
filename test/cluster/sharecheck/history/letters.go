package history

import "slices"

// checkLetterOrigins checks that each dead letter is of a group that has such a topic, and in the right partition.
func (c *checker) checkLetterOrigins() {
	for _, l := range c.Letters {
		_, known := c.ends[l.Partition]
		fits := func(g Group) bool {
			return g.Name == l.Group && g.LetterPartitions > 0 && l.In == l.Partition%g.LetterPartitions
		}
		if !known || !slices.ContainsFunc(c.Groups, fits) {
			c.report(WrongLetter, "%+v has an unknown origin, or is in the wrong partition", l)
		}
	}
}

// checkLetters checks that a finished record has a dead letter if, and only if, it was not accepted.
func (r *record) checkLetters() Kind {
	mayBe := func(kind AckType) bool {
		return slices.ContainsFunc(r.acks, func(a *ack) bool { return a.kind == kind && r.mayHaveFinished(a) })
	}
	if len(r.letters) == 0 {
		finished := slices.ContainsFunc(r.positions, func(p Position) bool { return p.Start > r.logged.Offset })
		if r.group.LetterPartitions > 0 && finished && !mayBe(Accept) {
			return LostLetter
		}
		return ""
	}
	r.counts.Letters++
	r.counts.RepeatedLetters += len(r.letters) - 1
	l := r.letters[0]
	contradicts := func(d *delivery) bool {
		if d.ended == nil || !d.ended.kind.finishes() {
			return false
		}
		return d.ended.kind == Accept || !l.Rejected || d.Count != l.Deliveries
	}
	switch {
	case slices.ContainsFunc(r.letters, func(other Letter) bool { return other != l }),
		slices.ContainsFunc(r.deliveries, contradicts):
		return WrongLetter
	case l.Rejected && !mayBe(Reject), !l.Rejected && l.Deliveries != r.group.DeliveriesMax:
		return WrongLetter
	}
	return ""
}

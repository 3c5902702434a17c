package migratecmd

import (
	"slices"
	"strings"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/output"
	"ottla/internal/protocol/migrate"
)

// This file prints the lists of standbys. An older broker reports none.

// offsetsLossMax is how much older than "complete until" docs/operate/standby.md lets the offsets be without a notice.
const offsetsLossMax = time.Minute

// isOmission reports whether printStandbys covers a warning, which repeats an omission for scripts.
func (p migrationReport) isOmission(warning string) bool {
	return len(p.Standbys) > 0 && strings.HasPrefix(warning, migrate.Incomplete)
}

// printStandbys prints the omissions that printDifferences does not, and what only the standbys have.
func (p migrationReport) printStandbys() {
	printed := map[[2]string]bool{}
	for _, d := range p.Differences {
		printed[[2]string{d.Name, d.Reason}] = true
	}
	for _, s := range p.Standbys {
		omissions := slices.DeleteFunc(slices.Clone(s.Omissions), func(d migrate.Difference) bool {
			return printed[[2]string{d.Name, d.Reason}]
		})
		p.section("Omissions of the standby:", migrate.LinesByKind(omissions, someNames))
		p.section("Only on the standby:", itemLines(s.OnlyHere))
	}
}

// printVerdicts prints whether each standby is complete. It reports whether that replaces a claim for the topics alone.
func (p migrationReport) printVerdicts() (covered bool) {
	for _, s := range p.Standbys {
		asOf := ""
		if !s.Listed.IsZero() {
			asOf = " Its source was last compared at " + phrase.ClockSeconds(s.Listed) + "."
		}
		showsTime := p.operation == migrate.Status || (s.Ended && p.force)
		switch {
		case len(s.Omissions) > 0:
			covered = true
			p.paragraph("The standby is incomplete: see the %s above.%s", omissionKinds(s), asOf)
			p.printCopiedUntil()
			p.printMissingOffsets(s, s.Listed)
		case !s.CompleteUntil.IsZero() && showsTime:
			covered = true
			p.printCompleteUntil(s.CompleteUntil)
			p.printDeleted(s)
			p.printMissingOffsets(s, s.CompleteUntil)
		}
	}
	return covered
}

// printMissingOffsets limits a claim for a standby that has the records of that time, but not yet the offsets. These
// follow the records, so they are missing in a new copy, and as old as the outage in one that has just caught up.
func (p migrationReport) printMissingOffsets(s migrate.Standby, claimed time.Time) {
	if len(p.Topics) == 0 || len(s.Verified) == 0 {
		return
	}
	switch verified := s.Verified[migrate.OfOffsets]; {
	case verified.IsZero():
		output.PrintLine(p.out, "The newest copies may still lack the groups' offsets. After a switch, check each group with `ottla group describe` before its consumers start.")
	case claimed.Sub(verified) > offsetsLossMax:
		output.PrintLine(p.out, "The groups' offsets may be as old as %s. After a switch, their consumers read the records since then again.", phrase.ClockSeconds(verified))
	}
}

// printDeleted prints the times of the topics that the source has deleted, which the time of the standby omits.
func (p migrationReport) printDeleted(s migrate.Standby) {
	var lines []string
	for _, t := range p.Topics {
		isOnlyHere := func(item migrate.Item) bool { return item.Kind == "topic" && item.Name == t.Name }
		if !t.CompleteUntil.Before(s.CompleteUntil) || !slices.ContainsFunc(s.OnlyHere, isOnlyHere) {
			continue
		}
		state := "is not known to have caught up"
		if !t.CompleteUntil.IsZero() {
			state = "has the records from before " + phrase.ClockSeconds(t.CompleteUntil)
		}
		lines = append(lines, "The source has deleted "+phrase.Typed(t.Name)+", whose copy "+state+".")
	}
	for _, line := range bounded(lines) {
		output.PrintLine(p.out, "%s", line)
	}
}

// standbyPatterns returns the value of --topics that selects a standby as a whole.
func standbyPatterns(s migrate.Standby) string {
	if len(s.Topics) == 0 {
		return "PATTERN"
	}
	words := make([]string, len(s.Topics))
	for i, pattern := range s.Topics {
		words[i] = phrase.ShellWord(pattern)
	}
	return strings.Join(words, " --topics ")
}

func omissionKinds(s migrate.Standby) string {
	var kinds []string
	for _, kind := range migrate.Kinds {
		if slices.ContainsFunc(s.Omissions, func(d migrate.Difference) bool { return d.Kind == kind }) {
			kinds = append(kinds, "["+string(kind)+"]")
		}
	}
	return "lines with " + phrase.List(kinds)
}

// printCopiedUntil prints the time that an operator needs for a switch in spite of omissions.
func (p migrationReport) printCopiedUntil() {
	topics := slices.DeleteFunc(slices.Clone(p.Topics), func(t migrate.Topic) bool {
		forced := p.operation == migrate.Finish && t.Forced && t.Problem == ""
		return !t.Standby || (t.State != migrate.Copying && !forced)
	})
	if len(topics) == 0 {
		return
	}
	oldest := slices.MinFunc(topics, func(a, b migrate.Topic) int { return a.CompleteUntil.Compare(b.CompleteUntil) })
	if oldest.CompleteUntil.IsZero() {
		output.PrintLine(p.out, "The copy of %s is not known to have caught up, so it may lack records of any age.", phrase.Typed(oldest.Name))
		return
	}
	output.PrintLine(p.out, "Apart from that, the copies have the records from before %s.",
		phrase.ClockSeconds(oldest.CompleteUntil))
}

// printStandbyEnds prints, after a finish or an abort, whether each standby has ended with its topics.
func (p migrationReport) printStandbyEnds() {
	for _, s := range p.Standbys {
		if s.Ended {
			p.paragraph("The standby has ended, and so have its alerts.")
			continue
		}
		p.paragraph("The standby continues, and reports each matching topic that it does not copy. To end it, finish or abort it with the patterns of its start, or with --topics '.*'.")
	}
}

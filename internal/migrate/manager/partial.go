package manager

import (
	"context"
	"fmt"
	"slices"

	"ottla/internal/base/phrase"
	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
)

// The source of a restore may itself have only a copy of a topic: it is a standby, or serves the backup of one. The
// lag of the restore then says nothing about the original. Only the source's own status does.

// adviseCompleteness reports how complete the source's copies of the topics are.
func adviseCompleteness(
	ctx context.Context, l *link, names []string, topics map[string]survey.Topic,
) []migrate.Difference {
	const unknown = "so it may lack records of any age"
	isStandby := l.source.Restore == migrate.FromStandby
	if !isStandby { // Lower epochs are not those of a copy.
		names = filter(names, func(name string) bool { return topics[name].HighestEpoch >= migrate.EpochMargin })
	}
	if len(names) == 0 {
		return nil
	}
	var c comparison
	rows, err := l.survey.Copies(ctx)
	if err != nil {
		c.add(migrate.OfRecords, migrate.Warning, everything, "failed to read the status of the source's own copies, %s; run `ottla migrate status` there: %v", unknown, err)
		return c.differences
	}
	byName := make(map[string]migrate.Topic, len(rows))
	for _, row := range rows {
		byName[row.Name] = row
	}
	for _, name := range names {
		row, found := byName[l.source.Rename.Remote(name)]
		if !isStandby && (!found || row.State.Ended()) { // The backup has the original.
			continue
		}
		lags := row.Lag != nil && *row.Lag > 0
		if !lags && row.State == migrate.Finished && !row.Forced { // The cut-over has compared both sides.
			continue
		}
		switch {
		case !found:
			c.add(migrate.OfRecords, migrate.Warning, name, "the standby reports no copy of the topic, %s", unknown)
		case lags:
			c.add(migrate.OfRecords, migrate.Warning, name, "%s: it lacks at least %s of the original, and %s",
				migrate.PartialSource, offsets(*row.Lag), completeWords(row))
			c.differences[len(c.differences)-1].Code = migrate.CodePartial
		case row.CompleteUntil.IsZero():
			c.add(migrate.OfRecords, migrate.Warning, name, "the source's copy %s, %s", completeWords(row), unknown)
		default:
			c.add(migrate.OfRecords, migrate.Note, name, "the source's copy %s; later records may be missing", completeWords(row))
		}
	}
	return c.differences
}

func completeWords(row migrate.Topic) string {
	if row.CompleteUntil.IsZero() {
		return "is not known to have caught up"
	}
	return "is complete until " + phrase.ClockSeconds(row.CompleteUntil)
}

// blockPartial blocks the new topics that the source is known to have only in part, unless the request accepts that.
// The warning of a blocked topic becomes its problem.
func (j *job) blockPartial() {
	if slices.Contains(j.request.Accept, migrate.OfRecords) {
		return
	}
	reasons := map[string]string{}
	blocked := map[string]bool{}
	isPartial := func(d migrate.Difference) bool { return d.Code == migrate.CodePartial }
	for _, d := range filter(j.result.Differences, isPartial) {
		reasons[d.Name] = d.Reason
	}
	for i := range j.result.Topics {
		if row := &j.result.Topics[i]; row.State == migrate.Ready && reasons[row.Name] != "" {
			row.State = migrate.Blocked
			row.Problem = fmt.Sprintf("%s; look for a backup that has more, or add --accept %s to restore this part", reasons[row.Name], migrate.OfRecords)
			blocked[row.Name] = true
		}
	}
	j.result.Differences = slices.DeleteFunc(j.result.Differences, func(d migrate.Difference) bool {
		return isPartial(d) && blocked[d.Name]
	})
}

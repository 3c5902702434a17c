package manager

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"ottla/internal/base/phrase"
	"ottla/internal/protocol/migrate"
)

// refusal is the error of a finish that has found blocking differences.
type refusal struct {
	*comparison
	blocking  []migrate.Difference
	temporary bool // all of them may end within failingMax
}

// isLastingRefusal reports whether err is a refusal that waiting will not end.
func isLastingRefusal(err error) bool {
	r, refused := errors.AsType[*refusal](err)
	return refused && !r.temporary
}

// Error lists the first differences, and says how to accept them. It advises force only for the topics that need it.
func (r *refusal) Error() string {
	lines := migrate.LinesByKind(shortenDifferences(r.blocking), some)
	if more := len(lines) - namesMax; more > 0 {
		lines = append(lines[:namesMax], fmt.Sprintf("and %d more", more))
	}
	var kinds []string
	lost := r.lost.nameSet()
	acceptable := func(d migrate.Difference) bool { return d.Blocks() && !lost[d.Name] }
	for _, kind := range migrate.Kinds { // The advice replaces the user's --accept, so it repeats those kinds.
		needsAccept := func(d migrate.Difference) bool { return d.Kind == kind && (d.Accepted || acceptable(d)) }
		if slices.ContainsFunc(r.differences, needsAccept) {
			kinds = append(kinds, string(kind))
		}
	}
	lines = append(lines, "nothing was opened for writes")
	if slices.ContainsFunc(r.blocking, acceptable) {
		accept := "--accept " + strings.Join(kinds, ",")
		lines = append(lines, "remove the differences, or finish in spite of them with "+accept)
	}
	if names := r.lost.names(); len(names) > 0 {
		topics := "PATTERN"
		if len(names) <= namesMax {
			topics = phrase.ShellWord(regexp.QuoteMeta(strings.Join(names, ",")))
		}
		lines = append(lines, "if the source has lost "+some(names)+
			" for good, keep the records that are copied with --topics "+topics+" --force")
	}
	return strings.Join(lines, "\n")
}

// refuse marks the accepted differences of c. It returns nil unless others block. Only force goes on without a source,
// because the user who accepts one kind expects the others to be compared.
func (o *comparer) refuse(c *comparison) *refusal {
	r := o.job.request
	unreachable := c.unreachable.nameSet()
	for i, d := range c.differences {
		accepted := r.Force || (slices.Contains(r.Accept, d.Kind) && !unreachable[d.Name])
		c.differences[i].Accepted = d.Severity == migrate.Blocking && accepted
	}
	blocking := filter(c.differences, migrate.Difference.Blocks)
	if len(blocking) == 0 {
		return nil
	}
	lasting := slices.ContainsFunc(blocking, func(d migrate.Difference) bool {
		return d.Kind != migrate.OfReaders && !c.retried[d]
	})
	return &refusal{c, blocking, !lasting}
}

// explain completes the result of a finish that has failed, and returns its error.
func (o *cutover) explain(ctx context.Context, cs copies, err error) error {
	r, refused := errors.AsType[*refusal](err)
	if !refused {
		o.job.addComparison(o.last)
		return fmt.Errorf("%w; nothing was opened for writes", err)
	}
	if r.comparison != o.last && len(r.unreachable) == 0 { // the user needs all differences at once
		if full := o.refuse(o.compare(ctx, cs)); full != nil {
			r = full
		}
	}
	o.job.addComparison(r.comparison)
	return r
}

// addComparison adds a comparison to the job's result.
func (j *job) addComparison(c *comparison) {
	r := &j.result
	r.Differences = append(r.Differences, c.differences...)
	r.Together = append(r.Together, c.result.Together...)
	r.Copied = append(r.Copied, c.result.Copied...)
	r.Skipped = append(r.Skipped, c.result.Skipped...)
}

// mirrorDifferences repeats the differences that outlast the job as warnings, for the scripts that read only those.
func (j *job) mirrorDifferences() {
	lasting := filter(j.result.Differences, func(d migrate.Difference) bool {
		return d.Remains() || (d.Blocks() && j.request.Operation != migrate.Finish) // whose error has them
	})
	for _, line := range linesOf(lasting) {
		j.warnf("%s", line)
	}
}

func linesOf(differences []migrate.Difference) []string { return migrate.Lines(differences, some) }

func firstLine(err error) string {
	line, _, _ := strings.Cut(err.Error(), "\n")
	return line
}

package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/timing"
	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
)

const (
	quietPeriod     = 3 * time.Second        // for which the source's ends must not change
	attemptInterval = 500 * time.Millisecond // between attempts of a cut-over
	failingMax      = 12 * time.Second       // for which errors are retried; this covers a change of leaders
	verifyTimeout   = time.Minute
)

// notYet is a reason to wait that has no time limit but the client's.
type notYet string

// Error returns the text for Response.Pending.
func (n notYet) Error() string { return string(n) }

func waitFor(format string, args ...any) error {
	return notYet("waiting for " + fmt.Sprintf(format, args...))
}

// cutover is the part of a finish that needs the source. It ends with the decision.
type cutover struct {
	*Manager
	job       *job
	requested copies           // in any state
	links     map[string]*link // by the key of the source

	ends    map[topicID][]survey.Ends
	changed time.Time // when ends last changed
	growing string    // the topic that changed then; empty for the first look
}

// cutOver repeats attempts until none of the copies is Copying.
func (m *Manager) cutOver(ctx context.Context, j *job, cs copies) error {
	const hint = "nothing was opened for writes; use --force to finish with the records that are copied"
	o := &cutover{Manager: m, job: j, requested: cs, links: map[string]*link{}, ends: map[topicID][]survey.Ends{}}
	before, healthy := j.result, time.Now()
	j.setPending("connecting to the source")
	for {
		cs = m.reread(cs)
		if stopped := cs.in(migrate.Stopped); len(stopped) > 0 {
			return fmt.Errorf("the copy of %s has stopped: %s; %s", stopped[0].Name, stopped[0].Problem, hint)
		}
		if cs = cs.in(migrate.Copying); len(cs) == 0 {
			return nil
		}
		err := o.attempt(ctx, cs)
		if err == nil {
			return nil
		}
		j.result = before
		if reason, ok := errors.AsType[notYet](err); ok {
			j.setPending(string(reason))
			healthy = time.Now()
		} else if j.setPending("retrying after an error: " + err.Error()); time.Since(healthy) > failingMax {
			return fmt.Errorf("%w; %s", err, hint)
		}
		if !timing.Sleep(ctx, attemptInterval) {
			return ctx.Err()
		}
	}
}

// attempt makes all checks, and decides if they pass. The ends are read first and last, so all other steps saw the
// source in the state that was compared.
func (o *cutover) attempt(ctx context.Context, cs copies) error {
	if err := o.requireQuiet(ctx, cs); err != nil {
		return err
	}
	if err := o.compare(cs, o.poll(ctx, cs)); err != nil {
		return err
	}
	o.job.setPending("comparing the copy with the source")
	if err := o.eachSource(ctx, cs, o.refresh); err != nil {
		return err
	}
	verified, err := o.verify(ctx, cs)
	if err != nil {
		return err
	}
	o.job.setPending("copying committed offsets, ACLs and quotas")
	err = o.eachSource(ctx, cs, func(ctx context.Context, l *link, part copies) error { return o.copyRest(ctx, l, part, cs, verified) })
	if err != nil {
		return err
	}
	if err := o.requireQuiet(ctx, cs); err != nil {
		return err
	}
	if err := o.job.confirmClient(ctx); err != nil {
		return err
	}
	return o.decide(ctx, cs, func(c *topicCopy) error {
		if c.State != migrate.Copying || c.PartitionCount() != len(o.ends[c.ID]) {
			return waitFor("another comparison, because topic %s has changed", c.Name)
		}
		size, err := extentOf(o.ends[c.ID])
		size.storeIn(&c.Record)
		c.Outcome = migrate.Finished
		return err
	})
}

func (o *cutover) eachSource(ctx context.Context, cs copies, f func(context.Context, *link, copies) error) (err error) {
	for key, part := range cs.bySource() {
		if o.links[key] == nil {
			if o.links[key], err = o.connect(ctx, o.sources()[key]); err != nil {
				return err
			}
		}
		if err := f(ctx, o.links[key], part); err != nil {
			return err
		}
	}
	return nil
}

// requireQuiet reads the source's ends. It returns nil if no transaction is open, and they are unchanged for
// quietPeriod.
func (o *cutover) requireQuiet(ctx context.Context, cs copies) error {
	began, before := time.Now(), maps.Clone(o.ends)
	if err := o.eachSource(ctx, cs, o.readEnds); err != nil {
		return err
	}
	quiet := began.Sub(o.changed) >= quietPeriod
	for _, c := range cs {
		for i, e := range o.ends[c.ID] {
			// The two offsets are not read at the same moment, so ordinary writes also make them differ.
			if old := before[c.ID]; e.Stable < e.End && (quiet || i < len(old) && old[i].Stable == e.Stable) {
				return waitFor("an open transaction on the source, in topic %s, partition %d, at offset %d", c.Name, i, e.Stable)
			}
		}
	}
	switch {
	case quiet:
		return nil
	case o.growing != "":
		return waitFor("writes to the source to stop; topic %s is still growing", o.growing)
	}
	return waitFor("%.0f seconds without a write to the source", quietPeriod.Seconds())
}

func (o *cutover) readEnds(ctx context.Context, l *link, cs copies) error {
	all, err := query(ctx, l.survey.Ends, cs.names())
	if err != nil {
		return err
	}
	current := true
	for _, c := range cs {
		ends, old := all[c.Name], o.ends[c.ID]
		if _, err := extentOf(ends); err != nil {
			return fmt.Errorf("topic %s: %w", c.Name, err)
		}
		if !slices.EqualFunc(ends, old, func(a, b survey.Ends) bool { return a.End == b.End }) {
			if o.changed = time.Now(); old != nil {
				o.growing = c.Name
			}
		}
		o.ends[c.ID] = ends
		current = current && len(ends) == c.PartitionCount()
	}
	if current {
		return nil
	}
	return cmp.Or(o.refresh(ctx, l, cs), waitFor("the copy of new partitions"))
}

// refresh checks the identity of the source and its topics, and applies their partition counts and settings.
func (o *cutover) refresh(ctx context.Context, l *link, cs copies) error {
	if _, err := l.cluster(ctx); err != nil {
		return err
	}
	problem, err := o.followTopics(ctx, l, cs)
	return cmp.Or(err, problem)
}

// compare returns nil if every partition has the offsets of the source. The start of a copy may be higher, because a
// new leader of the source may not have deleted as much as the former one.
func (o *cutover) compare(cs copies, r reports) error {
	for _, c := range cs {
		for i, p := range r.of(c) {
			e := o.ends[c.ID][i]
			behind := p.End != e.End || p.Start < e.Start
			switch {
			case !p.Loaded || p.Diverged || behind && p.Problem != "":
				return waitFor("topic %s, %s", c.Name, p.Problem)
			case behind:
				return waitFor("the copy to catch up: topic %s, partition %d has offsets %d to %d, and the source %d to %d", c.Name, i, p.Start, p.End, e.Start, e.End)
			case p.Stable != e.Stable:
				return fmt.Errorf("topic %s, partition %d: the last stable offset is %d here, but %d on the source", c.Name, i, p.Stable, e.Stable)
			}
		}
	}
	return nil
}

func (o *cutover) verify(ctx context.Context, cs copies) (reports, error) {
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	r := newReports(o.o.Volumes.Verify(ctx, cs.ids()))
	if err := o.stopDiverged(cs, r); err != nil {
		return r, err
	}
	for _, c := range cs {
		if problem := summarize(r.of(c)).problem; problem != "" {
			return r, fmt.Errorf("failed to compare topic %s with the source: %s", c.Name, problem)
		}
	}
	return r, o.compare(cs, r)
}

// copyRest copies the offsets, ACLs and quotas of part, which is one source's share of all.
func (o *cutover) copyRest(ctx context.Context, l *link, part, all copies, r reports) error {
	j, names := o.job, part.names()
	groups, skipped, err := l.groups(ctx, names)
	if errors.Is(err, kerr.UnstableOffsetCommit) {
		return waitFor("a transaction to end: %v", err)
	}
	if err != nil {
		return fmt.Errorf("failed to read the committed offsets of the source: %w", err)
	}
	o.remember(part, groups, true)
	plan := o.planCommits(part, r, true) // all, because offsets that were stored long ago may have expired
	if err := o.storeOffsets(ctx, plan); err != nil {
		return err
	}
	access, err := o.compareAccess(ctx, l, accessScope{names, groups, part[0].Selection, atFinish, false})
	if err != nil {
		return fmt.Errorf("failed to copy ACLs and quotas: %w", err)
	}
	if _, err := o.compareShareSettings(ctx, l, part, groups, true); err != nil {
		return err
	}
	stored, inUse := plan.items()
	j.result.Copied = slices.Concat(j.result.Copied, stored, access.copied)
	j.result.Skipped = slices.Concat(j.result.Skipped, skipped, inUse, access.skipped)
	o.warnAboutGroups(survey.WithChangelogs(groups, l.topics), plan, all)
	// The commands also cover the selected topics of this source that an earlier command has finished.
	selected := o.reread(o.requested).bySource()[part[0].Source]
	j.result.CloseSource = append(j.result.CloseSource, l.closeCommands(ctx, selected.names())...)
	return nil
}

func (l *link) closeCommands(ctx context.Context, names []string) []string {
	ctx, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	return l.survey.CloseCommands(ctx, l.source.Connection.Brokers, names)
}

func (o *cutover) warnAboutGroups(groups []survey.Group, plan commits, moving copies) {
	j := o.job
	var active []string
	for _, g := range groups {
		if g.Active {
			active = append(active, g.Name)
		}
	}
	j.warnAbout("these groups are still active on the source, and may read records again here, because their later commits are not copied", active)
	j.warnAbout("these groups are in use on this cluster, and may repeat or skip records, because their offsets were not changed",
		plan.groups(func(c *commit) bool { return c.err != nil }))
	j.warnAbout("these groups were moved backwards on the source, but keep their higher offsets here",
		plan.groups(func(c *commit) bool { return c.err == nil && c.rewound }))
	moved := slices.Concat(moving, o.copies().in(migrate.Closing, migrate.Finished))
	for _, t := range survey.Together(groups, moved.names()) {
		if len(t.Missing) > 0 {
			j.result.Together = append(j.result.Together, t)
			j.warnAbout("these topics stay on the source, but share a group ("+some(t.Groups)+") with the moved ones", t.Missing)
		}
	}
}

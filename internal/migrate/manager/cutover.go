package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
)

const (
	quietPeriod     = 3 * time.Second        // for which the source's ends must not change
	attemptInterval = 500 * time.Millisecond // between attempts of a cut-over
	failingMax      = 12 * time.Second       // for which errors are retried; this covers a change of leaders
	verifyTimeout   = time.Minute            // for the volumes to compare their logs with the source
)

// notYet is a reason to wait that has no time limit but the client's.
type notYet string

// Error returns the text for Response.Pending.
func (n notYet) Error() string { return string(n) }

// cutover is the part of a finish that needs the source. It ends with the decision, which always follows a complete
// comparison that has found nothing pending, and nothing blocking that the user has not accepted. The comparison is
// separate from the copy, so that it cannot share the copy's faults, such as a lost or rejected write.
type cutover struct {
	*comparer
	requested copies // in any state

	last       *comparison     // the last complete one
	unverified comparison      // the failures of the last call of verify
	inUse      map[string]bool // the groups whose offsets could not be stored, because they are in use here
	waitUsed   bool            // see useWait
	wasLate    bool            // see confirm
	tolerated  time.Time       // the first failure whose difference was accepted

	ends    map[topicID][]survey.Ends
	changed time.Time // when ends last changed
}

func (m *Manager) newCutover(j *job, cs copies) *cutover {
	return &cutover{comparer: m.newComparer(j), requested: cs, ends: map[topicID][]survey.Ends{}}
}

// run repeats attempts until the end of all copies is decided.
func (o *cutover) run(ctx context.Context) error {
	j := o.job
	j.setPending("comparing the copy with the source")
	for healthy := time.Now(); ; {
		cs := o.reread(o.requested).in(migrate.Copying, migrate.Stopped)
		if len(cs) == 0 {
			return nil
		}
		err := o.attempt(ctx, cs)
		if err == nil {
			return nil
		}
		if errors.Is(err, errLate) { // A pause would be a time in which the client's poll is of no use.
			healthy = time.Now()
			continue
		}
		if reason, ok := errors.AsType[notYet](err); ok {
			j.setPending(string(reason))
			healthy = time.Now()
		} else if isLastingRefusal(err) || time.Since(healthy) > failingMax {
			return o.explain(ctx, cs, err)
		} else {
			j.setPending("retrying, because " + firstLine(err))
		}
		if !timing.Sleep(ctx, attemptInterval) {
			return ctx.Err()
		}
	}
}

// attempt makes all checks, and decides if they pass.
func (o *cutover) attempt(ctx context.Context, cs copies) error {
	var c *comparison
	if o.last == nil || len(o.last.unreachable) > 0 {
		// This refuses before the wait for records what that wait cannot mend, and notes the offsets of the groups.
		o.last = o.compare(ctx, cs)
		c = o.last
	} else {
		c = o.compareEnds(ctx, cs)
	}
	if err := o.awaitRecords(ctx, cs, c); err != nil {
		return o.useWait(ctx, c, err)
	}
	if err := o.awaitReaders(ctx, cs); err != nil {
		return err
	}
	o.job.setPending("comparing the copy with the source")
	if err := o.verify(ctx, cs.without(c.lost)); err != nil {
		return err
	}
	if err := o.compareAgain(ctx, cs); err != nil {
		return err
	}
	o.job.setPending("copying committed offsets, ACLs and quotas")
	applied, err := o.apply(ctx, o.last)
	if err != nil {
		return err
	}
	if len(o.last.with(migrate.Pending)) > 0 {
		if err := o.compareAgain(ctx, o.reread(cs)); err != nil {
			return err
		}
	}
	if pending := o.last.with(migrate.Pending); len(pending) > 0 {
		if pending[0].Kind == migrate.OfGroups {
			return waitFor(pending[0])
		}
		return fmt.Errorf("a difference remains: %v", pending[0])
	}
	if r := o.refuse(applied); r != nil {
		return r
	}
	if err := o.confirm(ctx); err != nil {
		return err
	}
	return o.conclude(ctx, cs)
}

// confirm returns nil if the client polls again within lateAfter. Otherwise it returns errLate, and the caller must
// compare again, because anything may have changed on the source.
func (o *cutover) confirm(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, lateAfter)
	defer cancel()
	// Hurrying a client that is always late would make it miss every one of these waits.
	if err := o.job.awaitPoll(limited, !o.wasLate); err == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	o.wasLate = true
	return errLate
}

// useWait copies the offsets of the first comparison while the cut-over has to wait anyway, for the given reason. The
// next comparison can then be the last, which matters if it reads a million offsets. It returns the new reason.
func (o *cutover) useWait(ctx context.Context, c *comparison, reason error) error {
	if o.waitUsed || isLastingRefusal(reason) {
		return reason
	}
	if c.isPending(migrate.OfRecords) || !o.last.isPending(migrate.OfOffsets) {
		return reason
	}
	const copying = "copying committed offsets"
	o.waitUsed = true
	o.job.setPending(copying)
	for _, part := range o.last.parts {
		cs := o.reread(part.copies.without(o.last.lost)).in(migrate.Copying)
		_, _ = o.storeOffsets(ctx, cs, o.poll(ctx, cs)) // The next comparison shows what is left.
	}
	return notYet(copying)
}

// awaitReaders waits until the groups that block the last comparison can be idle. An earlier comparison could only load
// the source.
func (o *cutover) awaitReaders(ctx context.Context, cs copies) error {
	i := slices.IndexFunc(o.last.differences, func(d migrate.Difference) bool {
		return d.Kind == migrate.OfReaders && d.Blocks()
	})
	if i < 0 {
		return nil
	}
	var latest time.Time
	for _, changed := range o.activeGroups(cs) {
		if changed.After(latest) {
			latest = changed
		}
	}
	o.job.setPending(waitFor(o.last.differences[i]).Error())
	timing.Sleep(ctx, max(time.Until(latest.Add(activePeriod)), 0))
	return ctx.Err()
}

func waitFor(d migrate.Difference) error { return notYet("waiting: " + d.String()) }

// compareAgain makes a complete comparison. It returns nil if only offsets, settings and rules are left to copy.
func (o *cutover) compareAgain(ctx context.Context, cs copies) error {
	o.last = o.compare(ctx, cs)
	o.last.merge(&o.unverified)
	for i, d := range o.last.differences {
		// An idle group of the other type is in no report, and shows only when offsets are stored.
		if d.Kind == migrate.OfOffsets && d.Severity == migrate.Pending && o.inUse[d.Name] {
			o.last.differences[i].Severity = migrate.Blocking
			o.last.differences[i].Reason = groupInUse
		}
	}
	return o.awaitRecords(ctx, cs, o.last)
}

// awaitRecords returns nil if c refuses nothing, no records are pending, and the ends are unchanged for quietPeriod.
func (o *cutover) awaitRecords(ctx context.Context, cs copies, c *comparison) error {
	quiet := time.Since(o.changed) >= quietPeriod
	sameEnd := func(a, b survey.Ends) bool { return a.End == b.End && a.LogEnd == b.LogEnd }
	for id, ends := range c.ends {
		if !slices.EqualFunc(ends, o.ends[id], sameEnd) {
			o.ends[id] = ends
			o.changed = time.Now()
			quiet = false
		}
	}
	if r := o.refuse(c); r != nil {
		return r
	}
	i := slices.IndexFunc(c.differences, func(d migrate.Difference) bool {
		return d.Kind == migrate.OfRecords && d.Severity == migrate.Pending
	})
	if i >= 0 {
		lacksPartitions := func(t topicCopy) bool { return len(c.ends[t.ID]) > t.PartitionCount() }
		if slices.ContainsFunc(cs, lacksPartitions) {
			if err := o.followSources(ctx, cs); err != nil {
				return err
			}
		}
		return waitFor(c.differences[i])
	}
	if c.failure != nil && o.tolerated.IsZero() {
		o.tolerated = time.Now()
	}
	switch {
	case c.failure != nil && time.Since(o.tolerated) < failingMax: // accepted, but a retry may still save the loss
		return notYet("retrying, because " + c.failure.Error())
	case !quiet:
		return notYet(fmt.Sprintf("waiting for %.0f seconds without a write to the source", quietPeriod.Seconds()))
	}
	return nil
}

// followSources applies the partition counts and settings of the sources, without waiting for their followers.
func (o *cutover) followSources(ctx context.Context, cs copies) error {
	for key, part := range cs.in(migrate.Copying).bySource() {
		if _, err := o.followTopics(ctx, o.links[key], part); err != nil {
			return err
		}
	}
	return nil
}

// verify compares the last batch of each partition with the source.
func (o *cutover) verify(ctx context.Context, cs copies) error {
	o.unverified = comparison{}
	if len(cs) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	r := newReports(o.opts.Volumes.Verify(ctx, cs.ids()))
	if err := o.stopDiverged(cs, r); err != nil {
		return err
	}
	for _, c := range cs {
		if s := summarize(r.of(c)); s.diverged.text != "" {
			return notYet("the copy of " + c.Name + " has stopped") // the next attempt refuses that
		} else if s.problem != "" {
			o.unverified.fail(migrate.OfRecords, c.Name,
				errors.New("failed to compare the last records with the source: "+s.problem))
		}
	}
	return nil
}

// apply copies the settings, offsets, ACLs and quotas that a comparison has read. It returns the differences that it
// meets, because the rules may have changed since. It returns errLate if it has postponed a change of rules.
func (o *cutover) apply(ctx context.Context, c *comparison) (applied *comparison, err error) {
	applied = &comparison{}
	o.inUse = map[string]bool{}
	late := false
	needsOffsets := func(d migrate.Difference) bool {
		return d.Kind == migrate.OfOffsets && d.Severity != migrate.Warning
	}
	for _, part := range c.parts {
		cs := part.copies.without(c.lost)
		if c.isPending(migrate.OfSettings) {
			_, shareErr := o.compareShareSettings(ctx, part.link, cs, part.groups, true)
			followErr := o.followSources(ctx, cs)
			err = cmp.Or(err, shareErr, followErr)
		}
		if slices.ContainsFunc(c.differences, needsOffsets) {
			plan, storeErr := o.storeOffsets(ctx, cs, o.poll(ctx, cs))
			for id, g := range plan {
				o.inUse[id.name] = o.inUse[id.name] || errors.Is(g.err, ErrGroupInUse)
			}
			err = cmp.Or(err, storeErr)
		}
		o.addAccess(ctx, applied, part.link, accessScope{
			topics:    part.copies.names(),
			groups:    part.groups,
			selection: part.copies[0].Selection,
			step:      atFinish,
			accepted:  slices.Contains(o.job.request.Accept, migrate.OfAccess),
			postpone: func() bool {
				late = late || o.job.isLate()
				return late
			},
		})
	}
	if late {
		timing.Sleep(ctx, attemptInterval) // The callers repeat at once.
		return applied, cmp.Or(ctx.Err(), error(errLate))
	}
	return applied, err
}

// conclude decides the end of the copies on the basis of the last comparison, and reports that comparison.
func (o *cutover) conclude(ctx context.Context, cs copies) error {
	lacking := map[string]bool{}
	for _, d := range o.last.with(migrate.Blocking) {
		lacking[d.Name] = lacking[d.Name] || d.Kind == migrate.OfRecords
	}
	err := o.decide(ctx, o.job, cs, func(c *topicCopy) error {
		c.Outcome = migrate.Finished
		c.Forced = o.job.request.Force || lacking[c.Name]
		ends, compared := o.last.ends[c.ID]
		if !c.Forced && (c.State != migrate.Copying || c.PartitionCount() != len(ends)) {
			return notYet("waiting for another comparison, because topic " + c.Name + " has changed")
		}
		size := o.lastKnown(*c)
		if compared {
			size, _ = extentOf(ends) // they were valid in the comparison
			size.end += heldBack(ends)
		}
		size.storeIn(&c.Record)
		return nil
	})
	if err == nil {
		o.job.addComparison(o.last)
	}
	return err
}

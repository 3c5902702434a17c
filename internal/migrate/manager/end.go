package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/base/timing"
	"ottla/internal/protocol/migrate"
)

// spreadTimeout limits the wait until all volumes have applied the start or the end of a copy.
const spreadTimeout = 15 * time.Second

// finish ends the selected copies with a cut-over, waits until their topics accept writes, and reports what they may
// lack.
func (m *Manager) finish(ctx context.Context, j *job) error {
	cs, err := m.selected(j)
	if err != nil {
		return err
	}
	// A pattern may also match copies that were aborted earlier. They are an error only if there are no others.
	wanted := filter(cs, func(c topicCopy) bool { return c.Outcome != migrate.Aborted })
	if len(wanted) > 0 {
		j.warnAbout("aborted earlier, and not changed", cs.in(migrate.Aborted).names())
		cs = wanted
	}
	j.warnAbout("already finished, and not changed", cs.in(migrate.Finished).names())
	o := m.newCutover(j, cs)
	standbys := m.standbys.selectedStandbys(j)
	ending := cs.active()
	switch {
	case j.request.DryRun:
		return o.dryRun(ctx)
	case j.request.Force:
		err = o.force(ctx)
	default:
		err = o.run(ctx)
	}
	if err != nil {
		j.result.Copied = nil // these were predictions
		cs = m.report(ctx, j, m.reread(cs))
		if r, refused := errors.AsType[*refusal](err); refused {
			addHeldBack(j.result.Topics, cs, r.comparison)
		}
		return err
	}
	if cs, err = m.awaitEnd(ctx, j, cs); err != nil {
		return err
	}
	m.standbys.reportEnded(j, standbys, m.reread(ending), o.last)
	for key := range standbys {
		if err := m.standbys.endAgreed(o.links[key]); err != nil {
			j.warnf("a later copy from this source may withhold removals: %v", err)
		}
	}
	if aborted := cs.in(migrate.Aborted); len(aborted) > 0 {
		return fmt.Errorf("the copy of %s was aborted; the topics accept writes, but may lack records of the source", some(aborted.names()))
	}
	if o.last != nil {
		j.warnAbout("finished without a comparison; recent records, committed offsets, ACLs and quotas may be missing", o.last.lost.names())
	}
	for _, c := range filter(cs, func(c topicCopy) bool { return c.Forced }) {
		if lag := storedExtent(c.Record).after(c.CopiedEnd); lag > 0 {
			j.warnf("%s: the last known lag is %s, as of %s", c.Name, offsets(lag), phrase.ClockSeconds(c.Contact))
		}
	}
	added := filter(m.copies().active().standbys(), func(c topicCopy) bool { return j.patterns.match(c.Name) })
	if len(added) > 0 {
		return fmt.Errorf("the standby has added %s while the command was running; run it again", some(added.names()))
	}
	o.adviseSwitch(ctx, cs)
	return nil
}

// switched returns those of the ended copies cs whose clients now leave the source for this cluster. It leaves out
// copies from a backup, which has no clients, and single topics of a standby, whose primary stays in use.
func (m *Manager) switched(cs copies) copies {
	sources := m.sources()
	own := m.opts.Catalog.ClusterID()
	// A primary is still followed while another copy from it runs. A primary that went back to an earlier state has
	// stopped all its copies. Those count as well, so that only the end of the last one is a switch.
	followed := map[string]bool{}
	for _, c := range m.copies().in(migrate.Copying, migrate.Stopped).standbys() {
		if c.State == migrate.Copying || c.isOfRestored() {
			followed[sources[c.Source].ClusterID] = true
		}
	}
	return filter(cs, func(c topicCopy) bool {
		s := sources[c.Source]
		// Any other reason for a stop concerns this topic alone, such as another topic of its name on the primary.
		replaced := c.Problem != "" && !c.isOfRestored()
		single := c.rules().isStandby && (followed[s.ClusterID] || replaced)
		return sourceRulesOf(s, own).hasClients && !single
	})
}

// adviseSwitch adds the next steps for the clients and the sources of the finished copies.
func (o *cutover) adviseSwitch(ctx context.Context, cs copies) {
	switched := o.switched(cs)
	replaced := map[topicID]bool{}
	if o.last != nil { // A source that responds, but lacks a topic, may create another one of that name.
		for _, c := range o.last.lost.standbys() {
			replaced[c.ID] = !c.isOfRestored() // A restore stops all copies, whether or not the source responds.
		}
		for _, c := range o.last.unreachable {
			delete(replaced, c.ID)
		}
	}
	switched = filter(switched, func(c topicCopy) bool { return !replaced[c.ID] })
	o.job.result.SourceInUse = len(switched) == 0 && len(cs.standbys()) > 0
	isUnreachable := o.last != nil && len(switched.standbys()) > 0 && len(o.last.unreachable) > 0
	wasRestored := slices.ContainsFunc(switched.standbys(), topicCopy.isOfRestored)
	lostPrimary := isUnreachable || wasRestored
	if lostPrimary && o.opts.Settings[autoCreate] == "false" {
		o.job.warnf("%s is false here, as a standby needs it; if it was true on the primary, set it, and restart the brokers", autoCreate)
	}
	o.addCloseCommands(ctx, switched)
}

// dryRun compares once. It fails if a finish would refuse what it finds.
func (o *cutover) dryRun(ctx context.Context) error {
	o.job.setPending("comparing the copy with the source")
	c := o.compare(ctx, o.requested)
	r := o.refuse(c)
	o.job.addComparison(c)
	cs := o.report(ctx, o.job, o.requested)
	addHeldBack(o.job.result.Topics, cs, c)
	if r != nil {
		return r
	}
	return nil
}

func offsets(n int64) string { return phrase.Plural(float64(n), "offset", "offsets") }

// addCloseCommands also covers the selected topics that an earlier command has finished. It hardly waits for a source
// that has not just responded.
func (o *cutover) addCloseCommands(ctx context.Context, cs copies) {
	sources := o.sources()
	for key, part := range cs.bySource() {
		l := o.links[key]
		limit := sourceTimeout
		if l == nil || slices.ContainsFunc(o.last.unreachable, func(c topicCopy) bool { return c.Source == key }) {
			// only closing a link ends its attempt to connect
			l = nil
			limit = attemptInterval
		}
		ctx, cancel := context.WithTimeout(ctx, limit)
		if l == nil {
			l, _ = o.reconnect(ctx, key, sources[key], nil) // without its secrets, there is nothing to print
		}
		if l != nil {
			commands := l.survey.CloseCommands(ctx, l.source.Connection.Brokers, part.names())
			o.job.result.CloseSource = append(o.job.result.CloseSource, commands...)
		}
		cancel()
	}
}

// abort ends the selected copies without a comparison, and waits until their topics accept writes.
func (m *Manager) abort(ctx context.Context, j *job) error {
	cs, err := m.selected(j)
	if err != nil {
		return err
	}
	j.warnAbout("already aborted, and not changed", cs.in(migrate.Aborted).names())
	// These are read before the decision, after which the standbys may be gone, and the copies no longer active.
	standbys := m.standbys.selectedStandbys(j)
	ending := cs.active()
	err = j.whileClientPolls(ctx, func() error {
		return m.decide(ctx, j, cs, func(c *topicCopy) error {
			m.lastKnown(*c).storeIn(&c.Record)
			c.Outcome = migrate.Aborted
			return nil
		})
	})
	if err != nil {
		return err
	}
	cs, err = m.awaitEnd(ctx, j, cs)
	m.standbys.reportEnded(j, standbys, m.reread(ending), nil)
	j.warnAbout("already finished, and not changed", cs.in(migrate.Finished).names())
	return err
}

// forget removes the records of the selected copies, which must have ended. Their topics remain.
func (m *Manager) forget(_ context.Context, j *job) error {
	cs, err := m.selected(j)
	if err != nil {
		j.warnf("%v", err) // not an error, so that the request can be repeated
	}
	if active := cs.active(); len(active) > 0 {
		return fmt.Errorf("the copy of %s has not ended; finish or abort it first", some(active.names()))
	}
	j.result.Topics = m.rows(cs, reports{})
	ends := map[topicID]time.Time{}
	for _, c := range cs {
		ends[c.ID] = c.Ended
	}
	if err := m.opts.Catalog.KeepCopyEnds(ends); err != nil {
		return fmt.Errorf("failed to store when the copies ended: %w", err)
	}
	if err := m.update(cs, func(c *topicCopy) { c.Record = migrate.Record{} }); err != nil {
		return fmt.Errorf("failed to forget the copies: %w", err)
	}
	return m.tidy()
}

// decide stores the state Closing for the copies whose end is not decided yet, in one step. prepare sets the outcome,
// and can reject the whole decision. After it, the loop completes the end with or without the job. decide returns
// errLate if the job's client may have gone by the time at which it has the lock.
func (m *Manager) decide(ctx context.Context, j *job, cs copies, prepare func(*topicCopy) error) error {
	defer signal(m.wake)
	m.write.Lock()
	defer m.write.Unlock()
	cs = m.reread(cs).in(migrate.Copying, migrate.Stopped)
	now := time.Now().UTC()
	records := map[topicID]migrate.Record{}
	for _, c := range cs {
		cancelled := ctx.Err()
		rejected := prepare(&c)
		if err := cmp.Or(cancelled, rejected); err != nil {
			return err
		}
		c.State = migrate.Closing
		c.Decided = now
		c.CompleteUntil = m.completeUntil(c)
		records[c.ID] = c.Record
	}
	// This is the last check before the first durable change, because the wait for the lock may have been long.
	if j.isLate() {
		return errLate
	}
	// The standbys come first, so that a crash between the two writes ends none of them.
	if err := m.standbys.noteEndLocked(j.patterns, cs, now); err != nil {
		return err
	}
	if err := m.updateLocked(cs, func(c *topicCopy) { c.Record = records[c.ID] }); err != nil {
		return fmt.Errorf("failed to store the end of the copy: %w", err)
	}
	m.setProblem(cs, nil)
	return nil
}

// awaitEnd waits until the topics accept writes on all volumes, and reports their final state.
func (m *Manager) awaitEnd(ctx context.Context, j *job, cs copies) (copies, error) {
	const opening = "opening the topics for writes, which continues if you interrupt"
	if err := m.release(j); err != nil {
		return nil, err
	}
	for {
		changed := m.opts.Catalog.Changed()
		closing := m.reread(cs).active()
		if len(closing) == 0 {
			break
		}
		pending := opening
		m.track(closing[0].ID, func(t *tracker) {
			if t.problem != "" {
				pending += ": " + t.problem
			}
		})
		j.setPending(pending)
		select {
		case <-changed:
		case <-time.After(attemptInterval):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	// A volume responds only when it has stored the current catalog.
	for began := time.Now(); ; {
		err := m.poll(ctx, cs).err
		if err == nil {
			break
		}
		if time.Since(began) > spreadTimeout {
			j.warnf("a volume has not confirmed the end, and may reject writes until it does: %v", err)
			break
		}
		if !timing.Sleep(ctx, attemptInterval) {
			return nil, ctx.Err()
		}
	}
	if err := m.tidy(); err != nil {
		j.warnf("%v; the broker will retry", err)
	}
	ended := m.reread(cs)
	m.report(ctx, j, ended)
	if len(ended) < len(cs) {
		return ended, errors.New("some of the topics were deleted or forgotten while the command was running")
	}
	return ended, nil
}

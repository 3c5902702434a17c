package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/base/timing"
	"ottla/internal/protocol/migrate"
)

// spreadTimeout limits the wait until all volumes have applied the start or the end of a copy.
const spreadTimeout = 15 * time.Second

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
	if j.request.Force {
		err = m.decideAlone(ctx, cs, migrate.Finished)
	} else {
		err = m.cutOver(ctx, j, cs)
	}
	if err != nil {
		m.report(ctx, j, m.reread(cs))
		return err
	}
	if cs, err = m.awaitEnd(ctx, j, cs); err != nil {
		return err
	}
	if aborted := cs.in(migrate.Aborted); len(aborted) > 0 {
		return fmt.Errorf("the copy of %s was aborted; the topics accept writes, but may lack records of the source", some(aborted.names()))
	}
	forced := filter(cs, func(c topicCopy) bool { return c.Forced })
	j.warnAbout("finished without a comparison; recent records, committed offsets, ACLs and quotas may be missing", forced.names())
	for _, c := range forced {
		if lag := storedExtent(c.Record).after(c.CopiedEnd); lag > 0 {
			j.warnf("%s: the last known lag is %s, as of %s", c.Name, offsets(lag), phrase.ClockSeconds(c.Contact))
		}
	}
	if j.result.CloseSource == nil {
		m.addCloseCommands(ctx, j, cs)
	}
	return nil
}

func offsets(n int64) string { return phrase.Plural(float64(n), "offset", "offsets") }

// addCloseCommands serves a finish that has not contacted the source. It hardly waits, since the source may be dead.
func (m *Manager) addCloseCommands(ctx context.Context, j *job, cs copies) {
	ctx, cancel := context.WithTimeout(ctx, attemptInterval)
	defer cancel()
	sources := m.sources()
	for key, part := range cs.bySource() {
		if l, err := m.reconnect(ctx, key, sources[key], nil); err == nil {
			j.result.CloseSource = append(j.result.CloseSource, l.closeCommands(ctx, part.names())...)
		}
	}
}

func (m *Manager) abort(ctx context.Context, j *job) error {
	cs, err := m.selected(j)
	if err != nil {
		return err
	}
	j.warnAbout("already aborted, and not changed", cs.in(migrate.Aborted).names())
	if err := m.decideAlone(ctx, cs, migrate.Aborted); err != nil {
		return err
	}
	cs, err = m.awaitEnd(ctx, j, cs)
	j.warnAbout("already finished, and not changed", cs.in(migrate.Finished).names())
	return err
}

func (m *Manager) forget(_ context.Context, j *job) error {
	cs, err := m.selected(j)
	if err != nil {
		j.warnf("%v", err) // not an error, so that the request can be repeated
	}
	if active := cs.active(); len(active) > 0 {
		return fmt.Errorf("the copy of %s has not ended; finish or abort it first", some(active.names()))
	}
	j.result.Topics = m.rows(cs, reports{})
	if err := m.update(cs, func(c *topicCopy) { c.Record = migrate.Record{} }); err != nil {
		return fmt.Errorf("failed to forget the copies: %w", err)
	}
	return m.tidy()
}

// decideAlone decides the end of copies without their source.
func (m *Manager) decideAlone(ctx context.Context, cs copies, outcome migrate.State) error {
	return m.decide(ctx, cs, func(c *topicCopy) error {
		m.lastKnown(*c).storeIn(&c.Record)
		c.Outcome, c.Forced = outcome, outcome == migrate.Finished
		return nil
	})
}

// decide stores the state Closing for the copies whose end is not decided yet, in one step. prepare sets the outcome,
// and can reject the whole decision. After it, the loop completes the end with or without the job.
func (m *Manager) decide(ctx context.Context, cs copies, prepare func(*topicCopy) error) error {
	defer signal(m.wake)
	m.write.Lock()
	defer m.write.Unlock()
	cs = m.reread(cs).in(migrate.Copying, migrate.Stopped)
	now, records := time.Now().UTC(), map[topicID]migrate.Record{}
	for _, c := range cs {
		if err := cmp.Or(ctx.Err(), prepare(&c)); err != nil {
			return err
		}
		c.State, c.Decided = migrate.Closing, now
		records[c.ID] = c.Record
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
	for {
		changed := m.o.Catalog.Changed()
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

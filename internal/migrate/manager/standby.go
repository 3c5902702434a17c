package manager

import (
	"context"
	"errors"
	"slices"

	"ottla/internal/protocol/migrate"
)

// An ordinary copy gets new topics from start, and ACLs, quotas and the settings of groups from start and finish. The
// source of a standby may be dead by then, so its follower copies them all the time, by the same rules.

// keepUp does for one scope of a standby what a start and a finish would, short of ending its copies. all has the
// copies of the source.
func (m *Manager) keepUp(ctx context.Context, r *round, s scope, all copies) {
	ctx, cancel := context.WithTimeout(ctx, listingTimeout)
	defer cancel()
	all = filter(all, func(c topicCopy) bool { return c.Selection == s.Selection })
	cs := all.in(migrate.Copying)
	p := &proposal{link: r.link, selection: s.Selection, groups: r.groups[s.Selection]}
	if started, err := compile(lines(s.Patterns)); err != nil || len(started) == 0 {
		r.omit(migrate.OfTopics, everything, "new topics are not copied, because the patterns of start exceed %d bytes; repeat it with shorter ones", storedPatternsMax)
	} else {
		r.listHidden(ctx, started, s.Selection)
		m.proposeMissing(ctx, &r.comparison, p, started, m.listTopics(r, started))
	}
	r.listLeftovers(ctx, all.in(migrate.Stopped, migrate.Closing, migrate.Finished, migrate.Aborted))
	// As in a start, the ACLs precede the records that they protect.
	m.followAccess(ctx, r, p, all.in(migrate.Copying, migrate.Stopped))
	if err := m.addToStandby(r.key, p); err != nil {
		r.failAll(p.names, err)
	}
	settings, err := m.followGroupSettings(ctx, p.link, cs, s.Selection, p.groups, true)
	r.differences = append(r.differences, settings...)
	if err != nil {
		r.fail(migrate.OfSettings, everything, err)
	}
}

// followAccess copies the ACLs and quotas for the copies, and for the new topics of p. That includes stopped copies,
// because a switch opens them too.
func (m *Manager) followAccess(ctx context.Context, r *round, p *proposal, cs copies) {
	var report accessReport
	scope := accessScope{
		topics:    slices.Concat(cs.names(), p.names),
		groups:    p.groups,
		selection: p.selection,
		step:      atFinish,
	}
	postponed := false
	scope.postpone = func() bool { // A finish has overtaken this.
		postponed = len(m.reread(cs).in(migrate.Copying, migrate.Stopped)) < len(cs) ||
			!m.standbys.follows(r.key, p.selection)
		return postponed
	}
	err := errors.Join(m.compareRules(ctx, p.link, scope, &report), m.compareQuotas(ctx, p.link, scope, &report))
	if err != nil {
		r.fail(migrate.OfAccess, everything, err)
	}
	for _, d := range report.differences {
		if d.Kind == migrate.OfQuotas && d.Name == everything && d.Severity == migrate.Warning {
			d.Severity = migrate.Blocking // A move can do without them, but they are not verified.
		}
		r.differences = append(r.differences, d)
	}
	for _, d := range report.lacking { // A move only warns of these.
		flag := "--no-acls"
		if d.Kind == migrate.OfQuotas {
			flag = "--no-quotas"
		}
		r.omit(d.Kind, d.Name, "%s; make both clusters equal, or repeat `ottla migrate start` with %s", d.Reason, flag)
	}
	r.onlyHere = append(r.onlyHere, report.onlyHere...)
	if postponed {
		r.omit(migrate.OfAccess, everything, "a change of ACLs waits for the next round, because a copy has just ended")
	}
	if !p.selection.NoACLs && !r.hasOwnTopic {
		r.verified[migrate.OfAccess] = r.began
	}
	if !p.selection.NoQuotas {
		r.verified[migrate.OfQuotas] = r.began
	}
}

// follows reports whether the standby of a source still has a scope with the selection.
func (m *standbyManager) follows(key string, selection migrate.Selection) bool {
	scopes := m.scopesOf(key, m.copies().bySource()[key])
	return slices.ContainsFunc(scopes, func(s scope) bool { return s.Selection == selection })
}

func (c *comparison) failAll(topics []string, err error) {
	for _, name := range topics {
		c.fail(migrate.OfTopics, name, err)
	}
}

// proposeMissing adds the missing topics to p. Unlike in a start, one that is blocked does not hold up the others.
func (m *Manager) proposeMissing(ctx context.Context, c *comparison, p *proposal, started patterns, missing []string) {
	if len(missing) == 0 {
		return
	}
	j := &job{patterns: started}
	f, err := p.examine(ctx, missing)
	if err == nil {
		err = m.admitAll(m.readSource(ctx, p.link), j, p, f, missing)
	}
	if err != nil {
		p.fresh = nil
		p.names = nil
		c.failAll(missing, err)
		return
	}
	for _, row := range filter(j.result.Topics, func(row migrate.Topic) bool { return row.State == migrate.Blocked }) {
		c.omit(migrate.OfTopics, row.Name, "%s", row.Problem)
	}
}

// addToStandby creates the new topics of p, unless a command has ended or changed the standby in the meantime.
func (m *Manager) addToStandby(key string, p *proposal) error {
	if len(p.fresh) == 0 {
		return nil
	}
	defer signal(m.wake)
	m.write.Lock()
	defer m.write.Unlock()
	if !m.standbys.follows(key, p.selection) {
		return errors.New("the topic was not added, because the standby has ended or changed")
	}
	m.adoptCopiesLocked(p)
	if len(p.fresh) == 0 {
		return nil
	}
	if err := m.createLocked(p.fresh, key, m.sources()[key]); err != nil { // The link may have an outdated rate.
		return err
	}
	m.auditAdded(p)
	return nil
}

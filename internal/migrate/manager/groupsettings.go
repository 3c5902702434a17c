package manager

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"ottla/internal/migrate/access"
	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

// A standby follows all settings of all selected groups. The ledger has the last value on which both sides agreed. A
// value here that differs from it is the operator's, so it is kept and reported.

// settingsPlan is a decision about the settings of groups.
type settingsPlan struct {
	comparison
	ledger  access.Ledger
	state   sourceState
	spared  bool // a removal is withheld
	changes []catalog.ResourceChange
	entries []catalog.Entry
}

// followGroupSettings is compareShareSettings for a standby.
func (m *Manager) followGroupSettings(
	ctx context.Context, l *link, cs copies, s migrate.Selection, groups []survey.Group, apply bool,
) ([]migrate.Difference, error) {
	selected, err := compile(lines(s.Groups))
	if err != nil {
		return nil, fmt.Errorf("the stored selection of groups is invalid: %w", err)
	}
	var p settingsPlan
	names, supported, err := l.survey.ConfiguredGroups(ctx)
	if err != nil {
		p.fail(migrate.OfSettings, everything, fmt.Errorf("not all settings of groups are copied: %w", err))
		names = accessScope{groups: groups}.groupNames()
	} else if !supported {
		return nil, nil
	}
	for _, r := range m.opts.Catalog.ConfigResources(catalog.ResourceGroup) {
		names = append(names, r.Name)
	}
	if p.ledger, err = m.readLedger(l.source.ClusterID); err != nil {
		return p.differences, err
	}
	names = filter(slices.AppendSeq(names, maps.Keys(p.ledger.Settings)), selected.match)
	slices.Sort(names)
	names = slices.Compact(names)
	source := l.survey.GroupSettings(ctx, names)
	var settled settingsPlan
	if len(names) > 0 {
		err = m.withRemovals(ctx, l, func(state sourceState) error {
			settled = settingsPlan{state: state}
			isOvertaken := len(m.reread(cs).in(migrate.Copying)) < len(cs) // by a finish
			return m.settleGroupSettings(&settled, l.source, source, apply && !isOvertaken)
		})
	}
	if settled.state.refusal() == nil {
		p.differences = append(p.differences, settled.differences...)
	}
	for _, g := range filter(groups, func(g survey.Group) bool { return g.Share }) {
		p.differences = append(p.differences, m.checkDeadLetterTopic(g.Name, source[g.Name], cs)...)
	}
	return p.differences, err
}

func (m *Manager) readLedger(clusterID string) (access.Ledger, error) {
	return access.ReadLedger(clusterID, m.opts.Catalog.Entries(catalog.TableCopiedAccess))
}

// settleGroupSettings completes the plan, and carries it out if apply is set.
func (m *Manager) settleGroupSettings(
	p *settingsPlan, from migrate.Source, source map[string]survey.ShareSettings, apply bool,
) (err error) {
	m.write.Lock()
	defer m.write.Unlock()
	if p.ledger, err = m.readLedger(from.ClusterID); err != nil { // It may have changed while the source was read.
		return err
	}
	for _, group := range slices.Sorted(maps.Keys(source)) {
		if err := source[group].Err; err != nil {
			p.fail(migrate.OfSettings, group, fmt.Errorf("failed to read the settings of the group: %w", err))
			continue
		}
		m.planGroupSettings(p, group, source[group].Own)
	}
	if err := p.state.permit(p.spared); err != nil || !apply {
		return err
	}
	// The ledger follows the settings. After a crash in between, both sides agree, which restores the entry.
	for step := range slices.Chunk(p.changes, accessChangesMax) {
		errs := m.opts.Catalog.IncrementalAlterConfigs(step, false)
		m.auditGroupSettings(from, step, errs)
		if err := cmp.Or(errs...); err != nil {
			return fmt.Errorf("failed to copy the settings of groups: %w", err)
		}
	}
	if err := m.storeLedger(p.entries...); err != nil {
		return err
	}
	p.differences = filter(p.differences, func(d migrate.Difference) bool { return d.Severity != migrate.Pending })
	return nil
}

func (m *Manager) planGroupSettings(p *settingsPlan, group string, there map[string]string) {
	here := m.opts.Catalog.GroupOverrides(group)
	agreed := p.ledger.Settings[group]
	keys := slices.Concat(slices.Collect(maps.Keys(there)), slices.Collect(maps.Keys(here)))
	keys = slices.AppendSeq(keys, maps.Keys(agreed))
	slices.Sort(keys)
	var wanted []catalog.ConfigChange
	for _, key := range slices.Compact(keys) {
		want := settingOf(there, key)
		have := settingOf(here, key)
		last := settingOf(agreed, key)
		if have == want && last == want { // Both sides agree, and the ledger has recorded that.
			continue
		}
		switch {
		case have == want:
			p.note(group, key, there)
		case have == last && want == noSetting && p.state.doubt() != "":
			p.spared = true
			p.add(migrate.OfSettings, migrate.Blocking, group, "%s of the group is %s here; %s",
				key, have, p.state.doubt())
		case have == last && want == noSetting:
			wanted = append(wanted, catalog.ConfigChange{Name: key, Op: catalog.OpDelete})
		case have == last:
			wanted = append(wanted, catalog.ConfigChange{Name: key, Op: catalog.OpSet, Value: new(there[key])})
		case want == noSetting && last == noSetting:
			p.add(migrate.OfSettings, migrate.Warning, group, "%s of the group is %s only here, and is kept", key, have)
		default:
			p.add(migrate.OfSettings, migrate.Blocking, group, "%s of the group is %s on the source, but %s here, which is kept; to follow the source, make them equal with `ottla group alter`", key, want, have)
		}
	}
	if len(wanted) == 0 {
		return
	}
	change := catalog.ResourceChange{Type: catalog.ResourceGroup, Name: group, Changes: wanted}
	check := func() error { return m.opts.Catalog.IncrementalAlterConfigs([]catalog.ResourceChange{change}, true)[0] }
	if check() != nil { // Some values are valid only together, so they are tried singly only now.
		change.Changes = nil
		for _, x := range wanted {
			change.Changes = append(change.Changes, x)
			if err := check(); err != nil {
				change.Changes = change.Changes[:len(change.Changes)-1]
				p.add(migrate.OfSettings, migrate.Blocking, group, "%s of the group is %s on the source, which this cluster rejects: %v; change it there, or the limit here", x.Name, settingOf(there, x.Name), err)
			}
		}
	}
	for _, x := range change.Changes {
		p.note(group, x.Name, there)
		p.add(migrate.OfSettings, migrate.Pending, group, "%s of the group has changed on the source", x.Name)
	}
	if len(change.Changes) > 0 {
		p.changes = append(p.changes, change)
	}
}

// note plans to record that both sides agree on the source's value of a key.
func (p *settingsPlan) note(group, key string, there map[string]string) {
	value, isSet := there[key]
	p.entries = append(p.entries, catalog.Entry{Key: p.ledger.SettingKey(group, key), Value: value, Removed: !isSet})
}

const noSetting = "not set"

// settingOf describes a value. Different values have different descriptions.
func settingOf(settings map[string]string, key string) string {
	if value, isSet := settings[key]; isSet {
		return fmt.Sprintf("%q", value)
	}
	return noSetting
}

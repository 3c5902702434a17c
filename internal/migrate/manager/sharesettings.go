package manager

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

// compareShareSettings compares survey.ShareKeys of the share groups among groups, which read the copies. If apply is
// set, it durably copies the values that are not set here, and returns no difference for them. A value that is set here
// is never changed. It does the same for the settings of streams groups. The error is that of the catalog.
// A standby follows more: see followGroupSettings.
func (m *Manager) compareShareSettings(
	ctx context.Context, l *link, cs copies, groups []survey.Group, apply bool,
) ([]migrate.Difference, error) {
	if !l.rules().copiesAccess {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, listingTimeout)
	defer cancel()
	if len(cs) > 0 && cs[0].rules().followsGroupSettings {
		return m.followGroupSettings(ctx, l, cs, cs[0].Selection, groups, apply)
	}
	groups = filter(groups, func(g survey.Group) bool { return g.Share || g.Streams })
	names := make([]string, len(groups))
	for i, g := range groups {
		names[i] = g.Name
	}
	source := l.survey.ShareSettings(ctx, names)
	var differences []migrate.Difference
	var changes []catalog.ResourceChange
	for _, g := range groups {
		found, change := m.planShareSettings(g.Name, source[g.Name], hasAllStarts(g, cs))
		if g.Streams {
			found, change = m.planStreamsSettings(g.Name, source[g.Name])
		}
		differences = append(differences, found...)
		if len(change.Changes) > 0 {
			changes = append(changes, change)
		}
		differences = append(differences, m.checkDeadLetterTopic(g.Name, source[g.Name], cs)...)
	}
	if !apply || len(changes) == 0 {
		return differences, nil
	}
	// The settings of a restored source are outdated, so this lies between reading and storing them.
	if err := m.readSource(ctx, l).refusal(); err != nil {
		return differences, err
	}
	errs := m.opts.Catalog.IncrementalAlterConfigs(changes, false)
	m.auditGroupSettings(l.source, changes, errs)
	for i, err := range errs {
		if err != nil {
			return differences, fmt.Errorf("failed to copy the settings of group %s: %w", changes[i].Name, err)
		}
	}
	return slices.DeleteFunc(differences, func(d migrate.Difference) bool { return d.Severity == migrate.Pending }), nil
}

// checkDeadLetterTopic returns a difference if a share group could not write its dead letters after the cut-over of cs.
// It would then stop at its first failed records. The brokers' rules for such topics are not copied.
func (m *Manager) checkDeadLetterTopic(group string, source survey.ShareSettings, cs copies) []migrate.Difference {
	name := cmp.Or(m.opts.Catalog.GroupOverrides(group)[catalog.DeadLetterTopicKey],
		strings.TrimSpace(source.Own[catalog.DeadLetterTopicKey]))
	if name == "" {
		return nil
	}
	d := migrate.Difference{Kind: migrate.OfSettings, Name: group}
	_, moves := slices.BinarySearchFunc(cs, name, func(c topicCopy, s string) int { return cmp.Compare(c.Name, s) })
	switch t, err := m.opts.Catalog.DeadLetterTopic(name); {
	case err != nil:
		d.Severity = migrate.Blocking
		d.Reason = fmt.Sprintf("the share group could not write its dead letters here: %v; move that topic too, or change the setting here", err)
	case t != nil && t.Import.ReadOnly && !moves:
		d.Severity = migrate.Warning
		d.Reason = fmt.Sprintf("the share group's dead letters wait until the copy of %s is finished too", name)
	default:
		return nil
	}
	return []migrate.Difference{d}
}

// hasAllStarts reports whether a share group has a start offset for each partition of those copies that it reads.
func hasAllStarts(g survey.Group, cs copies) bool {
	missing := map[string]int{}
	for _, c := range cs {
		if _, reads := slices.BinarySearch(g.Topics, c.Name); reads {
			missing[c.Name] = c.PartitionCount()
		}
	}
	for _, o := range g.Offsets {
		missing[o.Topic]--
		if missing[o.Topic] <= 0 {
			delete(missing, o.Topic)
		}
	}
	return len(missing) == 0
}

func (m *Manager) planShareSettings(
	group string, source survey.ShareSettings, started bool,
) (out []migrate.Difference, change catalog.ResourceChange) {
	add := func(severity migrate.Severity, format string, args ...any) {
		out = append(out, migrate.Difference{
			Kind:     migrate.OfSettings,
			Severity: severity,
			Name:     group,
			Reason:   fmt.Sprintf(format, args...),
		})
	}
	// Without a start offset, share.auto.offset.reset decides whether a partition's waiting records are skipped.
	unsafe := migrate.Blocking
	if started {
		unsafe = migrate.Warning
	}
	if source.Err != nil {
		add(unsafe, "failed to read the settings that decide which records the share group receives, and its dead-letter topic: %v", source.Err)
		return out, change
	}
	change = catalog.ResourceChange{Type: catalog.ResourceGroup, Name: group}
	here := m.opts.Catalog.GroupOverrides(group)
	for _, key := range survey.ShareKeys {
		want := source.Own[key]
		if want == "" || want == here[key] {
			continue
		}
		if here[key] == "" {
			add(migrate.Pending, "the share group has %s=%s only on the source", key, want)
			change.Changes = append(change.Changes, catalog.ConfigChange{Name: key, Op: catalog.OpSet, Value: &want})
		} else {
			add(unsafe, "the share group has %s=%s on the source, but %s here; change it with `ottla group alter`", key, want, here[key])
		}
	}
	return out, change
}

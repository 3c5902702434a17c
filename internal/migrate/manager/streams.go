package manager

import (
	"fmt"
	"maps"
	"slices"

	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

// A streams group is copied as its committed offsets and its settings. The first member here supplies the topology.

// addStreamsGroups adds the streams groups among groups, if their applications could not join on this cluster.
func (m *Manager) addStreamsGroups(c *comparison, groups []survey.Group) {
	groups = filter(groups, func(g survey.Group) bool { return g.Streams })
	if len(groups) == 0 || m.opts.CheckStreams == nil {
		return
	}
	if err := m.opts.CheckStreams(); err != nil {
		for _, g := range groups {
			c.add(migrate.OfGroups, migrate.Blocking, g.Name,
				"the application of this streams group cannot run here: %v", err)
		}
	}
}

// planStreamsSettings is planShareSettings for a streams group. Its settings do not affect the application's results,
// so one that cannot be copied is only a warning.
func (m *Manager) planStreamsSettings(
	group string, source survey.ShareSettings,
) (out []migrate.Difference, change catalog.ResourceChange) {
	add := func(severity migrate.Severity, format string, args ...any) {
		out = append(out, migrate.Difference{
			Kind:     migrate.OfSettings,
			Severity: severity,
			Name:     group,
			Reason:   fmt.Sprintf(format, args...),
		})
	}
	if source.Err != nil {
		add(migrate.Warning, "failed to read the settings of the streams group, such as its number of standby tasks: %v", source.Err)
		return out, change
	}
	change = catalog.ResourceChange{Type: catalog.ResourceGroup, Name: group}
	here := m.opts.Catalog.GroupOverrides(group)
	for _, key := range slices.Sorted(maps.Keys(source.Own)) {
		want := source.Own[key]
		have, isSet := here[key]
		if !survey.IsStreamsKey(key) || (isSet && have == want) {
			continue
		}
		if isSet {
			add(migrate.Warning, "the streams group has %s=%s on the source, but %s here; change it with `ottla group alter`", key, want, have)
			continue
		}
		// Each value is validated together with those before it, so that the change as a whole is valid.
		more := change
		more.Changes = append(slices.Clone(change.Changes), catalog.ConfigChange{
			Name:  key,
			Op:    catalog.OpSet,
			Value: &want,
		})
		if err := m.opts.Catalog.IncrementalAlterConfigs([]catalog.ResourceChange{more}, true)[0]; err != nil {
			add(migrate.Warning, "the streams group has %s=%s on the source, which is not copied: %v", key, want, err)
			continue
		}
		add(migrate.Pending, "the streams group has %s=%s only on the source", key, want)
		change = more
	}
	return out, change
}

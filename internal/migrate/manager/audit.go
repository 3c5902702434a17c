package manager

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"ottla/internal/base/configkey"
	"ottla/internal/protocol/migrate"
	"ottla/internal/security/audit"
	"ottla/internal/storage/catalog"
)

// This file has the events of changes that a copy takes over from its source. The broker records those of requests, and
// of copied ACLs and quotas.

func (m *Manager) recordCopied(action *audit.Action, on audit.Resource, source migrate.Source, which string) {
	m.opts.Audit.Record(audit.Event{
		Action:   action,
		Actor:    audit.Copier,
		Resource: on,
		Result:   audit.OK,
		Details: []slog.Attr{
			slog.String("which", which), slog.String("source", strings.Join(source.Connection.Brokers, ",")),
		},
	})
}

func topicResource(name string) audit.Resource { return audit.Resource{Kind: "topic", Name: name} }

// auditAdded records the topics that a standby has created.
func (m *Manager) auditAdded(p *proposal) {
	for i := range p.fresh {
		t := &p.fresh[i].topic
		m.recordCopied(audit.MigrateTopicCreate, topicResource(t.Name), p.source, changedSettings(nil, t.Configs))
	}
}

// auditFollowed records how a copy differs from its earlier state. It reads the catalog, which does not store every
// setting of a source.
func (m *Manager) auditFollowed(before topicCopy) {
	now, found := m.opts.Catalog.TopicByID(before.ID)
	if !found {
		return
	}
	if n := now.PartitionCount(); n != before.PartitionCount() {
		m.recordCopied(audit.MigrateTopicGrow, topicResource(now.Name), m.sources()[before.Source],
			fmt.Sprintf("%s now %d", now.Name, n))
	}
	if which := changedSettings(before.Overrides(), now.Overrides()); which != "" {
		m.recordCopied(audit.MigrateTopicConfigure, topicResource(now.Name), m.sources()[before.Source], which)
	}
}

// auditGroupSettings records the changes that have succeeded.
func (m *Manager) auditGroupSettings(source migrate.Source, changes []catalog.ResourceChange, errs []error) {
	for i, c := range changes {
		if errs[i] != nil || !c.Changed {
			continue
		}
		before := map[string]string{}
		set := map[string]string{}
		for _, x := range c.Changes {
			if x.Op == catalog.OpDelete {
				before[x.Name] = ""
			} else {
				set[x.Name] = *x.Value
			}
		}
		m.recordCopied(audit.MigrateGroupConfigure, audit.Resource{Kind: "group", Name: c.Name}, source,
			changedSettings(before, set))
	}
}

// changedSettings describes the keys that differ. No setting of a topic or a group is secret.
func changedSettings(before, after map[string]string) string {
	var keys []string
	for key, value := range after {
		if old, found := before[key]; !found || old != value {
			keys = append(keys, key+"="+audit.Quote(value))
		}
	}
	for key := range before {
		if _, remains := after[key]; !remains {
			keys = append(keys, key+" unset")
		}
	}
	slices.Sort(keys)
	return strings.Join(slices.DeleteFunc(keys, configkey.IsPinMark), ", ") // A mark repeats its pin.
}

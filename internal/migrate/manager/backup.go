package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ottla/internal/base/phrase"
	"ottla/internal/base/timing"
	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

// A restore copies topics from a backup or a standby of this cluster. This file has the checks that it adds to a move,
// and the calls to a source that hide its differences, such as a renamed topic. Its rules are in policy_restore.go.

// existsBesideBackup must not advise a deletion: the topic may have the only copy of the records since the mistake.
const existsBesideBackup = migrate.Exists + ", and may have records that the source lacks; restore it under another name, or merge the two as in docs/operate/restore-topic.md"

// restoreReason starts a message about the rules of a restore.
func (l *link) restoreReason() string {
	return "the source is a " + string(l.rules().origin) + " of this cluster"
}

// checkNotSelf returns nil only if every address of the source is known to lead to another controller than this one.
// It compares instances, which identify a running controller, because a backup has all stored ids, and an address can
// have many names. The other controller may have replaced this one in the same cluster. That is harmless, because this
// one can then no longer change the catalog.
func (l *link) checkNotSelf(ctx context.Context) error {
	instances, err := l.survey.Instances(ctx)
	switch {
	case l.ownInstance != "" && slices.Contains(instances, l.ownInstance):
		return fmt.Errorf("the source is this very cluster (id %s), or advertises one of its addresses; --from must name the cluster to copy from", l.ownID)
	case err != nil:
		return fmt.Errorf("the source has the id of this cluster, and may be this very cluster, because one of its addresses has failed: %w", err)
	case slices.Contains(instances, ""):
		return fmt.Errorf("the source has the id of this cluster (%s), and cannot show that it is not this very cluster; if it serves a backup, run it with the version of this cluster's controller", l.ownID)
	}
	return nil
}

// blockForReaders blocks the new topics of a restore whose groups are waiting for them here. Their members would start
// to read as soon as the topic exists, before its offsets do, and so repeat or skip all of it.
func (m *Manager) blockForReaders(ctx context.Context, j *job, p *proposal) error {
	if !p.rules().blocksForReaders || len(p.fresh) == 0 {
		return nil
	}
	here, err := m.awaitGroups(ctx, p.names)
	if err != nil {
		return fmt.Errorf("failed to check whether groups are waiting for the topics: %w", err)
	}
	inUse := map[string]bool{}
	readers := map[string][]string{}
	for _, g := range here {
		inUse[string(g.Name)] = inUse[string(g.Name)] || g.InUse
	}
	for _, g := range filter(p.groups, func(g survey.Group) bool { return inUse[g.Name] }) {
		for _, topic := range g.Topics {
			readers[topic] = append(readers[topic], phrase.Typed(g.Name))
		}
	}
	for i := range j.result.Topics {
		if row := &j.result.Topics[i]; row.State == migrate.Ready && len(readers[row.Name]) > 0 {
			row.State = migrate.Blocked
			row.Problem = "members of group " + some(readers[row.Name]) +
				" are running here, and could not continue at the restored offsets; stop them until the restore is finished, or unsubscribe those of a consumer group from the topic"
		}
	}
	return nil
}

// awaitGroups is Volumes.Groups with retries, because even a healthy cluster has volumes between two owners.
func (m *Manager) awaitGroups(ctx context.Context, topics []string) ([]migrate.Group, error) {
	ctx, cancel := context.WithTimeout(ctx, spreadTimeout)
	defer cancel()
	for {
		groups, err := m.opts.Volumes.Groups(ctx, topics)
		if err == nil || !timing.Sleep(ctx, attemptInterval) {
			return groups, err
		}
	}
}

// adviseOrigin reports the erased records that return with a restore, and those that may have expired on its source.
func adviseOrigin(ctx context.Context, l *link) []migrate.Difference {
	var c comparison
	if l.source.Restore == migrate.FromStandby {
		c.add(migrate.OfRecords, migrate.Note, everything, "a standby does not compact, so erased values return until this cluster has compacted them; if the status of the standby reports missed tombstones, erase those keys again")
		return c.differences
	}
	c.add(migrate.OfRecords, migrate.Note, everything,
		"records that were erased after the backup return with it; erase them again")
	switch values, err := l.survey.BrokerSettings(ctx, []string{catalog.HoldKey}); {
	case err != nil:
		c.add(migrate.OfRecords, migrate.Warning, everything,
			"failed to check that the broker on the backup has %s=true: %v", catalog.HoldKey, err)
	case !slices.Contains(values[catalog.HoldKey], "true"):
		c.add(migrate.OfRecords, migrate.Warning, everything, "the broker on the backup does not hold removal, so records, offsets and producers may have expired there; serve a new copy of the backup with %s=true", catalog.HoldKey)
	}
	return c.differences
}

// describe is survey.Source.Topics by the names here. It omits the source's defaults that must not become settings of
// the topics.
func (l *link) describe(ctx context.Context, names []string) (map[string]survey.Topic, error) {
	topics, err := l.survey.Topics(ctx, l.remoteNames(names))
	defaults := l.rules().defaults
	for name, t := range topics {
		if defaults == noDefaults {
			t.Inherited = nil
		} else if defaults == configuredDefaults {
			l.omitBuiltIn(t)
		}
		topics[name] = t
	}
	return rekeyed(topics, l.source.Rename), err
}

// omitBuiltIn removes the defaults that were not configured on the source. It keeps a retention that is longer than
// this cluster's, because the source may be a live one after all.
func (l *link) omitBuiltIn(t survey.Topic) {
	for _, key := range t.BuiltIn {
		isRetention := key == retentionMillis || key == retentionBytes
		if !isRetention || limitOf(t.Inherited[key]) <= limitOf(l.ownDefault(key)) {
			delete(t.Inherited, key)
		}
	}
}

// ends is survey.Source.Ends by the names here. As in the copier, open transactions do not hold back a restore.
func (l *link) ends(ctx context.Context, names []string) (map[string][]survey.Ends, error) {
	all, err := l.survey.Ends(ctx, l.remoteNames(names))
	for _, ends := range all {
		for i, e := range ends {
			if l.source.Restore != "" && e.Stable < e.End {
				ends[i].Stable = e.End
				ends[i].Abandoned = true
			}
		}
	}
	return rekeyed(all, l.source.Rename), err
}

// renameFor returns the renaming for the value of Request.As, given the selected topics.
func (l *link) renameFor(as string, names []string) (migrate.Rename, error) {
	switch {
	case as == "":
		return migrate.Rename{}, nil
	case !l.rules().allowsRename:
		return migrate.Rename{}, errors.New("only a topic from a backup or a standby of this cluster can get another name, because ACLs would not follow it")
	case len(names) > 1:
		return migrate.Rename{}, fmt.Errorf("only one topic can get the new name, but %s are selected", some(names))
	case as == names[0]:
		return migrate.Rename{}, nil
	}
	return migrate.Rename{From: names[0], To: as}, nil
}

func (l *link) remoteNames(names []string) []string {
	remote := make([]string, len(names))
	for i, name := range names {
		remote[i] = l.source.Rename.Remote(name)
	}
	return remote
}

// renameIn gives the topics of the groups their names here.
func (l *link) renameIn(groups []survey.Group) {
	r := l.source.Rename
	if r == (migrate.Rename{}) {
		return
	}
	for _, g := range groups {
		for i := range g.Offsets {
			g.Offsets[i].Topic = r.Local(g.Offsets[i].Topic)
		}
		for i := range g.Topics {
			g.Topics[i] = r.Local(g.Topics[i])
		}
		slices.Sort(g.Topics)
	}
}

// renamed returns f by the names here. It takes over the maps of f.
func (f findings) renamed(r migrate.Rename) findings {
	f.topics = rekeyed(f.topics, r)
	f.ends = rekeyed(f.ends, r)
	f.sizes = rekeyed(f.sizes, r)
	f.sample.Problems = rekeyed(f.sample.Problems, r)
	f.sample.Expanding = rekeyed(f.sample.Expanding, r)
	f.sample.SchemaIDs = rekeyed(f.sample.SchemaIDs, r)
	return f
}

// rekeyed moves the entry of a renamed topic to its name here, and returns the map.
func rekeyed[V any](byTopic map[string]V, r migrate.Rename) map[string]V {
	if v, found := byTopic[r.From]; found {
		delete(byTopic, r.From)
		byTopic[r.To] = v
	}
	return byTopic
}

package manager

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"

	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

// recognize decides whether a check or a start of the named topics is a restore, and sets that in l.source. Evidence
// decides, so that there is no flag to forget. The source of a restore is one of these:
//
//   - a broker with the id of this cluster;
//   - a standby of this cluster;
//   - a broker that was started with catalog.HoldKey, on the data of a cluster that this one has replaced.
//
// A live source may hold removal too, usually by a request. It remains the source of a move.
func (m *Manager) recognize(ctx context.Context, j *job, l *link, names []string) error {
	if l.source.ClusterID == l.ownID {
		l.source.Restore = migrate.FromBackup
		return nil
	}
	sources := m.sources()
	r := j.request
	earlier := filter(m.copies(), func(c topicCopy) bool { return sources[c.Source].ClusterID == l.source.ClusterID })
	if running := earlier.active(); len(running) > 0 { // All running copies of one cluster have the same rules.
		s := sources[running[0].Source]
		l.source.Restore = s.Restore
		l.source.MaybeBackup = s.MaybeBackup
		return nil
	}
	wantsMove := (r.Standby != nil && *r.Standby) || (r.ACLs != nil && *r.ACLs)
	if wantsMove || len(names) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, listingTimeout)
	defer cancel()
	topics, err := query(ctx, l.survey.Topics, names)
	if err != nil {
		return err
	}
	switch standby, err := l.detectOwnStandby(ctx, names, topics); {
	case err != nil:
		return fmt.Errorf("failed to check whether the source is a standby of this cluster: %w", err)
	case standby:
		l.source.Restore = migrate.FromStandby
		return nil
	}
	// Most users on a live source may not read the settings of its brokers. adviseLimits reports a failure.
	if held, _ := l.survey.StartedWith(ctx, catalog.HoldKey); !held {
		return nil
	}
	known, err := m.hadAll(topics, earlier)
	if known || len(earlier.standbys()) > 0 || r.As != "" {
		l.source.Restore = migrate.FromBackup
	} else {
		l.source.MaybeBackup = true
	}
	return err
}

// detectOwnStandby reports whether the source is still copying topics from this cluster. If the source does not name
// the cluster that it copies from, it is enough that a selected topic is read-only there.
func (l *link) detectOwnStandby(ctx context.Context, names []string, topics map[string]survey.Topic) (bool, error) {
	// The epochs of a copy start at EpochMargin or above, so the other topics need no request.
	copied := filter(names, func(name string) bool { return topics[name].HighestEpoch >= migrate.EpochMargin })
	if len(copied) == 0 {
		return false, nil
	}
	limited, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	rows, err := l.survey.Copies(limited)
	if err == nil && len(rows) > 0 && rows[0].SourceCluster != "" {
		copiesFromHere := func(t migrate.Topic) bool { return t.SourceCluster == l.ownID && !t.State.Ended() }
		return slices.ContainsFunc(rows, copiesFromHere), nil
	}
	all, err := query(ctx, l.survey.Ends, copied)
	for _, ends := range all {
		if slices.ContainsFunc(ends, func(e survey.Ends) bool { return e.ReadOnly }) {
			return true, nil
		}
	}
	return false, err
}

// hadAll reports whether this cluster has or had a copy of each topic. The catalog remembers the ids that copies have
// kept. A copy that got another id is known only while it is among the earlier ones.
func (m *Manager) hadAll(topics map[string]survey.Topic, earlier copies) (bool, error) {
	var ids []topicID
	for _, t := range topics {
		id, err := hex.DecodeString(t.ID)
		if err != nil || len(id) != len(topicID{}) {
			return false, nil
		}
		if !slices.ContainsFunc(earlier, func(c topicCopy) bool { return c.SourceTopicID == t.ID }) {
			ids = append(ids, topicID(id))
		}
	}
	free, err := m.opts.Catalog.FreeIDs(ids)
	if err != nil {
		return false, fmt.Errorf("failed to check the ids of the topics: %w", err)
	}
	return !slices.Contains(free, true), nil
}

// adviseMaybeBackup explains how a source is treated that may be either a live one or a backup.
func adviseMaybeBackup(l *link) []migrate.Difference {
	if !l.source.MaybeBackup {
		return nil
	}
	return []migrate.Difference{{Kind: migrate.OfSettings, Severity: migrate.Warning, Name: catalog.HoldKey,
		Reason: "the source was started with this key, as a broker on a backup is, so this cluster's defaults replace its built-in ones; " +
			"if it serves a backup, start with --no-acls --no-quotas, because those may have been revoked; " +
			"if a start has copied them, repeat it with these flags, and then remove them with `ottla acl remove` and `ottla quota delete`"}}
}

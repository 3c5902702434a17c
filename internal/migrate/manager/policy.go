package manager

import (
	"context"

	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
)

// A copy is a move, a standby or a restore. All three run through the same code, which asks a policy wherever they
// differ. policyOf decides the kind. The values of the rules, with their reasons, are in policy_move.go,
// policy_standby.go and policy_restore.go.

// policy has the rules of one kind of copy. They are in two parts, because the kind is stored in two places: a source
// shows whether its copies are restores, and the selection of a copy whether it belongs to a standby. So code that has
// only a link, or only a copy, can reach only the rules that it can know.
type policy struct {
	source sourceRules
	copy   copyRules
	// advise returns the differences that outlast the copy, other than those of retention.
	advise func(context.Context, *Manager, *link, []string, map[string]survey.Topic) []migrate.Difference
}

// sourceRules apply to all copies of a source. A move and a standby have the same, because they can share a link.
type sourceRules struct {
	// origin is empty unless the source has topics of this very cluster.
	origin migrate.Origin
	// defaults selects the source's defaults that become settings of the topics.
	defaults copiedDefaults

	// hasClients means that applications use the source, and move here at the end. Without them, members of groups are
	// leftovers, and no open transaction will be committed.
	hasClients bool
	// copiesAccess means that ACLs, quotas and settings of groups are copied and compared, if selected.
	copiesAccess bool
	// checksLineage means that the copies stop if the source returns to an earlier state; see lineage.go.
	checksLineage bool
	// reportsOtherTopics means that topics are reported if they match a pattern or share a group, but are not copied.
	reportsOtherTopics bool
	// continuesEarlierStarts means that a start inherits the selection of any earlier copy, even of an ended one.
	continuesEarlierStarts bool
	// keepsTopicIDs means that a new topic gets the id that it has on the source, if that is free.
	keepsTopicIDs bool
	// hasOtherSchemas means that an id of the source's registry may stand for another schema here.
	hasOtherSchemas bool

	// allowsRename means that a topic can get another name here.
	allowsRename bool
	// protectsOpenTopics means that no deletion is advised for a topic that has the same name here, and accepts writes.
	protectsOpenTopics bool
	// blocksForReaders means that a topic is not created while its groups have members here.
	blocksForReaders bool
	// countsExpired means that a warning about retention has the number of offsets that would be removed.
	countsExpired bool
}

// copiedDefaults is a value of sourceRules.defaults.
type copiedDefaults int

const (
	allDefaults        copiedDefaults = iota
	configuredDefaults                // see link.omitBuiltIn
	noDefaults
)

// copyRules apply to one copy. A move and a restore have the same, because both end with a planned cut-over.
type copyRules struct {
	// isStandby means that the copy belongs to a standby, which has a state and a report; see standbyManager.
	isStandby bool
	// addsTopics means that the follower starts a copy for each new topic that matches the patterns, and that ACLs for
	// such topics are copied in advance.
	addsTopics bool
	// followsGroupSettings means that all settings of groups follow the source (groupsettings.go). Otherwise only those
	// of share and streams groups are copied, and none is changed (sharesettings.go).
	followsGroupSettings bool
	// readsLastCommitted means that the offsets of a group are read without waiting for its open transaction.
	readsLastCommitted bool
	// holdsOffsets means that offsets are stored only after the records that were written before them; see holdback.go.
	holdsOffsets bool
	// expectsRetention means that expiring records are reported only if this cluster retains less than the source.
	expectsRetention bool
	// exportsCompleteness means that a metric has the time until which the copy is complete.
	exportsCompleteness bool
}

// policyOf decides the kind of a copy from its stored source and selection. ownID is the id of this cluster.
// Manager.recognize and Manager.selectionFor fill in those at the start, and never combine a restore with a standby.
func policyOf(source migrate.Source, selection migrate.Selection, ownID string) policy {
	switch {
	case ownID != "" && source.ClusterID == ownID: // An earlier version has not stored the origin.
		return restorePolicy(migrate.FromBackup)
	case source.Restore != "":
		return restorePolicy(source.Restore)
	case selection.Standby:
		return standbyPolicy(source)
	}
	return movePolicy(source)
}

// sourceRulesOf returns the rules for all copies of a source.
func sourceRulesOf(source migrate.Source, ownID string) sourceRules {
	return policyOf(source, migrate.Selection{}, ownID).source
}

// copyRulesOf returns the rules for a copy with the selection.
func copyRulesOf(selection migrate.Selection) copyRules {
	return policyOf(migrate.Source{}, selection, "").copy
}

func (l *link) policy(selection migrate.Selection) policy {
	return policyOf(l.source, selection, l.ownID)
}

func (l *link) rules() sourceRules { return sourceRulesOf(l.source, l.ownID) }

func (c topicCopy) rules() copyRules { return copyRulesOf(c.Selection) }

// needsStart reports whether only a start adds the new topics that match the patterns of a copy.
func (c topicCopy) needsStart() bool { return !c.rules().addsTopics }

func (r sourceRules) isRestore() bool { return r.origin != "" }

// standbys returns the copies that belong to a standby.
func (cs copies) standbys() copies {
	return filter(cs, func(c topicCopy) bool { return c.rules().isStandby })
}

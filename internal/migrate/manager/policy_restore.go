package manager

import (
	"context"
	"slices"

	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
)

// restorePolicy is for topics of this cluster that come back from a backup or a standby; see Manager.recognize. It
// copies only topics and their offsets. All else is still here and newer, so a copy could only undo later changes.
// backup.go and partial.go have the steps that only a restore takes.
func restorePolicy(origin migrate.Origin) policy {
	return policy{
		source: sourceRules{
			origin: origin,
			// The source may have been started without this cluster's configuration, and so with a shorter retention.
			defaults: noDefaults,
			// The applications are here. A backup has the members of its time, until their sessions expire.
			hasClients: false,
			// The source may have ACLs that were revoked since. The deletion of a topic leaves those here unchanged.
			copiesAccess: false,
			// The source is expected to be at an earlier state.
			checksLineage: false,
			// The other topics of the source are here already.
			reportsOtherTopics: false,
			// An earlier restore has nothing to do with this one.
			continuesEarlierStarts: false,
			// The id of the topic has been used here.
			keepsTopicIDs: false,
			// The source shares its past with this cluster.
			hasOtherSchemas: false,
			// No ACL is copied that would have to follow the name.
			allowsRename: true,
			// The topic here may have the only copy of the records since the mistake.
			protectsOpenTopics: true,
			// They would start to read as soon as the topic exists, before its offsets do.
			blocksForReaders: true,
			// The records of a backup are old, so retention may remove many of them immediately.
			countsExpired: true,
		},
		advise: adviseRestore,
	}
}

func adviseRestore(
	ctx context.Context, _ *Manager, l *link, names []string, topics map[string]survey.Topic,
) []migrate.Difference {
	return slices.Concat(adviseCompleteness(ctx, l, names, topics), adviseOrigin(ctx, l))
}

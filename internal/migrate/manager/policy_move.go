package manager

import (
	"context"
	"slices"

	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
)

// movePolicy is for topics that leave a live cluster, together with their applications. The source is expected to
// respond until the cut-over, which compares both sides and copies the rest. So a move needs none of the copyRules.
func movePolicy(source migrate.Source) policy {
	return policy{source: liveSourceRules(source), advise: adviseMove}
}

// liveSourceRules is for another cluster that is in use. Its applications must find here all that they had there.
func liveSourceRules(source migrate.Source) sourceRules {
	r := sourceRules{
		defaults:               allDefaults,
		hasClients:             true,
		copiesAccess:           true,
		checksLineage:          true,
		reportsOtherTopics:     true,
		continuesEarlierStarts: true,
		keepsTopicIDs:          true,
		hasOtherSchemas:        true,
	}
	if source.MaybeBackup { // A broker on a backup may have been started without the cluster's configuration.
		r.defaults = configuredDefaults
	}
	return r
}

func adviseMove(
	ctx context.Context, m *Manager, l *link, names []string, topics map[string]survey.Topic,
) []migrate.Difference {
	return slices.Concat(m.adviseLimits(ctx, l), adviseLiveSource(ctx, m, l, names, topics))
}

// adviseLiveSource returns the advice that a move and a standby share.
func adviseLiveSource(
	ctx context.Context, m *Manager, l *link, names []string, topics map[string]survey.Topic,
) []migrate.Difference {
	return slices.Concat(adviseMaybeBackup(l), m.adviseSchemas(l, names), adviseVersion(ctx, l, names, topics))
}

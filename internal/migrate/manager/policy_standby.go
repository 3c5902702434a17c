package manager

import (
	"context"
	"slices"

	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
)

// standbyPolicy is for copies that must be usable at any moment, because their source may be dead at the switch. So the
// follower does in each round what a move leaves to its start and its cut-over (standby.go).
//
// Code that applies only to these copies selects them with copies.standbys:
//   - scope.go and inventory.go keep the patterns and the omissions, which outlive the copies.
//   - verdict.go and lineage.go check in each round that the source still continues the copies.
//   - end.go, compare.go and uncopied.go report what a switch leaves behind.
func standbyPolicy(source migrate.Source) policy {
	return policy{
		source: liveSourceRules(source),
		copy: copyRules{
			isStandby: true,
			// No command will run before the source is lost.
			addsTopics:           true,
			followsGroupSettings: true,
			// The applications keep running, and may always have a transaction open.
			readsLastCommitted: true,
			// After a forced switch, a group must not skip input whose output was lost.
			holdsOffsets: true,
			// A topic in steady use always has records that are about to expire, on the source as here.
			expectsRetention: true,
			// Alerts need the age of the records that a switch would lose.
			exportsCompleteness: true,
		},
		advise: adviseStandby,
	}
}

func adviseStandby(
	ctx context.Context, m *Manager, l *link, names []string, topics map[string]survey.Topic,
) []migrate.Difference {
	// A topic that a client creates on a standby would keep the primary's from being copied.
	limits := filter(m.adviseLimits(ctx, l), func(d migrate.Difference) bool { return d.Name != autoCreate })
	return slices.Concat(limits, adviseDefaults(ctx, l), adviseLiveSource(ctx, m, l, names, topics))
}

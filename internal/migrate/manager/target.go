package manager

import (
	"context"
	"errors"

	"ottla/internal/protocol/migrate"
)

// ErrGroupInUse reports that a group has members on this cluster, or is of a kind that has no committed offsets.
var ErrGroupInUse = errors.New("the group is in use on this cluster")

// Volumes is the manager's access to all volumes of its cluster. Each method first waits until the volume has stored
// the catalog as it was at the time of the call. All are safe for concurrent use, and safe to repeat.
type Volumes interface {
	// Progress returns the reports of all volumes that respond, and an error if any does not.
	Progress(ctx context.Context) ([]migrate.Progress, error)
	// Verify compares the last batch of each partition of the topics with the source, and returns the reports for these
	// partitions. A difference sets Diverged, and a comparison that could not be made sets Problem.
	Verify(ctx context.Context, topics [][16]byte) ([]migrate.Progress, error)
	// AdvanceOffsets durably commits those offsets that are above the group's, and whose topic is still being copied.
	AdvanceOffsets(ctx context.Context, group string, offsets []migrate.Offset) error
	// SkipProducerIDs durably makes the cluster issue only ids that are far above the given one.
	SkipProducerIDs(highest int64) error
}

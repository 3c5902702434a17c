package manager

import (
	"context"
	"errors"

	"ottla/internal/protocol/migrate"
)

// ErrGroupInUse reports that a group uses the topics on this cluster, or is of another type than on the source.
var ErrGroupInUse = errors.New("the group is in use on this cluster")

// Volumes is the manager's access to all volumes of its cluster. Each method first waits until the volume has stored
// the catalog as it was at the time of the call. All are safe for concurrent use, and safe to repeat.
type Volumes interface {
	// Progress returns the reports of all volumes that respond, and an error if any does not.
	Progress(ctx context.Context) ([]migrate.Progress, error)
	// Verify compares the last batch of each partition of the topics with the source, and returns the reports for these
	// partitions. A difference sets Diverged, and a comparison that could not be made sets Problem. For a stopped
	// copy, only Continued shows that the comparison has passed.
	Verify(ctx context.Context, topics [][16]byte) ([]migrate.Progress, error)
	// Groups returns the groups and share groups that have offsets for the topics, with only those offsets. It
	// also returns all other groups that use the topics, which need not exist. For those, Share is not set.
	Groups(ctx context.Context, topics []string) ([]migrate.Group, error)
	// FollowOffsets durably applies a source's offsets to the topics that are still being copied. It keeps a higher
	// offset that a client has committed here, and removes only offsets that the copy has written.
	FollowOffsets(ctx context.Context, g migrate.Group) error
	// SkipProducerIDs durably makes the cluster issue only ids that are far above the given one.
	SkipProducerIDs(highest int64) error
}

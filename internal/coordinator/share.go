package coordinator

import (
	"context"

	"ottla/internal/share"
)

// ShareStates gives access to the states of share partitions, in whichever volume they are.
type ShareStates interface {
	// Enabled reports whether the stored format allows share groups. No record of a share group is appended while it
	// is false. It must be cheap, and must not block.
	Enabled() bool
	// Enable raises the stored format, and waits until Enabled reports true.
	Enable(ctx context.Context) error
	// Apply executes a change, and waits until the result is durable. It creates the state topic if necessary, and
	// returns nil for a deleted topic.
	Apply(ctx context.Context, c *share.Change) error
	// Summaries returns one summary and one error, which may be nil, for each partition.
	Summaries(ctx context.Context, group string, topic [16]byte, partitions []int32) ([]share.Summary, []error)
}

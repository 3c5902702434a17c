package volume

import (
	"context"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"ottla/internal/base/memory"
)

const (
	// sharedWaitingBytesMax is the amount of buffered changes that the volumes of a Budget may have together.
	sharedWaitingBytesMax = 512 << 20
	// A scaled Budget lowers sharedWaitingBytesMax and waitingBytesMax no further than these floors.
	sharedWaitingBytesFloor = 16 << 20
	waitingBytesFloor       = 32 << 20
)

// Budget divides Options.CacheBytes, Options.CheckpointBytes and the memory for buffered changes evenly among the open
// volumes of a broker. It is safe for concurrent use. A nil Budget gives each volume the whole.
type Budget struct {
	volumes sync.Map // the keys are the open *Volume
	count   atomic.Int64
	scale   memory.Scale
	uploads *semaphore.Weighted // the bytes of packs in memory; nil unless the scale is reduced
}

// NewBudget returns a budget without volumes.
func NewBudget() *Budget { return &Budget{} }

// NewScaledBudget is like NewBudget, but also scales all buffers of the volumes.
func NewScaledBudget(scale memory.Scale) *Budget {
	b := &Budget{scale: scale}
	if scale.Reduced() {
		// One buffer of the pool is left for bundles, which must not wait for a checkpoint.
		b.uploads = semaphore.NewWeighted(scale.Of(2*packsMax*pooledBytes, 3*pooledBytes) - pooledBytes)
	}
	return b
}

// scaled returns the size of a buffer, given its full and its smallest size.
func (b *Budget) scaled(full, floor int64) int64 {
	if b == nil {
		return full
	}
	return b.scale.Of(full, floor)
}

// each is like scaled for a buffer of which each volume has one.
func (b *Budget) each(full, floor int64) int64 {
	if b == nil {
		return full
	}
	return b.scale.Each(b.count.Load(), full, floor)
}

// reserveUpload waits until the buffer for an object of the given size may be held in memory.
func (b *Budget) reserveUpload(ctx context.Context, size int64) (release func(), err error) {
	if b == nil || b.uploads == nil {
		return func() {}, nil
	}
	bytes := objectBufferBytes(size)
	if err := b.uploads.Acquire(ctx, bytes); err != nil {
		return nil, err
	}
	return func() { b.uploads.Release(bytes) }, nil
}

// join adds a volume, and makes the others shrink to their new shares even if they are idle.
func (b *Budget) join(v *Volume) {
	if b == nil {
		return
	}
	b.count.Add(1)
	for key := range b.volumes.Range {
		other := key.(*Volume)
		other.shrunk.Store(true)
		other.signal()
	}
	b.volumes.Store(v, nil)
}

func (b *Budget) leave(v *Volume) {
	if b == nil {
		return
	}
	if _, found := b.volumes.LoadAndDelete(v); found {
		b.count.Add(-1)
	}
}

// share returns one volume's part of a limit. A limit that is not positive is returned unchanged.
func (b *Budget) share(limit int64) int64 {
	if b == nil || limit <= 0 {
		return limit
	}
	return max(limit/max(b.count.Load(), 1), 1)
}

// checkpointBytes returns the growth of the log at which a checkpoint starts.
func (v *Volume) checkpointBytes() int64 { return v.options.Budget.share(v.options.CheckpointBytes) }

// waitingShare returns one volume's part of the memory for changes that wait for the store.
func (b *Budget) waitingShare() int64 {
	return b.share(b.scaled(sharedWaitingBytesMax, sharedWaitingBytesFloor))
}

// waitingLimit returns the amount of buffered changes at which writes block.
func (v *Volume) waitingLimit() int64 {
	b := v.options.Budget
	share := b.waitingShare()
	if b != nil && b.scale.Reduced() {
		// The commit in progress is as large as the buffer, and a small heap has no room for the share twice.
		share /= 2
	}
	return min(b.scaled(waitingBytesMax, waitingBytesFloor), share)
}

// tailLimit returns the size of the rows without a bundle at which commits wait.
func (v *Volume) tailLimit() int64 {
	b := v.options.Budget
	return min(tailBytesMax, b.scaled(waitingBytesMax, waitingBytesFloor), b.waitingShare())
}

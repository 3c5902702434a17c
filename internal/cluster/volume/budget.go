package volume

import (
	"sync"
	"sync/atomic"
)

// sharedWaitingBytesMax is the amount of buffered changes that the volumes of a Budget may have together.
const sharedWaitingBytesMax = 512 << 20

// Budget divides Options.CacheBytes, Options.CheckpointBytes and the memory for buffered changes evenly among the open
// volumes of a broker. It is safe for concurrent use. A nil Budget gives each volume the whole.
type Budget struct {
	volumes sync.Map // the keys are the open *Volume
	count   atomic.Int64
}

// NewBudget returns a budget without volumes.
func NewBudget() *Budget { return &Budget{} }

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
func (v *Volume) checkpointBytes() int64 { return v.o.Budget.share(v.o.CheckpointBytes) }

// waitingLimit returns the amount of buffered changes at which writes block.
func (v *Volume) waitingLimit() int64 {
	return min(waitingBytesMax, v.o.Budget.share(sharedWaitingBytesMax))
}

package diagnose

import "ottla/internal/investigate/evidence"

// batchesFew is the number of batches from which a tail shows how many offsets the batches of its partition take.
const batchesFew = 8

// batching is what all tails of a topic show of its batches.
type batching struct {
	offsets float64 // of a batch, on average
	most    float64 // the batches of the longest tail of the second round
}

func batchingOf(tails []*evidence.Tail) (b batching) {
	var offsets, batches float64
	for _, tail := range tails {
		offsets += max(float64(tail.To)-float64(tail.From), 0)
		batches += max(float64(tail.Batches)+float64(tail.Control)+float64(tail.OldFormat), 0)
		if tail.Round > 0 {
			b.most = max(b.most, float64(tail.Batches))
		}
	}
	b.offsets = offsets / max(batches, 1)
	return b
}

// scale returns how many batches each batch of a tail represents, given that it has read so many of the appended
// offsets. A tail with few batches takes their size and number from the other partitions. Otherwise one small batch of
// a leak would represent all records of the large batches before it.
func (b batching) scale(tail *evidence.Tail, read, appended float64) float64 {
	scale := appended / read
	batches := float64(tail.Batches)
	if scale <= 1 || batches < 1 || batches >= batchesFew {
		return scale
	}
	scale = appended / max(read, batches*b.offsets)
	if b.most >= batchesFew {
		scale = min(scale, b.most/batches)
	}
	return max(scale, 1)
}

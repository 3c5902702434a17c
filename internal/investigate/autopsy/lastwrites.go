package autopsy

import "slices"

// rankStep is the share by which the ranks of lastWrites grow. It is also the largest error of a count.
const rankStep = 0.04

// lastWrites tells how many producers have written since any time, because their lifetime is known only once all files
// have been read. It has the time of the newest write, and those of ever fewer of the older ones, so that a million
// producers take 300 times. The zero value has no producers.
type lastWrites struct {
	times  []int64 // for each rank, in Unix ms
	count  int64
	weight int64 // the producers that each one represents
}

func nextRank(rank, count int64) int64 {
	return min(rank+1+int64(rankStep*float64(rank)), count)
}

func lastWritesOf(e *events, weight int64) *lastWrites {
	w := &lastWrites{count: e.count, weight: weight}
	rank := int64(1)
	newer := int64(0)
	for _, x := range slices.Backward(e.slots.Samples(1)) {
		for ; rank <= newer+x.New; rank = nextRank(rank, w.count) {
			w.times = append(w.times, x.To-(x.To-x.From)*(rank-newer-1)/max(x.New-1, 1))
			if rank == w.count {
				return w
			}
		}
		newer += x.New
	}
	return w
}

// before returns the number of producers whose last write is older than cutoff. w may be nil.
func (w *lastWrites) before(cutoff int64) int64 {
	if w == nil {
		return 0
	}
	newer := int64(0)
	for i, ms := range w.times {
		rank := nextRank(newer, w.count)
		if ms >= cutoff {
			newer = rank
			continue
		}
		if i > 0 {
			newer += int64(float64(rank-newer) * float64(w.times[i-1]-cutoff) / float64(w.times[i-1]-ms))
		}
		break
	}
	return (w.count - newer) * w.weight
}

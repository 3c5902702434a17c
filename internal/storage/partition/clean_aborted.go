package partition

import (
	"math"

	"ottla/internal/protocol/batch"
)

// abortedProducersMax is the maximum number of producers in the cache of abortedBatches, which then takes about 3 MiB.
// A full cache is cleared.
const abortedProducersMax = 1 << 16

// abortedBatches determines for compaction whether a batch belongs to an aborted transaction, in bounded memory.
// Compaction only reads batches below the last stable offset, so cached results never become stale.
type abortedBatches struct {
	partition *Partition
	next      map[int64]abortedSpan // by producer id
}

// abortedSpan is a cached lookup for one producer. Its batches in [from, first) are not aborted, and those in [first,
// last) are.
type abortedSpan struct{ from, first, last int64 }

func newAbortedBatches(p *Partition) *abortedBatches {
	return &abortedBatches{partition: p, next: map[int64]abortedSpan{}}
}

func (a *abortedBatches) has(h batch.Header) (bool, error) {
	s, found := a.next[h.ProducerID]
	if !found || h.BaseOffset < s.from || h.BaseOffset >= s.last {
		var err error
		if s, err = a.lookUp(h.ProducerID, h.BaseOffset); err != nil {
			return false, err
		}
	}
	return h.BaseOffset >= s.first, nil
}

func (a *abortedBatches) lookUp(pid, offset int64) (abortedSpan, error) {
	t, found, err := a.partition.prod.NextAborted(pid, offset)
	if err != nil {
		return abortedSpan{}, err
	}
	s := abortedSpan{from: offset, first: math.MaxInt64, last: math.MaxInt64}
	if found {
		s.first = t.First
		s.last = t.Last
	}
	if len(a.next) >= abortedProducersMax {
		clear(a.next)
	}
	a.next[pid] = s
	return s, nil
}

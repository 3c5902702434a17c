package diagnose

import (
	"math"

	"ottla/internal/investigate/evidence"
)

// FreeHeaps returns the bytes that each broker can still allocate, by a cautious estimate. It omits the brokers whose
// heap size is unknown. The scan may be incomplete: partitions that were not inspected count with the most entries that
// they can have, and each producer id that no visible topic accounts for counts as an entry on every broker.
func FreeHeaps(s *evidence.Scan) map[int32]float64 {
	f := examine(s)
	free := map[int32]float64{}
	for i := range f.heap {
		h := &f.heap[i]
		if h.HeapMax <= 0 {
			continue
		}
		m := f.metrics[h.Broker]
		taken := h.load.bytes() + h.load.all().doubt
		if !m.counted {
			taken += (f.omitted + f.unaccounted.ids) * f.entryBytes(1)
		}
		// The verdict lowers the rest of the heap to what the broker has survived so far, which is not cautious.
		rest := f.restOf(h.load, m, h.HeapMax).most
		free[h.Broker] = math.Max(Fillable*h.HeapMax-rest-taken, 0)
	}
	return free
}

package diagnose

import (
	"cmp"
	"slices"

	"ottla/internal/investigate/evidence"
)

// missingBrokers returns the brokers that are down or did not respond, sorted by id. Kafka's metadata omits a broker
// that is down, so it is detected from the partitions' replica lists.
func missingBrokers(s *evidence.Scan) (out []MissingBroker) {
	known := map[int32]bool{}
	for i := range s.Brokers {
		b := &s.Brokers[i]
		known[b.ID] = true
		if !b.Answered {
			out = append(out, MissingBroker{ID: b.ID})
		}
	}
	for i := range s.Partitions {
		for _, id := range s.Partitions[i].Replicas {
			// If no broker at all is listed, the absence of one proves nothing.
			if !known[id] && id >= 0 && len(s.Brokers) > 0 && len(out) < evidence.BrokersMax {
				known[id] = true
				out = append(out, MissingBroker{ID: id, Down: true})
			}
		}
	}
	slices.SortFunc(out, func(a, b MissingBroker) int { return cmp.Compare(a.ID, b.ID) })
	return out
}

func (f *findings) isMissing(broker int32) bool {
	_, found := slices.BinarySearchFunc(f.missing, broker, func(m MissingBroker, id int32) int {
		return cmp.Compare(m.ID, id)
	})
	return found
}

// missingIDs returns the ids of the brokers that are down or, if down is false, that are listed but did not respond.
func (f *findings) missingIDs(down bool) (ids []int32) {
	for _, m := range f.missing {
		if m.Down == down {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

package past

import (
	"cmp"
	"slices"

	"ottla/internal/investigate/evidence"
)

// MissingBroker is a broker that was down or did not respond during the scan.
type MissingBroker struct {
	ID int32 `json:"id"`
	// Down is set if the broker holds replicas but the cluster no longer lists it. Otherwise it is listed but did not
	// respond.
	Down bool `json:"down"`
}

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

func (in *Input) IsMissing(broker int32) bool {
	_, found := slices.BinarySearchFunc(in.Missing, broker, func(m MissingBroker, id int32) int {
		return cmp.Compare(m.ID, id)
	})
	return found
}

// MissingIDs returns the ids of the brokers that are down or, if down is false, that are listed but did not respond.
func (in *Input) MissingIDs(down bool) (ids []int32) {
	for _, m := range in.Missing {
		if m.Down == down {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

func (in *Input) Leaderless(p *evidence.Partition) bool {
	return p.Leader < 0 || in.IsMissing(p.Leader)
}

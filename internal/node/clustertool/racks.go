package clustertool

import "ottla/internal/storage/layout"

// Preference is the setting store.preferred.racks, as the controller applies it.
type Preference struct {
	Racks   []string `json:"racks"`   // the best one first
	Unknown []string `json:"unknown"` // the listed racks that no broker has, which may be misspelled
}

// preference returns the preference of the live controller, or nil if there is none or it does not report one.
func (s *ClusterStatus) preference() *Preference {
	var known []string
	for _, b := range s.Brokers {
		known = append(known, b.Rack)
	}
	for _, b := range s.Brokers {
		text, reported := b.Settings[layout.RacksKey]
		if !reported || !s.isController(b.ID) {
			continue
		}
		if racks, err := layout.ParseRacks(text); err == nil {
			return &Preference{Racks: append([]string{}, racks...), Unknown: racks.Without(known)}
		}
	}
	return nil
}

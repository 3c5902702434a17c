package clustertool

import (
	"fmt"
	"slices"

	"ottla/internal/cluster/volume"
	"ottla/internal/storage/layout"
)

// slotsOf returns the share that includes each slot. The slots are the numbers below the highest modulus, and a share
// includes those that leave its number as the remainder. It returns an error unless each slot is in exactly one share.
func slotsOf(shares []layout.Share) ([]layout.Share, error) {
	count := uint32(1)
	for _, s := range shares {
		if s.Number >= s.Modulus || s.Modulus > volume.CountMax {
			return nil, fmt.Errorf("there can be no volume %d of %d", s.Number, s.Modulus)
		}
		count = max(count, s.Modulus)
	}
	slots := make([]layout.Share, count)
	for _, s := range shares {
		if count%s.Modulus != 0 {
			return nil, fmt.Errorf("volume %d of %d cannot belong to a cluster with %d volumes", s.Number, s.Modulus, count)
		}
		for slot := s.Number; slot < count; slot += s.Modulus {
			if slots[slot].Modulus != 0 {
				return nil, fmt.Errorf("the partitions of volume %d are listed twice", slot)
			}
			slots[slot] = s
		}
	}
	if missing := slices.Index(slots, layout.Share{}); missing >= 0 {
		return nil, fmt.Errorf("volume %d of %d is not listed", missing, count)
	}
	return slots, nil
}

// CheckShare returns an error unless a catalog with the share stored can be that of a volume. It is the parent's until
// the volume is first served.
func CheckShare(stored, volume layout.Share) error {
	if volume.Modulus%stored.Modulus != 0 || !stored.Has(uint64(volume.Number)) {
		return fmt.Errorf("the data is that of volume %d of %d, and lacks partitions of volume %d of %d",
			stored.Number, stored.Modulus, volume.Number, volume.Modulus)
	}
	return nil
}

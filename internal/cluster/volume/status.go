package volume

import (
	"context"

	"ottla/internal/cluster/objects"
)

// Status summarizes the content of an object store.
type Status struct {
	Level    int    `json:"level"`    // 0 for an empty store
	Vacant   bool   `json:"-"`        // the latest epoch has no owner, as after an upgrade
	Epoch    int32  `json:"epoch"`    // the epoch of the latest owner
	Position uint64 `json:"position"` // the log position of the latest commit
	Objects  int64  `json:"objects"`
	Bytes    int64  `json:"bytes"`
	LogBytes int64  `json:"log_bytes"` // the size of the objects in log/ and part/ that a takeover must read
}

// Last returns a Status without the counts of objects and bytes. It is zero if the volume has never had an owner.
func Last(ctx context.Context, o objects.Store) (s Status, err error) {
	_, err = s.head(ctx, o)
	return s, err
}

func (s *Status) head(ctx context.Context, o objects.Store) (covered uint64, err error) {
	last, h, err := newest(ctx, o)
	s.Epoch, s.Position = h.Epoch, last
	s.Level, s.Vacant = h.Format, h.Fence && h.Owner == noOwner
	return h.Covered, err
}

// Look returns the status of a store. It lists all objects.
func Look(ctx context.Context, o objects.Store) (s Status, err error) {
	covered, err := s.head(ctx, o)
	if err != nil {
		return s, err
	}
	for after := ""; ; {
		page, err := list(ctx, o, "", after, listMax)
		if err != nil || len(page) == 0 {
			return s, err
		}
		for _, o := range page {
			s.Objects++
			s.Bytes += o.Size
			n := logPosition(o.Name)
			if part := parseName(o.Name, partPrefix, 3); part != nil && part[1] <= s.Position {
				n = part[1]
			}
			if n > covered {
				s.LogBytes += o.Size
			}
		}
		after = page[len(page)-1].Name
	}
}

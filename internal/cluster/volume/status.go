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
	Modulus  uint32 `json:"-"`        // 0 if the volume has no log
	// Database is the id of the volume's rows, or "" if the store alone holds its log. At level 3, it comes and goes.
	Database string `json:"database,omitempty"`
	Objects  int64  `json:"objects"`
	Bytes    int64  `json:"bytes"`
	LogBytes int64  `json:"log_bytes"` // the size of the objects in log/ and part/ that a takeover must read
}

// Last is LastOf for volume 0.
func Last(ctx context.Context, store objects.Store) (Status, error) { return LastOf(ctx, store, 0) }

// LastOf returns the Status of a volume without the counts of objects and bytes. It is zero if the volume has no log.
func LastOf(ctx context.Context, store objects.Store, number uint32) (Status, error) {
	last, h, err := newest(ctx, store, number)
	return newStatus(last, h), err
}

func newStatus(last uint64, h head) Status {
	if last == 0 {
		return Status{}
	}
	return Status{
		Level:    h.Format,
		Vacant:   h.Fence && h.Owner == noOwner,
		Epoch:    h.Epoch,
		Position: last,
		Modulus:  max(h.Modulus, 1),
		Database: h.Database,
	}
}

// Look returns the status of volume 0, with the counts of objects and bytes of all volumes. It lists all objects.
// It accepts damaged logs, as LastIntact does.
func Look(ctx context.Context, store objects.Store) (Status, error) {
	last, h, _, err := newestIntact(ctx, store, 0)
	s := newStatus(last, h)
	if err != nil {
		return s, err
	}
	type logRange struct{ covered, last uint64 } // A takeover reads the positions after covered, up to last.
	logs := map[uint32]logRange{0: {covered: h.Covered, last: last}}
	for after := ""; ; {
		page, err := list(ctx, store, "", after, listMax)
		if err != nil || len(page) == 0 {
			return s, err
		}
		for _, o := range page {
			number, rest := splitName(o.Name)
			if _, known := logs[number]; !known {
				if last, h, _, err = newestIntact(ctx, store, number); err != nil {
					return s, err
				}
				logs[number] = logRange{covered: h.Covered, last: last}
			}
			s.Objects++
			s.Bytes += o.Size
			n := logPosition(o.Name)
			// A part beyond the last position belongs to no commit, so a takeover does not read it.
			if _, position, isPart := parsePartName(rest); isPart && position <= logs[number].last {
				n = position
			}
			if n > logs[number].covered {
				s.LogBytes += o.Size
			}
		}
		after = page[len(page)-1].Name
	}
}

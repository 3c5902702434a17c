package inspect

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"ottla/internal/base/disk"
)

// VerifyExport checks a data directory that was just exported from a cluster's object store. fsys is the file system
// that volume.Export provides. If any data is corrupt, the error wraps disk.ErrDamaged and names the objects that hold
// it.
//
// Other problems are listed in the report but cause no error, because they exist in the cluster too and must not
// prevent a backup.
func VerifyExport(ctx context.Context, fsys disk.FS, dir string) (*Report, error) {
	found := &damageRecorder{FS: fsys}
	report, err := Check(ctx, ordered{fsys, found}, dir, false)
	found.mu.Lock()
	defer found.mu.Unlock()
	if len(found.places) > 0 {
		return report, fmt.Errorf("%w: verification failed for %s", disk.ErrDamaged, someOf(found.places))
	}
	return report, err
}

// damageRecorder collects the locations of corrupt data. It sees them all, because every decoder calls LocateDamage for
// the bytes that it rejects.
type damageRecorder struct {
	disk.FS
	mu     sync.Mutex
	places []string
}

// LocateDamage implements disk.DamageLocator.
func (r *damageRecorder) LocateDamage(name string, from, to int64) string {
	place := disk.LocateDamage(r.FS, name, from, to)
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(r.places, place) {
		r.places = append(r.places, place)
	}
	return place
}

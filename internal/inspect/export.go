package inspect

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"ottla/internal/disk"
)

// VerifyExport checks a fresh export of a cluster's store. fsys is the view that volume.Export provides. If stored
// bytes are corrupt, the error wraps disk.ErrDamaged and lists their objects.
//
// Other problems appear only in the report. They exist in the cluster too, and must not prevent a backup.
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

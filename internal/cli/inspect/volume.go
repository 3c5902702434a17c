package inspect

import (
	"ottla/internal/base/disk"
)

// ordered wraps a file system and declares it free of torn writes, like a volume (the file system that a cluster keeps
// in its object store). It forwards LocateDamage calls to source.
type ordered struct {
	disk.FS
	source disk.FS
}

// Ordered implements disk.Ordered.
func (ordered) Ordered() bool { return true }

// LocateDamage implements disk.DamageLocator.
func (o ordered) LocateDamage(name string, from, to int64) string {
	return disk.LocateDamage(o.source, name, from, to)
}

// overlay is like disk.NewOverlay, but the overlay of a volume still implements disk.Ordered and disk.DamageLocator.
func overlay(below disk.FS, dir string, bytesMax int64) disk.FS {
	fsys := disk.NewOverlay(below, dir, bytesMax)
	if disk.IsOrdered(below) {
		return ordered{fsys, below}
	}
	return fsys
}

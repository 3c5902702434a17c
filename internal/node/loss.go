package node

import (
	"ottla/internal/base/disk"
	"ottla/internal/storage/catalog"
)

// MarkLoss marks the data directory of a volume as having lost its newest commits, independently of the other volumes.
// It may be repeated.
func MarkLoss(fsys disk.FS, dir string) error { return catalog.MarkRestored(fsys, dir) }

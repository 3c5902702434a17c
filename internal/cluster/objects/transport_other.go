//go:build !linux

package objects

// limitUnsent does nothing on this system, so upload progress is measured less precisely.
func limitUnsent(uintptr) {}

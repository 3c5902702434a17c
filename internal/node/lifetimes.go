package node

import (
	"math/bits"
	"path"
	"strings"
	"time"

	"ottla/internal/cluster/volume"
	"ottla/internal/storage/seglog"
)

// The lifetimes of segments, in addition to volume.Permanent.
const (
	compactedLifetime = volume.Permanent + 1 + iota
	sizeLimitedLifetime
	// expiringLifetime is the class of a retention below one hour. Each further class has four times the limit.
	expiringLifetime
)

// lifetimes returns a function for volume.Content.Lifetime. configOf returns the settings for the directory of a
// partition, or nil.
func lifetimes(configOf func(dir string) *seglog.Config) func(name string) volume.Lifetime {
	return func(name string) volume.Lifetime {
		dir, _, nested := strings.Cut(name, "/")
		file := path.Base(name)
		if !nested || file[0] < '0' || file[0] > '9' { // The files of a segment are named by its offset.
			return volume.Transient
		}
		c := configOf(dir)
		switch {
		case c == nil:
			return volume.Transient
		case strings.Contains(file, ".log"):
			return segmentLifetime(c)
		}
		// An index lives as long as its segment, but may be rebuilt, which must not cause records to be copied.
		return -segmentLifetime(c)
	}
}

func segmentLifetime(c *seglog.Config) volume.Lifetime {
	switch {
	case c.Compact:
		return compactedLifetime
	case c.RetentionMillis >= 0:
		hours := uint64(c.RetentionMillis / time.Hour.Milliseconds())
		return expiringLifetime + volume.Lifetime((bits.Len64(hours)+1)/2)
	case c.RetentionBytes >= 0:
		return sizeLimitedLifetime
	}
	return volume.Permanent
}

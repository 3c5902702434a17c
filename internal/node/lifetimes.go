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
		return expiringLifetime + retentionClass(c.RetentionMillis)
	case c.RetentionBytes >= 0:
		return sizeLimitedLifetime
	}
	return volume.Permanent
}

// retentionClass returns 0 for a retention below one hour, 1 below four hours, 2 below sixteen, and so on.
func retentionClass(millis int64) volume.Lifetime {
	hours := uint64(millis / time.Hour.Milliseconds())
	return volume.Lifetime((bits.Len64(hours) + 1) / 2)
}

package volume

import (
	"cmp"
	"errors"
	"maps"
	"math"
	"slices"

	"ottla/internal/base/disk"
)

const (
	// evictBytes is the number of bytes fetched from the store between two checks of the local copy's size.
	evictBytes = 16 << 20
	// cacheBytesMin is the cache size that is allowed even on a disk that is too small, so that readers make progress.
	cacheBytesMin = 16 << 20
	// unsavedCheckpoints is the disk space reserved for new writes, in units of Options.CheckpointBytes. Two units
	// cover the data that is not yet in a checkpoint, and one covers the writes that arrive during an eviction.
	unsavedCheckpoints = 3
	// checkpointBytesMin is the lowest value to which fitToDisk reduces Options.CheckpointBytes.
	checkpointBytesMin = 8 << 20
	// evictGain limits the cost of evicting a file. An eviction empties the local file, and then writes back the bytes
	// that are not yet in a checkpoint. A file is skipped if this would write more than evictGain bytes per byte freed.
	evictGain = 4
)

// fitToDisk lowers CheckpointBytes on a small disk, because data cannot be evicted from the disk until a checkpoint has
// uploaded it. The aim is for data that is waiting for a checkpoint to take at most half of the usable space.
func (o *Options) fitToDisk() {
	if free, err := o.Local.FreeBytes(o.Dir); err == nil {
		fitting := (free - o.FreeBytesMin) / (2 * unsavedCheckpoints)
		o.CheckpointBytes = min(o.CheckpointBytes, max(fitting, checkpointBytesMin))
	}
}

// cacheLimit returns how many bytes of data that checkpoints have already uploaded may stay cached on the local disk.
// The parameter used is the number of bytes that the volume's files currently take on that disk.
func (v *Volume) cacheLimit(used int64) int64 {
	free, err := v.options.Local.FreeBytes(v.options.Dir)
	if err != nil {
		return v.options.Budget.share(v.options.CacheBytes)
	}
	space := used + min(free, math.MaxInt64/2) // limited, so that the sum cannot overflow
	keptFree := max(v.options.FreeBytesMin, space/10)
	forNewWrites := unsavedCheckpoints * max(v.options.CheckpointBytes, 0)
	space -= keptFree + forNewWrites
	return min(v.options.Budget.share(v.options.CacheBytes), max(space, cacheBytesMin))
}

// cached describes how much of a file is in the local copy.
type cached struct {
	file           *file
	saved, unsaved int64 // saved counts the cached bytes that are in a checkpoint, unsaved the rest
	used           int64
}

func (v *Volume) cachedFiles() []cached {
	v.mu.Lock()
	files := slices.Collect(maps.Values(v.mu.table.files))
	v.mu.Unlock()
	all := make([]cached, len(files))
	for i, f := range files {
		f.mu.Lock()
		all[i] = cached{file: f, saved: f.local.bytes, used: f.used.Load()}
		for _, e := range f.local.list[f.local.find(f.savedLocked()):] {
			all[i].unsaved += e.to() - max(e.from, f.savedLocked())
		}
		all[i].saved -= all[i].unsaved
		f.mu.Unlock()
	}
	return all
}

// evict drops checkpointed bytes from the local copy until it is within its limit, starting with the least recently
// used files. Files with few cached bytes are evicted last, because refetching each one costs a request.
func (v *Volume) evict() {
	v.evicting.Lock()
	defer v.evicting.Unlock()
	if v.options.CacheBytes < 0 {
		return
	}
	all := v.cachedFiles()
	saved := int64(0)
	unsaved := int64(0)
	for _, c := range all {
		saved += c.saved
		unsaved += c.unsaved
	}
	limit := v.cacheLimit(saved + unsaved)
	if saved <= limit {
		return
	}
	all = slices.DeleteFunc(all, func(c cached) bool { return c.saved == 0 || c.saved*evictGain < c.unsaved })
	// All files with at least wholeBytes share the first rank, so the time of their last use orders them.
	rank := func(c cached) int64 { return -min(c.saved, max(v.options.wholeBytes, 0)) }
	slices.SortFunc(all, func(a, b cached) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.used, b.used))
	})
	for _, c := range all {
		if saved <= limit-limit/10 { // Leave a margin, or the next fetches would start another eviction.
			return
		}
		if err := v.failIfDamaged(c.file, v.evictFile(c.file)); err != nil {
			if v.Err() == nil {
				v.options.Logger.Warn("failed to evict a file from the local copy; will retry", "error", err)
			}
			return
		}
		saved -= c.saved
	}
}

// evictFile drops the checkpointed bytes of a file from the local copy.
func (v *Volume) evictFile(f *file) error {
	local, err := v.openLocal(f, true)
	if local == nil {
		return err
	}
	defer local.Close()
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.evictLocked(local)
}

// evictLocked empties the local file and writes back the bytes that are not yet in a checkpoint. Unlike punching a
// hole, this works on every file system. There are few such bytes, because evictions run right after checkpoints.
func (f *file) evictLocked(local disk.File) error {
	if err := f.local.split(local, f.savedLocked()); err != nil {
		return err
	}
	kept := extents{list: slices.Clone(f.local.list[f.local.find(f.savedLocked()):])}
	var runs [][]byte
	var starts []int64
	for rest := kept.list; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].from == rest[n-1].to() {
			n++
		}
		data := make([]byte, rest[n-1].to()-rest[0].from)
		if err := readWhole(local, rest[:n], data); err != nil {
			return err
		}
		runs = append(runs, data)
		starts = append(starts, rest[0].from)
		rest = rest[n:]
		kept.bytes += int64(len(data))
	}
	// Truncate only now that the kept bytes are in memory. No checkpoint has them, so they could not be fetched again.
	f.local = kept
	f.drops++
	if err := local.Truncate(0); err != nil {
		return err
	}
	for i, data := range runs {
		if _, err := local.WriteAt(data, starts[i]); err != nil {
			return errors.Join(errLocalCopy, err)
		}
	}
	return nil
}

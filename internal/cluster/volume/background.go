package volume

import (
	"maps"
	"slices"
	"time"

	"ottla/internal/base/timing"
)

// With a database, a commit takes a millisecond, so megabytes of background writes must not get into one. There are two
// kinds of them.
//
// Writes to a scratch file (Options.Scratch) are left out of the rows, and reach only the bundles. A crash can
// therefore lose them although it keeps later changes. That is the one exception to the order of changes, and it ends
// with a sync or a rename of the file.
//
// Writes through Background rely on that order, so they are spread over many rows.

const (
	// pacedBytes is how much a row takes of the writes through Background, not counting the last of them.
	pacedBytes = 128 << 10
	// pacedPacksMax is packsMax for a checkpoint beside rows.
	pacedPacksMax = 2
	// While rows follow each other within busyWithin, scratch files grow by scratchRate bytes a second, plus
	// scratchFactor bytes for each byte of the rows, so that compaction keeps up with the writers. At full speed it
	// would take the processors from the commits.
	busyWithin    = 100 * time.Millisecond
	scratchRate   = 8 << 20
	scratchFactor = 4
	// scratchBytesMax is the amount of changes without a bundle at which writes to scratch files wait.
	scratchBytesMax = 2*bundleBytes + 2<<20
)

// rowPlan describes how the buffered changes differ from their row.
type rowPlan struct {
	omitted []span // the ranges of the changes that write to scratch files, in order
	direct  bool   // the changes need a bundle, because they depend on such writes or are too large
	paced   int64  // the bytes that were written through Background
}

// rowData returns the changes that belong into the row of a commit, which has at most rowBytesMax.
func (b *changeSet) rowData() (data []byte) {
	if len(b.plan.omitted) == 0 && b.changes.bytes > 0 {
		return b.changes.parts[0]
	}
	at := int64(0)
	for _, s := range slices.Concat(b.plan.omitted, []span{{b.changes.bytes, b.changes.bytes}}) {
		for at < s.from {
			part := b.changes.parts[at/partBytes][at%partBytes:]
			part = part[:min(int64(len(part)), s.from-at)]
			data = append(data, part...)
			at += int64(len(part))
		}
		at = s.to
	}
	return data
}

func (v *Volume) isScratch(name string) bool {
	return v.options.Scratch != nil && v.options.Scratch(name)
}

// planRowLocked notes a change that was just buffered, starting at the given byte. f is the file that it writes to or
// renames, or nil.
func (v *Volume) planRowLocked(t *tail, c *change, f *file, from int64) {
	if f == nil {
		return
	}
	if v.options.Awaited != nil && v.options.Awaited(f.name) {
		t.meter.awaited = time.Now()
	}
	switch {
	case c.kind == kindWrite && v.isScratch(f.name):
		t.plan.omitted = append(t.plan.omitted, span{from, v.mu.changes.bytes})
		t.scratch[f.id] = v.mu.count
	case t.scratch[f.id] > 0: // The change builds on writes that no row has, so it must reach the bundle with them.
		t.plan.direct = true
	}
}

// pace delays a write of n bytes to a file, if it is a background write that would delay commits.
func (v *Volume) pace(f *file, lazy bool, n int) {
	t := v.tail.Load()
	if t == nil || v.loading {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	scratch := v.isScratch(f.name)
	for v.mu.err == nil && v.tail.Load() == t {
		scratchWaits := scratch && v.scratchWaitsLocked(t)
		lazyWaits := lazy && !v.inBulkLocked(t) && t.plan.paced >= pacedBytes
		if !scratchWaits && !lazyWaits {
			break
		}
		v.mu.wanted = v.mu.count // Request a commit, or this wait could last for lazyWait.
		v.waitLocked()
	}
	if lazy {
		t.plan.paced += int64(n)
	}
	if !scratch || v.inBulkLocked(t) || time.Since(t.busy) >= busyWithin {
		return
	}
	t.scratchDebt += int64(n)
	if t.scratchDebt > 0 {
		wait := time.Duration(t.scratchDebt) * time.Second / scratchRate
		t.scratchDebt = 0
		v.mu.Unlock() // Only this writer must wait.
		timing.Sleep(v.ctx, wait)
		v.mu.Lock()
	}
}

// inBulkLocked reports whether a commit has recently been too large for a row, or the load is a stream. Pacing would
// then only starve the background.
func (v *Volume) inBulkLocked(t *tail) bool {
	return time.Since(t.large) < bulkTime || v.streamsLocked(t)
}

// chooseRow returns the row of a commit. ok is false if the commit goes into a bundle instead.
func (v *Volume) chooseRow(t *tail, b *changeSet) (row []byte, ok bool) {
	size := b.changes.bytes
	for _, s := range b.plan.omitted {
		size -= s.bytes()
	}
	v.mu.Lock()
	if size > rowBytesMax {
		t.large = time.Now()
	}
	ok = !b.plan.direct && (size <= bulkRowBytesMax || !v.inBulkLocked(t))
	if ok && size > 0 {
		t.busy = time.Now()
		// Rows pay ahead for scratch writes, but for at most one bundle, so that no long burst can follow.
		t.scratchDebt = max(t.scratchDebt-scratchFactor*size, -bundleBytes)
	}
	v.mu.Unlock()
	if !ok {
		return nil, false
	}
	return b.rowData(), true
}

// scratchWaitsLocked reports whether more writes to scratch files would soon make the other writers wait, for a bundle
// or for a checkpoint.
func (v *Volume) scratchWaitsLocked(t *tail) bool {
	if t.bytes+v.mu.changes.bytes >= min(scratchBytesMax, v.tailLimit()/2) {
		return true
	}
	// All writers wait at twice the size; see fullLocked.
	return v.mu.checkpointing && v.options.CheckpointBytes > 0 && v.mu.logBytes >= v.checkpointBytes()*3/2
}

// packConcurrency returns how many packs a checkpoint uploads at a time. While commits are rows, the writes are slow
// enough for a few, and a burst would take the processors from the commits.
func (v *Volume) packConcurrency(b *base) int {
	v.mu.Lock()
	defer v.mu.Unlock()
	if t := v.tail.Load(); t == nil || v.inBulkLocked(t) || b.urgent {
		return packsMax
	}
	return pacedPacksMax
}

// awaitScratch blocks until the committed writes to a file are in a bundle, if it is a scratch file.
func (v *Volume) awaitScratch(f *file) error {
	t := v.tail.Load()
	if t == nil {
		return nil
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	for v.tail.Load() == t && t.scratch[f.id] > 0 { // A tail closes with a bundle of all its commits.
		if v.mu.err != nil {
			return v.mu.err
		}
		t.hurryLocked()
		v.waitLocked()
	}
	return nil
}

// forgetScratchLocked notes that the given number of changes are in bundles.
func (t *tail) forgetScratchLocked(count int64) {
	maps.DeleteFunc(t.scratch, func(_ uint64, written int64) bool { return written <= count })
}

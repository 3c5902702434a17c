package coordinator

import (
	"bytes"
	"sync"
	"time"

	"ottla/internal/base/timing"
)

// A group without members leaves memory after each request. For those that commit, as Flink and Spark do, the
// coordinator keeps a copy of their metadata records, so that the next commit reads nothing from the cold store. Most
// have no such records.
//
// A copy always equals the cold store. Nothing is written about a group that is not in memory, and every append other
// than a commit removes the copy. A commit changes no metadata, so it does not matter whether it fails or is aborted.
//
// No group evicts another. A copy remains until its group stops committing, and a new one is kept only if it fits. So a
// leak of groups displaces none that is in use, and its memory is free again after two sweeps.
//
// Keeping a group's whole state does not pay: building it takes 3 % of a commit, and the records need far less memory.
// Nor does skipping unchanged entries of the expiry index: all three writes to the cold store take 6 % of a commit, and
// it would need a second copy of the index.
const (
	// recentGroupBytesMax limits the copy of one group. The records of a group without members are much smaller.
	recentGroupBytesMax = 1 << 10
	// recentOverheadBytes is about what a group or a record takes in addition to its id, key and value.
	recentOverheadBytes = 112
	// recentSweepInterval is how long a copy is kept without a commit, at least. Rarer commits can afford a read.
	recentSweepInterval = time.Minute
)

// storedGroup is a copy of a group's metadata records. Their keys lack the group's prefix.
type storedGroup struct {
	records []coldEntry
	bytes   int64
	used    bool // the group has committed since the last sweep; guarded by recentGroups.mu
}

func newStoredGroup(id string) *storedGroup {
	return &storedGroup{bytes: recentOverheadBytes + int64(len(id))}
}

// add copies a record, unless the group is too large to be kept.
func (g *storedGroup) add(key, value []byte) {
	g.bytes += recentOverheadBytes + int64(len(key)+len(value))
	if g.isComplete() {
		g.records = append(g.records, coldEntry{bytes.Clone(key), bytes.Clone(value)})
	}
}

func (g *storedGroup) isComplete() bool { return g.bytes <= recentGroupBytesMax }

// recentGroups holds the copies of all shards. The methods for one group must be called under the lock of its shard.
type recentGroups struct {
	bytesMax int64
	mu       struct {
		sync.Mutex
		byID  map[string]*storedGroup
		bytes int64
	}
}

// find returns the copy of a group, or nil.
func (r *recentGroups) find(id string) *storedGroup {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.byID[id]
}

// keep records a commit of a group. It adds the copy if that is new and fits.
func (r *recentGroups) keep(id string, g *storedGroup) {
	r.mu.Lock()
	defer r.mu.Unlock()
	g.used = true
	if r.mu.byID[id] == nil && g.isComplete() && r.mu.bytes+g.bytes <= r.bytesMax {
		r.addLocked(id, g)
	}
}

func (r *recentGroups) addLocked(id string, g *storedGroup) {
	if r.mu.byID == nil {
		r.mu.byID = map[string]*storedGroup{}
	}
	r.mu.byID[id] = g
	r.mu.bytes += g.bytes
}

func (r *recentGroups) remove(id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if g := r.mu.byID[id]; g != nil {
		r.mu.bytes -= g.bytes
		delete(r.mu.byID, id)
	}
}

func (r *recentGroups) removeAll() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.byID = nil
	r.mu.bytes = 0
}

// sweep removes the groups that have not committed since the last call. It replaces the map, which would never shrink.
func (r *recentGroups) sweep() {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := r.mu.byID
	r.mu.byID = nil
	r.mu.bytes = 0
	for id, g := range all {
		if g.used {
			g.used = false
			r.addLocked(id, g)
		}
	}
}

func (c *Coordinator) sweepRecentLoop() {
	timing.Every(c.ctx, recentSweepInterval, func(time.Time) { c.recent.sweep() })
}

package sim

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"path"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/disk"
)

// foundMarks has a place for each mark that a search has found.
type foundMarks map[string]string

// keyMark returns a key that a search finds, like the mark of a record.
func keyMark(n int) string { return fmt.Sprintf("%sk%05d%s", markPrefix, n, markSuffix) }

func (f foundMarks) search(place string, data []byte) {
	for {
		i := bytes.Index(data, []byte(markPrefix))
		if i < 0 || i+markBytes > len(data) {
			return
		}
		f[string(data[i:i+markBytes])], data = place, data[i+len(markPrefix):]
	}
}

func (f foundMarks) searchStore(c *simCluster) error {
	ctx, store := c.t.Context(), c.store.Clone() // without its faults
	all, err := store.List(ctx, "", "", math.MaxInt32)
	if err != nil {
		return err
	}
	for _, o := range all {
		data, err := store.Get(ctx, o.Name, 0, -1)
		if err != nil {
			return err
		}
		f.search("the object "+o.Name, data)
	}
	return nil
}

// searchFiles searches a file, or all files below a directory. The broker must be idle.
func (f foundMarks) searchFiles(broker int32, fsys *disk.Mem, name string) error {
	info, err := fsys.Stat(name)
	if err != nil {
		return err
	}
	if info.Dir {
		children, err := fsys.List(name)
		for _, child := range children {
			err = cmp.Or(err, f.searchFiles(broker, fsys, path.Join(name, child)))
		}
		return err
	}
	if info.Size == 0 {
		return nil
	}
	file, err := fsys.Open(name)
	if err != nil {
		return err
	}
	data := make([]byte, info.Size)
	_, err = file.ReadAt(data, 0)
	f.search(fmt.Sprintf("the file %s of broker %d", name, broker), data)
	return cmp.Or(err, file.Close())
}

// removedMark is a mark that no consumer can read any longer.
type removedMark struct {
	mark    string
	record  *ledgerRecord // the last that had it
	removed time.Time
}

// removedMarks returns the marks of all removed records, and of the keys whose records are all removed. A loss is no
// removal. A copy has removed a record at its own time, so the caller says since when the primary has held the
// present data, and when it was first read after that.
func (l *ledger) removedMarks(since, read time.Time) (all []removedMark) {
	l.mu.Lock()
	defer l.mu.Unlock()
	keys, keptKeys := map[string]removedMark{}, map[string]bool{}
	for _, r := range l.records {
		removed := r.goneWithCopies()
		if !removed.IsZero() && !removed.After(since) {
			removed = read
		}
		if removed.IsZero() || r.excused {
			keptKeys[r.key] = true
			continue
		}
		if !r.tombstone {
			all = append(all, removedMark{r.mark(), r, removed})
		}
		if strings.HasPrefix(r.key, markPrefix) && !removed.Before(keys[r.key].removed) {
			keys[r.key] = removedMark{r.key, r, removed}
		}
	}
	for key, m := range keys {
		if !keptKeys[key] {
			all = append(all, m)
		}
	}
	return all
}

// goneWithCopies is like r.gone, and includes the record's dead letters. The guide leaves those to the operator.
func (r *ledgerRecord) goneWithCopies() time.Time {
	letters := r.place.topic.copiedTo
	if letters == nil || r.gone.IsZero() {
		return r.gone
	}
	for _, x := range slices.Backward(letters.removals) {
		if x.partition == allPartitions && x.sent.After(r.gone) && x.heldAt(x.ended) {
			return x.ended
		}
	}
	return time.Time{}
}

// checkErased fails if one of the marks was found. why completes "although".
func (l *ledger) checkErased(marks []removedMark, found foundMarks, why string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range marks {
		if place := found[m.mark]; place != "" {
			return ruleErased.broken("%s has %s of %v, which was removed by %s, although %s",
				place, m.mark, m.record, clockTime(m.removed), why)
		}
	}
	return nil
}

// checkSearch fails if a search has missed a record that must be stored. Such a search would confirm any erasure.
func (l *ledger) checkSearch(p ledgerPlace, x *consumed, found foundMarks) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, got := range x.records {
		r := l.records[got.number]
		mayBeRemoved := r.removable(l.now()) != "" || (p.topic.compacts && r.state() != fateCommitted)
		if !r.tombstone && !mayBeRemoved && found[r.mark()] == "" {
			return ruleVanishes.broken("no file, object or row has %v", r)
		}
	}
	return nil
}

// compareUncommitted is compare for a consumer with isolation.level=read_uncommitted. It enters the removal of aborted
// records, which no other consumer sees. A copy omits those, so it need not have any from before since.
func (l *ledger) compareUncommitted(p ledgerPlace, x *consumed, since time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	present := map[*ledgerRecord]bool{}
	for _, got := range x.records {
		if got.number >= len(l.records) {
			return ruleReturns.broken("no client has sent the record at offset %d", got.offset)
		}
		r := l.records[got.number]
		moved := r.place != p || (r.offset >= 0 && r.offset != got.offset && !r.mayHaveMoved())
		switch {
		case moved || strings.TrimRight(got.key, "\x00") != r.key || got.value != string(r.value()):
			return ruleVanishes.broken("%v is %q=%q at offset %d of %v", r, got.key, got.value, got.offset, p)
		case r.refused:
			return ruleRefusal.broken("%v is visible as uncommitted", r)
		case r.gone.IsZero() || r.gone.After(x.began):
		case r.gone.After(since) && !r.excused:
			return ruleReturns.broken("%v is back as uncommitted; it was gone at %s", r, clockTime(r.gone))
		case r.state() != fateCommitted:
			r.gone = time.Time{}
		}
		present[r] = true
	}
	now := l.now()
	for _, r := range p.topic.records {
		acknowledged := r.offset >= 0 && r.stored.Before(x.began) && !r.excused
		if r.place != p || present[r] || !acknowledged || !r.gone.IsZero() {
			continue
		}
		mayBeAborted := r.state() != fateCommitted && r.state() != fateOpen
		copyOmits := r.state() != fateCommitted && !r.stored.After(since)
		if r.removable(now) == "" && !copyOmits && (!mayBeAborted || !p.topic.compacts) {
			return ruleVanishes.broken("%v is lost as uncommitted; the log has the offsets from %d to %d",
				r, x.start, x.end)
		}
		if r.state() == fateAborted {
			r.gone = now
		}
	}
	return nil
}

// dueForRemoval returns a record that retention or compaction must remove if no client writes after start, or nil.
func (l *ledger) dueForRemoval(p ledgerPlace, x *consumed, start time.Time) *ledgerRecord {
	l.mu.Lock()
	defer l.mu.Unlock()
	t, now := p.topic, l.now()
	var present []*ledgerRecord
	var newest time.Time // of the records and their markers
	for _, got := range x.records {
		present = append(present, l.records[got.number])
	}
	for _, r := range t.records {
		if r.place == p && !r.refused {
			newest = latest(newest, r.timestamp)
		}
		if r.place == p && r.txn != nil {
			newest = latest(newest, r.txn.ended)
		}
	}
	// An open transaction and a date in the future hold removals back, as the manual says.
	if len(present) == 0 || x.stable < x.end || newest.After(now) || len(t.retentions) > 0 {
		return nil
	}
	if !t.compacts {
		if t.retention > 0 && newest.Add(t.retention).Before(start.Add(removalSoon)) {
			return present[0]
		}
		return nil
	}
	if t.settings[compactionLagKey] == "" {
		return nil
	}
	for i, r := range present {
		replaced := slices.ContainsFunc(present[i+1:], func(later *ledgerRecord) bool {
			return later.key == r.key && later.state() == fateCommitted
		})
		expires := r.tombstone && cmp.Or(t.tombstones, tombstoneRetention) < removalSoon
		if replaced || expires || r.state() == fateAborted {
			return r
		}
	}
	return nil
}

const compactionLagKey = "max.compaction.lag.ms"

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

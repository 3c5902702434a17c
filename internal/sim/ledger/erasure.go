package ledger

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
	"ottla/internal/sim/world"
)

// FoundMarks has a place for each mark that a search has found.
type FoundMarks map[string]string

// KeyMark returns a key that a search finds, like the mark of a record.
func KeyMark(n int) string { return fmt.Sprintf("%sk%05d%s", markPrefix, n, markSuffix) }

// Search adds the marks in data.
func (f FoundMarks) Search(place string, data []byte) {
	f.searchPlain(place, data)
	f.searchCompressed(place, data)
}

func (f FoundMarks) searchPlain(place string, data []byte) {
	for {
		i := bytes.Index(data, []byte(markPrefix))
		if i < 0 || i+markBytes > len(data) {
			return
		}
		f[string(data[i:i+markBytes])] = place
		data = data[i+len(markPrefix):]
	}
}

// SearchStore adds the marks in all objects of a cluster's store.
func (f FoundMarks) SearchStore(c *world.Cluster) error {
	// without its faults
	ctx := c.T.Context()
	store := c.Store.Clone()
	all, err := store.List(ctx, "", "", math.MaxInt32)
	if err != nil {
		return err
	}
	for _, o := range all {
		data, err := store.Get(ctx, o.Name, 0, -1)
		if err != nil {
			return err
		}
		f.Search("the object "+o.Name, data)
	}
	return nil
}

// SearchFiles searches a file, or all files below a directory. The broker must be idle.
func (f FoundMarks) SearchFiles(broker int32, fsys *disk.Mem, name string) error {
	info, err := fsys.Stat(name)
	if err != nil {
		return err
	}
	if info.Dir {
		children, err := fsys.List(name)
		for _, child := range children {
			childErr := f.SearchFiles(broker, fsys, path.Join(name, child))
			err = cmp.Or(err, childErr)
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
	f.Search(fmt.Sprintf("the file %s of broker %d", name, broker), data)
	closeErr := file.Close()
	return cmp.Or(err, closeErr)
}

// RemovedMark is a mark that no consumer can read any longer.
type RemovedMark struct {
	mark    string
	record  *Record // the last that had it
	Removed time.Time
}

// RemovedMarks returns the marks of all removed records, and of the keys whose records are all removed. A loss is no
// removal. A copy has removed a record at its own time, so the caller says since when the primary has held the
// present data, and when it was first read after that.
func (l *Ledger) RemovedMarks(since, read time.Time) (all []RemovedMark) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	keys := map[string]RemovedMark{}
	keptKeys := map[string]bool{}
	for _, r := range l.Records {
		removed := r.goneWithCopies()
		if !removed.IsZero() && !removed.After(since) {
			removed = read
		}
		if removed.IsZero() || r.Excused {
			keptKeys[r.Key] = true
			continue
		}
		if !r.Tombstone {
			all = append(all, RemovedMark{r.mark(), r, removed})
		}
		if strings.HasPrefix(r.Key, markPrefix) && !removed.Before(keys[r.Key].Removed) {
			keys[r.Key] = RemovedMark{r.Key, r, removed}
		}
	}
	for key, m := range keys {
		if !keptKeys[key] {
			all = append(all, m)
		}
	}
	return all
}

var excuseLetterCopy = NewExcuse("a removed job's data stays in its dead letter",
	"The operator must remove that too: docs/operate/erase.md#repeat-this-for-the-copies-in-other-topics.")

// goneWithCopies is like r.Gone, and includes the record's dead letters. The guide leaves those to the operator.
func (r *Record) goneWithCopies() time.Time {
	letters := r.Place.Topic.CopiedTo
	if letters == nil || r.Gone.IsZero() {
		return r.Gone
	}
	for _, x := range slices.Backward(letters.Removals) {
		if x.partition == AllPartitions && x.Sent.After(r.Gone) && x.heldAt(x.ended) {
			return x.ended
		}
	}
	excuseLetterCopy.Use()
	return time.Time{}
}

// CheckErased fails if one of the marks was found. why completes "although".
func (l *Ledger) CheckErased(marks []RemovedMark, found FoundMarks, why string) error {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	for _, m := range marks {
		if place := found[m.mark]; place != "" {
			return ruleErased.Broken("%s has %s of %v, which was removed by %s, although %s",
				place, m.mark, m.record, ClockTime(m.Removed), why)
		}
	}
	return nil
}

// CheckSearch fails if a search has missed a record that must be stored. Such a search would confirm any erasure.
func (l *Ledger) CheckSearch(p Place, x *Consumed, found FoundMarks) error {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	for _, got := range x.Records {
		r := l.Records[got.Number]
		mayBeRemoved := r.removable(l.Now()) != "" || (p.Topic.Compacts && r.State() != FateCommitted)
		if !r.Tombstone && !mayBeRemoved && found[r.mark()] == "" {
			if l.excusesHidden() {
				continue
			}
			return RuleVanishes.Broken("no file, object or row has %v", r)
		}
	}
	return nil
}

var excuseOmittedAbort = NewExcuse("a copy lacks records that were not committed",
	"No consumer of committed records can tell.")

// CompareUncommitted is Compare for a consumer with isolation.level=read_uncommitted. It enters the removal of aborted
// records, which no other consumer sees. A copy omits those, so it need not have any from before since.
func (l *Ledger) CompareUncommitted(p Place, x *Consumed, since time.Time) error {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	present := map[*Record]bool{}
	for _, got := range x.Records {
		if got.Number >= len(l.Records) {
			return RuleReturns.Broken("no client has sent the record at offset %d", got.Offset)
		}
		r := l.Records[got.Number]
		changed := got.checkContent(r)
		moved := r.Place != p || (r.Offset >= 0 && r.Offset != got.Offset && !r.MayHaveMoved())
		switch {
		case moved:
			return RuleVanishes.Broken("%v has moved to offset %d of %v", r, got.Offset, p)
		case changed != nil:
			return changed
		case r.Refused:
			return RuleRefusal.Broken("%v is visible as uncommitted", r)
		}
		if wasGone := !r.Gone.IsZero() && !r.Gone.After(x.began); wasGone {
			if r.Gone.After(since) && !r.Excused {
				return RuleReturns.Broken("%v is back as uncommitted; it was gone at %s", r, ClockTime(r.Gone))
			}
			if r.State() != FateCommitted {
				r.Gone = time.Time{}
			}
		}
		present[r] = true
	}
	now := l.Now()
	for _, r := range p.Topic.Records {
		acknowledged := r.Offset >= 0 && r.Stored.Before(x.began) && !r.Excused
		if r.Place != p || present[r] || !acknowledged || !r.Gone.IsZero() {
			continue
		}
		mayBeAborted := r.State() != FateCommitted && r.State() != FateOpen
		copyOmits := r.State() != FateCommitted && !r.Stored.After(since)
		if r.removable(now) == "" && !copyOmits && (!mayBeAborted || !p.Topic.Compacts) {
			if !p.Topic.Compacts || !l.hasTimedOutLocked(r, x) {
				return RuleVanishes.Broken("%v is lost as uncommitted; the log has the offsets from %d to %d", r, x.Start, x.End)
			}
			excuseUnnoticedAbort.Use()
		}
		if r.removable(now) == "" && copyOmits {
			excuseOmittedAbort.Use()
		}
		if r.State() == FateAborted {
			r.Gone = now
		}
	}
	return nil
}

var excuseHeldCompaction = NewExcuse("an open transaction holds removals back",
	"Compaction stops at the last stable offset: docs/operate/erase.md#3-wait-until-the-records-are-removed.")

var excuseFutureDate = NewExcuse("a future date holds retention back",
	"The broker warns of it: docs/runbooks/disk-full.md#if-a-record-is-dated-in-the-future.")

var excuseChangedRetention = NewExcuse("no removal is awaited if a retention may have changed",
	"The ledger then knows only which retentions may apply, and not which one must.")

// DueForRemoval returns a record that retention or compaction must remove if no client writes after start, or nil.
func (l *Ledger) DueForRemoval(p Place, x *Consumed, start time.Time) *Record {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	t, now := p.Topic, l.Now()
	var present []*Record
	var newest time.Time // of the records and their markers
	for _, got := range x.Records {
		present = append(present, l.Records[got.Number])
	}
	for _, r := range t.Records {
		if r.Place == p && !r.Refused {
			newest = Latest(newest, r.Timestamp)
		}
		if r.Place == p && r.Txn != nil {
			newest = Latest(newest, r.Txn.ended)
		}
	}
	switch {
	case len(present) == 0:
		return nil
	case x.Stable < x.End:
		excuseHeldCompaction.Use()
		return nil
	case newest.After(now):
		excuseFutureDate.Use()
		return nil
	case len(t.Retentions) > 0:
		excuseChangedRetention.Use()
		return nil
	}
	if !t.Compacts {
		if t.Retention > 0 && newest.Add(t.Retention).Before(start.Add(RemovalSoon)) {
			return present[0]
		}
		return nil
	}
	if t.Settings[CompactionLagKey] == "" {
		return nil
	}
	for i, r := range present {
		replaced := slices.ContainsFunc(present[i+1:], func(later *Record) bool {
			return later.Key == r.Key && later.State() == FateCommitted
		})
		expires := r.Tombstone && !t.TombstonesRaised && cmp.Or(t.Tombstones, tombstoneRetention) < RemovalSoon
		if replaced || expires || r.State() == FateAborted {
			return r
		}
	}
	return nil
}

// CompactionLagKey is the setting without which no compaction is due.
const CompactionLagKey = "max.compaction.lag.ms"

// Latest returns the later of two times.
func Latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

const (
	// GenerousDeadline leaves room for takeovers. Most histories have a shorter one, because waiting costs time.
	GenerousDeadline = 2 * time.Minute
	// RemovalMax is how long retention and compaction may take for all that they have to do.
	RemovalMax = 2 * time.Minute
	// RemovalSoon is the longest retention for which a history waits.
	RemovalSoon = 45 * time.Second
	// ErasurePoll is the time between two looks of an operator who waits.
	ErasurePoll = 3 * time.Second
)

// RemovesByItself reports whether compaction or the retention of its creation removes records.
func (t *Topic) RemovesByItself() bool { return t.Compacts || t.Retention > 0 || t.RetentionBytes > 0 }

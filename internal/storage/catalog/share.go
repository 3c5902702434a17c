package catalog

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"ottla/internal/storage/layout"
	"ottla/internal/storage/partition"
	"ottla/internal/storage/seglog"
)

// In a cluster with several volumes, each catalog lists all topics, and has live partitions only for its own share.
// That of volume 0 is the controller's. The others are stored copies: they follow it through Apply, but keep their own
// run number, and omit the tables. A copy is in the same log as the volume's data, so it is never older than the data.

// ErrOtherVolume is returned for a partition that exists in another volume.
var ErrOtherVolume = errors.New("the partition is in another volume")

func (c *Catalog) isStoredCopy() bool { return c.o.Share.Number > 0 }

// revisionOf returns the result of Revision for a state that is stored in j.
func (c *Catalog) revisionOf(j *changeLog, s *state) uint64 {
	if c.isStoredCopy() {
		return s.followed
	}
	return j.revision + 1
}

// adoptShare records Options.Share when a catalog is first opened after a split. Parent and children all start with the
// parent's catalog.
func (c *Catalog) adoptShare(j *changeLog, s *state) error {
	own := c.o.Share
	stored := s.share
	switch {
	case own == stored:
		return nil
	case own == layout.Whole:
		return fmt.Errorf("the directory holds only volume %d of a cluster with %d volumes; restore all of them with `ottla cluster import`", stored.Number, stored.Modulus)
	case own.Modulus%stored.Modulus != 0 || !stored.Has(uint64(own.Number)):
		return fmt.Errorf("%w: volume %d of %d has no catalog of its own or of its parent", ErrCorrupt, own.Number, own.Modulus)
	}
	if own.Number != stored.Number {
		s.directoryID = newID()
		clear(s.tables)
		clear(s.tableBytes)
		if stored.Number == 0 {
			s.followed = j.revision + 1
		}
	}
	s.share = own
	return j.rewrite(s) // A step would reach the copies, for which it is not meant.
}

// storeLocked makes checked changes of the controller durable in a stored copy, and publishes them. The caller must
// hold the committer's lock.
func (c *Catalog) storeLocked(changes []change, revision uint64) error {
	w := &c.committer.write
	for i := range changes {
		if changes[i].kind == kindTopicPurged {
			if err := c.awaitRemoval(changes[i].id); err != nil {
				return err
			}
		}
	}
	t := &tx{state: w.staged, rewrite: slices.ContainsFunc(changes, w.staged.raisesEpochs)}
	for _, x := range changes {
		if x.kind != kindIdentity && x.kind != kindRun && x.kind != kindTable {
			t.add(x)
		}
	}
	t.add(change{kind: kindShare, share: c.o.Share, num: revision})
	var err error
	if len(t.encoded) > groupBytesMax || w.log.compactionDue() {
		err = w.log.rewrite(w.staged)
	} else {
		err = w.log.commit(t)
	}
	w.reload = err != nil // The staged state has the changes, but the log may not.
	if err != nil {
		return err
	}
	c.publish(t.changes, revision)
	for _, x := range t.changes {
		if x.kind == kindTopicDeleted && c.o.OnTopicDeleted != nil {
			c.o.OnTopicDeleted(w.staged.deleting[x.id].name, x.id)
		}
	}
	return nil
}

// awaitRemoval returns nil when this volume has removed a deleted topic. It has done so before the controller purged
// the topic, but a new owner repeats the removal, which must not meet a new topic of the same name.
func (c *Catalog) awaitRemoval(id [16]byte) error {
	c.live.Lock()
	defer c.live.Unlock()
	d := c.live.deletions.byID[id]
	if d == nil {
		return fmt.Errorf("%w: the controller has purged topic %s, which this volume has not removed; was the volume restored alone?", ErrCorrupt, formatID(id))
	}
	c.resumeLocked(d)
	if done := d.done; done != nil {
		c.live.Unlock()
		<-done
		c.live.Lock()
	}
	if !d.removed {
		return cmp.Or(d.err, ErrClosed)
	}
	return nil
}

// Removed returns a revision up to which a stored copy has durably removed all deleted topics. It returns 0 for other
// catalogs.
func (c *Catalog) Removed() uint64 {
	if !c.isStoredCopy() {
		return 0
	}
	c.live.RLock()
	defer c.live.RUnlock()
	revision := c.Revision()
	for _, d := range c.live.deletions.byID {
		if !d.removed {
			revision = min(revision, d.after)
		}
	}
	return revision
}

// RemovedElsewhere records that all other volumes have removed the topics that were deleted up to a revision. Only then
// does the controller purge a topic and free its name. Otherwise a volume that lags could continue to serve a
// transaction whose marker was skipped. The method does not wait.
func (c *Catalog) RemovedElsewhere(revision uint64) {
	c.live.Lock()
	defer c.live.Unlock()
	x := &c.live.deletions
	if revision <= x.elsewhere || c.closing.Load() {
		return
	}
	x.elsewhere = revision
	var stillParked []*deletion
	for _, d := range x.parked {
		if c.awaitsOthersLocked(d) {
			stillParked = append(stillParked, d)
			continue
		}
		d.left = []*partition.Partition{nil} // the worker that takes this placeholder completes the deletion
		x.queue = append(x.queue, d)
	}
	x.parked = stillParked
	c.startWorkerLocked()
}

// awaitsOthersLocked reports whether the controller must wait for other volumes before it purges a topic.
func (c *Catalog) awaitsOthersLocked(d *deletion) bool {
	return !c.isStoredCopy() && c.o.Share.Modulus > 1 && c.live.deletions.elsewhere < d.by
}

// IsDeleting reports whether a topic was deleted, but not yet purged. Other volumes may still serve it.
func (c *Catalog) IsDeleting(name string) bool {
	c.live.RLock()
	defer c.live.RUnlock()
	return c.live.deletions.byName[name] != nil
}

// removeOtherSharesLocked removes the directories that a split has left to other volumes. If a crash undoes that, the
// next owner repeats it. Their files are removed in the background, or the pause of a split would grow with the data.
func (c *Catalog) removeOtherSharesLocked(logs *seglog.Store, names []string) error {
	for _, name := range names {
		topic, index, ok := parsePartitionDir(name)
		if t := c.ownerLocked(topic, index); ok && t != nil && !c.o.Share.Has(t.Number(index)) {
			if err := logs.Discard(name); err != nil {
				return err
			}
		}
	}
	return nil
}

// LocalPartitions iterates over all live partitions in this volume, including those of state topics.
func (c *Catalog) LocalPartitions(yield func(*partition.Partition) bool) {
	for _, topic := range c.Topics() {
		for t := range topic.withState {
			for p := range t.Local {
				if !yield(p) {
					return
				}
			}
		}
	}
}

// Local iterates over the live partitions of the topic in this volume.
func (t *Topic) Local(yield func(*partition.Partition) bool) {
	for _, p := range t.Partitions {
		if p != nil && !yield(p) {
			return
		}
	}
}

package catalog

import (
	"cmp"
	"errors"
	"io/fs"
	"time"

	"ottla/internal/storage/partition"
)

const (
	// DeletedPartitionsMax limits the deleted partitions whose data has not been removed yet. Above it, creating topics
	// and partitions blocks.
	DeletedPartitionsMax = 100_000

	// purgesMax is the maximum number of deleted partitions that are removed concurrently. Each removal waits for the
	// disk several times, and concurrent ones share an fsync.
	purgesMax = 512

	// deletionWaitMax is how long topic creation waits for the removal of deleted topics with the same names, and for
	// the backlog to fall to DeletedPartitionsMax. Removal can itself be blocked by a recovery or a full disk.
	deletionWaitMax = 10 * time.Second
)

// deletion is a deleted topic that clients no longer see, but whose files and producer state are still being removed.
// The topic stays in the catalog's change log until removal is complete, so that removal resumes after a crash. Its
// name cannot be reused until then, so files with that topic name found at startup never belong to a new topic.
type deletion struct {
	topic  *Topic
	done   chan struct{}          // closed when the current attempt finishes; nil if none is running
	left   []*partition.Partition // partitions that no worker has started to remove in this attempt
	busy   int                    // the number of partitions that are being removed
	failed []*partition.Partition // partitions to remove in the next attempt; nil means all of the topic's
	err    error                  // the error of the last attempt

	// The following fields matter only with several volumes.
	after   uint64 // a revision that does not include the deletion
	by      uint64 // on the controller, a revision that includes it
	removed bool   // a stored copy has removed its partitions, and waits for the controller's purge
}

// deletions tracks the deleted topics whose data has not been removed yet. No operation scans all of them, so the cost
// of removing a topic is the same with a backlog of a hundred thousand.
type deletions struct {
	byID    map[[16]byte]*deletion
	byName  map[string]*deletion
	count   int           // the total number of partitions in pending deletions
	purged  chan struct{} // closed when count decreases; nil if there are no waiters
	queue   []*deletion   // deletions that are waiting for a worker, oldest first
	awaited []*deletion   // deletions that block a topic creation; workers take these first
	failed  []*deletion   // deletions whose last attempt failed
	workers int

	parked    []*deletion // deletions that wait only for other volumes
	elsewhere uint64      // see RemovedElsewhere
}

func (x *deletions) add(t *Topic, after, by uint64) *deletion {
	d := &deletion{topic: t, after: after, by: by}
	x.byID[t.ID] = d
	x.byName[t.Name] = d
	x.count += t.PartitionCount()
	return d
}

func (x *deletions) remove(id [16]byte) {
	d := x.byID[id]
	delete(x.byID, id)
	if x.byName[d.topic.Name] == d {
		delete(x.byName, d.topic.Name)
	}
	x.count -= d.topic.PartitionCount()
	if x.purged != nil {
		close(x.purged)
		x.purged = nil
	}
}

// next dequeues the next partition to remove. It returns nil if there is none.
func (x *deletions) next() (*deletion, *partition.Partition) {
	for _, queue := range []*[]*deletion{&x.awaited, &x.queue} {
		for len(*queue) > 0 {
			d := (*queue)[0]
			if len(d.left) > 0 {
				p := d.left[0]
				d.left = d.left[1:]
				d.busy++
				return d, p
			}
			(*queue)[0] = nil // do not keep the deletion alive through the backing array
			*queue = (*queue)[1:]
		}
		*queue = nil
	}
	return nil, nil
}

// resumeLocked queues an attempt to remove a deleted topic, unless one is in progress.
func (c *Catalog) resumeLocked(d *deletion) {
	x := &c.live.deletions
	if d.done != nil || d.removed || c.live.logs == nil || c.closing.Load() {
		return
	}
	if d.topic.Partitions == nil {
		c.attachLocked(d.topic)
	}
	d.left = d.failed // A retry covers only the partitions that have failed.
	if d.left == nil {
		for t := range d.topic.withState {
			d.left = append(d.left, t.Partitions...)
		}
	}
	d.done = make(chan struct{})
	d.failed = nil
	d.err = nil
	x.queue = append(x.queue, d)
	c.startWorkerLocked()
}

// startWorkerLocked starts another worker if deletions are queued and fewer than purgesMax workers are running.
func (c *Catalog) startWorkerLocked() {
	if x := &c.live.deletions; x.workers < purgesMax && len(x.queue)+len(x.awaited) > 0 {
		x.workers++
		c.purging.Go(c.runPurges)
	}
}

// runPurges removes partitions of deleted topics until the queues are empty. The worker that finishes a topic's last
// partition completes its deletion.
func (c *Catalog) runPurges() {
	c.live.Lock()
	defer c.live.Unlock()
	x := &c.live.deletions
	for d, p := x.next(); d != nil; d, p = x.next() {
		c.startWorkerLocked()
		c.live.Unlock() // The removal waits for the disk.
		err := c.purgePartition(p)
		c.live.Lock()
		if err != nil {
			d.failed = append(d.failed, p)
			d.err = cmp.Or(d.err, err)
		}
		d.busy--
		if d.busy == 0 && len(d.left) == 0 {
			c.endAttemptLocked(d)
		}
	}
	x.workers--
}

func (c *Catalog) purgePartition(p *partition.Partition) error {
	if c.closing.Load() {
		return ErrClosed
	}
	if p == nil { // the partition is in another volume
		return nil
	}
	if err := p.Delete(); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// endAttemptLocked finishes an attempt to remove the data of a deleted topic. If all partitions were removed, it
// records that in the change log. Otherwise it keeps d for a retry. It temporarily unlocks c.live.
func (c *Catalog) endAttemptLocked(d *deletion) {
	err := d.err
	if err == nil && c.awaitsOthersLocked(d) {
		c.live.deletions.parked = append(c.live.deletions.parked, d)
		return
	}
	c.live.Unlock()
	if err == nil && c.isStoredCopy() {
		err = c.o.FS.SyncDir(c.o.Dir) // On a volume, this commits all earlier changes.
	} else if err == nil {
		err = c.committer.propose(func(tx *tx) error {
			if tx.deleting[d.topic.ID] != nil {
				tx.add(change{kind: kindTopicPurged, id: d.topic.ID})
			}
			return nil
		})
	}
	if err != nil && !errors.Is(err, ErrClosed) {
		c.o.Logger.Warn("failed to remove the data of a deleted topic; will retry", "topic", d.topic.Name, "err", err)
	}
	c.live.Lock()
	d.err = err
	if err != nil {
		c.live.deletions.failed = append(c.live.deletions.failed, d)
	}
	d.removed = err == nil && c.isStoredCopy()
	if d.removed && c.o.OnRemoved != nil {
		c.o.OnRemoved()
	}
	close(d.done)
	d.done = nil
}

// ResumeDeletions retries the deletions that have failed.
func (c *Catalog) ResumeDeletions() {
	c.live.Lock()
	defer c.live.Unlock()
	failed := c.live.deletions.failed
	c.live.deletions.failed = nil
	for _, d := range failed {
		if c.live.deletions.byID[d.topic.ID] == d { // skip deletions that an earlier retry has completed
			c.resumeLocked(d)
		}
	}
}

// awaitDeletions waits until the data of the deleted topics with the given names is removed. A removal that failed
// earlier is retried once. It then waits until at most DeletedPartitionsMax partitions await removal. It gives up
// silently after deletionWaitMax. If a deletion is still in the way, the caller's request to create topics or
// partitions is rejected later.
func (c *Catalog) awaitDeletions(names ...string) {
	timer := time.NewTimer(deletionWaitMax)
	defer timer.Stop()
	for _, done := range c.prioritizeDeletions(names) {
		select {
		case <-done:
		case <-timer.C:
			return
		}
	}
	for purged := c.purgedIfFull(); purged != nil; purged = c.purgedIfFull() {
		select {
		case <-purged:
		case <-timer.C:
			return
		}
	}
}

// prioritizeDeletions moves the pending deletions of the named topics ahead of all others, and retries those that have
// failed. For each of these deletions, it returns a channel that is closed when the current attempt to remove the data
// finishes.
func (c *Catalog) prioritizeDeletions(names []string) (done []chan struct{}) {
	c.live.Lock()
	defer c.live.Unlock()
	x := &c.live.deletions
	if len(x.byName) == 0 {
		return nil
	}
	for _, name := range names {
		d := x.byName[name]
		if d == nil {
			continue
		}
		c.resumeLocked(d)
		if d.done != nil { // nil if the catalog is closing, or Attach has not been called yet
			x.awaited = append(x.awaited, d)
			done = append(done, d.done)
		}
	}
	return done
}

// purgedIfFull returns a channel that is closed when the next deleted topic has been removed. It returns nil if the
// backlog is within DeletedPartitionsMax or no worker is running.
func (c *Catalog) purgedIfFull() chan struct{} {
	c.live.Lock()
	defer c.live.Unlock()
	x := &c.live.deletions
	if x.count <= DeletedPartitionsMax || x.workers+len(x.parked) == 0 {
		return nil
	}
	if x.purged == nil {
		x.purged = make(chan struct{})
	}
	return x.purged
}

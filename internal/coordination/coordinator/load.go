package coordinator

import (
	"context"
	"fmt"
	"time"

	"ottla/internal/coordination/group"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/coldstate"
	"ottla/internal/storage/partition"
)

// scanChunk is how many entries of the cold store are looked at while a lock is held or an iterator open.
const scanChunk = 500

// load brings the cold store up to the end of a partition's log. The groups that need loading come into memory.
func (c *Coordinator) load(ctx context.Context, s *shard, p *partition.Partition) (use func(), err error) {
	began := time.Now()
	groups, err := c.loadGroups(ctx, p)
	return func() {
		now := time.Now()
		for _, g := range groups {
			s.removeRestoredMembersLocked(s.addLocked(g, now), now)
		}
		c.o.Metrics.Loads.Inc()
		c.o.Metrics.LoadSeconds.Observe(now.Sub(began).Seconds())
		if len(groups) > 0 {
			c.log.Debug("consumer groups loaded", "partition", p.Dir(), "groups", len(groups), "took", now.Sub(began))
		}
	}, err
}

// loadGroups brings the cold store up to the end of the log and returns the groups that need loading.
func (c *Coordinator) loadGroups(ctx context.Context, p *partition.Partition) ([]*group.Group, error) {
	r := replay{c: c, num: p.Num(), batch: c.o.Store.NewBatch(), dues: c.newDues(), began: time.Now().UnixMilli()}
	defer r.batch.Close()
	r.offsets = newOffsetStore(c.o.Store, r.batch)
	err := c.host.Replay(ctx, p, r.batch, r.fold, func(end int64) error { return r.offsets.rollBackTo(p.Num(), end) })
	if r.skipped > 0 {
		p.RecordStateLoss(fmt.Sprintf("%d unreadable records of consumer groups were skipped", r.skipped))
	}
	if err != nil {
		return nil, err
	}
	return c.markedGroups(p.Num())
}

// replay folds what a log has into the cold store.
type replay struct {
	c        *Coordinator
	num      uint64 // of the partition
	batch    *coldstate.Batch
	offsets  offsetStore
	dues     dues
	began    int64 // milliseconds since 1970
	producer int64 // whose transaction the batch that is folded belongs to; batch.NoProducerID: to none
	skipped  int   // unreadable records
}

// skip reports an unreadable record of the log.
func (r *replay) skip(err error, where ...any) {
	r.skipped++
	r.c.skipRecord(err, where...)
}

// fold applies a batch.
func (r *replay) fold(b batch.Batch) error {
	h := b.Header()
	r.producer = batch.NoProducerID
	if h.Transactional() {
		r.producer = h.ProducerID
	}
	if h.Control() {
		return r.marker(b)
	}
	return b.Records(r.record)
}

// marker ends a transaction.
func (r *replay) marker(b batch.Batch) error {
	m, ends, err := b.Marker()
	if err != nil {
		r.skip(err, "offset", b.Header().BaseOffset)
	}
	if err != nil || !ends {
		return nil
	}
	return r.offsets.endTransaction(r.num, recordPosition{b.Header().LastOffset() + 1, r.producer}, m.Commit, &r.dues, r.began)
}

func (r *replay) record(rec batch.Record) error {
	num := r.num
	if err := r.offsets.spill(); err != nil { // without a position: see statelog.QueueOptions
		return err
	}
	one := group.Record{Key: rec.Key, Value: rec.Value}
	kind, id, err := r.offsets.putRecord(num, one, recordPosition{rec.Offset + 1, r.producer}, r.skip)
	if err != nil || kind == group.KindUnknown {
		return err
	}
	r.dues.put(r.batch, num, one, kind, id, r.began)
	if kind != group.KindOffset && rec.Value != nil {
		// It may have members; whether it has the load finds out.
		r.batch.PutBytes(num, groupPrefix(spaceLive, id), nil)
	}
	return nil
}

// needsLoading reports whether a group has work to do even if no request arrives.
func needsLoading(g *group.Group) bool { return g.MembersCount() > 0 || g.HasPendingChanges() }

// markedGroups returns the groups that need loading, and removes the marks of the others.
func (c *Coordinator) markedGroups(num uint64) (groups []*group.Group, err error) {
	b := c.o.Store.NewBatch()
	defer b.Close()
	var from []byte
	for more := true; more; {
		var ids []string
		from, more, err = c.o.Store.ScanBytes(num, []byte{spaceLive}, from, scanChunk, func(key, _ []byte) ([]byte, error) {
			id, _, err := splitCold(key)
			ids = append(ids, id)
			return nil, err
		})
		if err != nil {
			return nil, err
		}
		for _, id := range ids {
			g, _, err := c.readGroup(num, id)
			if err != nil {
				return nil, err
			}
			if needsLoading(g) {
				groups = append(groups, g)
			} else {
				b.DeleteBytes(num, groupPrefix(spaceLive, id))
			}
		}
		if err := b.Commit(); err != nil {
			return nil, err
		}
	}
	return groups, nil
}

// readGroup makes a group from its records, and also returns a copy of them.
func (c *Coordinator) readGroup(num uint64, id string) (g *group.Group, stored *storedGroup, err error) {
	g, stored = group.New(id, c.o.Config(id)), newStoredGroup(id)
	prefix := groupPrefix(spaceGroup, id)
	var from []byte
	for more := true; more; {
		from, more, err = c.o.Store.ScanBytes(num, prefix, from, scanChunk, func(key, val []byte) ([]byte, error) {
			stored.add(key[len(prefix):], val)
			return nil, c.replayCold(g, id, key[len(prefix):], val)
		})
		if err != nil {
			return nil, nil, err
		}
	}
	return g, stored, nil
}

// restoreGroup is like readGroup, for a complete copy of the records.
func (c *Coordinator) restoreGroup(id string, stored *storedGroup) (*group.Group, error) {
	g := group.New(id, c.o.Config(id))
	for _, r := range stored.records {
		if err := c.replayCold(g, id, r.key, r.value); err != nil {
			return nil, err
		}
	}
	return g, nil
}

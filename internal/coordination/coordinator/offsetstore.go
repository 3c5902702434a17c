package coordinator

import (
	"bytes"
	"cmp"
	"slices"

	"ottla/internal/coordination/group"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/coldstate"
)

// offsetStore writes committed offsets to the cold store, in the order of their records in __consumer_offsets.
//
// An offset committed in a transaction is pending until the transaction marker arrives. Each pending offset is stored
// apart from the committed ones, under two keys. One starts with the producer, and is used to apply the marker. The
// other starts with the group, and serves all other lookups.
//
// The latest offset record in the log wins, regardless of the order of markers, so a pending offset never replaces an
// offset that was written after it. For this comparison, entries store the log position of their record. A
// non-transactional commit omits the position if its log partition has no pending offsets, because every pending offset
// that it can be compared with will then be newer.
//
// Replaying the log from any offset to its end after a crash yields the same state. Each record and marker has the same
// effect on its keys as before, and the last one for a key wins.
type offsetStore struct {
	store *coldstate.Store
	batch *coldstate.Batch
	// open caches whether each log partition has pending offsets. It needs no limit, because there are few partitions.
	open map[uint64]bool
}

func newOffsetStore(store *coldstate.Store, b *coldstate.Batch) offsetStore {
	return offsetStore{store: store, batch: b, open: map[uint64]bool{}}
}

// recordPosition holds a record's position in the log, and the transactional producer that wrote it.
type recordPosition struct {
	end      int64 // the offset after the record
	producer int64 // batch.NoProducerID outside a transaction
}

// putRecord applies a record of any kind, and returns its kind and its group id. For an unreadable record, it
// calls skip and returns group.KindUnknown.
func (o *offsetStore) putRecord(num uint64, r group.Record, at recordPosition,
	skip func(err error, where ...any)) (kind group.Kind, id string, err error) {
	key, kind, id, err := coldKey(r.Key)
	switch {
	case err != nil || key == nil:
		skip(cmp.Or(err, group.ErrRecord), "offset", at.end-1)
		return group.KindUnknown, "", nil
	case kind == group.KindOffset:
		err = o.put(num, key, r.Value, at)
	case r.Value == nil:
		o.batch.DeleteBytes(num, key)
	default:
		o.batch.PutBytes(num, key, r.Value)
	}
	return kind, id, err
}

// put applies an offset record. key is the cold store key of the committed offset. A nil value removes the offset.
func (o *offsetStore) put(num uint64, key, value []byte, at recordPosition) error {
	if value == nil {
		return o.remove(num, key)
	}
	if at.producer != batch.NoProducerID {
		value = withEnd(value, at.end)
		o.batch.PutBytes(num, pendingKey(key, at.producer), value)
		o.batch.PutBytes(num, txnKey(key, at.producer), value)
		o.open[num] = true
		return nil
	}
	some, err := o.pending(num)
	if err != nil {
		return err
	}
	// The position is needed only to order this offset against pending ones that are older.
	if some {
		value = withEnd(value, at.end)
	}
	o.batch.PutBytes(num, key, value)
	return nil
}

// withEnd returns an encoded offset value with its log position set to end. A value that cannot be decoded is returned
// unchanged, so that a fetch reports it.
func withEnd(value []byte, end int64) []byte {
	v, err := decodeOffset(value)
	if err != nil {
		return value
	}
	v.end = end
	return v.encode()
}

// pending reports whether a log partition may have pending offsets.
func (o *offsetStore) pending(num uint64) (bool, error) {
	if some, known := o.open[num]; known {
		return some, nil
	}
	// Apply the buffered writes to the store first, because they may remove the last pending offset.
	if err := o.batch.Commit(); err != nil {
		return false, err
	}
	some, err := hasEntry(o.store, num, []byte{spacePending})
	if err == nil {
		o.open[num] = some
	}
	return some, err
}

// hasEntry reports whether the store contains a key with the given prefix.
func hasEntry(store *coldstate.Store, num uint64, prefix []byte) (some bool, err error) {
	_, _, err = store.ScanBytes(num, prefix, nil, 1, func(_, _ []byte) ([]byte, error) {
		some = true
		return nil, nil
	})
	return some, err
}

// remove removes a committed offset, and all pending transactional offsets for the same group and partition.
func (o *offsetStore) remove(num uint64, key []byte) error {
	o.batch.DeleteBytes(num, key)
	if some, err := o.pending(num); !some || err != nil {
		return err
	}
	return o.each(num, pendingPrefix(key), func(found coldEntry) error {
		_, producer, err := splitPending(found.key)
		if err != nil {
			return err
		}
		o.batch.DeleteBytes(num, found.key)
		o.batch.DeleteBytes(num, txnKey(key, producer))
		return nil
	})
}

// endTransaction applies a transaction marker by committing or discarding the producer's pending offsets. It also
// schedules an expiry check for the affected groups.
func (o *offsetStore) endTransaction(num uint64, at recordPosition, commit bool, d *dues, now int64) error {
	if some, err := o.pending(num); !some || err != nil {
		return err
	}
	prefix := txnPrefix(at.producer)
	err := o.chunks(num, prefix, func(found []coldEntry) error {
		// If the marker is being replayed, keep the offsets of the producer's later transactions.
		found = slices.DeleteFunc(found, func(e coldEntry) bool { return endOf(e.value) > at.end })
		keys := make([][]byte, len(found))
		for i, e := range found {
			keys[i] = append([]byte{spaceOffset}, e.key[len(prefix):]...)
		}
		committed, err := o.committedEnds(num, keys)
		if err != nil {
			return err
		}
		for i, e := range found {
			value := e.value
			if !commit || committed[i] > endOf(value) {
				value = nil // keep the current committed offset
			}
			if err := o.decide(num, keys[i], value, at.producer, d, now); err != nil {
				return err
			}
		}
		return nil
	})
	delete(o.open, num)
	return err
}

// decide removes the producer's pending offset for key. If value is not nil, it becomes the committed offset.
func (o *offsetStore) decide(num uint64, key, value []byte, producer int64, d *dues, now int64) error {
	id, _, err := splitCold(key)
	if err != nil {
		return err
	}
	if value != nil {
		o.batch.PutBytes(num, key, value)
	}
	o.batch.DeleteBytes(num, pendingKey(key, producer))
	o.batch.DeleteBytes(num, txnKey(key, producer))
	d.put(o.batch, num, group.Record{Value: value}, group.KindOffset, id, now)
	return o.spill()
}

// committedEnds returns, for each key, the position in __consumer_offsets at which its committed offset was written, or
// 0 if no position is stored. keys must be sorted. It uses a single scan, which is cheaper than a lookup per key.
func (o *offsetStore) committedEnds(num uint64, keys [][]byte) ([]int64, error) {
	ends := make([]int64, len(keys))
	i := 0
	if len(keys) == 0 {
		return ends, nil
	}
	visit := func(key, value []byte) ([]byte, error) {
		for i < len(keys) && bytes.Compare(keys[i], key) < 0 {
			i++
		}
		if i < len(keys) && bytes.Equal(keys[i], key) {
			ends[i] = endOf(value)
			i++
		}
		if i == len(keys) {
			return []byte{spaceOffset + 1}, nil // seek past the key space to stop the scan
		}
		return keys[i], nil
	}
	_, _, err := o.store.ScanBytes(num, []byte{spaceOffset}, keys[0], 2*len(keys), visit)
	return ends, err
}

// endOf returns the log position stored in an encoded offset value, or 0 if it is unknown.
func endOf(value []byte) int64 {
	v, err := decodeOffset(value)
	if err != nil {
		return 0
	}
	return v.end
}

type coldEntry struct{ key, value []byte }

// chunks calls fn with successive chunks of a partition's entries whose keys start with prefix. It first applies the
// write batch to the store, so that the scan sees earlier writes. fn may add writes to the batch.
func (o *offsetStore) chunks(num uint64, prefix []byte, fn func([]coldEntry) error) error {
	if err := o.batch.Commit(); err != nil {
		return err
	}
	var from []byte
	for more := true; more; {
		var found []coldEntry
		var err error
		from, more, err = o.store.ScanBytes(num, prefix, from, scanChunk, func(key, value []byte) ([]byte, error) {
			found = append(found, coldEntry{bytes.Clone(key), bytes.Clone(value)})
			return nil, nil
		})
		if err == nil {
			err = fn(found)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// each is like chunks, but calls fn for one entry at a time.
func (o *offsetStore) each(num uint64, prefix []byte, fn func(coldEntry) error) error {
	return o.chunks(num, prefix, func(found []coldEntry) error {
		for _, e := range found {
			if err := fn(e); err != nil {
				return err
			}
			if err := o.spill(); err != nil {
				return err
			}
		}
		return nil
	})
}

// spill applies the write batch to the cold store if the batch is full.
func (o *offsetStore) spill() error {
	if o.batch.Bytes() < o.store.BatchBytesMax() {
		return nil
	}
	return o.batch.Commit()
}

// rollBackTo adjusts the stored consumer offsets after a partition of __consumer_offsets has lost its records at and
// after logEnd. Committed offsets from those records are kept, but their log position is cleared, because new records
// will reuse it. Pending offsets from those records are removed, because their transaction's records are no longer in
// the log.
func (o *offsetStore) rollBackTo(num uint64, logEnd int64) error {
	err := o.each(num, []byte{spacePending}, func(e coldEntry) error {
		// A position is the offset after its record, so a record at logEnd has a higher one.
		if endOf(e.value) <= logEnd {
			return nil
		}
		key, producer, err := splitPending(e.key)
		if err != nil {
			return err
		}
		o.batch.DeleteBytes(num, e.key)
		o.batch.DeleteBytes(num, txnKey(key, producer))
		return nil
	})
	if err != nil {
		return err
	}
	return o.each(num, []byte{spaceOffset}, func(e coldEntry) error {
		if endOf(e.value) > logEnd {
			o.batch.PutBytes(num, e.key, withEnd(e.value, 0))
		}
		return nil
	})
}

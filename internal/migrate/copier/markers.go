package copier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"ottla/internal/protocol/batch"
	"ottla/internal/storage/partition"
)

// The source's cleaner empties or removes a marker delete.retention.ms after the last batch of its transaction is gone.
// If the copy has such batches but not yet the marker, the transaction would remain open, or end with the producer's
// next one. Aborting it is right whatever its outcome was, because the source no longer has any of those records.
//
// An orphan is an open transaction of the copy whose copied batches are all gone from the source. It gets an abort
// marker in the next hole. A hole may have too few offsets, because not every orphan had its marker there. The others
// are then exposed: each is aborted in a later hole, or in place of its producer's next marker. If the producer's next
// records come first, they may or may not belong to the same transaction, and the copy does not continue.

const (
	openTransactionsMax = 10_000   // of one partition
	lookaheadBytesMax   = 64 << 20 // read to decide which orphans need the offsets of a hole most
)

var (
	errTooManyOpen = fmt.Errorf("the copy has more than %d open transactions", openTransactionsMax)
	errNoOffset    = errors.New("the source has compacted away a transaction that is open in the copy, and no offset is free for its marker")
)

// transactions is the knowledge about a partition's open transactions. It can be rebuilt from the two logs.
type transactions struct {
	// checked is a time at or after which this leader had a batch of each open transaction other than the orphans.
	checked time.Time
	orphans []orphan
}

type orphan struct {
	partition.OpenTransaction
	exposed  bool  // the copy has passed an offset at which the marker may have been
	deadline int64 // orders the orphans: the offset of the producer's next records, if known
}

func isEmptiedMarker(b batch.Batch) bool {
	h := b.Header()
	return h.Control() && h.Transactional() && h.RecordCount == 0
}

func (d *delivery) hasHole() bool {
	next := d.local.end
	for _, b := range d.batches {
		h := b.Header()
		if h.BaseOffset > next {
			return true
		}
		next = h.LastOffset() + 1
	}
	return d.holeEnd > next
}

// restoreMarkers adds abort markers to the batches of a delivery. After any failure, cursor.txns must be reset.
func (l *link) restoreMarkers(ctx context.Context, d *delivery) (err error) {
	txns := &d.cursor.txns
	config := d.log.Settings().Log
	fresh := d.local.end == 0 || min(d.source.start, d.firstOffset()) > d.local.end // No copied record remains.
	if fresh {
		*txns = transactions{checked: d.sent}
	}
	unknown := txns.checked.IsZero()
	outdated := unknown || time.Since(txns.checked).Milliseconds() >= config.DeleteRetentionMillis/2
	mayHaveExposed := unknown && config.Compact // An earlier fetcher may have left exposed orphans.
	search := (outdated && d.hasHole()) || mayHaveExposed
	emptied := slices.ContainsFunc(d.batches, isEmptiedMarker)
	var open []partition.OpenTransaction
	if !fresh && (search || emptied) {
		if open, err = d.log.OpenTransactions(ctx, openTransactionsMax+1); err != nil {
			return wrap("failed to list the open transactions", err)
		}
		if len(open) > openTransactionsMax {
			return errTooManyOpen
		}
	}
	if search {
		if err := l.findOrphans(ctx, d, open); err != nil {
			return err
		}
	}
	if len(txns.orphans) > 1 && d.hasHole() {
		if err := l.sortOrphans(ctx, d); err != nil {
			return err
		}
	}
	if len(txns.orphans) == 0 && !emptied {
		return nil
	}
	return d.rewrite(ctx, open)
}

// findOrphans runs after the fetch. If the source has a batch of a transaction now, it had the marker then.
func (l *link) findOrphans(ctx context.Context, d *delivery, open []partition.OpenTransaction) error {
	txns := &d.cursor.txns
	for _, t := range open {
		if txns.index(t.ProducerID) >= 0 {
			continue
		}
		found := false
		err := l.scan(ctx, &d.read, t.First, d.local.end, func(h batch.Header) bool {
			found = h.ProducerID == t.ProducerID
			return !found
		})
		if err == nil && !found {
			o := orphan{OpenTransaction: t}
			o.exposed, err = d.scanExposed(ctx, t)
			txns.orphans = append(txns.orphans, o)
		}
		if err != nil {
			return err
		}
	}
	txns.checked = d.sent
	return nil
}

func (t *transactions) index(pid int64) int {
	return slices.IndexFunc(t.orphans, func(o orphan) bool { return o.ProducerID == pid })
}

// scanExposed reports whether the copy has a substitute marker after the transaction's last batch. Only a hole that was
// filled with those can have left an orphan open.
func (d *delivery) scanExposed(ctx context.Context, t partition.OpenTransaction) (exposed bool, err error) {
	local, err := d.log.State(ctx)
	if err != nil {
		return false, err
	}
	_, err = d.log.Walk(ctx, max(t.First, local.LogStart), local.End, func(b batch.Batch) error {
		h := b.Header()
		// Each batch of the transaction's producer resets the result.
		exposed = h.ProducerID != t.ProducerID && (exposed || (h.Control() && isSynthetic(h)))
		return nil
	})
	return exposed, err
}

// sortOrphans reads ahead, and sorts the orphans by how soon they need a free offset.
func (l *link) sortOrphans(ctx context.Context, d *delivery) error {
	// These deadlines sort after all real offsets.
	const (
		unseen = math.MaxInt64 - 1 // the scan has found no batch of the orphan's producer
		never  = math.MaxInt64
	)
	orphans := d.cursor.txns.orphans
	missing := map[int64]*orphan{}
	var bytes int64
	for i := range orphans {
		if o := &orphans[i]; o.deadline == 0 {
			o.deadline = unseen
			missing[o.ProducerID] = o
		}
	}
	if len(missing) == 0 {
		return nil
	}
	err := l.scan(ctx, &d.read, d.local.end, d.source.stable, func(h batch.Header) bool {
		if o := missing[h.ProducerID]; o != nil {
			o.deadline = h.BaseOffset
			if h.Control() {
				o.deadline = never // This marker can be replaced, so the orphan needs no offset of a hole.
			}
			delete(missing, h.ProducerID)
		}
		bytes += h.Size()
		return len(missing) > 0 && bytes < lookaheadBytesMax
	})
	slices.SortStableFunc(orphans, func(a, b orphan) int { return cmp.Compare(a.deadline, b.deadline) })
	return err
}

// rewriter builds the batches of a delivery with substitute markers.
type rewriter struct {
	*transactions
	open  map[int64]int32 // coordinator epochs of the producers whose open transactions have records
	next  int64           // the offset after out
	epoch int32           // the leader epoch at that offset
	out   []batch.Batch
}

func (d *delivery) rewrite(ctx context.Context, open []partition.OpenTransaction) (err error) {
	w := rewriter{transactions: &d.cursor.txns, open: map[int64]int32{}, next: d.local.end}
	if w.epoch, err = d.log.EpochAt(ctx, d.local.end); err != nil {
		return err
	}
	for _, t := range open {
		w.open[t.ProducerID] = t.CoordinatorEpoch
	}
	for _, b := range d.batches {
		if err := w.add(b); err != nil {
			return err
		}
	}
	w.fill(d.holeEnd)
	d.batches = w.out
	return nil
}

// fill aborts orphans in the hole before end, if there is one.
func (w *rewriter) fill(end int64) {
	if w.next >= end {
		return
	}
	for ; w.next < end && len(w.orphans) > 0; w.next++ {
		o := w.orphans[0]
		w.out = append(w.out, abortMarker(o.OpenTransaction, w.next, w.epoch))
		w.orphans = w.orphans[1:]
		delete(w.open, o.ProducerID)
	}
	for i := range w.orphans {
		w.orphans[i].exposed = true
	}
}

func (w *rewriter) add(b batch.Batch) error {
	h := b.Header()
	w.fill(h.BaseOffset)
	if h.Transactional() {
		var err error
		if b, err = w.track(b); err != nil {
			return err
		}
	}
	w.out = append(w.out, b)
	w.next = h.LastOffset() + 1
	w.epoch = h.LeaderEpoch
	return nil
}

// track applies a transactional batch to the open transactions and the orphans. It returns the batch to import, which
// is an abort marker in place of an emptied marker, or of the next marker of an exposed orphan's producer.
func (w *rewriter) track(b batch.Batch) (batch.Batch, error) {
	h := b.Header()
	coordinatorEpoch, open := w.open[h.ProducerID]
	exposed := false
	if i := w.index(h.ProducerID); i >= 0 {
		exposed = w.orphans[i].exposed
		coordinatorEpoch = w.orphans[i].CoordinatorEpoch
		w.orphans = slices.Delete(w.orphans, i, i+1)
	}
	switch {
	case h.Control():
		if exposed || (open && h.RecordCount == 0) {
			t := partition.OpenTransaction{
				ProducerID:       h.ProducerID,
				Epoch:            h.ProducerEpoch,
				CoordinatorEpoch: coordinatorEpoch,
			}
			b = abortMarker(t, h.LastOffset(), h.LeaderEpoch)
		}
		delete(w.open, h.ProducerID)
	case exposed:
		return b, fmt.Errorf("%w (producer %d); abort the copy, delete its topic, and start again", errNoOffset, h.ProducerID)
	case h.RecordCount > 0:
		w.open[h.ProducerID] = coordinatorEpoch
	}
	return b, nil
}

// abortMarker returns a substitute marker. It has no timestamp, which distinguishes it from the source's markers.
func abortMarker(t partition.OpenTransaction, offset int64, leaderEpoch int32) batch.Batch {
	marker := batch.Marker{CoordinatorEpoch: t.CoordinatorEpoch}
	data, err := batch.BuildMarker(nil, t.ProducerID, t.Epoch, marker, batch.NoTimestamp)
	b, parseErr := batch.Parse(data)
	if err := cmp.Or(err, parseErr); err != nil {
		panic("BUG: invalid abort marker: " + err.Error())
	}
	b.Patch(offset, leaderEpoch)
	return b
}

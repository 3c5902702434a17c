package pidstore

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"sort"

	"ottla/internal/storage/coldstate"
	"ottla/internal/storage/producer"
)

// The cold store keeps a partition's transactions under the following byte keys. first is the offset of the first
// batch, last is the offset of the marker, and all integers are big endian.
//
//	'a' last(8)                 -> producer id(8) first(8) stable(8)   an aborted transaction; see Aborted
//	'p' producer id(8) last(8)  -> first(8)                            the same, by producer, for compaction
//	'o' first(8)                -> empty                               an open transaction
const (
	spaceAborted           = 'a'
	spaceAbortedByProducer = 'p'
	spaceOpen              = 'o'

	txnKeyBytes  = 1 + 8
	abortedBytes = 3 * 8
	// txnBatchBytes estimates the bytes that the transaction keys of one append add to a cold store batch.
	txnBatchBytes = 4 * 96
)

func txnKey(space byte, offset int64) []byte {
	return binary.BigEndian.AppendUint64(append(make([]byte, 0, txnKeyBytes), space), uint64(offset))
}

// Aborted is an aborted transaction. Consumers with read_committed skip its records.
type Aborted struct {
	PID         int64
	First, Last int64 // offsets of the first batch and of the abort marker
	// Stable is the first offset of the oldest transaction that was still open after this marker or, if there was none,
	// the offset after the marker. No transaction that completed later has a batch before Stable.
	Stable int64
}

func (a *Aborted) encode() []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, abortedBytes), uint64(a.PID))
	b = binary.BigEndian.AppendUint64(b, uint64(a.First))
	return binary.BigEndian.AppendUint64(b, uint64(a.Stable))
}

// producerKey returns the key under which compaction looks up a producer's aborted transaction.
func producerKey(pid, last int64) []byte {
	return binary.BigEndian.AppendUint64(txnKey(spaceAbortedByProducer, pid), uint64(last))
}

// put adds the aborted transaction to a cold store batch under two keys: by marker offset, and by producer id.
func (a *Aborted) put(b *coldstate.Batch, num uint64) {
	b.PutBytes(num, txnKey(spaceAborted, a.Last), a.encode())
	b.PutBytes(num, producerKey(a.PID, a.Last), binary.BigEndian.AppendUint64(nil, uint64(a.First)))
}

// remove makes a cold store batch delete the two keys that put wrote.
func (a *Aborted) remove(b *coldstate.Batch, num uint64) {
	b.DeleteBytes(num, txnKey(spaceAborted, a.Last))
	b.DeleteBytes(num, producerKey(a.PID, a.Last))
}

func decodeAborted(key, val []byte) (a Aborted, err error) {
	if len(key) != txnKeyBytes || len(val) != abortedBytes {
		return a, fmt.Errorf("%w: aborted transaction %x: %x", producer.ErrCorruptEntry, key, val)
	}
	at := func(b []byte) int64 { return int64(binary.BigEndian.Uint64(b)) }
	return Aborted{PID: at(val), First: at(val[8:]), Last: at(key[1:]), Stable: at(val[16:])}, nil
}

// transactions tracks a partition's undecided and aborted transactions for read_committed consumers. A transaction is
// undecided until its marker is below the high watermark.
//
// Only some open transactions are in memory: the oldest, which determine the last stable offset, and those that are not
// in the cold store yet. The others are evicted, and reloaded from the cold store when the oldest have completed.
type transactions struct {
	spans []span
	// evictedFrom is the offset from which open transactions may have been evicted from memory to the cold store, or
	// noneEvicted. Every undecided transaction that starts below this offset is in t.spans. One that starts at or after
	// it may be missing from t.spans while it is open. Its marker puts it back there until the cold store no longer
	// lists it as open.
	evictedFrom int64
	aborted     []Aborted // not yet in the cold store; sorted by Last
}

const (
	noneEvicted = math.MaxInt64
	// openKeptDefault is the number of open transactions per partition that stay in memory when the others are evicted
	// to the cold store. Each takes 16 bytes. Eviction starts at twice this number.
	openKeptDefault = 64
)

// span is the offset range of a transaction. first is the offset of its first batch, and end is the offset after its
// marker, or 0 while it is open. The transaction is undecided until its marker is below the high watermark. Spans are
// sorted by first; two can have the same first offset after a failed append.
type span struct{ first, end int64 }

// search returns the index of the first span that starts at or after the given offset.
func (t *transactions) search(first int64) int {
	return sort.Search(len(t.spans), func(i int) bool { return t.spans[i].first >= first })
}

// find returns the index of the open span that starts at first, or -1.
func (t *transactions) find(first int64) int {
	for i := t.search(first); i < len(t.spans) && t.spans[i].first == first; i++ {
		if t.spans[i].end == 0 {
			return i
		}
	}
	return -1
}

func (t *transactions) begin(first int64) { t.spans = append(t.spans, span{first: first}) }

func (t *transactions) cancel(first int64) {
	if i := t.find(first); i >= 0 {
		t.spans = slices.Delete(t.spans, i, i+1)
	}
}

// finish completes the transaction that starts at first with a marker at last. It returns the value for Aborted.Stable.
func (t *transactions) finish(first, last int64) (stable int64) {
	if i := t.find(first); i >= 0 {
		t.spans[i].end = last + 1
	} else if first >= t.evictedFrom {
		t.spans = slices.Insert(t.spans, t.search(first), span{first, last + 1})
	}
	stable = min(last+1, t.evictedFrom)
	for _, s := range t.spans {
		if s.end == 0 {
			return min(s.first, stable)
		}
	}
	return stable
}

// stable returns the last stable offset, given the high watermark (committed). It also drops the leading spans whose
// markers are below the high watermark. The result may be too low while the oldest open transactions are evicted.
func (t *transactions) stable(committed int64) int64 {
	for len(t.spans) > 0 && t.spans[0].first < t.evictedFrom {
		if s := t.spans[0]; s.end == 0 || s.end > committed {
			return min(s.first, committed)
		}
		t.spans = t.spans[1:]
	}
	if len(t.spans) == 0 {
		t.spans = nil
	}
	return min(t.evictedFrom, committed)
}

// oldestEvicted reports whether the exact last stable offset requires reading the cold store.
func (t *transactions) oldestEvicted() bool {
	return t.evictedFrom != noneEvicted && (len(t.spans) == 0 || t.spans[0].first >= t.evictedFrom)
}

// reachedCold is called when the cold store is up to date below the given offset. If at least 2*kept transactions are
// in memory, it evicts all except the oldest and those whose current state is not in the cold store yet.
func (t *transactions) reachedCold(end int64, kept int) {
	t.stable(end) // drop the leading decided spans, which would mislead oldestEvicted
	if len(t.spans) < 2*kept {
		return
	}
	spans := make([]span, 0, kept)
	for _, s := range t.spans {
		if s.end > 0 && s.end <= end {
			continue // the transaction is decided, so drop it
		}
		isOpenInCold := s.end == 0 && s.first < end
		if isOpenInCold && (len(spans) >= kept || s.first >= t.evictedFrom) {
			t.evictedFrom = min(t.evictedFrom, s.first)
		} else {
			spans = append(spans, s)
		}
	}
	t.spans = spans
}

// restore puts evicted open transactions back into memory, given their first offsets as read from the cold store. The
// argument next is the offset from which transactions remain evicted.
func (t *transactions) restore(open []int64, next int64) {
	for _, first := range open {
		// Do not replace a span that is already in memory. It may record a marker that has not reached the cold store.
		if i := t.search(first); i == len(t.spans) || t.spans[i].first != first {
			t.spans = slices.Insert(t.spans, i, span{first: first})
		}
	}
	t.evictedFrom = next
}

// Stable returns the last stable offset, given the high watermark (committed). It does no I/O. If the exact result
// requires a read of the cold store, Stable returns a lower offset and schedules that read in the background. When the
// read is done, StableMoved is called on the owner that was registered with SetOwner.
func (p *Partition) Stable(committed int64) int64 {
	offset, _ := p.stable(committed)
	return offset
}

func (p *Partition) stable(committed int64) (offset int64, exact bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.txns == nil {
		return committed, true
	}
	offset = p.mu.txns.stable(committed)
	exact = !p.mu.txns.oldestEvicted()
	if !exact {
		p.mu.urgent = true
		p.queueLocked()
	}
	return offset, exact
}

// AwaitStable waits until Stable can return the exact last stable offset for the given high watermark (committed),
// rather than a lower bound. It returns early if ctx is done, the partition is dropped, or the store fails.
func (p *Partition) AwaitStable(ctx context.Context, committed int64) {
	for {
		progress := p.s.applier.progress.wait()
		if _, exact := p.stable(committed); exact || p.dropped.Load() {
			return
		}
		select {
		case <-progress:
		case <-p.s.fatal.ch:
			return
		case <-ctx.Done():
			return
		}
	}
}

// reachedCold is called when the cold store is up to date below the offset end. It evicts or reloads open transactions
// as needed. Only the applier calls it, so the open transactions in the cold store cannot change concurrently.
func (p *Partition) reachedCold(end int64) {
	p.mu.Lock()
	p.mu.written = max(p.mu.written, end)
	t := p.mu.txns
	from := int64(noneEvicted)
	if t != nil {
		t.reachedCold(end, p.s.openKept)
		if t.oldestEvicted() {
			from = t.evictedFrom
		}
	}
	p.mu.Unlock()
	if from == noneEvicted {
		return
	}
	open, next, err := p.readOpen(from, p.s.openKept)
	if err != nil {
		p.s.logger.Warn("failed to read open transactions; read_committed consumers wait until a retry succeeds", "partition", p.name(), "error", err)
		return // the next call to Stable triggers a retry
	}
	p.mu.Lock()
	t.restore(open, next)
	p.mu.Unlock()
	if p.owner != nil {
		p.owner.StableMoved()
	}
}

// Begin records that the batch about to be appended at offset starts a transaction. Call it after Check has returned
// producer.Begin and before the append, so that no consumer sees the batch before its transaction is tracked.
func (p *Partition) Begin(pin *Pin, offset int64) {
	n := p.s.slab.node(pin.node)
	sh := p.s.shard(n.hash)
	sh.mu.Lock()
	open := n.state == known && n.ahead.Txn.Open
	sh.mu.Unlock()
	if open {
		return // a transaction of an earlier epoch is still open, and one marker will end both
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.txnsLocked().begin(offset)
	pin.begins = offset + 1
}

func (p *Partition) txnsLocked() *transactions {
	if p.mu.txns == nil {
		p.mu.txns = &transactions{evictedFrom: noneEvicted}
	}
	return p.mu.txns
}

// endedLocked records the marker at offset last, which ends the transaction that started at first.
func (p *Partition) endedLocked(pid, first int64, in producer.Incoming, last int64) {
	t := p.txnsLocked()
	stable := t.finish(first, last)
	if in.Marker == producer.Abort {
		t.aborted = append(t.aborted, Aborted{PID: pid, First: first, Last: last, Stable: stable})
	}
}

// putAborted adds to b the transaction that the marker at offset last aborted, if there is one.
func (p *Partition) putAborted(b *coldstate.Batch, last int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.txns == nil {
		return
	}
	if i := p.mu.txns.findAborted(last); i < len(p.mu.txns.aborted) && p.mu.txns.aborted[i].Last == last {
		p.mu.txns.aborted[i].put(b, p.num)
	}
}

// findAborted returns the index of the first aborted transaction whose marker is at or after last.
func (t *transactions) findAborted(last int64) int {
	return sort.Search(len(t.aborted), func(i int) bool { return t.aborted[i].Last >= last })
}

// abortedApplied drops the aborted transactions with markers up to last from memory, because they are now in the cold
// store.
func (p *Partition) abortedApplied(last int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t := p.mu.txns; t != nil {
		t.aborted = t.aborted[t.findAborted(last+1):]
		if len(t.aborted) == 0 {
			t.aborted = nil
		}
	}
}

// putOpen updates the cold store's index of open transactions when a producer entry changes. before and after are the
// entry's old and new Txn.OpenAt.
func putOpen(b *coldstate.Batch, num uint64, before, after int64) {
	if before == after {
		return
	}
	if before > 0 {
		b.DeleteBytes(num, txnKey(spaceOpen, before-1))
	}
	if after > 0 {
		b.PutBytes(num, txnKey(spaceOpen, after-1), nil)
	}
}

// loadOpen loads the oldest open transactions. The cold store must be up to date with the end of the log.
func (p *Partition) loadOpen() (*transactions, error) {
	t := new(transactions) // evictedFrom is 0, so all transactions start out evicted
	return t, p.restoreOpen(t)
}

// restoreOpen loads the oldest evicted transactions into t, which must not be shared with other goroutines.
func (p *Partition) restoreOpen(t *transactions) error {
	open, next, err := p.readOpen(t.evictedFrom, p.s.openKept)
	if err == nil {
		t.restore(open, next)
	}
	return err
}

// readOpen reads from the cold store the first offsets of up to limit open transactions, starting at from. next is
// the first offset of the following one, or noneEvicted.
func (p *Partition) readOpen(from int64, limit int) (open []int64, next int64, err error) {
	next = noneEvicted
	err = p.scanTxns(spaceOpen, from, func(key, _ []byte) (bool, error) {
		if len(key) != txnKeyBytes {
			return false, fmt.Errorf("%w: open transaction %x", producer.ErrCorruptEntry, key)
		}
		first := int64(binary.BigEndian.Uint64(key[1:]))
		if len(open) >= limit {
			next = first
			return false, nil
		}
		open = append(open, first)
		return true, nil
	})
	return open, next, err
}

// scanTxns calls fn for the keys of one key space, starting at offset, until fn returns false.
func (p *Partition) scanTxns(space byte, offset int64, fn func(key, val []byte) (more bool, err error)) error {
	visit := func(key, val []byte) ([]byte, error) {
		more, err := fn(key, val)
		if !more {
			return []byte{space + 1}, err // skip past the key space to end the scan
		}
		return nil, err
	}
	from := txnKey(space, offset)
	for more := true; more; {
		var err error
		from, more, err = p.s.cold.ScanBytes(p.num, []byte{space}, from, sweepChunk, visit)
		if err != nil {
			return fmt.Errorf("%s: %w: %w", p.name(), ErrColdRead, err)
		}
	}
	return nil
}

// Aborted returns the aborted transactions that overlap [from, to). The range must be below the last stable offset.
func (p *Partition) Aborted(from, to int64) (out []Aborted, err error) {
	err = p.EachAborted(from, func(a Aborted) (bool, error) {
		if a.First < to {
			out = append(out, a)
		}
		return a.Stable < to, nil
	})
	return out, err
}

// EachAborted calls fn for each aborted transaction whose marker is at or after from, in marker order, until fn returns
// false.
func (p *Partition) EachAborted(from int64, fn func(Aborted) (more bool, err error)) error {
	var recent []Aborted
	p.mu.Lock()
	if p.mu.txns != nil {
		recent = slices.Clone(p.mu.txns.aborted)
	}
	p.mu.Unlock()
	// A transaction leaves memory only after it is in the cold store, so none is missed. It may be in both places, so
	// track the next marker offset to avoid reporting it twice.
	next := from
	more := true
	err := p.scanTxns(spaceAborted, from, func(key, val []byte) (bool, error) {
		a, err := decodeAborted(key, val)
		if err == nil {
			next = a.Last + 1
			more, err = fn(a)
		}
		return more, err
	})
	for i := 0; i < len(recent) && more && err == nil; i++ {
		if recent[i].Last >= next {
			more, err = fn(recent[i])
		}
	}
	return err
}

// NextAborted returns the producer's first aborted transaction whose marker is at or after offset.
func (p *Partition) NextAborted(pid, offset int64) (a Aborted, found bool, err error) {
	p.mu.Lock() // Check memory first, so that a transaction that concurrently moves to the cold store is not missed.
	if p.mu.txns != nil {
		recent := p.mu.txns.aborted[p.mu.txns.findAborted(offset):]
		if i := slices.IndexFunc(recent, func(r Aborted) bool { return r.PID == pid }); i >= 0 {
			a = recent[i]
			found = true
		}
	}
	p.mu.Unlock()
	visit := func(key, val []byte) ([]byte, error) {
		if len(key) != txnKeyBytes+8 || len(val) != 8 {
			return nil, fmt.Errorf("%w: aborted transaction %x: %x", producer.ErrCorruptEntry, key, val)
		}
		a = Aborted{
			PID:   pid,
			First: int64(binary.BigEndian.Uint64(val)),
			Last:  int64(binary.BigEndian.Uint64(key[txnKeyBytes:])),
		}
		found = true
		return nil, nil
	}
	_, _, err = p.s.cold.ScanBytes(p.num, txnKey(spaceAbortedByProducer, pid), producerKey(pid, offset), 1, visit)
	if err != nil {
		return Aborted{}, false, fmt.Errorf("%s: %w: %w", p.name(), ErrColdRead, err)
	}
	return a, found, nil
}

// ForgettingAborted signals to concurrent readers that aborted transactions are about to be deleted, by incrementing
// the counter that Forgetting returns. Call it once the batches of those transactions can no longer be read from the
// log, and before ForgetAborted.
func (p *Partition) ForgettingAborted() { p.forgetting.Add(1) }

// Forgetting returns a counter that ForgettingAborted increments. A caller that reads batches and then looks up their
// aborted transactions must repeat both steps if the counter changed in between, because those transactions may have
// been deleted.
func (p *Partition) Forgetting() uint32 { return p.forgetting.Load() }

// ForgetAborted deletes aborted transactions that have no batches left in the log. The deletion is durable only after
// FlushForgotten.
func (p *Partition) ForgetAborted(gone []Aborted) error {
	for chunk := range slices.Chunk(gone, p.s.applier.chunk) {
		err := p.s.applier.do(func(b *coldstate.Batch) error {
			if p.dropped.Load() {
				return nil
			}
			for i := range chunk {
				chunk[i].remove(b, p.num)
			}
			return p.s.applier.commitBatch(b)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// forgetAborted deletes up to limit aborted transactions whose markers are in [from, logStart). It returns their number
// and the offset at which to resume.
func (s *Store) forgetAborted(p *Partition, from, logStart int64, limit int) (n int, next int64, err error) {
	var gone []Aborted
	next = logStart
	err = p.scanTxns(spaceAborted, from, func(key, val []byte) (bool, error) {
		a, err := decodeAborted(key, val)
		if err != nil || a.Last >= logStart {
			return false, err
		}
		gone = append(gone, a)
		if len(gone) == limit {
			next = a.Last + 1
		}
		return len(gone) < limit, nil
	})
	if err != nil {
		return 0, from, err
	}
	return len(gone), next, p.ForgetAborted(gone)
}

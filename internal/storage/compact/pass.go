package compact

import (
	"errors"
	"fmt"
	"time"

	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logfile"
)

// Rules holds the settings and callbacks that a partition supplies for the compaction of its log.
type Rules struct {
	Now time.Time // the reference time for compaction lags and delete horizons
	Map *OffsetMap
	// TombstonesBelow limits the removal of tombstones. Those at or after this offset are kept, regardless of their
	// delete horizon.
	TombstonesBelow int64
	// KeepEmpty reports whether to keep the header of a producer's batch or transaction marker that has no records
	// left. To decide, it may call live, which reports whether any record of the batch at baseOffset survives this
	// pass. If KeepEmpty is nil, no headers are kept for the sake of producer state.
	KeepEmpty func(h batch.Header, live func(baseOffset int64) (bool, error)) (bool, error)
	// Aborted reports whether a batch belongs to an aborted transaction. The records of such a batch are removed, and
	// do not supersede earlier ones. Aborted is called only for completed transactions. If Aborted is nil, all
	// transactions count as committed.
	Aborted func(h batch.Header) (bool, error)
	// Emptied is called for each transaction marker whose transaction has no batches left in the log. The marker is
	// removed delete.retention.ms later. If Emptied is nil, markers are kept forever.
	Emptied func(marker batch.Header) error
}

// Options configures one compaction pass.
type Options struct {
	Rules
	RetentionMillis int64 // delete.retention.ms
	// FirstDirty is the offset at which the previous pass ended. Keys before it are not added to the offset map.
	FirstDirty int64
	// End is the offset after the last batch to copy. That batch's header is always kept, because it marks the end of
	// the log if nothing follows.
	End int64
	// Read returns the batch that contains offset, possibly followed by others. It returns no bytes if there is no such
	// batch.
	Read func(offset int64) ([]byte, error)
}

// Stats counts the records that compaction kept and removed.
type Stats struct {
	Kept         int64 // records kept
	Superseded   int64 // records removed because a later one has the same key
	Tombstones   int64 // tombstones removed
	KeyLess      int64 // records removed because they have no key
	Aborted      int64 // records removed because their transaction was aborted
	Markers      int64 // transaction markers removed
	EmptyBatches int64 // batches kept as a header without records
}

// Writer receives the retained batches, in log order.
type Writer interface {
	// Add writes the batch b, whose decoded header is h. b is valid only during the call.
	Add(h batch.Header, b []byte) error
}

// ErrMapFull reports that a key did not fit into the offset map, which ends the indexing phase.
var ErrMapFull = errors.New("compact: offset map is full")

// Pass compacts a log once, in two phases. First, the caller passes the dirty batches to Index, which builds the offset
// map. Then it passes all batches up to IndexedEnd to Copy.
type Pass struct {
	opts     Options
	stats    *Stats
	indexer  batch.Filter
	selector selector
	open     openTxns
	hashes   []uint64 // see DirtyHashes
}

// NewPass clears the offset map, and returns a pass that adds its counts to stats.
func NewPass(o Options, stats *Stats) *Pass {
	o.Map.clear()
	p := &Pass{opts: o, stats: stats, selector: newSelector(o.Rules)}
	p.indexer.Keep = p.indexRecord
	return p
}

// Index records the last offset of each key of b in the offset map. If it returns ErrMapFull, only a part of b was
// indexed.
func (p *Pass) Index(b batch.Batch) error {
	m, h := p.opts.Map, b.Header()
	skip := h.LastOffset() < p.opts.FirstDirty || h.Control()
	var err error
	if !skip {
		skip, err = p.aborted(h)
	}
	if skip || err != nil {
		m.latest = max(m.latest, h.LastOffset())
		return err
	}
	if err := p.indexer.Walk(b); err != nil {
		return fmt.Errorf("%w: batch at offset %d: %w", logfile.ErrCorrupt, h.BaseOffset, err)
	}
	if m.overflow {
		return ErrMapFull // m.latest must not cover the keys that did not fit.
	}
	m.latest = max(m.latest, h.LastOffset())
	return nil
}

func (p *Pass) indexRecord(offset int64, key []byte, _ bool) bool {
	m := p.opts.Map
	if m.overflow {
		return true
	}
	if key != nil && offset >= p.opts.FirstDirty && !m.put(key, offset) {
		return true
	}
	if len(p.hashes) < min(m.used, dirtyHashesMax) { // the key is new
		p.hashes = append(p.hashes, logfile.KeyHash(key))
	}
	m.latest = max(m.latest, offset)
	return true
}

// MarkIndexed records that all offsets before end are indexed, including any gap after the last batch.
func (p *Pass) MarkIndexed(end int64) { p.opts.Map.latest = max(p.opts.Map.latest, end-1) }

// IndexedEnd returns the first offset that the offset map does not cover.
func (p *Pass) IndexedEnd() int64 { return p.opts.Map.latest + 1 }

// aborted reports whether a batch holds records of an aborted transaction.
func (p *Pass) aborted(h batch.Header) (bool, error) {
	if !h.Transactional() || h.Control() || p.opts.Aborted == nil {
		return false, nil
	}
	return p.opts.Aborted(h)
}

// Copy writes the retained records of b to w, and reports whether the batch is unchanged.
func (p *Pass) Copy(b batch.Batch, w Writer) (same bool, err error) {
	h := b.Header()
	if h.Control() {
		return p.copyMarker(b, w)
	}
	if h.Transactional() {
		p.open.batch(h.ProducerID)
	}
	if h.BaseOffset > p.opts.Map.latest { // The offset map does not cover the batch.
		return true, p.keep(b, w)
	}
	aborted, err := p.aborted(h)
	if err != nil {
		return false, err
	}
	if aborted {
		p.stats.Aborted += int64(h.RecordCount)
		return p.addEmpty(b, w)
	}
	p.selector.begin(h, p.opts.RetentionMillis)
	p.selector.counts = p.stats
	out, result, err := p.selector.filter.Apply(p.selector.buf[:0], b)
	p.selector.counts = nil
	if err != nil {
		return false, fmt.Errorf("%w: batch at offset %d: %w", logfile.ErrCorrupt, h.BaseOffset, err)
	}
	p.selector.buf = out
	p.stats.Kept += int64(result.Kept)
	if result.Kept > 0 {
		g, err := batch.DecodeHeader(out)
		if err != nil {
			return false, err
		}
		return result.Unchanged, w.Add(g, out)
	}
	return p.addEmpty(b, w)
}

// keep writes a batch unchanged.
func (p *Pass) keep(b batch.Batch, w Writer) error {
	h := b.Header()
	p.stats.Kept += int64(h.RecordCount)
	return w.Add(h, b.Bytes())
}

// addEmpty writes a batch without its records if its header must be kept, and otherwise drops it.
func (p *Pass) addEmpty(b batch.Batch, w Writer) (same bool, err error) {
	h := b.Header()
	keep, err := p.keepEmpty(h)
	if err != nil || !keep {
		return false, err
	}
	p.stats.EmptyBatches++
	if h.RecordCount == 0 {
		return true, w.Add(h, b.Bytes())
	}
	p.selector.buf = batch.AppendEmpty(p.selector.buf[:0], h)
	g, err := batch.DecodeHeader(p.selector.buf)
	if err != nil {
		return false, err
	}
	return false, w.Add(g, p.selector.buf)
}

// keepEmpty reports whether to keep the header of a batch without records. The last header marks the end of the log,
// and the headers of a producer's most recent batches preserve its sequence numbers.
func (p *Pass) keepEmpty(h batch.Header) (bool, error) {
	switch {
	case h.LastOffset()+1 == p.opts.End:
		return true, nil
	case !h.HasProducer() || p.opts.KeepEmpty == nil:
		return false, nil
	}
	return p.opts.KeepEmpty(h, p.live)
}

// live reports whether this pass keeps any record of the batch at baseOffset.
func (p *Pass) live(baseOffset int64) (bool, error) {
	if baseOffset > p.opts.Map.latest {
		return true, nil
	}
	b, err := p.opts.Read(baseOffset)
	if err != nil || len(b) == 0 {
		return false, err
	}
	v, err := batch.Parse(b)
	if err != nil {
		return false, fmt.Errorf("%w: batch at offset %d: %w", logfile.ErrCorrupt, baseOffset, err)
	}
	h := v.Header()
	if h.BaseOffset != baseOffset || h.RecordCount == 0 || h.Control() {
		return false, nil
	}
	if aborted, err := p.aborted(h); aborted || err != nil {
		return false, err
	}
	s := newSelector(p.opts.Rules)
	s.begin(h, p.opts.RetentionMillis)
	found := false
	keep := s.filter.Keep
	s.filter.Keep = func(offset int64, key []byte, hasValue bool) bool {
		found = found || keep(offset, key, hasValue)
		return true
	}
	if err := s.filter.Walk(v); err != nil {
		return false, fmt.Errorf("%w: batch at offset %d: %w", logfile.ErrCorrupt, baseOffset, err)
	}
	return found, nil
}

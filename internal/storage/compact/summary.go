package compact

import (
	"fmt"
	"maps"
	"slices"

	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logfile"
)

// dirtyHashesMax limits the dirty keys that a pass looks up in filters, to 512 KiB. With more, nearly every filter
// would report one of them.
const dirtyHashesMax = 1 << 16

// DirtyHashes returns the sorted logfile.KeyHash of each key in the offset map. ok is false if there are too many. Call
// it after the last Index.
func (p *Pass) DirtyHashes() (hashes []uint64, ok bool) {
	if !slices.IsSorted(p.hashes) {
		slices.Sort(p.hashes)
	}
	return p.hashes, len(p.hashes) == p.opts.Map.used
}

// MustVisit reports whether the pass may change the next segment even if that holds no dirty key.
func (p *Pass) MustVisit(s *logfile.Summary) bool {
	return p.selector.now >= min(s.TombstoneAt, s.VisitAt) || slices.ContainsFunc(s.Closed, func(pid int64) bool {
		_, open := p.open.pids[pid]
		return !open // the earlier batches are gone, so the marker may be next
	})
}

// Skip takes the place of Copy for all batches of a segment that remains unchanged.
func (p *Pass) Skip(s *logfile.Summary) {
	for _, pid := range s.Closed {
		p.open.marker(pid)
	}
	for _, pid := range s.Open {
		p.open.batch(pid)
	}
}

// Entered is the set of producers whose transactions are open at the start of a segment.
type Entered map[int64]struct{}

// Enter returns the transactions that are open before the next batch.
func (p *Pass) Enter() Entered { return maps.Clone(p.open.pids) }

// Summarizer builds the key file of a segment from the batches that a pass retains.
type Summarizer struct {
	summary logfile.Summary
	filter  *logfile.KeyFilter
	walker  batch.Filter
	entered Entered
	open    openTxns
	horizon int64 // of the batch at hand
	empty   bool  // the segment has a batch without records
}

// NewSummarizer returns a Summarizer for a segment of about bytesMax or less. It does not modify entered.
func NewSummarizer(base, bytesMax int64, entered Entered) *Summarizer {
	z := &Summarizer{filter: logfile.NewKeyFilter(base, bytesMax), entered: maps.Clone(entered)}
	z.summary.Base = base
	z.summary.TombstoneAt = logfile.Never
	z.summary.VisitAt = logfile.Never
	z.walker.Keep = func(_ int64, key []byte, hasValue bool) bool {
		z.filter.Add(key)
		if !hasValue {
			z.summary.TombstoneAt = min(z.summary.TombstoneAt, z.horizon)
		}
		return true
	}
	return z
}

// Add implements Writer.
func (z *Summarizer) Add(h batch.Header, b []byte) error {
	z.summary.LastPos = z.summary.Size
	z.summary.LastCRC = h.CRC
	z.summary.Size += int64(len(b))
	z.empty = z.empty || h.RecordCount == 0
	z.horizon, _ = h.DeleteHorizon() // without one, the next pass must set it
	if h.Control() {
		z.addMarker(h)
		return nil
	}
	if h.Transactional() {
		z.open.batch(h.ProducerID)
	}
	v, err := batch.ParseTrusted(b)
	if err == nil {
		err = z.walker.Walk(v)
	}
	if err != nil {
		return fmt.Errorf("%w: batch at offset %d: %w", logfile.ErrCorrupt, h.BaseOffset, err)
	}
	return nil
}

func (z *Summarizer) addMarker(h batch.Header) {
	hasBatch := z.open.marker(h.ProducerID)
	if _, earlier := z.entered[h.ProducerID]; earlier {
		delete(z.entered, h.ProducerID)
		z.summary.Closed = append(z.summary.Closed, h.ProducerID)
	} else if !hasBatch && h.Transactional() && h.RecordCount > 0 {
		z.summary.VisitAt = min(z.summary.VisitAt, z.horizon)
	}
}

// Finish returns the summary and the key file of the segment, which ends before the offset end. emptyAt is when to
// check again whether its empty batches are still needed, if it has any.
func (z *Summarizer) Finish(end, emptyAt int64) (*logfile.Summary, []byte) {
	s := z.summary
	s.End = end
	s.Open = slices.Sorted(maps.Keys(z.open.pids))
	if z.empty {
		s.VisitAt = min(s.VisitAt, emptyAt)
	}
	if z.open.overflow || max(len(s.Open), len(s.Closed)) > logfile.SummaryProducersMax {
		s.Open = nil
		s.Closed = nil
		s.VisitAt = 0
	}
	return &s, z.filter.Encode(&s)
}

package compact

import (
	"fmt"

	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logfile"
)

// A marker records the outcome of its transaction, so it is kept as long as any batch of that transaction remains, even
// an empty one. After that, it is kept for another delete.retention.ms, for consumers that read the batches before
// their removal.

// openTxnsMax limits the transactions that a compaction tracks at a time, to about 1 MiB. If more are open at some
// offset, the pass keeps all markers from there on.
const openTxnsMax = 1 << 16

// openTxns tracks, by producer id, the transactions for which compaction has seen a batch but no marker yet.
type openTxns struct {
	pids     map[int64]struct{}
	overflow bool // the limit was exceeded, so pids is incomplete
}

func (m *openTxns) batch(pid int64) {
	if m.pids == nil {
		m.pids = map[int64]struct{}{}
	}
	if _, seen := m.pids[pid]; seen || len(m.pids) < openTxnsMax {
		m.pids[pid] = struct{}{}
	} else {
		m.overflow = true
	}
}

// marker stops tracking the transaction of producer pid, whose marker was reached. It reports whether that transaction
// may still have a batch in the log.
func (m *openTxns) marker(pid int64) bool {
	_, seen := m.pids[pid]
	delete(m.pids, pid)
	return seen || m.overflow
}

// copyMarker implements Copy for a control batch.
func (p *Pass) copyMarker(b batch.Batch, w Writer) (same bool, err error) {
	h := b.Header()
	if p.open.marker(h.ProducerID) || !h.Transactional() || p.opts.Emptied == nil || h.BaseOffset > p.opts.Map.latest {
		return true, p.keep(b, w)
	}
	if h.RecordCount == 0 {
		return p.addEmpty(b, w)
	}
	if err := p.opts.Emptied(h); err != nil {
		return false, err
	}
	if horizon, set := h.DeleteHorizon(); set && p.selector.now >= horizon {
		p.stats.Markers++
		return p.addEmpty(b, w)
	}
	filter := batch.Filter{
		Keep:    func(int64, []byte, bool) bool { return true },
		Horizon: deleteHorizon(p.selector.now, p.opts.RetentionMillis),
	}
	out, result, err := filter.Apply(p.selector.buf[:0], b)
	if err != nil {
		return false, fmt.Errorf("%w: marker at offset %d: %w", logfile.ErrCorrupt, h.BaseOffset, err)
	}
	p.selector.buf = out
	p.stats.Kept += int64(result.Kept)
	if h, err = batch.DecodeHeader(out); err != nil {
		return false, err
	}
	return result.Unchanged, w.Add(h, out)
}

package seglog

import (
	"fmt"
	"slices"
)

// noticeGap reports the offsets [from, to), which a read did not find before the segment that starts at to, unless
// compaction or a copy may have left them out. Opening a log cannot find such a gap without reading every segment.
func (l *Log) noticeGap(from, to int64) {
	if l.store.ordered {
		return // A cluster's volume reports its missing objects itself.
	}
	if from >= to || from < max(l.cleaned.Load(), l.sparse.Load()) {
		return
	}
	if !l.trimMu.TryLock() {
		return // A read must not wait for a trim. The next one that gets here reports the gap.
	}
	defer l.trimMu.Unlock()
	if from >= max(l.holes, l.jump, l.start.Load()) && !slices.Contains(l.gapEnds, to) {
		l.reportMissing(from, to)
	}
}

// reportMissing counts and logs the loss of the offsets [from, to). The caller holds trimMu, or is opening the log.
func (l *Log) reportMissing(from, to int64, where ...any) {
	l.gapEnds = append(l.gapEnds, to)
	l.store.metrics.MissingOffsets.Add(float64(to - from))
	l.store.logger.Error("acknowledged records are missing from the disk; restore a backup, or have the producers resend them",
		append([]any{"partition", l.name, "from", from, "to", to}, where...)...)
}

// noticeMissingHead reports the offsets between the log start, as its file has it, and the first segment.
func (r *recovery) noticeMissingHead() {
	l := r.l
	first := l.mu.segments[0].base
	if !l.store.ordered && first > max(r.fileStart, l.jump) && !r.holeAllowed(r.fileStart, first) {
		l.reportMissing(r.fileStart, first)
	}
}

// recordGap reports the offsets [from, to), which the cleaner did not find, unless they were removed on purpose. After
// the cleaning, neither a read nor a check could tell them from the offsets that compaction has removed.
func (l *Log) recordGap(from, to int64) {
	if l.store.ordered || from >= to {
		return
	}
	l.trimMu.Lock()
	defer l.trimMu.Unlock()
	from = max(from, l.startFile, l.holes, l.jump, l.sparse.Load())
	if from >= to {
		return
	}
	if !slices.Contains(l.gapEnds, to) {
		l.reportMissing(from, to)
	}
	l.store.listLoss(true, fmt.Sprintf("offsets %d to %d of %s were missing when it was compacted", from, to-1, l.name))
}

// ReportCorrupt counts and logs a corrupt batch on a local disk. It does so once for each log, because clients retry.
func (l *Log) ReportCorrupt(err error, where ...any) {
	if l.store.ordered || l.deleted.Load() {
		return
	}
	reported := l.corrupt.Swap(true)
	if reported {
		return
	}
	l.store.metrics.Losses.Inc()
	l.store.logger.Error("a batch on disk is corrupt, and consumers cannot read it; run ottla check to find all corrupt data",
		slices.Concat([]any{"partition", l.name}, where, []any{"error", err})...)
}

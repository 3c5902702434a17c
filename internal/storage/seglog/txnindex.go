package seglog

import (
	"errors"
	"io/fs"

	"ottla/internal/storage/logfile"
)

// A .txnindex file lists, in Kafka's format, the aborted transactions whose markers are in a segment. Ottla never reads
// these files, because the producer state tracks all aborted transactions. They exist for Kafka's tools, and for a
// Kafka broker that takes over the directory. A segment with abort markers gets its file once it is closed. The active
// segment has one only while the log is cleanly closed.

// writeTxnIndexes writes the outstanding .txnindex files of closed segments, and of the active segment too if all is
// set. A failed write is retried when the next segment is closed. The caller must hold trimMu.
func (l *Log) writeTxnIndexes(all bool) {
	if l.abortedTxns == nil || l.deleted.Load() || l.store.isOffline.Load() {
		return
	}
	l.mu.Lock()
	var todo []SegmentInfo
	var segments []*segment
	for i, s := range l.mu.segments {
		if !s.txnIndexed && (all || i+1 < len(l.mu.segments)) {
			todo = append(todo, SegmentInfo{Base: s.base, End: l.segmentEndLocked(i)})
			segments = append(segments, s)
		}
	}
	l.mu.Unlock()
	for i, s := range todo {
		if err := l.writeTxnIndex(s.Base, s.End); err != nil {
			l.store.metrics.IndexWriteErrors.Inc()
			return
		}
		segments[i].txnIndexed = true
	}
}

// writeTxnIndex writes the .txnindex of the segment with the offsets [base, end), if it has aborted transactions.
func (l *Log) writeTxnIndex(base, end int64) error {
	name := l.path(logfile.SegmentName(base, logfile.TxnIndexSuffix))
	return logfile.WriteTxnIndex(l.store.fs, name, func(add func(logfile.AbortedTxn) error) error {
		return l.abortedTxns(base, end, add)
	})
}

// txnIndexes removes the .txnindex files of an earlier run that may be stale: all of them after a crash, and otherwise
// only that of the active segment, which will grow. A cluster's volume has no torn writes, so there the files of closed
// segments are always kept.
func (r *recovery) txnIndexes(names []string) error {
	segments := r.l.mu.segments
	for i, s := range segments {
		s.txnIndexed = !r.o.Unclean && i+1 < len(segments)
	}
	for _, name := range names {
		base, ok := logfile.SegmentBase(name, logfile.TxnIndexSuffix)
		if !ok {
			continue
		}
		if base < segments[len(segments)-1].base && !r.mayBeTorn() {
			if s := segments[r.l.findLocked(base)]; s.base == base {
				s.txnIndexed = true
			}
			continue
		}
		if err := r.remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

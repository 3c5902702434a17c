package seglog

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logfile"
)

// Each loss of acknowledged data is logged, counted, and found by a check of the directory. A gap or a corrupt batch
// remains in the files for the check to find (see missing.go). Before the broker destroys such evidence, or if there is
// none, it adds a line to the list of losses (see logfile.LossesName).

// unconfirmedNamedMax limits the partitions that the report of unconfirmed records names.
const unconfirmedNamedMax = 20

// RecordLoss counts a loss of acknowledged records, and adds it to the list of losses. certain is false if the records
// may have survived, or may not have been acknowledged. The caller logs the loss.
func (s *Store) RecordLoss(certain bool, format string, args ...any) {
	s.metrics.Losses.Inc()
	s.listLoss(certain, fmt.Sprintf(format, args...))
}

// RecordStateLoss adds a loss of state that is derived from records to the list of losses. The caller logs and counts
// the loss.
func (s *Store) RecordStateLoss(format string, args ...any) {
	s.listLoss(false, fmt.Sprintf(format, args...))
}

// listLoss only logs a failure, because a log must open on a full disk too.
func (s *Store) listLoss(certain bool, text string) {
	s.lossesMu.Lock()
	defer s.lossesMu.Unlock()
	if err := logfile.AddLoss(s.fs.FS, s.dir, time.Now(), certain, text); err != nil {
		s.logger.Warn("failed to update the list of losses; a later check will not report this one", "loss", text, "error", err)
	}
}

// recallLosses counts the certain losses of earlier runs, which may have ended before their counter was scraped.
func (s *Store) recallLosses() {
	if s.ordered {
		return // Each move of a volume would report them on another broker.
	}
	losses, err := logfile.ReadLosses(s.fs.FS, s.dir)
	losses = slices.DeleteFunc(losses, func(l logfile.Loss) bool { return !l.Certain })
	if len(losses) == 0 && err == nil {
		return
	}
	s.metrics.Losses.Add(float64(max(len(losses), 1)))
	attrs := []any{"file", filepath.Join(s.dir, logfile.LossesName)}
	if err != nil {
		attrs = append(attrs, "error", err)
	}
	s.logger.Error("an earlier run lost acknowledged records; read the list of losses, and delete it when they are dealt with", attrs...)
}

// reportUnconfirmed reports the records that were acknowledged before their commit, as with acks=1, and whose commit a
// cluster's volume has not confirmed. The logs are closed. The next owner of the volume cannot know of these records.
func (s *Store) reportUnconfirmed(logs []*Log) {
	var ranges []string
	var offsets int64
	for _, l := range logs {
		if from, to := l.durable.Load(), l.acknowledged.Load(); from < to && !l.deleted.Load() {
			ranges = append(ranges, fmt.Sprintf("%s:%d-%d", l.name, from, to-1))
			offsets = offsets + to - from
		}
	}
	if offsets == 0 {
		return
	}
	slices.Sort(ranges)
	named := strings.Join(ranges[:min(len(ranges), unconfirmedNamedMax)], " ")
	s.logger.Warn("a volume stopped before it committed records that were sent with acks=1 or acks=0; they may be lost",
		"offsets", offsets, "partitions", len(ranges), "ranges", named)
	s.RecordLoss(false, "a broker stopped before it committed %d offsets of %d partitions, so records that were sent with acks=1 or acks=0 may be lost: %s", offsets, len(ranges), named)
}

// reportDiscard is called before recovery discards the bytes of segment i from pos on, and all later segments. from is
// the first discarded offset. It reports nothing for a torn end, which is an invalid batch that no intact one follows.
// invalid is set if the batch at pos has failed its check.
func (r *recovery) reportDiscard(i int, pos, from int64, invalid bool) error {
	l := r.l
	for _, s := range l.mu.segments[i:] {
		intact, corrupt, err := r.examineDiscard(s, pos, from, invalid)
		switch {
		case err != nil:
			return err
		case corrupt:
			l.store.logger.Error("a batch on disk is corrupt; truncating the log there, which may lose acknowledged records",
				"partition", l.name, "from", from, "segment", s.base, "position", pos)
			l.store.RecordLoss(true, "%s was truncated at offset %d in leader epoch %d, because the batch there was corrupt", l.name, from, l.epoch.Load())
			return nil
		case intact:
			l.store.logger.Warn("discarding intact records that follow a gap; unless the power failed, acknowledged records are lost",
				"partition", l.name, "from", from, "segment", s.base)
			l.store.RecordLoss(false, "%s was truncated at offset %d in leader epoch %d, although intact records followed; unless the power had failed, acknowledged records are lost", l.name, from, l.epoch.Load())
			return nil
		}
		// The later segments are discarded whole, and none of their batches has failed a check.
		pos = 0
		invalid = false
	}
	return nil
}

// examineDiscard reports whether a segment has an intact batch from pos on, and whether the invalid batch at pos is
// corrupt in a way that no crash can explain.
func (r *recovery) examineDiscard(s *segment, pos, from int64, invalid bool) (intact, corrupt bool, err error) {
	if pos >= s.size {
		return false, false, nil
	}
	f, err := s.recoveryHandle()
	if err != nil {
		return false, false, err
	}
	defer s.release()
	if invalid {
		if flipped, err := logfile.HasFlippedBit(f, pos, s.size); flipped || err != nil {
			return false, flipped, err
		}
	}
	live := func(h batch.Header) bool { return h.LastOffset() >= max(from, r.fileStart) }
	at, _, err := logfile.FindBatch(f, pos, s.size, logfile.FindTriesMax, live)
	if at < 0 || !invalid || err != nil {
		return at >= 0, false, err
	}
	unwritten, err := logfile.HasUnwrittenSector(f, pos, max(at, pos+1), s.size)
	return true, !unwritten, err
}

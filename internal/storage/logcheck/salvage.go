package logcheck

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"math"
	"path/filepath"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logfile"
)

// unknownEnd is the offset at which a salvaged log continues if its old end offset is unknown. No earlier record can
// have had this offset, because reaching it takes 140 years at a million records per second.
const unknownEnd = 1 << 52

// lostOffsetsMax is more than the offsets that a partition can have used between two checkpoints of its volume.
const lostOffsetsMax = 1 << 31

// Loss is a range of offsets that Salvage has removed from a log.
type Loss struct {
	From, To int64 // To is exclusive
	// AtEnd reports that the log's last records are lost. To is then only an upper bound for their offsets.
	AtEnd bool
}

// Salvaged is the result of Salvage.
type Salvaged struct {
	Losses []Loss
	// StartLost reports that the log start file was corrupt, so deleted records may be visible again.
	StartLost bool
}

// Salvage removes the corrupt bytes from a log, which must not contain torn writes. Every intact batch keeps its
// offsets, and new records get offsets above any that the log may have used.
//
// checkpoint is an offset known to be at or after the log start, or -1 if none is known. The log continues at that
// offset if it has no segments and its log-start-offset file is corrupt.
//
// Intact batches that follow a corrupt range move to a new segment. A file position that was saved earlier is therefore
// either still valid or past the end of its segment. An interrupted Salvage leaves an unusable directory, so run it on
// a copy.
func (l Log) Salvage(checkpoint int64) (Salvaged, error) { return (&salvage{Log: l}).all(checkpoint) }

// SalvageIncomplete is like Salvage, for a log whose volume has lost commits, or all its files if total is set. Then
// segments may be missing, and records may have followed an intact end, so the last loss is always AtEnd.
func (l Log) SalvageIncomplete(total bool) (Salvaged, error) {
	if err := l.FS.MkdirAll(l.Dir); err != nil {
		return Salvaged{}, err
	}
	return (&salvage{Log: l, incomplete: true, total: total}).all(-1)
}

func (s *salvage) all(checkpoint int64) (Salvaged, error) {
	names, err := s.FS.List(s.Dir)
	if err == nil {
		_, err = logfile.FinishSwaps(s.FS, s.Dir, names)
	}
	if err == nil {
		err = s.texts()
	}
	if err == nil {
		err = s.segments(checkpoint)
	}
	return s.Salvaged, err
}

// salvage is the state of one call of Salvage or SalvageIncomplete.
type salvage struct {
	Log
	Salvaged
	start             logfile.StartFile
	incomplete, total bool // see SalvageIncomplete
}

// run is a sequence of intact batches. It occupies the bytes [from, to) of a segment, and covers the offsets [first,
// end).
type run struct{ from, to, first, end int64 }

func (s *salvage) path(name string) string { return filepath.Join(s.Dir, name) }

func (s *salvage) segmentPath(base int64) string {
	return s.path(logfile.SegmentName(base, logfile.LogSuffix))
}

func invalid(err error) bool {
	return errors.Is(err, logfile.ErrCorrupt) || errors.Is(err, logfile.ErrVersion) ||
		errors.Is(err, logfile.ErrTopicID)
}

// texts reads the log start offset. It also removes leader-epoch-checkpoint and partition.metadata if they are corrupt,
// so that the broker rebuilds them.
func (s *salvage) texts() (err error) {
	if s.start, err = logfile.ReadStart(s.FS, s.path(logfile.StartFileName)); invalid(err) {
		s.StartLost = true
		s.start.Holes = math.MaxInt64
	} else if err != nil {
		return err
	}
	if _, err = logfile.ReadEpochs(s.FS, s.path(logfile.EpochFileName)); invalid(err) {
		err = s.FS.Remove(s.path(logfile.EpochFileName))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	known := s.TopicID != [16]byte{}
	_, err = logfile.CheckTopicID(s.FS, s.Dir, cmp.Or(s.TopicID, [16]byte{1}))
	if errors.Is(err, logfile.ErrTopicID) && !known {
		return nil // the file is valid, and there is no topic id to compare it with
	} else if invalid(err) {
		err = s.FS.Remove(s.path(logfile.MetadataFileName))
	}
	return err
}

// segments salvages each live segment. After a loss, it starts a new one above all offsets that may have been used.
func (s *salvage) segments(checkpoint int64) error {
	names, err := s.FS.List(s.Dir)
	if err != nil {
		return err
	}
	bases := segmentBases(names)
	end := max(s.start.Start, s.start.Recovery)
	reached := s.start.Start // the end of the previous segment
	for i, base := range bases {
		// offsets relative to a segment's base fit in an int32
		limit := base + math.MaxInt32 + 1
		last := i+1 == len(bases)
		if !last {
			limit = bases[i+1]
		}
		if limit <= s.start.Start || (last && lastExpired(s.FS, s.Dir, base, s.start)) {
			continue // the segment is below the log start and awaits removal
		}
		if from := max(reached, s.start.Holes); s.incomplete && base > from && base != s.start.Jump {
			s.Losses = append(s.Losses, Loss{From: from, To: base})
		}
		if reached, err = s.segment(base, limit, last); err != nil {
			return err
		}
		end = max(end, reached)
	}
	if s.incomplete {
		end = s.loseEnd(end)
		if s.total {
			s.start.Start = end
		} else if len(bases) == 0 { // keep the log start, or the broker would report the records before it as deleted
			if err := disk.WriteFileSynced(s.FS, s.segmentPath(s.start.Start), nil); err != nil {
				return err
			}
		}
	}
	switch {
	case !s.StartLost && len(s.Losses) == 0:
		return nil
	case len(bases) > 0 && s.StartLost:
		s.start.Start = bases[0]
	case s.StartLost:
		end = checkpoint
		if end < 0 {
			end = unknownEnd
		}
		s.start.Start = end
	}
	return s.continueAt(end, bases)
}

// loseEnd records that records may have followed end, and returns an offset above all of them.
func (s *salvage) loseEnd(end int64) int64 {
	loss := Loss{From: end, To: end + lostOffsetsMax, AtEnd: true}
	if n := len(s.Losses); n > 0 && s.Losses[n-1].AtEnd {
		loss.From = s.Losses[n-1].From
		s.Losses = s.Losses[:n-1]
	}
	if s.total {
		loss.To = unknownEnd
	}
	s.Losses = append(s.Losses, loss)
	return loss.To
}

// continueAt starts a new segment, and records that offsets before it may be missing.
func (s *salvage) continueAt(end int64, bases []int64) error {
	if len(bases) > 0 { // remove the indexes of the old active segment, because they may be incomplete
		if err := logfile.RemoveIndexes(s.FS, s.Dir, bases[len(bases)-1]); err != nil {
			return err
		}
	}
	f, err := s.FS.OpenReadWrite(s.segmentPath(end), true)
	if err != nil {
		return err
	}
	s.start.Recovery = end
	s.start.Holes = end
	closeErr := f.Close()
	writeErr := disk.WriteFileAtomic(s.FS, s.path(logfile.StartFileName), logfile.EncodeStart(s.start))
	return errors.Join(closeErr, writeErr)
}

// segment salvages the segment whose offsets are in [base, limit). It returns the offset after the segment's last
// batch, or limit if the end of the segment is corrupt.
func (s *salvage) segment(base, limit int64, last bool) (end int64, err error) {
	f, err := s.FS.OpenReadWrite(s.segmentPath(base), false)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	if err != nil {
		return 0, err
	}
	r, err := s.intact(f, 0, size, base, limit)
	if err == nil && s.incomplete && r.end > s.start.Recovery { // the indexes lack the batches after the lost commit
		err = logfile.RemoveIndexes(s.FS, s.Dir, base)
	}
	if err != nil || r.to == size {
		return r.end, err
	}
	kept := r.to
	for r.to < size {
		lost := r.end // the lowest offset that the corrupt batch can have had
		fits := func(h batch.Header) bool { return h.BaseOffset > lost && h.LastOffset() < limit }
		at, h, err := logfile.FindBatch(f, r.to+1, size, math.MaxInt, fits)
		if err != nil {
			return 0, err
		}
		if at < 0 {
			s.Losses = append(s.Losses, Loss{From: lost, To: limit, AtEnd: last})
			r.end = limit
			break
		}
		s.Losses = append(s.Losses, Loss{From: lost, To: h.BaseOffset})
		r, err = s.intact(f, at, size, h.BaseOffset, limit)
		if err != nil {
			return 0, err
		}
		if err := s.copyRun(f, r); err != nil {
			return 0, err
		}
	}
	return r.end, errors.Join(f.Truncate(kept), logfile.RemoveIndexes(s.FS, s.Dir, base))
}

// intact returns the consecutive intact batches, possibly none, in the bytes [from, size) of f. It stops at a batch
// that is corrupt, out of order, or outside the offsets [first, limit).
func (s *salvage) intact(f disk.File, from, size, first, limit int64) (run, error) {
	sc := logfile.NewScanner(f, from, size)
	defer sc.Close()
	for r := (run{from: from, to: from, first: first, end: first}); ; {
		h, err := sc.Next()
		if err == nil {
			err = sc.Verify(h)
		}
		switch {
		case errors.Is(err, io.EOF) || errors.Is(err, logfile.ErrCorrupt):
			return r, nil
		case err != nil:
			return r, err
		case h.BaseOffset < r.end || h.BaseOffset > max(r.end, s.start.Holes, s.start.Sparse) ||
			h.LastOffset() >= limit:
			return r, nil // the base offset is corrupt, which the batch's checksum cannot detect
		}
		r.to = sc.Pos
		r.end = h.LastOffset() + 1
	}
}

// copyRun copies the batches of r to a new segment.
func (s *salvage) copyRun(from disk.File, r run) error {
	to, err := s.FS.Create(s.segmentPath(r.first))
	if err != nil {
		return err
	}
	_, err = io.Copy(io.NewOffsetWriter(to, 0), io.NewSectionReader(from, r.from, r.to-r.from))
	return errors.Join(err, to.Close())
}

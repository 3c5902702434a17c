package seglog

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"slices"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/journal"
	"ottla/internal/storage/logfile"
)

// replay writes the journal records of an earlier run to the segments, syncs them, and erases the journal. It runs
// before any other use of the data directory.
//
// A record can be replayed any number of times, because the appended bytes of a segment never change. The only danger
// is a file name that now belongs to another file. Data is therefore skipped if it has another topic id, or if its
// segment is below the recovery point, which moves durably before a segment is deleted or replaced by compaction.
func (s *Store) replay(topicID func(log string) (id [16]byte, owned bool)) error {
	records, corrupt, err := journal.Read(s.fs, s.dir)
	if err != nil {
		return logfile.JournalError(err)
	}
	if corrupt {
		s.logger.Error("the journal is corrupt; some acknowledged records that were not yet in the segments are lost, and their producers must resend them",
			"dir", s.dir, "records_left", len(records))
		s.RecordLoss(true, "the journal was corrupt after %d intact commits; any partition may have lost its newest records", len(records))
	}
	logs := map[string][]logfile.Piece{}
	for _, r := range records {
		pieces, err := logfile.DecodePieces(r)
		if err != nil {
			return err
		}
		for _, p := range pieces {
			if topicID != nil && !p.Old {
				id, owned := topicID(p.Log)
				if owned && id != p.TopicID {
					continue
				}
				// A directory that no topic owns is still updated, because it may hold the only copy of its records.
				// That includes a segment that only the journal has. But the directory is not recreated.
				if p.Create && !owned {
					_, err := s.fs.Stat(filepath.Join(s.dir, p.Log))
					p.Create = !errors.Is(err, fs.ErrNotExist)
				}
			}
			logs[p.Log] = append(logs[p.Log], p)
		}
	}
	if len(records) > 0 {
		if err := s.restore(logs, len(records)); err != nil {
			return fmt.Errorf("%w: replay the journal: %w", ErrIO, err)
		}
	}
	if err := journal.Erase(s.fs, s.dir); err != nil {
		return fmt.Errorf("%w: erase the journal: %w", ErrIO, err)
	}
	return nil
}

// restore writes the journal's data to the segments of each log, and syncs them.
func (s *Store) restore(logs map[string][]logfile.Piece, records int) error {
	if err := journal.Sync(s.fs, s.dir); err != nil {
		return err
	}
	files := 0
	bytes := int64(0)
	for name, pieces := range logs {
		dir := filepath.Join(s.dir, name)
		start, err := logfile.ReadStart(s.fs, filepath.Join(dir, logfile.StartFileName))
		switch {
		case errors.Is(err, ErrCorrupt), errors.Is(err, ErrVersion): // OpenLog reports these errors
			// The recovery point, below which segments need no replay, is unreadable. Restore only the newest segment
			// in the journal, because older ones may have been compacted since the journal records were written.
			newest := slices.MaxFunc(pieces, func(a, b logfile.Piece) int { return cmp.Compare(a.Base, b.Base) })
			start.Recovery = newest.Base
			start.Start = math.MaxInt64 // Any segment may have been deleted.
		case err != nil:
			return err
		}
		segments := map[int64][]logfile.Piece{}
		for _, p := range pieces {
			if p.Old && p.Create {
				if err := removeCorruptMetadata(s.fs, filepath.Join(dir, logfile.MetadataFileName)); err != nil {
					return err
				}
			}
			if !p.Old {
				// Skip the data if the directory has a different topic id. That can happen if the catalog or the
				// directory was restored from an older backup.
				if _, err := logfile.CheckTopicID(s.fs, dir, p.TopicID); errors.Is(err, ErrTopicID) {
					continue
				}
			}
			if p.Old || p.Base >= start.Recovery {
				segments[p.Base] = append(segments[p.Base], p)
			}
		}
		for base, pieces := range segments {
			n, err := s.writeBack(name, base, pieces, base >= start.Start)
			if err != nil {
				return err
			}
			bytes += n
		}
		if err := restoreEpochs(s.fs, filepath.Join(dir, logfile.EpochFileName), pieces); err != nil {
			return err
		}
		files += len(segments)
	}
	if err := s.fs.SyncFS(s.dir); err != nil {
		return err
	}
	s.metrics.RecoveredBytes.Add(float64(bytes))
	s.logger.Info("replayed the journal", "dir", s.dir, "records", records, "files", files, "bytes", bytes)
	return nil
}

// removeCorruptMetadata removes partition.metadata if it is corrupt. Brokers that wrote journal format 2 gave the file
// its final name before syncing it. OpenLog recreates the file.
func removeCorruptMetadata(fsys disk.FS, name string) error {
	b, err := disk.ReadFile(fsys, name, logfile.MetadataBytesMax)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if _, err := logfile.DecodeMetadata(b); errors.Is(err, ErrCorrupt) {
		return fsys.Remove(name)
	}
	return nil
}

// writeBack writes the journal's data for one segment to the segment's file. If the file is missing, it is created only
// if a piece has Create set, which means that a crash may have lost the new file. Otherwise the data is skipped. That
// is a loss if the segment is live, which means that it does not start below the log start.
func (s *Store) writeBack(log string, base int64, pieces []logfile.Piece, live bool) (bytes int64, err error) {
	fsys := s.fs
	dir := filepath.Join(s.dir, log)
	name := filepath.Join(dir, logfile.SegmentName(base, logfile.LogSuffix))
	create := slices.ContainsFunc(pieces, func(p logfile.Piece) bool { return p.Create })
	if create {
		if err := fsys.MkdirAll(dir); err != nil {
			return 0, err
		}
	}
	f, err := fsys.OpenReadWrite(name, create)
	if errors.Is(err, fs.ErrNotExist) {
		if _, err := fsys.Stat(dir); err == nil && live && !pieces[0].Old { // A deleted partition has no directory.
			s.reportShortSegment(log, base, 0, pieces[0].Position)
		}
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	size, err := f.Size()
	for i := 0; i < len(pieces) && err == nil; i++ {
		p := pieces[i]
		if p.Position > size {
			s.reportShortSegment(log, base, size, p.Position)
			break
		}
		if _, err = f.WriteAt(p.Data, p.Position); err == nil {
			size = max(size, p.Position+int64(len(p.Data)))
			bytes += int64(len(p.Data))
		}
	}
	return bytes, errors.Join(err, f.Close())
}

// reportShortSegment reports a segment of the given size, for which the journal has data at a later position.
func (s *Store) reportShortSegment(log string, base, size, position int64) {
	name := filepath.Join(log, logfile.SegmentName(base, logfile.LogSuffix))
	s.logger.Error("a segment is shorter than the journal expects, so its newest records cannot be recovered; the file may be from an older backup",
		"file", filepath.Join(s.dir, name), "bytes", size, "position", position)
	s.RecordLoss(true, "%s had %d bytes, but the journal continued it at byte %d; its newest records are lost", name, size, position)
}

// restoreEpochs adds the leader epochs of the replayed batches to the epoch file. It skips a missing or corrupt file,
// which OpenLog rebuilds from all batches.
func restoreEpochs(fsys disk.FS, name string, pieces []logfile.Piece) error {
	epochs, err := logfile.ReadEpochs(fsys, name)
	if err != nil {
		return nil
	}
	known := len(epochs)
	last := logfile.EpochStart{Epoch: -1}
	if known > 0 {
		last = epochs[known-1]
	}
	slices.SortStableFunc(pieces, func(a, b logfile.Piece) int { return cmp.Compare(a.Base, b.Base) })
	for _, p := range pieces {
		for b := p.Data; len(b) >= batch.HeaderSize; {
			h, err := batch.DecodeHeader(b)
			if err != nil || h.Size() > int64(len(b)) {
				break // OpenLog handles invalid batches
			}
			if h.LeaderEpoch > last.Epoch && h.BaseOffset >= last.Offset {
				last = logfile.EpochStart{Epoch: h.LeaderEpoch, Offset: h.BaseOffset}
				epochs = append(epochs, last)
			}
			b = b[h.Size():]
		}
	}
	if len(epochs) == known {
		return nil
	}
	if err := writeText(fsys, name+logfile.TempSuffix, logfile.EncodeEpochs(epochs)); err != nil {
		return err
	}
	return fsys.Rename(name+logfile.TempSuffix, name)
}

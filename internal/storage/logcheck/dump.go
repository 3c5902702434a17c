package logcheck

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/journal"
	"ottla/internal/storage/logfile"
)

// Dump prints any file of a log's directory, one line an entry. It reads only, and may be used on a live log: what is
// being written shows as a batch that is not whole. What is wrong with the content is printed where it is found; the
// error is of the file system, of a name that is no log's, or of the writer.
func Dump(fsys disk.FS, name string, w io.Writer) error {
	out := &printer{w: w}
	err := dumpFile(fsys, name, out)
	if out.err != nil {
		return out.err
	}
	return err
}

// printer remembers the first error of its writer.
type printer struct {
	w   io.Writer
	err error
}

func (p *printer) f(format string, args ...any) {
	if p.err == nil {
		_, p.err = fmt.Fprintf(p.w, format, args...)
	}
}

func dumpFile(fsys disk.FS, name string, out *printer) error {
	file := filepath.Base(name)
	if slices.Contains(journal.Names[:], file) {
		return dumpJournal(fsys, name, out)
	}
	if base, ok := logfile.SegmentBase(file, logfile.LogSuffix); ok {
		return dumpLog(fsys, name, base, out)
	}
	if base, ok := logfile.SegmentBase(file, logfile.IndexSuffix); ok {
		return dumpIndex(fsys, name, logfile.OffsetEntryBytes, out, func(b []byte) {
			e := logfile.DecodeOffsetEntry(b)
			out.f("offset: %d position: %d\n", base+int64(e.Rel), e.Pos)
		})
	}
	if base, ok := logfile.SegmentBase(file, logfile.TimeIndexSuffix); ok {
		return dumpIndex(fsys, name, logfile.TimeEntryBytes, out, func(b []byte) {
			e := logfile.DecodeTimeEntry(b)
			out.f("timestamp: %d offset: %d\n", e.Timestamp, base+int64(e.Rel))
		})
	}
	if _, ok := logfile.SegmentBase(file, logfile.TxnIndexSuffix); ok {
		return dumpIndex(fsys, name, logfile.TxnEntryBytes, out, func(b []byte) {
			version, t := logfile.DecodeAbortedTxn(b)
			out.f("version: %d producerId: %d firstOffset: %d lastOffset: %d lastStableOffset: %d\n", version, t.ProducerID, t.First, t.Last, t.Stable)
		})
	}
	if _, ok := logfile.SegmentBase(file, logfile.KeysSuffix); ok {
		return dumpKeys(fsys, name, out)
	}
	return dumpText(fsys, name, file, out)
}

// dumpKeys prints the header of a key file.
func dumpKeys(fsys disk.FS, name string, out *printer) error {
	f, err := fsys.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	s, err := logfile.ReadSummary(f)
	if err != nil {
		return out.content(err)
	}
	out.f("baseOffset: %d endOffset: %d size: %d blocks: %d tombstoneAt: %d visitAt: %d open: %v closed: %v\n",
		s.Base, s.End, s.Size, s.Blocks, s.TombstoneAt, s.VisitAt, s.Open, s.Closed)
	return nil
}

// dumpJournal prints the records that a start would write back, a line for each range.
func dumpJournal(fsys disk.FS, name string, out *printer) error {
	records, damaged, err := journal.ReadFile(fsys, name)
	if err = out.content(logfile.JournalError(err)); err != nil {
		return err
	}
	for _, r := range records {
		pieces, err := logfile.DecodePieces(r)
		if err != nil {
			return out.content(err)
		}
		for _, p := range pieces {
			out.f("run: %016x generation: %d sequence: %d log: %s segment: %d position: %d bytes: %d\n",
				r.Run, r.Generation, r.Sequence, p.Log, p.Base, p.Position, len(p.Data))
		}
	}
	out.f("%d records\n", len(records))
	if damaged {
		out.f("corrupt records follow\n")
	}
	return nil
}

func dumpText(fsys disk.FS, name, file string, out *printer) error {
	read := func(bytesMax int64) ([]byte, error) { return disk.ReadFile(fsys, name, bytesMax) }
	switch file {
	case logfile.EpochFileName:
		epochs, err := logfile.ReadEpochs(fsys, name)
		for _, e := range epochs {
			out.f("epoch: %d startOffset: %d\n", e.Epoch, e.Offset)
		}
		return out.content(err)
	case logfile.MetadataFileName:
		b, err := read(logfile.MetadataBytesMax)
		if err != nil {
			return err
		}
		id, err := logfile.DecodeMetadata(b)
		if err == nil {
			out.f("topicId: %s\n", logfile.TopicIDString(id))
		}
		return out.content(err)
	case logfile.StartFileName:
		b, err := read(logfile.StartBytesMax)
		if err != nil {
			return err
		}
		s, err := logfile.DecodeStart(b)
		if err == nil {
			out.f("logStartOffset: %d recoveryPoint: %d", s.Start, s.Recovery)
			if s.Holes > 0 {
				out.f(" cleanedUpTo: %d holesBelow: %d", s.Cleaned, s.Holes)
			}
			if s.Sparse > 0 {
				out.f(" copiedHolesBelow: %d lastJumpTo: %d", s.Sparse, s.Jump)
			}
			out.f("\n")
		}
		return out.content(err)
	}
	return fmt.Errorf("%s is not a recognised partition file", name)
}

// content prints an error of the content; others are the caller's.
func (p *printer) content(err error) error {
	if errors.Is(err, logfile.ErrCorrupt) || errors.Is(err, logfile.ErrVersion) {
		p.f("invalid: %v\n", err)
		return nil
	}
	return err
}

func dumpLog(fsys disk.FS, name string, base int64, out *printer) error {
	f, size, err := openSized(fsys, name)
	if err != nil {
		return err
	}
	defer f.Close()
	out.f("startingOffset: %d bytes: %d\n", base, size)
	sc := logfile.NewScanner(f, 0, size)
	defer sc.Close()
	for out.err == nil {
		pos := sc.Pos
		h, err := sc.Next()
		if err == io.EOF {
			return nil
		} else if err != nil {
			return out.content(err)
		}
		valid := "true"
		if err := sc.Verify(h); errors.Is(err, logfile.ErrCorrupt) {
			valid = "false"
		} else if err != nil {
			return err
		}
		out.batch(h, pos, valid)
	}
	return nil
}

func (p *printer) batch(h batch.Header, pos int64, valid string) {
	p.f("baseOffset: %d lastOffset: %d count: %d baseSequence: %d lastSequence: %d producerId: %d producerEpoch: %d "+
		"partitionLeaderEpoch: %d isTransactional: %v isControl: %v position: %d maxTimestamp: %d logAppendTime: %v "+
		"size: %d codec: %d crc: %08x valid: %s\n",
		h.BaseOffset, h.LastOffset(), h.RecordCount, h.BaseSequence, h.LastSequence(), h.ProducerID, h.ProducerEpoch,
		h.LeaderEpoch, h.Transactional(), h.Control(), pos, h.MaxTimestamp, h.LogAppendTime(),
		h.Size(), h.Codec(), h.CRC, valid)
}

func dumpIndex(fsys disk.FS, name string, entryBytes int64, out *printer, entry func([]byte)) error {
	f, size, err := openSized(fsys, name)
	if err != nil {
		return err
	}
	defer f.Close()
	buf := make([]byte, 4096*entryBytes)
	at := int64(0)
	for ; size-at >= entryBytes && out.err == nil; at += int64(len(buf)) {
		if whole := (size - at) / entryBytes * entryBytes; whole < int64(len(buf)) {
			buf = buf[:whole]
		}
		if err := logfile.ReadFull(f, buf, at); err != nil {
			return err
		}
		for b := buf; len(b) > 0; b = b[entryBytes:] {
			entry(b[:entryBytes])
		}
	}
	if size%entryBytes != 0 {
		out.f("invalid: %d bytes after the last entry\n", size%entryBytes)
	}
	return nil
}

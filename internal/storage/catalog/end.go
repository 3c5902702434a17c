package catalog

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"

	"ottla/internal/base/disk"
)

// A change log that was truncated between two frames, or replaced by an older copy, is valid by itself. So a second
// file marks how far it has come. The mark is written only after the frames that it covers are durable. It is thus a
// lower bound, also if a write of it was lost, or a version of Ottla that ignores it has run since.

// EndName is the file in the data directory that marks the end of the change log.
const EndName = ".ottla-catalog-end"

const (
	// endFormat has a fixed length, so that the file can be overwritten in place, even on a full disk.
	endFormat   = "ottla catalog end, format 1: directory %22s base %20d revision %20d bytes %20d crc "
	endBytesMax = 512
)

// endMark is the position of a change log's end.
type endMark struct {
	directory      string // the directory id
	base, revision uint64
	size           int64
}

func (m endMark) encode() []byte {
	b := fmt.Appendf(nil, endFormat, m.directory, m.base, m.revision, m.size)
	return fmt.Appendf(b, "%08x\n", crc32.Checksum(b, crcTable))
}

func decodeEndMark(b []byte) (m endMark, ok bool) {
	var crc string
	_, err := fmt.Sscanf(string(b), endFormat+"%s", &m.directory, &m.base, &m.revision, &m.size, &crc)
	return m, err == nil && string(m.encode()) == string(b)
}

func (m endMark) write(fsys disk.FS, dir string, durable bool) error {
	f, err := fsys.OpenReadWrite(filepath.Join(dir, EndName), true)
	if err != nil {
		return err
	}
	b := m.encode()
	_, err = f.WriteAt(b, 0)
	if err == nil && durable {
		err = truncateAndSync(f, int64(len(b)))
	}
	return errors.Join(err, f.Close())
}

func truncateAndSync(f disk.File, size int64) error {
	if err := f.Truncate(size); err != nil {
		return err
	}
	return f.Sync()
}

// End compares the end of a change log with its mark.
type End struct {
	Revision     uint64 // of the last valid frame
	InvalidBytes int64  // after that frame
	// Short is set if the file lacks frames that were durable. It had then reached the revision Reached.
	Short   bool
	Reached uint64
	// MarkInvalid is set if the mark exists, but is corrupt. Short is then unknown.
	MarkInvalid bool
}

// Intact reports whether the change log is as a clean stop leaves it.
func (e End) Intact() bool { return !e.Short && e.InvalidBytes == 0 }

// String describes an end that is not intact.
func (e End) String() string {
	text := fmt.Sprintf("ends at revision %d", e.Revision)
	if e.InvalidBytes > 0 {
		text = fmt.Sprintf("has %d corrupt bytes after revision %d", e.InvalidBytes, e.Revision)
	}
	switch {
	case e.Short && e.Reached > e.Revision:
		text += fmt.Sprintf(", but had reached revision %d", e.Reached)
	case e.Short:
		text += ", but lacks a part of its snapshot"
	}
	return text
}

// ReadEnd examines the end of the change log in dir, and changes nothing. It is faster than Inspect, because it does
// not build the state.
func ReadEnd(fsys disk.FS, dir string) (End, error) {
	name := filepath.Join(dir, LogName)
	b, err := disk.ReadFile(fsys, name, logBytesMax)
	if err != nil {
		return End{}, err
	}
	var directory [16]byte
	l, err := walk(b, func(_ int64, _ frame, c *change) error {
		if c.kind == kindIdentity {
			directory = c.id2
		}
		return nil
	})
	if err != nil {
		return End{}, fmt.Errorf("%s: %w", name, err)
	}
	found := endMark{directory: formatID(directory), base: l.base, revision: l.revision, size: l.size}
	return compareEnd(fsys, dir, found, l.torn)
}

// compareEnd compares the end that was found in a change log with the mark in dir.
func compareEnd(fsys disk.FS, dir string, found endMark, invalidBytes int64) (End, error) {
	e := End{Revision: found.revision, InvalidBytes: invalidBytes}
	b, err := disk.ReadFile(fsys, filepath.Join(dir, EndName), endBytesMax)
	if errors.Is(err, fs.ErrNotExist) { // an earlier version, or an export
		return e, nil
	} else if err != nil && !errors.Is(err, disk.ErrTooLarge) {
		return e, err
	}
	m, ok := decodeEndMark(b)
	e.MarkInvalid = !ok
	// A mark with another id is left over from a directory that was emptied except for its hidden files.
	if ok && m.directory == found.directory {
		// All frames of a snapshot have the same revision, so only the size shows that some are missing.
		e.Short = found.revision < m.revision || (found.base == m.base && found.size < m.size)
		e.Reached = m.revision
	}
	return e, nil
}

func (j *changeLog) end(directory [16]byte) endMark {
	return endMark{directory: formatID(directory), base: j.base, revision: j.revision, size: j.size}
}

// trackEnd starts to mark the end of the change log. If the log is short of its mark, it first holds all removal,
// because the lost changes may have raised a retention. The caller has already refused that after a clean stop.
func (c *Catalog) trackEnd(j *changeLog, s *state) error {
	e, err := compareEnd(j.fs, j.dir, j.end(s.directoryID), 0)
	if err != nil {
		return err
	}
	c.lost = j.lost || e.Short
	if e.Short {
		c.o.Logger.Error("catalog.log has lost its newest changes, so removal is held; review the topics, settings, users and ACLs",
			"dir", j.dir, "revision", e.Revision, "reached", e.Reached)
		if err := c.committer.proposeLocal(func(t *tx) error { t.holdAfterLoss(); return nil }); err != nil {
			return err
		}
	}
	j.marks = new(s.directoryID)
	if e.Short || e.MarkInvalid {
		return j.end(*j.marks).write(j.fs, j.dir, true)
	}
	j.markEnd()
	return nil
}

// markEnd advances the mark without waiting for the disk. If that fails, the old mark remains a lower bound, and seal
// reports an error that persists.
func (j *changeLog) markEnd() {
	if j.marks != nil {
		_ = j.end(*j.marks).write(j.fs, j.dir, false)
	}
}

// seal makes the end of a tracked change log and its mark durable. The stop is clean only if it succeeds, because the
// next startup takes any other end for corruption.
func (j *changeLog) seal() error {
	if j.marks == nil {
		return nil
	}
	if j.broken != nil {
		return fmt.Errorf("%w: %w", ErrBroken, j.broken)
	}
	if err := j.cut(); err != nil {
		return err
	}
	if err := j.f.Sync(); err != nil { // The truncation after a failed write may not be durable yet.
		return err
	}
	return j.end(*j.marks).write(j.fs, j.dir, true)
}

// Accept makes the change log in dir valid as it is, although it may be an older copy or have a corrupt end. It drops
// that end, and holds all removal. It returns what it found. No broker may be using the directory.
func Accept(fsys disk.FS, dir string) (End, error) {
	l, err := loadChangeLog(fsys, dir)
	if err != nil && !errors.Is(err, ErrFlippedBit) {
		return End{}, err
	}
	if l.state.share.Modulus > 1 {
		return End{}, fmt.Errorf("%s holds only one of the volumes of a cluster, whose catalogs must agree", dir)
	}
	at := endMark{directory: formatID(l.state.directoryID), base: l.base, revision: l.revision, size: l.size}
	e, err := compareEnd(fsys, dir, at, l.torn)
	if err != nil {
		return e, err
	}
	f, err := fsys.OpenReadWrite(filepath.Join(dir, LogName), false)
	if err != nil {
		return e, err
	}
	// The step overwrites the corrupt end before that is truncated, so a crash cannot leave a valid file without the
	// hold. No file is replaced or created, so the owners stay the same if root runs this.
	t := &tx{state: l.state}
	t.holdAfterLoss()
	step := appendFrame(nil, l.revision+1, flagAppend, t.encoded)
	at.revision = l.revision + 1
	at.size = l.size + int64(len(step))
	_, err = f.WriteAt(step, l.size)
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		err = truncateAndSync(f, at.size)
	}
	if err := errors.Join(err, f.Close()); err != nil || !e.Short {
		return e, err
	}
	return e, at.write(fsys, dir, true)
}

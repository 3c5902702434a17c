package journal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"ottla/internal/base/disk"
)

// Names holds the names of the two journal files.
var Names = [2]string{"journal-0.log", "journal-1.log"}

var (
	// ErrVersion reports that a newer version of Ottla wrote the records.
	ErrVersion = errors.New("journal: unknown format version")
	// ErrMixed reports that different processes wrote the two files. Each process erases both before it writes, so one
	// file must have been restored from a copy.
	ErrMixed = errors.New("journal: the two files are from different runs of the broker")
)

// Read returns the records of both files in the order in which they were written. corrupt is true if a record or a file
// was lost in a way that a crash cannot explain. The files must not be written concurrently.
func Read(fsys disk.FS, dir string) (records []Record, corrupt bool, err error) {
	var files [2][]Record
	for i, name := range Names {
		var bad bool
		if files[i], bad, err = ReadFile(fsys, filepath.Join(dir, name)); errors.Is(err, fs.ErrNotExist) {
			// Both files are durable before the first record is written to either.
			bad, err = wasUsed(fsys, filepath.Join(dir, Names[1-i]))
		}
		if err != nil {
			return nil, false, err
		}
		corrupt = corrupt || bad
	}
	a := files[0]
	b := files[1]
	if len(a) > 0 && len(b) > 0 && a[0].Run != b[0].Run {
		return nil, false, fmt.Errorf("%w: %s and %s in %s", ErrMixed, Names[0], Names[1], dir)
	}
	if len(a) > 0 && len(b) > 0 && a[0].Generation > b[0].Generation {
		a, b = b, a
	}
	return slices.Concat(a, b), corrupt, nil
}

// wasUsed reports whether a journal file exists and holds records or their remains.
func wasUsed(fsys disk.FS, name string) (bool, error) {
	b, err := disk.ReadFile(fsys, name, fileBytesMax)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return !disk.IsZero(b), err
}

// ReadFile returns the records of one file.
func ReadFile(fsys disk.FS, name string) (records []Record, corrupt bool, err error) {
	b, err := disk.ReadFile(fsys, name, fileBytesMax)
	if err != nil {
		return nil, false, err
	}
	if records, corrupt, err = decodeFile(b); err != nil {
		return nil, false, fmt.Errorf("%s: %w", name, err)
	}
	return records, corrupt, nil
}

// decodeFile returns the records of a journal file, up to the first one that is invalid or out of sequence. corrupt is
// true if records were lost: a later record of the same generation is intact, or the invalid one has one flipped bit.
//
// An unknown format version is an error only in the first record. Later bytes may be left over from older generations
// and can hold anything, including client data that looks like a record header.
func decodeFile(b []byte) (records []Record, corrupt bool, err error) {
	ended := false
	for at := int64(0); at < int64(len(b)); {
		r, size, err := decode(b[at:])
		if at == 0 && err != nil {
			// The version is checked first: a newer one may differ from this one in a single bit.
			if errors.Is(err, ErrVersion) && !firstHasSuccessor(b) {
				return nil, false, err
			}
			_, flipped := framing.FlippedBit(b, 0)
			return nil, flipped || (!partlyErased(b) && firstHasSuccessor(b)), nil
		}
		n := len(records)
		if err != nil && !ended && isFlippedSuccessor(b, int(at), records[n-1]) {
			return records, true, nil
		}
		if err != nil || isLeftover(r, records) {
			ended = true
			at += block
			continue
		}
		// The checksum does not cover the version, but a process writes only one version.
		if n > 0 && r.Version > records[0].Version {
			return nil, true, nil
		}
		continues := n == 0 || (r.Sequence == records[n-1].Sequence+1 && r.Version == records[0].Version)
		if ended || !continues {
			return records, true, nil
		}
		records = append(records, r)
		at += padded(size)
	}
	return records, false, nil
}

// isLeftover reports whether the valid record r was in the file before the given records were written.
func isLeftover(r Record, records []Record) bool {
	if len(records) == 0 {
		return false
	}
	first := records[0]
	last := records[len(records)-1]
	return r.Run != first.Run || r.Generation != first.Generation || r.Sequence <= last.Sequence
}

// isFlippedSuccessor reports whether the invalid record at b[at:] is, except for one bit, the record after last.
func isFlippedSuccessor(b []byte, at int, last Record) bool {
	bit, found := framing.FlippedBit(b, at)
	if !found {
		return false
	}
	repaired := bytes.Clone(b[at:])
	repaired[int(bit/8)-at] ^= 1 << (bit % 8)
	r, _, err := decode(repaired)
	return err == nil && r.Run == last.Run && r.Generation == last.Generation && r.Sequence == last.Sequence+1
}

// partlyErased reports whether the first record has a sector of zeros in its first block. Earlier versions erased that
// whole block, and a power loss could keep any of its sectors, including the header's.
func partlyErased(b []byte) bool {
	if len(b) < block {
		return false
	}
	for at := uint32(0); at < min(binary.BigEndian.Uint32(b[sizeAt:]), block); at += disk.SectorBytes {
		if disk.IsZero(b[at : at+disk.SectorBytes]) {
			return true
		}
	}
	return false
}

// firstHasSuccessor reports whether the invalid record at the start of b is followed by an intact record of its
// generation, which proves that it was once complete. An erased file has no header, and a torn first record is followed
// only by records of other generations.
func firstHasSuccessor(b []byte) bool {
	if len(b) < headBytes || disk.IsZero(b[:headBytes]) {
		return false
	}
	for at := block; at < len(b); at += block {
		next, _, err := decode(b[at:])
		if err != nil {
			continue
		}
		id := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, next.Run), next.Generation)
		if bytes.Equal(b[runAt:sequenceAt], id) {
			return true
		}
		// If the corruption is in the id itself, the record is valid with the id of its successor.
		_, _, err = decode(slices.Concat(b[:runAt], id, b[sequenceAt:at]))
		return err == nil
	}
	return false
}

// Sync makes both files durable. Call it before replaying them: a killed process may have left an unsynced record, and
// a power loss must not lose that record when it is half replayed.
func Sync(fsys disk.FS, dir string) error { return each(fsys, dir, disk.File.Sync) }

// Erase durably erases both files. Call it even if Read found no records, because an interrupted erasure may not be
// durable.
func Erase(fsys disk.FS, dir string) error { return each(fsys, dir, erase) }

// erase zeroes the first sector of a file, which invalidates all its records. A longer write could be torn so that it
// keeps the header, and would then look like corruption.
func erase(f disk.File) error {
	if _, err := f.WriteAt(make([]byte, disk.SectorBytes), 0); err != nil {
		return err
	}
	return f.Sync()
}

// each opens every journal file that exists, passes it to the callback, and closes it.
func each(fsys disk.FS, dir string, do func(disk.File) error) error {
	for _, name := range Names {
		f, err := fsys.OpenReadWrite(filepath.Join(dir, name), false)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err == nil {
			err = errors.Join(do(f), f.Close())
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

package seglog

import (
	"bytes"
	"io/fs"

	"ottla/internal/base/disk"
)

// peekedIndexBytesMax is the size of the largest index that is read from a volume's memory without opening it.
const peekedIndexBytesMax = 4 << 10

// Peek implements disk.Peeker.
func (f storeFS) Peek(name string, bytesMax int64) ([]byte, bool) {
	if p, can := f.FS.(disk.Peeker); can {
		return p.Peek(name, bytesMax)
	}
	return nil, false
}

// openIndex opens an index for one lookup. The result may be a snapshot, which spares a volume the creation of a local
// file.
func (f storeFS) openIndex(name string) (disk.File, error) {
	if data, ok := f.Peek(name, peekedIndexBytesMax); ok {
		return snapshotFile{bytes.NewReader(data)}, nil
	}
	return f.Open(name)
}

// snapshotFile is a read-only copy of a file's content.
type snapshotFile struct{ *bytes.Reader }

func (f snapshotFile) Size() (int64, error)             { return f.Reader.Size(), nil }
func (snapshotFile) WriteAt([]byte, int64) (int, error) { return 0, fs.ErrPermission }
func (snapshotFile) Truncate(int64) error               { return fs.ErrPermission }
func (snapshotFile) Sync() error                        { return nil }
func (snapshotFile) Close() error                       { return nil }

package userfile

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
	"time"
)

// zipBytesMax is the size limit for a zip archive read from a stream. Such an archive must be buffered in memory,
// because its directory is at the end.
const zipBytesMax = 64 << 20

// Member is one file in an archive. Its contents can be read once, and only until the next member is visited.
type Member struct {
	Name    string // slash-separated path that cannot escape the archive's root
	Size    int64  // the size declared by the archive
	ModTime time.Time
	io.Reader
}

// IsArchive reports whether kind, a result of Packed, is an archive format that Members supports.
func IsArchive(kind string) bool { return kind == "tar" || kind == "zip" }

// Members calls visit for each regular file in an archive, without writing to disk. It stops at the first error from
// visit or from the archive.
func Members(kind string, in io.Reader, visit func(Member) error) error {
	if kind == "zip" {
		return zipMembers(in, visit)
	}
	for t := tar.NewReader(in); ; {
		h, err := t.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("the archive is corrupt: %w", err)
		}
		if h.Typeflag != tar.TypeReg {
			continue
		}
		m := Member{Name: cleanMemberName(h.Name), Size: h.Size, ModTime: h.ModTime, Reader: t}
		if err := visit(m); err != nil {
			return err
		}
	}
}

func zipMembers(in io.Reader, visit func(Member) error) error {
	at, size, err := randomAccess(in)
	if err != nil {
		return err
	}
	z, err := zip.NewReader(at, size)
	if err != nil {
		return fmt.Errorf("the archive is corrupt: %w", err)
	}
	for _, f := range z.File {
		if !f.Mode().IsRegular() {
			continue
		}
		if err := visitZipped(f, visit); err != nil {
			return err
		}
	}
	return nil
}

// visitZipped calls visit for one file in a zip archive. If the file cannot be opened, the member's Read returns the
// error, so that the other files can still be visited.
func visitZipped(f *zip.File, visit func(Member) error) error {
	const encrypted = 1
	m := Member{Name: cleanMemberName(f.Name), Size: int64(min(f.UncompressedSize64, 1<<62)), ModTime: f.Modified}
	content, err := f.Open()
	switch {
	case f.Flags&encrypted != 0:
		err = errors.New("the file is encrypted")
	case errors.Is(err, zip.ErrAlgorithm):
		err = fmt.Errorf("the file uses the unsupported zip compression method %d: %w", f.Method, ErrPacked)
	}
	if err != nil {
		m.Reader = errReader{err}
		return visit(m)
	}
	m.Reader = content
	return errors.Join(visit(m), content.Close())
}

type errReader struct{ error }

func (f errReader) Read([]byte) (int, error) { return 0, f.error }

// randomAccess returns an io.ReaderAt for the input, and its size. It uses a file directly, and reads a stream into
// memory.
func randomAccess(in io.Reader) (io.ReaderAt, int64, error) {
	type file interface {
		io.ReaderAt
		io.Seeker
	}
	if f, ok := in.(file); ok {
		size, err := f.Seek(0, io.SeekEnd)
		return f, size, err
	}
	b, err := io.ReadAll(io.LimitReader(in, zipBytesMax+1))
	if err == nil && len(b) > zipBytesMax {
		err = fmt.Errorf("a nested or piped zip archive cannot be larger than %d MiB: %w", zipBytesMax>>20, ErrPacked)
	}
	return bytes.NewReader(b), int64(len(b)), err
}

// cleanMemberName converts a member's name to a relative path that cannot escape the archive's root.
func cleanMemberName(name string) string {
	return strings.TrimPrefix(path.Clean("/"+strings.ReplaceAll(name, `\`, "/")), "/")
}

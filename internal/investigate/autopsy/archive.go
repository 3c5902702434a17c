package autopsy

import (
	"errors"
	"fmt"
	"io"

	"ottla/internal/base/userfile"
)

const (
	memberHeadBytes = 1 << 20 // bytes of an archive member that are buffered to detect its type
	archivesMax     = 4       // maximum nesting depth of archives
	// unpackedBudget limits the bytes of text and archives that are unpacked for one command-line argument, because a
	// small file can expand to any size.
	unpackedBudget = 8 << 30
)

var errUnpacked = fmt.Errorf("stopped reading after unpacking %d GiB; unpack the archive and specify only the relevant files", unpackedBudget>>30)

// unpacking returns a reader whose bytes count against unpackedBudget. If packed is false, it returns the given reader
// unchanged.
func (r *reader) unpacking(in io.Reader, packed bool) io.Reader {
	if !packed {
		return in
	}
	return unpacked{in, &r.unpacked}
}

type unpacked struct {
	io.Reader
	sum *int64
}

func (u unpacked) Read(b []byte) (int, error) {
	if *u.sum >= unpackedBudget {
		return 0, errUnpacked
	}
	n, err := u.Reader.Read(b)
	*u.sum += int64(n)
	return n, err
}

// packed reads an archive as if it were a directory. For an unsupported format, it records a problem that explains how
// to unpack the file.
func (r *reader) packed(f *file, kind string) error {
	if !userfile.IsArchive(kind) || f.depth >= archivesMax {
		f.kind = KindUnreadable
		r.unread(f.path, userfile.UnpackFirst(kind, f.path))
		return nil
	}
	f.kind = KindArchive
	f.files = map[Kind]int64{}
	h, err := f.open()
	if err != nil {
		r.unread(f.path, err)
		return nil
	}
	in := io.Reader(h)
	// Charge a compressed tar to unpackedBudget as one stream. A zip needs random access, so each of its files is
	// charged separately below.
	if kind == "tar" {
		in = r.unpacking(h, f.gzip)
	}
	err = userfile.Members(kind, in, func(m userfile.Member) error {
		if r.unpacked >= unpackedBudget {
			return errUnpacked
		}
		r.looked++
		if r.looked > InputsMax {
			r.out.InputsLeftOut++
			return r.ctx.Err()
		}
		if m.Name == "[Content_Types].xml" {
			return errors.New("office documents are not supported; save it as text, or a spreadsheet as CSV")
		}
		m.Reader = r.unpacking(m.Reader, kind == "zip")
		return r.member(f, m)
	})
	_ = h.Close() // closing a read-only file cannot lose data
	if r.ctx.Err() != nil {
		return r.ctx.Err()
	}
	if errors.Is(err, errUnpacked) {
		r.problem(f.path, "%v", errUnpacked)
	} else if err != nil {
		r.unread(f.path, err)
	} else if len(f.files) == 0 {
		r.unread(f.path, errors.New("the archive contains no files"))
	}
	return nil
}

// member reads one file of an archive, and counts it in the archive by its kind.
func (r *reader) member(archive *file, m userfile.Member) error {
	f := &file{path: archive.path + "/" + m.Name, size: m.Size, mod: m.ModTime.UTC(), rest: m, depth: archive.depth + 1}
	if m.ModTime.IsZero() {
		f.mod = archive.mod
	}
	var err error
	f.data, err = io.ReadAll(io.LimitReader(m, memberHeadBytes))
	if err != nil {
		r.unread(f.path, err)
		archive.files[KindUnreadable]++
		return nil
	}
	err = r.file(f, true)
	archive.files[f.kind]++
	return err
}

// keep loads an archive member into memory if it will be read more than once, or later.
func (r *reader) keep(f *file) error {
	if f.rest == nil || f.kind == KindText || f.kind == KindUnknown {
		return nil
	}
	more, err := io.ReadAll(io.LimitReader(f.rest, max(0, spoolBytesMax-r.kept-int64(len(f.data)))+1))
	if err != nil {
		return err
	}
	f.data = append(f.data, more...)
	f.rest = nil
	if r.kept+int64(len(f.data)) > spoolBytesMax {
		f.data = nil
		return fmt.Errorf("%w: at most %d MiB of binary files are read from archives", userfile.ErrPacked, spoolBytesMax>>20)
	}
	if f.kind != KindDump {
		r.kept += int64(len(f.data))
	}
	return nil
}

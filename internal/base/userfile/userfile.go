// Package userfile reads files supplied by users. It handles byte-order marks, UTF-16 as saved by PowerShell and
// Notepad, all line endings, and archives, and it detects compressed files. Every command reads its input files through
// this package, so that all commands interpret a file in the same way.
//
// The package does not interpret the meaning of a file. Files may contain secrets, so errors never quote their
// contents.
package userfile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
	"golang.org/x/text/transform"
)

// ErrPacked is returned for a compressed file or an archive where plain text was expected.
var ErrPacked = errors.New("unpack it first")

// headBytes is the number of leading bytes used to detect a file's format.
const headBytes = 512

// Read returns the text of a file of at most bytesMax bytes, in UTF-8. "-" is standard input.
func Read(path string, bytesMax int64) ([]byte, error) {
	b, err := Bytes(path, bytesMax)
	if err != nil {
		return nil, err
	}
	if b, err = Text(b); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return b, nil
}

// Bytes returns the raw contents of a file of at most bytesMax bytes. "-" is standard input.
func Bytes(path string, bytesMax int64) ([]byte, error) {
	f := os.Stdin
	if path != "-" {
		var err error
		if f, err = os.Open(path); err != nil {
			return nil, err
		}
		defer f.Close()
	}
	b, err := io.ReadAll(io.LimitReader(f, bytesMax+1))
	if err == nil && int64(len(b)) > bytesMax {
		err = fmt.Errorf("the file has more than %d bytes", bytesMax)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return b, nil
}

// Text converts b to UTF-8 without a byte-order mark. Input that has no byte-order mark and does not look like UTF-16
// is returned unchanged, even if it is not valid UTF-8.
func Text(b []byte) ([]byte, error) {
	head := b[:min(len(b), headBytes)]
	if kind := Packed(head); kind != "" {
		return nil, fmt.Errorf("this is a %s file, not text: %w", kind, ErrPacked)
	}
	out, _, err := transform.Bytes(decoder(head), b)
	if err != nil {
		return nil, fmt.Errorf("the text cannot be decoded: %w", err)
	}
	return out, nil
}

// TextReader is the streaming form of Text, for large or interactive input. It does not detect compressed files or
// archives.
func TextReader(r io.Reader) io.Reader {
	in := bufio.NewReaderSize(r, 64<<10)
	if d := decoder(firstLine(in)); d != transform.Nop {
		return transform.NewReader(in, d)
	}
	return in
}

// firstLine peeks at the first line and any further buffered input, up to headBytes. It does not wait for a second
// line, because the input may be interactive.
func firstLine(in *bufio.Reader) (head []byte) {
	for n := 1; n <= headBytes; n++ {
		b, err := in.Peek(n)
		if err != nil {
			return b // the caller gets the error when it reads
		}
		if endsLine(b) {
			break
		}
	}
	head, _ = in.Peek(min(in.Buffered(), headBytes))
	return head
}

// endsLine reports whether b, which must not be empty, ends with a complete line feed. In little-endian UTF-16, that
// includes the zero byte after it.
func endsLine(b []byte) bool {
	endsInLineFeed := b[len(b)-1] == '\n'
	if len(b)%2 == 1 {
		return endsInLineFeed && bytes.IndexByte(b, 0) < 0
	}
	return endsInLineFeed || bytes.HasSuffix(b, []byte("\n\x00"))
}

// LogReader is like TextReader, but also converts carriage returns to line feeds if the input uses bare carriage
// returns as line endings.
func LogReader(r io.Reader) io.Reader {
	const bufferBytes = 64 << 10
	in := bufio.NewReaderSize(TextReader(r), bufferBytes)
	head, err := in.Peek(headBytes) // the caller gets any error when it reads
	for n := 2 * headBytes; err == nil && n <= bufferBytes && !bytes.ContainsAny(head[:len(head)-1], "\r\n"); n *= 2 {
		head, err = in.Peek(n) // no line ending yet, so peek further
	}
	// A carriage return at the end of head proves nothing, because a line feed may follow it.
	hasReturn := bytes.IndexByte(bytes.TrimSuffix(head, []byte{'\r'}), '\r') >= 0
	hasLineFeed := bytes.IndexByte(head, '\n') >= 0
	if hasReturn && !hasLineFeed {
		return crToLFReader{in}
	}
	return in
}

// crToLFReader converts carriage returns to line feeds.
type crToLFReader struct{ io.Reader }

func (r crToLFReader) Read(b []byte) (int, error) {
	n, err := r.Reader.Read(b)
	for i, c := range b[:n] {
		if c == '\r' {
			b[i] = '\n'
		}
	}
	return n, err
}

// Latin1 returns text unchanged if it is valid UTF-8. Otherwise it decodes it as ISO 8859-1, as Java does for
// properties files.
func Latin1(text []byte) []byte {
	if utf8.Valid(text) {
		return text
	}
	out, _ := charmap.ISO8859_1.NewDecoder().Bytes(text) // cannot fail, because every byte is valid
	return out
}

// decoder selects a decoder by the byte-order mark. Without one, it detects UTF-16 by the zero bytes in ASCII
// characters.
func decoder(head []byte) transform.Transformer {
	switch {
	case bytes.HasPrefix(head, []byte{0xff, 0xfe, 0, 0}), bytes.HasPrefix(head, []byte{0, 0, 0xfe, 0xff}):
		return utf32.UTF32(utf32.LittleEndian, utf32.ExpectBOM).NewDecoder()
	case bytes.HasPrefix(head, []byte{0xff, 0xfe}), bytes.HasPrefix(head, []byte{0xfe, 0xff}):
		return unicode.UTF16(unicode.LittleEndian, unicode.ExpectBOM).NewDecoder()
	case bytes.HasPrefix(head, []byte{0xef, 0xbb, 0xbf}):
		return &bomStripper{}
	}
	if len(head) < 4 {
		return transform.Nop
	}
	switch even, odd := zeros(head); {
	case odd > len(head)/4 && even <= odd/4 && printable(head, binary.LittleEndian):
		return unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM).NewDecoder()
	case even > len(head)/4 && odd <= even/4 && printable(head, binary.BigEndian):
		return unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM).NewDecoder()
	}
	return transform.Nop
}

// zeros counts the zero bytes at even and at odd indexes.
func zeros(head []byte) (even, odd int) {
	for i, c := range head {
		if c != 0 {
			continue
		}
		if i%2 == 0 {
			even++
		} else {
			odd++
		}
	}
	return even, odd
}

// printable reports whether head, read as UTF-16, is free of unusual control characters. This rules out binary data
// with small integers, which has the same pattern of zero bytes.
func printable(head []byte, order binary.ByteOrder) bool {
	for ; len(head) > 1; head = head[2:] {
		if c := order.Uint16(head); c < ' ' && c != '\t' && c != '\n' && c != '\r' {
			return false
		}
	}
	return true
}

// bomStripper removes a leading UTF-8 byte-order mark, and copies all other bytes without validating them.
type bomStripper struct{ begun bool }

func (w *bomStripper) Reset() { w.begun = false }

func (w *bomStripper) Transform(dst, src []byte, atEOF bool) (written, read int, err error) {
	if !w.begun {
		if len(src) < 3 && !atEOF {
			return 0, 0, transform.ErrShortSrc
		}
		w.begun = true
		read = len(src) - len(bytes.TrimPrefix(src, []byte{0xef, 0xbb, 0xbf}))
	}
	written, n, err := transform.Nop.Transform(dst, src[read:], atEOF)
	return written, read + n, err
}

// packings lists the magic bytes of compression and archive formats, and the command that unpacks each.
var packings = []struct {
	kind   string
	at     int
	magic  string
	unpack string
}{
	{"gzip", 0, "\x1f\x8b", "gunzip"},
	{"zip", 0, "PK\x03\x04", "unzip"},
	{"zip", 0, "PK\x05\x06", "unzip"},
	{"xz", 0, "\xfd7zXZ\x00", "xz -d"},
	{"zstd", 0, "\x28\xb5\x2f\xfd", "zstd -d"},
	{"bzip2", 4, "1AY&SY", "bunzip2"},
	{"lz4", 0, "\x04\x22\x4d\x18", "lz4 -d"},
	{"7z", 0, "7z\xbc\xaf\x27\x1c", "7z x"},
	{"rar", 0, "Rar!\x1a\x07", "unrar x"},
	{"tar", 257, "ustar", "tar -xf"},
}

// UnpackFirst returns the error for a file that the user must unpack. The error wraps ErrPacked and includes the
// command to run.
func UnpackFirst(kind, path string) error {
	for _, p := range packings {
		if p.kind == kind {
			return fmt.Errorf("the file is packed with %s: %w, with: %s %s", kind, ErrPacked, p.unpack, path)
		}
	}
	return ErrPacked
}

// Packed detects a compression or archive format, such as "gzip", "zip" or "tar", from a file's first bytes. It returns
// "" for other files.
func Packed(head []byte) string {
	for _, p := range packings {
		if len(head) >= p.at && bytes.HasPrefix(head[p.at:], []byte(p.magic)) {
			return p.kind
		}
	}
	return ""
}

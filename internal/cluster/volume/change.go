package volume

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
)

// kind is the type of a change. It determines which fields of the change are used.
type kind byte

const (
	kindCreate   kind = iota + 1 // creates an empty file; uses id and name
	kindWrite                    // writes to a file; uses id, at and data
	kindTruncate                 // sets the size of a file; uses id and at
	kindRemove                   // removes a file or an empty directory; uses name
	kindTree                     // removes a directory recursively; uses name
	kindRename                   // renames a file or directory; uses name and to
	kindMkdir                    // creates a directory and its missing parents; uses name
)

// change is one file system operation in the volume's log. Names are relative to the data directory.
type change struct {
	kind     kind
	id       uint64 // identifies the file, since its name may be reused
	at       int64
	name, to string
	data     []byte
}

// A change is encoded as its kind, followed by the fields that the kind uses. Numbers are uvarints; strings and data
// are prefixed with their length.

// appendHead appends the encoding of c to b, except for the bytes of c.data.
func (c *change) appendHead(b []byte) []byte {
	b = append(b, byte(c.kind))
	switch c.kind {
	case kindCreate:
		return appendText(binary.AppendUvarint(b, c.id), c.name)
	case kindWrite:
		b = binary.AppendUvarint(binary.AppendUvarint(b, c.id), uint64(c.at))
		return binary.AppendUvarint(b, uint64(len(c.data)))
	case kindTruncate:
		return binary.AppendUvarint(binary.AppendUvarint(b, c.id), uint64(c.at))
	case kindRename:
		return appendText(appendText(b, c.name), c.to)
	}
	return appendText(b, c.name)
}

func appendText(b []byte, text string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

// changeBuffer holds the encoded changes of one commit. It splits them into parts as they arrive, with spare capacity
// for each part's checksum, so that a large commit is never copied.
type changeBuffer struct {
	parts [][]byte // each part but the last is partBytes long, unless join was called
	bytes int64
	// previous is the size of the commit before. Under a steady load this one is as large, so the first part starts
	// with that capacity, and need not be copied as it grows.
	previous int64
}

func (b *changeBuffer) add(c *change) {
	var head [128]byte
	b.write(c.appendHead(head[:0]))
	b.write(c.data)
}

func (b *changeBuffer) write(p []byte) {
	b.bytes += int64(len(p))
	for len(p) > 0 {
		switch {
		case len(b.parts) == 0:
			capacity := min(b.previous+b.previous/8, partBytes)
			b.parts = append(b.parts, make([]byte, 0, capacity+crc32.Size))
		case len(b.parts[len(b.parts)-1]) == partBytes:
			b.parts = append(b.parts, make([]byte, 0, partBytes+crc32.Size))
		}
		last := &b.parts[len(b.parts)-1]
		n := min(len(p), partBytes-len(*last))
		// Double the capacity explicitly. The built-in append grows a large slice by only a quarter at a time, which
		// would copy each byte about five times in total.
		if size := len(*last); cap(*last)-size < n {
			*last = slices.Grow(*last, min(size+n, partBytes-size)+crc32.Size)
		}
		*last = append(*last, p[:n]...)
		p = p[n:]
	}
}

// join appends the changes of another buffer, which must not be used afterwards. A large one is not copied.
func (b *changeBuffer) join(other changeBuffer) {
	if len(other.parts) > 1 {
		b.parts = append(b.parts, other.parts...)
		b.bytes += other.bytes
	} else if other.bytes > 0 {
		b.write(other.parts[0])
	}
}

// reader decodes uvarints and length-prefixed byte strings. After an error, it returns zero values.
type reader struct {
	rest []byte
	err  error
}

func (r *reader) number() uint64 {
	n, size := binary.Uvarint(r.rest)
	if size <= 0 {
		r.rest = nil
		r.err = ErrCorrupt
		return 0
	}
	r.rest = r.rest[size:]
	return n
}

func (r *reader) bytes() []byte {
	n := r.number()
	if n > uint64(len(r.rest)) {
		r.rest = nil
		r.err = ErrCorrupt
		return nil
	}
	out := r.rest[:n:n]
	r.rest = r.rest[n:]
	return out
}

// eachChange decodes the changes of a commit and calls do for each.
func eachChange(b []byte, do func(*change) error) error {
	r := reader{rest: b}
	for len(r.rest) > 0 {
		c := change{kind: kind(r.rest[0])}
		r.rest = r.rest[1:]
		switch c.kind {
		case kindCreate:
			c.id = r.number()
			c.name = string(r.bytes())
		case kindWrite:
			c.id = r.number()
			c.at = int64(r.number())
			c.data = r.bytes()
		case kindTruncate:
			c.id = r.number()
			c.at = int64(r.number())
		case kindRename:
			c.name = string(r.bytes())
			c.to = string(r.bytes())
		case kindRemove, kindTree, kindMkdir:
			c.name = string(r.bytes())
		default:
			return fmt.Errorf("%w: unknown change kind %d", ErrCorrupt, c.kind)
		}
		if r.err != nil {
			return r.err
		}
		if err := do(&c); err != nil {
			return err
		}
	}
	return nil
}

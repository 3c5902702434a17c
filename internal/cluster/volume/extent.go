package volume

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"slices"
	"sort"
	"sync"
)

// blockBytes is the maximum number of bytes that one checksum of the local copy covers. A small read verifies up to a
// whole block, and each cached block takes 16 bytes of memory.
const blockBytes = 16 << 10

// errLocalCopy reports that the local copy differs from the data written to it. The volume then fails. No committed
// data is lost, because the next owner starts from the store.
var errLocalCopy = errors.New("the local copy is corrupt")

var (
	zeros        [blockBytes]byte
	blockBuffers = sync.Pool{New: func() any { return new([blockBytes]byte) }}
)

// span is the range of bytes [from, to).
type span struct{ from, to int64 }

func (s span) bytes() int64 { return s.to - s.from }

// extent is a range of a local file with its CRC-32C. It lies within one block.
type extent struct {
	from  int64
	bytes int32
	sum   uint32
}

func newExtent(from int64, data []byte) extent {
	return extent{from: from, bytes: int32(len(data)), sum: crc32.Checksum(data, castagnoli)}
}

func (e extent) to() int64 { return e.from + int64(e.bytes) }

// extents are the ranges of a file that are present in the local copy. Other bytes of the local file are never read.
type extents struct {
	list  []extent // sorted, without overlaps
	bytes int64    // the total length of the extents in list
}

// find returns the index of the first extent that ends after the given offset.
func (x *extents) find(at int64) int {
	return sort.Search(len(x.list), func(i int) bool { return x.list[i].to() > at })
}

// run returns the contiguous extents from the start of the range s up to its first gap or its end. It copies them into
// buf, and stops when buf is full.
func (x *extents) run(s span, buf []extent) []extent {
	n := 0
	for _, e := range x.list[x.find(s.from):] {
		if n == len(buf) || e.from > s.from || e.from >= s.to {
			break
		}
		buf[n] = e
		s.from = e.to()
		n++
	}
	return buf[:n]
}

// gaps returns the parts of s that no extent covers.
func (x *extents) gaps(s span) (gaps []span) {
	for _, e := range x.list[x.find(s.from):] {
		if e.from >= s.to {
			break
		}
		if e.from > s.from {
			gaps = append(gaps, span{s.from, e.from})
		}
		s.from = e.to()
	}
	if s.from < s.to {
		gaps = append(gaps, s)
	}
	return gaps
}

// drop removes all extents that overlap s, and returns the index at which an extent for s would be inserted.
func (x *extents) drop(s span) int {
	i := x.find(s.from)
	j := i
	for ; j < len(x.list) && x.list[j].from < s.to; j++ {
		x.bytes -= int64(x.list[j].bytes)
	}
	x.list = slices.Delete(x.list, i, j)
	return i
}

// put records that the local file contains data at offset from. No existing extent may cross either end of that range;
// see split.
func (x *extents) put(from int64, data []byte) {
	if len(data) == 0 {
		return
	}
	var buf [4]extent
	added := buf[:0]
	at := from
	for rest := data; len(rest) > 0; {
		n := min(int64(len(rest)), blockBytes-at%blockBytes)
		added = append(added, newExtent(at, rest[:n]))
		at += n
		rest = rest[n:]
	}
	i := x.drop(span{from, from + int64(len(data))})
	x.list = slices.Insert(x.list, i, added...)
	x.bytes += int64(len(data))
	x.join(i + len(added)) // the end first, because a join shifts all later indexes
	x.join(i)
}

// putZeros is like put, for a range that reads as zeros.
func (x *extents) putZeros(s span) {
	for at := s.from; at < s.to; at += blockBytes {
		x.put(at, zeros[:min(blockBytes, s.to-at)])
	}
}

// join merges extent i into its predecessor if they are adjacent within one block, so that small writes take no extra
// memory.
func (x *extents) join(i int) {
	if i == 0 || i >= len(x.list) {
		return
	}
	a := &x.list[i-1]
	b := x.list[i]
	if a.to() != b.from || b.from%blockBytes == 0 {
		return
	}
	// Combine the checksums without rereading the data. A CRC is linear, so the contribution of a.sum depends only on
	// the length of b.
	blank := zeros[:b.bytes]
	a.sum = crc32.Update(a.sum, castagnoli, blank) ^ crc32.Update(0, castagnoli, blank) ^ b.sum
	a.bytes += b.bytes
	x.list = slices.Delete(x.list, i, i+1)
}

// split divides the extent that spans the given offset, so that the bytes on either side can change independently.
func (x *extents) split(local io.ReaderAt, at int64) error {
	i := x.find(at)
	if i == len(x.list) || x.list[i].from >= at {
		return nil
	}
	e := x.list[i]
	buf := blockBuffers.Get().(*[blockBytes]byte)
	defer blockBuffers.Put(buf)
	data := buf[:e.bytes]
	if err := readWhole(local, x.list[i:i+1], data); err != nil {
		return err
	}
	x.list = slices.Replace(x.list, i, i+1, newExtent(e.from, data[:at-e.from]), newExtent(at, data[at-e.from:]))
	return nil
}

// readRun reads bytes of the local file starting at off, and verifies their checksums. It stops when p is full or at
// the end of the given extents, which must be contiguous.
func readRun(local io.ReaderAt, run []extent, p []byte, off int64) (n int, err error) {
	for len(run) > 0 && err == nil {
		at := off + int64(n)
		whole := 0
		for run[0].from == at && whole < len(run) && run[whole].to() <= off+int64(len(p)) {
			whole++
		}
		if whole > 0 { // These extents fit into p, so they need no copy.
			end := int(run[whole-1].to() - off)
			err = readWhole(local, run[:whole], p[n:end])
			n = end
			run = run[whole:]
			continue
		}
		// Only a part of this extent is wanted, but its checksum covers all of it.
		buf := blockBuffers.Get().(*[blockBytes]byte)
		err = readWhole(local, run[:1], buf[:run[0].bytes])
		n += copy(p[n:], buf[at-run[0].from:run[0].bytes])
		blockBuffers.Put(buf)
		run = run[1:]
	}
	if err != nil {
		return 0, err
	}
	return n, nil
}

// readWhole reads contiguous extents into p and verifies their checksums. len(p) must equal their total length.
func readWhole(local io.ReaderAt, run []extent, p []byte) error {
	from := run[0].from
	if n, err := local.ReadAt(p, from); n != len(p) {
		if errors.Is(err, fs.ErrClosed) { // A closed handle is no sign of damage.
			return err
		}
		// Do not wrap err. If it is io.EOF, callers would mistake a truncated cache file for the real end of the data.
		return fmt.Errorf("%w: failed to read byte %d: %s", errLocalCopy, from+int64(n), fmt.Sprint(err))
	}
	for _, e := range run {
		if crc32.Checksum(p[e.from-from:e.to()-from], castagnoli) != e.sum {
			return fmt.Errorf("%w: bytes %d to %d have the wrong checksum", errLocalCopy, e.from, e.to())
		}
	}
	return nil
}

package volume

import (
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
)

const (
	dataPrefix = "data/"
	basePrefix = "base/"
	partPrefix = "part/"
)

// piece is a byte range of an object that holds consecutive bytes of a file. While a checkpoint is being planned, an
// empty Object marks bytes that still have to be uploaded.
type piece struct {
	Object string `json:"object"`
	At     int64  `json:"at,omitempty"`
	Bytes  int64  `json:"bytes"`
	// Block is the content size of the object's blocks (block.go). It is 0 if the object was written at level 1,
	// without checksums. Skip and Rest are the bytes of the first and the last block that are outside the piece.
	Block int32 `json:"block,omitempty"`
	Skip  int32 `json:"skip,omitempty"`
	Rest  int32 `json:"rest,omitempty"`
	// If List is set, the object holds an encoded list of that length (list.go), and the piece stands for the content
	// of the listed pieces, starting at the offset From.
	List int32 `json:"list,omitempty"`
	From int64 `json:"from,omitempty"`
	// settled keeps this owner from merging the piece (lifetime.go). It is not stored: no later owner merges it.
	settled bool
}

// offsetMax limits the offsets and sizes in decoded pieces, so that arithmetic on them cannot overflow.
const offsetMax = 1 << 56

// valid reports whether a decoded piece follows the format.
func (p piece) valid() bool {
	switch {
	case p.Object == "" || p.Bytes <= 0 || min(p.At, p.From) < 0 || max(p.At, p.From, p.Bytes) > offsetMax:
		return false
	case min(p.Block, p.Skip, p.Rest, p.List) < 0 || p.Block > storedBlockBytesMax:
		return false
	case p.isList():
		return p.List <= listBytesMax && p.Block > 0 && p.Skip == 0 && p.Rest == 0
	}
	return p.From == 0 && max(p.Skip, p.Rest) < max(p.Block, 1) && int64(p.Skip) <= p.At
}

// measure returns the total size of pieces, and whether all are valid.
func measure(pieces []piece) (bytes int64, valid bool) {
	for _, p := range pieces {
		bytes += p.Bytes
		if !p.valid() || bytes > offsetMax {
			return 0, false
		}
	}
	return bytes, true
}

// slice returns the piece that holds the range s of p's content.
func (p piece) slice(s span) piece {
	block := int64(p.Block)
	skip := int64(p.Skip)
	switch {
	case p.isList():
		p.From += s.from
	case block == 0:
		p.At += s.from
	default:
		// relative to the start of the first block
		from := skip + s.from
		to := skip + s.to
		end := min((to+block-1)/block*block, skip+p.Bytes+int64(p.Rest))
		p.At += s.from + from/block*crc32.Size
		p.Skip = int32(from % block)
		p.Rest = int32(end - to)
	}
	p.Bytes = s.bytes()
	return p
}

// planned reports whether the checkpoint that is being written still has to upload the bytes of p.
func (p piece) planned() bool { return p.Object == "" }

// slicePieces returns the object ranges that hold the range s of a file, trimmed to that range.
func slicePieces(pieces []piece, s span) (cut []piece) {
	at := int64(0)
	for _, p := range pieces {
		if at >= s.to {
			break
		}
		from := max(s.from, at)
		to := min(s.to, at+p.Bytes)
		if from < to {
			cut = append(cut, p.slice(span{from - at, to - at}))
		}
		at += p.Bytes
	}
	return cut
}

// objectError reports a missing or corrupt object. It fails only the operations that need the object. Releasing the
// volume would not help, because the next owner would find the same bytes. A corrupt old batch does not take its
// partition offline either, because the other records are intact and the end of the log is known.
type objectError struct{ object, problem string }

func (e *objectError) Error() string {
	return fmt.Sprintf("the object %s in the store %s", e.object, e.problem)
}

func (e *objectError) Unwrap() error { return ErrCorrupt }

// parseName returns the n numbers that follow prefix in an object name. The first is the epoch. It returns nil unless
// the name is exactly in the form that this package writes, because a bucket may hold objects of other programs.
func parseName(name, prefix string, n int) []uint64 {
	rest, found := strings.CutPrefix(name, prefix)
	fields := strings.Split(rest, "/")
	if !found || len(fields) != n {
		return nil
	}
	numbers := make([]uint64, n)
	for i, field := range fields {
		number, err := strconv.ParseUint(field, 10, 64)
		canonical := err == nil && strconv.FormatUint(number, 10) == field
		startsAtOne := i < 2 // Only the index of a part, the third number, can be 0.
		if !canonical || (startsAtOne && number == 0) {
			return nil
		}
		numbers[i] = number
	}
	return numbers
}

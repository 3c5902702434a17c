package volume

import (
	"fmt"
	"strconv"
	"strings"
)

const dataPrefix, basePrefix, partPrefix = "data/", "base/", "part/"

// piece is a byte range of an object that holds consecutive bytes of a file. While a checkpoint is being planned, an
// empty Object marks bytes that still have to be uploaded.
type piece struct {
	Object string `json:"object"`
	At     int64  `json:"at,omitempty"`
	Bytes  int64  `json:"bytes"`
}

func (p piece) planned() bool { return p.Object == "" }

// slicePieces returns the object ranges that hold the range s of a file, trimmed to that range.
func slicePieces(pieces []piece, s span) (cut []piece) {
	at := int64(0)
	for _, p := range pieces {
		if at >= s.to {
			break
		}
		if from, to := max(s.from, at), min(s.to, at+p.Bytes); from < to {
			cut = append(cut, piece{p.Object, p.At + from - at, to - from})
		}
		at += p.Bytes
	}
	return cut
}

// objectError reports a missing or corrupt object.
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
		if err != nil || strconv.FormatUint(number, 10) != field || number == 0 && i < 2 {
			return nil
		}
		numbers[i] = number
	}
	return numbers
}

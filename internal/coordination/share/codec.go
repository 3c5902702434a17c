package share

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strings"
)

// A stored state is a complete snapshot, so only the latest one of a group matters. Integers are big-endian, and sizes
// are in bytes:
//
//	version(1) stamp.log(8) stamp.offset(8) leaderEpoch(4) start(8) { length(uvarint) mark(1) }
//
// The pairs describe the window, as runs of offsets with the same mark.
const (
	versionPlain   = 1
	versionLetters = 2 // only for a state with records that wait for their dead letters
	headBytes      = 1 + 8 + 8 + 4 + 8

	markFinished = 255 // in versionPlain, any other mark is the number of deliveries of an available record
	// In versionLetters, a mark with the bit markDead stands for a waiting record. Its low bits count the deliveries.
	markDead       = 0x80
	markRejected   = 0x40
	markDeliveries = 0x3f
)

// ErrCorrupt is returned for a stored state that cannot be decoded. Other brokers search for its text.
var ErrCorrupt = errors.New("the stored state of a share partition is corrupt or has a newer format")

// mark returns the stored form of a slot. A delivery in progress does not count, because its response may never leave
// the broker. Otherwise, repeated crashes could use up the deliveries of a record that no member has received. Each
// fetch would also have to wait for the disk.
func (x slot) mark() byte {
	switch {
	case x.flags&finished != 0:
		return markFinished
	case x.flags&dead != 0:
		return x.letterMark()
	case x.lock != 0:
		return x.deliveries - 1
	}
	return x.deliveries
}

func (x slot) letterMark() byte {
	mark := markDead | min(x.deliveries, markDeliveries-1) // The highest count would yield markFinished.
	if x.flags&rejected != 0 {
		mark |= markRejected
	}
	return mark
}

// slotOf is the inverse of mark.
func slotOf(version, mark byte) (x slot) {
	switch {
	case mark == markFinished:
		x = slot{flags: finished}
	case version == versionPlain || mark&markDead == 0:
		x = slot{deliveries: mark}
	case mark&markRejected != 0:
		x = slot{deliveries: mark & markDeliveries, flags: dead | rejected}
	default:
		x = slot{deliveries: mark & markDeliveries, flags: dead}
	}
	return x
}

func (s *State) version() byte {
	if s.waiting > 0 {
		return versionLetters
	}
	return versionPlain
}

// HasLetters reports whether a stored state has records that wait for their dead letters.
func HasLetters(stored []byte) bool { return len(stored) > 0 && stored[0] == versionLetters }

// runs calls yield with each longest range of the window that has one mark.
func (s *State) runs(yield func(Range, byte) bool) {
	for from, to := 0, 0; from < len(s.window); from = to {
		mark := s.window[from].mark()
		for to < len(s.window) && s.window[to].mark() == mark {
			to++
		}
		if !yield(Range{s.start + int64(from), s.start + int64(to) - 1}, mark) {
			return
		}
	}
}

// Encode returns the stored form of the state, in which acquired records are available.
func (s *State) Encode() []byte {
	b := append(make([]byte, 0, 2*headBytes), s.version())
	b = binary.BigEndian.AppendUint64(b, s.Stamp.Log)
	b = binary.BigEndian.AppendUint64(b, uint64(s.Stamp.Offset))
	b = binary.BigEndian.AppendUint32(b, uint32(s.LeaderEpoch))
	b = binary.BigEndian.AppendUint64(b, uint64(s.start))
	for r, mark := range s.runs {
		if mark != 0 || r.Last+1 < s.End() { // The last run would be the same as the offsets after the window.
			b = append(binary.AppendUvarint(b, uint64(r.Last-r.First+1)), mark)
		}
	}
	return b
}

// Decode is the inverse of Encode. Each run becomes a lot.
func Decode(b []byte) (*State, error) {
	if len(b) < headBytes || (b[0] != versionPlain && b[0] != versionLetters) {
		return nil, fmt.Errorf("%w: invalid head %x", ErrCorrupt, b[:min(len(b), headBytes)])
	}
	version := b[0]
	s := &State{
		Stamp:       Stamp{Log: binary.BigEndian.Uint64(b[1:]), Offset: int64(binary.BigEndian.Uint64(b[9:]))},
		LeaderEpoch: int32(binary.BigEndian.Uint32(b[17:])),
		start:       int64(binary.BigEndian.Uint64(b[21:])),
	}
	b = b[headBytes:]
	hasWindow := len(b) > 0
	windowFits := s.start >= 0 && s.start <= math.MaxInt64-WindowMax
	if s.start < Unresolved || (hasWindow && !windowFits) {
		return nil, fmt.Errorf("%w: invalid start offset %d", ErrCorrupt, s.start)
	}
	for len(b) > 0 {
		length, n := binary.Uvarint(b)
		// A mark must follow the length. The length is bounded before the window grows by it.
		if n <= 0 || n == len(b) || length == 0 || length > uint64(WindowMax-len(s.window)) {
			return nil, fmt.Errorf("%w: invalid run at offset %d", ErrCorrupt, s.End())
		}
		x := slotOf(version, b[n])
		for range length {
			s.window = append(s.window, x)
		}
		s.window[len(s.window)-int(length)].flags |= startsLot
		b = b[n+1:]
	}
	s.advance()
	s.countWaiting()
	return s, nil
}

// String describes the stored form of the window, for example "start=10 10-14:1 15-19:finished 20-20:rejected@1".
func (s *State) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "start=%d", s.start)
	for r, mark := range s.runs {
		fmt.Fprintf(&b, " %d-%d:", r.First, r.Last)
		switch x := slotOf(s.version(), mark); {
		case x.flags&finished != 0:
			b.WriteString("finished")
		case x.flags&rejected != 0:
			fmt.Fprint(&b, "rejected@", x.deliveries)
		case x.flags&dead != 0:
			fmt.Fprint(&b, "exhausted@", x.deliveries)
		default:
			fmt.Fprint(&b, x.deliveries)
		}
	}
	return b.String()
}

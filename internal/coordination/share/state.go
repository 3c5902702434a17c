// Package share is the state machine of a share partition: the progress of one share group (KIP-932) on one partition.
// It decides which records a member acquires, and what an acknowledgement or an expired lock does to them.
//
// All records before the start offset are finished. The window follows it, and has the state of each offset that was
// handed out since. The records after the window have never been delivered.
//
// The package is pure: it does no I/O and does not read the clock. It must not know about logs, sessions or the
// membership of groups.
package share

import (
	"cmp"
	"slices"
	"time"
	"unsafe"
)

// Unresolved is the start offset of a share partition that has not been read yet. Its first fetch applies Config.Reset.
const Unresolved = -1

// WindowMax is the number of offsets that a window never exceeds. It is above any Config.LocksMax, because a member
// acquires whole batches where possible.
const WindowMax = 1 << 15

// Config holds the settings of a group. The comments name Kafka's keys.
type Config struct {
	LockDuration  time.Duration // share.record.lock.duration.ms
	DeliveriesMax int           // share.delivery.count.limit
	LocksMax      int           // share.partition.max.record.locks; a window of this size no longer grows
	Renew         bool          // share.renew.acknowledge.enable
	ReadCommitted bool          // share.isolation.level
	Reset         Reset         // share.auto.offset.reset
	ResetAge      time.Duration // used with ResetByDuration
	DeadLetters   bool          // errors.deadletterqueue.topic.name is set
}

// Reset specifies where a group starts to read a partition.
type Reset uint8

// The values of share.auto.offset.reset.
const (
	ResetLatest Reset = iota
	ResetEarliest
	ResetByDuration
)

// Stamp orders the decisions of a group's coordinator, also across the deletion of the group. It is a position in the
// coordinator's log.
type Stamp struct {
	Log    uint64 `json:"log"` // the partition's internal number, which is higher after the topic is recreated
	Offset int64  `json:"offset"`
}

// After reports whether s is later than other.
func (s Stamp) After(other Stamp) bool {
	return cmp.Or(cmp.Compare(s.Log, other.Log), cmp.Compare(s.Offset, other.Offset)) > 0
}

// State is the state of one share partition. It is not safe for concurrent use.
type State struct {
	// Stamp identifies the decision that created the state.
	Stamp Stamp
	// LeaderEpoch is the epoch in which the log was last read, or -1. The caller maintains it; see Truncate.
	LeaderEpoch int32

	start  int64
	window []slot // the first slot is never finished
	locks  []lock // entries that hold no record are reused
	passed int    // the number of offsets of the first lot that are before start

	waiting int // the number of slots with the flag dead
}

// slot is the state of one offset. A lot is a run of offsets that were first acquired together, and are redelivered
// together. Kafka calls it an in-flight batch.
type slot struct {
	lock       uint16 // the index in State.locks plus 1, or 0 if the record is not acquired
	deliveries uint8
	flags      uint8
}

const (
	finished  = 1 << iota // accepted, rejected, out of deliveries, or not in the log
	startsLot             // the first slot of a lot
	hole                  // finished, and between two lots because the log has no batch there; not stored
	dead                  // not finished, but waiting for its dead letter
	rejected              // the cause of dead, which is otherwise the limit on deliveries
)

func (x slot) available() bool { return x.lock == 0 && x.flags&(finished|dead) == 0 }

// lock is an acquisition lock, shared by the records of one acquisition or renewal.
type lock struct {
	member   string
	deadline time.Time
	records  int
}

// Range is a range of offsets. It includes Last.
type Range struct{ First, Last int64 }

// Outcome accumulates the effects of steps.
type Outcome struct {
	// Changed reports that the state must be stored. Acquiring and renewing do not set it: locks are not stored.
	Changed bool
	// The numbers of records. Abandoned counts those whose lock expired or whose session was closed.
	Accepted, Released, Rejected, Abandoned int
	// Exhausted lists the records that have used up their deliveries, and get no dead letter.
	Exhausted []Range
}

// New returns a state without deliveries. start may be Unresolved.
func New(stamp Stamp, start int64) *State {
	return &State{Stamp: stamp, LeaderEpoch: -1, start: max(start, Unresolved)}
}

// Start returns the offset of the first record that is not finished, or Unresolved.
func (s *State) Start() int64 { return s.start }

// End returns the offset after the window.
func (s *State) End() int64 { return s.start + int64(len(s.window)) }

// Locked returns the number of acquired records.
func (s *State) Locked() (n int) {
	for i := range s.locks {
		n += s.locks[i].records
	}
	return n
}

// Lag returns the number of offsets in [from, to) that are not finished.
func (s *State) Lag(from, to int64) int64 {
	n := max(to-max(from, s.start), 0)
	for _, x := range s.slots(from, to) {
		n -= int64(x.flags & finished)
	}
	return n
}

// Bytes returns the approximate size of the state in memory.
func (s *State) Bytes() int64 {
	const memberBytes = 48
	return int64(cap(s.window))*int64(unsafe.Sizeof(slot{})) +
		int64(cap(s.locks))*int64(unsafe.Sizeof(lock{})+memberBytes)
}

// index returns the position of an offset in the window, limited to its bounds.
func (s *State) index(offset int64) int { return int(min(max(offset, s.start), s.End()) - s.start) }

// slots returns the part of the window that is in [from, to).
func (s *State) slots(from, to int64) []slot { return s.window[s.index(min(from, to)):s.index(to)] }

// SkipTo finishes all records before offset, including acquired ones. It resolves the start offset, and follows the
// start of the log. Records that wait for their dead letters remain, and hold back the start offset.
func (s *State) SkipTo(offset int64, out *Outcome) {
	if offset <= s.start {
		return
	}
	for i := range s.index(offset) {
		if x := &s.window[i]; x.flags&(finished|dead) == 0 {
			s.finish(x, out)
		}
	}
	s.advance()
	if len(s.window) == 0 {
		s.start = max(s.start, offset)
		out.Changed = true
	}
}

// Truncate forgets the offsets from end on. A topic without fsync can lose delivered records in a power loss, and new
// records then reuse their offsets. The state must not have locks.
func (s *State) Truncate(end int64) {
	s.window = s.window[:s.index(end)]
	s.start = min(s.start, end)
	s.countWaiting()
}

func (s *State) finish(x *slot, out *Outcome) {
	s.unlock(x)
	x.flags |= finished
	out.Changed = true
}

func (s *State) unlock(x *slot) {
	if x.lock != 0 {
		s.locks[x.lock-1].records--
		x.lock = 0
	}
}

// advance moves the start offset past the finished records.
func (s *State) advance() {
	n := 0
	for ; n < len(s.window); n++ {
		if s.window[n].flags&startsLot != 0 {
			s.passed = 0
		}
		if s.window[n].flags&finished == 0 {
			break
		}
		s.passed++
	}
	s.start += int64(n)
	s.window = slices.Delete(s.window, 0, n)
	if len(s.window) == 0 {
		s.window = nil
		s.locks = nil
		s.passed = 0
	}
}

// newLock returns a value for slot.lock. Each lock in use holds a record, so there are at most WindowMax + 1.
func (s *State) newLock(member string, deadline time.Time) uint16 {
	at := slices.IndexFunc(s.locks, func(l lock) bool { return l.records == 0 })
	if at < 0 {
		at = len(s.locks)
		s.locks = append(s.locks, lock{})
	}
	s.locks[at] = lock{member: member, deadline: deadline}
	return uint16(at + 1)
}

func (s *State) hold(x *slot, l uint16) {
	s.unlock(x)
	x.lock = l
	s.locks[l-1].records++
}

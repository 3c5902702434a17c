package share

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// The types of acknowledgements, with their values in the protocol.
const (
	Gap int8 = iota // the offset has no record
	Accept
	Release
	Reject
	Renew
)

// Errors of acknowledgements.
var (
	ErrInvalid     = errors.New("invalid acknowledgement")           // INVALID_REQUEST
	ErrRecordState = errors.New("the record cannot be acknowledged") // INVALID_RECORD_STATE
)

// Ack acknowledges a range of records. Types has one element for all of them, or one for each.
type Ack struct {
	Range
	Types []int8
}

func (a *Ack) typeOf(offset int64) int8 {
	if len(a.Types) == 1 {
		return a.Types[0]
	}
	return a.Types[offset-a.First]
}

// Validate checks the form of a partition's acknowledgements. renews specifies whether the request may renew locks.
func Validate(acks []Ack, renews bool) error {
	previous := int64(-1)
	for _, a := range acks {
		switch {
		case a.First > a.Last || a.First < previous:
			return fmt.Errorf("%w: the offsets %d to %d are out of order", ErrInvalid, a.First, a.Last)
		case len(a.Types) != 1 && a.Last-a.First != int64(len(a.Types))-1:
			return fmt.Errorf("%w: %d types for the offsets %d to %d", ErrInvalid, len(a.Types), a.First, a.Last)
		case slices.ContainsFunc(a.Types, func(t int8) bool { return t < Gap || t > Renew || (t == Renew && !renews) }):
			return fmt.Errorf("%w: a type is not allowed for the offsets %d to %d", ErrInvalid, a.First, a.Last)
		}
		previous = a.Last
	}
	return nil
}

// Acknowledge applies all acknowledgements, or none if it returns an error. They must have passed Validate. As in
// Kafka, those before the start offset succeed without an effect, whichever member sends them, and a range may
// span the holes between lots.
func (s *State) Acknowledge(now time.Time, cfg *Config, member string, acks []Ack, out *Outcome) error {
	if err := s.check(cfg, member, acks); err != nil {
		return err
	}
	var renewed uint16
	for _, a := range acks {
		for offset := max(a.First, s.start); offset <= a.Last; offset++ {
			x := &s.window[offset-s.start]
			if x.flags&hole != 0 {
				continue
			}
			switch a.typeOf(offset) {
			case Gap:
				s.finish(x, out)
			case Accept:
				out.Accepted++
				s.finish(x, out)
			case Reject:
				out.Rejected++
				s.giveUp(cfg, x, rejected, out)
			case Release:
				out.Released++
				s.release(cfg, offset, out)
			case Renew:
				// All renewed records of a request share one new lock.
				if renewed == 0 {
					renewed = s.newLock(member, now.Add(cfg.LockDuration))
				}
				s.hold(x, renewed)
			}
		}
	}
	s.advance()
	return nil
}

// check returns an error unless the member holds the lock of each acknowledged record in the window.
func (s *State) check(cfg *Config, member string, acks []Ack) error {
	unlocked := int64(-1) // Validate lets a range start at the last offset of the one before it.
	var own uint16        // the lock of the previous offset, whose member need not be compared again
	for _, a := range acks {
		switch {
		case a.Last < s.start:
			continue
		case len(s.window) == 0:
			return fmt.Errorf("%w: no record is acquired", ErrRecordState)
		case a.Last >= s.End() || s.window[a.Last-s.start].flags&hole != 0:
			return fmt.Errorf("%w: offset %d is after the acquired records", ErrInvalid, a.Last)
		}
		for offset := max(a.First, s.start); offset <= a.Last; offset++ {
			x := &s.window[offset-s.start]
			l := x.lock
			if x.flags&hole != 0 { // It has no record, so a range may span it.
				own = l
				continue
			}
			switch {
			case l == 0 || offset == unlocked:
				return fmt.Errorf("%w: offset %d is not acquired; its lock may have expired", ErrRecordState, offset)
			case l != own && s.locks[l-1].member != member:
				return fmt.Errorf("%w: another member has acquired offset %d", ErrRecordState, offset)
			case a.typeOf(offset) != Renew:
				unlocked = offset
			case !cfg.Renew:
				return fmt.Errorf("%w: share.renew.acknowledge.enable is false for the group", ErrRecordState)
			}
			own = l
		}
	}
	return nil
}

// release makes an acquired record available again, unless it has used up its deliveries.
func (s *State) release(cfg *Config, offset int64, out *Outcome) {
	x := &s.window[offset-s.start]
	s.unlock(x)
	out.Changed = true
	if int(x.deliveries) < cfg.DeliveriesMax {
		return
	}
	s.giveUp(cfg, x, 0, out)
	if cfg.DeadLetters {
		return
	}
	if n := len(out.Exhausted) - 1; n >= 0 && out.Exhausted[n].Last == offset-1 {
		out.Exhausted[n].Last = offset
		return
	}
	out.Exhausted = append(out.Exhausted, Range{offset, offset})
}

// Abandon releases all records of a member.
func (s *State) Abandon(cfg *Config, member string, out *Outcome) {
	s.releaseLocks(cfg, func(l lock) bool { return l.member == member }, out)
}

// Expire releases the records whose locks have expired.
func (s *State) Expire(now time.Time, cfg *Config, out *Outcome) {
	s.releaseLocks(cfg, func(l lock) bool { return !l.deadline.After(now) }, out)
}

func (s *State) releaseLocks(cfg *Config, match func(lock) bool, out *Outcome) {
	if !slices.ContainsFunc(s.locks, func(l lock) bool { return l.records > 0 && match(l) }) {
		return
	}
	for i, x := range s.window {
		if x.lock != 0 && match(s.locks[x.lock-1]) {
			out.Abandoned++
			s.release(cfg, s.start+int64(i), out)
		}
	}
	s.advance()
}

// Deadline returns when the next lock expires. ok is false if no record is acquired.
func (s *State) Deadline() (at time.Time, ok bool) {
	for _, l := range s.locks {
		if l.records > 0 && (!ok || l.deadline.Before(at)) {
			at = l.deadline
			ok = true
		}
	}
	return at, ok
}

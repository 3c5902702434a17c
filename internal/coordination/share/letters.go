package share

// A group with a dead-letter topic (KIP-1191) does not finish a record that is rejected or has used up its deliveries.
// The record waits in the window until the caller has written its dead letter. It is not delivered again, but holds
// back the start offset, so the window also limits the number of waiting records.

// Letter describes a record that waits for its dead letter.
type Letter struct {
	Offset     int64
	Deliveries int
	Rejected   bool // otherwise it has used up its deliveries
}

// Waiting returns the number of records that wait for their dead letters.
func (s *State) Waiting() int { return s.waiting }

// Letters returns the first waiting records, up to a limit.
func (s *State) Letters(limit int) []Letter {
	letters := make([]Letter, 0, min(limit, s.waiting))
	for i := 0; len(letters) < cap(letters); i++ {
		if x := s.window[i]; x.flags&dead != 0 {
			letters = append(letters, Letter{
				Offset:     s.start + int64(i),
				Deliveries: int(x.deliveries),
				Rejected:   x.flags&rejected != 0,
			})
		}
	}
	return letters
}

// FinishLetters finishes waiting records. letters must be a part of the result of Letters, and not be passed twice.
func (s *State) FinishLetters(letters []Letter, out *Outcome) {
	for _, l := range letters {
		s.waiting--
		x := &s.window[l.Offset-s.start]
		x.flags &^= dead | rejected
		s.finish(x, out)
	}
	s.advance()
}

// giveUp ends the deliveries of a record that was not accepted. cause is rejected or 0.
func (s *State) giveUp(cfg *Config, x *slot, cause uint8, out *Outcome) {
	if !cfg.DeadLetters {
		s.finish(x, out)
		return
	}
	s.unlock(x)
	x.flags |= dead | cause
	s.waiting++
	out.Changed = true
}

func (s *State) countWaiting() {
	s.waiting = 0
	for _, x := range s.window {
		if x.flags&dead != 0 {
			s.waiting++
		}
	}
}

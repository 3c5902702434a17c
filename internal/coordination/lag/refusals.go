package lag

import "time"

// refusedWorkMax is the work on refused groups after which a pass tries no more new ones.
const refusedWorkMax = 10 * time.Millisecond

// refusals limits the work of a pass on groups that do not fit, which shows only after their positions have been read.
// Without it, they would delay the groups that have series. A round tries each candidate once, in as many passes as
// that takes.
type refusals struct {
	earlier  map[string]bool // refused by the earlier passes of the round
	names    map[string]bool // refused in the round, and still candidates
	work     time.Duration
	deferred bool // whether a candidate was left for the next pass
}

// postpone reports whether this pass must not try a group that is not watched, and if so records that for the next.
func (r *refusals) postpone(name string) bool {
	if r.earlier[name] {
		r.names[name] = true
		return true
	}
	if r.work >= refusedWorkMax {
		r.deferred = true
		return true
	}
	return false
}

func (r *refusals) add(name string, work time.Duration) {
	r.names[name] = true
	r.work += work
}

// carried returns the groups that the next pass skips. There are none at the end of a round.
func (r *refusals) carried() map[string]bool {
	if !r.deferred {
		return nil
	}
	return r.names
}

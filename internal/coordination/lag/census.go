package lag

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"ottla/internal/coordination/coordinator"
)

const (
	// nameBytesMax is the length of the longest group id that gets series, or whose losses are remembered.
	nameBytesMax = 512
	// activeMillis is how long a group is preferred after it was seen to commit again. A leaked group commits once.
	activeMillis = 3_600_000
	// candidatesPerGroup is the number of candidates that are tried for each place, because some may be too large.
	candidatesPerGroup = 2
	// censusAgeMax is the time after which a census is repeated even if nothing has changed.
	censusAgeMax = 10 * time.Minute
)

// candidate is a group that may be watched. The times are as in groupState.
type candidate struct {
	name             string
	used, advanced   int64
	members, watched bool
}

// isExportable reports whether a group id can be the value of a label.
func isExportable(name string) bool { return len(name) <= nameBytesMax && utf8.ValidString(name) }

func (c *candidate) rank(now int64) rank {
	switch {
	case c.members:
		return hasMembers
	case now-c.used < abandonedMillis:
		return isRecent
	}
	return isAbandoned
}

// standing orders the candidates of one rank. Higher is better. Watched groups keep their places, so that a leak of
// groups does not replace series all the time.
func (c *candidate) standing(now int64) (n int) {
	if !c.members && now-c.advanced < activeMillis {
		n += 2
	}
	if c.watched {
		n++
	}
	return n
}

// compare returns a negative number if c is preferred to o.
func (c *candidate) compare(now int64, o *candidate) int {
	order := cmp.Or(cmp.Compare(c.rank(now), o.rank(now)), o.standing(now)-c.standing(now), cmp.Compare(o.used, c.used))
	if order != 0 {
		return order
	}
	return strings.Compare(c.name, o.name)
}

// best sorts candidates by preference, and returns at most limit of them.
func best(now int64, list []candidate, limit int) []candidate {
	slices.SortFunc(list, func(a, b candidate) int { return a.compare(now, &b) })
	return list[:min(len(list), limit)]
}

// census is the result of a scan of all groups.
type census struct {
	at      time.Time
	changes uint64 // see coordinator.Coordinator.Changes
	// idle counts the groups that have positions and no members. candidates has the best of them that are not watched.
	idle       int
	candidates []candidate
}

// isCensusDue reports whether a census has work to do, and is allowed to.
func (t *Tracker) isCensusDue(now time.Time) bool {
	outdated := t.opts.Groups.Changes() != t.census.changes || now.Sub(t.census.at) >= censusAgeMax
	wanted := outdated || t.pending.weight > 0
	return t.pending.weight >= pendingWeightMax || (wanted && !now.Before(t.nextCensus))
}

// censusScan is a census in progress.
type censusScan struct {
	tracker     *Tracker
	now         int64 // in milliseconds
	limit       int   // the number of candidates to keep
	withMembers map[string]bool
	earlier     map[string]candidate // those of the last census

	next     census
	groups   int             // the number of visited groups
	vanished map[string]bool // the groups with losses that have not been visited
	open     *candidate      // the group whose offsets are being visited
	worst    *candidate      // the last of a full list, which spares sorting the many that are worse
}

// visitOffset is called for each committed offset, with those of a group in sequence.
func (s *censusScan) visitOffset(o *coordinator.StoredOffset) {
	if s.open == nil || s.open.name != string(o.Group) {
		s.finishOpen()
		s.open = &candidate{name: string(o.Group)}
	}
	s.open.used = max(s.open.used, o.Committed, o.Inherited)
	s.tracker.countStored(s.now, s.open.name, o)
}

func (s *censusScan) finishOpen() {
	if s.open != nil {
		s.visitGroup(s.open.name, s.open.used)
	}
}

func (s *censusScan) visitShareGroup(name string, assigned int64) {
	s.visitGroup(name, cmp.Or(assigned, s.tracker.started))
}

// visitGroup counts a group, and keeps it if it is among the best candidates so far.
func (s *censusScan) visitGroup(name string, used int64) {
	s.groups++
	delete(s.vanished, name)
	if s.withMembers[name] {
		return // A pass finds these by itself.
	}
	s.next.idle++
	if s.limit == 0 || s.tracker.watched[name] != nil || !isExportable(name) {
		return
	}
	before, known := s.earlier[name]
	c := candidate{name: name, used: used, advanced: before.advanced}
	if known && used > before.used {
		c.advanced = s.now
	}
	if s.worst != nil && c.compare(s.now, s.worst) > 0 {
		return
	}
	s.next.candidates = append(s.next.candidates, c)
	if len(s.next.candidates) >= 2*s.limit { // The slack lets many candidates share one sort.
		s.next.candidates = best(s.now, s.next.candidates, s.limit)
		s.worst = new(s.next.candidates[s.limit-1])
	}
}

// takeCensus finds candidates, and compares the pending deletions with the offsets of all groups.
func (t *Tracker) takeCensus(ctx context.Context, now time.Time) {
	s := &censusScan{
		tracker:     t,
		now:         now.UnixMilli(),
		limit:       t.opts.Pool.limits.groups * candidatesPerGroup,
		next:        census{at: now, changes: t.opts.Groups.Changes()},
		withMembers: t.opts.Groups.WithMembers(),
		vanished:    t.losses.groups(),
		earlier:     make(map[string]candidate, len(t.census.candidates)),
	}
	for _, c := range t.census.candidates {
		s.earlier[c.name] = c
	}
	steps, err := t.opts.Groups.EachStored(ctx, s.visitOffset, s.visitShareGroup)
	s.finishOpen()
	t.pending = pendingDeletions{} // also after an error, so that nothing is counted twice
	work := time.Duration(steps)*entryCost + time.Duration(s.groups)*censusGroupCost
	work *= time.Duration(t.opts.Pool.trackers()) // The groups are spread evenly over the homes.
	t.nextCensus = time.Now().Add(work * censusShare)
	if err != nil { // The cold store reports its own errors.
		return
	}
	s.next.candidates = slices.Clone(best(s.now, s.next.candidates, s.limit))
	t.census = s.next
	// The scan has skipped the shards that are not loaded, so their groups may still exist.
	for name := range s.vanished {
		if _, err := t.opts.Groups.Positions(name, 0); err != nil {
			delete(s.vanished, name)
		}
	}
	t.losses.forget(s.now, s.vanished)
}

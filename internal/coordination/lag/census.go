package lag

import (
	"cmp"
	"context"
	"maps"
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

// takeCensus finds candidates, and compares the pending deletions with the offsets of all groups.
func (t *Tracker) takeCensus(ctx context.Context, now time.Time) {
	next := census{at: now, changes: t.opts.Groups.Changes()}
	millis := now.UnixMilli()
	limit := t.opts.Pool.limits.groups * candidatesPerGroup
	withMembers := t.opts.Groups.WithMembers()
	vanished := t.losses.groups()
	earlier := make(map[string]candidate, len(t.census.candidates))
	for _, c := range t.census.candidates {
		earlier[c.name] = c
	}
	groups := 0
	var worst *candidate // the last of a full list, which spares sorting the many that are worse
	visit := func(name string, used int64) {
		groups++
		delete(vanished, name)
		if withMembers[name] {
			return
		}
		next.idle++
		if limit == 0 || t.watched[name] != nil || !isExportable(name) {
			return
		}
		before, known := earlier[name]
		c := candidate{name: name, used: used, advanced: before.advanced}
		if known && used > before.used {
			c.advanced = millis
		}
		if worst != nil && c.compare(millis, worst) > 0 {
			return
		}
		next.candidates = append(next.candidates, c)
		if len(next.candidates) >= 2*limit {
			next.candidates = best(millis, next.candidates, limit)
			worst = new(next.candidates[limit-1])
		}
	}
	var open *candidate // the group whose offsets are being visited
	steps, err := t.opts.Groups.EachStored(ctx, func(o *coordinator.StoredOffset) {
		if open == nil || open.name != string(o.Group) {
			if open != nil {
				visit(open.name, open.used)
			}
			open = &candidate{name: string(o.Group)}
		}
		open.used = max(open.used, o.Committed)
		t.countStored(millis, open.name, o)
	}, func(name string, assigned int64) { visit(name, cmp.Or(assigned, t.started)) })
	if open != nil {
		visit(open.name, open.used)
	}
	t.pending = pendingDeletions{} // also after an error, so that nothing is counted twice
	work := time.Duration(steps)*entryCost + time.Duration(groups)*censusGroupCost
	work *= time.Duration(t.opts.Pool.trackers()) // The groups are spread evenly over the homes.
	t.nextCensus = time.Now().Add(work * censusShare)
	if err != nil { // The cold store reports its own errors.
		return
	}
	next.candidates = slices.Clone(best(millis, next.candidates, limit))
	t.census = next
	maps.DeleteFunc(vanished, func(name string, _ bool) bool { // The scan has skipped the shards that are not loaded.
		_, err := t.opts.Groups.Positions(name, 0)
		return err != nil
	})
	t.losses.forget(millis, vanished)
}

package control

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/backoff"
	"ottla/internal/base/fanout"
	"ottla/internal/storage/layout"
)

// The preferred racks are a setting in the catalog, so all controllers use the same list. A free volume goes to the
// best rack at once; see round.choose. A served volume moves to a better rack only when that is stable.

const (
	// stableTime is how long the brokers of a rack must have been fit before volumes return to it.
	stableTime = time.Minute
	// stableWaitMax is how long a fit broker waits for the others in its rack, and in better ones, to be stable too.
	// Waiting saves a second move, but one broker that keeps restarting must not keep the volumes away for ever.
	stableWaitMax = 3 * time.Minute
	// respondMax is how long a standby waits for a sign of life from the brokers of better racks.
	respondMax = 500 * time.Millisecond
	// stableDoublings is how often stableTime doubles for a broker that keeps losing the volumes that return to it.
	stableDoublings = 5
	// returnsKept is how long a broker must be fit before the returns to it are forgotten.
	returnsKept = time.Hour
)

// returns counts the periods of fitness in which volumes have returned to a broker. The count is part of the layout,
// because a return ends with a change of controller, and so does the failure that follows it.
type returns struct {
	earlier int
	current bool
}

func (r returns) count() int {
	if r.current {
		return r.earlier + 1
	}
	return r.earlier
}

// delay returns how much longer than stableTime the broker must be fit. A single failure costs nothing.
func (r returns) delay() time.Duration {
	return backoff.Doubled(stableTime, r.earlier-1, stableTime<<stableDoublings) - stableTime
}

func (p *peer) endFitness() {
	p.fitSince = time.Time{}
	p.returns = returns{earlier: p.returns.count()}
}

// returnsTo reports whether a volume is on its way to a broker in a better rack.
func (p *planner) returnsTo(id int32) bool {
	return (p.successor != nil && *p.successor == id) || slices.Contains(slices.Collect(maps.Values(p.returning)), id)
}

// tier returns the position of a broker's rack among the preferred ones; lower is better. A broker that is not running
// is in the worst tier.
func (r *round) tier(id int32) int {
	if b, running := r.brokers[id]; running {
		return r.racks.Tier(b.Rack)
	}
	return len(r.racks)
}

// worstTier returns the worst tier that has a volume. Volume 0 counts only if it is alone, because brokers of earlier
// versions can keep it from moving.
func (r *round) worstTier() int {
	worst := -1
	for number, a := range r.assigned {
		if number > 0 && !r.suspect[number] {
			worst = max(worst, r.tier(a.owner))
		}
	}
	if worst < 0 {
		return r.tier(r.assigned[0].owner)
	}
	return worst
}

// stableTier returns the best listed rack to which volumes may return.
func (r *round) stableTier() (tier int, found bool) {
	arriving := false // in this tier or a better one
	for tier := range r.racks {
		var longest time.Duration
		for id, b := range r.brokers {
			if r.tier(id) != tier {
				continue
			}
			switch {
			case r.receives(id) && b.fitFor >= stableTime:
				longest = max(longest, b.fitFor)
			case b.takesVolumes() && r.verdicts[id].flaw <= layout.Unchecked && !b.resting:
				arriving = true
			}
		}
		if longest >= stableWaitMax || (longest >= stableTime && !arriving) {
			return tier, true
		}
	}
	return 0, false
}

// awaitsReturn reports whether the volumes of a tier are about to move to a better one. To balance them first would
// move them twice.
func (r *round) awaitsReturn(tier int) bool {
	return slices.ContainsFunc(r.ids, func(id int32) bool {
		b := r.brokers[id]
		return r.tier(id) < tier && r.isFit(id) && !b.resting && b.fitFor >= 0
	})
}

// returnOne starts to move one volume to a better rack, and reports whether there was one.
func (r *round) returnOne() bool {
	tier, found := r.stableTier()
	if !found || r.awaitsSecondOpinion() {
		return false
	}
	homes := r.homes(tier)
	// Volume 0 moves last, because the next controller does not know how long the brokers have been fit.
	for _, number := range slices.Concat(r.numbers[1:], r.numbers[:1]) {
		a, taken := r.assigned[number]
		if !taken || r.suspect[number] || r.tier(a.owner) <= tier {
			continue
		}
		to, found := r.destination(number, tier, homes)
		if !found {
			continue
		}
		switch {
		case number > 0:
			delete(r.assigned, number)
			r.returning[number] = to
			return true
		case !slices.ContainsFunc(r.ids, r.ignoresRacks):
			r.successor = &to
			return true
		}
	}
	return false
}

// awaitsSecondOpinion reports whether a suspect volume is being opened by a broker that has not failed to serve it. If
// that succeeds, the fault is in the first broker, which must not get the next volume.
func (r *round) awaitsSecondOpinion() bool {
	for number, a := range r.assigned {
		if r.suspect[number] && r.brokers[a.owner].failures[number].IsZero() {
			return true
		}
	}
	return false
}

// ignoresRacks reports whether a broker would compete with the successor for volume 0, and then spread the volumes over
// all racks again.
func (r *round) ignoresRacks(id int32) bool {
	return !r.brokers[id].KnowsRacks && !r.brokers[id].Drained
}

// destination returns the broker of a tier that should get a volume: its home, or else the one with the fewest.
func (r *round) destination(number uint32, tier int, homes map[uint32]int32) (id int32, found bool) {
	able := slices.DeleteFunc(slices.Clone(r.ids), func(id int32) bool {
		return r.tier(id) != tier || !r.receives(id) || slices.Contains(r.brokers[id].Failed, number)
	})
	if home, has := homes[number]; has && slices.Contains(able, home) {
		return home, true
	}
	if len(able) == 0 {
		return 0, false
	}
	counts := r.counts()
	return slices.MinFunc(able, func(a, b int32) int { return cmp.Compare(counts[a], counts[b]) }), true
}

// readRacksLocked gives the planner the current setting. It warns once of racks that no broker has.
func (c *Controller) readRacksLocked(now time.Time) {
	// A value that only a later version understands means no preference.
	c.mu.planner.racks, _ = layout.ParseRacks(c.mu.home.Catalog.BrokerValue(layout.RacksKey))
	if now.Sub(c.started) < silenceMax { // brokers may have yet to report
		return
	}
	var known []string
	for _, p := range c.mu.peers {
		known = append(known, p.Rack)
	}
	unknown := strings.Join(c.mu.planner.racks.Without(known), ",")
	if unknown != "" && unknown != c.mu.unknownRacks {
		c.options.Logger.Warn("no broker is in a preferred rack; compare store.preferred.racks with broker.rack", "racks", unknown)
	}
	c.mu.unknownRacks = unknown
}

// RackTurns returns how many groups of equally fit brokers should try to become the controller before this broker: the
// designated successor, and each better rack. Only brokers that respond count, because the last layout still lists
// those that have failed together with the controller.
func (f *Follower) RackTurns(ctx context.Context) int {
	l := f.Layout()
	tier := func(b layout.Broker) int {
		if l.Successor != nil && *l.Successor == b.ID {
			return -1
		}
		return l.Racks.Tier(b.Rack)
	}
	own, _ := l.Broker(f.options.ID)
	better := slices.DeleteFunc(slices.Clone(l.Brokers), func(b layout.Broker) bool {
		return b.Offline || b.ID == l.Controller || b.Flaw != own.Flaw || tier(b) >= tier(own)
	})
	ctx, cancel := context.WithTimeout(ctx, respondMax)
	defer cancel()
	ids := make([]*int32, len(better))
	errs := fanout.All(len(better), max(len(better), 1), func(i int) (err error) {
		// The broker ignores an empty Location, but responds with its id.
		ids[i], err = announceCall.Do(ctx, f.options.Transport, better[i].Address, &Location{})
		return err
	})
	tiers := map[int]bool{}
	for i, b := range better {
		if errs[i] == nil && *ids[i] == b.ID {
			tiers[tier(b)] = true
		}
	}
	return len(tiers)
}

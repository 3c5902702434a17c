package control

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/storage/layout"
)

// Held is a volume that a broker is opening, serving, splitting or closing.
type Held struct {
	layout.Share      // the modulus is 0 until the volume is open
	Serves       bool `json:"serves,omitempty"`
	// The following fields are set only while the volume is served.
	Run     int32  `json:"run"`
	Removed uint64 `json:"removed,omitempty"` // see Catalog.Removed
}

// Unserved returns the number of volumes that no broker serves.
func (c *Controller) Unserved() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.unserved
}

// watchGrowth polls the store for the number of volumes that the operator wants.
func (c *Controller) watchGrowth() {
	known := []uint32{1}
	for {
		ctx, cancel := context.WithTimeout(c.ctx, LeaseMax/3)
		chain, err := c.readGrowth(ctx, known)
		switch {
		case err == nil:
			known = chain
			c.mu.Lock()
			c.mu.planner.growth = chain
			c.publishLocked()
			c.mu.Unlock()
		case ctx.Err() == nil: // an outage of the store is logged elsewhere
			c.options.Logger.Error("failed to read the number of volumes; some volumes may get no owner", "error", err)
		}
		cancel()
		if !timing.Sleep(c.ctx, checkInterval) {
			return
		}
	}
}

// readGrowth is like volume.Growth, but fails if the chain does not explain the splits that have happened.
func (c *Controller) readGrowth(ctx context.Context, known []uint32) ([]uint32, error) {
	c.mu.Lock()
	reached := c.mu.planner.highestModulus() // before the read, because a split follows its request
	c.mu.Unlock()
	chain, err := c.options.Growth(ctx, known)
	if err == nil && slices.Max(chain) < reached {
		err = fmt.Errorf("the object grow/%d is missing, but the cluster has %d volumes", slices.Max(chain), reached)
	}
	return chain, err
}

// observeLocked records what a broker has reported about its volumes.
func (c *Controller) observeLocked(s *Status) {
	for _, v := range s.Volumes {
		c.mu.planner.observe(v.Share)
		if v.Serves {
			c.mu.slots = layout.Announce(c.mu.slots, layout.Volume{Share: v.Share, Owner: s.ID, Run: v.Run})
		}
		if v.Serves && v.Number > 0 {
			c.mu.removed[v.Share] = max(c.mu.removed[v.Share], v.Removed)
		}
	}
	// Do this during Suspend too, which waits for requests that may need a purge. A closed catalog ignores it.
	if h := c.mu.home; h.Share.Modulus > 1 {
		h.Catalog.RemovedElsewhere(removedElsewhere(h.Share, c.mu.removed))
	}
}

// removedElsewhere returns the revision up to which all volumes other than own have removed the deleted topics. A
// report also covers the children that the volume gets later, because they start from its state. A child that has not
// reported yet holds the result back, so a purge needs no list of volumes and no rule for pending splits. While a
// volume has no owner, a deleted topic cannot be created again.
func removedElsewhere(own layout.Share, reported map[layout.Share]uint64) uint64 {
	count := own.Modulus
	for s := range reported {
		count = max(count, s.Modulus)
	}
	slots := make([]uint64, count)
	cover := func(s layout.Share, revision uint64) {
		for i := s.Number; i < count; i += max(s.Modulus, 1) {
			slots[i] = max(slots[i], revision)
		}
	}
	cover(own, math.MaxUint64)
	for s, revision := range reported {
		cover(s, revision)
	}
	return slices.Min(slots)
}

// planLocked updates the assignments, and reports whether they have changed. It waits until every broker has reported
// or counts as down, because until then a volume without a known owner may still have one.
func (c *Controller) planLocked() (changed bool) {
	now := time.Now()
	c.readRacksLocked(now)
	if now.Sub(c.mu.owned) >= silenceMax || c.ctx.Err() != nil { // there may be another controller
		c.mu.paused = now
		return false
	}
	brokers := map[int32]candidate{}
	for id, p := range c.mu.peers {
		if p.isDown() || p.storeless {
			continue // It can keep no volume, so the plan does not wait for it.
		}
		if p.Sequence == 0 {
			return false
		}
		brokers[id] = p.candidate(now)
	}
	planner := &c.mu.planner
	planner.settling = len(c.options.Previous.Brokers) > 0 && now.Sub(c.started) < settleTime
	planner.recovering = now.Sub(c.mu.paused) < recoveryTime
	planner.complete = len(brokers) == len(c.mu.peers)
	before := maps.Clone(planner.assigned)
	c.mu.unserved = planner.plan(brokers)
	for id, v := range planner.verdicts {
		p := c.mu.peers[id]
		// This comes before the verdict, which blames a stuck broker only if it is outlasted.
		p.setOutlasted(v.flaw == layout.Stuck && isOutlasted(id, brokers), now)
		p.setVerdict(v, now)
		p.returns.current = p.returns.current || planner.returnsTo(id)
	}
	return !maps.Equal(before, planner.assigned)
}

// slotsLocked returns the slots of the layout. A slot has no owner once its last one reports that it no longer serves
// it, so that clients and monitors do not take an unserved partition for healthy.
func (c *Controller) slotsLocked() []layout.Volume {
	slots := slices.Clone(c.mu.slots)
	for i, v := range slots {
		serves := func(h Held) bool { return h.Serves && h.Number == v.Number && h.Run == v.Run }
		if p := c.mu.peers[v.Owner]; p != nil && p.Sequence > 0 && !slices.ContainsFunc(p.Volumes, serves) {
			slots[i].Owner = layout.None
		}
	}
	return slots
}

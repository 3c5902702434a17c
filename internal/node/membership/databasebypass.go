package membership

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/metrics"
	"ottla/internal/base/versions"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/volume"
	"ottla/internal/storage/layout"
)

// This file decides whether the volumes may use the database, and reports why they do not.

// setbackShown is how long a failed request explains closed tails. It exceeds a volume's longest pause after one.
const setbackShown = time.Minute

// otherDatabaseError is the reason to close the tails if a broker could not read them in a takeover.
type otherDatabaseError struct{ layout.Broker }

func (e otherDatabaseError) Error() string {
	if e.Database == "" {
		return fmt.Sprintf("broker %d has no store.log, or cannot use that database", e.ID)
	}
	return fmt.Sprintf("broker %d uses another database, or another server of it", e.ID)
}

// advise implements volume.Options.Advise. If this broker's own database fails, the volumes find that out themselves.
func (c *Cluster) advise() volume.Advice {
	d := c.process.database
	a := volume.Advice{Raise: c.View.Level() >= versions.LogSwitch.Level()}
	own := d.identity()
	if own == "" {
		return a
	}
	for _, b := range c.Follower.Layout().Brokers {
		if !c.couldSucceed(b) {
			continue
		}
		// A tail may be open only if every possible successor could read its rows.
		if b.Database != own || c.usesRivalServer(b) {
			a.Close = otherDatabaseError{b}
			return a
		}
	}
	a.Open = d.isSteady()
	return a
}

// usesRivalServer reports whether the heartbeat of b shows another primary than this broker's. The layout does not show
// a copy, which has the same table and timeline.
func (c *Cluster) usesRivalServer(b layout.Broker) bool {
	own, _ := c.process.database.rows.Server()
	others, _ := c.View.Roster()
	return slices.ContainsFunc(others, func(o member.Other) bool {
		return o.ID == b.ID && o.Database != nil && own.Instance.Rivals(o.Database.Server)
	})
}

// couldSucceed reports whether b is another broker that could take over this one's volumes.
func (c *Cluster) couldSucceed(b layout.Broker) bool {
	return b.ID != c.ID && !b.Offline && b.Flaw != layout.Absent
}

// bypassed counts the given volumes that commit to the store instead of a database, by reason, and explains one of
// them. The map is nil if no broker is known to have a database.
func (c *Cluster) bypassed(homes []HomeParts) (counts map[string]int, why string) {
	d := c.process.database
	reason := metrics.BypassBrokers
	if d == nil {
		// This broker may own all volumes, so no other would report them.
		usesOne := func(b layout.Broker) bool { return c.couldSucceed(b) && b.Database != "" }
		if !slices.ContainsFunc(c.Follower.Layout().Brokers, usesOne) {
			return nil, ""
		}
	} else if other := c.advise().Close; other != nil {
		why = other.Error()
	} else {
		reason = metrics.BypassDatabase
		why = d.lastSetback()
	}
	counts = map[string]int{}
	for _, h := range homes {
		switch closed, tooManyVoid := h.Volume.Bypass(); {
		case tooManyVoid:
			counts[metrics.BypassFormerRows]++
			why = "too many former rows are not deleted"
		case closed:
			counts[reason]++
		}
	}
	if len(counts) == 0 {
		return counts, ""
	}
	return counts, why
}

// lastSetback explains closed tails for which no other broker is to blame. A server may pass all checks, and still
// reject the rows of volumes.
func (d *database) lastSetback() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.err == nil && time.Since(d.setbackAt) >= setbackShown {
		return "the database was slow, has failed or has changed a moment ago; see the broker's log"
	}
	return "the database has failed a request: " + cmp.Or(d.err, d.setback).Error()
}

// databaseEntry is like database.entry, and adds why any of the given volumes bypass the database.
func (c *Cluster) databaseEntry(homes []HomeParts) *member.Database {
	e := c.process.database.entry()
	if e != nil && len(homes) > 0 { // The first heartbeats precede Cluster.start.
		_, why := c.bypassed(homes)
		e.Bypassed = heartbeatText(why)
	}
	return e
}

package membership

import (
	"context"
	"errors"
	"math"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/cluster/member"
	"ottla/internal/storage/catalog"
)

// Roster returns the other brokers, and reports whether the list is current; see member.View.Roster. Its methods keep a
// home from removing what another broker would keep. A nil Roster is that of a single broker, and restricts nothing.
type Roster func() (others []member.Other, current bool)

// RestrictRemoval limits retention and compaction in c to what all brokers would remove. It returns false if nothing
// may be removed now, because the settings of a broker are unknown.
func (r Roster) RestrictRemoval(c *catalog.Catalog) bool {
	if r == nil {
		return true
	}
	others, current := r()
	var peers []catalog.Peer
	for _, o := range others {
		current = current && o.Settings != nil
		peers = append(peers, catalog.Peer{ID: o.ID, Settings: o.Settings})
	}
	if current {
		c.SetPeers(peers)
	}
	return current
}

// RefreshPeers is like RestrictRemoval, but waits for unknown settings. It serves catalog.Options.RefreshPeers.
func (r Roster) RefreshPeers(ctx context.Context, c *catalog.Catalog) error {
	deadline := time.Now().Add(rosterWaitMax)
	for !r.RestrictRemoval(c) {
		if time.Now().After(deadline) || !timing.Sleep(ctx, rosterPollInterval) {
			return errors.New("the settings of the other brokers are not known yet; try again")
		}
	}
	return nil
}

// KeepMillis returns the highest value of a key on the other brokers, in milliseconds. unit is that of the key. The
// result is unlimited while the settings of a broker are unknown.
func (r Roster) KeepMillis(key string, unit time.Duration) (millis int64) {
	if r == nil {
		return 0
	}
	others, current := r()
	for i := range others {
		current = current && others[i].Settings != nil
		limit := parseLimit(settingOf(&others[i].Entry, key))
		limit = min(limit, math.MaxInt64/unit.Milliseconds()) // The product must not overflow.
		millis = max(millis, limit*unit.Milliseconds())
	}
	if !current {
		return math.MaxInt64
	}
	return millis
}

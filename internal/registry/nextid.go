package registry

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/protocol/batch"
)

// Producers cache ids, and outlive a restore. The log cannot tell which ids it has lost, nor which ones an earlier
// restore of the same backup has issued. Only the clock can: the first id after a rewind is above the number of ticks
// since idOrigin, and no id is issued before its tick.

const (
	// idOrigin is 2026-01-01 in Unix milliseconds. The ticks since then stay below clockIDMax until 2057.
	idOrigin   = 1_767_225_600_000
	idTick     = 500 * time.Millisecond
	clockIDMax = 2_000_000_000
	// idLeadMax is the longest wait for the tick of an id. An id that is further ahead does not follow the clock.
	idLeadMax = 2 * time.Second
	// If the clock cannot be used, a rewind skips at least idJumpMin ids, and fewer than idJumpSpread more at random.
	idJumpMin    = 100_000
	idJumpSpread = 1_000_000

	// rewindSubject is the subject of the NOOP record that names the last rewind for which ids were skipped.
	rewindSubject = "ottla.rewind"
)

// Rewind is the last event after which the log may lack ids that clients know.
type Rewind struct {
	Name string    // differs for each event; empty if there has been none
	Time time.Time // no lost id was issued later; zero if that time is unknown
	// Inherited means that the cluster has taken over topics from another one. If the registry has no id yet, their
	// records and producers may have any id of that cluster's registry.
	Inherited bool
}

type rewindValue struct {
	Name string `json:"rewind"`
}

func (x *index) applyRewindLocked(r batch.Record) error {
	var value rewindValue
	if len(r.Value) > 0 {
		if err := json.Unmarshal(r.Value, &value); err != nil {
			return fmt.Errorf("its value is invalid: %w", err)
		}
	}
	x.rewind = value.Name
	return nil
}

// hasSkipped reports whether the highest id is above those that a rewind may have lost.
func (x *index) hasSkipped(r Rewind) bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	if r.Inherited && x.highestID == 0 {
		return false
	}
	return r.Name == "" || r.Name == x.rewind
}

// SkipLostIDs stores the skip for the last rewind now, so that each copy of the log has it, whichever cluster or
// version issues the next id. It does nothing while the registry is read-only.
func (r *Registry) SkipLostIDs(ctx context.Context) error {
	c := &call{Registry: r, ctx: ctx}
	unlock, err := c.lock()
	if err != nil {
		return err
	}
	defer unlock()
	if c.readOnly != "" {
		return nil
	}
	_, err = c.skipLostIDs()
	return err
}

// skipLostIDs returns the highest id that may have been issued. The caller must hold the lock.
func (c *call) skipLostIDs() (int32, error) {
	_, highest := c.index.totals()
	if c.index.hasSkipped(c.rewind) {
		return highest, nil
	}
	skipped := highestLostID(highest, c.rewind.Time, time.Now())
	err := c.write(highestIDRecord(skipped),
		batch.Record{Key: keyOf(typeNoop, rewindSubject, 0), Value: encode(rewindValue{c.rewind.Name})})
	if err != nil {
		return 0, err
	}
	c.logger.Info("the schema registry has skipped the ids that a restore, a loss or a switch may have lost; restart serializers that have cached such an id",
		"highest_id", highest, "skipped_to", skipped)
	return skipped, nil
}

// nextID returns the id for a new schema, which is negative if none is left. The caller must hold the lock.
func (c *call) nextID() (int32, error) {
	highest, err := c.skipLostIDs()
	if err != nil {
		return 0, err
	}
	return highest + 1, c.awaitTick(highest + 1)
}

// highestLostID returns an id that is at least as high as all that were issued before a rewind. It prefers the time of
// the rewind to the present, because the ids between them can be issued without a wait.
func highestLostID(highest int32, rewound, now time.Time) int32 {
	for _, at := range []time.Time{rewound, now} {
		ticks := (at.UnixMilli() - idOrigin) / idTick.Milliseconds()
		if ticks >= int64(highest) && ticks < clockIDMax {
			return int32(ticks)
		}
	}
	return int32(min(int64(highest)+idJumpMin+rand.Int64N(idJumpSpread), math.MaxInt32))
}

// awaitTick keeps the ids from overtaking the clock, so that the next rewind skips them all.
func (c *call) awaitTick(id int32) error {
	lead := time.Until(time.UnixMilli(idOrigin + int64(id)*idTick.Milliseconds()))
	if lead <= 0 || lead > idLeadMax {
		return nil
	}
	if !timing.Sleep(c.ctx, lead) {
		return fmt.Errorf("soon after a restore, the registry issues one new id every %v; try again", idTick)
	}
	return nil
}

func highestIDRecord(id int32) batch.Record {
	return batch.Record{Key: keyOf(typeNoop, highestIDSubject, 0), Value: encode(registered{ID: id})}
}

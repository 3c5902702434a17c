package history

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"ottla/internal/protocol/migrate"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

func init() {
	addFeature(historyFeature{
		name: "switches", share: 0.2, needs: []string{"standby"},
		steps: []historyStep{
			{"the primary dies", byFault, 2, (*simHistory).forceSwitch},
			{"switch as planned", byOperator, 1, (*simHistory).switchAsPlanned},
		},
	})
}

// forceSwitch follows step 3 of docs/operate/standby.md, whatever the status says.
func (h *simHistory) forceSwitch(rng *rand.Rand) bool {
	if h.standby.site == nil {
		return false
	}
	h.say("the primary's region is lost")
	h.endSite(h.C)
	h.leavePrimary()
	world.Elapse(oneOf(rng, 0, time.Second, 10*time.Second))
	h.restartStandby()
	status, ok := h.standbyStatus()
	if !ok {
		return true
	}
	h.auditStandby(status)
	var result migrate.Response
	r := h.onStandby("migrate", "finish", "--topics", ".*", "--force", "-o", "json")
	if err := r.decode(&result); err != nil || r.code != 0 || len(result.Standbys) != 1 || !result.Standbys[0].Ended {
		h.Report("the forced switch", ledger.RuleWayOut.Broken("the standby has not ended: %s", r.output()))
		return true
	}
	claims := h.claimsOf(result)
	claims.rows = slices.Concat(claims.rows, status.Topics) // The others have ended before.
	h.say("the standby is open, with %d omissions, and complete until %s", len(claims.Omissions), claims.times())
	h.rewindToStandby(claims)
	h.serveFromStandby(rng)
	return true
}

func (c standbyClaims) times() string {
	var all []string
	for _, row := range c.rows {
		if until := c.row(row.Name).CompleteUntil; !until.IsZero() {
			all = append(all, row.Name+": "+ledger.ClockTime(until))
		}
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), ", ")
}

var excuseRepeatedJobs = ledger.NewExcuse("a planned switch is refused because of a share group",
	"The group would repeat jobs, or could not write its dead letters: "+
		"docs/reference/migration.md#kinds-of-differences.")

// switchAsPlanned follows step 4 of docs/migrate/move.md, which loses nothing. With a standby in the old region, it is
// also the way back.
func (h *simHistory) switchAsPlanned(rng *rand.Rand) bool {
	if h.standby.site == nil {
		return false
	}
	h.restWithoutResuming()
	h.commitOpenTransactions()
	h.awaitStandby()
	if h.t.Failed() {
		return true
	}
	h.say("the operator stops the applications for a switch")
	h.leavePrimary()
	if r := h.onStandby("migrate", "finish", "--topics", ".*"); r.code != 0 {
		if !strings.Contains(r.output(), "share group") { // The operator lets no jobs repeat, and stays.
			h.Report("the planned switch", ledger.RuleWayOut.Broken("a complete standby refuses it: %s", r.output()))
		}
		excuseRepeatedJobs.Use()
		h.rest()
		return true
	}
	h.say("the operator retires the former primary")
	h.endSite(h.C)
	for _, t := range h.topics {
		h.ReviveCleaned(t, h.Now())
	}
	h.serveFromStandby(rng)
	return true
}

func (h *simHistory) leavePrimary() {
	h.each(func(f *historyFeature) func(*simHistory) { return f.leave })
	h.closeApps()
	h.AbortOpenTransactions()
}

// missedTombstones is in the warning that erased keys may return with a copy.
const missedTombstones = "may have missed tombstones"

// rewindToStandby enters what a forced switch has said that it loses.
func (h *simHistory) rewindToStandby(claims standbyClaims) {
	for _, t := range h.topics {
		until := claims.row(t.Name).CompleteUntil
		// The command lists a topic that the primary has deleted. It returns as it was at the time in its own row.
		if !claims.omits(t.Name) && !claims.hasOnlyHere(t.Name) {
			until = claims.recordsUntil(t.Name)
		}
		h.Rewind(t, until)
		h.ReviveCleaned(t, until)
		warned := slices.ContainsFunc(claims.Omissions, func(d migrate.Difference) bool {
			return d.Name == t.Name && strings.Contains(d.Reason, missedTombstones)
		})
		if warned || slices.Contains(h.standby.endedWithOldKeys, t.Name) {
			h.ExcuseTombstones(t)
		}
	}
	h.rewindQueue(claims)
	k := h.ClientOf(h.standby.site)
	defer k.Close()
	for _, v := range h.AllValues() {
		h.Mu.Lock()
		v.Rewind(claims.valueUntil(v))
		h.Mu.Unlock()
		if v.Kind != "offset" {
			continue
		}
		got, atStart, _ := offsetOfCopy(k, v) // The audit reports a failure to read it.
		h.Mu.Lock()
		raised := atStart && v.MayBeRaisedTo(got, h.Now())
		h.Mu.Unlock()
		if raised {
			h.Set(v, got, h.Send(v.Home))
		}
	}
}

// serveFromStandby makes the standby the primary. The operator mostly starts a new one in the old region.
func (h *simHistory) serveFromStandby(rng *rand.Rand) {
	h.standby.site.CutSources(false)
	h.C, h.standby = h.standby.site, standbySite{}
	h.rested = time.Now()
	h.Disrupt()
	if rng.IntN(2) == 0 {
		h.ottla("migrate", "forget", "--topics", ".*")
	}
	h.rest()
	if rng.IntN(4) > 0 && !h.t.Failed() {
		h.startStandby(rng)
	}
}

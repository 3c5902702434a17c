package sim

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/internal/base/longtest"
	"ottla/internal/protocol/migrate"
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
	h.endSite(h.c)
	h.leavePrimary()
	elapse(oneOf(rng, 0, time.Second, 10*time.Second))
	h.restartStandby()
	status, ok := h.standbyStatus()
	if !ok {
		return true
	}
	h.auditStandby(status)
	var result migrate.Response
	r := h.onStandby("migrate", "finish", "--topics", ".*", "--force", "-o", "json")
	if err := r.decode(&result); err != nil || r.code != 0 || len(result.Standbys) != 1 || !result.Standbys[0].Ended {
		h.report("the forced switch", ruleWayOut.broken("it has not ended the standby: %s", r.output()))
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
			all = append(all, row.Name+": "+clockTime(until))
		}
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), ", ")
}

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
			h.report("the planned switch", ruleWayOut.broken("a complete standby refuses it: %s", r.output()))
		}
		h.rest()
		return true
	}
	h.say("the operator retires the former primary")
	h.endSite(h.c)
	for _, t := range h.topics {
		h.reviveCleaned(t, h.now())
	}
	h.serveFromStandby(rng)
	return true
}

func (h *simHistory) leavePrimary() {
	h.each(func(f *historyFeature) func(*simHistory) { return f.leave })
	h.closeApps()
	h.abortOpenTransactions()
}

// missedTombstones is in the warning that erased keys may return with a copy.
const missedTombstones = "may have missed tombstones"

// rewindToStandby enters what a forced switch has said that it loses.
func (h *simHistory) rewindToStandby(claims standbyClaims) {
	for _, t := range h.topics {
		until := claims.row(t.name).CompleteUntil
		// The command lists a topic that the primary has deleted. It returns as it was at the time in its own row.
		if !claims.omits(t.name) && !claims.hasOnlyHere(t.name) {
			until = claims.recordsUntil(t.name)
		}
		h.rewind(t, until)
		h.reviveCleaned(t, until)
		warned := slices.ContainsFunc(claims.Omissions, func(d migrate.Difference) bool {
			return d.Name == t.name && strings.Contains(d.Reason, missedTombstones)
		})
		if warned || slices.Contains(h.standby.endedWithOldKeys, t.name) {
			h.excuseTombstones(t)
		}
	}
	h.rewindQueue(claims)
	k := h.clientOf(h.standby.site)
	defer k.close()
	for _, v := range h.allValues() {
		h.mu.Lock()
		v.rewind(claims.valueUntil(v))
		h.mu.Unlock()
		if v.kind != "offset" {
			continue
		}
		got, atStart, _ := offsetOfCopy(k, v) // The audit reports a failure to read it.
		h.mu.Lock()
		raised := atStart && v.mayBeRaisedTo(got, h.now())
		h.mu.Unlock()
		if raised {
			h.set(v, got, h.send(v.home))
		}
	}
}

func (l *ledger) excuseTombstones(t *ledgerTopic) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range t.records {
		r.excused = r.excused || r.tombstone
	}
}

// reviveCleaned lets a standby have records that compaction has removed on the primary. It does not compact until the
// switch. until is the time of its copy.
func (l *ledger) reviveCleaned(t *ledgerTopic, until time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range t.records {
		requested := slices.ContainsFunc(t.removals, func(x *ledgerRemoval) bool {
			return x.mayCover(r) && x.heldAt(until)
		})
		// A loss also excuses the records that compaction has removed in its time.
		reason := r.removable(l.now())
		lost := r.excused && reason != byCompaction && reason != byExpiry
		if !requested && !lost && t.compacts {
			r.gone = time.Time{}
		}
	}
}

// serveFromStandby makes the standby the primary. The operator mostly starts a new one in the old region.
func (h *simHistory) serveFromStandby(rng *rand.Rand) {
	h.standby.site.cutSources(false)
	h.c, h.standby = h.standby.site, standbySite{}
	h.rested = time.Now()
	h.disrupt()
	if rng.IntN(2) == 0 {
		h.ottla("migrate", "forget", "--topics", ".*")
	}
	h.rest()
	if rng.IntN(4) > 0 && !h.t.Failed() {
		h.startStandby(rng)
	}
}

func TestStandbyHistories(t *testing.T) {
	longtest.Slow(t)
	features := []string{"standby", "switches", "exactly-once", "groups", "compaction", "topic deletions"}
	total := runSetting(t, historySetting{always: features, only: true, steps: 20}, longtest.IfPlain(1, 3), 100)
	requireEvents(t, total, "standby: complete is true")
}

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

// newAppTopic is created in the course of a history.
const newAppTopic = "signups"

func init() {
	addFeature(historyFeature{
		name:  "switches",
		share: 0.2,
		needs: []string{"standby"},
		steps: []historyStep{
			{name: "the primary dies", kind: byFault, weight: 2, do: (*simHistory).forceSwitch},
			{name: "the region fails slowly", kind: byOperator, weight: 2, do: (*simHistory).loseRegionSlowly},
			{name: "import the primary", kind: byOperator, weight: 1, do: (*simHistory).importPrimary},
			{name: "switch as planned", kind: byOperator, weight: 1, do: (*simHistory).switchAsPlanned},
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
	returnsEmpty := h.C.O.Single && rng.IntN(2) == 0
	if returnsEmpty {
		h.returnEmpty(rng)
	}
	h.restartStandby()
	status, ok := h.standbyStatus()
	if !ok {
		return true
	}
	h.auditStandby(status)
	told := h.readReport(h.onStandby("migrate", "finish", "--topics", ".*", "--force"))
	if told.code != 0 || !strings.Contains(told.stdout, "The standby has ended") {
		h.Report("the forced switch", ledger.RuleWayOut.Broken("the standby has not ended: %s", told.output()))
		return true
	}
	if !told.hasVerdict() {
		h.Report("the forced switch", ledger.RuleOperator.Broken("nothing says what is lost: %s", told.output()))
	}
	h.say("the standby is open, with %d omissions, and complete until %s", len(told.Omissions), told.times())
	h.rewindToStandby(h.claimsOf(status), told)
	if h.C.O.Single && !returnsEmpty && !h.t.Failed() {
		h.inspectFormerPrimary()
	}
	h.serveFromStandby(rng)
	return true
}

// loseRegionSlowly cuts the standby off first, so that it lacks the last work of the applications.
func (h *simHistory) loseRegionSlowly(rng *rand.Rand) bool {
	if !h.standby.isUp() || h.faulty {
		return false
	}
	h.say("the standby loses sight of the primary")
	h.standby.blind = true
	h.standby.site.CutSources(true)
	if h.topicNamed(newAppTopic) == nil && rng.IntN(3) > 0 {
		h.say("a new application creates %s, and writes to it", newAppTopic)
		p := ledger.Place{Topic: h.addTopic(&ledger.Topic{Name: newAppTopic, Partitions: 1})}
		h.runApp("the producer", 0, func(k *ledger.Client) error { return h.writeRecords(k, p, rng) })
	}
	h.letApplicationsWork(rng, oneOf(rng, 2*time.Second, 20*time.Second))
	h.faulty = true
	return h.t.Failed() || h.forceSwitch(rng)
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
	"The group would repeat jobs, or could not write its dead letters: docs/reference/migration.md#kinds-of-differences.")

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

// rewindToStandby enters what a forced switch has said that it loses. The JSON of the last status can only narrow that.
func (h *simHistory) rewindToStandby(claims standbyClaims, told printedReport) {
	for _, t := range h.topics {
		until := claims.row(t.Name).CompleteUntil
		// The command lists a topic that the primary has deleted. It returns as it was at the time in its own row.
		if !claims.omits(t.Name) && !claims.hasOnlyHere(t.Name) {
			until = claims.recordsUntil(t.Name)
		}
		until = laterOf(until, told.recordsUntil(t.Name))
		h.Rewind(t, until)
		h.ReviveCleaned(t, until)
		warned := slices.ContainsFunc(told.Omissions, func(d migrate.Difference) bool {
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
		v.Rewind(laterOf(claims.valueUntil(v), told.valueUntil(v)))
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
	h.enterLongerDefaults(h.topics...)
	h.C = h.standby.site
	h.standby = standbySite{}
	h.rested = time.Now()
	h.Disrupt()
	h.RenewOffsets(nil, time.Now())
	h.FollowLogStarts(nil)
	if rng.IntN(2) == 0 {
		h.ottla("migrate", "forget", "--topics", ".*")
	}
	h.rest()
	if rng.IntN(4) > 0 && !h.t.Failed() {
		h.startStandby(rng)
	}
}

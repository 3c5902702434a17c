package history

import (
	"math/rand/v2"
	"slices"
	"time"

	"ottla/internal/protocol/migrate"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// This file checks that nothing warns while nothing is wrong.

const (
	// quietTime is the length of a time without faults and mistakes. It is well above claimAgeMax.
	quietTime = 2 * time.Minute
	// claimAgeMax is how old "complete until" may be without an open transaction. The manual allows a minute for
	// noticing new partitions.
	claimAgeMax = time.Minute + scrapeInterval
	// The slow application keeps each transaction open for one of these times.
	healthyTransaction = time.Minute
	longTransaction    = 90 * time.Second
	// shortRestart is how long a broker is down for an update.
	shortRestart = 5 * time.Second
	// storedTimeAgeMax is how old the time is that a standby has stored.
	storedTimeAgeMax = 2 * time.Minute
	slowApp          = "the slow application"
	// otherSlowApp runs in some histories. Its transactions overlap with those of slowApp, so one is always open.
	otherSlowApp = "the other slow application"
)

var excuseStoredTime = ledger.NewExcuse("a restarted standby claims its stored time",
	"Until an open transaction ends, that time may be two minutes too early: docs/reference/migration.md#standby.")

// passQuietTime starts with a complete standby. Applications and the operator then do only ordinary things.
func (h *simHistory) passQuietTime(rng *rand.Rand) bool {
	if h.standby.site == nil || h.standby.staysAway {
		return false
	}
	defer h.rest()
	h.restWithoutResuming()
	h.commitOpenTransactions()
	h.awaitStandby()
	if h.t.Failed() || h.HasOpenTransaction() {
		return true
	}
	first := h.readStatus()
	if first.CompleteUntil.IsZero() || !slices.ContainsFunc(first.rows, isCopying) {
		return true
	}
	h.say("nothing is wrong for %v", quietTime)
	h.tally.add("quiet times", 1)
	const rounds = int(quietTime / scrapeInterval)
	ageMax := claimAgeMax
	isSlow := rng.IntN(2) == 0
	length := oneOf(randomFor(h.plan.seed, slowApp), healthyTransaction, longTransaction)
	overlaps := randomFor(h.plan.seed, otherSlowApp).IntN(2) == 0
	if isSlow { // The offsets that wait for one transaction were read during the previous one.
		ageMax += 2 * length
	}
	restart := rng.IntN(2 * rounds)
	if rng.IntN(2) == 0 {
		h.retireTopic(rng)
	}
	var storedUntil time.Time // until then, the standby may claim its stored time
	monitors := []*alertMonitor{{c: h.C}, {c: h.standby.site}}
	for round := 0; round < rounds && !h.t.Failed(); round++ {
		phase := time.Duration(round) * scrapeInterval % length
		if isSlow && phase == 0 {
			h.beginSlowTransaction(rng, slowApp, length)
		}
		if isSlow && overlaps && phase == length/2 {
			h.beginSlowTransaction(rng, otherSlowApp, length)
		}
		h.produce(rng)
		h.commitOffset(rng)
		if round == restart {
			restarted := h.restartBriefly(rng)
			if restarted == h.standby.site && h.HasOpenTransaction() {
				storedUntil = time.Now().Add(length + scrapeInterval)
			}
		}
		world.Elapse(scrapeInterval)
		h.Report("a quiet time", h.checkQuiet(monitors, ageMax, storedUntil))
	}
	if !h.t.Failed() { // Silence must not come from a claim that is too good.
		h.auditPrinted(h.readStatus())
	}
	if isSlow { // The standby's next rounds must also account for the last interval of waiting.
		world.Elapse(2 * standbyPoll)
	}
	if status, ok := h.standbyStatus(); ok {
		h.auditStandby(status)
	}
	h.commitOpenTransactions()
	return true
}

func isCopying(row migrate.Topic) bool { return row.State == migrate.Copying }

func (h *simHistory) checkQuiet(monitors []*alertMonitor, ageMax time.Duration, storedUntil time.Time) error {
	p := h.readStatus()
	age := time.Since(p.CompleteUntil)
	switch {
	case p.CompleteUntil.IsZero() || p.code != 0:
		return ledger.RuleQuiet.Broken("the standby is not called complete: %s", p.output())
	case age > ageMax && age <= ageMax+storedTimeAgeMax && time.Now().Before(storedUntil):
		excuseStoredTime.Use()
	case age > ageMax:
		return ledger.RuleQuiet.Broken("the claimed time is %v old: %s", age, p.stdout)
	}
	for _, m := range monitors {
		m.evaluate()
		if fired := m.firing(0); len(fired) > 0 {
			return ledger.RuleQuiet.Broken("the alerts %v fire for %s", fired, m.c.Bootstrap())
		}
	}
	return nil
}

// beginSlowTransaction commits the application's previous one first.
func (h *simHistory) beginSlowTransaction(rng *rand.Rand, name string, length time.Duration) {
	h.commitOpenTransaction(name)
	h.restartFailedApps()
	p, found := h.anyPlace(rng)
	// A copy that waits for longer than its tombstones last is really in danger.
	if found && !p.Topic.Compacts {
		h.say("%s writes to %v in a transaction of %v", name, p, length)
		h.runApp(name, 2, func(k *ledger.Client) error { return h.writeRecords(k, p, rng) })
	}
}

// retireTopic deletes a topic on purpose, unless it is the last one.
func (h *simHistory) retireTopic(rng *rand.Rand) {
	usable := slices.DeleteFunc(unreserved(h.topics), func(t *ledger.Topic) bool { return !h.Exists(t) })
	if len(usable) < 2 {
		return
	}
	t := oneOf(rng, usable...)
	change := h.DeleteTopic(t)
	h.Decide(change, h.ottla("topic", "delete", t.Name).fate())
}

// restartBriefly returns the site that it has restarted, or nil.
func (h *simHistory) restartBriefly(rng *rand.Rand) *world.Cluster {
	c := oneOf(rng, h.standby.site, h.standby.site, h.C)
	// For such a topic no restart is short, and the warning of missed tombstones is true.
	forgetsQuickly := func(t *ledger.Topic) bool { return t.Tombstones > 0 && t.Tombstones <= 2*shortRestart }
	if !c.O.Single || slices.ContainsFunc(h.topics, forgetsQuickly) {
		return nil
	}
	id := c.IDs()[0]
	h.say("the operator restarts broker %d for an update", id)
	h.faulty = c == h.C // for requests that are on their way
	c.Stop(id)
	if c != h.C { // The applications do not notice that the standby is down.
		h.writeToAllTopics(rng)
	}
	world.Elapse(shortRestart)
	c.Start(id)
	c.AwaitServing(id)
	return c
}

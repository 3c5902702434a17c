package history

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

const (
	scrapeInterval = 15 * time.Second
	// unnoticedMax is how long a partition may be down without an alert. OttlaBrokerUnfit has a delay of 10 minutes.
	unnoticedMax = 12 * time.Minute
)

// unevaluatedAlerts has the reason for each alert that the histories leave out.
var unevaluatedAlerts = map[string]string{
	"OttlaProducersRecreated":     "the alert needs rates over 15 minutes",
	"OttlaRecordsOldWhenWritten":  "the alert reports a past event, and needs the samples of an hour",
	"OttlaShareRecordsExhausted":  "the alert reports a past event, and needs the start time of a process",
	"OttlaDatabaseFailedOver":     "the alert reports a past event, and needs the samples of an hour",
	"OttlaDiskFillsUp":            "the alert needs a trend over an hour",
	"OttlaStoreGrows":             "the alert needs the samples of a day",
	"OttlaGroupStalled":           "the alert needs the samples of 12 hours",
	"OttlaGroupNearRetention":     "the groups of a history stop reading on purpose, so it need not end at rest",
	"OttlaGroupUnsubscribed":      "the groups of a history stop reading on purpose, so it need not end at rest",
	"OttlaGroupLostRecords":       "the alert reports a past event, and needs the samples of a day",
	"OttlaGroupDown":              "the alert needs the samples of 12 hours",
	"OttlaGroupOffsetsExpireSoon": "the groups of a history stop reading on purpose, so it need not end at rest",
	"OttlaGroupOffsetsExpired":    "the alert reports a past event, and needs the samples of an hour",
	"OttlaDeadLettersKeepComing":  "the alert needs rates over 15 minutes",
	"OttlaErasureUnknown":         "its delay is a day, and no broker of a history runs that long",
	"OttlaDatabaseSlow":           "its metric comes from the driver for PostgreSQL, which the simulation replaces",
	"OttlaDatabaseWithoutStandby": "its metric comes from the driver for PostgreSQL, which the simulation replaces",
}

// alertRunbooks has what the operator does about an alert that does not end by itself.
var alertRunbooks = map[string]func(*simHistory){
	"OttlaRecordsLost":        (*simHistory).resetCounters,
	"OttlaStoreObjectDamaged": (*simHistory).resetCounters,
	"OttlaDeadLettersBlocked": func(h *simHistory) { h.unblockLetters() },
	"OttlaSettingsDiffer":     (*simHistory).drainReplacedBrokers,
}

func init() {
	addFeature(historyFeature{
		name:  "alerts",
		share: 1,
		order: 1000,
		start: func(h *simHistory, _ *rand.Rand) { h.checkNoAlertRemains() },
		steps: []historyStep{
			{name: "a consumer waits", kind: byApplication, weight: 1, do: (*simHistory).awaitPartitionOrAlert},
		},
		check: (*simHistory).checkNoAlertRemains,
	})
}

// alertMonitor does the work of Prometheus.
type alertMonitor struct {
	c       *world.Cluster
	history scrapeHistory
	since   map[activeAlert]time.Time // when each condition that holds now began to hold
}

type activeAlert struct {
	*alertRule
	labels string
}

func (a activeAlert) String() string { return a.name + a.labels[len("map"):] }

var excuseUnevaluatedAlert = ledger.NewExcuse("an alert is not evaluated",
	"A history lacks its samples or its metric. unevaluatedAlerts has the reason for each.")

func (m *alertMonitor) evaluate() {
	m.history = append(m.history, timedScrape{time.Now(), m.c.Scrape()})
	since := map[activeAlert]time.Time{}
	for _, rule := range alertRules() {
		if unevaluatedAlerts[rule.name] != "" {
			excuseUnevaluatedAlert.Use()
			continue
		}
		for labels := range rule.condition(m.history) {
			a := activeAlert{rule, labels}
			since[a] = m.since[a]
			if since[a].IsZero() {
				since[a] = time.Now()
			}
		}
	}
	m.since = since
}

// firing returns the alerts whose conditions have held for their delays, and for at least the given time.
func (m *alertMonitor) firing(atLeast time.Duration) (all []activeAlert) {
	for a, since := range m.since {
		if time.Since(since) >= max(a.delay, atLeast) {
			all = append(all, a)
		}
	}
	return all
}

// checkNoAlertRemains waits until no condition of an alert holds. It ignores the samples from before the rest, with
// which some alerts would continue for a while.
func (h *simHistory) checkNoAlertRemains() {
	m := &alertMonitor{c: h.C}
	followed := map[string]bool{}
	deadline := time.Now().Add(2 * (longestAlertDelay() + auditPatience))
	for m.evaluate(); len(m.since) > 0 && !h.t.Failed(); m.evaluate() {
		for a := range m.since {
			h.tally.add("seconds at rest with the condition of "+a.name, int(lateRequestMax.Seconds()))
			if runbook := alertRunbooks[a.name]; runbook != nil && !followed[a.name] {
				h.say("the alert %v fires", a)
				runbook(h)
				followed[a.name] = true
			}
		}
		if remaining := m.firing(auditPatience); len(remaining) > 0 {
			h.Report("alerts", ledger.RuleWayOut.Broken("%v remains after the end of all faults", remaining))
		}
		if time.Now().After(deadline) {
			h.Report("alerts", ledger.RuleWayOut.Broken("their conditions take turns, and never all end: %v", m.since))
		}
		world.Elapse(lateRequestMax)
		m.history = nil
	}
	h.admin.atRest = &alertMonitor{c: h.C, history: m.history}
}

func longestAlertDelay() (longest time.Duration) {
	for _, rule := range alertRules() {
		if unevaluatedAlerts[rule.name] == "" {
			longest = max(longest, rule.delay)
		}
	}
	return longest
}

// drainReplacedBrokers ends the hour for which the settings of a broker count after another has taken its address.
func (h *simHistory) drainReplacedBrokers() {
	status, err := h.clusterStatus()
	h.Report("ottla cluster status", err)
	for _, b := range status.Brokers {
		runs := slices.ContainsFunc(h.C.IDs(), func(id int32) bool { return h.C.NodeID(id) == b.ID })
		if !runs && !b.Drained {
			h.ottla("cluster", "drain", fmt.Sprint(b.ID))
		}
	}
}

// resetCounters restarts the brokers, which ends an alert about damage that has been repaired or accepted.
func (h *simHistory) resetCounters() {
	h.say("the operator restarts the brokers, as the runbook says")
	for _, id := range h.C.IDs() {
		h.C.Stop(id)
		h.awaitBrokers()
	}
}

// awaitPartitionOrAlert lets a fault continue while a partition is down, until an alert tells the operator.
func (h *simHistory) awaitPartitionOrAlert(rng *rand.Rand) bool {
	if !h.faulty || h.admin.atRest.c != h.C {
		return false
	}
	k := h.Client()
	defer k.Close()
	k.Timeout = world.ScrapeMax
	p, found := h.anyPlace(rng)
	isDown := func() bool {
		for range h.C.IDs() { // A client asks each broker for the leader.
			if _, err := k.Try(p.Route(), ledger.EarliestRequest(p)); err == nil {
				return false
			}
		}
		return true
	}
	if !found || !isDown() {
		return false
	}
	h.say("a consumer waits for %v", p)
	m := &alertMonitor{c: h.C, history: slices.Clone(h.admin.atRest.history)}
	fired, err := m.await(isDown)
	h.Report(fmt.Sprint(p), err)
	if len(fired) > 0 {
		h.say("the alerts %v fire", fired)
		h.tally.add("outages with an alert", 1)
		h.rest()
	}
	return true
}

// await returns the first alerts that fire, or none if the partition serves before that.
func (m *alertMonitor) await(isDown func() bool) ([]activeAlert, error) {
	began := time.Now()
	for m.evaluate(); len(m.firing(0)) == 0; m.evaluate() {
		world.Elapse(scrapeInterval)
		if !isDown() {
			return nil, nil
		}
		if time.Since(began) > unnoticedMax {
			return nil, ledger.RuleClaim.Broken("the partition has not served for %v, and no alert fires", unnoticedMax)
		}
	}
	return m.firing(0), nil
}

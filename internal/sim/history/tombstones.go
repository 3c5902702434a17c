package history

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// In this file the operator changes how long the compacted topic keeps its tombstones.

const (
	tombstonesFeature = "tombstone retention"
	tombstonesKey     = "delete.retention.ms"
)

// slowConsumerTime is the least time for which the operator keeps a raised value.
const slowConsumerTime = 10 * time.Second

func init() {
	addFeature(historyFeature{
		name:  tombstonesFeature,
		given: "compaction",
		needs: []string{"compaction"},
		order: 10,
		start: (*simHistory).followTombstoneRetention,
		steps: []historyStep{{
			name:   "keep tombstones for another time",
			kind:   byOperator,
			weight: 3,
			do:     (*simHistory).setTombstoneRetention,
		}},
		quiet: (*simHistory).awaitLateRequests,
	})
}

func millisOf(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }

// followTombstoneRetention enters the value with which the topic is created.
func (h *simHistory) followTombstoneRetention(*rand.Rand) {
	users := h.topicNamed(usersTopic)
	v := topicSettingOf(h.Ledger, users, tombstonesKey)
	h.SetKnown(v, millisOf(users.Tombstones))
	h.CreationHooks = append(h.CreationHooks, func(t *ledger.Topic, change *ledger.Change) {
		if t == users {
			h.Set(v, millisOf(t.Tombstones), change)
		}
	})
}

// setTombstoneRetention raises the value for a slow consumer, or returns to that of the creation.
func (h *simHistory) setTombstoneRetention(rng *rand.Rand) bool {
	t := h.topicNamed(usersTopic)
	if !h.Exists(t) {
		return false
	}
	v := topicSettingOf(h.Ledger, t, tombstonesKey)
	value := millisOf(t.Tombstones)
	if h.MayBe(v, value) {
		if !h.copiesHave(v, value) {
			excuseUnseenRetention.Use()
			return false
		}
		value = millisOf(oneOf(rng, time.Hour, world.Day))
		h.Mu.Lock()
		t.TombstonesRaised = true
		h.Mu.Unlock()
	} else {
		world.Elapse(slowConsumerTime)
	}
	args := []string{"topic", "alter", t.Name, "--set", tombstonesKey + "=" + value}
	h.administer(rng, args, func() func(commandResult) {
		change := h.Send(v.Home)
		h.Set(v, value, change)
		return func(r commandResult) { h.Decide(change, r.fate()) }
	})
	return true
}

var excuseUnseenRetention = ledger.NewExcuse("delete.retention.ms is raised only once all copies have the lower value",
	"A copy cannot know of a value that was set and reverted between two of its reads: docs/reference/migration.md#compacted-topics.")

// copiesHave reports whether each other site that has a setting is known to have the given value.
func (h *simHistory) copiesHave(v *ledger.Value, value string) bool {
	if h.standby.site != nil && !h.standby.isUp() {
		return false
	}
	for _, site := range h.sites {
		if site == h.C || !slices.ContainsFunc(site.IDs(), site.IsRunning) {
			continue
		}
		k := h.ClientOf(site)
		k.Patience = auditPatience
		got, err := v.Read(k)
		k.Close()
		h.Report("the copy of "+v.Name, err)
		if got != "" && got != value {
			return false
		}
	}
	return true
}

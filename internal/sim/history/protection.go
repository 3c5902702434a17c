package history

import (
	"math/rand/v2"
	"slices"
	"strconv"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

func init() {
	addFeature(historyFeature{
		name:  "protection",
		needs: []string{"groups"},
		start: func(h *simHistory, rng *rand.Rand) {
			h.DeletionHooks = append(h.DeletionHooks, h.forbidDeletion)
			if h.plan.has("settings") && rng.IntN(2) == 0 { // Most clusters have a limited default from the start.
				h.changeStaticRetention(rng)
			}
			h.protect(rng)
		},
		steps: []historyStep{
			{name: "protect", kind: byOperator, weight: 2, do: (*simHistory).protect},
			{name: "lift a protection", kind: byOperator, weight: 1, do: (*simHistory).liftProtection},
			{name: "delete all topics", kind: byMistake, weight: 1, do: (*simHistory).deleteAllTopics},
			{name: "delete the offsets' topic", kind: byMistake, weight: 1, do: (*simHistory).deleteOffsetsTopic},
			{name: "create a topic again", kind: byOperator, weight: 2, do: (*simHistory).createTopicAgain},
		},
		watch: (*simHistory).assessDamage,
		quiet: (*simHistory).awaitLateRequests,
	})
}

const (
	protectedKey = "protected"
	offsetsTopic = "__consumer_offsets"
)

// assessDamage checks a snapshot of a single broker after a mistake. No request may leave the data inconsistent.
func (h *simHistory) assessDamage() {
	const dir = "/snapshot"
	wasMistake := slices.ContainsFunc(h.plan.steps, func(s plannedStep) bool {
		return s.number == h.taken[len(h.taken)-1] && s.kind == byMistake
	})
	if !wasMistake || !h.C.O.Single {
		return
	}
	h.say("the operator takes a snapshot of the broker's disk, to assess the damage")
	snapshot := h.C.DiskOf(h.C.IDs()[0]).CrashClone(1, 0)
	h.Report("copy the snapshot", copyDirectory(h.laptop, dir, snapshot, world.DataDir))
	if r := h.ottla("check", dir); r.code != 0 {
		h.Report("check the snapshot", ledger.RuleClaim.Broken("sound data has problems: %s", r.output()))
	}
	h.Report("delete the snapshot", h.laptop.RemoveAll(dir))
}

// isProtected reports whether the topic surely is protected.
func (h *simHistory) isProtected(t *ledger.Topic) bool {
	if !h.plan.has("protection") || h.inDoubt() || t.Reserved {
		return false
	}
	v := topicSettingOf(h.Ledger, t, protectedKey)
	return !h.MayBe(v, "") && !h.MayBe(v, "false")
}

// forbidDeletion fails the history if the deletion of a protected topic succeeds.
func (h *simHistory) forbidDeletion(t *ledger.Topic, change *ledger.Change) {
	if !h.isProtected(t) {
		return
	}
	h.Mu.Lock()
	defer h.Mu.Unlock()
	change.WhenCommitted = func() {
		h.Report("topic delete", ledger.RuleVanishes.Broken("the protected topic %s is deleted", t.Name))
	}
}

func (h *simHistory) setProtection(rng *rand.Rand, on bool) bool {
	p, found := h.anyPlace(rng)
	if !found || (!on && !h.MayBe(topicSettingOf(h.Ledger, p.Topic, protectedKey), "true")) {
		return false
	}
	if on {
		h.enterLongerDefaults(p.Topic)
	}
	value := strconv.FormatBool(on)
	h.setByCommand(rng, topicSettingOf(h.Ledger, p.Topic, protectedKey), value,
		"topic", "alter", p.Topic.Name, "--set", protectedKey+"="+value)
	return true
}

func (h *simHistory) protect(rng *rand.Rand) bool { return h.setProtection(rng, true) }

func (h *simHistory) liftProtection(rng *rand.Rand) bool { return h.setProtection(rng, false) }

// deleteAllTopics sends the request of `kafka-topics.sh --delete --topic '.*'`, which includes the internal topics. It
// spares the topics that other features reserve.
func (h *simHistory) deleteAllTopics(*rand.Rand) bool {
	if h.inDoubt() {
		return false
	}
	topics := slices.DeleteFunc(unreserved(h.topics), func(t *ledger.Topic) bool { return !h.Exists(t) })
	guarded := slices.ContainsFunc(topics, h.isProtected)
	if len(topics) == 0 || (!guarded && !h.stopAllGroups()) {
		return false
	}
	names, changes := []string{offsetsTopic, "__transaction_state"}, map[string]*ledger.Change{}
	for _, t := range topics {
		names = append(names, t.Name)
		changes[t.Name] = h.DeleteTopic(t)
	}
	if !guarded {
		changes[offsetsTopic] = h.deleteAllOffsets()
	}
	h.deleteTopics(changes, names...)
	return true
}

func (h *simHistory) deleteOffsetsTopic(rng *rand.Rand) bool {
	if rng.IntN(2) == 0 || h.inDoubt() || !h.stopAllGroups() {
		return false
	}
	h.deleteTopics(map[string]*ledger.Change{offsetsTopic: h.deleteAllOffsets()}, offsetsTopic)
	return true
}

// stopAllGroups ends the applications and their transactions, which the loss of the internal topics would end anyway.
// It reports false, and does nothing, if another feature keeps its own account of groups or transactions.
func (h *simHistory) stopAllGroups() bool {
	if len(unreserved(h.topics)) < len(h.topics) {
		return false
	}
	h.closeApps()
	h.restWithoutResuming()
	h.closeApps()
	h.each(func(f *historyFeature) func(*simHistory) { return f.resume })
	return true
}

// deleteAllOffsets enters a request to delete the topic that stores them.
func (h *simHistory) deleteAllOffsets() *ledger.Change {
	change := h.Send(world.ToController())
	for _, v := range h.AllValues() {
		if v.Kind == "offset" {
			h.Set(v, "", change)
		}
	}
	if h.queue.jobs != nil {
		h.queue.jobs.Move(ledger.AllPartitions, ledger.StartAnew, change)
	}
	h.Disrupt()
	return change
}

// deleteTopics runs a command, and enters the result that it prints for each topic.
func (h *simHistory) deleteTopics(changes map[string]*ledger.Change, names ...string) {
	r := h.ottla(append([]string{"topic", "delete", "--internal", "--if-exists", "--output", "json"}, names...)...)
	var outcomes []struct {
		Name, Error string
		Unknown     bool
	}
	if r.stdout != "" {
		h.Report("the deletion", r.decode(&outcomes))
	}
	fates := map[string]ledger.TxnFate{}
	for _, x := range outcomes {
		switch {
		case x.Error == "":
			fates[x.Name] = ledger.FateCommitted
		case x.Unknown:
			fates[x.Name] = ledger.FateUnknown
		}
	}
	for name, change := range changes {
		fate, found := fates[name]
		if !found {
			fate = ledger.FateRefused
			if len(outcomes) == 0 {
				fate = r.fate()
			}
		}
		h.Decide(change, fate)
		h.admin.doubtful = h.admin.doubtful || fate == ledger.FateUnknown
	}
}

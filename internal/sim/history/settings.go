package history

import (
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

func init() {
	addFeature(historyFeature{
		name:  "settings",
		share: 0.4,
		needs: []string{"producers"},
		order: -80,
		start: (*simHistory).followRetention,
		steps: []historyStep{
			{name: "change a topic's setting", kind: byOperator, weight: 1, do: (*simHistory).changeTopicSetting},
			{name: "change a group's setting", kind: byOperator, weight: 1, do: (*simHistory).changeGroupSetting},
			{name: "set a retention", kind: byOperator, weight: 1, do: (*simHistory).setRetention},
			{name: "unset a retention", kind: byOperator, weight: 1, do: (*simHistory).unsetRetention},
			{
				name:   "change the default retention",
				kind:   byMistake,
				weight: 2,
				do:     (*simHistory).changeDefaultRetention,
			},
			{
				name:   "restart with another retention",
				kind:   byMistake,
				weight: 2,
				do:     (*simHistory).restartWithRetention,
			},
		},
		quiet: (*simHistory).awaitLateRequests,
		check: (*simHistory).auditDefaultRetention,
	})
}

// topicSettingOf returns a key that a topic sets itself, and that its creation does not set.
func topicSettingOf(l *ledger.Ledger, t *ledger.Topic, key string) *ledger.Value {
	return l.Value(ledger.Value{
		Name:  key + " of " + t.Name,
		Kind:  "setting",
		Topic: t,
		Home:  world.ToController(),
		Read: func(k *ledger.Client) (string, error) {
			s, err := describeTopicSetting(k, t, key)
			return s.ownValue(), err
		},
	})
}

func groupSettingOf(l *ledger.Ledger, group, key string) *ledger.Value {
	return l.Value(ledger.Value{
		Name: key + " of group " + group,
		Kind: "setting",
		Home: world.ToController(),
		Read: func(k *ledger.Client) (string, error) {
			s, err := describeSetting(k, kmsg.ConfigResourceTypeGroupConfig, group, key)
			return s.ownValue(), err
		},
	})
}

// alterSetting sets a key to a number from low to twice that, or unsets it. command lacks only that flag.
func (h *simHistory) alterSetting(rng *rand.Rand, v *ledger.Value, key string, low int, command ...string) {
	if !h.MayBe(v, "") && rng.IntN(3) == 0 {
		h.setByCommand(rng, v, "", slices.Concat(command, []string{"--unset", key})...)
		return
	}
	value := strconv.Itoa(low + rng.IntN(10)*low/10)
	h.setByCommand(rng, v, value, slices.Concat(command, []string{"--set", key + "=" + value})...)
}

func (h *simHistory) changeTopicSetting(rng *rand.Rand) bool {
	const key = "max.message.bytes"
	p, found := h.anyPlace(rng)
	if found {
		h.alterSetting(rng, topicSettingOf(h.Ledger, p.Topic, key), key, 2_000_000, "topic", "alter", p.Topic.Name)
	}
	return found
}

// changeGroupSetting also prepares a group that has never run.
func (h *simHistory) changeGroupSetting(rng *rand.Rand) bool {
	const key = "consumer.heartbeat.interval.ms"
	group := oneOf(rng, consumerGroups[0], "reporters")
	h.alterSetting(rng, groupSettingOf(h.Ledger, group, key), key, 6000, "group", "alter", group)
	return true
}

// adoptSettings enters the settings with which a topic has returned from a copy. The caller compares them with that.
func (h *simHistory) adoptSettings(k *ledger.Client, t *ledger.Topic) {
	for _, v := range h.AllValues() {
		if v.Kind != "setting" || v.Topic != t {
			continue
		}
		got, err := v.Read(k)
		h.Report(v.Name, err)
		h.SetKnown(v, got)
	}
	if h.plan.has("settings") && !h.t.Failed() {
		change := h.Send(world.ToController())
		h.enterRetention(t, change, h.Possible(retentionOf(h.Ledger, t))...)
		h.Decide(change, ledger.FateCommitted)
	}
}

package sim

import (
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	addFeature(historyFeature{
		name: "settings", share: 0.4, needs: []string{"producers"}, order: -80,
		start: (*simHistory).followRetention,
		steps: []historyStep{
			{"change a topic's setting", byOperator, 1, (*simHistory).changeTopicSetting},
			{"change a group's setting", byOperator, 1, (*simHistory).changeGroupSetting},
			{"set a retention", byOperator, 1, (*simHistory).setRetention},
			{"unset a retention", byOperator, 1, (*simHistory).unsetRetention},
			{"change the default retention", byMistake, 2, (*simHistory).changeDefaultRetention},
			{"restart with another retention", byMistake, 2, (*simHistory).restartWithRetention},
		},
		quiet: (*simHistory).awaitLateRequests,
		check: (*simHistory).auditDefaultRetention,
	})
}

// settingOf returns a key that a topic sets itself, and that its creation does not set.
func (l *ledger) settingOf(t *ledgerTopic, key string) *ledgerValue {
	return l.value(ledgerValue{
		name: key + " of " + t.name, kind: "setting", topic: t, home: toController(),
		read: func(k *ledgerClient) (string, error) {
			s, err := k.describeTopicSetting(t, key)
			return s.ownValue(), err
		},
	})
}

func (l *ledger) groupSettingOf(group, key string) *ledgerValue {
	return l.value(ledgerValue{
		name: key + " of group " + group, kind: "setting", home: toController(),
		read: func(k *ledgerClient) (string, error) {
			s, err := k.describeSetting(kmsg.ConfigResourceTypeGroupConfig, group, key)
			return s.ownValue(), err
		},
	})
}

// alterSetting sets a key to a number from low to twice that, or unsets it. command lacks only that flag.
func (h *simHistory) alterSetting(rng *rand.Rand, v *ledgerValue, key string, low int, command ...string) {
	if !h.mayBe(v, "") && rng.IntN(3) == 0 {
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
		h.alterSetting(rng, h.settingOf(p.topic, key), key, 2_000_000, "topic", "alter", p.topic.name)
	}
	return found
}

// changeGroupSetting also prepares a group that has never run.
func (h *simHistory) changeGroupSetting(rng *rand.Rand) bool {
	const key = "consumer.heartbeat.interval.ms"
	group := oneOf(rng, consumerGroups[0], "reporters")
	h.alterSetting(rng, h.groupSettingOf(group, key), key, 6000, "group", "alter", group)
	return true
}

// adoptSettings enters the settings with which a topic has returned from a copy. The caller compares them with that.
func (h *simHistory) adoptSettings(k *ledgerClient, t *ledgerTopic) {
	for _, v := range h.allValues() {
		if v.kind != "setting" || v.topic != t {
			continue
		}
		got, err := v.read(k)
		h.report(v.name, err)
		h.setKnown(v, got)
	}
	if h.plan.has("settings") && !h.t.Failed() {
		change := h.send(toController())
		h.enterRetention(t, change, h.possible(h.retentionOf(t))...)
		h.decide(change, fateCommitted)
	}
}

package catalog

import (
	"maps"
	"slices"
	"strings"

	"ottla/internal/base/configkey"
)

// A pin is stored as an ordinary setting, so that version 0.6 applies it too. Its mark, see configkey.PinMark, only
// decides how it is reported, and what happens if a request omits it. Version 0.6 keeps marks without updating them. So
// a mark repeats the value, and is void once the two differ.

func isPin(overrides map[string]string, key string) bool {
	value, own := overrides[key]
	mark, marked := overrides[configkey.PinMark(key)]
	return own && marked && mark == value
}

// pinsOf returns the keys of the pins among overrides.
func pinsOf(overrides map[string]string) []string {
	return slices.DeleteFunc(slices.Clone(guardedKeys), func(key string) bool { return !isPin(overrides, key) })
}

// MarkPins turns the given keys of canonical overrides into pins. It skips those that are unset or cannot be pinned.
func MarkPins(overrides map[string]string, keys ...string) {
	for _, key := range keys {
		if value, own := overrides[key]; own && slices.Contains(guardedKeys, key) {
			overrides[configkey.PinMark(key)] = value
		}
	}
}

// withoutMarks returns a copy of overrides in which the pins are ordinary settings. It is never nil.
func withoutMarks(overrides map[string]string) map[string]string {
	out := make(map[string]string, len(overrides))
	maps.Copy(out, overrides)
	maps.DeleteFunc(out, func(name, _ string) bool { return configkey.IsPinMark(name) })
	return out
}

// pinned returns canonical overrides with a pin for each guarded key that they lack.
func (c *Catalog) pinned(overrides map[string]string) map[string]string {
	out := map[string]string{}
	maps.Copy(out, overrides)
	for _, key := range guardedKeys { // The first three keys decide whether the later ones have an effect.
		if _, own := out[key]; own {
			continue
		}
		if !affects(key, c.valuesOf(out).settings().Log) {
			continue
		}
		out[key] = c.safestDefault(key)
		MarkPins(out, key)
	}
	return out
}

// safestDefault returns the value of a new pin. If the brokers' defaults differ, a topic keeps what any of them would
// keep, and the pin preserves that.
//
// It does not use the values that SetPeers has worked out, because the settings of the cluster may have changed since.
// A broker that starts even calls SetPeers before it has received them.
func (c *Catalog) safestDefault(key string) string {
	c.live.RLock()
	peers := c.live.peers
	c.live.RUnlock()
	k := configkey.Topic.Find(key)
	value, _ := c.inherited(k) // The source of the value does not matter.
	if slices.Contains(removalKeys, key) {
		for _, p := range peers {
			peerValue, err := parseTopicValue(k, key, c.inheritedBy(p, k))
			if err == nil {
				value = configkey.Safer(key, peerValue, value)
			}
		}
	}
	value, _ = k.Type.Parse(strings.TrimSpace(value))
	return value
}

// keepPins adds to next, the unchecked result of a request, the pins that the request leaves unchanged. It returns
// their keys. A key that the request sets is no longer a pin, even if its value is the same.
//
// A topic that version 0.6 has protected has no marks, so any of its guarded keys may be a pin. Such a key becomes one
// if the request omits it, or unsets it although the default removes records sooner. A declaration would otherwise be
// rejected for a key that it never had. A request that lifts the protection is still rejected for unsetting the key.
func (c *Catalog) keepPins(current, next map[string]string, r *ResourceChange) (pins []string) {
	unmarked := isProtected(current) && len(pinsOf(current)) == 0
	for _, key := range guardedKeys {
		value, own := current[key]
		_, remains := next[key]
		keep := isPin(current, key) && !r.lists(key)
		if unmarked && own && !remains {
			inherited := c.safestDefault(key)
			removesSooner := configkey.Safer(key, value, inherited) != inherited
			keep = !r.lists(key) || (removesSooner && isProtected(next))
		}
		if keep {
			next[key] = value
			pins = append(pins, key)
		}
	}
	return pins
}

// pinSource returns the source that is reported for a pin. It is not the topic, because tools compare the topic's own
// settings with their declaration. While the pin equals the inherited value, the topic looks like an unprotected one.
// SourceBroker is avoided, because Terraform's provider counts it as the topic's own.
func (c *Catalog) pinSource(k *configkey.Key, value string) ConfigSource {
	inherited, source := c.inherited(k)
	if inherited != value || source == SourceBroker {
		return SourceDefaultBroker
	}
	return source
}

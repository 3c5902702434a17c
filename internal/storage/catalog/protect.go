package catalog

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"ottla/internal/base/configkey"
	"ottla/internal/base/phrase"
	"ottla/internal/storage/seglog"
)

// ProtectedKey is the topic key that protects a topic from deletion, and from settings that remove records sooner.
//
// Invariants:
//
//  1. A protected topic sets every guarded key that affects it, so it inherits none from a broker. Those that no user
//     has set are pins; see pins.go. They remain when the protection is lifted.
//  2. A catalog that has had a protected topic has the format of versions.Kafka44, because earlier versions ignore
//     the key.
//
// A running copy is the exception to the rules on changes: it follows its source, which enforces them.
const ProtectedKey = "protected"

func isProtected(overrides map[string]string) bool { return isTrue(overrides[ProtectedKey]) }

func isTrue(text string) bool { return strings.EqualFold(strings.TrimSpace(text), "true") }

// affects reports whether a guarded key has an effect on a log. A change that a protected topic accepts can only turn
// the result from true to false.
func affects(key string, log *seglog.Config) bool {
	switch configkey.Topic.Find(key).Removes {
	case configkey.ByPolicy, configkey.ByLimit:
		return true
	case configkey.ByCleaning:
		return log.Compact
	default:
		return log.Compact || log.RetentionMillis >= 0 || log.RetentionBytes >= 0
	}
}

// guardedKeys are the keys that can remove records, and that a topic can inherit. Of the others, internal.segment.bytes
// is checked as the segment.bytes that it replaces, and remote.storage.enable has no effect.
var guardedKeys = configkey.Topic.Names(func(k *configkey.Key) bool { return k.Removes != 0 && k.Defaults != nil })

// initialConfig returns the settings that are stored for a new topic with checked overrides.
func (c *Catalog) initialConfig(overrides map[string]string) map[string]string {
	if isProtected(overrides) {
		return c.pinned(canonicalConfig(overrides))
	}
	return canonicalConfig(overrides)
}

// guardAlteration applies the protection to the settings that a request would change, and returns those to store. A
// guarded key that the request removes is pinned at its default, so the request fails if that removes records sooner.
func (c *Catalog) guardAlteration(t *topicState, r *ResourceChange, settings []setting) ([]setting, error) {
	next := applySettings(t.configs, settings)
	was := isProtected(t.configs)
	remains := isProtected(next)
	_, stated := next[ProtectedKey]
	switch {
	case !was && !remains:
		return settings, nil
	case !remains && !r.lists(ProtectedKey):
		return nil, t.refuseProtected("this request replaces all its settings, but omits " + ProtectedKey + "=true")
	case !stated: // Tools unset every key that their declaration lacks, and cannot be told from an operator.
		return nil, t.refuseProtected("unsetting " + ProtectedKey + " does not lift the protection")
	}
	before := c.pinned(t.configs)
	after := c.pinned(next)
	from := c.valuesOf(c.effective(t.name, before))
	to := c.valuesOf(c.effective(t.name, after))
	log := to.settings().Log
	for _, key := range guardedKeys {
		keepsRecords := configkey.Safer(key, from[key], to[key]) == to[key]
		if keepsRecords || !affects(key, log) {
			continue
		}
		effect := fmt.Sprintf("changing %s from %q to %q can remove records sooner", key, from[key], to[key])
		if was {
			return nil, t.refuseProtected(effect)
		}
		if _, own := t.configs[key]; own && !r.lists(key) {
			return nil, Refuse(ErrPolicyViolation, "Topic '%s' was not protected: this request replaces all its settings, and %s. Add that key to the request.", t.name, effect)
		}
	}
	// Unsetting a pin is a change even if the default has the same value. Declaring its value is none.
	listed := slices.DeleteFunc(settings, func(s setting) bool { return !r.lists(s.key) })
	for _, s := range append(listed, difference(withoutMarks(before), withoutMarks(after))...) {
		if !remains && s.key != ProtectedKey {
			return nil, t.refuseProtected("this request lifts the protection, but also changes " + s.key)
		}
	}
	return difference(t.configs, after), nil
}

// lists reports whether the request has an operation on a key.
func (r *ResourceChange) lists(key string) bool {
	return slices.ContainsFunc(r.Changes, func(x ConfigChange) bool { return x.Name == key })
}

// Protected reports whether the topic has ProtectedKey set.
func (t *Topic) Protected() bool { return isProtected(t.overrides) }

// checkDeletable returns an error if the topic is protected.
func (t *topicState) checkDeletable() error {
	if isProtected(t.configs) {
		return t.refuseProtected("cannot be deleted")
	}
	return nil
}

func (t *topicState) refuseProtected(reason string) error {
	first := "First"
	if t.imported.ReadOnly { // Its settings cannot be changed.
		first = "First end its copy with `ottla migrate abort`, and then"
	}
	return Refuse(ErrPolicyViolation, "Topic '%s' is protected, and %s. %s lift the protection in a separate request that only sets %s=false: `ottla topic alter --set %[4]s=false %s`.",
		t.name, reason, first, ProtectedKey, phrase.LastArgument(t.name))
}

// protects reports whether a change protects a topic.
func (c *change) protects() bool {
	return (c.kind == kindTopicCreated || c.kind == kindTopicConfig) &&
		slices.ContainsFunc(c.settings, func(s setting) bool { return s.key == ProtectedKey && isTrue(s.value) })
}

// ProtectionChange is the effect of a request on the protection of a topic.
type ProtectionChange uint8

// The effects.
const (
	ProtectionUnchanged ProtectionChange = iota
	ProtectionAdded
	ProtectionLifted
)

// protectionChange returns the effect of a change that is not applied yet.
func (s *state) protectionChange(c *change) ProtectionChange {
	if c.kind != kindTopicConfig {
		return ProtectionUnchanged
	}
	current := s.topics[c.id].configs
	switch remains := isProtected(applySettings(current, c.settings)); {
	case remains == isProtected(current):
		return ProtectionUnchanged
	case remains:
		return ProtectionAdded
	}
	return ProtectionLifted
}

// protectionCheck returns a function that returns the reason why a topic cannot get the given value of ProtectedKey,
// or nil. That function may wait once, so it must not be called by a proposal.
func (c *Catalog) protectionCheck() func(topic, value string) error {
	prepare := sync.OnceValue(func() error {
		if err := c.CheckKafka44(); err != nil || c.o.RefreshPeers == nil {
			return err
		}
		return c.o.RefreshPeers()
	})
	return func(topic, value string) error {
		if !isTrue(value) {
			return nil
		}
		if t, found := c.Topic(topic); found && isProtected(t.overrides) {
			return nil
		}
		if err := prepare(); err != nil {
			return Refuse(ErrInvalidConfig, "Cannot set %s=true: %v.", ProtectedKey, err)
		}
		return nil
	}
}

// protectedValue returns the value that a request sets for a topic's ProtectedKey, or "".
func (r *ResourceChange) protectedValue() string {
	for _, x := range r.Changes {
		if r.Type == ResourceTopic && x.Name == ProtectedKey && x.Op == OpSet {
			return *x.Value
		}
	}
	return ""
}

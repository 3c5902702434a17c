package catalog

import (
	"errors"
	"maps"
	"strconv"
	"strings"

	"ottla/internal/base/configkey"
	"ottla/internal/protocol/batch"
)

const (
	maxMessageBytes = "max.message.bytes"
	timestampBefore = "message.timestamp.before.max.ms"
	timestampAfter  = "message.timestamp.after.max.ms"
)

// dataKeys decide which records a topic accepts, and in which form and for how long it keeps them. Only for these does
// a copy take over the defaults of the source's brokers. The other defaults tune those brokers.
var dataKeys = configkey.Topic.Names(func(k *configkey.Key) bool { return k.MustAgree })

// conflictingKeys are dropped, in this order, until checkTopicTogether accepts the settings of a copy. The keys that
// preserve records are last or absent.
var conflictingKeys = []string{
	"remote.copy.lag.bytes", "remote.copy.lag.ms", "local.retention.bytes", "local.retention.ms",
	"remote.storage.enable", "max.compaction.lag.ms", "min.compaction.lag.ms",
}

// ImportableConfigs takes the settings of a source's topic: its own, and those that it inherits from its brokers. It
// returns the overrides that make a copy behave the same, and the reason for each setting that cannot be copied.
// Neither result is nil.
//
// A max.message.bytes that closes the source for writes is in both results. BeginImport and FollowSource do not store
// it, but FollowSource must be able to tell it from a key that was removed.
func (c *Catalog) ImportableConfigs(own, inherited map[string]string) (configs, rejected map[string]string) {
	configs = map[string]string{}
	rejected = map[string]string{}
	wanted := inheritedDataConfigs(inherited)
	maps.Copy(wanted, own)
	for name, text := range wanted {
		_, isOwn := own[name]
		if value, err := c.importableValue(name, text); err != nil {
			rejected[name] = err.Error()
		} else if isOwn || value != c.valueOf(configkey.Topic.Find(name), nil) {
			configs[name] = value
		}
	}
	for _, name := range conflictingKeys {
		if value, found := configs[name]; found {
			if err := c.checkTopicTogether(map[string]string{name: value}, configs); err != nil {
				rejected[name] = err.Error()
				delete(configs, name)
			}
		}
	}
	if isClosed(configs) {
		rejected[maxMessageBytes] = "the value closes the topic for writes; the copy keeps its earlier limit, or the default"
	}
	return configs, rejected
}

// TopicValue returns the value that a key of topics has here, for a topic with the given overrides. The key must exist.
func (c *Catalog) TopicValue(key string, overrides map[string]string) string {
	return c.valueOf(configkey.Topic.Find(key), overrides)
}

// inheritedDataConfigs returns the values of dataKeys among a source's defaults.
func inheritedDataConfigs(inherited map[string]string) map[string]string {
	out := map[string]string{}
	for _, name := range dataKeys {
		if value, found := inherited[name]; found {
			out[name] = value
		}
	}
	splitTimestampDifference(out, inherited)
	return out
}

// importableValue returns the canonical form of a source's setting, or the reason why a copy does not get it.
func (c *Catalog) importableValue(name, text string) (string, error) {
	k := configkey.Topic.Find(name)
	if k == nil {
		return "", errors.New("not a topic setting of Ottla")
	}
	if n, err := strconv.ParseInt(text, 10, 64); name == "retention.ms" && err == nil && n < 0 {
		text = "-1" // Rejecting another negative value would replace "no limit" by the default.
	}
	value, err := parseTopicValue(k, name, text)
	switch {
	case err != nil:
		return "", err
	case name == flushMessages && value != "1":
		return "", errors.New("records would be acknowledged before they are fsynced, without replicas to protect them")
	case strings.HasSuffix(name, ".throttled.replicas") && value != "":
		return "", errors.New("the list refers to the replicas of the source")
	}
	return value, checkKept(k, name, value, c.isShared())
}

// isClosed reports whether the settings admit nothing larger than a transaction marker. That is how an operator closes
// a source for writes, at a cut-over or as a remedy of the investigation.
func isClosed(configs map[string]string) bool {
	const markerBytes = batch.HeaderSize + 17
	n, err := strconv.Atoi(configs[maxMessageBytes])
	return err == nil && n <= markerBytes
}

// followedConfigs returns the next overrides of a copy, unchecked. A nil source means that its settings are unknown.
func followedConfigs(current, source map[string]string) map[string]string {
	if source == nil {
		return current
	}
	next := maps.Clone(source)
	if isClosed(source) {
		delete(next, maxMessageBytes)
		if earlier, found := current[maxMessageBytes]; found {
			next[maxMessageBytes] = earlier
		}
	}
	return next
}

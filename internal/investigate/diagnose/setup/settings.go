// Package setup derives from a cluster's version and settings how long its brokers keep state, and what that costs.
package setup

import (
	"slices"
	"strings"
	"time"

	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/evidence"
)

const (
	KeyOffsetsRetention = "offsets.retention.minutes"
	KeyCleanerBuffer    = "log.cleaner.dedupe.buffer.size"
	KeyCleanerEnabled   = "log.cleaner.enable"
	KeySegmentAge       = "segment.ms"
	KeySegmentBytes     = "segment.bytes"
	KeyRetention        = "retention.ms"
	KeyCleanupPolicy    = "cleanup.policy"
	// cleanerBuffer is the default of log.cleaner.dedupe.buffer.size in all versions. Brokers allocate it at startup,
	// even if they never use it.
	cleanerBuffer = 128 << 20
	// SegmentAgeDefault is the default of segment.ms in all versions.
	SegmentAgeDefault = calc.Week
)

// The values of evidence.Value.Source for dynamic broker settings.
const (
	SourceOwn     = "dynamic-broker"
	SourceCluster = "dynamic-default-broker"
)

// An Assumption is a setting on which the report depends, and that was neither read, given nor measured.
type Assumption struct {
	Key   string `json:"key"`
	Value string `json:"value"` // in words, such as "1 day"
}

// SettingOf returns the value of a key that the brokers reported, or else the one that the administrator gave.
func SettingOf(brokers []evidence.Broker, given evidence.Given, key string) Configured {
	if v := valueOf(brokers, key); v.Found {
		return v
	}
	v := valueOf([]evidence.Broker{{Configs: map[string]evidence.Value{key: {Value: given.BrokerConfigs[key]}}}}, key)
	v.given = v.Found
	return v
}

// SourceGiven is the source of a topic's setting that the administrator gave.
const SourceGiven = "given"

// WithGivenTopics returns s with the given topic settings in each topic whose own were not read. It does not change s.
func WithGivenTopics(s *evidence.Scan) *evidence.Scan {
	given := map[string]evidence.Value{}
	for _, key := range evidence.TopicConfigKeys {
		if value := s.Given.BrokerConfigs[key]; value != "" {
			given[key] = evidence.Value{Value: value, Source: SourceGiven}
		}
	}
	if len(given) == 0 {
		return s
	}
	filled := *s
	filled.Topics = slices.Clone(s.Topics)
	for i := range filled.Topics {
		if t := &filled.Topics[i]; len(t.Configs) == 0 && !t.Internal {
			t.Configs = given
		}
	}
	return &filled
}

// HasReadConfigs reports whether the settings of t, which may be nil, were read.
func HasReadConfigs(t *evidence.Topic) bool {
	if t == nil {
		return false
	}
	for _, v := range t.Configs {
		if v.Source != SourceGiven {
			return true
		}
	}
	return false
}

// AssumesSetting reports whether a setting of t, which may be nil, was neither read nor given.
func AssumesSetting(t *evidence.Topic, key string) bool {
	return t == nil || (!HasReadConfigs(t) && t.Configs[key].Value == "")
}

// AssumedRetention returns the assumption on how long a topic keeps its records, if there is one.
func AssumedRetention(t *evidence.Topic, period string) []Assumption {
	switch {
	case t != nil && t.Configs[KeyCleanupPolicy].Value == "compact":
		return nil
	case AssumesSetting(t, KeyRetention):
		return []Assumption{{KeyRetention, period}}
	case AssumesSetting(t, KeyCleanupPolicy):
		return []Assumption{{KeyCleanupPolicy, "delete"}}
	}
	return nil
}

// Compacted says whether a topic's cleanup policy includes compaction, which keeps only a producer's last batch.
func Compacted(t *evidence.Topic) bool {
	return t != nil && strings.Contains(t.Configs["cleanup.policy"].Value, "compact")
}

// A nameCheck is the setting for the interval at which coordinators remove expired transactional ids or groups.
type nameCheck struct {
	Key       string
	byDefault time.Duration
	life      string // the key of the expiration
}

var NameChecks = map[evidence.Kind]nameCheck{
	evidence.TransactionalIDs: {
		Key:       "transaction.remove.expired.transaction.cleanup.interval.ms",
		byDefault: time.Hour,
		life:      KeyTransactionalExpiration,
	},
	evidence.ConsumerGroups: {
		Key:       "offsets.retention.check.interval.ms",
		byDefault: 10 * time.Minute,
		life:      KeyOffsetsRetention,
	},
}

// CheckOfNames returns the interval of a nameCheck, and whether it is an assumed default.
func CheckOfNames(s *evidence.Scan, kind evidence.Kind) (interval time.Duration, assumed bool) {
	c := NameChecks[kind]
	if v := SettingOf(s.Brokers, s.Given, c.Key); v.Found {
		return evidence.Duration(v.Number / 1000), false
	}
	return c.byDefault, !valueOf(s.Brokers, c.life).Found
}

// LifeOfNames returns how long a coordinator keeps a transactional id or a group that is not used again.
func LifeOfNames(s *evidence.Scan, kind evidence.Kind) time.Duration {
	life, _ := ReadLifeOfNames(s, kind)
	return life
}

// ReadLifeOfNames is like LifeOfNames, and also reports whether the time is an assumed default.
func ReadLifeOfNames(s *evidence.Scan, kind evidence.Kind) (life time.Duration, assumed bool) {
	keys := []string{KeyTransactionalExpiration, KeyRedpandaExpiration}
	unit := time.Millisecond
	if kind == evidence.ConsumerGroups {
		keys = []string{KeyOffsetsRetention}
		unit = time.Minute
	}
	for _, given := range []evidence.Given{{}, s.Given} { // A value that was read takes precedence, under either key.
		for _, key := range keys {
			if v := SettingOf(s.Brokers, given, key); v.Found {
				return time.Duration(min(v.Number*float64(unit), float64(LifeMax))), false
			}
		}
	}
	return calc.Week, true
}

// cleanerBufferOf returns the bytes that the log cleaner allocates permanently. It takes the maximum over the brokers
// that reported their settings, since the others are probably configured alike.
func cleanerBufferOf(brokers []evidence.Broker) float64 {
	most := -1.0
	for i := range brokers {
		if c := brokers[i].Configs; c[KeyCleanerEnabled].Value == "false" {
			most = max(most, 0)
		} else if n := calc.NumberOf(c[KeyCleanerBuffer].Value); n > 0 {
			most = max(most, n)
		}
	}
	if most < 0 {
		return cleanerBuffer
	}
	return most
}

// CleanerBufferOfScan is like cleanerBufferOf, but uses the given settings where no broker has reported one.
func CleanerBufferOfScan(s *evidence.Scan) float64 {
	reported := slices.ContainsFunc(s.Brokers, func(b evidence.Broker) bool {
		return b.Configs[KeyCleanerBuffer].Value != "" || b.Configs[KeyCleanerEnabled].Value == "false"
	})
	if reported {
		return cleanerBufferOf(s.Brokers)
	}
	given := map[string]evidence.Value{}
	for key, value := range s.Given.BrokerConfigs {
		given[key] = evidence.Value{Value: value}
	}
	return cleanerBufferOf([]evidence.Broker{{Configs: given}})
}

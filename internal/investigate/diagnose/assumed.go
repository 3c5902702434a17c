package diagnose

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/evidence"
)

// This file handles the settings that were not read: the values that the administrator gave, and the defaults that
// stand in for the others.

// An Assumption is a setting on which the report depends, and that was neither read, given nor measured.
type Assumption struct {
	Key   string `json:"key"`
	Value string `json:"value"` // in words, such as "1 day"
}

// settingOf returns the value of a key that the brokers reported, or else the one that the administrator gave.
func settingOf(brokers []evidence.Broker, given evidence.Given, key string) configured {
	if v := valueOf(brokers, key); v.found {
		return v
	}
	v := valueOf([]evidence.Broker{{Configs: map[string]evidence.Value{key: {Value: given.BrokerConfigs[key]}}}}, key)
	v.given = v.found
	return v
}

// sourceGiven is the source of a topic's setting that the administrator gave.
const sourceGiven = "given"

// withGivenTopics returns s with the given topic settings in each topic whose own were not read. It does not change s.
func withGivenTopics(s *evidence.Scan) *evidence.Scan {
	given := map[string]evidence.Value{}
	for _, key := range evidence.TopicConfigKeys {
		if value := s.Given.BrokerConfigs[key]; value != "" {
			given[key] = evidence.Value{Value: value, Source: sourceGiven}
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

// hasReadConfigs reports whether the settings of t, which may be nil, were read.
func hasReadConfigs(t *evidence.Topic) bool {
	if t == nil {
		return false
	}
	for _, v := range t.Configs {
		if v.Source != sourceGiven {
			return true
		}
	}
	return false
}

// assumesSetting reports whether a setting of t, which may be nil, was neither read nor given.
func assumesSetting(t *evidence.Topic, key string) bool {
	return t == nil || (!hasReadConfigs(t) && t.Configs[key].Value == "")
}

// A nameCheck is the setting for the interval at which coordinators remove expired transactional ids or groups.
type nameCheck struct {
	key       string
	byDefault time.Duration
	life      string // the key of the expiration
}

var nameChecks = map[evidence.Kind]nameCheck{
	evidence.TransactionalIDs: {
		key:       "transaction.remove.expired.transaction.cleanup.interval.ms",
		byDefault: time.Hour,
		life:      keyTransactionalExpiration,
	},
	evidence.ConsumerGroups: {
		key:       "offsets.retention.check.interval.ms",
		byDefault: 10 * time.Minute,
		life:      keyOffsetsRetention,
	},
}

// checkOfNames returns the interval of a nameCheck, and whether it is an assumed default.
func checkOfNames(s *evidence.Scan, kind evidence.Kind) (interval time.Duration, assumed bool) {
	c := nameChecks[kind]
	if v := settingOf(s.Brokers, s.Given, c.key); v.found {
		return evidence.Duration(v.number / 1000), false
	}
	return c.byDefault, !valueOf(s.Brokers, c.life).found
}

// recoverySettings returns the settings that decide how many partitions a broker loads at once, and the assumption in
// them, if any.
func (f *findings) recoverySettings(broker int32) (configs map[string]evidence.Value, assumed *Assumption) {
	if i := slices.IndexFunc(f.scan.Brokers, func(b evidence.Broker) bool { return b.ID == broker }); i >= 0 {
		configs = f.scan.Brokers[i].Configs
	}
	// A managed service may report a few settings, and hide the others.
	if configs[keyRecoveryThreads].Value != "" || (len(configs) > 0 && f.life.read) {
		return configs, nil
	}
	given := f.scan.Given.BrokerConfigs
	threads := given[keyRecoveryThreads]
	switch {
	case threads == "":
		threads = strconv.Itoa(recoveryThreadsAssumed)
		assumed = &Assumption{Key: keyRecoveryThreads, Value: threads}
	case given[keyLogDirs] == "":
		assumed = &Assumption{Key: keyLogDirs, Value: "1 directory"}
	}
	return map[string]evidence.Value{
		keyRecoveryThreads: {Value: threads},
		keyLogDirs:         {Value: given[keyLogDirs]},
	}, assumed
}

// assumptions returns Verdict.Assumed. Without a sign of a leak, no default matters.
func (f *findings) assumptions(v *Verdict) (out []Assumption) {
	if !v.onHeap() {
		return nil
	}
	for _, a := range slices.Concat(f.assumedForEntries(v), f.assumedForNames(), f.assumedForStart(v)) {
		if !slices.ContainsFunc(out, func(listed Assumption) bool { return listed.Key == a.Key }) {
			out = append(out, a)
		}
	}
	estimatesRest := v.Worst != nil && v.Worst.RestLeast < v.Worst.RestMost
	if v.hasLeak() && estimatesRest && f.assumesCleaner() && LikeKafka(v.Cluster.Vendor) {
		out = append(out, Assumption{Key: keyCleanerBuffer, Value: phrase.Bytes(f.cleaner)})
	}
	return out
}

// assumedForEntries returns the assumptions on how long producer entries stay.
func (f *findings) assumedForEntries(v *Verdict) (out []Assumption) {
	if len(f.ranked) == 0 && v.Level != Armed && v.Level != Storm {
		return nil
	}
	if f.life.Assumed {
		out = append(out, Assumption{Key: f.life.Key, Value: f.life.words()})
	}
	if id, found := f.brokerWithoutSettings(); found && len(f.ranked) > 0 {
		out = append(out, Assumption{Key: f.life.Key, Value: f.life.words() + " on " + brokerName(id)})
	}
	if f.life.assumesCheck() && len(f.ranked) > 0 {
		out = append(out, Assumption{Key: keyProducerCheck, Value: inWords(f.life.check())})
	}
	if v.Cluster.Vendor == evidence.VendorRedpanda && !f.knowsRedpandaLimit() {
		out = append(out, Assumption{Key: keyRedpandaProducers, Value: "no limit"})
	}
	for _, t := range f.ranked {
		if f.life.TrimmingHelps {
			out = append(out, assumedRetention(t.topic, "no limit")...)
		}
	}
	return out
}

// brokerWithoutSettings returns a running broker for which the forecast takes the expiration of the others. A given
// value that is no longer than theirs confirms that.
func (f *findings) brokerWithoutSettings() (id int32, found bool) {
	given := settingOf(nil, f.scan.Given, f.life.Key)
	if !f.life.read || (given.found && given.number/1000 <= f.life.Seconds) {
		return 0, false
	}
	for i := range f.scan.Brokers {
		if b := &f.scan.Brokers[i]; b.Answered && len(b.Configs) == 0 {
			return b.ID, true
		}
	}
	return 0, false
}

func (f *findings) knowsRedpandaLimit() bool {
	return settingOf(f.scan.Brokers, f.scan.Given, keyRedpandaProducers).found
}

// assumedRetention returns the assumption on how long a topic keeps its records, if there is one.
func assumedRetention(t *evidence.Topic, period string) []Assumption {
	switch {
	case t != nil && t.Configs[keyCleanupPolicy].Value == "compact":
		return nil
	case assumesSetting(t, keyRetention):
		return []Assumption{{keyRetention, period}}
	case assumesSetting(t, keyCleanupPolicy):
		return []Assumption{{keyCleanupPolicy, "delete"}}
	}
	return nil
}

// assumedForNames returns the assumptions on how long transactional ids and groups stay.
func (f *findings) assumedForNames() (out []Assumption) {
	for _, l := range f.leftovers {
		if l.LifeAssumed && (l.Leaks || l.suspect) {
			out = append(out, Assumption{Key: l.Key, Value: inWords(LifeOfNames(f.scan, l.Kind))})
		}
		check, assumed := checkOfNames(f.scan, l.Kind)
		if assumed && l.Leaks && LikeKafka(f.scan.Cluster.Vendor) {
			out = append(out, Assumption{Key: nameChecks[l.Kind].key, Value: inWords(check)})
		}
	}
	return out
}

// assumedForStart returns the assumptions in the heap that a start needs. One that is the worst case matters only if
// the verdict warns of a start.
func (f *findings) assumedForStart(v *Verdict) (out []Assumption) {
	if !f.loadsProducers() {
		return nil
	}
	if f.scan.Remains {
		return f.assumedForRecovery()
	}
	warns := v.Restart != nil
	replicas := map[int32]int{}
	for _, t := range f.topics {
		if !t.leavesProducers() || (!warns && t.leak != realLeak) {
			continue
		}
		for _, p := range f.partitions[t.name] {
			for _, id := range p.Replicas {
				replicas[id]++
			}
		}
		if assumesSetting(t.topic, keySegmentAge) {
			out = append(out, Assumption{Key: keySegmentAge, Value: inWords(segmentAgeDefault)})
		}
		if warns && assumesSetting(t.topic, keySegmentBytes) {
			out = append(out, Assumption{Key: keySegmentBytes, Value: "no limit"})
		}
	}
	if warns && v.Restart.segments != nil {
		for _, t := range v.Restart.segments.topics {
			out = append(out, assumedRetention(t.topic, inWords(retentionAssumed))...)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(replicas)) {
		_, assumed := f.recoverySettings(id)
		// More threads make a start harder only if there are replicas for them. Fewer threads make it easier if there
		// are several replicas, which matters only to a warning.
		matters := replicas[id] > f.recoveryThreads(id) || (warns && replicas[id] > 1)
		if assumed != nil && matters {
			out = append(out, *assumed)
		}
	}
	return out
}

// assumedForRecovery is like assumedForStart, for the files of a broker. They show the segments, but not how many
// partitions it loads at once.
func (f *findings) assumedForRecovery() []Assumption {
	large := 0
	for _, r := range f.scan.Recoveries {
		if max(r.Saved, r.Producers) >= startEntriesMin {
			large++
		}
	}
	if large < 2 || len(f.heap) == 0 {
		return nil
	}
	if _, assumed := f.recoverySettings(f.heap[0].Broker); assumed != nil {
		return []Assumption{*assumed}
	}
	return nil
}

// assumesCleaner reports whether the size of the log cleaner's buffer is a default that stands in for an unread value.
func (f *findings) assumesCleaner() bool {
	given := f.scan.Given.BrokerConfigs
	return !f.life.read && given[keyCleanerBuffer] == "" && given[keyCleanerEnabled] != "false"
}

// cleanerBufferOfScan is like cleanerBufferOf, but uses the given settings where no broker has reported one.
func cleanerBufferOfScan(s *evidence.Scan) float64 {
	reported := slices.ContainsFunc(s.Brokers, func(b evidence.Broker) bool {
		return b.Configs[keyCleanerBuffer].Value != "" || b.Configs[keyCleanerEnabled].Value == "false"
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

// assumedWords returns the caveat on the assumed settings, or "" if there are none.
func assumedWords(assumed []Assumption) string {
	if len(assumed) == 0 {
		return ""
	}
	var values []string
	for _, a := range assumed {
		values = append(values, fmt.Sprintf("%s for %s", a.Value, a.Key))
	}
	return "Unread settings are assumed: " + phrase.List(values) + ". Specify them with --broker-config KEY=VALUE."
}

// unlessShorter returns the condition of a step that sets a key to a value which may be above the current one.
func unlessShorter(key, number string) string {
	return fmt.Sprintf("First look up %s, which was not read. Skip this step if it is %s or less.", key, number)
}

// keepIfShorter is like unlessShorter, for a step that has other parts.
func keepIfShorter(key, number string) string {
	return fmt.Sprintf("%s was not read. If it is %s or less, omit the commands that set it.", key, number)
}

// unreadUndo is the comment in front of a command that removes a setting whose earlier value is unknown.
const unreadUndo = "The configuration was not read. If the key had a value, set that again instead."

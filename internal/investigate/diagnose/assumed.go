package diagnose

import (
	"fmt"
	"slices"
	"strings"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/evidence"
)

// This file reports what follows from an account with few permissions: the defaults that stand in for unread settings,
// and the steps that the account may not run.

// An Assumption is a broker setting on which the forecast depends, and that was neither read, given nor measured.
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

// assumptions returns Verdict.Assumed. Without a sign of a leak, no default matters.
func (f *findings) assumptions(v *Verdict) (out []Assumption) {
	if !v.onHeap() {
		return nil
	}
	if f.life.Assumed && (len(f.ranked) > 0 || v.Level == Armed || v.Level == Storm) {
		out = append(out, Assumption{f.life.Key, f.life.words()})
	}
	for _, l := range f.leftovers {
		listed := slices.ContainsFunc(out, func(a Assumption) bool { return a.Key == l.Key })
		if l.LifeAssumed && (l.Leaks || l.suspect) && !listed {
			out = append(out, Assumption{l.Key, inWords(LifeOfNames(f.scan, l.Kind))})
		}
	}
	estimatesRest := v.Worst != nil && v.Worst.RestLeast < v.Worst.RestMost
	if v.hasLeak() && estimatesRest && f.assumesCleaner() && LikeKafka(v.Cluster.Vendor) {
		out = append(out, Assumption{keyCleanerBuffer, phrase.Bytes(f.cleaner)})
	}
	return out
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

// stepPermissions has the permissions that the commands of remedies need. Kafka grants the permission in implied along
// with each, so an account that was denied the implied one has neither.
var stepPermissions = []struct{ command, needs, source, implied string }{
	{"--alter --entity-type brokers", alterCluster, evidence.SourceConfigs, describeCluster},
	{"--alter --entity-type broker-loggers", alterCluster, evidence.SourceConfigs, describeCluster},
	{"--alter --entity-type users", alterCluster, evidence.SourceConfigs, describeCluster},
	{"--alter --entity-type clients", alterCluster, evidence.SourceConfigs, describeCluster},
	{"--alter --entity-type ips", alterCluster, evidence.SourceConfigs, describeCluster},
	{"ottla quota set", alterCluster, evidence.SourceConfigs, describeCluster},
	{"--alter --entity-type topics", alterTopic, evidence.SourceConfigs, describeTopic},
	{"ottla topic roll", alterTopic, evidence.SourceConfigs, describeTopic},
	{"ottla topic roll", "ALTER on Cluster", evidence.SourceACLs, "DESCRIBE on Cluster"},
	{"kafka-acls.sh", "ALTER on Cluster", evidence.SourceACLs, "DESCRIBE on Cluster"},
}

const (
	alterCluster    = "ALTER_CONFIGS on Cluster"
	describeCluster = "DESCRIBE_CONFIGS on Cluster"
	alterTopic      = "ALTER_CONFIGS on Topic"
	describeTopic   = "DESCRIBE_CONFIGS on Topic"
)

// namesUnreadTopic reports whether a command has a topic as an argument whose settings were not read.
func namesUnreadTopic(s *evidence.Scan, command string) bool {
	words := strings.Fields(command)
	return slices.ContainsFunc(s.Topics, func(t evidence.Topic) bool {
		return t.Configs == nil && slices.Contains(words, t.Name)
	})
}

// markDenied sets Remedy.Needs in the remedies that the scanning account may not run.
func markDenied(s *evidence.Scan, remedies []Remedy) {
	for i := range remedies {
		var needs []string
		for _, p := range stepPermissions {
			source := s.Source(p.source)
			denied := source != nil && strings.Contains(source.Permission, p.implied)
			if !denied || !strings.Contains(remedies[i].Command, p.command) {
				continue
			}
			if p.needs != alterTopic || namesUnreadTopic(s, remedies[i].Command) {
				needs = appendUnique(needs, p.needs)
			}
		}
		remedies[i].Needs = strings.Join(needs, ", ")
	}
}

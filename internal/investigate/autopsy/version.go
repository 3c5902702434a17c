package autopsy

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"ottla/internal/investigate/diagnose/setup"
)

// metadataLevels says which Kafka a finalized metadata.version needs at least (MetadataVersion): the first level of each.
var metadataLevels = []struct {
	level   int16
	version string
}{{1, "3.0"}, {2, "3.1"}, {3, "3.2"}, {4, "3.3"}, {8, "3.4"}, {9, "3.5"}, {12, "3.6"}, {15, "3.7"}, {20, "3.8"}, {21, "3.9"}, {22, "4.0"}, {26, "4.1"}}

var majorMinor = regexp.MustCompile(`^(\d{1,2})\.(\d{1,2})`)

// versionNumber orders versions: 3.5 is 305. 0 if it is none.
func versionNumber(v string) int {
	m := majorMinor.FindStringSubmatch(v)
	if m == nil {
		return 0
	}
	major, _ := strconv.Atoi(m[1])
	minor, _ := strconv.Atoi(m[2])
	return major*100 + minor
}

// narrowed is what several sources say together.
type narrowed struct {
	Version
	hows []string
}

func (n *narrowed) atLeast(v, how string) {
	if versionNumber(v) > versionNumber(n.Least) {
		n.Least = v
		n.because(how)
	}
}

func (n *narrowed) atMost(v, how string) {
	if n.Most == "" || versionNumber(v) < versionNumber(n.Most) {
		n.Most = v
		n.because(how)
	}
}

func (n *narrowed) because(how string) {
	if !slices.Contains(n.hows, how) {
		n.hows = append(n.hows, how)
	}
}

// ownVersion is Kafka's major and minor version, also of Confluent's builds; empty if it is none.
func ownVersion(s string) string { return majorMinor.FindString(exactVersion(s)) }

// exactVersion is like ownVersion, but keeps the patch level.
func exactVersion(s string) string {
	v, err := setup.ParseVersion(s)
	if err != nil {
		return ""
	}
	return v
}

// versionOf tells which Kafka wrote the evidence.
func versionOf(e *Evidence) Version {
	if v := ownVersion(e.Given.Version); v != "" {
		return Version{v, v, "given"}
	}
	for i := len(e.Logs) - 1; i >= 0; i-- {
		if v := ownVersion(e.Logs[i].Version); v != "" {
			return Version{v, v, fmt.Sprintf("%s reports Kafka version %s", e.Logs[i].Path, e.Logs[i].Version)}
		}
	}
	n := &narrowed{}
	if e.ottla() {
		return Version{}
	}
	for i := range e.Histograms {
		n.classes(e.Histograms[i].Classes)
	}
	if e.Metadata != nil {
		for _, l := range metadataLevels {
			if e.Metadata.Level >= l.level {
				n.atLeast(l.version, fmt.Sprintf("metadata.version is %d", e.Metadata.Level))
			}
		}
	}
	for _, l := range e.Logs {
		if len(l.Partitions) > 0 {
			n.atLeast("3.0", "the log's snapshot messages include a producer count")
		}
		if len(l.Discarded) > 0 {
			n.atLeast("4.2", "the broker discarded a producer snapshot for its size")
		}
	}
	if n.Most != "" && versionNumber(n.Most) < versionNumber(n.Least) {
		n.Most = "" // of several brokers
	}
	n.How = strings.Join(n.hows, "; ")
	return n.Version
}

// classes reads the version off the names of classes: the producers' moved twice, and others came and went with them.
func (n *narrowed) classes(c map[string]Count) {
	if _, ok := c[classEntryJava]; ok {
		n.atLeast("3.5", "the entry class is "+classEntryJava)
	}
	if e, ok := c[classEntryLog]; ok {
		n.atLeast("1.1", "the entry class is "+classEntryLog)
		n.atMost("3.4", "the entry class is "+classEntryLog)
		// KAFKA-7190 in 2.4 gave an entry a time of its own, 8 bytes; a node of a map shows how wide pointers are.
		if node := c["java.util.HashMap$Node"]; e.Objects > 0 && node.Objects > 0 && node.Bytes/node.Objects == 32 {
			if e.Bytes/e.Objects == 40 {
				n.atMost("2.3", "entries have no timestamp field (40 bytes each)")
			} else {
				n.atLeast("2.4", "entries have a timestamp field (48 bytes each)")
			}
		}
		if _, ok := c["kafka.log.Log"]; ok {
			n.atMost("3.0", "a partition's log is of class kafka.log.Log")
		}
		if _, ok := c["kafka.log.UnifiedLog"]; ok {
			n.atLeast("3.1", "a partition's log is of class kafka.log.UnifiedLog")
			if _, ok := c["kafka.log.ProducerStateManagerConfig"]; ok {
				n.atLeast("3.4", "there is a kafka.log.ProducerStateManagerConfig")
			} else {
				n.atMost("3.3", "there is no kafka.log.ProducerStateManagerConfig")
			}
		}
	}
	if _, ok := c[classEntry011]; ok {
		n.atLeast("0.11", "the entry class is "+classEntry011)
		n.atMost("1.0", "the entry class is "+classEntry011)
	}
}

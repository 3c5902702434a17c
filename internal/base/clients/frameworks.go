package clients

import (
	"regexp"
	"strings"
)

// A Framework creates Kafka clients on behalf of an application, and so decides how a leak can be repaired.
type Framework string

// The frameworks that can be recognised.
const (
	Flink   Framework = "Flink"
	Spark   Framework = "Spark"
	Streams Framework = "Kafka Streams"
	Connect Framework = "Kafka Connect"
	Spring  Framework = "Spring Kafka"
)

// frameworkNames matches the names that frameworks generate, and then names in which a user mentions a framework.
var frameworkNames = []struct {
	name      *regexp.Regexp
	framework Framework
}{
	{regexp.MustCompile(`-StreamThread-`), Streams},
	{regexp.MustCompile(`^connector-(dlq-)?producer-`), Connect},
	{regexp.MustCompile(`(?i)(^|[^a-z])flink([^a-z]|$)`), Flink},
	{regexp.MustCompile(`(?i)(^|[^a-z])(py)?spark([^a-z]|$)`), Spark},
}

// FrameworkOf returns the framework that a client id, transactional id, group or principal points to, or "".
func FrameworkOf(name string) Framework {
	for _, f := range frameworkNames {
		if f.name.MatchString(name) {
			return f.framework
		}
	}
	return ""
}

var subtaskID = regexp.MustCompile(`^.+-[0-9]{1,4}-([0-9]{1,9}|\*)$`)

// IsSubtaskTransaction reports whether a transactional id has the form PREFIX-SUBTASK-CHECKPOINT, which Flink's
// KafkaSink uses. Other applications can choose the same form.
func IsSubtaskTransaction(id string) bool {
	return subtaskID.MatchString(id) && WithoutRandom(id) == id
}

// IsSubtask reports whether a client id is the one that the Java client derives from such a transactional id. clientID
// may be a result of Family.
func IsSubtask(clientID string) bool {
	id, derived := strings.CutPrefix(clientID, "producer-")
	return derived && IsSubtaskTransaction(id)
}

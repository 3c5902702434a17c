// Package clients interprets the names of clients: which client ids differ only in a counter or a random part, which
// are the default of a library, and which names belong to one application.
//
// It must not know where a name was seen.
package clients

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

var trailingPart = regexp.MustCompile(`([-_.:@#/])[0-9]+$`)

// Family makes one name of those that differ only in what a library or a platform counts up or rolls: "producer-17" is
// "producer-*", a UUID is "*". A leak makes a new client id each time.
func Family(clientID string) string {
	s := WithoutRandom(clientID)
	if s == "" || s[len(s)-1] < '0' || s[len(s)-1] > '9' {
		return s
	}
	return trailingPart.ReplaceAllString(s, "$1*")
}

// defaults are the client ids that libraries send where the application chose none, as their sources have them. Kafka's Java client
// counts up, and so do kafka-python and aiokafka; with a transactional id Java's producer is called by that, which is a name.
var defaults = []struct {
	id      *regexp.Regexp
	library string // as explain.Library understands it
}{
	{regexp.MustCompile(`^(producer|adminclient|consumer-.*|consumer)-([0-9]+|\*)$`), "Java client"},
	{regexp.MustCompile(`^rdkafka$`), "librdkafka"},
	{regexp.MustCompile(`^sarama$`), "sarama"},
	{regexp.MustCompile(`^kgo$`), "franz-go (kgo)"},
	{regexp.MustCompile(`^kafkajs$`), "kafkajs"},
	{regexp.MustCompile(`^ruby-kafka$`), "ruby-kafka"},
	{regexp.MustCompile(`^kafka-python-.+$`), "kafka-python"},
	{regexp.MustCompile(`^aiokafka-.+$`), "aiokafka"},
}

// DefaultOf is the library whose default a client id, or a family of them, is; empty if it is none. Such an id says nothing of the
// application.
func DefaultOf(clientID string) string {
	for _, d := range defaults {
		if d.id.MatchString(clientID) {
			return d.library
		}
	}
	return ""
}

// Exact says whether a client id is one that brokers can be told: no family, for which a quota would hold nobody.
func Exact(clientID string) bool { return clientID != "" && !strings.Contains(clientID, "*") }

// ConnectionAddress is the client's address in the name of a connection: "local:port-remote:port-processor", since 3.x with
// one more number. The port says nothing: every connection has another.
func ConnectionAddress(connection string) string {
	_, remote, ok := strings.Cut(connection, "-")
	if !ok {
		return ""
	}
	remote, _, _ = strings.Cut(remote, "-")
	if i := strings.LastIndexByte(remote, ':'); i >= 0 {
		return remote[:i]
	}
	return ""
}

// Software is name and version of a client's library in one; brokers call it "unknown" where it did not say.
func Software(name, version string) string {
	if name == "unknown" || name == "" {
		return ""
	}
	if version == "unknown" {
		version = ""
	}
	return strings.TrimSpace(name + " " + version)
}

// User is the principal of a user as metrics and sensors have it: its name, escaped as in a URL (org.apache.kafka.common.utils.Sanitizer).
func User(sanitized string) string {
	if name, err := url.PathUnescape(sanitized); err == nil && name != "" {
		return "User:" + name
	}
	return ""
}

// Text is the beginning of some bytes as text that cannot harm a terminal.
func Text(b []byte, most int) string {
	if len(b) <= most && !slices.ContainsFunc(b, func(c byte) bool { return c < ' ' || c > '~' }) {
		return string(b)
	}
	text := strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, strings.ToValidUTF8(string(b[:min(len(b), most)]), "?"))
	if len(b) > most {
		text += fmt.Sprintf("... (%d bytes)", len(b))
	}
	return text
}

// Package clients interprets client names. It determines which client ids differ only in a counter or a random part,
// which are a library's default, and which names belong to the same application.
//
// The package must not depend on where a name was observed.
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

// Family replaces the random parts and the trailing counter of a client id with stars: "producer-17" becomes
// "producer-*", and a UUID becomes "*". This groups the producers of a leak, which often each have a new client id.
func Family(clientID string) string {
	s := WithoutRandom(clientID)
	if s == "" || s[len(s)-1] < '0' || s[len(s)-1] > '9' {
		return s
	}
	return trailingPart.ReplaceAllString(s, "$1*")
}

// defaults lists the default client ids of libraries, taken from their source code. The Java client, kafka-python and
// aiokafka append a counter. A transactional Java producer appends its transactional id instead. Such a client id
// identifies the application, so it does not count as a default.
var defaults = []struct {
	id      *regexp.Regexp
	library string // a name that explain.Library accepts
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

// DefaultOf returns the library that uses clientID by default, or "" if there is none. clientID may be a result of
// Family. A default id does not identify an application.
func DefaultOf(clientID string) string {
	for _, d := range defaults {
		if d.id.MatchString(clientID) {
			return d.library
		}
	}
	return ""
}

// Exact reports whether clientID is a literal id rather than a pattern from Family. A Kafka quota on a pattern would
// match no client.
func Exact(clientID string) bool { return clientID != "" && !strings.Contains(clientID, "*") }

// ConnectionAddress extracts the client's address from a Kafka connection id. The format is
// "local:port-remote:port-processor", with one more number since Kafka 3.x. The port is dropped because it differs for
// every connection.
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

// Software joins the name and version of a client library. It omits "unknown", which brokers use if the client did not
// report a value.
func Software(name, version string) string {
	if name == "unknown" || name == "" {
		return ""
	}
	if version == "unknown" {
		version = ""
	}
	return strings.TrimSpace(name + " " + version)
}

// User converts a URL-escaped user name from Kafka's metrics and sensors to a principal (see
// org.apache.kafka.common.utils.Sanitizer).
func User(sanitized string) string {
	if name, err := url.PathUnescape(sanitized); err == nil && name != "" {
		return "User:" + name
	}
	return ""
}

// Text returns the first maxBytes of b as text that is safe to print on a terminal.
func Text(b []byte, maxBytes int) string {
	if len(b) <= maxBytes && !slices.ContainsFunc(b, func(c byte) bool { return c < ' ' || c > '~' }) {
		return string(b)
	}
	text := strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, strings.ToValidUTF8(string(b[:min(len(b), maxBytes)]), "?"))
	if len(b) > maxBytes {
		text += fmt.Sprintf("... (%d bytes)", len(b))
	}
	return text
}

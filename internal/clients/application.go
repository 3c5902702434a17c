package clients

import (
	"slices"
	"strings"
	"unicode"
)

// partWords stand around an application's name and say which part of it is meant: its consumer, its group, a thread of Kafka Streams.
// "consumer-" and "connect-" come before it in what Kafka's clients and Kafka Connect call their consumers.
var partWords = []string{"consumer", "producer", "client", "group", "cg", "streamthread", "connect", "connector", "sink", "source"}

// commonWords tell no applications apart: a name that has no other word names none.
var commonWords = []string{
	"app", "application", "service", "server", "worker", "api", "kafka", "test", "default", "main", "user", "anonymous", "event", "events", "message", "messages",
	"localhost", "unknown", "java", "python", "node", "dotnet", "go", "http", "https", "com", "org", "net", "example", "local", "dev", "prod", "production", "staging",
}

// applicationBytesMin is the shortest name that two applications do not have by chance.
const applicationBytesMin = 4

// Applications are the names of applications that a client id, a group, a principal or an address like urn:shop:mailer may stand for, in a form
// in which they can be compared: without case, separators, what is counted up, and words for a part of the application. "Invoice-Mailer",
// "consumer-invoice-mailer-3" and "User:CN=invoice_mailer,O=Shop" are all "invoicemailer".
func Applications(name string) []string {
	if _, dn, ok := strings.Cut(name, "CN="); ok {
		name, _, _ = strings.Cut(dn, ",")
	}
	parts := strings.FieldsFunc(name, func(r rune) bool { return r == '/' || r == ':' })
	var out []string
	for _, part := range append(parts, name) {
		if known := application(part); known != "" && !slices.Contains(out, known) {
			out = append(out, known)
		}
	}
	return out
}

func application(name string) string {
	words := strings.FieldsFunc(strings.ToLower(Family(name)), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	apart := func(word string) bool { return slices.Contains(partWords, word) }
	for len(words) > 0 && apart(words[0]) {
		words = words[1:]
	}
	for len(words) > 0 && (apart(words[len(words)-1]) || strings.Trim(words[len(words)-1], "0123456789") == "") {
		words = words[:len(words)-1]
	}
	if !slices.ContainsFunc(words, func(word string) bool { return !slices.Contains(commonWords, word) }) {
		return ""
	}
	if joined := strings.Join(words, ""); len(joined) >= applicationBytesMin {
		return joined
	}
	return ""
}

// SameApplication says whether two names may have been given to one application, and not by chance.
func SameApplication(a, b string) bool {
	others := Applications(b)
	return slices.ContainsFunc(Applications(a), func(name string) bool { return slices.Contains(others, name) })
}

package phrase

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

const PlacesNamed = 2 // maximum number of names in a printed list; the rest are only counted

// Broker names a broker in a sentence. The files of a dead one may not tell its number.
func Broker(id int32) string {
	if id < 0 {
		return "the broker"
	}
	return fmt.Sprintf("broker %d", id)
}

// Names lists a few names, and counts the others.
func Names(names []string) string {
	if len(names) > LeaksNamed+1 {
		return ShortList(names)
	}
	return List(names)
}

// Subject lists a few names as the subject of a verb, in its singular or plural form. It returns "" without names.
func Subject(names []string, one, many string) string {
	switch len(names) {
	case 0:
		return ""
	case 1:
		return names[0] + " " + one
	}
	return Names(names) + " " + many
}

func Duration(d time.Duration) string { return SpanInWords(d.Seconds()) }

// LeaksNamed is how many topics a sentence names after the first.
const LeaksNamed = 2

func ShortList(names []string) string { return NamedList(names, PlacesNamed) }

// NamedList joins up to limit names, and counts the rest.
func NamedList(names []string, limit int) string {
	s := strings.Join(names[:min(len(names), limit)], ", ")
	if more := len(names) - limit; more > 0 {
		s += fmt.Sprintf(" and %d more", more)
	}
	return s
}

// Prose joins the sentences that are not empty.
func Prose(sentences ...string) string {
	return strings.Join(slices.DeleteFunc(sentences, func(s string) bool { return s == "" }), " ")
}

// Sentence makes a sentence of a clause. A first word that may be the name of a topic keeps its case, and a
// command at the end gets no full stop.
func Sentence(clause string) string {
	word, _, _ := strings.Cut(clause, " ")
	if slices.Contains([]string{"a", "add", "broker", "brokers", "it", "its", "neither", "no", "some", "the", "this"}, word) {
		clause = Capital(clause)
	}
	if clause == "" || strings.HasSuffix(clause, " -") {
		return clause
	}
	return clause + "."
}

// Brokers names brokers as the subject of a verb: "broker 3 is", "brokers 1 and 2 are", "12 brokers are".
func Brokers(ids []int32, one, many string) string {
	const namedMax = 5
	switch {
	case len(ids) == 1:
		return Broker(ids[0]) + " " + one
	case len(ids) > namedMax:
		return fmt.Sprintf("%d brokers %s", len(ids), many)
	}
	var names []string
	for _, id := range ids {
		names = append(names, strconv.Itoa(int(id)))
	}
	return "brokers " + List(names) + " " + many
}

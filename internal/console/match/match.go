// Package match decides whether a record matches the text that a user typed into a search field, and finds the places
// to highlight.
//
// A record matches if it contains the text, ignoring case. If the text has the form "name=value name=value", a record
// also matches if it meets all these conditions. It also matches if a page shows it with that text. Trying all readings
// means that no text needs escaping.
//
// A "folded" text is one that fold has made independent of case. A "clue" is a text that must occur in the folded form
// of a match, so that most records are rejected without parsing them.
package match

import (
	"bytes"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Query is a parsed search. It reuses buffers, so it is not safe for concurrent use.
type Query struct {
	text       []byte // folded
	binary     []byte // the text as typed, if it is not UTF-8 and so may start or end within a character
	conditions []condition
	excerpt    *excerpt // nil if it would find nothing more than text
	dump       dump

	folded, scalar []byte // buffers of contains and of equal
	fields         walker
}

// condition is one "name=value" of a query.
type condition struct {
	path   []byte // folded, with a dot before each name
	value  []byte // folded
	number []byte // the canonical form of value, or nil if it is not a number
	clue   []byte // occurs in the folded text of all JSON that meets the condition
	met    bool   // by the current record
}

var (
	firstName = regexp.MustCompile(`^\s*("[^"]+"|[^\s="]+)(?:\s+=\s*|=)`)
	nextName  = regexp.MustCompile(`\s+("[^"]+"|[^\s="]+)\s*=`)
)

// Parse returns the query for a text, or nil if the text is empty. Every text is valid.
func Parse(text string) *Query {
	if text == "" {
		return nil
	}
	q := &Query{
		text:       fold(nil, []byte(text), false),
		conditions: parseConditions(text),
		excerpt:    parseExcerpt(text),
		dump:       parseDump(text),
	}
	if !utf8.ValidString(text) {
		q.binary = []byte(text)
	}
	return q
}

// parseConditions returns nil unless all of text consists of conditions. An unquoted value extends to the next name.
func parseConditions(text string) (out []condition) {
	for strings.TrimSpace(text) != "" {
		name := firstName.FindStringSubmatch(text)
		if name == nil {
			return nil
		}
		text = text[len(name[0]):]
		c := condition{path: fold([]byte("."), []byte(strings.Trim(name[1], `"`)), false)}
		end := len(text)
		if quoted, err := strconv.QuotedPrefix(text); err == nil && text[0] == '"' {
			end = len(quoted)
			c.value = fold(nil, []byte(quoted[1:end-1]), true)
		} else {
			if next := nextName.FindStringIndex(text); next != nil {
				end = next[0]
			}
			c.value = fold(nil, []byte(strings.TrimSpace(text[:end])), false)
		}
		c.clue = c.value
		c.number = appendNumber(nil, c.value)
		if c.number != nil { // It has many spellings, so only the name is certain to occur.
			c.clue = c.path[bytes.LastIndexByte(c.path, '.')+1:]
		}
		out = append(out, c)
		text = text[end:]
	}
	return out
}

// Part is the key or the value of a record.
type Part struct {
	Text    []byte // nil if the part is not searched
	Decoded bool   // Text is the JSON that a schema has produced
}

// Matches reports whether a record matches. Different parts may meet different conditions.
func (q *Query) Matches(key, value Part, headers []kgo.RecordHeader) bool {
	// A Query is reused for each record.
	for i := range q.conditions {
		q.conditions[i].met = false
	}
	if q.search(value.Text) || q.search(key.Text) {
		return true
	}
	q.comparePart(".key", key)
	q.comparePart(".value", value)
	for _, h := range headers {
		name := []byte(h.Key)
		if q.contains(name) || q.search(h.Value) {
			return true
		}
		// A page shows a null value as this word. h is a copy, so the record is unchanged.
		if h.Value == nil {
			h.Value = []byte("null")
		}
		q.compareWhole(name, h.Value)
	}
	if q.excerpt != nil && len(headers) > 0 && q.contains(q.excerpt.headerLines(headers)) {
		return true
	}
	return len(q.conditions) > 0 && !slices.ContainsFunc(q.conditions, func(c condition) bool { return !c.met })
}

// contains reports whether b contains the query's text: as it is, with JSON escapes resolved, or as a page shows it. If
// not, it leaves the form without escapes in q.folded.
func (q *Query) contains(b []byte) bool {
	q.folded = fold(q.folded[:0], b, false)
	if bytes.Contains(q.folded, q.text) || (q.binary != nil && bytes.Contains(b, q.binary)) {
		return true
	}
	if bytes.IndexByte(b, '\\') >= 0 {
		q.folded = fold(q.folded[:0], b, true)
		if bytes.Contains(q.folded, q.text) {
			return true
		}
	}
	return q.excerpt.isIn(b, q.folded)
}

// search is like contains, and also records the conditions that the fields of b meet.
func (q *Query) search(b []byte) bool {
	if q.contains(b) {
		return true
	}
	if slices.ContainsFunc(q.conditions, func(c condition) bool { return !c.met && bytes.Contains(q.folded, c.clue) }) {
		q.eachMet(b, func(c *condition, _, _ int) { c.met = true })
	}
	return false
}

// comparePart records the conditions on path that the key or the value meets as a whole.
func (q *Query) comparePart(path string, p Part) {
	for i := range q.conditions {
		if c := &q.conditions[i]; !c.met && p.Text != nil && string(c.path) == path {
			start, end, quoted := scalarOf(p)
			c.met = q.equal(p.Text, c.value, false) || (start >= 0 && q.meets(c, p.Text[start:end], quoted))
		}
	}
}

// compareWhole records the conditions that a header meets as a whole.
func (q *Query) compareWhole(name, value []byte) {
	for i := range q.conditions {
		c := &q.conditions[i]
		c.met = c.met || (q.equal(name, c.path[1:], false) && q.equal(value, c.value, false))
	}
}

// equal reports whether folding b yields the given folded text. It leaves the folded b in q.scalar.
func (q *Query) equal(b, folded []byte, unescape bool) bool {
	q.scalar = fold(q.scalar[:0], b, unescape)
	return bytes.Equal(q.scalar, folded)
}

// eachMet calls f with the range of each value in the JSON text b that meets a condition.
func (q *Query) eachMet(b []byte, f func(c *condition, start, end int)) {
	q.fields.walk(b, func(path []byte, start, end int, quoted bool) {
		for i := range q.conditions {
			c := &q.conditions[i]
			if bytes.HasSuffix(path, c.path) && q.meets(c, b[start:end], quoted) {
				f(c, start, end)
			}
		}
	})
}

// meets reports whether a JSON scalar, without its quotes, has the value of a condition.
func (q *Query) meets(c *condition, scalar []byte, quoted bool) bool {
	if q.equal(scalar, c.value, true) {
		return true
	}
	if quoted || c.number == nil {
		return false
	}
	// A number has many spellings, so the canonical forms are compared.
	var buffer [40]byte
	return bytes.Equal(appendNumber(buffer[:0], q.scalar), c.number)
}

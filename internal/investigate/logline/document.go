package logline

import (
	"bytes"
	"encoding/json"
)

// document incrementally parses JSON that spans several lines or exceeds the line limit: an indented log record, an
// array of records, or a search engine's response with records nested in it. A record is an object with a message, at
// the top level or in an array, or a nested array of a time and a text. Each record is removed from the buffer once it
// is complete, which keeps the buffer small.
type document struct {
	text    []byte // the input so far, without the completed records
	open    []int  // offsets in text of the objects and arrays that are still open
	last    byte   // the last non-space byte outside strings
	quoted  bool   // inside a string
	escaped bool   // after a backslash
	found   bool   // a record has been completed
}

// nestedMax limits the nesting depth of objects and arrays. Each is parsed in full when it closes, so without a limit a
// line of brackets would take minutes.
const nestedMax = 64

// unquotedBytes has the separators of JSON, and the characters of numbers and of true, false and null.
const unquotedBytes = "0123456789+-.eE:,truefalsn"

// documentBegins reports whether a line may start a JSON document. It runs on every line, so it avoids a regular
// expression.
func documentBegins(b []byte) bool {
	const space = " \t\r\n\f"
	b = bytes.TrimLeft(b, space+",")
	if len(b) == 0 || (b[0] != '[' && b[0] != '{') {
		return false
	}
	b = bytes.TrimLeft(b[1:], space)
	return len(b) == 0 || bytes.IndexByte([]byte(`"[{]}`), b[0]) >= 0
}

// state is the result of adding text to a document.
type state byte

const (
	unfinished state = iota
	finished
	broken // the text is not JSON
)

// add appends text to the document, and returns the records that it completes. It discards the text after a syntax
// error.
func (d *document) add(b []byte, bytesMax int) (records []object, s state) {
	for _, c := range b {
		d.text = append(d.text, c)
		switch {
		case len(d.text) > bytesMax, d.quoted && c == '\n':
			return records, broken
		case d.quoted:
			d.quoted = d.escaped || c != '"'
			d.escaped = !d.escaped && c == '\\'
			continue
		case c == ' ', c == '\n', c == '\t', c == '\r':
			continue
		case c == ',' && (d.last == '[' || len(d.open) == 0):
			// drop the comma after a removed record, or between top-level records
			d.text = d.text[:len(d.text)-1]
			continue
		case c == '"':
			d.quoted = true
		case c == '{', c == '[':
			// Within an object, a bracket can only follow a colon. Otherwise that object was truncated.
			if n := len(d.open); n > 0 && d.text[d.open[n-1]] == '{' && d.last != ':' {
				return records, broken
			}
			if len(d.open) >= nestedMax {
				return records, broken
			}
			d.open = append(d.open, len(d.text)-1)
		case c == '}', c == ']':
			n := len(d.open) - 1
			if n < 0 || d.text[d.open[n]] != c-2 { // in ASCII, a closing bracket is its opening bracket plus 2
				return records, broken
			}
			if o, ok := d.end(); ok {
				records = append(records, o)
				continue
			}
		case bytes.IndexByte([]byte(unquotedBytes), c) < 0:
			return records, broken
		}
		d.last = c
	}
	if len(d.open) == 0 {
		return records, finished
	}
	return records, unfinished
}

// end closes the innermost object or array. If that is a record, end removes and returns it.
func (d *document) end() (o object, ok bool) {
	n := len(d.open) - 1
	begin := d.open[n]
	d.open = d.open[:n]
	if n > 0 && d.text[d.open[n-1]] != '[' {
		return nil, false
	}
	if d.text[begin] == '{' {
		o, ok = parseObject(d.text[begin:])
	} else if n > 0 {
		o, ok = parseRow(d.text[begin:])
	}
	if ok {
		d.text = d.text[:begin]
		d.last = '['
		d.found = true
	}
	return o, ok
}

// parseRow parses an array with a time and a message, such as ["1767211200000000000", "..."]. If there are more cells,
// the longest is the message.
func parseRow(b []byte) (object, bool) {
	var cells []any
	d := json.NewDecoder(bytes.NewReader(b))
	d.UseNumber()
	if d.Decode(&cells) != nil || len(cells) < 2 {
		return nil, false
	}
	at := ""
	message := ""
	for _, cell := range cells {
		s, ok := cell.(string)
		if n, isNumber := cell.(json.Number); isNumber {
			s = n.String()
			ok = true
		}
		if !ok {
			continue
		}
		if _, _, _, dated := Time([]byte(s)); at == "" && dated {
			at = s
		} else if len(s) > len(message) {
			message = s
		}
	}
	return object{"time": at, "message": message}, at != "" && message != ""
}

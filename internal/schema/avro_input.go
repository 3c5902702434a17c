package schema

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// named marks the only member of a JSON object, whose name is to be read as that of a union's branch where possible.
type named struct{ value any }

// kept marks a string or number that the record had before an edit, and that therefore need not be valid.
type kept struct{ value any }

// rewrite replaces each part of a parsed JSON value in place, the inner ones first.
func rewrite(value any, replace func(any) any) any {
	switch v := value.(type) {
	case []any:
		for i := range v {
			v[i] = rewrite(v[i], replace)
		}
	case map[string]any:
		for name := range v {
			v[name] = rewrite(v[name], replace)
		}
	}
	return replace(value)
}

func markNamed(value any) any {
	return rewrite(value, func(part any) any {
		if object, _ := part.(map[string]any); len(object) == 1 {
			for name, inner := range object {
				object[name] = named{inner}
			}
		}
		return part
	})
}

func markKept(value any, sorted []string) any {
	return rewrite(value, func(part any) any {
		switch part.(type) {
		case string, json.Number:
			if _, found := slices.BinarySearch(sorted, fmt.Sprint(part)); found {
				return kept{part}
			}
		}
		return part
	})
}

// takes reports whether a JSON value has a shape that can be meant for t.
func (t *avroType) takes(value any) bool {
	given, _ := describe(value)
	switch own := t.shape(); given {
	case own:
		return true
	case shapeString:
		return own == shapeNumber || t.logical == logicalDuration
	case shapeNumber:
		return t.isTime()
	case shapeObject:
		object, _ := value.(map[string]any)
		return isRaw(object)
	}
	return false
}

var (
	// untypable matches characters that no mistyped number has. The byte 0xff starts many negative decimals.
	untypable = regexp.MustCompile(`[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\xff]`)
	// accented and wordy separate bytes such as "aÒ" from "£12" and "fünf".
	accented = regexp.MustCompile(`[\xc0-\xfe]`)
	wordy    = regexp.MustCompile(`\d|[A-Za-z]{2}`)
)

// isAvroBytes reports whether text holds the bytes of a logical type, as in Avro's own JSON. Text that a person could
// have typed does not count: "12,50" must be an error, and not an amount of billions.
func (t *avroType) isAvroBytes(text string) bool {
	if t.logical == logicalNone || !t.isBinary() {
		return false
	}
	b, err := codePoints(text)
	if err != nil || (t.kind == avroFixed && len(b) != t.size) {
		return false
	}
	if t.logical != logicalDecimal {
		return strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' })
	}
	if !untypable.MatchString(text) && (!accented.MatchString(text) || wordy.MatchString(text)) {
		return false
	}
	_, digits := t.appendDecimal(nil, b)
	return digits <= t.precision
}

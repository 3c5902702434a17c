package schema

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"maps"
	"slices"
)

const (
	// defaultValuesMax and defaultBytesMax limit the default of a field, including the defaults that it implies.
	defaultValuesMax = 1000
	defaultBytesMax  = 16 << 10
	// hiddenDefault is the property of a field in which hideDefaults stores the JSON text of its default.
	hiddenDefault = "ottla.default"
)

var errDefault = errors.New("the value is missing, and its default is invalid or too large")

// hideDefaults hides the defaults in a parsed schema from the library. It would expand nested ones, which can take
// exponential time and memory. It would also reject invalid ones, which decoding does not need.
func hideDefaults(node any) {
	switch n := node.(type) {
	case []any:
		for _, item := range n {
			hideDefaults(item)
		}
	case map[string]any:
		if value, found := n["default"]; found {
			text, _ := json.Marshal(value) // value came from JSON
			n[hiddenDefault] = string(text)
			delete(n, "default")
		}
		for _, key := range nestingKeys {
			hideDefaults(n[key])
		}
	}
}

// defaultEncoder encodes one default. Defaults have neither logical types nor tags.
type defaultEncoder struct {
	out    []byte
	values int
}

func encodeDefault(t *avroType, value any) ([]byte, error) {
	var e defaultEncoder
	if !e.encode(t, value) {
		return nil, errDefault
	}
	return e.out, nil
}

func (e *defaultEncoder) encode(t *avroType, value any) bool {
	e.values++
	if e.values > defaultValuesMax {
		return false
	}
	object, isObject := value.(map[string]any)
	items, _ := value.([]any)
	before := e.out
	switch {
	case t.kind == avroUnion:
		for i := 0; i < len(t.members) && e.values <= defaultValuesMax; i++ {
			// Each attempt starts again at before, which drops the output of a branch that did not fit.
			e.out = binary.AppendVarint(before, int64(i))
			if e.encode(t.members[i].of, value) {
				return true
			}
		}
		return false
	case t.kind == avroRecord && isObject:
		for _, m := range t.members {
			field, given := object[m.name]
			if !given {
				field = m.defaultValue
				given = m.fallback != nil
			}
			if !given || !e.encode(m.of, field) {
				return false
			}
		}
	case t.kind == avroArray && len(items) > 0, t.kind == avroMap && len(object) > 0:
		return len(object) <= defaultValuesMax && e.block(t.items, items, object)
	default:
		plain := *t
		plain.logical = logicalNone
		var err error
		if e.out, err = plain.encode(before, value); err != nil {
			return false
		}
	}
	return len(e.out) <= defaultBytesMax
}

// block encodes either the items of an array or the entries of a map.
func (e *defaultEncoder) block(t *avroType, items []any, entries map[string]any) bool {
	e.out = binary.AppendVarint(e.out, int64(len(items)+len(entries)))
	for _, item := range items {
		if !e.encode(t, item) {
			return false
		}
	}
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		e.out = append(binary.AppendVarint(e.out, int64(len(key))), key...)
		if len(e.out) > defaultBytesMax || !e.encode(t, entries[key]) {
			return false
		}
	}
	e.out = append(e.out, 0)
	return true
}

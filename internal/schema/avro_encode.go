package schema

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// appendBinary encodes JSON. It prefers the form that the decoder writes, and otherwise tries Avro's own JSON. The
// choice is made once for the whole text, because an attempt at each union would take exponential time.
// The invalid UUIDs and decimals in odd are accepted.
func (t *avroType) appendBinary(dst, text []byte, odd ...string) ([]byte, error) {
	value, err := parseJSON(text)
	if err != nil && t.kind == avroString {
		return nil, fmt.Errorf("want a string in double quotes: %w", err)
	} else if err != nil {
		return nil, err
	}
	if len(odd) > 0 {
		value = markKept(value, slices.Sorted(slices.Values(odd)))
	}
	if out, err := t.encode(dst, value); err == nil {
		return out, nil
	}
	return t.encode(dst, markNamed(value))
}

// encode appends a result of parseJSON, which has limited its depth.
func (t *avroType) encode(dst []byte, value any) ([]byte, error) {
	if len(dst) > outputBytesMax {
		return nil, errOutput
	}
	if n, ok := value.(named); ok {
		value = n.value
	}
	if t.kind == avroUnion {
		return t.encodeUnion(dst, value)
	}
	switch v := value.(type) {
	case nil:
		if t.kind == avroNull {
			return dst, nil
		}
	case bool:
		if t.kind == avroBoolean {
			return binary.Append(dst, binary.LittleEndian, v)
		}
	case json.Number:
		return t.encodeNumber(dst, v)
	case string:
		return t.encodeString(dst, v)
	case kept:
		return t.relaxed().encode(dst, v.value)
	case []any:
		if t.kind == avroArray {
			return t.encodeArray(dst, v)
		}
	case map[string]any:
		switch {
		case t.kind == avroRecord:
			return t.encodeRecord(dst, v)
		case t.kind == avroMap:
			return t.encodeMap(dst, v)
		case t.logical == logicalDuration && len(v) == len(durationFields):
			return encodeDuration(dst, v)
		case len(v) == 1:
			return t.encodeRaw(dst, v)
		}
	}
	return nil, t.want(value)
}

func (t *avroType) encodeNumber(dst []byte, v json.Number) ([]byte, error) {
	switch {
	case t.logical == logicalDecimal:
		return t.encodeString(dst, string(v))
	case t.kind == avroInt, t.kind == avroLong:
		if n, err := v.Int64(); err == nil && (t.kind == avroLong || n == int64(int32(n))) {
			return binary.AppendVarint(dst, n), nil
		}
	case t.kind == avroFloat:
		if f, err := strconv.ParseFloat(string(v), 32); err == nil {
			return binary.LittleEndian.AppendUint32(dst, math.Float32bits(float32(f))), nil
		}
	case t.kind == avroDouble && v == "NaN":
		return binary.LittleEndian.AppendUint64(dst, 0x7ff8<<48), nil // Avro's NaN differs from Go's
	case t.kind == avroDouble:
		if f, err := v.Float64(); err == nil {
			return binary.LittleEndian.AppendUint64(dst, math.Float64bits(f)), nil
		}
	}
	return nil, t.want(v)
}

func (t *avroType) encodeString(dst []byte, v string) (_ []byte, err error) {
	var b []byte
	switch symbol, isSymbol := t.byName[v]; {
	case t.kind == avroEnum && isSymbol:
		return binary.AppendVarint(dst, int64(symbol)), nil
	case t.isTime():
		n, err := t.parseTime(v)
		return binary.AppendVarint(dst, n), err
	case t.isFloat() && (v == "NaN" || v == "Infinity" || v == "-Infinity"):
		return t.encodeNumber(dst, json.Number(v))
	case t.isAvroBytes(v):
		b, err = codePoints(v)
	case t.logical == logicalDecimal:
		b, err = t.parseDecimal(v)
	case t.logical == logicalUUID && parseUUID(v) == nil, t.logical == logicalDuration:
		err = t.want(v)
	case t.kind == avroString:
		b = []byte(v)
	case t.logical == logicalUUID:
		b = parseUUID(v)
	case t.kind == avroBytes, t.kind == avroFixed:
		b, err = codePoints(v)
	default:
		err = t.want(v)
	}
	return t.appendBytes(dst, b, err)
}

// appendBytes appends the content of a string, bytes or fixed, unless its conversion failed with err.
func (t *avroType) appendBytes(dst, b []byte, err error) ([]byte, error) {
	switch {
	case err != nil:
		return nil, err
	case t.kind != avroFixed:
		dst = binary.AppendVarint(dst, int64(len(b)))
	case len(b) != t.size:
		return nil, fmt.Errorf("want %d bytes, got %d", t.size, len(b))
	}
	return append(dst, b...), nil
}

func encodeDuration(dst []byte, v map[string]any) ([]byte, error) {
	for _, name := range durationFields {
		number, _ := v[name].(json.Number)
		n, err := strconv.ParseUint(string(number), 10, 32)
		if err != nil {
			return nil, inField(name, errors.New("want an unsigned 32-bit integer"))
		}
		dst = binary.LittleEndian.AppendUint32(dst, uint32(n))
	}
	return dst, nil
}

func (t *avroType) encodeArray(dst []byte, v []any) (_ []byte, err error) {
	if len(v) > 0 {
		dst = binary.AppendVarint(dst, int64(len(v)))
	}
	for i, item := range v {
		if dst, err = t.items.encode(dst, item); err != nil {
			return nil, inItem(i, err)
		}
	}
	return append(dst, 0), nil
}

func (t *avroType) encodeMap(dst []byte, v map[string]any) (_ []byte, err error) {
	if len(v) > 0 {
		dst = binary.AppendVarint(dst, int64(len(v)))
	}
	for _, key := range slices.Sorted(maps.Keys(v)) {
		dst, err = appendKey(dst, key)
		if err == nil {
			dst, err = t.items.encode(dst, v[key])
		}
		if err != nil {
			return nil, inField(key, err)
		}
	}
	return append(dst, 0), nil
}

func (t *avroType) encodeRecord(dst []byte, v map[string]any) (_ []byte, err error) {
	// Unknown names come first. Otherwise a misspelt field would be reported as missing.
	for _, name := range slices.Sorted(maps.Keys(v)) {
		if _, known := t.byName[name]; !known {
			return nil, inField(name, fmt.Errorf("%.200s has no such field", t.name))
		}
	}
	for _, m := range t.members {
		switch value, given := v[m.name]; {
		case len(dst) > outputBytesMax:
			err = errOutput
		case given:
			dst, err = m.of.encode(dst, value)
		case m.fallback != nil:
			var b []byte
			b, err = m.fallback()
			dst = append(dst, b...)
		default:
			err = errors.New("the value is missing, and has no default")
		}
		if err != nil {
			return nil, inField(m.name, err)
		}
	}
	return dst, nil
}

// encodeUnion chooses a branch by its tag, or else by the shape of value. It tries several branches only for scalars,
// because nested attempts would take exponential time.
func (t *avroType) encodeUnion(dst []byte, value any) ([]byte, error) {
	var usual, others []int
	given, _ := describe(value)
	for i, m := range t.members {
		if m.of.shape() == given {
			usual = append(usual, i)
		} else {
			others = append(others, i)
		}
	}
	if text, ok := value.(string); ok {
		// Text that may be meant for another branch must not pass as the bytes of a logical type.
		asBytes := func(i int) bool { return t.members[i].of.isAvroBytes(text) }
		if rest := slices.DeleteFunc(slices.Clone(usual), asBytes); len(rest) > 0 {
			usual = rest
			others = slices.DeleteFunc(others, asBytes)
		}
	}
	if object, ok := value.(map[string]any); ok {
		mayBeBare := len(usual) == 1 && t.members[usual[0]].tag == tagNever
		for name, inner := range object {
			i, isTag := t.byName[name]
			if !isTag || len(object) != 1 {
				continue
			}
			n, isNamed := inner.(named)
			if !mayBeBare || (isNamed && t.members[i].of.takes(n.value)) {
				return t.members[i].of.encode(binary.AppendVarint(dst, int64(i)), inner)
			}
		}
		if isRaw(object) {
			usual = nil
		} else if len(usual) > 1 {
			return nil, fmt.Errorf(`want {"TYPE": value}, where TYPE is %s`, t.wanted())
		}
	}
	var first error
	for _, i := range slices.Concat(usual, others) {
		out, err := t.members[i].of.encode(binary.AppendVarint(dst, int64(i)), value)
		if err == nil {
			return out, nil
		}
		first = cmp.Or(first, err)
	}
	if len(usual) == 0 {
		return nil, t.want(value)
	}
	return nil, first
}

func describe(value any) (shape, string) {
	switch v := value.(type) {
	case kept:
		return describe(v.value)
	case nil:
		return shapeNull, "null"
	case bool:
		return shapeBoolean, strconv.FormatBool(v)
	case json.Number:
		return shapeNumber, fmt.Sprintf("%.50s", v)
	case string:
		return shapeString, fmt.Sprintf("%.50q", v)
	case []any:
		return shapeArray, "an array"
	}
	return shapeObject, "an object"
}

func (t *avroType) want(value any) error {
	_, got := describe(value)
	return fmt.Errorf("want %s, got %s", t.wanted(), got)
}

// wanted describes the values of t.
func (t *avroType) wanted() string {
	const namesShown = 20
	switch {
	case t.isTime():
		return "a value such as " + string(t.appendTime(nil, 0))
	case t.logical == logicalDecimal:
		return "a decimal number"
	case t.logical == logicalUUID:
		return "a UUID"
	case t.logical == logicalDuration:
		return "an object with months, days and milliseconds"
	case t.kind != avroEnum && t.kind != avroUnion:
		return fmt.Sprintf("%.200s", t.name)
	}
	var names []string
	for _, m := range t.members[:min(len(t.members), namesShown)] {
		names = append(names, m.name)
	}
	if len(t.members) > namesShown {
		names = append(names, "…")
	}
	return fmt.Sprintf("one of [%.500s]", strings.Join(names, ", "))
}

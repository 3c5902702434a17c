package protobuf

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"sync"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/fieldmaskpb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// Protobuf's libraries write and read values that the JSON mapping cannot express, such as a Timestamp after the year
// 9999. Such an odd value is shown in its place as {TAG: value}. protojson has no hook for that, so in both directions
// it gets a random valid value instead, which is exchanged afterwards.
const (
	rawPrefix = "@raw_"
	rawString = rawPrefix + "string" // one character for each byte
)

// rawTags maps the types that have a raw form to its tag.
var rawTags = map[protoreflect.FullName]string{
	"google.protobuf.Timestamp": rawPrefix + "timestamp", "google.protobuf.Duration": rawPrefix + "duration",
	"google.protobuf.FieldMask": rawPrefix + "field_mask", "google.protobuf.Any": rawPrefix + "any",
	"google.protobuf.Value": rawPrefix + "value", "google.protobuf.Struct": rawPrefix + "struct",
}

// rawTypes declares, for each tag, an ordinary message with the same encoding.
var rawTypes = sync.OnceValues(func() (*Files, error) {
	return Compile(context.Background(), "raw", map[string]string{"raw": `syntax = "proto3";
		message timestamp { int64 seconds = 1; int32 nanos = 2; }
		message duration { int64 seconds = 1; int32 nanos = 2; }
		message field_mask { repeated string paths = 1; }
		message any { string type_url = 1; bytes value = 2; }
		message value { oneof kind { int32 null_value = 1; double number_value = 2; } }
		message struct {}`})
})

func rawType(tag string) (*Message, error) {
	files, err := rawTypes()
	if err != nil {
		return nil, err
	}
	m, err := files.ByName(strings.TrimPrefix(tag, rawPrefix))
	if err != nil {
		return nil, fmt.Errorf("%.50q is not the name of a raw value", tag)
	}
	m.isRaw = true
	return m, nil
}

// errOdd means that a value is valid Protobuf, but has no standard JSON. The nearest message around it that has a raw
// form or the field unknownName shows it.
var errOdd = errors.New("the value has no JSON form")

// isOdd reports whether the JSON mapping rejects the contents of a well-known type.
func isOdd(name protoreflect.FullName, data []byte, fields []wireField) bool {
	switch name {
	case "google.protobuf.Timestamp":
		var t timestamppb.Timestamp
		return proto.Unmarshal(data, &t) == nil && !t.IsValid()
	case "google.protobuf.Duration":
		var d durationpb.Duration
		return proto.Unmarshal(data, &d) == nil && !d.IsValid()
	case "google.protobuf.FieldMask":
		var mask fieldmaskpb.FieldMask
		err := proto.Unmarshal(data, &mask)
		if err == nil {
			_, err = protojson.Marshal(&mask)
		}
		return err != nil
	case "google.protobuf.Value":
		if len(fields) == 0 {
			return true
		}
		var v structpb.Value
		if last := fields[len(fields)-1]; last.number <= 2 && proto.Unmarshal(last.raw, &v) == nil {
			return v.GetNullValue() != 0 || math.IsNaN(v.GetNumberValue()) || math.IsInf(v.GetNumberValue(), 0)
		}
	}
	return false
}

// standIn returns a random valid value of the type of tag, encoded and as compact JSON.
func standIn(tag string) (data []byte, text string) {
	word := fmt.Sprintf("raw%016x", rand.Uint64())
	seconds := rand.Int64N(1<<37) + 1
	nanos := rand.Int32N(1e9-1) + 1
	var m proto.Message
	switch strings.TrimPrefix(tag, rawPrefix) {
	case "timestamp":
		m = &timestamppb.Timestamp{Seconds: seconds, Nanos: nanos}
	case "duration":
		m = &durationpb.Duration{Seconds: seconds, Nanos: nanos}
	case "field_mask":
		m = &fieldmaskpb.FieldMask{Paths: []string{word}}
	case "value":
		m = structpb.NewStringValue(word)
	case "struct":
		m = &structpb.Struct{Fields: map[string]*structpb.Value{word: structpb.NewNullValue()}}
		text = `{"` + word + `":null}`
	case "any":
		m = &anypb.Any{TypeUrl: "x/" + word}
		text = `{"@type":"x/` + word + `"}`
	default:
		return []byte(word), `"` + word + `"`
	}
	data, _ = proto.Marshal(m) // m is valid
	if text == "" {
		quoted, _ := protojson.Marshal(m)
		text = string(quoted)
	}
	return data, text
}

// hide appends a stand-in for an odd value, and records the JSON to show for it.
func (w *rewriter) hide(dst []byte, tag string, data []byte) ([]byte, error) {
	var text []byte
	if tag == rawString {
		text = latin1JSON(data)
	} else if m, err := rawType(tag); err != nil {
		return nil, err
	} else if text, err = m.AppendJSON(nil, data); err != nil {
		return nil, err
	}
	w.cost += 4*messageCost + 2*len(text)
	if w.cost > decodedBytesMax {
		return nil, errSize
	}
	data, placeholder := standIn(tag)
	w.shown = append(w.shown, placeholder, `{"`+tag+`":`+string(text)+`}`)
	return append(dst, data...), nil
}

func latin1JSON(data []byte) []byte {
	text := []byte{'"'}
	for _, c := range data {
		invisible := c < ' ' || (c >= 0x7f && c <= 0xa0)
		if invisible || c == '"' || c == '\\' {
			text = fmt.Appendf(text, `\u%04x`, c)
		} else {
			text = append(text, string(rune(c))...)
		}
	}
	return append(text, '"')
}

// showRaw replaces the stand-ins in compact JSON.
func (w *rewriter) showRaw(text []byte) ([]byte, error) {
	if len(w.shown) == 0 {
		return text, nil
	}
	out := strings.NewReplacer(w.shown...).Replace(string(text))
	if strings.Count(out, `{"`+rawPrefix) != len(w.shown)/2 {
		return nil, errors.New("a field with an invalid value occurs several times")
	}
	return []byte(out), nil
}

// takeRaw replaces the raw values in JSON with stand-ins, and records the data to write for them. It leaves invalid
// JSON for protojson to report.
func (w *rewriter) takeRaw(text []byte) ([]byte, error) {
	if !bytes.Contains(text, []byte(rawPrefix)) || !json.Valid(text) {
		return text, nil
	}
	var out []byte
	w.written = map[[2]string][]byte{}
	decoder := json.NewDecoder(bytes.NewReader(text))
	copied := 0
	decoder.UseNumber()
	for opened := -1; ; {
		token, err := decoder.Token()
		if err != nil { // the end
			return append(out, text[copied:]...), nil
		}
		if tag, _ := token.(string); opened >= 0 && strings.HasPrefix(tag, rawPrefix) {
			var value json.RawMessage
			if err := decoder.Decode(&value); err != nil || decoder.More() {
				return nil, fmt.Errorf("%.50q must be the only member of its object", tag)
			}
			data, err := parseRaw(tag, value)
			if err != nil {
				return nil, fmt.Errorf("%.50s: %w", tag, err)
			}
			key, placeholder := standIn(tag)
			w.written[[2]string{tag, string(key)}] = data
			_, _ = decoder.Token()
			out = append(append(out, text[copied:opened]...), placeholder...)
			copied = int(decoder.InputOffset())
		}
		opened = -1
		if token == json.Delim('{') {
			opened = int(decoder.InputOffset()) - 1
		}
	}
}

func parseRaw(tag string, value []byte) (data []byte, err error) {
	if tag != rawString {
		m, err := rawType(tag)
		if err != nil {
			return nil, err
		}
		return m.AppendBinary(nil, value)
	}
	var text string
	if json.Unmarshal(value, &text) != nil || strings.ContainsFunc(text, func(r rune) bool { return r > 0xff }) {
		return nil, errors.New(`want a string of characters from \u0000 to \u00ff`)
	}
	for _, r := range text {
		data = append(data, byte(r))
	}
	return data, nil
}

// restore returns the data for which a value stands, if it is a stand-in.
func (w *rewriter) restore(tag string, value []byte) (data []byte, found bool) {
	if len(w.written) > 0 && tag != "" {
		key := [2]string{tag, string(value)}
		data, found = w.written[key]
		delete(w.written, key)
	}
	return data, found
}

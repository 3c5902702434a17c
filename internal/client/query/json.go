package query

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/userfile"
)

// RecordJSON is the JSON form of a record. `ottla consume -o json` and the console's download write it, and `ottla
// produce --input json` reads it.
type RecordJSON struct {
	Topic       string          `json:"topic"`
	Partition   int32           `json:"partition"`
	Offset      int64           `json:"offset"`
	Timestamp   int64           `json:"timestamp_ms"`
	Key         *string         `json:"key"`
	KeyBytes    []byte          `json:"key_base64,omitempty"`
	Value       *string         `json:"value"`
	ValBytes    []byte          `json:"value_base64,omitempty"`
	Headers     []HeaderJSON    `json:"headers,omitempty"`
	Transaction Outcome         `json:"transaction,omitempty"`
	KeyAvro     json.RawMessage `json:"key_avro,omitempty"`
	ValueAvro   json.RawMessage `json:"value_avro,omitempty"`
	// A key or value that has a schema, in any format, is either decoded or has an error.
	KeyDecoded   json.RawMessage `json:"key_decoded,omitempty"`
	ValueDecoded json.RawMessage `json:"value_decoded,omitempty"`
	KeyType      string          `json:"key_type,omitempty"` // the name of the decoded type, if it has one
	ValueType    string          `json:"value_type,omitempty"`
	KeyError     string          `json:"key_error,omitempty"`
	ValueError   string          `json:"value_error,omitempty"`
}

// HeaderJSON is a header of a RecordJSON.
type HeaderJSON struct {
	Key string `json:"key"`
	// the raw key if it is not UTF-8; Key then has replacement characters
	KeyBytes []byte  `json:"key_base64,omitempty"`
	Value    *string `json:"value"`
	ValBytes []byte  `json:"value_base64,omitempty"`
}

// AsJSON converts a record to its JSON form.
func AsJSON(r *kgo.Record) RecordJSON {
	out := RecordJSON{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp.UnixMilli()}
	out.Key, out.KeyBytes = textOrBytes(r.Key)
	out.Value, out.ValBytes = textOrBytes(r.Value)
	for _, h := range r.Headers {
		header := HeaderJSON{Key: h.Key}
		_, header.KeyBytes = textOrBytes([]byte(h.Key))
		header.Value, header.ValBytes = textOrBytes(h.Value)
		out.Headers = append(out.Headers, header)
	}
	return out
}

// textOrBytes returns b as a string if it is valid UTF-8, and otherwise as bytes, which JSON encodes losslessly in
// base64. If b is nil, both results are nil.
func textOrBytes(b []byte) (*string, []byte) {
	if b == nil {
		return nil, nil
	}
	if !utf8.Valid(b) {
		return nil, b
	}
	s := string(b)
	return &s, nil
}

// WriteLine writes the record as one line.
func (r RecordJSON) WriteLine(w io.Writer) error {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	return e.Encode(r)
}

// timestampMax is the latest timestamp, in milliseconds, that kgo can send, because it converts times to nanoseconds.
const timestampMax = math.MaxInt64 / int64(time.Millisecond)

// ParseLine is the inverse of AsJSON and WriteLine. Only the value is required. The partition and the offset default to
// -1, and the timestamp to zero. It is stricter than encoding/json, which would turn a misspelt or missing value into a
// tombstone, and silently alter invalid text.
func ParseLine(line []byte) (*Record, error) {
	if err := checkText(line); err != nil {
		return nil, err
	}
	r := &Record{Record: kgo.Record{Partition: -1, Offset: -1}}
	var (
		key, value payload
		timestamp  *int64
		headers    []json.RawMessage
		ignored    json.RawMessage
	)
	has, err := parseObject(line, map[string]any{
		"topic": &r.Topic, "partition": &r.Partition, "offset": &r.Offset, "timestamp_ms": &timestamp,
		"key": &key.text, "key_base64": &key.raw, "value": &value.text, "value_base64": &value.raw,
		"headers": &headers, "transaction": (*string)(&r.Outcome), "key_avro": &ignored, "value_avro": &ignored,
		"key_decoded": &ignored, "value_decoded": &ignored, "key_error": &ignored, "value_error": &ignored,
		"key_type": &ignored, "value_type": &ignored,
	})
	switch {
	case err != nil:
		return nil, err
	case !has["value"] && value.raw == nil:
		return nil, errors.New(`the field "value" is missing; a tombstone has "value":null`)
	case timestamp != nil && (*timestamp > timestampMax || *timestamp < -timestampMax):
		return nil, fmt.Errorf(`the field "timestamp_ms" is %d: want milliseconds since 1970, at most %d`,
			*timestamp, timestampMax)
	case timestamp != nil:
		r.Timestamp = time.UnixMilli(*timestamp)
	}
	if r.Key, err = key.bytes("key"); err != nil {
		return nil, err
	}
	if r.Value, err = value.bytes("value"); err != nil {
		return nil, err
	}
	for i, text := range headers {
		h, err := parseHeader(text)
		if err != nil {
			return nil, fmt.Errorf("header %d: %w", i+1, err)
		}
		r.Headers = append(r.Headers, h)
	}
	r.KeyBytes = len(r.Key)
	r.ValueBytes = len(r.Value)
	return r, nil
}

func parseHeader(text []byte) (h kgo.RecordHeader, err error) {
	var key, value payload
	_, err = parseObject(text, map[string]any{
		"key": &key.text, "key_base64": &key.raw, "value": &value.text, "value_base64": &value.raw,
	})
	switch {
	case err != nil:
		return h, err
	case key.raw != nil:
		h.Key = string(key.raw)
	case key.text != nil:
		h.Key = *key.text
	default:
		return h, errors.New(`the field "key" is missing`)
	}
	h.Value, err = value.bytes("value")
	return h, err
}

// payload holds the two alternative JSON fields for a key or value: text and base64.
type payload struct {
	text *string
	raw  []byte
}

func (p payload) bytes(name string) ([]byte, error) {
	switch {
	case p.text == nil:
		return p.raw, nil
	case p.raw != nil:
		return nil, fmt.Errorf(`both "%s" and "%[1]s_base64" are set: keep one`, name)
	}
	return []byte(*p.text), nil
}

// checkText rejects text that encoding/json would turn into replacement characters.
func checkText(line []byte) error {
	if !utf8.Valid(line) {
		return errors.New("the text is not UTF-8; binary data belongs in key_base64 or value_base64")
	}
	return userfile.CheckSurrogates(line)
}

// parseObject decodes the fields of a JSON object into their targets, and returns the set of fields that were present.
func parseObject(text []byte, targets map[string]any) (has map[string]bool, err error) {
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte("[")) {
		return nil, errors.New("want a JSON object, not a list; jq -c '.[]' puts each element on its own line")
	}
	if !json.Valid(text) {
		return nil, fmt.Errorf("not a complete JSON object on one line: %w", json.Unmarshal(text, new(json.RawMessage)))
	}
	d := json.NewDecoder(bytes.NewReader(text))
	if first, _ := d.Token(); first != json.Delim('{') {
		return nil, errors.New(`want a JSON object such as {"key":"k","value":"v"}`)
	}
	for has = map[string]bool{}; d.More(); {
		token, _ := d.Token() // The JSON is valid, so this token is a field name.
		name, _ := token.(string)
		target := targets[name]
		switch {
		case target == nil:
			return nil, fmt.Errorf("unknown field %.50q; the fields are those of `ottla consume -o json`", name)
		case has[name]:
			return nil, fmt.Errorf("the field %q occurs twice", name)
		}
		if err := d.Decode(target); err != nil {
			return nil, fmt.Errorf("the field %q must be %s", name, kindOf(target))
		}
		has[name] = true
	}
	return has, nil
}

func kindOf(target any) string {
	switch target.(type) {
	case *[]byte:
		return "a string in base64"
	case *[]json.RawMessage:
		return `a list such as [{"key":"k","value":"v"}]`
	case *string, **string:
		return "a string or null"
	}
	return "a whole number within the valid range"
}

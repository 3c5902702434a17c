package protobuf

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"
)

// AppendJSON decodes data, and appends it to dst as compact JSON in Protobuf's standard mapping. Fields have the names
// and the order of the .proto file, and those without presence appear even if they are zero. Fields that the schema
// lacks are listed under "_unknown_fields", and decimals are numbers. A value that the mapping cannot express has a
// raw form. On failure, it returns dst unchanged.
func (m *Message) AppendJSON(dst, data []byte) ([]byte, error) {
	out := bytes.NewBuffer(dst)
	w := &rewriter{types: m.files.types, inRaw: m.isRaw}
	text, err := m.decode(w, data)
	if err == nil && len(w.shown) > 0 { // Stand-ins must not be merged with other occurrences of their fields.
		w = &rewriter{types: m.files.types, inRaw: m.isRaw, merging: true}
		text, err = m.decode(w, data)
	}
	if err == nil {
		err = json.Compact(out, text) // protojson adds spaces that differ between builds.
	}
	if err == nil {
		text, err = m.replaceDecimals(out.Bytes()[len(dst):], readableDecimal)
	}
	if err == nil {
		text, err = w.showRaw(text)
	}
	if err != nil {
		return dst, fmt.Errorf("failed to decode as %s: %s", m.Name(), reason(err))
	}
	return append(out.Bytes()[:len(dst)], text...), nil
}

func (m *Message) decode(w *rewriter, data []byte) ([]byte, error) {
	if len(data) > decodedBytesMax {
		return nil, errSize
	}
	data, err := w.value(make([]byte, 0, len(data)), m.desc, data, 0)
	if err != nil {
		return nil, err
	}
	message := dynamicpb.NewMessage(m.desc)
	if err := (proto.UnmarshalOptions{Resolver: w.types, Merge: true}).Unmarshal(data, message); err != nil {
		return nil, err
	}
	// Unmarshal has already checked the required fields.
	options := protojson.MarshalOptions{
		Resolver:          w.types,
		UseProtoNames:     true,
		EmitDefaultValues: true,
		AllowPartial:      true,
	}
	text, err := options.MarshalAppend(make([]byte, 0, 2*len(data)+messageCost), message)
	if len(text) > decodedBytesMax {
		return nil, errSize
	}
	return text, err
}

// AppendBinary encodes JSON, and appends it to dst. It accepts the output of AppendJSON, and also field names in
// lowerCamelCase. On failure, it returns dst unchanged, and an error with the path of the field.
func (m *Message) AppendBinary(dst, text []byte) ([]byte, error) {
	if jsonCost(text) > decodedBytesMax {
		return dst, errSize
	}
	w := rewriter{types: m.files.types, encoding: true}
	var err error
	if !m.isRaw {
		text, err = w.takeRaw(text)
	}
	if err == nil {
		text, err = m.replaceDecimals(text, standardDecimal)
	}
	if err != nil {
		return dst, err
	} else if jsonCost(text) > decodedBytesMax { // Each decimal has become a message.
		return dst, errSize
	}
	message := dynamicpb.NewMessage(m.desc)
	// Inside an Any, protojson also counts arrays as levels. The rewriter applies the exact limit.
	options := protojson.UnmarshalOptions{Resolver: w.types, RecursionLimit: 3 * depthMax}
	if err := options.Unmarshal(text, message); err != nil {
		return dst, fieldError(text, err)
	}
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(message)
	if err == nil {
		data, err = w.value(dst, m.desc, data, 0)
	}
	switch {
	case err != nil:
		return dst, err
	case len(w.written) > 0:
		return dst, errors.New("a raw value is in a field of another type")
	case data == nil:
		return []byte{}, nil // A message of zero values is empty, but nil would be a tombstone.
	}
	return data, nil
}

// jsonCost estimates the bytes for the message that text describes.
func jsonCost(text []byte) int {
	cost := len(text)
	quoted := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case c == '{' && !quoted:
			cost += messageCost
		case c == ',' && !quoted:
			cost += valueCost
		}
	}
	return cost
}

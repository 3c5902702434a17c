package schema

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"slices"
)

const (
	// prefixBytes is the size of a zero byte and a schema id, which precede the data.
	prefixBytes = 5
	// guidHeaderBytes is the size of the byte 1 and a GUID, which newer clients can put in a record header instead.
	guidHeaderBytes = 17
)

var errIndex = errors.New("invalid Protobuf message index")

// schemaID identifies a schema in the registry, by GUID if that is not zero, and otherwise by number.
type schemaID struct {
	number  uint32
	subject subject // of a number, which can stand for another schema in another topic
	guid    [16]byte
}

func (id schemaID) ref() Ref {
	if id.guid == [16]byte{} {
		return Ref{ID: int(id.number), subject: id.subject}
	}
	return Ref{GUID: string(appendUUID(nil, id.guid[:]))}
}

// IDHeader returns the name of the record header that can identify the schema of p. Readers prefer it to the prefix, so
// remove it from a record whose part you encode anew.
func (p Part) IDHeader() string {
	if p.Key {
		return "__key_schema_id"
	}
	return "__value_schema_id"
}

// NamesSchema reports whether a key or value seems to have a schema id.
func NamesSchema(p Part, data []byte) bool {
	f, found := readFrame(p, data)
	return found && f.id.possible()
}

func hasPrefix(data []byte) bool { return len(data) >= prefixBytes && data[0] == 0 }

// frame is a key or value that names its schema.
type frame struct {
	id    schemaID
	body  []byte
	index []byte // the rest of the header, or nil if a Protobuf message index is at the start of body
}

// readFrame finds the schema id of a key or value: in the last record header that has one, or else in a prefix.
func readFrame(p Part, data []byte) (f frame, found bool) {
	for _, h := range slices.Backward(p.Headers) {
		if h.Key == p.IDHeader() && len(h.Value) >= guidHeaderBytes && h.Value[0] == 1 {
			id := schemaID{guid: [16]byte(h.Value[1:])}
			return frame{id: id, body: data, index: h.Value[guidHeaderBytes:]}, true
		}
	}
	if !hasPrefix(data) {
		return f, false
	}
	id := schemaID{number: binary.BigEndian.Uint32(data[1:]), subject: subject{topic: p.Topic, key: p.Key}}
	return frame{id: id, body: data[prefixBytes:]}, true
}

// message appends the Protobuf message index to dst, and returns the message. A header may lack the index.
func (f frame) message(dst []int) (index []int, body []byte, err error) {
	switch {
	case f.index == nil:
		return readIndex(dst, f.body)
	case len(f.index) > 0:
		dst, _, err = readIndex(dst, f.index)
	}
	return dst, f.body, err
}

// decodeBody is like appendJSON for the body of a frame. If the whole schema is of the type bytes, Confluent's
// serializers omit Avro's length.
func (t *avroType) decodeBody(dst, body []byte, schemaBytes int) ([]byte, error) {
	if t.kind == avroBytes {
		body = append(binary.AppendVarint(nil, int64(len(body))), body...)
	}
	return t.appendJSON(dst, body, schemaBytes)
}

// encodeBody is the inverse of decodeBody.
func (t *avroType) encodeBody(dst, text []byte, odd []string) ([]byte, error) {
	out, err := t.appendBinary(dst, text, odd...)
	if err != nil || t.kind != avroBytes {
		return out, err
	}
	_, n := binary.Varint(out[len(dst):])
	return slices.Delete(out, len(dst), len(dst)+n), nil
}

// readIndex appends to dst the path to a message type within its .proto file. The path is stored as a count and that
// many positions, all zigzag varints. A count of zero stands for the first message.
//
// With use.deprecated.format, Python writes plain varints. Read as zigzag, those are negative, or leave a position
// where the message should start, and a byte below 8 is not the tag of any field.
func readIndex(dst []int, data []byte) (index []int, rest []byte, err error) {
	index, rest, err = readPath(dst, data, binary.Varint)
	if err == nil && (len(rest) == 0 || rest[0] >= 8) {
		return index, rest, nil
	}
	if plain, body, err := readPath(slices.Clip(dst), data, plainVarint); err == nil {
		return plain, body, nil
	}
	return index, rest, err
}

func plainVarint(data []byte) (value int64, size int) {
	n, size := binary.Uvarint(data)
	return int64(n), size
}

// readPath is like readIndex for one encoding of varints.
func readPath(dst []int, data []byte, varint func([]byte) (int64, int)) (index []int, rest []byte, err error) {
	count, n := varint(data)
	if n <= 0 || count < 0 || count > depthMax {
		return dst, nil, errIndex
	}
	data = data[n:]
	if count == 0 {
		return append(dst, 0), data, nil
	}
	for range count {
		position, n := varint(data)
		if n <= 0 || position < 0 || position > schemaBytesMax {
			return dst, nil, errIndex
		}
		dst = append(dst, int(position))
		data = data[n:]
	}
	return dst, data, nil
}

func appendIndex(dst []byte, index []int) []byte {
	if len(index) == 1 && index[0] == 0 {
		return append(dst, 0)
	}
	dst = binary.AppendVarint(dst, int64(len(index)))
	for _, position := range index {
		dst = binary.AppendVarint(dst, int64(position))
	}
	return dst
}

func appendUUID(dst, b []byte) []byte {
	for _, size := range [...]int{4, 2, 2, 2} {
		dst = append(hex.AppendEncode(dst, b[:size]), '-')
		b = b[size:]
	}
	return hex.AppendEncode(dst, b)
}

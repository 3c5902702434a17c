package schema

import (
	"bytes"
	"encoding/binary"
	"slices"

	"ottla/internal/schema/protobuf"
)

// HasID reports whether data or the headers of p appear to have a schema id. It does not consult a registry.
func (p Part) HasID(data []byte) bool {
	f, found := readFrame(p, data)
	return found && f.id.possible()
}

// Edit is like Encode for JSON that replaces was, which Decode must accept. The result has the schema, the id and the
// message index of was. Fields whose JSON is unchanged keep their bytes, including details that JSON does not show,
// such as the order of a map or the payload of a NaN.
func (s *Session) Edit(p Part, was, text []byte) ([]byte, Ref, error) {
	shown, ref, err := s.Decode(nil, p, was)
	if err != nil {
		return nil, ref, err
	}
	edited, err := s.encode(ref, text, was)
	if err != nil {
		return nil, ref, err
	}
	// The differences between base and edited are the user's. Those between base and was are to be kept.
	base, err := s.encode(ref, shown, was)
	if err != nil { // The user has corrected a field that the encoder rejects.
		base = was
	}
	merge, err := s.merger(p, ref, was)
	if err != nil {
		return nil, ref, err
	}
	prefix := was[:len(was)-len(ref.body(was))]
	out := append(append([]byte{}, prefix...), merge(ref.body(was), ref.body(base), ref.body(edited))...)
	// Kept bytes can change the meaning, as when a removed member of a oneof had overridden an earlier one.
	if again, _, err := s.Decode(nil, p, out); err == nil {
		if canonical, err := s.encode(ref, again, was); err == nil && bytes.Equal(canonical, edited) {
			return out, ref, nil
		}
	}
	return append(out[:len(prefix)], ref.body(edited)...), ref, nil
}

// body returns valid data of the schema without its id and message index.
func (r Ref) body(data []byte) []byte {
	switch {
	case r.Format == Protobuf && hasPrefix(data): // No message starts with a zero byte.
		_, body, _ := readIndex(nil, data[prefixBytes:])
		return body
	case r.Format != Protobuf && r.GUID == "":
		return data[prefixBytes:]
	}
	return data
}

// merger returns a function that applies the differences between the bodies base and edited to the body was.
func (s *Session) merger(p Part, ref Ref, data []byte) (merge func(was, base, edited []byte) []byte, err error) {
	if ref.ID == 0 && ref.GUID == "" {
		m, _, err := s.schemas.localMessage(ref.Message)
		return m.Merge, err
	}
	f, _ := readFrame(p, data)
	switch c, err := s.schema(f.id, repeatedID); {
	case err != nil:
		return nil, err
	case c.avro != nil:
		return c.avro.merge, nil
	case c.proto != nil:
		m, err := c.message(ref.Message)
		return m.Merge, err
	}
	return mergeJSON, nil
}

// mergeJSON keeps the white space of was before the first change and after the last. The others are compact.
func mergeJSON(was, base, edited []byte) []byte {
	start := 0
	end := 0
	for start < min(len(base), len(edited)) && base[start] == edited[start] {
		start++
	}
	for end < min(len(base), len(edited))-start && base[len(base)-1-end] == edited[len(edited)-1-end] {
		end++
	}
	if start == len(base) && start == len(edited) {
		return was
	}
	// Compacting only removes bytes, so each byte of base is the next equal one of was.
	from := 0
	to := len(was)
	for i := 0; i <= start && i < len(base); i++ {
		from += bytes.IndexByte(was[from:], base[i]) + min(1, start-i)
	}
	for i := 0; i <= end && i < len(base); i++ {
		to = bytes.LastIndexByte(was[:to], base[len(base)-1-i]) + 1 - min(1, end-i)
	}
	return slices.Concat(was[:from], edited[start:len(edited)-end], was[max(from, to):])
}

// merge applies the differences between base and edited to was. All three are valid values of t.
func (t *avroType) merge(was, base, edited []byte) (out []byte) {
	if bytes.Equal(base, edited) {
		return was
	}
	w := avroCursor(was)
	b := avroCursor(base)
	e := avroCursor(edited)
	switch t.kind {
	case avroRecord:
		for _, m := range t.members {
			out = append(out, m.of.merge(w.next(m.of), b.next(m.of), e.next(m.of))...)
		}
		return out
	case avroUnion:
		if i := e.long(); i == w.long() && i == b.long() && e.err == nil {
			return slices.Concat(was[:len(was)-len(w.data)], t.members[i].of.merge(w.data, b.data, e.data))
		}
	case avroArray:
		_, olds := w.items(t)
		_, bases := b.items(t)
		_, items := e.items(t)
		if len(olds) == len(bases) {
			return avroBlock(protobuf.MergeLists(olds, bases, items, t.items.merge))
		}
	case avroMap:
		return t.mergeMap(w, b, e)
	}
	return edited
}

// mergeMap keeps the order of the entries in w, and appends the new ones.
func (t *avroType) mergeMap(w, b, e *avroDecoder) []byte {
	bases := map[string][]byte{}
	news := map[string][]byte{}
	keys, values := b.items(t)
	for i, key := range keys {
		bases[key] = values[i]
	}
	newKeys, values := e.items(t)
	for i, key := range newKeys {
		news[key] = values[i]
	}
	var entries [][]byte
	keys, values = w.items(t)
	for i, key := range keys {
		if value, found := news[key]; found && bases[key] != nil {
			entries = append(entries, append(avroKey(key), t.items.merge(values[i], bases[key], value)...))
		}
	}
	for _, key := range newKeys {
		if bases[key] == nil {
			entries = append(entries, append(avroKey(key), news[key]...))
		}
	}
	return avroBlock(entries)
}

func avroKey(key string) []byte { return append(binary.AppendVarint(nil, int64(len(key))), key...) }

func avroBlock(items [][]byte) (out []byte) {
	if len(items) > 0 {
		out = append(binary.AppendVarint(nil, int64(len(items))), bytes.Join(items, nil)...)
	}
	return append(out, 0)
}

func avroCursor(data []byte) *avroDecoder { return &avroDecoder{data: data, limit: outputBytesMax} }

// next returns the bytes of the next value.
func (d *avroDecoder) next(t *avroType) []byte {
	data := d.data
	d.value(nil, t, 0)
	return data[:len(data)-len(d.data)]
}

// items returns the bytes of each value of an array or map, and the keys of a map.
func (d *avroDecoder) items(t *avroType) (keys []string, values [][]byte) {
	for count := d.long(); count != 0; count = d.long() {
		if count < 0 {
			count = -count
			d.long() // the size of the block
		}
		for ; count > 0 && d.err == nil; count-- {
			if t.kind == avroMap {
				keys = append(keys, string(d.take(d.long())))
			}
			values = append(values, d.next(t.items))
		}
	}
	return keys, values
}

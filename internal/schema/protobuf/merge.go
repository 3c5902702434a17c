package protobuf

import (
	"bytes"
	"maps"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Merge applies the differences between the encoded messages base and edited to was, which has the same JSON as base.
// All other fields keep their bytes and their order.
func (m *Message) Merge(was, base, edited []byte) []byte {
	return m.files.merge(m.desc, was, base, edited)
}

func (f *Files) merge(desc protoreflect.MessageDescriptor, was, base, edited []byte) []byte {
	if bytes.Equal(base, edited) {
		return was
	}
	w := rewriter{types: f.types}
	order, olds := fieldsOf(was)
	_, bases := fieldsOf(base)
	all, news := fieldsOf(edited)
	var content protoreflect.MessageDescriptor // of an Any
	if desc.FullName() == "google.protobuf.Any" && len(news[1]) > 0 {
		if t, err := f.types.FindMessageByURL(string(onlyField(news[1][0]).value)); err == nil {
			content = t.Descriptor()
		}
	}
	merged := map[protowire.Number][][]byte{}
	for _, field := range slices.Concat(order, all) {
		n := field.number
		if _, done := merged[n]; done {
			continue
		}
		var inner protoreflect.MessageDescriptor
		declared := w.declared(desc, n)
		if content != nil && n == 2 {
			inner = content
		} else if declared != nil {
			inner = declared.Message()
		}
		merged[n] = f.mergeField(inner, olds[n], bases[n], news[n])
	}
	// Each occurrence takes the place of an old one. A new field precedes the first with a higher number.
	var out []byte
	added := slices.DeleteFunc(slices.Sorted(maps.Keys(news)), func(n protowire.Number) bool { return olds[n] != nil })
	for _, field := range order {
		n := field.number
		for ; len(added) > 0 && added[0] < n; added = added[1:] {
			out = append(out, bytes.Join(merged[added[0]], nil)...)
		}
		count := min(1, len(merged[n]))
		olds[n] = olds[n][1:]
		if len(olds[n]) == 0 {
			count = len(merged[n])
		}
		out = append(out, bytes.Join(merged[n][:count], nil)...)
		merged[n] = merged[n][count:]
	}
	for _, n := range added {
		out = append(out, bytes.Join(merged[n], nil)...)
	}
	return out
}

// fieldsOf returns the fields of a valid message in their order, and the bytes of the occurrences of each number.
func fieldsOf(data []byte) (fields []wireField, byNumber map[protowire.Number][][]byte) {
	fields, _ = new(rewriter).split(nil, data)
	byNumber = map[protowire.Number][][]byte{}
	for _, field := range fields {
		byNumber[field.number] = append(byNumber[field.number], field.raw)
	}
	return fields, byNumber
}

// mergeField merges the occurrences of one field. Their type is inner, which is nil unless they are messages.
func (f *Files) mergeField(inner protoreflect.MessageDescriptor, was, base, edited [][]byte) [][]byte {
	one := func(was, base, edited []byte) []byte {
		if bytes.Equal(base, edited) {
			return was
		}
		e := onlyField(edited)
		return appendNested(nil, e.number, e.kind, f.merge(inner, onlyField(was).value, onlyField(base).value, e.value))
	}
	switch {
	case slices.EqualFunc(base, edited, bytes.Equal):
		return was
	case inner != nil && inner.IsMapEntry():
		return mergeMap(was, base, edited, one)
	case inner != nil && len(was) == len(base):
		return MergeLists(was, base, edited, one)
	}
	return edited
}

func onlyField(raw []byte) wireField {
	if fields, _ := new(rewriter).split(nil, raw); len(fields) > 0 {
		return fields[0]
	}
	return wireField{}
}

// mergeMap keeps the order of the entries in was, and appends the new ones.
func mergeMap(was, base, edited [][]byte, merge func(was, base, edited []byte) []byte) (out [][]byte) {
	bases := map[string][]byte{}
	news := map[string][]byte{}
	for _, entry := range base {
		bases[entryKey(entry)] = entry
	}
	for _, entry := range edited {
		news[entryKey(entry)] = entry
	}
	for _, entry := range was {
		if key := entryKey(entry); bases[key] != nil && news[key] != nil {
			out = append(out, merge(entry, bases[key], news[key]))
		}
	}
	for _, entry := range edited {
		if bases[entryKey(entry)] == nil {
			out = append(out, entry)
		}
	}
	return out
}

// entryKey returns the bytes of the key of a map entry. They are empty for a zero key, which a writer may omit.
func entryKey(entry []byte) string {
	fields, _ := fieldsOf(onlyField(entry).value)
	for _, field := range slices.Backward(fields) {
		if field.number == 1 && field.kind == protowire.BytesType {
			return string(field.value)
		} else if field.number == 1 {
			return string(bytes.TrimRight(field.value, "\x00"))
		}
	}
	return ""
}

// MergeLists merges each item of edited with the items of was and base that it stems from. These two lists have the
// same length. If items were added or removed, those after the first difference are paired from the end.
func MergeLists(was, base, edited [][]byte, merge func(was, base, edited []byte) []byte) (out [][]byte) {
	same := 0
	for same < min(len(base), len(edited)) && bytes.Equal(base[same], edited[same]) {
		same++
	}
	out = slices.Clone(was[:same])
	for i, item := range edited[same:] {
		if from := same + i + len(base) - len(edited); from >= same {
			item = merge(was[from], base[from], item)
		}
		out = append(out, item)
	}
	return out
}

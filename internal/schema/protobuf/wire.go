package protobuf

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

const (
	// depthMax limits the nesting of data and of source text. Google's libraries have the same limit for data.
	depthMax = 100
	// decodedBytesMax limits the JSON of a record, and the estimated memory for producing it.
	decodedBytesMax = 32 << 20
	// The estimated bytes for a message and for a value, without names and contents.
	messageCost = 256
	valueCost   = 32
)

var (
	errDepth     = fmt.Errorf("the nesting is deeper than %d levels", depthMax)
	errSize      = fmt.Errorf("the decoded message would take more than %d MiB", decodedBytesMax>>20)
	errMalformed = errors.New("the data is truncated, or is not Protobuf")
)

// wireField is an encoded field.
type wireField struct {
	number protowire.Number
	kind   protowire.Type
	raw    []byte // the whole field, with its tag
	value  []byte // without tags and length
}

// rewriter copies an encoded message, and wraps or unwraps its unknown fields and odd values. On the way, it makes the
// checks that the library lacks: for nesting through Any, and for small data that expands to huge JSON.
type rewriter struct {
	types    resolver
	encoding bool // the data comes from JSON
	inRaw    bool // the data is the content of a raw value
	merging  bool // the occurrences of a singular field are to be combined first
	cost     int

	shown   []string             // when decoding: the JSON of each stand-in, followed by that of its raw value
	written map[[2]string][]byte // when encoding: the raw values by tag and encoded stand-in
}

// split appends the fields of an encoded message.
func (w *rewriter) split(fields []wireField, data []byte) ([]wireField, error) {
	for len(data) > 0 {
		number, kind, n := protowire.ConsumeField(data)
		if n < 0 || !number.IsValid() {
			return nil, errMalformed
		}
		w.cost += 2 * valueCost
		if w.cost > decodedBytesMax {
			return nil, errSize
		}
		_, _, tagBytes := protowire.ConsumeTag(data)
		value := data[tagBytes:n]
		switch kind {
		case protowire.BytesType:
			value, _ = protowire.ConsumeBytes(value)
		case protowire.StartGroupType:
			value, _ = protowire.ConsumeGroup(number, value)
			w.cost += n // Each level of groups scans its content again.
		}
		fields = append(fields, wireField{number, kind, data[:n], value})
		data = data[n:]
	}
	if w.encoding {
		// Other languages write fields by number, and equal keys must have equal bytes to reach the same partition.
		slices.SortStableFunc(fields, func(a, b wireField) int { return cmp.Compare(a.number, b.number) })
	}
	return fields, nil
}

// value appends a message, or the stand-in for it if it is odd.
func (w *rewriter) value(dst []byte, desc protoreflect.MessageDescriptor, data []byte, depth int) ([]byte, error) {
	tag := rawTags[desc.FullName()]
	shown := len(w.shown)
	if raw, found := w.restore(tag, data); found {
		return append(dst, raw...), nil
	}
	out, err := w.message(dst, desc, data, depth)
	if tag != "" && errors.Is(err, errOdd) {
		w.shown = w.shown[:shown]
		return w.hide(dst, tag, data)
	}
	return out, err
}

func (w *rewriter) message(dst []byte, desc protoreflect.MessageDescriptor, data []byte, depth int) ([]byte, error) {
	if depth >= depthMax {
		return nil, errDepth
	}
	fields, err := w.split(make([]wireField, 0, 16), data)
	if err != nil {
		return nil, err
	}
	w.cost += emptyCost(desc)
	if w.merging {
		fields = w.combine(desc, fields)
	}
	if desc.FullName() == "google.protobuf.Any" && len(fields) > 0 {
		return w.anyMessage(dst, fields, depth)
	}
	if !w.encoding && isOdd(desc.FullName(), data, fields) {
		return nil, errOdd
	}
	if !w.encoding && omitsMessageValue(desc, fields) {
		fields = append(fields, wireField{number: 2, kind: protowire.BytesType}) // The empty value may be odd.
	}
	known := false
	var cut map[protowire.Number]bool // lists whose rest is among the unknown fields, which keeps the order
	for _, f := range fields {
		field := w.declared(desc, f.number)
		shown := len(w.shown)
		fits := field != nil && acceptsWireType(field, f.kind)
		out := dst
		err := errOdd
		known = known || fits
		switch {
		case field == nil && w.encoding:
			out, err = unwrapUnknown(dst, f.value)
		case fits && !cut[f.number]:
			out, err = w.field(dst, field, f, depth)
		}
		if errors.Is(err, errOdd) && desc.Fields().ByNumber(unknownNumber) != nil {
			if fits && field.IsList() {
				if cut == nil {
					cut = map[protowire.Number]bool{}
				}
				cut[f.number] = true
			}
			w.shown = w.shown[:shown]
			w.cost += messageCost + 2*len(f.raw)
			out, err = wrapUnknown(dst, f.raw)
		}
		dst = out
		if err != nil {
			return nil, err
		} else if w.cost > decodedBytesMax {
			return nil, errSize
		}
	}
	decodesRecord := depth == 0 && !w.encoding && !w.inRaw
	if decodesRecord && len(fields) > 0 && !known {
		return nil, errors.New("the data has none of the type's fields")
	}
	return dst, nil
}

// acceptsWireType reports whether kind is the wire type of the field, or that of a packed list of its values.
func acceptsWireType(field protoreflect.FieldDescriptor, kind protowire.Type) bool {
	if kind == wireType(field) {
		return true
	}
	return kind == protowire.BytesType && field.IsList() && field.Message() == nil
}

// omitsMessageValue reports whether fields are those of a map entry whose value is a message, and is absent.
func omitsMessageValue(desc protoreflect.MessageDescriptor, fields []wireField) bool {
	if !desc.IsMapEntry() || desc.Fields().ByNumber(2).Kind() != protoreflect.MessageKind {
		return false
	}
	return !slices.ContainsFunc(fields, func(f wireField) bool { return f.number == 2 })
}

// field appends a declared field that has the right wire type.
func (w *rewriter) field(dst []byte, field protoreflect.FieldDescriptor, f wireField, depth int) ([]byte, error) {
	if field.Message() != nil {
		return w.nested(dst, field.Message(), f, depth)
	}
	w.cost += scalarCost(field, f)
	if field.Kind() != protoreflect.StringKind {
		if f.kind != wireType(field) && !isPacked(wireType(field), f.value) {
			return nil, errMalformed
		}
		return append(dst, f.raw...), nil
	}
	text, replaced := w.restore(rawString, f.value)
	if !w.encoding {
		isKey := field.ContainingMessage().IsMapEntry() && f.number == 1
		switch valid := utf8.Valid(f.value); {
		case !valid && (isKey || w.inRaw), isKey && bytes.HasPrefix(f.value, []byte(rawPrefix)):
			return nil, errOdd
		case !valid:
			var err error
			if text, err = w.hide(nil, rawString, f.value); err != nil {
				return nil, err
			}
			replaced = true
		}
	}
	if replaced {
		return protowire.AppendBytes(protowire.AppendTag(dst, f.number, f.kind), text), nil
	}
	return append(dst, f.raw...), nil
}

// isPacked reports whether data is a sequence of whole values.
func isPacked(kind protowire.Type, data []byte) bool {
	for len(data) > 0 {
		n := protowire.ConsumeFieldValue(1, kind, data)
		if n < 0 {
			return false
		}
		data = data[n:]
	}
	return true
}

// nested appends a field whose value is a message.
func (w *rewriter) nested(dst []byte, desc protoreflect.MessageDescriptor, f wireField, depth int) ([]byte, error) {
	dst = protowire.AppendTag(dst, f.number, f.kind)
	start := len(dst)
	dst, err := w.value(dst, desc, f.value, depth+1)
	switch {
	case err != nil:
		return nil, err
	case f.kind == protowire.StartGroupType:
		return protowire.AppendTag(dst, f.number, protowire.EndGroupType), nil
	}
	var length [8]byte
	return slices.Insert(dst, start, protowire.AppendVarint(length[:0], uint64(len(dst)-start))...), nil
}

// declared returns the field or extension that the schema declares with a number, or nil.
func (w *rewriter) declared(desc protoreflect.MessageDescriptor, number protowire.Number) protoreflect.FieldDescriptor {
	if number == unknownNumber {
		return nil
	}
	if desc.ExtensionRanges().Has(number) {
		if extension, err := w.types.FindExtensionByNumber(desc.FullName(), number); err == nil {
			w.cost += len(extension.TypeDescriptor().FullName())
			return extension.TypeDescriptor()
		}
	}
	return desc.Fields().ByNumber(number)
}

// anyMessage appends the fields of an Any. Libraries do not read its content until they are asked to, so it is only
// odd if that is invalid.
func (w *rewriter) anyMessage(dst []byte, fields []wireField, depth int) ([]byte, error) {
	// Decoding merges the occurrences of a field. Always write a value, so that this type cannot apply to the value of
	// an earlier occurrence, which was checked as another type.
	url := wireField{}
	value := wireField{number: 2, kind: protowire.BytesType}
	for _, f := range fields {
		switch {
		case f.number > 2 || f.kind != protowire.BytesType:
			return nil, errOdd
		case f.number == 1:
			url = f
		default:
			value = f
		}
	}
	if len(url.value) == 0 || !utf8.Valid(url.value) {
		return nil, errOdd
	}
	content, err := w.types.FindMessageByURL(string(url.value))
	if err != nil {
		return nil, err
	}
	dst = append(dst, url.raw...)
	if w.encoding && value.raw == nil {
		return dst, nil
	}
	w.cost += 2*len(url.value) + len(value.value) // Each level of Any has its own copy.
	out, err := w.nested(dst, content.Descriptor(), value, depth)
	switch {
	case errors.Is(err, errMalformed) && !w.encoding:
		return nil, errOdd
	case w.encoding && len(out) == len(dst)+2: // A stand-in has become an empty value, which is omitted.
		return dst, nil
	}
	return out, err
}

// wireType returns the wire type of a field that is not packed.
func wireType(field protoreflect.FieldDescriptor) protowire.Type {
	switch field.Kind() {
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	case protoreflect.FloatKind, protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		return protowire.Fixed32Type
	case protoreflect.DoubleKind, protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return protowire.Fixed64Type
	}
	return protowire.VarintType
}

// emptyCost estimates the bytes for a message without data, whose JSON still has its fields' names and zero values.
func emptyCost(desc protoreflect.MessageDescriptor) int {
	cost := messageCost
	fields := desc.Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		cost += len(field.Name()) + len(`"":false,`)
		if enum := field.Enum(); enum != nil {
			cost += len(enum.Values().Get(0).Name())
		} else if value := field.Message(); value != nil && desc.IsMapEntry() && !value.IsMapEntry() {
			cost += emptyCost(value)
		}
	}
	return cost
}

// scalarCost estimates the bytes for the values of a field that is not a message.
func scalarCost(field protoreflect.FieldDescriptor, f wireField) int {
	switch wireType(field) {
	case protowire.BytesType:
		return 2 * len(f.value)
	case protowire.Fixed32Type, protowire.Fixed64Type:
		return len(f.value) / 4 * valueCost
	}
	cost := 0
	for rest := f.value; len(rest) > 0; cost += valueCost {
		number, n := protowire.ConsumeVarint(rest)
		if n < 0 {
			break // Decoding reports it.
		}
		rest = rest[n:]
		if field.Enum() != nil {
			if value := field.Enum().Values().ByNumber(protoreflect.EnumNumber(number)); value != nil {
				cost += len(value.Name())
			}
		}
	}
	return cost
}

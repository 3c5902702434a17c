package protobuf

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

const (
	// depthMax limits the nesting of data and of source text. Google's libraries have the same limit for data.
	depthMax = 100
	// decodedBytesMax limits the JSON of a record, and the estimated memory for producing it.
	decodedBytesMax = 32 << 20
	// The estimated bytes for a message and for a value, without names and contents.
	messageCost, valueCost = 256, 32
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

// rewriter copies an encoded message, and wraps or unwraps its unknown fields. On the way, it makes the checks that the
// library lacks: for wrong wire types, for nesting through Any, and for small data that expands to huge JSON.
type rewriter struct {
	types    resolver
	encoding bool // the data comes from JSON
	cost     int
}

// split appends the fields of an encoded message.
func (w *rewriter) split(fields []wireField, data []byte) ([]wireField, error) {
	for len(data) > 0 {
		number, kind, n := protowire.ConsumeField(data)
		if n < 0 || !number.IsValid() {
			return nil, errMalformed
		}
		if w.cost += 2 * valueCost; w.cost > decodedBytesMax {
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
		fields, data = append(fields, wireField{number, kind, data[:n], value}), data[n:]
	}
	if w.encoding {
		// Other languages write fields by number, and equal keys must have equal bytes to reach the same partition.
		slices.SortStableFunc(fields, func(a, b wireField) int { return cmp.Compare(a.number, b.number) })
	}
	return fields, nil
}

func (w *rewriter) message(dst []byte, desc protoreflect.MessageDescriptor, data []byte, depth int) ([]byte, error) {
	if depth >= depthMax {
		return nil, errDepth
	}
	fields, err := w.split(make([]wireField, 0, 16), data)
	if err != nil {
		return nil, err
	}
	content, err := w.anyContent(desc, fields)
	if err != nil {
		return nil, err
	}
	if content != nil && !w.encoding {
		// Decoding merges the occurrences of a field. Start with an empty value, so that this type cannot apply to the
		// value of an earlier occurrence, which was checked as another type.
		fields = slices.Insert(fields, 0, wireField{number: 2, kind: protowire.BytesType})
	}
	w.cost += emptyCost(desc)
	known := false
	for _, f := range fields {
		field := w.declared(desc, f.number)
		switch known = known || field != nil; {
		case field == nil && w.encoding:
			dst, err = unwrapUnknown(dst, f.value)
		case field == nil && desc.Fields().ByNumber(unknownNumber) == nil:
			err = fmt.Errorf("%s has no field number %d", desc.FullName(), f.number)
		case field == nil:
			w.cost += messageCost + 2*len(f.raw)
			dst, err = wrapUnknown(dst, f.raw)
		case f.kind != wireType(field) && (f.kind != protowire.BytesType || !field.IsList() || field.Message() != nil):
			err = fmt.Errorf("field %s is declared as %s, but the data has another type", field.FullName(), field.Kind())
		case field.Message() != nil:
			dst, err = w.nested(dst, field.Message(), f, depth)
		case content != nil && field.Name() == "value":
			w.cost += len(f.value) // Each level of Any has its own copy.
			dst, err = w.nested(dst, content, f, depth)
		default:
			w.cost += scalarCost(field, f)
			dst = append(dst, f.raw...)
		}
		if err != nil {
			return nil, err
		} else if w.cost > decodedBytesMax {
			return nil, errSize
		}
	}
	if depth == 0 && len(fields) > 0 && !known && !w.encoding {
		return nil, errors.New("the data has none of the type's fields")
	}
	return dst, nil
}

// nested appends a field whose value is a message.
func (w *rewriter) nested(dst []byte, desc protoreflect.MessageDescriptor, f wireField, depth int) ([]byte, error) {
	dst = protowire.AppendTag(dst, f.number, f.kind)
	start := len(dst)
	dst, err := w.message(dst, desc, f.value, depth+1)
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

// anyContent returns the type of the message in an Any, or nil if desc is another type.
func (w *rewriter) anyContent(desc protoreflect.MessageDescriptor, fields []wireField) (protoreflect.MessageDescriptor, error) {
	if desc.FullName() != "google.protobuf.Any" || len(fields) == 0 {
		return nil, nil
	}
	var url []byte
	for _, f := range fields {
		if f.number == 1 {
			url = f.value
		}
	}
	if len(url) == 0 {
		return nil, errors.New("a google.protobuf.Any has no type")
	}
	content, err := w.types.FindMessageByURL(string(url))
	if err != nil {
		return nil, err
	}
	return content.Descriptor(), nil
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
	cost, fields := messageCost, desc.Fields()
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
		if rest = rest[n:]; field.Enum() != nil {
			if value := field.Enum().Values().ByNumber(protoreflect.EnumNumber(number)); value != nil {
				cost += len(value.Name())
			}
		}
	}
	return cost
}

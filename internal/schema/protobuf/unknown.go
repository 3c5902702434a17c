package protobuf

import (
	"encoding/base64"
	"errors"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/structpb"
)

// protojson drops the fields that a schema does not declare, so editing a record would lose them. To keep them, every
// compiled type gets one more field, which lists them in base64. No schema may use its number. Its type is ListValue
// because, unlike a repeated field, that is omitted from JSON when absent.
const (
	unknownName     = "_unknown_fields"
	unknownNumber   = protowire.FirstReservedNumber
	unknownTypePath = "google/protobuf/struct.proto"
)

// The type without fields that stands for the content of an Any whose type is not in the schema.
const (
	opaquePath = "ottla/internal/opaque.proto"
	opaqueName = "ottla.internal.Opaque"
)

// resolver finds the types of extensions and of Any values.
type resolver struct{ *dynamicpb.Types }

func (r resolver) FindMessageByURL(url string) (protoreflect.MessageType, error) {
	if found, err := r.Types.FindMessageByURL(url); err == nil {
		return found, nil
	}
	return r.FindMessageByName(opaqueName)
}

// addUnknownField declares the field unknownName, and removes its number from the ranges that would conflict.
func addUnknownField(message *descriptorpb.DescriptorProto, editions bool) {
	if message.Options.GetMapEntry() {
		return
	}
	const number = int32(unknownNumber)
	field := &descriptorpb.FieldDescriptorProto{
		Name:     new(unknownName),
		JsonName: new(unknownName),
		Number:   new(number),
		TypeName: new(".google.protobuf.ListValue"),
		Label:    descriptorpb.FieldDescriptorProto_LABEL_OPTIONAL.Enum(),
	}
	if editions {
		field.Options = &descriptorpb.FieldOptions{
			Features: &descriptorpb.FeatureSet{MessageEncoding: descriptorpb.FeatureSet_LENGTH_PREFIXED.Enum()},
		}
	}
	// A range that contains the number is split around it.
	var ranges []*descriptorpb.DescriptorProto_ExtensionRange
	for _, r := range message.ExtensionRange {
		if r.GetStart() < number {
			ranges = append(ranges, &descriptorpb.DescriptorProto_ExtensionRange{
				Start: r.Start,
				End:   new(min(r.GetEnd(), number)),
			})
		}
		if r.GetEnd() > number+1 {
			ranges = append(ranges, &descriptorpb.DescriptorProto_ExtensionRange{
				Start: new(max(r.GetStart(), number+1)),
				End:   r.End,
			})
		}
	}
	message.Field = append(message.Field, field)
	message.ExtensionRange = ranges
	message.ReservedRange = nil
}

// wrapUnknown appends the field unknownName with one element, the encoded field raw. Decoding merges such fields.
func wrapUnknown(dst, raw []byte) ([]byte, error) {
	element := structpb.NewStringValue(base64.StdEncoding.EncodeToString(raw))
	list, err := proto.Marshal(&structpb.ListValue{Values: []*structpb.Value{element}})
	return protowire.AppendBytes(protowire.AppendTag(dst, unknownNumber, protowire.BytesType), list), err
}

// unwrapUnknown appends the fields that are listed in the value of the field unknownName.
func unwrapUnknown(dst, value []byte) ([]byte, error) {
	var list structpb.ListValue
	if err := proto.Unmarshal(value, &list); err != nil {
		return nil, err
	}
	for _, element := range list.Values {
		raw, err := base64.StdEncoding.DecodeString(element.GetStringValue())
		if _, _, n := protowire.ConsumeField(raw); err != nil || n != len(raw) {
			return nil, errors.New("field " + unknownName + ": each element must be one encoded field in base64")
		}
		dst = append(dst, raw...)
	}
	return dst, nil
}

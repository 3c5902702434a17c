package protobuf

import (
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Definition is a file as a schema registry needs it. Unlike Files, it keeps services and options, and need not have a
// message type. It is immutable.
type Definition struct {
	file   *descriptorpb.FileDescriptorProto // as it was written, but with full type names
	linked protoreflect.FileDescriptor
	isText bool // and not a descriptor
}

// Define is like Compile, but returns the definition of the file main.
func Define(ctx context.Context, main string, sources map[string]string) (_ *Definition, err error) {
	defer recoverInvalid(&err)
	c, err := newCompiler()
	if err != nil {
		return nil, err
	}
	d := &Definition{isText: !IsDescriptor(sources[main])}
	c.parsed = func(file *descriptorpb.FileDescriptorProto) {
		if file.GetName() == main {
			d.file = proto.CloneOf(file)
		}
	}
	if err := c.add(ctx, sourceMap(sources), main); err != nil {
		return nil, err
	}
	if d.linked, err = c.registry.FindFileByPath(c.standIn(main)); err != nil {
		return nil, err
	}
	d.file.SourceCodeInfo = nil
	return d, walk.DescriptorProtos(d.file, c.complete)
}

// complete gives an element of a linked file the form that protoc would give it.
func (c *compiler) complete(name protoreflect.FullName, element proto.Message) error {
	typeOf := func(name protoreflect.FullName) descriptorpb.FieldDescriptorProto_Type {
		switch desc, _ := c.registry.FindDescriptorByName(name); desc.(type) {
		case protoreflect.MessageDescriptor:
			return descriptorpb.FieldDescriptorProto_TYPE_MESSAGE
		case protoreflect.EnumDescriptor:
			return descriptorpb.FieldDescriptorProto_TYPE_ENUM
		}
		return 0
	}
	isType := func(name protoreflect.FullName) bool { return typeOf(name) != 0 }
	switch e := element.(type) {
	case *descriptorpb.DescriptorProto:
		// Serializers that read text do not count the entry types of map fields, so those must not shift other types.
		var declared, entries []*descriptorpb.DescriptorProto
		for _, nested := range e.NestedType {
			if c.implicit[name.Append(protoreflect.Name(nested.GetName()))] {
				entries = append(entries, nested)
			} else {
				declared = append(declared, nested)
			}
		}
		e.NestedType = append(declared, entries...)
	case *descriptorpb.MethodDescriptorProto:
		qualify(e.InputType, name, isType)
		qualify(e.OutputType, name, isType)
	case *descriptorpb.FieldDescriptorProto:
		qualify(e.TypeName, name, isType)
		qualify(e.Extendee, name, isType)
		if kind := typeOf(protoreflect.FullName(strings.TrimPrefix(e.GetTypeName(), "."))); e.Type == nil && kind != 0 {
			e.Type = &kind
		}
		takeFieldOptions(e)
	}
	return nil
}

// takeFieldOptions removes default and json_name from the options of a field, because a descriptor has fields for them.
func takeFieldOptions(f *descriptorpb.FieldDescriptorProto) {
	if f.Options == nil {
		return
	}
	for _, option := range f.Options.UninterpretedOption {
		if optionName(option) != "default" {
			continue
		}
		switch f.GetType() {
		case descriptorpb.FieldDescriptorProto_TYPE_STRING:
			f.DefaultValue = new(string(option.StringValue))
		case descriptorpb.FieldDescriptorProto_TYPE_BYTES:
			f.DefaultValue = new(escape(string(option.StringValue)))
		default:
			f.DefaultValue = new(optionValue(option))
		}
	}
	isTaken := func(o *descriptorpb.UninterpretedOption) bool {
		return optionName(o) == "default" || optionName(o) == "json_name"
	}
	f.Options.UninterpretedOption = slices.DeleteFunc(f.Options.UninterpretedOption, isTaken)
}

// Descriptor returns the file as a FileDescriptorProto in base64. Of the options of a text, it has only those that
// affect the encoding.
func (d *Definition) Descriptor() (string, error) {
	file := proto.CloneOf(d.file)
	file.Name = new("default") // as in Confluent's registry; clients rename the files that they import
	dropUninterpreted(file.ProtoReflect())
	raw, err := proto.MarshalOptions{Deterministic: true}.Marshal(file)
	if err != nil {
		return "", fmt.Errorf("failed to encode the descriptor: %w", err)
	}
	return base64.StdEncoding.EncodeToString(raw), nil
}

func dropUninterpreted(m protoreflect.Message) {
	m.Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		if field.Name() == "uninterpreted_option" {
			m.Clear(field)
			return true
		}
		if field.Message() == nil { // A scalar contains no options.
			return true
		}
		if field.IsList() {
			for i := range value.List().Len() {
				dropUninterpreted(value.List().Get(i).Message())
			}
		} else {
			dropUninterpreted(value.Message())
		}
		return true
	})
}

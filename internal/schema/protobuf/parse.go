package protobuf

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// nameBytesMax limits a full name, which is repeated in the names of all its members.
const nameBytesMax = 512

var errLongName = fmt.Errorf("a name has more than %d bytes", nameBytesMax)

// explicitEntry replaces the name of the option map_entry. The parser rejects that option, but Confluent's registry
// writes it when it converts a descriptor to text.
const explicitEntry = "explicit_map_entry"

// parse reads a file, and returns its descriptor with unresolved type names.
func (c *compiler) parse(src source, path string) (*descriptorpb.FileDescriptorProto, error) {
	text, err := src.read(path)
	c.bytes += len(text)
	switch {
	case err != nil:
		return nil, err
	case len(text) > fileBytesMax:
		return nil, fmt.Errorf("%s has more than %d bytes", path, fileBytesMax)
	case c.bytes > sourceBytesMax:
		return nil, fmt.Errorf("the files of the schema have more than %d bytes", sourceBytesMax)
	}
	raw, isDescriptor := decodeBase64(text)
	if !isDescriptor {
		return c.parseText(path, text)
	}
	file, err := c.meter.decodeDescriptor(raw)
	if errors.Is(err, ErrTooLarge) || errors.Is(err, errDepth) {
		return nil, err
	} else if err != nil {
		return nil, fmt.Errorf("%s is neither .proto text nor a file descriptor: %s", path, reason(err))
	}
	file.Name = &path
	return file, c.meter.addNames(file)
}

// decodeBase64 reports false for .proto text, because every declaration has a semicolon or a brace.
func decodeBase64(text string) ([]byte, bool) {
	raw, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text))
	return raw, err == nil
}

// IsDescriptor reports whether a file is given as base64, and not as text.
func IsDescriptor(text string) bool {
	_, is := decodeBase64(text)
	return is
}

func (c *compiler) parseText(path, text string) (*descriptorpb.FileDescriptorProto, error) {
	if err := c.meter.addText(text); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	tree, err := parser.Parse(path, strings.NewReader(splitReserved(text)), reporter.NewHandler(nil))
	if err != nil {
		return nil, errors.New(reason(err))
	}
	if err := prepare(tree, 0); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	result, err := parser.ResultFromAST(tree, true, reporter.NewHandler(reporter.NewReporter(ignoreAliases, nil)))
	if err != nil && !errors.Is(err, reporter.ErrInvalidSource) { // That error means that all reports were ignored.
		return nil, errors.New(reason(err))
	}
	file := result.FileDescriptorProto()
	if err := c.meter.addNames(file); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	err = walk.DescriptorProtos(file, func(name protoreflect.FullName, element proto.Message) error {
		switch element := element.(type) {
		case *descriptorpb.DescriptorProto:
			if element.Options.GetMapEntry() {
				c.implicit[name] = true
			}
			return interpret(element.Options)
		case *descriptorpb.EnumDescriptorProto:
			allowAliases(element)
			return interpret(element.Options)
		case *descriptorpb.FieldDescriptorProto:
			for _, option := range element.Options.GetUninterpretedOption() {
				if optionName(option) == "json_name" {
					element.JsonName = new(string(option.StringValue))
				}
			}
			return interpret(element.Options)
		}
		return nil
	})
	if err = errors.Join(err, interpret(file.Options)); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return file, nil
}

// prepare checks the limits of a syntax tree, before recursive code reads it. It also renames the option map_entry.
func prepare(node ast.Node, depth int) error {
	if depth > depthMax {
		return errDepth
	}
	switch node := node.(type) {
	case ast.IdentValueNode:
		if len(node.AsIdentifier()) > nameBytesMax {
			return errLongName
		}
	case *ast.OptionNameNode:
		if name, ok := node.Parts[0].Name.(*ast.IdentNode); ok && name.Val == "map_entry" {
			name.Val = explicitEntry
		}
	case ast.CompositeNode:
		for _, child := range node.Children() {
			if err := prepare(child, depth+1); err != nil {
				return err
			}
		}
	}
	return nil
}

// interpret applies the options that affect the encoding of messages or the validity of the file, and ignores the rest.
func interpret(options interface {
	proto.Message
	GetUninterpretedOption() []*descriptorpb.UninterpretedOption
}) error {
	for _, option := range options.GetUninterpretedOption() {
		var text string
		name := optionName(option)
		value := option.GetIdentifierValue()
		switch feature, isFeature := strings.CutPrefix(name, "features."); {
		case isFeature:
			text = "features {" + feature + ":" + value + "}"
		case name == "features":
			text = "features {" + option.GetAggregateValue() + "}"
		case name == explicitEntry:
			text = "map_entry:" + value
		case name == "packed":
			text = name + ":" + value
		default:
			continue
		}
		parsed := options.ProtoReflect().New().Interface()
		if prototext.Unmarshal([]byte(text), parsed) != nil {
			return fmt.Errorf("invalid option %s", shorten(text))
		}
		proto.Merge(options, parsed)
	}
	return nil
}

// optionName returns the name of a standard option, or "" for a custom one.
func optionName(option *descriptorpb.UninterpretedOption) string {
	var parts []string
	for _, part := range option.Name {
		if part.GetIsExtension() {
			return ""
		}
		parts = append(parts, part.GetNamePart())
	}
	return strings.Join(parts, ".")
}

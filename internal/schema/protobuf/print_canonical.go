package protobuf

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/types/descriptorpb"
)

// This file gives options one spelling, without knowing their types. A file may have "(rules).min = 1" where Java's
// serializer sends "(shop.rules) = { min: 1 }".

// optionFields holds the values of each field of a message. The options of an element are such a message.
type optionFields map[string][]optionNode

// optionNode is a message if fields is not nil, and otherwise a scalar.
type optionNode struct {
	scalar string
	fields optionFields
}

// unprinted lists the standard options that Java's serializer does not print.
var unprinted = []string{
	"lazy", "unverified_lazy", "weak", "message_set_wire_format", "deprecated_legacy_json_field_conflicts",
}

// canonicalBytesMax limits the options of one element that get a canonical spelling, because their tree takes far more
// memory than their text. Larger ones are compared as they are written.
const canonicalBytesMax = 32 << 10

// canonicalOptions returns the options of a text as "NAME = VALUES", sorted by name.
func (p *printer) canonicalOptions(options []*descriptorpb.UninterpretedOption) (out []string) {
	if len(options) == 0 {
		return nil
	}
	if written := writtenOptions(options); len(strings.Join(written, "")) > canonicalBytesMax {
		return written
	}
	all := optionFields{}
	for _, option := range options {
		fields := all
		last := len(option.Name) - 1
		for _, part := range option.Name[:last] {
			fields = fields.message(p.fieldName(part.GetNamePart(), part.GetIsExtension()))
		}
		name := p.fieldName(option.Name[last].GetNamePart(), option.Name[last].GetIsExtension())
		p.addValue(fields, name, parsedValue(option))
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if p.Compiled && slices.Contains(unprinted, name) {
			continue
		}
		var line strings.Builder
		line.WriteString(name + " =")
		p.writeValues(&line, all[name])
		out = append(out, line.String())
	}
	return out
}

// message returns the fields of the message in a field, which it adds if necessary.
func (f optionFields) message(name string) optionFields {
	if len(f[name]) == 0 || f[name][0].fields == nil {
		f[name] = slices.Insert(f[name], 0, optionNode{fields: optionFields{}})
	}
	return f[name][0].fields
}

// fieldName returns the name of a field. That of an extension loses the parts that the file's package makes optional.
func (p *printer) fieldName(name string, isExtension bool) string {
	if !isExtension {
		return name
	}
	name = strings.TrimPrefix(name, ".")
	for part := range strings.SplitSeq(p.file.GetPackage(), ".") {
		name = strings.TrimPrefix(name, part+".")
	}
	return "(" + name + ")"
}

// parsedValue returns the value of an option as ast.ValueNode.Value does.
func parsedValue(option *descriptorpb.UninterpretedOption) any {
	switch {
	case option.DoubleValue != nil:
		return option.GetDoubleValue()
	case option.AggregateValue != nil:
		// The parser has kept only the tokens.
		text := "option o = " + optionValue(option) + ";"
		if new(meter).addText(text) != nil { // A descriptor can have any text here.
			break
		}
		if file, err := parser.Parse("", strings.NewReader(text), reporter.NewHandler(nil)); err == nil {
			if parsed, is := file.Decls[0].(*ast.OptionNode); is {
				return parsed.Val.Value()
			}
		}
	}
	return ast.Identifier(optionValue(option))
}

// addValue adds a value to a field. A list counts as its elements.
func (p *printer) addValue(to optionFields, name string, value any) {
	var node optionNode
	switch value := value.(type) {
	case []ast.ValueNode:
		for _, element := range value {
			p.addValue(to, name, element.Value())
		}
		return
	case []*ast.MessageFieldNode:
		node.fields = optionFields{}
		for _, field := range value {
			inner := p.fieldName(string(field.Name.Name.AsIdentifier()), field.Name.Open != nil)
			p.addValue(node.fields, inner, field.Val.Value())
		}
	case string:
		node.scalar = `"` + escape(value) + `"`
	case float64:
		node.scalar = canonicalFloat(value)
	default:
		node.scalar = fmt.Sprint(value)
	}
	to[name] = append(to[name], node)
}

func (p *printer) writeValues(out *strings.Builder, values []optionNode) {
	for _, value := range values {
		if value.fields == nil {
			out.WriteString(" " + value.scalar)
			continue
		}
		out.WriteString(" {")
		for _, name := range slices.Sorted(maps.Keys(value.fields)) {
			if p.Compiled && isZero(value.fields[name]) { // A compiler drops it, unless the field has presence.
				continue
			}
			out.WriteString(" " + name + ":")
			p.writeValues(out, value.fields[name])
		}
		out.WriteString(" }")
	}
}

func isZero(values []optionNode) bool {
	return len(values) == 1 && slices.Contains([]string{"0", "false", `""`}, values[0].scalar)
}

// canonicalFloat spells a whole number like an integer.
func canonicalFloat(f float64) string {
	if f == math.Trunc(f) && math.Abs(f) <= math.MaxUint64 {
		return strconv.FormatFloat(f, 'f', 0, 64)
	}
	return strings.TrimPrefix(strings.ToLower(strconv.FormatFloat(f, 'g', -1, 64)), "+")
}

// canonicalDefault returns the default of a field. A compiler rounds a floating-point number, and spells it anew.
func canonicalDefault(f *fieldProto) string {
	bits := 64
	if f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_FLOAT {
		bits = 32
	} else if f.GetType() != descriptorpb.FieldDescriptorProto_TYPE_DOUBLE {
		return f.GetDefaultValue()
	}
	value, err := strconv.ParseFloat(f.GetDefaultValue(), bits)
	if err != nil {
		return f.GetDefaultValue()
	}
	return canonicalFloat(value)
}

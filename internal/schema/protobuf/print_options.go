package protobuf

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// optionsProto is the options of any element. The pointer in it may be nil.
type optionsProto interface {
	proto.Message
	GetUninterpretedOption() []*descriptorpb.UninterpretedOption
}

// options returns each option as "NAME = VALUE". A text has them uninterpreted, and a descriptor in fields.
func (p *printer) options(of optionsProto) (out []string) {
	if p.Canonical && p.isText {
		out = p.canonicalOptions(of.GetUninterpretedOption())
	} else {
		out = writtenOptions(of.GetUninterpretedOption())
	}
	if len(out) == 0 || p.Bare {
		out = appendOptions(nil, "", of.ProtoReflect())
	}
	out = slices.DeleteFunc(out, func(option string) bool {
		name, _, _ := strings.Cut(option, " ")
		return name == "map_entry" || name == explicitEntry || (p.Bare && !strings.HasPrefix(name, "features."))
	})
	// The values of a repeated option keep their order.
	return ordered(p, out, func(a, b string) int {
		return strings.Compare(a[:strings.Index(a, " =")], b[:strings.Index(b, " =")])
	})
}

func writtenOptions(options []*descriptorpb.UninterpretedOption) (out []string) {
	for _, option := range options {
		var parts []string
		for _, part := range option.Name {
			if part.GetIsExtension() {
				parts = append(parts, "("+part.GetNamePart()+")")
			} else {
				parts = append(parts, part.GetNamePart())
			}
		}
		out = append(out, strings.Join(parts, ".")+" = "+optionValue(option))
	}
	return out
}

// appendOptions appends the fields of m that are set, except lists of messages, which only tools use.
func appendOptions(out []string, prefix string, m protoreflect.Message) []string {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		if !m.Has(field) || (field.IsList() && field.Message() != nil) {
			continue
		}
		name := prefix + string(field.Name())
		switch {
		case field.IsList():
			list := m.Get(field).List()
			for k := range list.Len() {
				out = append(out, name+" = "+scalarText(field, list.Get(k)))
			}
		case field.Message() != nil:
			out = appendOptions(out, name+".", m.Get(field).Message())
		default:
			out = append(out, name+" = "+scalarText(field, m.Get(field)))
		}
	}
	return out
}

func scalarText(field protoreflect.FieldDescriptor, value protoreflect.Value) string {
	if field.Kind() == protoreflect.StringKind {
		return `"` + escape(value.String()) + `"`
	}
	if field.Enum() != nil {
		if known := field.Enum().Values().ByNumber(value.Enum()); known != nil {
			return string(known.Name())
		}
	}
	return value.String()
}

func optionValue(o *descriptorpb.UninterpretedOption) string {
	switch {
	case o.IdentifierValue != nil:
		return o.GetIdentifierValue()
	case o.PositiveIntValue != nil:
		return fmt.Sprint(o.GetPositiveIntValue())
	case o.NegativeIntValue != nil:
		return fmt.Sprint(o.GetNegativeIntValue())
	case o.DoubleValue != nil:
		return strings.TrimPrefix(strings.ToLower(strconv.FormatFloat(o.GetDoubleValue(), 'g', -1, 64)), "+")
	case o.AggregateValue != nil:
		return "{ " + o.GetAggregateValue() + " }"
	}
	return `"` + escape(string(o.StringValue)) + `"`
}

// escape returns the content of a string literal, in ASCII.
func escape(text string) string {
	var out []byte
	for _, c := range []byte(text) {
		switch {
		case c == '"' || c == '\\':
			out = append(out, '\\', c)
		case c < ' ' || c > '~':
			out = fmt.Appendf(out, `\%03o`, c)
		default:
			out = append(out, c)
		}
	}
	return string(out)
}

func (p *printer) optionLines(of optionsProto) {
	for _, option := range p.options(of) {
		p.line("option %s;", option)
	}
}

func bracketed(options []string) string {
	if len(options) == 0 {
		return ""
	}
	return " [" + strings.Join(options, ", ") + "]"
}

// defaultText returns the default of a field that has one, as a file declares it.
func (p *printer) defaultText(f *fieldProto) string {
	value := f.GetDefaultValue()
	switch {
	case f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_STRING:
		return `"` + escape(value) + `"`
	case f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_BYTES: // a descriptor has it escaped
		return `"` + value + `"`
	case p.Canonical || p.Bare:
		return canonicalDefault(f)
	}
	return value
}

func (p *printer) fieldOptions(f *fieldProto) string {
	var out []string
	if f.DefaultValue != nil {
		out = append(out, "default = "+p.defaultText(f))
	}
	if f.JsonName != nil && f.Extendee == nil && !p.Bare && f.GetJsonName() != defaultJSONName(f.GetName()) {
		out = append(out, `json_name = "`+escape(f.GetJsonName())+`"`)
	}
	return bracketed(append(out, p.options(f.Options)...))
}

func defaultJSONName(field string) string {
	words := strings.Split(field, "_")
	for i, word := range words {
		if i > 0 && word != "" {
			words[i] = strings.ToUpper(word[:1]) + word[1:]
		}
	}
	return strings.Join(words, "")
}

package protobuf

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Style selects the form of Definition.Text.
type Style struct {
	Sorted bool // sort imports, options, fields and enum values. Types keep their order, which data uses.
	Bare   bool // omit the options that do not change the meaning of data
	// Maps moves the entry types of maps after all other types, which changes the message indexes of those.
	Maps bool
	// Canonical gives each option one spelling. The result is only for comparisons, and is not valid .proto text.
	Canonical bool
	// Compiled, with Canonical, omits what is lost when Java's serializer prints the descriptor of a compiled file.
	Compiled bool
}

type (
	messageProto = descriptorpb.DescriptorProto
	fieldProto   = descriptorpb.FieldDescriptorProto
)

type printer struct {
	Style
	file   *descriptorpb.FileDescriptorProto
	isText bool
	out    strings.Builder
	depth  int
	// grouped has the types that were printed as groups. Many fields of a descriptor may share one, and printing it for
	// each would take exponential time.
	grouped map[*messageProto]bool
}

// Text returns the file as .proto text without comments. A descriptor loses its custom options, whose types are
// unknown.
func (d *Definition) Text(style Style) string {
	p := &printer{Style: style, file: d.file, isText: d.isText, grouped: map[*messageProto]bool{}}
	f := d.file
	if f.GetSyntax() == "editions" {
		p.line("edition = %q;", strings.TrimPrefix(f.GetEdition().String(), "EDITION_"))
	} else {
		p.line("syntax = %q;", cmp.Or(f.GetSyntax(), "proto2"))
	}
	if f.GetPackage() != "" {
		p.line("package %s;", f.GetPackage())
	}
	var imports, public []string
	for i, name := range f.Dependency {
		if slices.Contains(f.PublicDependency, int32(i)) {
			public = append(public, fmt.Sprintf(`import public "%s";`, escape(name)))
		} else {
			imports = append(imports, fmt.Sprintf(`import "%s";`, escape(name)))
		}
	}
	for _, line := range ordered(p, append(imports, public...), strings.Compare) {
		p.line("%s", line)
	}
	p.optionLines(f.Options)
	for _, m := range f.MessageType {
		if !isGroup(m, f.Extension) {
			p.block("message "+m.GetName(), func() { p.message(m, f.GetPackage()) })
		}
	}
	p.enums(f.EnumType)
	p.extensions(f.Extension, f.MessageType, f.GetPackage())
	for _, s := range f.Service {
		p.block("service "+s.GetName(), func() { p.service(s) })
	}
	return p.out.String()
}

// ordered returns items, or a sorted copy if the style asks for that.
func ordered[T any](p *printer, items []T, compare func(a, b T) int) []T {
	if p.Sorted {
		return slices.SortedStableFunc(slices.Values(items), compare)
	}
	return items
}

func byNumber[T interface{ GetNumber() int32 }](a, b T) int {
	return cmp.Compare(a.GetNumber(), b.GetNumber())
}

func byStart[T interface{ GetStart() int32 }](a, b T) int {
	return cmp.Compare(a.GetStart(), b.GetStart())
}

func (p *printer) line(format string, args ...any) {
	fmt.Fprintf(&p.out, strings.Repeat("  ", p.depth)+format+"\n", args...)
}

func (p *printer) block(head string, body func()) {
	if p.depth == 0 {
		p.line("")
	}
	p.line("%s {", head)
	p.depth++
	body()
	p.depth--
	p.line("}")
}

func lastName(name string) string { return name[strings.LastIndex(name, ".")+1:] }

// isGroup reports whether a field declares m in the syntax of a group.
func isGroup(m *messageProto, fields []*fieldProto) bool {
	return slices.ContainsFunc(fields, func(f *fieldProto) bool {
		return f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP && lastName(f.GetTypeName()) == m.GetName()
	})
}

// mapEntries returns the entry types among the nested types of the message name, by full name, if map fields can
// declare them. That is not so if they precede another type: readers of text do not count them, and would find that
// type at another index.
func mapEntries(types []*messageProto, name string) map[string]*messageProto {
	entries := map[string]*messageProto{}
	for _, nested := range types {
		if nested.Options.GetMapEntry() && len(nested.Field) == 2 {
			entries["."+name+"."+nested.GetName()] = nested
		} else if len(entries) > 0 {
			return nil
		}
	}
	return entries
}

func (p *printer) message(m *messageProto, scope string) {
	name := strings.TrimPrefix(scope+"."+m.GetName(), ".")
	types := p.nestedTypes(m)
	entries := mapEntries(types, name)
	oneofs := map[int32][]*fieldProto{}
	fields := ordered(p, m.Field, byNumber)
	if p.Bare {
		entries = nil // Karapace stores the map of a descriptor as a repeated message, which has the same encoding.
	} else if m.Options.GetMapEntry() {
		p.line("option map_entry = true;")
	}
	p.optionLines(m.Options)
	var groups []*fieldProto
	for _, f := range slices.Concat(fields, m.Extension) {
		if f.OneofIndex != nil && !f.GetProto3Optional() {
			oneofs[f.GetOneofIndex()] = append(oneofs[f.GetOneofIndex()], f)
		}
		if f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP {
			groups = append(groups, f)
		}
	}
	for _, f := range fields {
		if entry := entries[f.GetTypeName()]; entry != nil {
			p.line("map<%s, %s> %s = %d%s;",
				typeName(entry.Field[0]), typeName(entry.Field[1]), f.GetName(), f.GetNumber(), p.fieldOptions(f))
		} else if f.OneofIndex == nil || f.GetProto3Optional() {
			p.field(f, m.NestedType, name)
		}
	}
	// Other registries store oneofs after the other fields, so their place must not distinguish two schemas.
	for _, f := range fields {
		if members := oneofs[f.GetOneofIndex()]; len(members) > 0 && members[0] == f {
			oneof := m.OneofDecl[f.GetOneofIndex()]
			p.block("oneof "+oneof.GetName(), func() {
				if !p.Compiled {
					p.optionLines(oneof.Options)
				}
				for _, member := range members {
					p.field(member, m.NestedType, name)
				}
			})
		}
	}
	for _, r := range ordered(p, m.ReservedRange, byStart) {
		p.line("reserved %s;", numbers(r.GetStart(), r.GetEnd()-1, int32(protowire.MaxValidNumber)))
	}
	p.reservedNames(m.ReservedName)
	for _, r := range ordered(p, m.ExtensionRange, byStart) {
		p.line("extensions %s;", numbers(r.GetStart(), r.GetEnd()-1, int32(protowire.MaxValidNumber)))
	}
	for _, nested := range types {
		if entries["."+name+"."+nested.GetName()] == nil && !isGroup(nested, groups) {
			p.block("message "+nested.GetName(), func() { p.message(nested, name) })
		}
	}
	p.enums(m.EnumType)
	p.extensions(m.Extension, m.NestedType, name)
}

// nestedTypes returns the message types of m in the order of the style.
func (p *printer) nestedTypes(m *messageProto) []*messageProto {
	if !p.Maps && !p.Bare {
		return m.NestedType
	}
	var declared, entries []*messageProto
	lookalikes := entryTypes(m)
	for _, nested := range m.NestedType {
		if nested.Options.GetMapEntry() || (p.Bare && lookalikes[nested]) {
			entries = append(entries, nested)
		} else {
			declared = append(declared, nested)
		}
	}
	slices.SortFunc(entries, func(a, b *messageProto) int { return strings.Compare(a.GetName(), b.GetName()) })
	return append(declared, entries...)
}

func numbers(first, last, highest int32) string {
	switch {
	case first == last:
		return fmt.Sprint(first)
	case last >= highest:
		return fmt.Sprint(first, " to max")
	}
	return fmt.Sprint(first, " to ", last)
}

func (p *printer) reservedNames(names []string) {
	for _, name := range ordered(p, names, strings.Compare) {
		if p.file.GetSyntax() != "editions" {
			name = `"` + escape(name) + `"`
		}
		p.line("reserved %s;", name)
	}
}

func typeName(f *fieldProto) string {
	return cmp.Or(f.GetTypeName(), strings.ToLower(strings.TrimPrefix(f.GetType().String(), "TYPE_")))
}

// field prints a field. siblings are the message types of its scope, one of which is the body of a group.
func (p *printer) field(f *fieldProto, siblings []*messageProto, scope string) {
	label := strings.ToLower(strings.TrimPrefix(f.GetLabel().String(), "LABEL_")) + " "
	isProto2 := cmp.Or(p.file.GetSyntax(), "proto2") == "proto2"
	if label == "optional " && !f.GetProto3Optional() && (!isProto2 || f.OneofIndex != nil) {
		label = ""
	}
	if f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP {
		i := slices.IndexFunc(siblings, func(m *messageProto) bool { return m.GetName() == lastName(f.GetTypeName()) })
		if i >= 0 && !p.grouped[siblings[i]] {
			p.grouped[siblings[i]] = true
			head := fmt.Sprintf("%sgroup %s = %d%s", label, siblings[i].GetName(), f.GetNumber(), p.fieldOptions(f))
			p.block(head, func() { p.message(siblings[i], scope) })
			return
		}
	}
	p.line("%s%s %s = %d%s;", label, typeName(f), f.GetName(), f.GetNumber(), p.fieldOptions(f))
}

func (p *printer) extensions(fields []*fieldProto, siblings []*messageProto, scope string) {
	if p.Sorted || p.Compiled { // Java groups them by the type that they extend.
		fields = slices.SortedStableFunc(slices.Values(fields), func(a, b *fieldProto) int {
			return cmp.Or(byNumber(a, b), strings.Compare(a.GetExtendee(), b.GetExtendee()))
		})
	}
	for _, f := range fields {
		p.block("extend "+f.GetExtendee(), func() { p.field(f, siblings, scope) })
	}
}

func (p *printer) enums(enums []*descriptorpb.EnumDescriptorProto) {
	byName := func(a, b *descriptorpb.EnumDescriptorProto) int { return strings.Compare(a.GetName(), b.GetName()) }
	for _, e := range ordered(p, enums, byName) {
		p.block("enum "+e.GetName(), func() {
			p.optionLines(e.Options)
			for _, v := range p.enumValues(e.Value) {
				p.line("%s = %d%s;", v.GetName(), v.GetNumber(), bracketed(p.options(v.Options)))
			}
			for _, r := range ordered(p, e.ReservedRange, byStart) {
				p.line("reserved %s;", numbers(r.GetStart(), r.GetEnd(), math.MaxInt32))
			}
			p.reservedNames(e.ReservedName)
		})
	}
}

// enumValues returns values in the order of the style. The first is the default, so it keeps its place, although it
// does not in Java's normal form.
func (p *printer) enumValues(values []*descriptorpb.EnumValueDescriptorProto) []*descriptorpb.EnumValueDescriptorProto {
	if p.Compiled {
		return ordered(p, values, func(a, b *descriptorpb.EnumValueDescriptorProto) int {
			return cmp.Or(byNumber(a, b), strings.Compare(a.GetName(), b.GetName()))
		})
	}
	first := min(1, len(values))
	return slices.Concat(values[:first], ordered(p, values[first:], byNumber))
}

func (p *printer) service(s *descriptorpb.ServiceDescriptorProto) {
	p.optionLines(s.Options)
	stream := map[bool]string{true: "stream "}
	for _, m := range s.Method {
		head := fmt.Sprintf("rpc %s(%s%s) returns (%s%s)", m.GetName(),
			stream[m.GetClientStreaming()], m.GetInputType(), stream[m.GetServerStreaming()], m.GetOutputType())
		if len(p.options(m.Options)) == 0 {
			p.line("%s;", head)
		} else {
			p.block(head, func() { p.optionLines(m.Options) })
		}
	}
}

// Package protobuf compiles .proto files, and converts their messages to and from JSON. It treats both schemas and data
// as untrusted. It does not use a schema registry, nor its framing of records.
package protobuf

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// Files is a set of compiled files. It is immutable, and safe for concurrent use.
type Files struct {
	main  protoreflect.FileDescriptor // the file to which indexes refer
	types resolver
	names []string
	// implicit holds the entry types that the source declares only through a map<K, V> field.
	implicit map[protoreflect.FullName]bool
	// hasDecimal reports whether the files declare the type decimalName.
	hasDecimal bool
}

// Message is a message type. It is safe for concurrent use.
type Message struct {
	files *Files
	desc  protoreflect.MessageDescriptor
	isRaw bool // one of rawTypes, inside of which there are no further raw values
}

// Names returns the sorted full names of the message types, without those of files that are only imported.
func (f *Files) Names() []string { return slices.Clone(f.names) }

// ByName returns a message type by its full name. The package may be omitted if the rest is unique.
func (f *Files) ByName(name string) (*Message, error) {
	name = strings.TrimPrefix(name, ".")
	if t, err := f.types.FindMessageByName(protoreflect.FullName(name)); err == nil && !t.Descriptor().IsMapEntry() {
		return &Message{files: f, desc: t.Descriptor()}, nil
	}
	matches := slices.DeleteFunc(f.Names(), func(full string) bool { return !strings.HasSuffix(full, "."+name) })
	switch len(matches) {
	case 0:
		return nil, fmt.Errorf("no message type is named %q; the types are: %s",
			name, shorten(strings.Join(f.names, ", ")))
	case 1:
		return f.ByName(matches[0])
	}
	return nil, fmt.Errorf("the message type %q is ambiguous: %s", name, shorten(strings.Join(matches, ", ")))
}

// ByIndex returns the message type at a path of indexes in the main file. An empty path means the first type.
//
// Like Confluent's deserializers, it counts the types that the schema declares, to which a map<K, V> field adds none.
// The writer may have counted in another form (see indexes.go), so if that finds no type, ByIndex counts all entry
// types, and then none.
func (f *Files) ByIndex(path []int) (*Message, error) { return f.byIndex(f.main, path) }

// InSameFile is like ByIndex for the file that declares m.
func (m *Message) InSameFile(path []int) (*Message, error) {
	return m.files.byIndex(m.desc.ParentFile(), path)
}

func (f *Files) byIndex(file protoreflect.FileDescriptor, path []int) (*Message, error) {
	if len(path) == 0 {
		path = []int{0}
	}
	none := func(protoreflect.MessageDescriptor) bool { return false }
	skips := []func(protoreflect.MessageDescriptor) bool{f.isImplicit, none, protoreflect.MessageDescriptor.IsMapEntry}
	for _, skip := range skips {
		if desc := typeAt(file.Messages(), path, skip); desc != nil && !desc.IsMapEntry() {
			return &Message{files: f, desc: desc}, nil
		}
	}
	return nil, fmt.Errorf("the schema has no message type at index %s", shorten(fmt.Sprint(path)))
}

func (f *Files) isImplicit(desc protoreflect.MessageDescriptor) bool {
	return f.implicit[desc.FullName()]
}

// typeAt follows a path that is not empty. It returns nil if there is no such type.
func typeAt(
	types protoreflect.MessageDescriptors, path []int, skip func(protoreflect.MessageDescriptor) bool,
) protoreflect.MessageDescriptor {
	counted := 0
	for i := range types.Len() {
		desc := types.Get(i)
		if skip(desc) {
			continue
		}
		switch {
		case counted != path[0]:
			counted++
		case len(path) == 1:
			return desc
		default:
			return typeAt(desc.Messages(), path[1:], skip)
		}
	}
	return nil
}

// Name returns the full name of the type.
func (m *Message) Name() string { return string(m.desc.FullName()) }

// Index returns the path for which ByIndex returns this type, or nil if the type is not in the main file.
func (m *Message) Index() []int {
	if m.desc.ParentFile() != m.files.main {
		return nil
	}
	var path []int
	for desc := m.desc; desc != nil; {
		index := desc.Index()
		parent, nested := desc.Parent().(protoreflect.MessageDescriptor)
		for i := 0; nested && i < desc.Index(); i++ {
			if m.files.isImplicit(parent.Messages().Get(i)) {
				index--
			}
		}
		path = slices.Insert(path, 0, index)
		desc = parent
	}
	return path
}

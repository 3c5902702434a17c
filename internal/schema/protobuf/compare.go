package protobuf

import (
	"context"
	"fmt"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// comparedPairsMax limits the pairs of types in a comparison. Types with one name in many packages can multiply them.
const comparedPairsMax = 100_000

// Compare calls report for each reason why reader cannot read the data of writer. The rules are those of the language
// guide for updating a message type. The text calls the two files {reader} and {writer}.
func Compare(ctx context.Context, reader, writer *Definition, report func(path, rule, text string)) error {
	if r, w := reader.linked.Package(), writer.linked.Package(); r != w {
		report("", "PACKAGE_CHANGED", fmt.Sprintf("the package is %q in {reader}, but %q in {writer}", r, w))
		return nil
	}
	c := comparison{report: report, seen: map[[2]protoreflect.MessageDescriptor]bool{}}
	c.addTypes(reader.linked.Messages(), writer.linked.Messages())
	for ; len(c.queue) > 0 && ctx.Err() == nil; c.queue = c.queue[1:] {
		if len(c.seen) > comparedPairsMax {
			return fmt.Errorf("the comparison exceeds the limit of %d pairs of types", comparedPairsMax)
		}
		c.message(c.queue[0][0], c.queue[0][1])
	}
	return ctx.Err()
}

type comparison struct {
	report func(path, rule, text string)
	seen   map[[2]protoreflect.MessageDescriptor]bool
	queue  [][2]protoreflect.MessageDescriptor // the reader's and the writer's
}

func (c *comparison) add(r, w protoreflect.MessageDescriptor) {
	if pair := [2]protoreflect.MessageDescriptor{r, w}; !c.seen[pair] {
		c.seen[pair] = true
		c.queue = append(c.queue, pair)
	}
}

// addTypes pairs the declared types. Any of them may be the type of a record.
func (c *comparison) addTypes(r, w protoreflect.MessageDescriptors) {
	for i := range w.Len() {
		old := w.Get(i)
		if old.IsMapEntry() { // It belongs to a map field, and is not a declared type.
			continue
		}
		if same := r.ByName(old.Name()); same == nil {
			c.report("", "MESSAGE_REMOVED",
				fmt.Sprintf("{reader} lacks the message type %s of {writer}", old.FullName()))
		} else {
			c.add(same, old)
			c.addTypes(same.Messages(), old.Messages())
		}
	}
}

func (c *comparison) problem(f protoreflect.FieldDescriptor, rule, format string, args ...any) {
	c.report(string(f.FullName()), rule, fmt.Sprintf(format, args...))
}

// oneofOf returns the oneof that the source declares for f, or nil.
func oneofOf(f protoreflect.FieldDescriptor) protoreflect.OneofDescriptor {
	if oneof := f.ContainingOneof(); oneof != nil && !oneof.IsSynthetic() {
		return oneof
	}
	return nil
}

func (c *comparison) message(r, w protoreflect.MessageDescriptor) {
	first := map[protoreflect.OneofDescriptor]protoreflect.FieldDescriptor{} // the writer's first field of each oneof
	for i := range r.Fields().Len() {
		f := r.Fields().Get(i)
		old := w.Fields().ByNumber(f.Number())
		if f.Cardinality() == protoreflect.Required && (old == nil || old.Cardinality() != protoreflect.Required) {
			c.problem(f, "REQUIRED_FIELD_ADDED", "{reader} requires this field, but {writer} does not")
		}
		if old == nil || f.Number() == unknownNumber {
			continue
		}
		c.field(f, old)
		oneof := oneofOf(f)
		if oneof == nil {
			continue
		}
		switch {
		case first[oneof] == nil:
			first[oneof] = old
		case oneofOf(old) == nil || oneofOf(old) != oneofOf(first[oneof]):
			c.problem(f, "FIELD_MOVED_TO_ONEOF", "{reader} has this field in a oneof with %s, but {writer} can set both", first[oneof].Name())
		}
	}
	kept := keptOneofs(r, w)
	for i := range w.Fields().Len() {
		old := w.Fields().Get(i)
		switch f := r.Fields().ByNumber(old.Number()); {
		case f == nil && old.Cardinality() == protoreflect.Required:
			c.problem(old, "REQUIRED_FIELD_REMOVED", "{reader} lacks this field, which {writer} requires")
		case f == nil && kept[oneofOf(old)]:
			c.problem(old, "ONEOF_FIELD_REMOVED", "the oneof %s has this field in {writer}, but not in {reader}", oneofOf(old).Name())
		}
	}
}

// keptOneofs returns the oneofs of w of which r has the name or a member. Records do not have the name, so a oneof
// that is renamed is still the same. One that is removed as a whole is like any removed field.
func keptOneofs(r, w protoreflect.MessageDescriptor) map[protoreflect.OneofDescriptor]bool {
	kept := map[protoreflect.OneofDescriptor]bool{}
	for i := range w.Fields().Len() {
		old := w.Fields().Get(i)
		oneof := oneofOf(old)
		if oneof == nil {
			continue
		}
		if r.Oneofs().ByName(oneof.Name()) != nil || r.Fields().ByNumber(old.Number()) != nil {
			kept[oneof] = true
		}
	}
	return kept
}

// encodings maps each kind to the first of those that can read each other's values.
var encodings = map[protoreflect.Kind]protoreflect.Kind{
	protoreflect.Int32Kind: protoreflect.Int32Kind, protoreflect.Int64Kind: protoreflect.Int32Kind,
	protoreflect.Uint32Kind: protoreflect.Int32Kind, protoreflect.Uint64Kind: protoreflect.Int32Kind,
	protoreflect.BoolKind: protoreflect.Int32Kind, protoreflect.EnumKind: protoreflect.Int32Kind,
	protoreflect.Sint32Kind: protoreflect.Sint32Kind, protoreflect.Sint64Kind: protoreflect.Sint32Kind,
	protoreflect.Fixed32Kind: protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind: protoreflect.Fixed32Kind,
	protoreflect.Fixed64Kind: protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind: protoreflect.Fixed64Kind,
	protoreflect.StringKind: protoreflect.StringKind, protoreflect.BytesKind: protoreflect.StringKind,
	protoreflect.FloatKind: protoreflect.FloatKind, protoreflect.DoubleKind: protoreflect.DoubleKind,
	protoreflect.MessageKind: protoreflect.MessageKind, protoreflect.GroupKind: protoreflect.GroupKind,
}

// nameInPackage omits the package, so that an imported type may move to another.
func nameInPackage(m protoreflect.MessageDescriptor) string {
	return strings.TrimPrefix(string(m.FullName()), string(m.ParentFile().Package())+".")
}

func kindText(f protoreflect.FieldDescriptor) string {
	if f.Message() != nil {
		return string(f.Message().FullName())
	}
	return f.Kind().String()
}

func (c *comparison) field(r, w protoreflect.FieldDescriptor) {
	encoding := encodings[r.Kind()]
	isEntry := r.IsMap() || w.IsMap() // the name of an entry type follows that of its field, which may change
	switch {
	case encoding != encodings[w.Kind()],
		r.Message() != nil && !isEntry && nameInPackage(r.Message()) != nameInPackage(w.Message()):
		c.problem(r, "FIELD_TYPE_CHANGED", "the number %d has the type %s in {reader}, but %s in {writer}", r.Number(), kindText(r), kindText(w))
	case r.Message() != nil:
		c.add(r.Message(), w.Message())
	case encoding != protoreflect.StringKind && r.IsList() != w.IsList():
		c.problem(r, "FIELD_NUMERIC_LABEL_CHANGED",
			"the field is a list of numbers in only one of {reader} and {writer}")
	}
}

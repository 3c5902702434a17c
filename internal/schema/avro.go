package schema

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/avro"

	"ottla/internal/schema/protobuf"
)

type avroKind uint8

const (
	avroNull avroKind = iota
	avroBoolean
	avroInt
	avroLong
	avroFloat
	avroDouble
	avroString
	avroBytes
	avroFixed
	avroEnum
	avroArray
	avroMap
	avroRecord
	avroUnion
)

var avroKinds = map[string]avroKind{
	"null":    avroNull,
	"boolean": avroBoolean,
	"int":     avroInt,
	"long":    avroLong,
	"float":   avroFloat,
	"double":  avroDouble,
	"string":  avroString,
	"bytes":   avroBytes,
	"fixed":   avroFixed,
	"enum":    avroEnum,
	"array":   avroArray,
	"map":     avroMap,
	"record":  avroRecord,
	"error":   avroRecord,
	"union":   avroUnion,
}

// avroType is an Avro schema, prepared for direct conversion between binary data and JSON. The library parses and
// checks schemas, but its own conversion builds a map for each record, which is too slow for a search.
type avroType struct {
	kind    avroKind
	name    string       // the full name of a named type, otherwise the name of the kind
	members []avroMember // the fields of a record, branches of a union, or symbols of an enum
	byName  map[string]int
	items   *avroType // of an array or map
	size    int       // of a fixed
	// library is set only for a whole schema. It parses the schema again, because the library's form is large, and
	// only RawAvro needs it.
	library func() (*avro.Schema, error)
	// aliases holds the other full names of a named type, and defaultSymbol the default of an enum as JSON. Only a
	// Definition has aliases.
	aliases       []string
	defaultSymbol string

	logical          logicalType
	precision, scale int // digits in all, and after the point; times have a scale too
}

type avroMember struct {
	name  string
	label string // the JSON text that introduces the member
	of    *avroType
	// fallback returns the encoded default of a field. It is nil if there is none.
	fallback     func() ([]byte, error)
	defaultValue any
	aliases      []string
	tag          tagging
}

// tagging says when the value of a union is written as {"TYPE": value}.
type tagging uint8

const (
	tagNever tagging = iota
	tagAlways
	tagUnusual // only if the value lacks the usual shape of its type, such as "NaN"
)

// shape is a type of JSON value.
type shape uint8

const (
	shapeNull shape = iota
	shapeBoolean
	shapeNumber
	shapeString
	shapeArray
	shapeObject
	shapes
)

// shape returns the usual shape of t's values.
func (t *avroType) shape() shape {
	switch {
	case t.kind == avroNull:
		return shapeNull
	case t.kind == avroBoolean:
		return shapeBoolean
	case t.kind == avroArray:
		return shapeArray
	case t.kind == avroMap, t.kind == avroRecord, t.logical == logicalDuration:
		return shapeObject
	case t.logical == logicalDecimal, t.kind <= avroDouble && t.logical == logicalNone:
		return shapeNumber
	}
	return shapeString
}

// nameOf returns the name of the type of the encoded value data, or "" if it has none. A topic with several types of
// events has a union as its schema.
func (t *avroType) nameOf(data []byte) string {
	if i, n := binary.Varint(data); t.kind == avroUnion && n > 0 && uint64(i) < uint64(len(t.members)) {
		t = t.members[i].of
	}
	if t.kind == avroRecord || t.kind == avroEnum || t.kind == avroFixed {
		return t.name
	}
	return ""
}

// compileAvro returns the last of the schemas, each of which may use the named types of earlier ones.
func compileAvro(texts []string) (*avroType, error) {
	if err := checkAvroSize(texts...); err != nil {
		return nil, err
	}
	var err error
	if len(texts) > 1 && avroCopies(texts) > avroCopiesMax {
		err = fmt.Errorf("%w for references that define a type twice in different ways", protobuf.ErrTooLarge)
	} else {
		err = checkOrder(texts)
	}
	if err == nil {
		var t *avroType
		if t, err = compileInOrder(texts); err == nil {
			return t, nil
		}
	}
	if merged, ok := mergeAvro(texts); ok {
		return compileInOrder([]string{merged})
	}
	return nil, err
}

// compileInOrder is like compileAvro, but each type must be defined once, before its use.
func compileInOrder(texts []string) (t *avroType, err error) {
	parse := newAvroParser(len(texts))
	names := avroNames{}
	var accepted []string
	for i, text := range texts {
		if slices.Contains(texts[:i], text) && i < len(texts)-1 { // registered under two subjects
			continue
		}
		document, err := parseAvro(text)
		if err != nil {
			return nil, err
		}
		relax(document)
		hideDefaults(document)
		edited, _ := json.Marshal(document) // document came from JSON
		text = string(edited)
		parsed, err := parse(text)
		if err != nil {
			return nil, err
		}
		if t, err = names.compile(parsed.Root(), ""); err != nil {
			return nil, err
		}
		accepted = append(accepted, text)
	}
	count := len(texts)
	t.library = sync.OnceValues(func() (last *avro.Schema, err error) {
		parse := newAvroParser(count)
		for _, text := range accepted {
			if last, err = parse(text); err != nil {
				return nil, err
			}
		}
		return last, nil
	})
	return t, nil
}

// newAvroParser returns the library's parser for count schemas, each of which may use the types of earlier ones.
func newAvroParser(count int) func(text string) (*avro.Schema, error) {
	parse := avro.Parse
	if count > 1 { // The cache copies each named type with all that is nested in it.
		parse = new(avro.SchemaCache).Parse
	}
	// Some clients register names that the specification forbids, such as a namespace with a hyphen.
	return func(text string) (*avro.Schema, error) { return parse(text, avro.WithLaxNames(nil)) }
}

// RawAvro converts data that Decode has accepted as Avro to JSON in which logical types have their underlying values.
// The fields key_avro and value_avro of downloads have this form. It returns nil if that fails.
func (s *Session) RawAvro(p Part, data []byte) []byte {
	f, _ := readFrame(p, data)
	c := s.known[f.id]
	if c == nil || c.avro == nil {
		return nil
	}
	library, err := c.avro.library()
	if err != nil {
		return nil
	}
	var value any // Its unions have tags, or a date could be encoded again as a timestamp.
	if rest, err := library.Decode(f.body, &value, avro.TaggedUnions()); err != nil || len(rest) > 0 {
		return nil
	}
	text, err := library.EncodeJSON(value)
	if err != nil {
		return nil
	}
	return text
}

// avroNames holds the named types by full name, and the unions of shareUnion.
type avroNames map[string]*avroType

func (names avroNames) compile(n *avro.SchemaNode, namespace string) (t *avroType, err error) {
	kind, builtIn := avroKinds[n.Type]
	if !builtIn {
		t = cmp.Or(names[namespace+"."+n.Type], names[strings.TrimPrefix(n.Type, ".")])
		if t == nil {
			return nil, fmt.Errorf("type %q is used before its definition", n.Type)
		}
		return t, nil
	}
	t = &avroType{kind: kind, name: n.Type, size: n.Size}
	if kind == avroRecord || kind == avroEnum || kind == avroFixed {
		t.name = n.Name
		if !strings.Contains(n.Name, ".") {
			t.name = n.Namespace + "." + n.Name
		}
		namespace = t.name[:strings.LastIndex(t.name, ".")]
		t.name = strings.TrimPrefix(t.name, ".")
		if known := names[t.name]; known != nil { // the library repeats the definitions of referenced schemas
			return known, nil
		}
		names[t.name] = t
		t.aliases = aliasesOf(n.Props, namespace)
		t.defaultSymbol, _ = n.Props[hiddenDefault].(string)
	}
	switch kind {
	case avroArray:
		t.items, err = names.compile(n.Items, namespace)
	case avroMap:
		t.items, err = names.compile(n.Values, namespace)
	case avroRecord:
		err = names.addFields(t, n.Fields, namespace)
	case avroUnion:
		err = names.addBranches(t, n.Branches, namespace)
		t = names.shareUnion(t)
	case avroEnum:
		t.members = make([]avroMember, 0, len(n.Symbols))
		for _, symbol := range n.Symbols {
			t.add(avroMember{name: symbol, label: quoted(symbol)})
		}
	default:
		t.setLogical(n)
	}
	return t, err
}

// shareUnion returns an earlier union that equals t, if t has only primitive types, and otherwise t. Most fields of a
// wide record are nullable, so their unions would take most of its memory.
func (names avroNames) shareUnion(t *avroType) *avroType {
	key := []byte{0xff} // No name is invalid UTF-8.
	for _, m := range t.members {
		if m.of.kind > avroBytes || m.of.logical != logicalNone {
			return t
		}
		key = append(key, byte(m.of.kind))
	}
	if known := names[string(key)]; known != nil {
		return known
	}
	names[string(key)] = t
	return t
}

func (t *avroType) add(m avroMember) {
	if t.byName == nil {
		t.byName = map[string]int{}
	}
	t.byName[m.name] = len(t.members)
	t.members = append(t.members, m)
}

func (names avroNames) addFields(t *avroType, fields []avro.SchemaField, namespace string) (err error) {
	t.members = make([]avroMember, 0, len(fields))
	comma := ""
	for _, f := range fields {
		m := avroMember{name: f.Name, label: comma + quoted(f.Name) + ":", aliases: aliasesOf(f.Props, "")}
		if m.of, err = names.compile(&f.Type, namespace); err != nil {
			return err
		}
		if text, found := f.Props[hiddenDefault].(string); found {
			if m.defaultValue, err = parseJSON([]byte(text)); err != nil {
				return err
			}
			m.fallback = sync.OnceValues(func() ([]byte, error) { return encodeDefault(m.of, m.defaultValue) })
		}
		t.add(m)
		comma = ","
	}
	return nil
}

// addBranches adds the branches of a union. A branch gets a tag only if its JSON could be mistaken for another's.
func (names avroNames) addBranches(t *avroType, branches []avro.SchemaNode, namespace string) error {
	var count [shapes]int
	for i := range branches {
		of, err := names.compile(&branches[i], namespace)
		if err != nil {
			return err
		}
		count[of.shape()]++
		t.add(avroMember{name: of.name, label: "{" + quoted(of.name) + ":", of: of})
	}
	anyTag := false
	numbersAndStrings := count[shapeNumber] > 0 && count[shapeString] > 0
	for i := range t.members {
		switch m := &t.members[i]; {
		case count[m.of.shape()] > 1:
			m.tag = tagAlways
			anyTag = true
		case numbersAndStrings && (m.of.isFloat() || m.of.isTime()):
			m.tag = tagUnusual
			anyTag = true
		}
	}
	for i := range t.members {
		if m := &t.members[i]; anyTag && m.of.shape() == shapeObject { // a tag is an object too
			m.tag = tagAlways
		}
	}
	return nil
}

package schema

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"ottla/internal/schema/protobuf"
)

// Source is the text of a schema with everything that it references. It is immutable.
type Source struct {
	main     sr.Schema
	ordered  []string          // the referenced schemas, each after its own references
	named    map[string]string // the same schemas, by the names under which they are imported
	versions map[version]string
	bytes    int
}

type version struct {
	subject string
	number  int
}

// Resolver finds the references of schemas.
type Resolver struct {
	Get func(subject string, version int) (sr.Schema, error)
	// ReferencesMax limits the direct and indirect references of a schema, and BytesMax their text and its own.
	ReferencesMax, BytesMax int

	qualify func(subject, parent string) string // nil if there are no contexts
}

// Resolve returns a schema with its references. An error of Get is returned unchanged.
func (r Resolver) Resolve(main sr.Schema) (*Source, error) { return r.resolve(main, "") }

func (r Resolver) resolve(main sr.Schema, subject string) (*Source, error) {
	s := &Source{main: main, named: map[string]string{}, versions: map[version]string{}}
	return s, r.add(s, main, subject)
}

// add adds the references of parent to s. It gets each version once, which also ends cycles.
func (r Resolver) add(s *Source, parent sr.Schema, subject string) error {
	s.bytes += len(parent.Schema)
	if s.bytes > r.BytesMax {
		return fmt.Errorf("the schema and its references exceed the limit of %d MiB", r.BytesMax>>20)
	}
	for _, ref := range parent.References {
		v := version{ref.Subject, ref.Version}
		if r.qualify != nil {
			v.subject = r.qualify(ref.Subject, subject)
		}
		if _, seen := s.versions[v]; !seen {
			if len(s.versions) == r.ReferencesMax {
				return r.tooMany()
			}
			child, err := r.Get(v.subject, v.number)
			if err != nil {
				return err
			}
			// The version is recorded before its own references, which ends cycles, and is ordered after them.
			s.versions[v] = child.Schema
			if err := r.add(s, child, v.subject); err != nil {
				return err
			}
			s.ordered = append(s.ordered, s.versions[v])
		}
		s.bytes += len(ref.Name)
		s.named[ref.Name] = s.versions[v]
		if len(s.named) > r.ReferencesMax {
			return r.tooMany()
		}
	}
	return nil
}

func (r Resolver) tooMany() error {
	return fmt.Errorf("the schema exceeds the limit of %d references", r.ReferencesMax)
}

// mainProto is the name of a Protobuf schema that is being compiled.
const mainProto = "registry-schema.proto"

func (s *Source) protoFiles() map[string]string {
	files := maps.Clone(s.named)
	files[mainProto] = s.main.Schema
	return files
}

// IsDescriptor reports whether s is a Protobuf schema in base64, as the serializers of most languages send it.
func (s *Source) IsDescriptor() bool {
	return s.main.Type == sr.TypeProtobuf && protobuf.IsDescriptor(s.main.Schema)
}

// Text returns the text of the schema, without its references.
func (s *Source) Text() string { return s.main.Schema }

// Tidy returns s with the text that a registry should store: JSON without spaces and comments, and .proto text in
// place of a descriptor. With normalize, it also sorts the keys of JSON, and the imports, options and fields of
// Protobuf.
//
// A schema that is too large to parse only loses the spaces of JSON, so that a stored one is still found by its text.
func (s *Source) Tidy(ctx context.Context, normalize bool) (*Source, error) {
	tidy, err := s.parseAndTidy(ctx, normalize)
	if !errors.Is(err, protobuf.ErrTooLarge) {
		return tidy, err
	}
	tidy = new(*s)
	if text, err := appendCompact(nil, []byte(s.main.Schema)); err == nil {
		tidy.main.Schema = string(text)
	}
	return tidy, nil
}

func (s *Source) parseAndTidy(ctx context.Context, normalize bool) (*Source, error) {
	tidy := *s
	if err := s.checkTextSize(); err != nil {
		return nil, err
	}
	if s.main.Type == sr.TypeAvro {
		plain, err := avroJSON(s.main.Schema)
		if err != nil {
			return nil, err
		}
		tidy.main.Schema = plain
	}
	if s.main.Type != sr.TypeProtobuf {
		document, err := parseJSON([]byte(tidy.main.Schema))
		if err != nil {
			return nil, err
		}
		text, _ := appendCompact(nil, []byte(tidy.main.Schema)) // the text is valid
		tidy.main.Schema = string(text)
		if normalize {
			tidy.main.Schema = sortedJSON(document)
		}
	} else if normalize || s.IsDescriptor() {
		return s.printed(ctx, protobuf.Style{Sorted: normalize})
	}
	return &tidy, nil
}

// Fingerprint is a hash of a schema. It is never stored, so its definition may change.
type Fingerprint [16]byte

// Identity holds the fingerprints of a parsed schema. None depends on spaces, on comments, on the order of JSON keys,
// or on whether a name is written in full. They differ from each other only for Protobuf, where each of the first three
// also covers the message indexes.
type Identity struct {
	Exact    Fingerprint
	Sorted   Fingerprint      // also ignores the order of imports, options and fields, and the spelling of options
	Bare     Fingerprint      // also ignores most options, which a descriptor and its text spell in different ways
	Compiled CompiledIdentity // zero unless the schema is valid Protobuf
}

// Identity returns the fingerprints of s, apart from the list of its references. A schema that cannot be parsed is
// identified by its text. The only error is that of ctx.
func (s *Source) Identity(ctx context.Context) (Identity, error) {
	hash := func(text string) Fingerprint {
		sum := sha256.Sum256([]byte(strconv.Itoa(int(s.main.Type)) + text))
		return Fingerprint(sum[:])
	}
	text := "unparsed " + s.main.Schema
	if s.main.Type == sr.TypeProtobuf {
		if file, err := protobuf.Define(ctx, mainProto, s.protoFiles()); err == nil {
			return protobufIdentity(file), nil
		}
	} else if !s.fitsIdentity() {
		text = "too large " + s.main.Schema
	} else if s.main.Type == sr.TypeAvro {
		if document, err := parseAvro(s.main.Schema); err == nil {
			text = sortedJSON(canonicalNumbers(canonicalAvro(document, "")))
		}
	} else if document, err := parseJSON([]byte(s.main.Schema)); err == nil {
		text = sortedJSON(canonicalNumbers(document))
	}
	all := hash(text)
	return Identity{Exact: all, Sorted: all, Bare: all}, ctx.Err()
}

// sortedJSON returns a parsed document as text, with sorted keys.
func sortedJSON(document any) string {
	var text strings.Builder
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	_ = e.Encode(document) // document came from JSON
	return strings.TrimSpace(text.String())
}

// canonicalNumbers gives 1e3, 1000.0 and 1000 the same spelling. It modifies the document.
func canonicalNumbers(document any) any {
	switch v := document.(type) {
	case json.Number:
		if f, err := v.Float64(); err == nil && math.Abs(f) < 1<<53 && strings.ContainsAny(string(v), ".eE") {
			return json.Number(strconv.FormatFloat(f, 'f', -1, 64))
		}
	case []any:
		for i := range v {
			v[i] = canonicalNumbers(v[i])
		}
	case map[string]any:
		for key := range v {
			v[key] = canonicalNumbers(v[key])
		}
	}
	return document
}

// Indented returns the text of a schema in a form for people, with a newline at its end.
func Indented(text string) string {
	var out bytes.Buffer
	// The spaces would grow with the square of an unlimited depth.
	if CheckJSON(text) == nil && json.Indent(&out, []byte(text), "", "  ") == nil {
		text = out.String()
	}
	return strings.TrimRight(text, "\r\n") + "\n"
}

// Definition is a parsed schema. One of avro, json and proto is set. It is safe for concurrent use.
type Definition struct {
	kind  sr.SchemaType
	avro  *avroType
	json  *jsonDefinition
	proto *protobuf.Definition
}

// Parse parses s as leniently as the decoders do.
func (s *Source) Parse(ctx context.Context) (d *Definition, err error) {
	d = &Definition{kind: s.main.Type}
	switch d.kind {
	case sr.TypeProtobuf:
		d.proto, err = protobuf.Define(ctx, mainProto, s.protoFiles())
	case sr.TypeJSON:
		d.json, err = defineJSONSchema(ctx, s.main.Schema, s.named)
	default:
		d.avro, err = defineAvro(s.ordered, s.main.Schema)
	}
	if err != nil {
		return nil, fmt.Errorf("%.1000s", strings.ReplaceAll(err.Error(), mainProto, "schema"))
	}
	return d, nil
}

// CheckNew returns an error for faults that a stored schema may have, but a new one should not. For Avro, previous is
// the text of the version that s follows, or "" if there is none.
func (s *Source) CheckNew(previous string) error {
	if s.main.Type != sr.TypeAvro {
		return nil
	}
	return checkNewAvro(s.ordered, s.main.Schema, previous)
}

// Descriptor returns a Protobuf schema as a FileDescriptorProto in base64.
func (d *Definition) Descriptor() (string, error) {
	if d.proto == nil {
		return "", errors.New("only a Protobuf schema has a descriptor")
	}
	return d.proto.Descriptor()
}

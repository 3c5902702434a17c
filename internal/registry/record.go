package registry

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"ottla/internal/protocol/batch"
)

// The types of records. docs/internals/formats/schemas.md describes them.
const (
	typeSchema        = "SCHEMA"
	typeConfig        = "CONFIG"
	typeMode          = "MODE"
	typeDeleteSubject = "DELETE_SUBJECT"
	typeClearSubject  = "CLEAR_SUBJECT"
	typeNoop          = "NOOP"
)

// highestIDSubject is the subject of the NOOP record that holds the highest id. Without it, the key would be the one
// that Confluent's registry overwrites.
const highestIDSubject = "ottla.highest.id"

// pinPrefix starts the subject of a NOOP record that holds the text of an id, and supplierPrefix that of one that names
// the subject from which a version has its text. The latter precedes the version.
const (
	pinPrefix      = "ottla.text.of."
	supplierPrefix = "ottla.supplier.of."
)

func pinKey(id int32) []byte { return keyOf(typeNoop, fmt.Sprint(pinPrefix, id), 0) }

// pinValue is the value of a pin, without the fields of its schema.
type pinValue struct {
	Supplier string `json:"subject"`
	ID       int32  `json:"id"`
}

func supplierSubject(of reference) string {
	return supplierPrefix + strconv.Itoa(int(of.number)) + "." + of.subject
}

func supplierKey(of reference) []byte { return keyOf(typeNoop, supplierSubject(of), 0) }

type supplierValue struct {
	Supplier string `json:"supplier"`
}

// key is the key of a record. Compaction compares bytes, so the order of the fields matters.
type key struct {
	Type    string  `json:"keytype"`
	Subject *string `json:"subject"` // nil for a global setting
	Version int32   `json:"version,omitempty"`
	Magic   int     `json:"magic"`
	Seq     *int64  `json:"seq,omitempty"` // Redpanda's: the offset at which the record was meant to be written
}

func (k key) subject() string {
	if k.Subject == nil {
		return ""
	}
	return *k.Subject
}

// keyOf returns the usual key of a record.
func keyOf(kind, subject string, version int32) []byte {
	k := key{Type: kind, Version: version}
	if subject != "" {
		k.Subject = &subject
	}
	if kind == typeSchema {
		k.Magic = 1
	}
	return encode(k)
}

// encode returns compact JSON without Go's escapes for HTML, as other registries write it.
func encode(value any) []byte {
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false)
	if err := e.Encode(value); err != nil {
		panic("BUG: a value has no JSON form: " + err.Error())
	}
	return bytes.TrimSuffix(out.Bytes(), []byte("\n"))
}

// joined returns one JSON object with the fields of two, neither of which is empty.
func joined(first any, second []byte) []byte {
	text := encode(first)
	return slices.Concat(text[:len(text)-1], []byte(","), second[1:])
}

// tombstones returns the records that remove a key in its usual form, and in the other forms in which it was read.
func tombstones(usual []byte, others []string) []batch.Record {
	records := []batch.Record{{Key: usual}}
	for _, other := range others {
		records = append(records, batch.Record{Key: []byte(other)})
	}
	return records
}

// inOtherContext reports whether a subject has the form ":.CONTEXT:NAME".
func inOtherContext(subject string) bool { return strings.HasPrefix(subject, ":.") }

// place is the part of a SCHEMA value, and of many responses, that does not belong to the schema itself.
type place struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
	ID      int32  `json:"id"`
	Deleted bool   `json:"deleted"`
}

// content is a schema as requests and records have it.
type content struct {
	Type       string               `json:"schemaType,omitempty"` // empty means AVRO
	References []sr.SchemaReference `json:"references,omitempty"`
	Metadata   json.RawMessage      `json:"metadata,omitempty"`
	RuleSet    json.RawMessage      `json:"ruleSet,omitempty"`
	Schema     string               `json:"schema"`
}

var schemaTypes = map[string]sr.SchemaType{
	"": sr.TypeAvro, "AVRO": sr.TypeAvro, "JSON": sr.TypeJSON, "PROTOBUF": sr.TypeProtobuf,
}

func (c *content) plain() (sr.Schema, error) {
	kind, known := schemaTypes[c.Type]
	if !known {
		return sr.Schema{}, fail(codeInvalidSchema, "Invalid schema type %.50q: use AVRO, PROTOBUF or JSON.", c.Type)
	}
	return sr.Schema{Schema: c.Schema, Type: kind, References: c.References}, nil
}

var textSeed = maphash.MakeSeed()

// textHash returns a hash of the type, the exact text and the references, which is valid only in this process.
func (c *content) textHash() uint64 {
	return maphash.Comparable(textSeed, [2]string{cmp.Or(c.Type, "AVRO"), c.Schema}) ^ c.referencesHash()
}

// stored is the value of a SCHEMA record, without its place.
type stored struct {
	content
	// commented is the value as it is in the log, if its text has comments that are never served. Otherwise it is nil.
	commented *stored
	fields    []byte // a JSON object with the content, and with the fields that this package does not know
}

func decodeStored(value []byte) (*stored, error) {
	s := &stored{}
	fields := map[string]json.RawMessage{}
	if err := errors.Join(json.Unmarshal(value, &s.content), json.Unmarshal(value, &fields)); err != nil {
		return nil, err
	}
	for name, text := range fields {
		empty := string(text) == "null" || (name == "references" && len(s.References) == 0)
		if empty || slices.Contains([]string{"subject", "version", "id", "deleted"}, name) {
			delete(fields, name)
		}
	}
	if s.Type == "" {
		fields["schemaType"] = []byte(`"AVRO"`)
	}
	s.fields = encode(fields)
	// An Avro text is served without its comments, which only Java's parser accepts.
	served := s.content
	if !served.dropAvroComments() {
		return s, nil
	}
	plain, err := s.withText(served.Schema)
	if err != nil {
		return nil, err
	}
	plain.commented = s
	return plain, nil
}

// verbatim returns s with the text that the log has. A record that repeats a text must use it, or the id would get a
// second one.
func (s *stored) verbatim() *stored { return cmp.Or(s.commented, s) }

// withText returns a copy of s with another text.
func (s *stored) withText(text string) (*stored, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(s.fields, &fields); err != nil {
		return nil, err
	}
	other := *s
	other.Schema = text
	fields["schema"] = encode(text)
	other.fields = encode(fields)
	return &other, nil
}

// isBlank reports whether JSON is missing, or holds only nulls, false and empty values. Clients send such fields for
// features that they do not use.
func isBlank(text json.RawMessage) bool {
	var value any
	return len(text) == 0 || (json.Unmarshal(text, &value) == nil && withoutBlanks(value) == nil)
}

func withoutBlanks(value any) any {
	switch v := value.(type) {
	case map[string]any:
		for name := range v {
			v[name] = withoutBlanks(v[name])
			if v[name] == nil {
				delete(v, name)
			}
		}
		if len(v) == 0 {
			return nil
		}
	case []any:
		if len(v) == 0 {
			return nil
		}
	case bool, string:
		if v == false || v == "" {
			return nil
		}
	}
	return value
}

// decodeVersion returns what the index keeps of a SCHEMA record.
func decodeVersion(k key, r batch.Record) (*version, error) {
	v, err := decodeValue(r)
	if err != nil {
		return nil, err
	}
	if v.subject != k.subject() || v.number != k.Version || v.subject == "" || v.number <= 0 {
		return nil, errors.New("its key and its value do not specify the same subject and version")
	}
	return v, nil
}

// decodeValue decodes the value of a SCHEMA record or of a pin.
func decodeValue(r batch.Record) (*version, error) {
	var value struct {
		place
		Type       string               `json:"schemaType"`
		Schema     *string              `json:"schema"`
		GUID       string               `json:"guid"`
		References []sr.SchemaReference `json:"references"`
	}
	if err := json.Unmarshal(r.Value, &value); err != nil {
		return nil, fmt.Errorf("its value is invalid: %w", err)
	}
	if value.ID < 0 || value.Schema == nil {
		return nil, errors.New("its value lacks a schema or a valid id")
	}
	v := &version{
		subject: value.Subject,
		number:  value.Version,
		id:      value.ID,
		offset:  r.Offset,
		bytes:   int32(len(r.Value)),
	}
	of := content{Type: value.Type, References: value.References, Schema: *value.Schema}
	v.sketch = of.sketch()
	v.text = of.textHash()
	v.deleted.Store(value.Deleted)
	if value.GUID != "" || len(value.References) > 0 {
		v.rare = &rareFields{guid: value.GUID}
		for _, to := range value.References {
			v.rare.references = append(v.rare.references, reference{to.Subject, int32(to.Version)})
		}
	}
	return v, nil
}

package convention

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"unicode"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/schema"
)

// Kinds of encodings, as they are named in a sentence.
const (
	kindNull, kindEmpty = "null", "empty"
	kindText, kindJSON  = "plain text", "plain JSON"
	kindBinary          = "binary data"
	kindBare            = "Protobuf without a schema id"
	kindUnknownID       = "data with a schema id"
	kindWrongID         = "data with an id that names no fitting schema"
)

var kindsWithID = map[string]string{
	schema.Avro:       "Avro with a schema id",
	schema.JSONSchema: "JSON with a schema id",
	schema.Protobuf:   "Protobuf with a schema id",
}

// Encoding describes how a key or value is encoded.
type Encoding struct {
	Kind  string     // a phrase such as "plain JSON"
	Ref   schema.Ref // zero unless a schema decodes the data
	HasID bool       // a prefix or a header has a schema id
}

// EncodingOf returns the encoding of the key or the value of a record, as a reader of the topic would see it.
func (t *Topic) EncodingOf(r *kgo.Record, key bool) Encoding { return t.encodingOf(r, key, false) }

func (t *Topic) encodingOf(r *kgo.Record, key, clipped bool) Encoding {
	part := schema.Part{Topic: t.name, Message: t.message, Headers: r.Headers}
	data := r.Value
	if key {
		part.Key = true
		part.Message = ""
		data = r.Key
	}
	if data == nil {
		return Encoding{Kind: kindNull}
	}
	_, ref, err := t.session.Decode(nil, part, data)
	hasID := part.HasID(data)
	switch {
	case err == nil && hasID:
		return Encoding{kindsWithID[ref.Format], ref, true}
	case err == nil, clipped && !hasID && errors.Is(err, schema.ErrMismatch):
		return Encoding{Kind: kindBare, Ref: ref}
	case key && len(data) == 8: // Most 64-bit numbers start with a zero byte too.
		return Encoding{Kind: plainKind(data, clipped)}
	case hasID && !clipped && (errors.Is(err, schema.ErrMismatch) || errors.Is(err, schema.ErrNotFound)):
		return Encoding{Kind: kindWrongID, HasID: true}
	case hasID:
		return Encoding{Kind: kindUnknownID, HasID: true}
	}
	return Encoding{Kind: plainKind(data, clipped)}
}

func plainKind(data []byte, clipped bool) string {
	if clipped { // The last character may be incomplete.
		data = bytes.ToValidUTF8(data, nil)
	}
	isControl := func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) }
	text := bytes.TrimSpace(data)
	startsLikeJSON := len(text) > 0 && (text[0] == '{' || text[0] == '[')
	switch {
	case len(data) == 0:
		return kindEmpty
	case !utf8.Valid(data), bytes.ContainsFunc(data, isControl):
		return kindBinary
	case startsLikeJSON && (clipped || json.Valid(data)):
		return kindJSON
	}
	return kindText
}

// suits reports whether a reader that expects the encoding usual can probably read e.
func (e Encoding) suits(usual Encoding) bool {
	switch {
	case e.Kind == usual.Kind, e.Kind == kindNull:
		return true
	case e.HasID || usual.HasID:
		return e.HasID == usual.HasID && (e.Kind == kindUnknownID || usual.Kind == kindUnknownID)
	case usual.Kind == kindText:
		return e.Kind == kindJSON || e.Kind == kindEmpty
	}
	return usual.Kind == kindBinary && (e.Kind == kindBare || e.Kind == kindEmpty)
}

// sampled returns the encodings of the keys or values that are neither null nor empty.
func (t *Topic) sampled(key bool) []Encoding {
	all, done := t.encodings[key]
	if done {
		return all
	}
	for _, r := range t.sample {
		clipped := (key && len(r.Key) < r.KeyBytes) || (!key && len(r.Value) < r.ValueBytes)
		if e := t.encodingOf(&r.Record, key, clipped); e.Kind != kindNull && e.Kind != kindEmpty {
			all = append(all, e)
		}
	}
	t.encodings[key] = all
	return all
}

// UsesIDs reports whether most keys, or most values, have a schema id.
func (t *Topic) UsesIDs(key bool) bool {
	all := t.sampled(key)
	return 2*count(all, func(e Encoding) bool { return e.HasID }) > len(all)
}

// CheckEncoding returns a warning if most of the topic's keys or values are encoded otherwise than e, or if none has
// its type. Otherwise it returns "". A few stray records thus do not silence the warning.
func (t *Topic) CheckEncoding(e Encoding, key bool) string {
	all := t.sampled(key)
	name := "value"
	if key {
		name = "key"
	}
	if 2*count(all, e.suits) < len(all) {
		counts := map[string]int{}
		usual := ""
		for _, other := range all {
			counts[other.Kind]++
			if !e.suits(other) && (usual == "" || counts[other.Kind] > counts[usual]) {
				usual = other.Kind
			}
		}
		return fmt.Sprintf("The %s is %s, but the newest %ss of %s are mostly %s. Consumers may fail to read it.", name, e.Kind, name, t.name, usual)
	}
	own := e.Ref.TypeName()
	isOther := func(other Encoding) bool { return other.Ref.TypeName() != "" && other.Ref.TypeName() != own }
	if own != "" && len(all) > 0 && count(all, isOther) == len(all) {
		return fmt.Sprintf("The %s has the type %.200q, which none of the newest %ss of %s has.", name, own, name, t.name)
	}
	return ""
}

func count(all []Encoding, matches func(Encoding) bool) (n int) {
	for _, e := range all {
		if matches(e) {
			n++
		}
	}
	return n
}

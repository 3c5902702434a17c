package console

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/schema"
)

// encoded is a key or value that is ready to be sent.
type encoded struct {
	data    []byte
	ref     schema.Ref // zero unless data was encoded with a schema
	notice  string     // the notice that explains the encoding of a value; may be empty
	warning string     // set if the type differs from the original's, and the user did not ask for that

	keepsSchema bool // data has the schema and the id of the original
}

// encodeField converts f, which is the key or the value of d, to bytes. old is the record that the user has edited.
// Throughout this file, "was" holds the bytes of the field in that record, and "own" is their schema.
func (r *request) encodeField(d *draft, f *draftField, old *kgo.Record) (out encoded, err error) {
	part, was := partOf(old, f == &d.Key, r.get("message"))
	switch {
	// This comes first, because the text of a field that was too large to edit is empty.
	case f.isUnchanged():
		return r.encodeUnchanged(d.Target, f, part, was)
	case f.Null && f.Text != "":
		return out, invalid("A tombstone has no value. Remove the value, or clear the tombstone checkbox.")
	case f.Null, part.Key && f.Text == "":
		return out, nil
	case f.As == asBase64:
		if out.data, err = base64.StdEncoding.DecodeString(strings.TrimSpace(f.Text)); err != nil {
			return out, invalid("The %s is not valid base64: %v.", f.Name, err)
		}
		return out, nil
	case f.As == asSchema, f.As == asLatest, f.As == asOwn:
		return r.encodeWithSchema(d.Target, f, part, was)
	case f.As != asText:
		return out, invalid("Unknown encoding %.50q. Use latest, own, text or base64.", f.As)
	}
	return encoded{data: withLineEnds(f.Text, was)}, nil
}

// encodeWithSchema encodes the text that replaces was. Within a topic, the schema of was remains, and so does the lack
// of one. Otherwise the target's latest schema applies, or else that of was.
func (r *request) encodeWithSchema(
	target string, f *draftField, part schema.Part, was []byte,
) (out encoded, err error) {
	_, own, ownErr := r.schemas().Decode(nil, part, was)
	isPlain := errors.Is(ownErr, schema.ErrPlain)
	// An empty field without a schema says nothing about the encoding of its topic.
	showsEncoding := len(was) > 0 || !isPlain
	keepsEncoding := f.As == asOwn || (f.As == asSchema && target == part.Topic && showsEncoding)
	var latest schema.Ref
	if !keepsEncoding {
		if latest, err = r.latestSchema(target, part, own); err != nil {
			return out, f.lookupFailed(err)
		}
	}
	switch {
	case latest.Format == "" && f.As == asLatest:
		return out, invalid("The topic %s has no schema for the %s. Choose another encoding.", target, f.Name)
	case latest.Format != "" && (latest != own || ownErr != nil):
		out = encoded{ref: latest, notice: "sent-target"}
		from := own.TypeName()
		to := latest.TypeName()
		changesType := from != to && from != "" && to != ""
		if f.As == asSchema && ownErr == nil && changesType {
			out.warning = fmt.Sprintf("The %s has the type %.200q, but becomes %s. To prevent that, choose the encoding “original schema”.", f.Name, from, schemaLabel(latest))
		}
		out.data, err = r.schemas().Encode(latest, []byte(f.Text))
	case isPlain:
		out.data = withLineEnds(f.Text, was)
	case ownErr != nil:
		return out, f.lookupFailed(ownErr)
	default:
		out.notice = "sent-own"
		out.keepsSchema = true
		out.data, out.ref, err = r.schemas().Edit(part, was, []byte(f.Text))
	}
	if err != nil {
		return out, invalid("Failed to encode the %s: %v.", f.Name, err)
	}
	return out, nil
}

// latestSchema returns the target's schema for a key or value whose own schema is given. It returns the zero Ref only
// if it is certain that there is none.
func (r *request) latestSchema(target string, part schema.Part, own schema.Ref) (schema.Ref, error) {
	wanted := schema.Part{Topic: target, Key: part.Key}
	if target == r.get("topic") {
		wanted.Message = part.Message // the user chose the type for this topic only
	}
	ref, found, err := r.schemas().Lookup(wanted)
	// A Protobuf schema can define several types. Prefer that of the record to the first.
	wanted.Message = own.Message
	if found && ref.ID != 0 && own.Format == schema.Protobuf && own.Message != ref.Message {
		if same, defined, err := r.schemas().Lookup(wanted); defined || errors.Is(err, schema.ErrUnavailable) {
			return same, err
		}
	}
	return ref, err
}

var lineEnd = regexp.MustCompile("\r\n|\r|\n")

// withLineEnds gives each line of text the line break that it has in was, which the browser did not preserve. A new
// line gets that of its neighbor.
func withLineEnds(text string, was []byte) []byte {
	if !bytes.Contains(was, []byte("\r")) || !isText(was) {
		return []byte(text)
	}
	ends := lineEnd.FindAll(was, -1)
	olds := lineEnd.Split(string(was), -1)
	lines := strings.Split(text, "\n")
	same := 0
	for same < min(len(olds), len(lines)) && olds[same] == lines[same] {
		same++
	}
	out := []byte{}
	for i, line := range lines[:len(lines)-1] {
		// From the first changed line on, the two texts are aligned at their ends.
		oldLine := i
		if i >= same {
			oldLine = max(i+len(olds)-len(lines), same)
		}
		end := ends[min(oldLine, len(ends)-1)]
		if line == "" && end[0] == '\n' && bytes.HasSuffix(out, []byte("\r")) { // The two would form one line break.
			end = []byte("\r")
		}
		out = append(append(out, line...), end...)
	}
	return append(out, lines[len(lines)-1]...)
}

func (f *draftField) lookupFailed(err error) error {
	text := fmt.Sprintf("Failed to find the schema of the %s: %v. Try again, or choose the encoding “as typed”.", f.Name, err)
	return &problem{http.StatusBadGateway, text}
}

// encodeUnchanged keeps the bytes of a key or value that the user has not edited. The exception is plain text on its
// way to another topic that has a schema, whose consumers could not read it.
func (r *request) encodeUnchanged(target string, f *draftField, part schema.Part, was []byte) (encoded, error) {
	same := encoded{data: was, notice: "sent-unchanged"}
	if f.As != asSchema || len(was) == 0 || target == part.Topic {
		return same, nil
	}
	wanted := schema.Part{Topic: target, Key: part.Key}
	if !r.isPlain(part, wanted, was) {
		return same, nil
	}
	ref, found, err := r.schemas().Lookup(wanted)
	if err != nil {
		return encoded{}, f.lookupFailed(err)
	} else if !found {
		return same, nil
	}
	data, err := r.schemas().Encode(ref, was)
	if err != nil {
		return encoded{}, invalid("Failed to encode the %s: %v. Correct it, or choose the encoding “as typed”.", f.Name, err)
	}
	return encoded{data: data, ref: ref, notice: "sent-target"}, nil
}

// isPlain reports whether data has no schema, neither where it comes from nor where it goes.
func (r *request) isPlain(from, to schema.Part, data []byte) bool {
	if _, _, err := r.schemas().Decode(nil, from, data); !errors.Is(err, schema.ErrPlain) {
		return false
	}
	_, _, err := r.schemas().Decode(nil, to, data) // Protobuf without a prefix can look like text.
	return err != nil
}

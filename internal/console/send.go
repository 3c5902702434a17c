package console

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/client/query"
	"ottla/internal/client/schema"
)

func (r *request) send() error { return r.sendDraft(r.draft(), &kgo.Record{}) }

// edit shows the form for sending a changed copy of a record.
func (r *request) edit() error {
	old, err := r.record()
	if err != nil {
		return err
	}
	d := r.draft()
	d.Edits, d.Value.Null = true, old.Value == nil
	for _, f := range []*draftField{&d.Key, &d.Value} {
		part, b := partOf(&old.Record, f == &d.Key, r.get("message"))
		decoded, ref, err := r.schemas().Decode(nil, part, b)
		if err == nil {
			f.Note = "The record's own schema: " + schemaLabel(ref) + "."
			f.offer(indented(decoded))
			continue
		}
		if !errors.Is(err, schema.ErrPlain) {
			f.Note = notDecoded(err)
		}
		text, isBase64 := asTyped(b)
		if isBase64 {
			f.As = asBase64
		}
		f.offer(text)
	}
	d.Headers.offer(headerLines(old.Headers))
	return r.showDraft(http.StatusOK, d)
}

func (r *request) sendEdited() error {
	d := r.draft()
	d.Edits, d.Target = true, cmp.Or(strings.TrimSpace(r.PostFormValue("target")), d.Target)
	old, err := r.record()
	if err != nil {
		return r.rejectDraft(d, &d.Problem, err)
	}
	return r.sendDraft(d, &old.Record)
}

func (r *request) showDraft(status int, d *draft) error {
	title := "Send a record to " + d.Target
	if d.Edits {
		title = "Edit a record of " + r.get("topic")
	}
	return r.render(status, "edit", r.page("messages", title, d))
}

// rejectDraft shows the form again with the user's text, and with the explanation of err in place, a field of d.
func (r *request) rejectDraft(d *draft, place *string, err error) error {
	p := r.explain(err)
	*place = p.text
	return r.showDraft(p.status, d)
}

// sendDraft sends the record that d describes. Unchanged fields are taken from old, which is empty for a new record.
func (r *request) sendDraft(d *draft, old *kgo.Record) error {
	partition, err := r.integer("to", query.AllPartitions, 0, math.MaxInt32)
	if err == nil {
		// Check the topic first, so that errors do not reveal the schema of a topic that the user may not see.
		_, err = r.cluster.Topic(r.ctx, d.Target)
	}
	if err != nil {
		return r.rejectDraft(d, &d.Problem, err)
	}
	record := &kgo.Record{Topic: d.Target, Partition: int32(partition), Headers: slices.Clone(old.Headers)}
	if !d.Headers.isUnchanged() {
		if record.Headers, err = parseHeaders(d.Headers.Text); err != nil {
			return r.rejectDraft(d, &d.Headers.Problem, err)
		}
	}
	key, err := r.encodeField(d, &d.Key, old)
	if err != nil {
		return r.rejectDraft(d, &d.Key.Problem, err)
	}
	value, err := r.encodeField(d, &d.Value, old)
	if err != nil {
		return r.rejectDraft(d, &d.Value.Problem, err)
	}
	record.Key, record.Value = key.data, value.data
	// Confluent's deserializers prefer a schema id in these headers to any other, so remove those that are outdated.
	record.Headers = slices.DeleteFunc(record.Headers, func(h kgo.RecordHeader) bool {
		return h.Key == "__key_schema_id" && key.ref.Format != "" && key.ref.GUID == "" || h.Key == "__value_schema_id" && value.ref.Format != "" && value.ref.GUID == ""
	})
	message := r.get("message")
	if value.ref.ID != 0 || value.ref.GUID != "" {
		message = ""
	} else if value.ref.Message != "" {
		message = value.ref.Message
	}
	if err := r.sendRecord(record, value.notice, message); err != nil {
		return r.rejectDraft(d, &d.Problem, err)
	}
	return nil
}

// encoded is a key or value that is ready to be sent.
type encoded struct {
	data   []byte
	ref    schema.Ref // zero unless data was encoded with a schema
	notice string     // the notice that explains the encoding of a value; may be empty
}

// encodeField converts the key or the value of d to bytes.
func (r *request) encodeField(d *draft, f *draftField, old *kgo.Record) (out encoded, err error) {
	part, was := partOf(old, f == &d.Key, r.get("message"))
	switch {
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
	case f.As == asSchema:
		if out.ref, out.notice, err = r.schemaFor(d.Target, part, was); err != nil {
			return out, f.lookupFailed(err)
		}
	case f.As != asText:
		return out, invalid("Unknown encoding %.50q. Use text or base64.", f.As)
	}
	out.data = []byte(f.Text)
	if out.ref.Format != "" {
		if out.data, err = r.schemas().Encode(out.ref, out.data); err != nil {
			return out, invalid("Failed to encode the %s: %v.", f.Name, err)
		}
	} else if n := bytes.Count(was, []byte("\r\n")); n > 0 && n == bytes.Count(was, []byte("\n")) && isText(was) {
		out.data = []byte(strings.ReplaceAll(f.Text, "\n", "\r\n"))
	}
	return out, nil
}

func (f *draftField) lookupFailed(err error) error {
	return &problem{http.StatusBadGateway, fmt.Sprintf("Failed to find the schema of the %s: %v. Try again, or choose the encoding “as typed”.", f.Name, err)}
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
	return encoded{data, ref, "sent-target"}, nil
}

// isPlain reports whether data has no schema, neither where it comes from nor where it goes.
func (r *request) isPlain(from, to schema.Part, data []byte) bool {
	if _, _, err := r.schemas().Decode(nil, from, data); !errors.Is(err, schema.ErrPlain) {
		return false
	}
	_, _, err := r.schemas().Decode(nil, to, data) // Protobuf without a prefix can look like text.
	return err != nil
}

// schemaFor returns the schema for a key or value that replaces was: that of the target topic, or else that of was.
// It returns the zero Ref only if it is certain that there is neither.
func (r *request) schemaFor(target string, part schema.Part, was []byte) (ref schema.Ref, notice string, err error) {
	own, ownErr := schema.Ref{}, schema.ErrPlain
	if was != nil {
		_, own, ownErr = r.schemas().Decode(nil, part, was)
	}
	wanted := schema.Part{Topic: target, Key: part.Key}
	if target == r.get("topic") {
		wanted.Message = part.Message // the user chose the type for this topic only
	}
	ref, found, err := r.schemas().Lookup(wanted)
	switch {
	case err != nil:
		return ref, "", err
	case found:
		// A Protobuf schema can define several types. Prefer that of the record to the first.
		if wanted.Message = own.Message; ref.ID != 0 && own.Message != "" && own.Message != ref.Message {
			if same, defined, err := r.schemas().Lookup(wanted); defined || errors.Is(err, schema.ErrUnavailable) {
				return same, "sent-target", err
			}
		}
		return ref, "sent-target", nil
	case errors.Is(ownErr, schema.ErrPlain):
		return schema.Ref{}, "", nil
	}
	return own, "sent-own", ownErr
}

// sendAgain appends the key, value and headers of a record to its partition, byte for byte.
func (r *request) sendAgain() error {
	old, err := r.record()
	if err != nil {
		return err
	}
	return r.sendRecord(&kgo.Record{Topic: old.Topic, Partition: old.Partition, Key: old.Key, Value: old.Value, Headers: slices.Clone(old.Headers)}, "", r.get("message"))
}

// sendRecord sends a record and redirects to its page, which decodes it as the given local message type, if any.
func (r *request) sendRecord(record *kgo.Record, notice, message string) error {
	sent, err := r.cluster.Send(r.ctx, record)
	if err != nil {
		return err
	}
	// Show the topic's page if the record cannot be read back, for example because the user may only write.
	if _, err := r.cluster.Record(r.ctx, query.TopicPartition{Topic: sent.Topic, Partition: sent.Partition}, sent.Offset); err != nil {
		return r.done(cmp.Or(notice, "written"), "/topic", "name", sent.Topic)
	}
	return r.done(cmp.Or(notice, "sent"), "/message", "topic", sent.Topic, "partition", sent.Partition, "offset", sent.Offset, "message", message)
}

package console

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/client/convention"
	"ottla/internal/client/query"
	"ottla/internal/schema"
)

// plan is the record that a draft would send, with its description for the user.
type plan struct {
	Partition, Key, Value string
	Warnings              []string

	record          *kgo.Record
	notice, message string // for the page of the sent record
}

// Seen returns the digests of the warnings. The form sends them back as proof that the user has seen the warnings.
func (p *plan) Seen() string {
	var digests []string
	for _, warning := range p.Warnings {
		digests = append(digests, fmt.Sprintf("%.8x", sha256.Sum256([]byte(warning))))
	}
	return strings.Join(digests, " ")
}

// isConfirmed reports whether seen, an earlier result of Seen, covers all warnings.
func (p *plan) isConfirmed(seen string) bool {
	for digest := range strings.FieldsSeq(p.Seen()) {
		if !strings.Contains(seen, digest) {
			return false
		}
	}
	return true
}

func (p *plan) warn(warnings ...string) {
	p.Warnings = append(p.Warnings, slices.DeleteFunc(warnings, func(w string) bool { return w == "" })...)
}

// makePlan sets d.Plan. Unchanged fields are taken from old, which is empty for a new record. With an error, it returns
// the field of d in which to show it.
func (r *request) makePlan(d *draft, old *kgo.Record) (place *string, err error) {
	chosen, err := r.integer("to", query.AllPartitions, 0, math.MaxInt32)
	if err != nil {
		return &d.Problem, err
	}
	// Check the topic first, so that errors do not reveal the schema of a topic that the user may not see.
	topic, err := r.cluster.Topic(r.ctx, d.Target)
	if err != nil {
		return &d.Problem, targetProblem(d.Target, err)
	} else if chosen >= int64(len(topic.Partitions)) {
		return &d.Problem, noPartition(topic, chosen)
	}
	record := &kgo.Record{Topic: d.Target, Partition: int32(chosen), Headers: slices.Clone(old.Headers)}
	if !d.Headers.isUnchanged() {
		if record.Headers, err = parseHeaders(d.Headers.Text); err != nil {
			return &d.Headers.Problem, err
		}
	}
	key, err := r.encodeField(d, &d.Key, old)
	if err != nil {
		return &d.Key.Problem, err
	}
	value, err := r.encodeField(d, &d.Value, old)
	if err != nil {
		return &d.Value.Problem, err
	}
	record.Key = key.data
	record.Value = value.data
	record.Headers = key.withID(record.Headers, old.Headers, schema.Part{Key: true}.IDHeader())
	record.Headers = value.withID(record.Headers, old.Headers, schema.Part{}.IDHeader())
	p := &plan{record: record, notice: value.notice, message: r.get("message")}
	if value.ref.ID != 0 || value.ref.GUID != "" {
		p.message = ""
	} else if value.ref.Message != "" {
		p.message = value.ref.Message
	}
	message := p.message
	if d.Target != r.get("topic") {
		message = "" // The user chose the type for the original's topic only.
	}
	usual := convention.Of(r.ctx, r.cluster, d.Target, len(topic.Partitions), r.schemas(), message)
	// A user who may only write has no form to which to return. The notice after sending says what was not checked.
	if usual.Err != nil && (d.Edits || !query.IsDenied(usual.Err)) {
		p.warn(unreadWarning(d.Target, usual.Err))
	}
	p.place(usual, old)
	p.warn(key.warning, value.warning)
	if query.AsDeadLetter(record).IsBare() {
		p.warn(bareLetterWarning)
	}
	p.Key = p.describe(usual, true, key, old.Key)
	p.Value = p.describe(usual, false, value, old.Value)
	d.Plan = p
	return nil, nil
}

// withID makes the header with the given name agree with the schema that encoded e. Confluent's deserializers prefer
// the id in that header to a prefix, so it is the original's if e kept its schema, and is otherwise removed.
func (e encoded) withID(headers, old []kgo.RecordHeader, name string) []kgo.RecordHeader {
	if e.ref.Format == "" {
		return headers
	}
	var want []kgo.RecordHeader
	isOther := func(h kgo.RecordHeader) bool { return h.Key != name }
	if e.keepsSchema {
		want = slices.DeleteFunc(slices.Clone(old), isOther)
	}
	got := slices.DeleteFunc(slices.Clone(headers), isOther)
	if slices.EqualFunc(got, want, func(a, b kgo.RecordHeader) bool { return isSame(a.Value, b.Value) }) {
		return headers
	}
	return append(slices.DeleteFunc(headers, func(h kgo.RecordHeader) bool { return h.Key == name }), want...)
}

func unreadWarning(topic string, err error) string {
	reason := err.Error()
	if query.IsDenied(err) {
		reason = "you lack the permission READ"
	}
	return fmt.Sprintf("The records of %s cannot be read, so the partition and the encoding were not compared with theirs: %s.", topic, reason)
}

// place chooses the partition, unless the user did.
func (p *plan) place(usual *convention.Topic, old *kgo.Record) {
	r := p.record
	var reason string
	stays := r.Topic == old.Topic && isSame(r.Key, old.Key)
	switch {
	case r.Partition != query.AllPartitions:
		reason = "as you chose"
	// An unchanged key keeps its partition, even if the topic's partitioner would now choose another.
	case stays:
		r.Partition = old.Partition
		reason = "the same as the original"
	case r.Key == nil:
		p.Partition = "any, because the record has no key"
		return
	default:
		r.Partition, reason = usual.Place(r.Key)
		if r.Topic == old.Topic {
			reason += ". The key has changed, so this record does not replace the original"
		}
	}
	p.Partition = fmt.Sprintf("%d, %s", r.Partition, reason)
	switch {
	case stays && r.Key != nil && r.Partition != old.Partition:
		p.warn(fmt.Sprintf("The original is in partition %d, but this record goes to partition %d. The key's records lose their order, and compaction keeps both.", old.Partition, r.Partition))
	case !stays || usual.IsElsewhere(r.Key, r.Partition):
		p.warn(usual.CheckPartition(r.Key, r.Partition))
	}
}

// isSame reports whether a and b are equal, and distinguishes null from empty.
func isSame(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }

// describe returns the encoding of the key or the value, and warns if the topic's records have another.
func (p *plan) describe(usual *convention.Topic, key bool, part encoded, was []byte) string {
	e := usual.EncodingOf(p.record, key)
	p.warn(usual.CheckEncoding(e, key))
	text := e.Kind
	switch {
	case e.Ref.ID != 0 || e.Ref.GUID != "":
		text = schemaLabel(e.Ref)
	case e.Ref.Format != "" && e.HasID:
		text = schemaLabel(e.Ref) + ", with a schema id"
	case e.Ref.Format != "":
		text = schemaLabel(e.Ref) + ", without a schema id"
	case part.ref.Format != "":
		text = schemaLabel(part.ref)
	}
	if was != nil && isSame(part.data, was) {
		text += ", unchanged"
	}
	return text
}

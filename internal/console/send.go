package console

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/client/query"
	"ottla/internal/schema"
)

func (r *request) send() error { return r.sendDraft(r.draft(), &kgo.Record{}) }

// edit shows the form for sending a changed copy of a record.
func (r *request) edit() error {
	old, err := r.record()
	if err != nil {
		return err
	}
	d := r.draft()
	d.Edits = true
	d.Value.Null = old.Value == nil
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
	// offer also records the digest of each field, by which an unedited one later keeps its bytes.
	d.Headers.offer(headerLines(old.Headers))
	if _, err := r.makePlan(d, &old.Record); err != nil {
		return err
	}
	return r.showDraft(http.StatusOK, d)
}

func (r *request) sendEdited() error {
	d := r.draft()
	d.Edits = true
	d.Target = cmp.Or(strings.TrimSpace(r.PostFormValue("target")), d.Target)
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

// sendDraft sends the record that d describes. It only shows the plan if the user asked for that, or has not yet seen
// one of its warnings.
func (r *request) sendDraft(d *draft, old *kgo.Record) error {
	if place, err := r.makePlan(d, old); err != nil {
		return r.rejectDraft(d, place, err)
	}
	if r.PostFormValue("preview") != "" {
		return r.showDraft(http.StatusOK, d)
	}
	if letter := query.AsDeadLetter(d.Plan.record); letter.IsBare() && letter.Topic == d.Target {
		return r.rejectDraft(d, &d.Problem, errBareLetter)
	}
	d.Held = !d.Plan.isConfirmed(r.PostFormValue("seen"))
	if d.Held {
		return r.showDraft(http.StatusConflict, d)
	}
	if err := r.sendRecord(d.Plan.record, d.Plan.notice, d.Plan.message); err != nil {
		return r.rejectDraft(d, &d.Problem, err)
	}
	return nil
}

// targetProblem explains the failed lookup of a topic whose name the user has typed.
func targetProblem(name string, err error) error {
	if errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.InvalidTopicException) {
		text := fmt.Sprintf("There is no such topic: %.250q. Check the name, or create the topic first.", name)
		return &problem{http.StatusNotFound, text}
	}
	return err
}

// sendAgain appends the key, value and headers of a record to its partition, byte for byte.
func (r *request) sendAgain() error {
	old, err := r.record()
	if err != nil {
		return err
	}
	if query.AsDeadLetter(&old.Record).IsBare() {
		return errBareLetter
	}
	record := &kgo.Record{
		Topic:     old.Topic,
		Partition: old.Partition,
		Key:       old.Key,
		Value:     old.Value,
		Headers:   slices.Clone(old.Headers),
	}
	return r.sendRecord(record, "", r.get("message"))
}

// sendRecord sends a record and redirects to its page, which decodes it as the given local message type, if any.
func (r *request) sendRecord(record *kgo.Record, notice, message string) error {
	sent, err := r.cluster.Send(r.ctx, record)
	if err != nil {
		return err
	}
	r.auditDetails(slog.String("written", fmt.Sprintf("%s-%d at %d", sent.Topic, sent.Partition, sent.Offset)))
	// Show the topic's page if the record cannot be read back, for example because the user may only write.
	partition := query.TopicPartition{Topic: sent.Topic, Partition: sent.Partition}
	if _, err := r.cluster.Record(r.ctx, partition, sent.Offset); err != nil {
		return r.done("written", "/topic", "name", sent.Topic)
	}
	return r.done(cmp.Or(notice, "sent"), "/message",
		"topic", sent.Topic, "partition", sent.Partition, "offset", sent.Offset, "message", message)
}

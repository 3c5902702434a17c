package console

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/client/convention"
	"ottla/internal/client/query"
	"ottla/internal/schema"
)

// forwardPage is the confirmation, or the result, of sending all matches of a search to another topic.
type forwardPage struct {
	Target string
	Count  int64
	// Last holds the offset of the last counted match in each partition, as JSON. Later matches are not sent, because
	// the user did not confirm them.
	Last    string
	Partial bool          // a limit excluded records from the search
	Pending int64         // matches in open transactions
	Result  *query.Sender // nil until sending has started
	Problem string
	// Warnings are the differences from the target's records that stopped the sending.
	Warnings []string
	Exact    bool // plain text is not encoded
	// LetterTopic is the topic that the first dead letter among the matches refers to, or empty if there is none.
	LetterTopic string
	// Originals is the number of dead letters that were replaced by their originals. Copies is the number of those that
	// went to their own topic as they are, because their originals were unavailable.
	Originals, Copies int64
}

var errUnusual = &problem{http.StatusConflict, "Sending stopped, because a record may not suit the topic."}

var errForwardLive = invalid("A live view has no end, so its records cannot be sent on. Choose another starting point.")

// confirmForward counts the matches, and asks for the topic to send them to.
func (r *request) confirmForward() error {
	if r.get("from") == string(query.FromLive) {
		return errForwardLive
	}
	var at query.Progress
	var count atomic.Int64
	last := map[int32]int64{}
	letterTopic := ""
	report := func() string {
		return "Counting the matches: " + number(count.Load()) + " so far. Nothing has been sent yet."
	}
	err := r.withProgress("forward", r.forwardPage(nil), report, func() (err error) {
		at, err = r.eachHit(func(record *kgo.Record) error {
			count.Add(1)
			last[record.Partition] = max(last[record.Partition], record.Offset)
			if letter := query.AsDeadLetter(record); letter != nil && letterTopic == "" {
				letterTopic = fmt.Sprintf("%.250s", letter.Topic)
			}
			return nil
		})
		return err
	})
	if err != nil {
		return err
	}
	text, _ := json.Marshal(last) // marshalling integers cannot fail
	p := forwardPage{
		Count:       count.Load(),
		Last:        string(text),
		Partial:     at.Partial,
		Pending:     at.Pending,
		LetterTopic: letterTopic,
	}
	return r.showForward(&p, nil)
}

// forward sends the matches that the user has confirmed on the page of confirmForward.
func (r *request) forward() error {
	p := forwardPage{
		Target:  strings.TrimSpace(r.PostFormValue("target")),
		Last:    r.PostFormValue("last"),
		Partial: r.PostFormValue("partial") != "",
	}
	p.Exact = r.PostFormValue("exact") != ""
	p.LetterTopic = r.PostFormValue("letters")
	var last map[int32]int64
	var err error
	p.Count, err = r.integer("count", 0, 1, math.MaxInt64)
	lastErr := json.Unmarshal([]byte(p.Last), &last)
	switch {
	case err != nil, p.Count == 0, lastErr != nil:
		return invalid("The confirmation is missing. Start again from the search.")
	case r.get("from") == string(query.FromLive):
		return errForwardLive
	case p.Target == "", p.Target == r.get("topic"):
		return r.showForward(&p, invalid("Enter a topic other than the one that you searched."))
	}
	if p.Result, err = r.cluster.Sender(r.ctx, p.Target); err != nil {
		return r.showForward(&p, targetProblem(p.Target, err))
	}
	var confirmed atomic.Int64
	report := func() string {
		stored := number(confirmed.Load())
		return "Sending: at least " + stored + " of " + p.Records() + " are stored. Keep this page open."
	}
	err = r.withProgress("forward", r.forwardPage(nil), report, func() error {
		if p.LetterTopic != "" {
			if err := r.checkLetters(&p, last); err != nil {
				return err
			}
		}
		return r.sendHits(&p, last, &confirmed)
	})
	r.auditDetails(slog.Int64("records", p.Result.Sent))
	if err == nil {
		r.auditDone()
	}
	if errors.Is(err, errUnusual) && p.Result.Sent == 0 {
		p.Result = nil // The user can still confirm the warnings.
	}
	return r.showForward(&p, err)
}

// sendHits sends the matches up to the offsets in last, and counts those that the brokers have confirmed.
func (r *request) sendHits(p *forwardPage, last map[int32]int64, confirmed *atomic.Int64) error {
	left := p.Count
	keyOf := r.forwardedPart(p.Target, true)
	valueOf := r.forwardedPart(p.Target, false)
	usual := convention.Of(r.ctx, r.cluster, p.Target, p.Result.Partitions(), r.schemas(), "")
	stopsAtWarning := r.PostFormValue("anyway") != p.Target
	add := func(record *kgo.Record) error {
		err := p.Result.Add(r.ctx, record)
		confirmed.Store(p.Result.Sent)
		return err
	}
	at, err := r.eachHit(func(record *kgo.Record) error {
		if !isCounted(record, last) {
			return nil
		}
		left--
		if left < 0 {
			return &problem{http.StatusConflict, "The search now finds more records than you confirmed, for example because a transaction was committed."}
		}
		original, err := r.originalOf(p, record)
		if err != nil {
			return err
		}
		if original != nil { // It returns to its own partition unchanged, so it needs no encoding and no checks.
			p.Originals++
			return add(original)
		}
		if letter := query.AsDeadLetter(record); letter != nil && letter.Topic == p.Target {
			p.Copies++
		}
		sent := *record
		var keyErr, valueErr error
		sent.Key, keyErr = keyOf(record)
		sent.Value, valueErr = valueOf(record)
		if err := cmp.Or(keyErr, valueErr); err != nil {
			return invalid("Failed to encode the record at offset %d of partition %d: %v.", record.Offset, record.Partition, err)
		}
		if sent.Key != nil { // Records without a key follow their partition, so that they stay in order too.
			sent.Partition, _ = usual.Place(sent.Key)
		}
		if stopsAtWarning {
			p.Warnings = differences(usual, p.Target, &sent)
			if len(p.Warnings) > 0 {
				return errUnusual
			}
		}
		return add(&sent)
	})
	if err != nil {
		return err
	}
	p.Partial = at.Partial
	p.Pending = at.Pending
	return p.Result.Flush(r.ctx)
}

// isCounted reports whether a match is within the offsets that the user has confirmed.
func isCounted(record *kgo.Record, last map[int32]int64) bool {
	offset, found := last[record.Partition]
	return found && record.Offset <= offset
}

// differences returns the warnings for a record on its way to a topic.
func differences(usual *convention.Topic, topic string, r *kgo.Record) []string {
	var p plan
	if usual.Err != nil {
		p.warn(unreadWarning(topic, usual.Err))
	}
	p.warn(
		usual.CheckPartition(r.Key, r.Partition),
		usual.CheckEncoding(usual.EncodingOf(r, true), true),
		usual.CheckEncoding(usual.EncodingOf(r, false), false),
	)
	return p.Warnings
}

// forwardedPart returns a function that gives the key or the value to send for a record. It encodes plain text if the
// target has a schema, whose consumers could not read it otherwise.
func (r *request) forwardedPart(target string, key bool) func(*kgo.Record) ([]byte, error) {
	wanted := schema.Part{Topic: target, Key: key}
	message := r.get("message")
	exact := r.PostFormValue("exact") != ""
	lookup := sync.OnceValues(func() (schema.Ref, error) {
		ref, _, err := r.schemas().Lookup(wanted)
		return ref, err
	})
	return func(record *kgo.Record) ([]byte, error) {
		part, data := partOf(record, key, message)
		if exact || len(data) == 0 || !isText(data) || !r.isPlain(part, wanted, data) {
			return data, nil
		}
		ref, err := lookup()
		if err != nil || ref.Format == "" {
			return data, err
		}
		return r.schemas().Encode(ref, data)
	}
}

// Records returns the confirmed number of records as text.
func (p *forwardPage) Records() string { return recordCount(p.Count) }

func (r *request) showForward(p *forwardPage, err error) error {
	status := http.StatusOK
	if err != nil {
		explained := r.explain(err)
		status = explained.status
		p.Problem = explained.text
	}
	return r.render(status, "forward", r.forwardPage(p))
}

func (r *request) forwardPage(p *forwardPage) *page {
	return r.page("messages", "Send records of "+r.get("topic")+" to another topic", p)
}

package console

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/client/query"
)

const (
	// limitMax is the maximum number of records on a page. scanDefault is the default number of records that a search
	// scans.
	limitMax, scanDefault = query.PageMax, 1_000_000
	// problemsMax is the maximum number of unreadable batches that a page reports.
	problemsMax = 10
	// progressPause is the minimum interval between progress reports.
	progressPause = 100 * time.Millisecond
)

// selection parses the URL parameters that select records. With an error, the result only serves to show the form.
func (r *request) selection(maxLimit int64) (*selection, error) {
	in := r.get("in")
	s := &selection{
		schemas:   r.schemas(),
		message:   r.get("message"),
		format:    r.get("format"),
		Group:     r.lettersGroup(),
		inKey:     in == "" || in == "key",
		inValue:   in == "" || in == "value",
		inHeaders: in == "" || in == "headers",
	}
	// Errors are collected until the end, so that the form of a rejected selection keeps its valid fields.
	partition, partitionErr := r.integer("partition", query.AllPartitions, 0, math.MaxInt32)
	first, firstErr := r.integer("partitions", 0, 0, math.MaxInt32-readPartitionsMax)
	limit, limitErr := r.integer("limit", rowsMax, 1, maxLimit)
	scan, scanErr := r.integer("scan", scanDefault, 1, math.MaxInt64)
	before, beforeErr := r.boundary("before")
	after, afterErr := r.boundary("after")
	search, searchErr := r.matcher()
	s.Read = query.Read{
		Topic:          r.get("topic"),
		Partition:      int32(partition),
		FirstPartition: int32(first),
		PartitionsMax:  readPartitionsMax,
		Before:         before,
		After:          after,
		Uncommitted:    r.get("uncommitted") != "",
		Limit:          int(limit),
		ScanMax:        scan,
		Whole:          s.needsWhole,
	}
	if search != nil || s.Group != "" {
		s.search = search
		s.Match = s.matches
	}
	if !s.inKey && !s.inValue && !s.inHeaders {
		return s, invalid("Cannot search in %.50q. Use key, value or headers.", in)
	}
	return s, cmp.Or(partitionErr, firstErr, limitErr, scanErr, beforeErr, afterErr, searchErr, r.parseRange(&s.Read))
}

// parseRange sets the starting point and the end of q.
func (r *request) parseRange(q *query.Read) (err error) {
	q.From = query.From(cmp.Or(r.get("from"), string(query.FromNewest)))
	switch q.From {
	case query.FromNewest, query.FromStart, query.FromLive:
	case query.FromOffset:
		q.Offset, err = r.integer("offset", 0, 0, math.MaxInt64)
	case query.FromTime:
		q.Time, err = r.timeField("time")
	default:
		err = invalid("Unknown starting point %.50q. Use newest, start, offset, time or live.", q.From)
	}
	if err != nil || q.From == query.FromLive || r.get("until") == "" {
		return err
	}
	if q.Until, err = r.timeField("until"); err == nil && !q.Until.After(q.Time) {
		return invalid("The time range is empty. Enter an end that is later than its start.")
	}
	return err
}

type messagesPage struct {
	Topics    []string // the topics to offer if none is selected
	Pager     pager
	Read      *selection // nil if no topic is selected
	Range     *partitionRange
	Neighbors neighbors
	Streams   bool // whether the page's script streams the records
	Undecoded bool // whether the search met records that it could not decode
	Rows      []recordRow
	Summary   string
	Problems  []string
	Rejected  string // why the form's input is invalid
	IsEmpty   bool   // the topic has no records
}

// HitsLink returns the URL of a download or another action on the records of a messages page.
func (p *page) HitsLink(m messagesPage, to string, pairs ...any) string {
	if m.Read.Filters() {
		pairs = append(pairs, "limit", "", "before", "", "after", "")
	}
	if m.Range != nil {
		pairs = append(pairs, "partitions", m.Range.First)
	}
	if m.Undecoded {
		pairs = append(pairs, "undecoded", "skip")
	}
	return p.Here(to, pairs...)
}

func (r *request) messages() error {
	if r.get("topic") == "" {
		return r.chooseTopic()
	}
	q, err := r.selection(limitMax)
	f, formatErr := r.formatter(previewBytes)
	if err = cmp.Or(err, formatErr); err != nil {
		return r.rejectSelection(q, err)
	}
	p := messagesPage{Read: q, Streams: q.From == query.FromLive || q.Match != nil}
	if p.Streams {
		var t *query.Topic
		t, err = r.cluster.Topic(r.ctx, q.Topic)
		if err == nil {
			p.Range = rangeOf(&q.Read, len(t.Partitions))
			if int(q.Partition) >= len(t.Partitions) {
				err = kerr.UnknownTopicOrPartition
			}
		}
	} else {
		var at query.Progress
		at, err = r.cluster.Read(r.ctx, q.Read, query.Sink{
			Record: func(record *query.Record) error {
				p.Rows = append(p.Rows, f.row(record))
				return nil
			},
			Problem: func(err error) {
				p.Problems = append(p.Problems[:min(len(p.Problems), problemsMax-1)], err.Error())
			},
		})
		p.Summary = summary(q, at, len(p.Rows))
		p.Range = rangeOf(&q.Read, at.Partitions)
		p.Neighbors = r.neighbors(at)
		foundNothing := len(p.Rows)+len(p.Problems) == 0 && at.Pending+at.Scanned == 0
		// The only parameter is the topic, and one page covers all its partitions.
		readAll := !at.Partial && len(r.URL.Query()) == 1 && p.Range == nil
		p.IsEmpty = foundNothing && readAll
	}
	if errors.Is(err, kerr.UnknownTopicOrPartition) && q.Partition != query.AllPartitions {
		if t, topicErr := r.cluster.Topic(r.ctx, q.Topic); topicErr == nil && int(q.Partition) >= len(t.Partitions) {
			return r.rejectSelection(q, noPartition(t, int64(q.Partition)))
		}
	}
	if err != nil {
		return err
	}
	return r.show("messages", "messages", "Messages of "+q.Topic, p)
}

// rejectSelection shows the form of the messages page with the reason why it is invalid, and without records.
func (r *request) rejectSelection(q *selection, err error) error {
	p := r.explain(err)
	data := messagesPage{Read: q, Rejected: p.text}
	return r.render(p.status, "messages", r.page("messages", "Messages of "+q.Topic, data))
}

func noPartition(t *query.Topic, partition int64) error {
	has := fmt.Sprintf("Its partitions are 0 to %d.", len(t.Partitions)-1)
	if len(t.Partitions) == 1 {
		has = "Its only partition is 0."
	}
	return &problem{http.StatusNotFound, fmt.Sprintf("The topic %s has no partition %d. %s", t.Name, partition, has)}
}

func (r *request) chooseTopic() error {
	cluster, err := r.cluster.Cluster(r.ctx)
	if err != nil {
		return err
	}
	var p messagesPage
	excluded := r.filter()
	for _, t := range cluster.Topics {
		if !t.Internal && !excluded(t.Name) {
			p.Topics = append(p.Topics, t.Name)
		}
	}
	p.Topics, p.Pager = paged(r, p.Topics)
	return r.show("messages", "messages", "Messages", p)
}

// summary returns the status line that describes the progress of a read.
func summary(q *selection, at query.Progress, shown int) string {
	text := fmt.Sprintf("Records shown: %d.", shown)
	switch {
	case q.From == query.FromLive && at.Skipped > 0:
		text = fmt.Sprintf("New records: %s read, %s skipped to keep up.", number(at.Scanned), number(at.Skipped))
	case q.From == query.FromLive:
		text = fmt.Sprintf("New records: %s read, %s found.", number(at.Scanned), number(at.Found))
	case q.Match != nil:
		text = fmt.Sprintf("Searched %s and found %s.", recordCount(at.Scanned), number(at.Found))
		if at.Found > int64(q.Limit) {
			which := "oldest"
			if q.Backward() {
				which = "newest"
			}
			text += fmt.Sprintf(" The page shows the %s %d; a download includes all matches.", which, q.Limit)
		}
		if at.Partial {
			text += " A limit excluded some records from the search. Raise it under Limits, or continue on the next page."
		}
	case at.Partial:
		text += " Only part of each partition was read. Select one partition to see more."
	}
	if at.Pending > 0 {
		text += fmt.Sprintf(" Hidden until their transactions are known to be committed: %s. Include them under Limits.", recordCount(at.Pending))
	}
	if at.LateUnchecked {
		text += " Records that were written much later can still have a timestamp in this range. Newer pages and downloads look for them."
	}
	return strings.TrimSpace(text + " " + q.warning())
}

func recordCount(n int64) string {
	if n == 1 {
		return "1 record"
	}
	return number(n) + " records"
}

// event is one JSON line in the response of streamMessages.
type event struct {
	Row     string `json:"row,omitempty"` // one record, rendered as HTML
	Problem string `json:"problem,omitempty"`
	Summary string `json:"summary,omitempty"`
	Done    int64  `json:"done,omitempty"`
	Total   int64  `json:"total,omitempty"`
	End     bool   `json:"end,omitempty"`
	// Parts holds the HTML that depends on the result of a search, by the id of the element to fill.
	Parts map[string]string `json:"parts,omitempty"`
}

// fragment renders one template of the messages page.
func (r *request) fragment(name string, data any) (string, error) {
	var html strings.Builder
	err := templates()["messages"].ExecuteTemplate(&html, name, r.page("", "", data))
	return html.String(), err
}

// streamMessages sends records and progress as JSON lines, until the read completes or the browser disconnects.
func (r *request) streamMessages() error {
	q, err := r.selection(limitMax)
	if err != nil {
		return err
	}
	f, err := r.formatter(previewBytes)
	if err != nil {
		return err
	}
	r.writer.Header().Set("Content-Type", "application/x-ndjson")
	out := json.NewEncoder(r)
	reported := time.Time{}
	problems := 0
	at, err := r.cluster.Read(r.ctx, q.Read, query.Sink{
		Record: func(record *query.Record) error {
			html, err := r.fragment("record", f.row(record))
			if err != nil {
				return err
			}
			return out.Encode(event{Row: html})
		},
		Progress: func(at query.Progress) error {
			if time.Since(reported) < progressPause {
				return nil
			}
			reported = time.Now()
			return out.Encode(event{Summary: summary(q, at, 0), Done: at.Done, Total: at.Total})
		},
		Problem: func(err error) {
			problems++
			if problems <= problemsMax {
				// Ignore a write error here, because the next write fails too and reports it.
				_ = out.Encode(event{Problem: withoutToken(err.Error(), r.user.token)})
			}
		},
	})
	if q.From == query.FromLive && r.ctx.Err() != nil {
		err = invalid("The live view has reached its limit of one hour. Reload the page to continue.")
	}
	parts := map[string]string{}
	p := messagesPage{
		Read:      q,
		Range:     rangeOf(&q.Read, at.Partitions),
		Neighbors: r.neighbors(at),
		Undecoded: q.undecoded > 0,
	}
	for _, name := range []string{"hit-links", "neighbors"} {
		if err == nil {
			parts[name], err = r.fragment(name, p)
		}
	}
	// the browser may have disconnected
	_ = out.Encode(event{Summary: summary(q, at, 0), Problem: r.errorText(err), End: true, Parts: parts})
	return nil
}

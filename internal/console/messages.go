package console

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"time"

	"ottla/internal/query"
)

const (
	// limitMax is the maximum number of records on a page. scanDefault is the default number of records that a search
	// scans.
	limitMax, scanDefault = 500, 1_000_000
	// problemsMax is the maximum number of unreadable batches that a page reports.
	problemsMax = 10
	// progressPause is the minimum interval between progress reports.
	progressPause = 100 * time.Millisecond
)

// read parses the URL parameters into a query.Read.
func (r *request) read(maxLimit int64) (q query.Read, err error) {
	in := r.get("in")
	q = query.Read{
		Topic: r.get("topic"), From: query.From(cmp.Or(r.get("from"), string(query.FromNewest))), Uncommitted: r.get("uncommitted") != "",
		Search: []byte(r.get("search")), InKey: in == "" || in == "key", InValue: in == "" || in == "value", InHeaders: in == "" || in == "headers",
	}
	partition, partitionErr := r.integer("partition", query.AllPartitions, 0, math.MaxInt32)
	limit, limitErr := r.integer("limit", rowsMax, 1, maxLimit)
	q.Partition, q.Limit = int32(partition), int(limit)
	q.ScanMax, err = r.integer("scan", scanDefault, 1, math.MaxInt64)
	if err = cmp.Or(partitionErr, limitErr, err); err != nil {
		return q, err
	}
	switch q.From {
	case query.FromNewest, query.FromStart, query.FromLive:
	case query.FromOffset:
		q.Offset, err = r.integer("offset", 0, 0, math.MaxInt64)
	case query.FromTime:
		q.Time, err = r.timeField("time")
	default:
		err = invalid("Unknown starting point %.50q. Use newest, start, offset, time or live.", q.From)
	}
	if !q.InKey && !q.InValue && !q.InHeaders {
		err = invalid("Cannot search in %.50q. Use key, value or headers.", in)
	}
	return q, err
}

type messagesPage struct {
	Topics   []string // the topics to offer if none is selected
	Pager    pager
	Read     query.Read
	Streams  bool // whether the page's script streams the records
	Rows     []recordRow
	Summary  string
	Problems []string
}

func (r *request) messages() error {
	if r.get("topic") == "" {
		return r.chooseTopic()
	}
	q, err := r.read(limitMax)
	if err != nil {
		return err
	}
	f, err := r.formatter(previewBytes)
	if err != nil {
		return err
	}
	p := messagesPage{Read: q, Streams: q.From == query.FromLive || len(q.Search) > 0}
	if p.Streams {
		_, err = r.cluster.Topic(r.ctx, q.Topic)
	} else {
		var at query.Progress
		at, err = r.cluster.Read(r.ctx, q, query.Sink{
			Record: func(record *query.Record) error {
				p.Rows = append(p.Rows, f.row(record))
				return nil
			},
			Problem: func(err error) { p.Problems = append(p.Problems[:min(len(p.Problems), problemsMax-1)], err.Error()) },
		})
		p.Summary = summary(&q, at, len(p.Rows))
	}
	if err != nil {
		return err
	}
	return r.show("messages", "messages", "Messages of "+q.Topic, p)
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
func summary(q *query.Read, at query.Progress, shown int) string {
	text := fmt.Sprintf("Records shown: %d.", shown)
	switch {
	case q.From == query.FromLive && at.Skipped > 0:
		return fmt.Sprintf("New records: %s read, %s skipped to keep up.", number(at.Scanned), number(at.Skipped))
	case q.From == query.FromLive:
		return fmt.Sprintf("New records: %s read, %s found.", number(at.Scanned), number(at.Found))
	case len(q.Search) > 0:
		text = fmt.Sprintf("Searched %s and found %s.", recordCount(at.Scanned), number(at.Found))
		if at.Found > int64(q.Limit) {
			text += fmt.Sprintf(" The page shows the newest %d; a download includes all matches.", q.Limit)
		}
		if at.Partial {
			text += " A limit excluded some records from the search. Raise it under Limits, or choose another starting point."
		}
	case at.Partial:
		text += " Only part of each partition was read. Select one partition to see more."
	}
	if at.Pending > 0 {
		text += fmt.Sprintf(" Hidden until their transactions are known to be committed: %s. Include them under Limits.", recordCount(at.Pending))
	}
	return text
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
}

// streamMessages sends records and progress as JSON lines, until the read completes or the browser disconnects.
func (r *request) streamMessages() error {
	q, err := r.read(limitMax)
	if err != nil {
		return err
	}
	f, err := r.formatter(previewBytes)
	if err != nil {
		return err
	}
	r.w.Header().Set("Content-Type", "application/x-ndjson")
	out, reported, problems := json.NewEncoder(r), time.Time{}, 0
	at, err := r.cluster.Read(r.ctx, q, query.Sink{
		Record: func(record *query.Record) error {
			var html bytes.Buffer
			if err := templates()["messages"].ExecuteTemplate(&html, "record", r.page("", "", f.row(record))); err != nil {
				return err
			}
			return out.Encode(event{Row: html.String()})
		},
		Progress: func(at query.Progress) error {
			if time.Since(reported) < progressPause {
				return nil
			}
			reported = time.Now()
			return out.Encode(event{Summary: summary(&q, at, 0), Done: at.Done, Total: at.Total})
		},
		Problem: func(err error) {
			if problems++; problems <= problemsMax {
				// Ignore a write error here, because the next write fails too and reports it.
				_ = out.Encode(event{Problem: err.Error()})
			}
		},
	})
	if q.From == query.FromLive && r.ctx.Err() != nil {
		err = invalid("The live view has reached its limit of one hour. Reload the page to continue.")
	}
	// the browser may have disconnected
	_ = out.Encode(event{Summary: summary(&q, at, 0), Problem: r.errorText(err), End: true})
	return nil
}

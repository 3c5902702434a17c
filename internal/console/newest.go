package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"ottla/internal/client/query"
)

// A topic's page reads records without being asked to, so its limits are far below those of the page of messages.
const (
	newestShown, newestPartitionsMax = 5, 64
	newestBytesMax                   = 32 << 20
	newestTimeout                    = 5 * time.Second
)

type newestPage struct {
	Rows            []recordRow
	Problems, Notes []string
}

// newest serves the section of a topic's page with its newest records. The page's script requests it.
func (r *request) newest() error {
	p, err := r.readNewest()
	const advice = " Open the messages of this topic to see them."
	// A read goes forward through the last offsets, so the records of an interrupted one are not the newest.
	switch {
	case errors.Is(err, query.ErrReadLimit):
		return &problem{http.StatusUnprocessableEntity, "The newest batches are too large for this page." + advice}
	case errors.Is(err, context.DeadlineExceeded):
		return &problem{http.StatusGatewayTimeout, "The cluster did not return the records in time." + advice}
	case err != nil:
		return err
	}
	return r.show("newest", "topics", "Newest records of "+r.get("topic"), p)
}

func (r *request) readNewest() (p newestPage, err error) {
	// The context of the request is replaced, so that the timeout also covers the schema registry.
	outer := r.ctx
	ctx, cancel := context.WithTimeout(outer, newestTimeout)
	defer cancel()
	r.ctx = ctx
	defer func() { r.ctx = outer }()

	f, err := r.formatter(previewBytes)
	if err != nil {
		return p, err
	}
	r.cluster.SetLimits(query.Limits{ReadBytes: newestBytesMax})
	q := query.Read{
		Topic:         r.get("topic"),
		Partition:     query.AllPartitions,
		PartitionsMax: newestPartitionsMax,
		From:          query.FromNewest,
		Limit:         newestShown,
		Whole:         (&selection{schemas: r.schemas()}).needsWhole,
	}
	at, err := r.cluster.Read(ctx, q, query.Sink{
		Record: func(record *query.Record) error {
			p.Rows = append(p.Rows, f.row(record))
			return nil
		},
		Problem: func(err error) {
			p.Problems = append(p.Problems[:min(len(p.Problems), problemsMax-1)], err.Error())
		},
	})
	if err != nil {
		return p, errors.Join(err, ctx.Err())
	}
	p.addNotes(at)
	return p, nil
}

// addNotes says what the read has left out. It calls a topic empty only if that is nothing.
func (p *newestPage) addNotes(at query.Progress) {
	if at.Partitions > newestPartitionsMax {
		p.Notes = append(p.Notes,
			fmt.Sprintf("Only the first %d of %s partitions were read.", newestPartitionsMax, number(at.Partitions)))
	}
	if at.Partial {
		p.Notes = append(p.Notes, "Only part of each partition was read.")
	}
	if at.Pending > 0 {
		p.Notes = append(p.Notes, "Records are hidden until their transactions are known to be committed.")
	}
	if len(p.Rows)+len(p.Problems)+len(p.Notes) == 0 {
		p.Notes = []string{"This topic has no committed records."}
	}
}

package console

import (
	"math"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/match"
	"ottla/internal/query"
)

// searchBytesMax limits the text of a search.
const searchBytesMax = 8 << 10

// matcher returns the search specified in the URL, or nil if there is none.
func (r *request) matcher() (*match.Query, error) {
	text := r.get("search")
	if len(text) > searchBytesMax {
		return nil, invalid("The search text exceeds the limit of %d KiB. Search for a part of it.", searchBytesMax>>10)
	}
	return match.Parse(text), nil
}

// eachHit calls f with each whole record that a download of the same URL contains. f must not keep the record.
func (r *request) eachHit(f func(*kgo.Record) error) (query.Progress, error) {
	q, err := r.read(downloadMax)
	if err != nil {
		return query.Progress{}, err
	}
	q.InLogOrder, q.AllMatches, q.ScanMax = true, true, math.MaxInt64
	return r.cluster.Read(r.ctx, q, query.Sink{Record: func(record *query.Record) error { return f(&record.Record) }})
}

package console

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/client/query"
	"ottla/internal/console/match"
	"ottla/internal/schema"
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

// lettersGroup returns the group to whose dead letters the URL limits a read, or "". The name is escaped twice, as in
// groupName.
func (r *request) lettersGroup() string {
	if name, err := url.QueryUnescape(r.get("letters")); err == nil {
		return name
	}
	return r.get("letters")
}

// selection is the read that a URL specifies, together with the state of its search.
type selection struct {
	query.Read
	search                    *match.Query // nil without a search
	Group                     string       // unless empty, only the dead letters of this group are selected
	schemas                   *schema.Session
	message                   string // the Protobuf type that the user chose for values
	inKey, inValue, inHeaders bool
	format                    string // the display format; may be empty

	key, value []byte // buffers for decoded text
	// undecoded counts the records that did not match, but might have if they could have been decoded.
	undecoded int64
	reason    error // why the first of them could not be decoded, or a later failure of the registry
}

// matches reports whether a record matches the search. Parts that cannot be decoded are searched as they are.
// It counts a record in undecoded if such a part may have hidden a match.
func (s *selection) matches(record *kgo.Record) bool {
	if s.Group != "" && !query.IsLetterOf(record, s.Group) {
		return false
	}
	if s.search == nil {
		return true
	}
	var (
		key, value       match.Part
		headers          []kgo.RecordHeader
		keyErr, valueErr error
	)
	if s.inKey {
		key, keyErr = s.text(&s.key, s.part(record, true), record.Key)
	}
	if s.inValue {
		value, valueErr = s.text(&s.value, s.part(record, false), record.Value)
	}
	if s.inHeaders {
		headers = record.Headers
	}
	switch {
	case s.search.Matches(key, value, headers):
		return true
	case s.inKey && s.matchesStored(key, record.Key):
		return true
	case s.inValue && s.matchesStored(value, record.Value):
		return true
	}
	if keyErr != nil || valueErr != nil {
		s.noteUndecoded(keyErr, valueErr)
	}
	return false
}

// noteUndecoded counts a record whose key or value could not be decoded.
func (s *selection) noteUndecoded(keyErr, valueErr error) {
	s.undecoded++
	s.reason = cmp.Or(s.reason, valueErr, keyErr)
	// A failure of the registry replaces any earlier reason, because readHits must not let the user skip it.
	for _, err := range []error{keyErr, valueErr} {
		if errors.Is(err, schema.ErrUnavailable) {
			s.reason = err
		}
	}
}

// matchesStored reports whether the search matches the stored bytes of a part, if the page shows those in a form that
// differs from the part's text.
func (s *selection) matchesStored(p match.Part, data []byte) bool {
	showsRaw := s.format == formatText || s.format == formatHex
	if p.Decoded && showsRaw && s.search.Matches(match.Part{}, match.Part{Text: data}, nil) {
		return true
	}
	if !s.search.MayMatchBinary() || (p.Decoded && s.format != formatHex) {
		return false
	}
	return s.search.MatchesBinary(data) && (s.format == formatHex || !isText(data))
}

func (s *selection) part(record *kgo.Record, key bool) schema.Part {
	p := schema.Part{Topic: record.Topic, Key: key, Headers: record.Headers}
	if !key {
		p.Message = s.message
	}
	return p
}

// text decodes data into buffer. It returns data itself if there is no schema, and also along with an error.
func (s *selection) text(buffer *[]byte, p schema.Part, data []byte) (match.Part, error) {
	decoded, _, err := s.schemas.Decode((*buffer)[:0], p, data)
	if err == nil {
		*buffer = decoded
		return match.Part{Text: decoded, Decoded: true}, nil
	} else if errors.Is(err, schema.ErrPlain) {
		return match.Part{Text: data}, nil
	}
	if p.Key && len(data) == 8 && (errors.Is(err, schema.ErrNotFound) || errors.Is(err, schema.ErrMismatch)) {
		return match.Part{Text: data}, nil // a 64-bit number that starts with a zero byte
	}
	return match.Part{Text: data}, err
}

// needsWhole reports whether a truncated record must be read in full to be shown decoded.
func (s *selection) needsWhole(record *query.Record) bool {
	hasSchema := func(key bool, data []byte, size int) bool {
		if len(data) == size || size > decodedBytesMax {
			return false
		}
		_, _, err := s.schemas.Decode(nil, s.part(&record.Record, key), data)
		return !errors.Is(err, schema.ErrPlain)
	}
	return hasSchema(false, record.Value, record.ValueBytes) || hasSchema(true, record.Key, record.KeyBytes)
}

// warning returns a sentence about the records that could not be decoded, or "" if there are none.
func (s *selection) warning() string {
	if s.undecoded == 0 {
		return ""
	}
	return fmt.Sprintf("Matches may be missing, because %s could not be decoded: %v.", recordCount(s.undecoded), s.reason)
}

// Filters reports whether the selection is a search or a closed time range, whose download covers all its pages.
func (s *selection) Filters() bool { return s.Match != nil || !s.Until.IsZero() }

// hits returns the selection for a download: the records of the page or, if there is no limit, all matches.
func (r *request) hits() (*selection, error) {
	s, err := r.selection(downloadMax)
	if err != nil {
		return nil, err
	}
	s.Whole = func(*query.Record) bool { return true }
	s.AllMatches = s.Filters() && r.get("limit") == ""
	if s.AllMatches {
		s.Before = nil
		s.After = nil
		if r.get("scan") == "" {
			s.ScanMax = math.MaxInt64
		}
	}
	// The links on a page specify its range of partitions. Other URLs get the whole topic, because a file cannot show
	// that partitions are missing.
	if r.get("partitions") == "" {
		s.PartitionsMax = 0
	}
	switch {
	case s.From == query.FromLive:
		return nil, invalid("A live view cannot be downloaded. Download the newest records instead.")
	case s.Sorts() && s.Limit > limitMax:
		return nil, invalid("A download is limited to %d records, except for all matches of a search. To get more, use ottla consume -o json.", limitMax)
	}
	return s, nil
}

// skipsUndecoded reports whether the user has accepted a result without the records that cannot be decoded.
func (r *request) skipsUndecoded() bool { return r.get("undecoded") == "skip" }

// readHits calls f with each record of s. It then returns an error if records may be missing.
func (r *request) readHits(s *selection, f func(*query.Record) error) (query.Progress, error) {
	var incomplete error
	at, err := r.cluster.Read(r.ctx, s.Read, query.Sink{
		Record: f,
		Problem: func(err error) {
			incomplete = invalid("The result would be incomplete: %v", err)
		},
	})
	switch {
	case err != nil || incomplete != nil:
		err = cmp.Or(err, incomplete)
	// Unlike an undecodable record, an outage of the registry cannot be accepted with undecoded=skip.
	case errors.Is(s.reason, schema.ErrUnavailable):
		err = &problem{http.StatusBadGateway, s.warning()}
	case s.undecoded > 0 && at.Found == 0:
		err = invalid("%s No other record matches.", s.warning())
	case s.undecoded > 0 && !r.skipsUndecoded():
		err = invalid("%s To continue without them, add &undecoded=skip to the URL.", s.warning())
	}
	return at, err
}

// eachHit calls f with each whole record that a download of the same URL contains, in offset order for each partition.
// f must not keep the record. If records may be missing, eachHit returns an error after the last call.
func (r *request) eachHit(f func(*kgo.Record) error) (query.Progress, error) {
	s, err := r.hits()
	if err != nil {
		return query.Progress{}, err
	}
	s.InLogOrder = true
	return r.readHits(s, func(record *query.Record) error { return f(&record.Record) })
}

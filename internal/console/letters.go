package console

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/client/query"
)

var errBareLetter = invalid("This dead letter has no key and no value, so sending it again repeats nothing. Open its original, or use Send all matches to a topic.")

const bareLetterWarning = "This is a dead letter without its record's key and value, so consumers get an empty record. To repeat the job, open its original, or use Send all matches to a topic."

// originalOf returns the record to send in place of a dead letter. It returns nil if the record itself is to be sent:
// because it is no dead letter, or because it has a copy of an original that cannot be sent to this target.
func (r *request) originalOf(p *forwardPage, record *kgo.Record) (*kgo.Record, error) {
	letter := query.AsDeadLetter(record)
	if letter == nil {
		return nil, nil
	}
	refuse := func(status int, format string, args ...any) (*kgo.Record, error) {
		return nil, &problem{status, fmt.Sprintf("The dead letter at offset %d of partition %d cannot be repeated. ",
			record.Offset, record.Partition) + fmt.Sprintf(format, args...)}
	}
	original, err := p.Result.Original(r.ctx, letter)
	place := fmt.Sprintf("offset %d of partition %d of %.250q", letter.Offset, letter.Partition, letter.Topic)
	switch {
	case err == nil && original.Outcome != query.Committed && r.get("uncommitted") == "":
		return refuse(http.StatusConflict, "Its original, at %s, is not committed: its transaction is %s. To send it anyway, include such transactions in the search.", place, original.Outcome)
	case err == nil:
		return &original.Record, nil
	case !isUnavailableOriginal(err):
		return nil, err
	// The letter has a copy of the key and the value, so it can be sent without its original.
	case !letter.IsBare():
		return nil, nil
	case query.IsDenied(err):
		return nil, r.needing(err, need("READ", "topic", p.Target))
	case errors.Is(err, query.ErrOtherTopic):
		return refuse(http.StatusBadRequest, "The letter has no key and no value, and its original can be sent only to its own topic, %.250q.", letter.Topic)
	case errors.Is(err, query.ErrNoRecord):
		return refuse(http.StatusConflict, "The letter has no key and no value, and its original is gone: there is no record at %s. Narrow the search to send the others.", place)
	}
	return refuse(http.StatusConflict, "The letter has no key and no value, and refers to %s, but %v.", place, err)
}

// isUnavailableOriginal reports whether err is a lasting reason for not getting an original, rather than a failed read.
func isUnavailableOriginal(err error) bool {
	return errors.Is(err, query.ErrNoRecord) ||
		errors.Is(err, query.ErrOtherTopic) ||
		errors.Is(err, query.ErrRecreated) ||
		errors.Is(err, query.ErrNewerRecord) ||
		errors.Is(err, query.ErrOtherRecord) ||
		query.IsDenied(err)
}

// checkLetters reads the originals of all confirmed dead letters, so that a refusal comes before anything is sent.
func (r *request) checkLetters(p *forwardPage, last map[int32]int64) error {
	_, err := r.eachHit(func(record *kgo.Record) (err error) {
		if isCounted(record, last) {
			_, err = r.originalOf(p, record)
		}
		return err
	})
	return err
}

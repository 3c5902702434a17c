package sources

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// RecordsMax is the number of records up to which the events of a producer add up to all that it wrote. For a producer
// that wrote more, they add up to more than RecordsMax.
const RecordsMax = 5

// HiddenPrefix starts the substitute for a name that the client may not describe. A number follows, which holds only
// within one response.
const HiddenPrefix = "(hidden name "

// ErrNoActivity is returned if the broker reports sources, but no Activity.
var ErrNoActivity = errors.New("this version of Ottla does not count the records of each producer")

// EventKind is the kind of an Event.
type EventKind uint8

// The values of EventKind are part of the protocol.
const (
	EventProducer      EventKind = 1 // the id Producer was issued to an idempotent producer
	EventTransactional EventKind = 2 // the id Producer was issued for the new transactional id Name
	EventResumed       EventKind = 3 // a further producer has started with the transactional id of Producer
	EventBatch         EventKind = 4 // Producer appended one of its first batches on a partition of the topic Name
	EventJoin          EventKind = 5 // a new member asked to join the group Name, which has a generated part
)

// Event is a step in the early life of a producer or a consumer.
type Event struct {
	Producer int64     `json:"producer,omitempty"`
	Name     string    `json:"name,omitempty"`
	Records  int32     `json:"records,omitempty"`
	Kind     EventKind `json:"kind"`
}

// ClientEvents holds the events of one source.
type ClientEvents struct {
	Source Source  `json:"source"`
	Events []Event `json:"events"`
}

// Activity lists the events of one broker process from a given position. In a cluster, the events of one producer can
// be spread over several brokers.
type Activity struct {
	Run      string         `json:"run"`      // identifies the process; positions and Requests start at 0 in each
	End      int64          `json:"end"`      // the position of the next event
	Lost     int64          `json:"lost"`     // requested events that newer ones have overwritten
	Requests int64          `json:"requests"` // requests to produce or consume since the start of the process
	Clients  []ClientEvents `json:"clients"`
}

// AskActivity requests a broker's events from a position on. It needs DESCRIBE on the cluster.
func AskActivity(ctx context.Context, broker kmsg.Requestor, position int64) (Activity, error) {
	report, err := Ask(ctx, broker, Question{ActivityFrom: &position})
	switch {
	case err != nil:
		return Activity{}, err
	case report.Activity == nil:
		return Activity{}, ErrNoActivity
	case report.Activity.Run == "":
		return Activity{}, errors.New("the broker returned an invalid list of events")
	}
	return *report.Activity, nil
}

package sources

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
	"ottla/internal/protocol/fields"
)

// Tag identifies the tagged fields that carry producer sources in the Kafka protocol. Kafka numbers its own tags from
// 0, and both clients and brokers skip unknown tags.
//
//   - In DescribeCluster, the request carries a Question and the response a Report, both as JSON.
//   - In DescribeProducers, the request's field is empty and the response carries a JSON list of Source. Each producer
//     with a known source carries its index in that list, as a uvarint.
const Tag = 0x6f74 // "ot" in ASCII

// QuestionIDsMax is the maximum number of producer ids in a Question.
const QuestionIDsMax = 1000

// ErrUnsupported is returned if the broker ignored the request for producer sources.
var ErrUnsupported = errors.New("this broker does not track which clients create producers; only Ottla does")

// Question is a client's request for a Report.
type Question struct {
	Top int     `json:"top,omitempty"` // maximum number of sources, and of applications, to return
	IDs []int64 `json:"ids,omitempty"` // producer ids to look up
	// ActivityFrom requests the events of the receiving broker from this position on, instead of the statistics.
	ActivityFrom *int64 `json:"activity_from,omitempty"`
}

// Report is the response to a Question.
type Report struct {
	BirthsPerSecond  float64   `json:"births_per_second"` // new producer-partition pairs, averaged over RateSeconds
	Births           int64     `json:"births"`
	Living           int64     `json:"living"`
	Sources          int       `json:"sources"` // number of tracked sources
	ExpirationMillis int64     `json:"expiration_ms"`
	MemoryBytes      int64     `json:"memory_bytes"` // memory used by producer state
	BudgetBytes      int64     `json:"budget_bytes"`
	Broker           Broker    `json:"broker"`
	Top              []Usage   `json:"top"`
	OfIDs            []*Source `json:"of_ids,omitempty"` // the client that created each requested producer id

	// Older versions of Ottla do not send the fields below.
	Applications []Application `json:"applications"` // leaking applications first, then sorted like Top
	RecentIDs    int64         `json:"recent_ids"`   // producer ids issued within PaceMinutes
	Verdict      string        `json:"verdict,omitempty"`

	// Crowded lists the brokers that are close to a connection limit.
	Crowded []Crowding `json:"crowded,omitempty"`

	// Activity is the only field that is set in the response to Question.ActivityFrom.
	Activity *Activity `json:"activity,omitempty"`

	// Only a cluster sends the fields below.
	Brokers        []int32  `json:"brokers,omitempty"`         // the brokers that the counters and the memory cover
	ServingBrokers int      `json:"serving_brokers,omitempty"` // how many of them serve a volume
	MissingVolumes []uint32 `json:"missing_volumes,omitempty"` // volumes that none of them serves
}

// SetMissing records the volumes whose latest producers the report may lack.
func (r *Report) SetMissing(volumes []uint32) {
	r.MissingVolumes = volumes
	if len(volumes) > 0 && r.Verdict == VerdictQuiet {
		r.Verdict = VerdictIncomplete
	}
}

// Incomplete returns an error if the report lacks a volume.
func (r *Report) Incomplete() error {
	if len(r.MissingVolumes) == 0 {
		return nil
	}
	which := "volume "
	if len(r.MissingVolumes) > 1 {
		which = "volumes "
	}
	var numbers []string
	for _, number := range r.MissingVolumes {
		numbers = append(numbers, strconv.Itoa(int(number)))
	}
	return fmt.Errorf("no broker responded for %s, so the figures may be too low; run ottla cluster status", which+phrase.List(numbers))
}

// Rows returns one row per application. It returns one row per source instead if bySource is set, or if the broker is
// too old to report applications.
func (r *Report) Rows(bySource bool) []Application {
	if !bySource && r.Verdict != "" {
		return r.Applications
	}
	rows := make([]Application, len(r.Top))
	for i, u := range r.Top {
		rows[i] = Application{
			Usage:        u,
			Addresses:    []string{u.Address},
			AddressCount: 1,
			Libraries:    []string{u.Software()},
		}
	}
	return rows
}

// HideTopics removes the topics that the reader may not see from all parts of the report.
func (r *Report) HideTopics(hidden func(topic string) bool) {
	hide := func(u *Usage) {
		all := len(u.Topics)
		u.Topics = slices.DeleteFunc(u.Topics, func(t Topic) bool { return hidden(t.Name) })
		u.MoreTopics = u.MoreTopics || len(u.Topics) < all
	}
	for i := range r.Top {
		hide(&r.Top[i])
	}
	for i := range r.Applications {
		a := &r.Applications[i]
		hide(&a.Usage)
		for j := range a.Bystanders {
			hide(&a.Bystanders[j])
		}
	}
}

// Broker holds counters since the start of the broker process. A cluster reports the sums of Report.Brokers.
type Broker struct {
	ReceivedBytes int64 `json:"received_bytes"`
	SentBytes     int64 `json:"sent_bytes"`
	Requests      int64 `json:"requests"`
	LoginsRefused int64 `json:"logins_refused"`
	AccessRefused int64 `json:"access_refused"`
}

// Add adds the counters of another broker.
func (b *Broker) Add(other Broker) {
	b.ReceivedBytes += other.ReceivedBytes
	b.SentBytes += other.SentBytes
	b.Requests += other.Requests
	b.LoginsRefused += other.LoginsRefused
	b.AccessRefused += other.AccessRefused
}

// Usage holds the statistics of a source since the registry started tracking it.
type Usage struct {
	Source
	BirthsPerSecond float64   `json:"births_per_second"`
	Births          int64     `json:"births"`
	Living          int64     `json:"living"`
	IDs             int64     `json:"ids"`        // number of producer ids issued
	Slowed          int64     `json:"slowed"`     // new producers' first batches that a quota throttled
	WouldSlow       int64     `json:"would_slow"` // first batches that a trial quota would have delayed
	Since           time.Time `json:"since"`
	Topics          []Topic   `json:"topics,omitempty"`      // sorted by Births, descending
	MoreTopics      bool      `json:"more_topics,omitempty"` // Topics is incomplete
}

// Topic counts a client's new producers on one topic. A producer is counted once for each partition that it writes to.
type Topic struct {
	Name   string `json:"name"`
	Births int64  `json:"births"`
}

// Encode returns v as JSON, for use in a tagged field.
func Encode[T Question | Report | []*Source](v T) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return text
}

// Ask requests a Report from a broker. It needs DESCRIBE on the cluster.
func Ask(ctx context.Context, to kmsg.Requestor, q Question) (r Report, err error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.UnknownTags.Set(Tag, Encode(q))
	resp, err := req.RequestWith(ctx, to)
	if err == nil {
		if err = kerr.ErrorForCode(resp.ErrorCode); errors.Is(err, kerr.RequestTimedOut) {
			err = fmt.Errorf("the controller, which keeps the producer statistics, did not respond: %w", err)
		}
	}
	if err != nil {
		return r, err
	}
	text, found := fields.Tagged(&resp.UnknownTags, Tag)
	if !found {
		return r, ErrUnsupported
	}
	if err := json.Unmarshal(text, &r); err != nil || len(r.OfIDs) != len(q.IDs) {
		return r, fmt.Errorf("the broker returned an invalid report on producer sources: %.100q", text)
	}
	return r, nil
}

// Described returns the sources in a response, keyed by producer id, or nil for a response from Apache Kafka. The
// request must be sent to a specific broker, because kgo drops tagged fields when it splits a request by leader.
func Described(resp *kmsg.DescribeProducersResponse) map[int64]*Source {
	var list []*Source
	if text, found := fields.Tagged(&resp.UnknownTags, Tag); !found || json.Unmarshal(text, &list) != nil {
		return nil
	}
	out := map[int64]*Source{}
	for _, t := range resp.Topics {
		for _, partition := range t.Partitions {
			for i := range partition.ActiveProducers {
				p := &partition.ActiveProducers[i]
				field, _ := fields.Tagged(&p.UnknownTags, Tag)
				if index, size := binary.Uvarint(field); size > 0 && index < uint64(len(list)) {
					out[p.ProducerID] = list[index]
				}
			}
		}
	}
	return out
}

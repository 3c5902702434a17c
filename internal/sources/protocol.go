package sources

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Tag is the number of the tagged fields that carry sources. Kafka counts its own tags from 0, and both sides skip a tag that they do not know.
//
//	DescribeCluster     request: a Question as JSON. Response: a Report as JSON
//	DescribeProducers   request: empty. Response: a list of Source as JSON; each producer whose source is known has its index there, as uvarint
const Tag = 0x6f74 // "ot"

// QuestionIDsMax is how many producer ids one question may name.
const QuestionIDsMax = 1000

// ErrUnsupported says that a broker has skipped the question.
var ErrUnsupported = errors.New("this broker does not know who made its producers: only Ottla does")

// Question is what a client wants to know.
type Question struct {
	Top int     `json:"top,omitempty"` // how many sources, and how many applications
	IDs []int64 `json:"ids,omitempty"` // producer ids whose sources are wanted
}

// Report is the answer to a Question.
type Report struct {
	BirthsPerSecond  float64   `json:"births_per_second"` // in the last RateSeconds
	Births           int64     `json:"births"`
	Living           int64     `json:"living"`
	Sources          int       `json:"sources"` // in the table
	ExpirationMillis int64     `json:"expiration_ms"`
	MemoryBytes      int64     `json:"memory_bytes"` // that the state of producers takes
	BudgetBytes      int64     `json:"budget_bytes"`
	Broker           Broker    `json:"broker"`
	Top              []Usage   `json:"top"`
	OfIDs            []*Source `json:"of_ids,omitempty"` // see Registry.Find

	// Older brokers send none of the following.
	Applications []Application `json:"applications"` // those that leak first, then in the order of Top
	RecentIDs    int64         `json:"recent_ids"`   // producer ids issued within PaceMinutes
	Verdict      string        `json:"verdict,omitempty"`
}

// Rows returns the applications, or each source of Top as one if bySource is set or the broker is too old to add them up.
func (r *Report) Rows(bySource bool) []Application {
	if !bySource && r.Verdict != "" {
		return r.Applications
	}
	rows := make([]Application, len(r.Top))
	for i, u := range r.Top {
		rows[i] = Application{Usage: u, Addresses: []string{u.Address}, AddressCount: 1, Libraries: []string{u.Software()}}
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

// Broker has counters of the broker's process, since its start.
type Broker struct {
	ReceivedBytes int64 `json:"received_bytes"`
	SentBytes     int64 `json:"sent_bytes"`
	Requests      int64 `json:"requests"`
	LoginsRefused int64 `json:"logins_refused"`
	AccessRefused int64 `json:"access_refused"`
}

// Usage is what a source has done since the table has it.
type Usage struct {
	Source
	BirthsPerSecond float64   `json:"births_per_second"`
	Births          int64     `json:"births"`
	Living          int64     `json:"living"`
	IDs             int64     `json:"ids"`        // producer ids that it was given
	Slowed          int64     `json:"slowed"`     // births whose answers a quota has held back
	WouldSlow       int64     `json:"would_slow"` // births that a quota on trial would have held back
	Since           time.Time `json:"since"`
	Topics          []Topic   `json:"topics,omitempty"`      // those with the most births first
	MoreTopics      bool      `json:"more_topics,omitempty"` // some were left out
}

// Topic is a topic with the births of one source.
type Topic struct {
	Name   string `json:"name"`
	Births int64  `json:"births"`
}

// Field returns the content of Tag among the tags of a structure.
func Field(tags *kmsg.Tags) (content []byte, found bool) {
	tags.Each(func(tag uint32, value []byte) {
		if tag == Tag {
			content, found = value, true
		}
	})
	return content, found
}

// Encode returns a value of this file as JSON.
func Encode[T Question | Report | []*Source](v T) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return text
}

// Ask sends a question. It needs DESCRIBE on the cluster.
func Ask(ctx context.Context, to kmsg.Requestor, q Question) (r Report, err error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.UnknownTags.Set(Tag, Encode(q))
	resp, err := req.RequestWith(ctx, to)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return r, err
	}
	text, found := Field(&resp.UnknownTags)
	if !found {
		return r, ErrUnsupported
	}
	if err := json.Unmarshal(text, &r); err != nil || len(r.OfIDs) != len(q.IDs) {
		return r, fmt.Errorf("the answer about the sources of producers cannot be read: %.100q", text)
	}
	return r, nil
}

// Described returns the sources that a response names, by producer id. Kafka names none. The request must go to one broker: kgo drops its tags when it
// splits it by leader.
func Described(resp *kmsg.DescribeProducersResponse) map[int64]*Source {
	var list []*Source
	if text, found := Field(&resp.UnknownTags); !found || json.Unmarshal(text, &list) != nil {
		return nil
	}
	out := map[int64]*Source{}
	for _, t := range resp.Topics {
		for _, partition := range t.Partitions {
			for i := range partition.ActiveProducers {
				p := &partition.ActiveProducers[i]
				field, _ := Field(&p.UnknownTags)
				if index, size := binary.Uvarint(field); size > 0 && index < uint64(len(list)) {
					out[p.ProducerID] = list[index]
				}
			}
		}
	}
	return out
}

package broker

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/fields"
	"ottla/internal/protocol/sources"
	"ottla/internal/protocol/wire"
	"ottla/internal/security/quota"
	"ottla/internal/storage/pidstore"
	"ottla/internal/storage/sourcestore"
)

// sessionSource caches a connection's sourcestore.Key until its client id, principal or client library changes.
type sessionSource struct {
	clientID, principal, library, version string
	key                                   sourcestore.Key
}

// describes reports whether the cached key is still that of the client of r.
func (s *sessionSource) describes(r *wire.Request) bool {
	c := r.Session
	return s.clientID == r.ClientID && s.principal == c.Principal &&
		s.library == c.SoftwareName && s.version == c.SoftwareVersion
}

// sourceOf returns the key that identifies the client of a request. It must be called within Handle. The caller may
// retain the result.
func sourceOf(r *wire.Request) *sourcestore.Key {
	c := r.Session
	s, _ := c.Source.(*sessionSource)
	if s == nil || !s.describes(r) {
		s = &sessionSource{
			clientID:  r.ClientID,
			principal: c.Principal,
			library:   c.SoftwareName,
			version:   c.SoftwareVersion,
		}
		s.key = sourcestore.NewKey(sources.Source{
			User:     quotaClient(r).User,
			ClientID: r.ClientID,
			Address:  c.RemoteAddr.Addr().String(),
			Library:  c.SoftwareName,
			Version:  c.SoftwareVersion,
		})
		c.Source = s
	}
	return &s.key
}

// issued notes which client received the producer id in resp, unless the request failed.
func (b *Broker) issued(
	h *openHome, to *sourcestore.Key, transactionalID *string, resp *kmsg.InitProducerIDResponse, now time.Time,
) {
	if h.Sources != nil && resp.ErrorCode == codeNone {
		h.Sources.Issued(to, resp.ProducerID, resp.ProducerEpoch, now)
		b.recordIssued(to, transactionalID, resp)
	}
}

// countBatch attributes a batch to the client that sent it. For a producer's first batch on a partition, it charges the
// producer_birth_rate quota and returns how long to delay the response. Muting the connection instead would not slow
// down a producer that writes once and disconnects.
//
// Because producers are counted as they write, their entries need not store a source, and a report needs no scan.
func (b *Broker) countBatch(
	r *wire.Request, h *openHome, topic string, seen pidstore.Seen, now time.Time,
) (hold time.Duration) {
	if h.Sources == nil || seen == (pidstore.Seen{}) {
		return 0
	}
	source := sourceOf(r)
	if !seen.Born {
		h.Sources.Wrote(source, seen.Before, seen.Age, now)
		return 0
	}
	birth := sourcestore.Birth{Topic: topic, Age: seen.Age}
	if !b.o.Quotas.Empty() {
		client := quota.Client{User: quotaClient(r).User, ClientID: source.ClientID, NarrowID: source.NarrowID}
		hold = b.countBirth(client, quota.Births, now)
		birth.Slowed = hold > 0
		// The trial quota is only counted, and delays nothing.
		birth.WouldSlow = b.countBirth(client, quota.BirthsTrial, now) > 0
	}
	h.Sources.Born(source, birth, now)
	return hold
}

func (b *Broker) countBirth(c quota.Client, key string, now time.Time) time.Duration {
	wait := b.o.Quotas.Count(c, key, 1, now)
	if wait > 0 {
		b.o.Metrics.Quota.Throttled(key, wait)
	}
	return wait
}

// logRejectedBatch logs which client sent a batch that conflicts with its producer's state. The logger rate-limits the
// message.
func (b *Broker) logRejectedBatch(r *wire.Request, code int16, err error) {
	switch code {
	case codeOutOfOrderSequence, codeInvalidProducerEpoch, codeInvalidTxnState, codeProducerFenced:
		b.log.Info("rejected a producer's batch",
			"answer", kerr.TypedErrorForCode(code).Message, "why", err, "source", sourceOf(r).String())
	}
}

// tracksSources reports whether clients can query the sources of producers.
func (b *Broker) tracksSources() bool { return b.home == nil || b.home.Sources != nil }

// sourcesQuestion decodes the query for producer sources from the tagged fields of a DescribeCluster request. It
// returns nil if there is none. It must be called within Handle, because the tags alias the request frame.
func (b *Broker) sourcesQuestion(tags *kmsg.Tags) (*sources.Question, error) {
	text, asked := fields.Tagged(tags, sources.Tag)
	if !asked || !b.tracksSources() {
		return nil, nil
	}
	q := &sources.Question{}
	if err := json.Unmarshal(text, q); err != nil {
		return nil, fmt.Errorf("malformed query for producer sources: %w", err)
	}
	if len(q.IDs) > sources.QuestionIDsMax {
		return nil, fmt.Errorf("a query for producer sources may list at most %d producer ids, got %d", sources.QuestionIDsMax, len(q.IDs))
	}
	return q, nil
}

// sourcesReport builds the report on producer sources for q. It omits topics that the client may not describe.
func (b *Broker) sourcesReport(
	ctx context.Context, r *wire.Request, h *openHome, q *sources.Question,
) (report sources.Report, err error) {
	report = h.Report(ctx, q.Top)
	report.HideTopics(func(topic string) bool { return !b.allowed(r, opDescribe, ofTopic, topic) })
	if len(q.IDs) > 0 {
		report.OfIDs, err = h.Sources.Find(q.IDs)
	}
	return report, err
}

// sourceList assigns an index to each distinct producer source in a DescribeProducers response.
type sourceList struct {
	all     []*sources.Source
	indexes map[sources.Source]uint32
}

// encodeTags writes the tagged fields of one producer. They contain the index of its source, if that is known.
func (l *sourceList) encodeTags(e *encoder, s *sources.Source) {
	if s == nil {
		e.noTags()
		return
	}
	index, known := l.indexes[*s]
	if !known {
		index = uint32(len(l.all))
		l.all = append(l.all, s)
		l.indexes[*s] = index
	}
	e.uvarint(1)
	e.tag(sources.Tag, func(e *encoder) { e.uvarint(index) })
}

package broker

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
	"ottla/internal/protocol/sources"
	"ottla/internal/protocol/wire"
	"ottla/internal/storage/sourcestore"
)

// This file records the events by which `ottla gate` finds producers, transactional ids and groups that are used once.
// Each broker of a cluster keeps and reports its own events, so they add no calls to the controller.

// applicationAPIs are the requests that show an application at work. Health checks send none of them.
var applicationAPIs = []kmsg.Key{
	kmsg.Produce, kmsg.Fetch, kmsg.ShareFetch, kmsg.InitProducerID, kmsg.JoinGroup, kmsg.ConsumerGroupHeartbeat,
}

// Activity returns the broker's events from a position on. It may also be called after the broker has stopped.
func (b *Broker) Activity(position int64) sources.Activity {
	a := b.o.Events.From(position)
	for _, key := range applicationAPIs {
		a.Requests += b.o.Metrics.Server.API(key.Int16()).Count()
	}
	return a
}

// activityFor is like Activity, but numbers the names that the client of r may not describe.
func (b *Broker) activityFor(r *wire.Request, position int64) *sources.Activity {
	a := b.Activity(position)
	hidden := map[string]int{}
	for _, c := range a.Clients {
		for i := range c.Events {
			e := &c.Events[i]
			if b.maySeeName(r, e) {
				continue
			}
			if hidden[e.Name] == 0 {
				hidden[e.Name] = len(hidden) + 1
			}
			e.Name = fmt.Sprintf("%s%d)", sources.HiddenPrefix, hidden[e.Name])
		}
	}
	return &a
}

func (b *Broker) maySeeName(r *wire.Request, e *sources.Event) bool {
	switch e.Kind {
	case sources.EventBatch:
		return b.allowed(r, opDescribe, ofTopic, e.Name)
	case sources.EventTransactional:
		return b.allowed(r, opDescribe, ofTxn, e.Name)
	case sources.EventJoin:
		return b.allowed(r, opDescribe, ofGroup, e.Name)
	}
	return true // The other kinds have no name.
}

// recordIssued records a producer id that was issued. transactionalID may be nil.
func (b *Broker) recordIssued(to *sourcestore.Key, transactionalID *string, resp *kmsg.InitProducerIDResponse) {
	e := sources.Event{Kind: sources.EventProducer, Producer: resp.ProducerID}
	if transactionalID != nil && resp.ProducerEpoch == 0 {
		e.Kind = sources.EventTransactional
		e.Name = sourcestore.Printable(*transactionalID)
	} else if transactionalID != nil {
		e.Kind = sources.EventResumed
	}
	b.o.Events.Add(to, e)
}

// recordBatch records one of a producer's first batches on a partition.
func (b *Broker) recordBatch(r *wire.Request, topic string, h *batch.Header) {
	e := sources.Event{Kind: sources.EventBatch, Producer: h.ProducerID, Name: topic, Records: h.RecordCount}
	b.o.Events.Add(sourceOf(r), e)
}

// recordJoin records a new member of a group. It ignores a group with a fixed name, which the next run uses again.
func (b *Broker) recordJoin(r *wire.Request, groupID string) {
	if r.Session == nil {
		return
	}
	if name := sourcestore.Printable(groupID); sourcestore.Fold(name) != name {
		b.o.Events.Add(sourceOf(r), sources.Event{Kind: sources.EventJoin, Name: name})
	}
}

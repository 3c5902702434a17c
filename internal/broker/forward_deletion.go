package broker

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
)

// intendedTopics are the topics that a DeleteTopics request referred to when a front forwarded it. The controller
// stores them in Request.State.
//
// A call can be delayed while its client gives up, deletes the topic through another broker, and creates it again. The
// controller therefore deletes nothing if a name now refers to another topic, and responds with NOT_CONTROLLER. If the
// front was merely lagging, it catches up before it passes that response on, and the client's retry succeeds.
type intendedTopics map[[16]byte]bool

func (b *Broker) encodeIntendedTopics(req *kmsg.DeleteTopicsRequest) (ids []byte) {
	names := slices.Clone(req.TopicNames)
	for _, t := range req.Topics {
		if t.Topic != nil {
			names = append(names, *t.Topic)
		} else {
			ids = append(ids, t.TopicID[:]...)
		}
	}
	for _, name := range distinct(names) {
		if t, found := b.o.Catalog.Topic(name); found {
			ids = append(ids, t.ID[:]...)
		}
	}
	return ids
}

func decodeIntendedTopics(ids []byte) intendedTopics {
	intended := intendedTopics{}
	for ; len(ids) >= 16; ids = ids[16:] {
		intended[[16]byte(ids)] = true
	}
	return intended
}

// refuseUnintended returns nil, unless r was forwarded and did not refer to all these topics.
func refuseUnintended(r *wire.Request, ids [][16]byte) *kmsg.DeleteTopicsResponse {
	intended, isForwarded := r.State.(intendedTopics)
	if !isForwarded || !slices.ContainsFunc(ids, func(id [16]byte) bool { return !intended[id] }) {
		return nil
	}
	why := "The broker had outdated metadata for a topic. Nothing was deleted; send the request again."
	return changeError(r.Body, codeNotController, &why).(*kmsg.DeleteTopicsResponse)
}

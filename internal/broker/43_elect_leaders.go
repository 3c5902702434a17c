package broker

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/layout"
)

// ElectLeaders, versions 0 to 2 (KIP-183, KIP-460).
//
// A leader is always the preferred replica, so the response is ELECTION_NOT_NEEDED. A partition whose volume has no
// owner gets the error of a failed election: only a takeover gives it a leader.
// A null list asks for all; partitions that need no election are left out of that answer, as
// Kafka does (ReplicationControlManager.electLeaders), which leaves topics without partitions.

const (
	electionPreferred   = 0
	electionTypeMax     = 1 // preferred, unclean
	electLeadersCodeMin = 1
)

func (b *Broker) handleElectLeaders(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.ElectLeadersRequest)
	resp := req.ResponseKind().(*kmsg.ElectLeadersResponse)
	refusal, whyRefused := codeNone, ""
	switch {
	case !b.mayCluster(r, opAlter):
		refusal, whyRefused = codeClusterAuth, errClusterAuth.Error()
	case req.ElectionType < 0 || req.ElectionType > electionTypeMax:
		refusal, whyRefused = codeInvalidRequest, fmt.Sprintf("Unknown election type %d", req.ElectionType)
	}
	if req.Version >= electLeadersCodeMin {
		resp.ErrorCode = refusal
	}
	w := b.view(r.Session)
	if req.Topics == nil && refusal == codeNone {
		for _, t := range b.o.Catalog.Topics() {
			out := kmsg.NewElectLeadersResponseTopic()
			out.Topic = t.Name
			for index := range int32(t.PartitionCount()) {
				if code, why := w.election(req.ElectionType, t, index); code != codeElectionNotNeeded {
					out.Partitions = append(out.Partitions, kmsg.ElectLeadersResponseTopicPartition{Partition: index, ErrorCode: code, ErrorMessage: new(why)})
				}
			}
			resp.Topics = append(resp.Topics, out)
		}
	}
	for i := range req.Topics {
		rt := &req.Topics[i]
		out := kmsg.NewElectLeadersResponseTopic()
		out.Topic = rt.Topic
		for _, index := range rt.Partitions {
			p := kmsg.NewElectLeadersResponseTopicPartition()
			p.Partition = index
			code, why := refusal, whyRefused
			if refusal == codeNone {
				code, why = b.elect(r, w, req.ElectionType, rt.Topic, index)
			}
			p.ErrorCode, p.ErrorMessage = code, &why
			out.Partitions = append(out.Partitions, p)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return wire.Ready(resp)
}

func (b *Broker) elect(r *wire.Request, w *clusterView, kind int8, topic string, index int32) (code int16, why string) {
	ref := b.findNamed(r, topic)
	switch code = b.checkExists(r, &ref, index); {
	case code == codeNone:
		return w.election(kind, ref.t, index)
	case code != codeUnknownTopicOrPartition:
		return code, "The controller did not respond."
	case ref.t == nil:
		return code, "No such topic as " + topic
	}
	return code, fmt.Sprintf("No such partition as %s-%d", topic, index)
}

// election returns the result of an election for a partition that exists.
func (w *clusterView) election(kind int8, t *catalog.Topic, index int32) (code int16, why string) {
	switch {
	case w.leader(t.Number(index)).id != layout.None:
		return codeElectionNotNeeded, "Leader election not needed for topic partition."
	case kind == electionPreferred:
		return codeNoPreferredLeader, "The preferred leader was not available."
	}
	return codeNoEligibleLeader, "Eligible topic partition leaders are not available."
}

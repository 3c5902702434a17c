package broker

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/group"
	"ottla/internal/protocol/wire"
	"ottla/internal/storage/catalog"
)

// StreamsGroupHeartbeat, versions 0 and 1 (KIP-1071).
//
// A thread of a Kafka Streams application joins with its topology, reports and receives tasks, or leaves. While
// internal topics are missing, each heartbeat tries to create them before its response. The next one finds them.
//
// Permissions: READ on the group, and DESCRIBE on each topic of the topology. Internal topics are created as if the
// client had sent CreateTopics. As in Kafka, none is created unless the client may create all.

// failuresNamedMax is the number of topics whose failed creation a status reports.
const failuresNamedMax = 3

func (b *Broker) handleStreamsGroupHeartbeat(ctx context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.StreamsGroupHeartbeatRequest)
	var h *openHome
	code, why := b.checkStreamsHeartbeat(r, req)
	if code == codeNone {
		h, code = b.groupHome(r, req.Group)
	}
	if code != codeNone {
		resp := req.ResponseKind().(*kmsg.StreamsGroupHeartbeatResponse)
		resp.ErrorCode = code
		resp.ErrorMessage = why
		resp.Status = []kmsg.StreamsGroupHeartbeatResponseStatus{}
		return wire.Ready(resp)
	}
	if req.Topology != nil {
		b.awaitCatalog(r, h) // If the home still lags, a later heartbeat finds the new topics.
	}
	future, missing := h.Groups.StreamsHeartbeat(ctx, req, b.clientOf(r))
	if len(missing) == 0 {
		return coordinated{future}
	}
	return replyFunc(func(ctx context.Context) (wire.Response, error) {
		done, err := future.Wait(ctx)
		if err != nil {
			return nil, err
		}
		resp := done.(*kmsg.StreamsGroupHeartbeatResponse)
		for i := range resp.Status { // It is empty if the group's records could not be stored.
			if s := &resp.Status[i]; s.StatusCode == group.StatusMissingInternalTopics {
				failure := failureText(b.createInternalTopics(ctx, r, missing))
				s.StatusDetail += failure
				h.Groups.SetCreationFailure(req.Group, failure)
			}
		}
		return resp, nil
	})
}

func (b *Broker) checkStreamsHeartbeat(
	r *wire.Request, req *kmsg.StreamsGroupHeartbeatRequest,
) (code int16, why *string) {
	if !b.may(r, opRead, ofGroup, req.Group) {
		return codeGroupAuth, nil
	}
	var topics []string
	if req.Topology != nil {
		topics = group.TopologyTopics(req.Topology)
	}
	for _, name := range topics {
		if catalog.IsInternal(name) {
			return kerr.StreamsInvalidTopology.Code, new("A topology must not use the internal topic " + name + ".")
		}
		if catalog.ValidateTopicName(name) != nil {
			message := fmt.Sprintf("The topology has the invalid topic name %.300q.", name)
			return kerr.StreamsInvalidTopology.Code, &message
		}
	}
	switch {
	case slices.ContainsFunc(topics, func(name string) bool { return !b.may(r, opDescribe, ofTopic, name) }):
		return codeTopicAuthorizationFailed, nil
	case req.Group == "": // Every broker reports this, not only the coordinator.
		return codeInvalidRequest, new("GroupId can't be empty.")
	}
	return codeNone, nil
}

// createInternalTopics creates as many of the topics as one request may, and describes each failure.
func (b *Broker) createInternalTopics(
	ctx context.Context, r *wire.Request, missing []kmsg.CreateTopicsRequestTopic,
) (failures []string) {
	req := &kmsg.CreateTopicsRequest{Version: 7}
	partitions := 0
	for _, t := range missing {
		if !b.mayCreateTopic(r, t.Topic) {
			failures = append(failures, t.Topic+" (the user lacks the permission CREATE)")
		}
		partitions += int(t.NumPartitions)
		fits := len(req.Topics) < autoCreateTopicsMax && partitions <= catalog.PartitionsPerRequestMax
		if fits || len(req.Topics) == 0 {
			req.Topics = append(req.Topics, t)
		}
	}
	if failures != nil {
		return failures
	}
	resp, err := b.createAs(ctx, r, req)
	if err != nil {
		return []string{"the controller did not respond"}
	}
	for _, t := range resp.Topics {
		if t.ErrorCode == codeNone || t.ErrorCode == kerr.TopicAlreadyExists.Code { // Members race.
			continue
		}
		why := kerr.ErrorForCode(t.ErrorCode).Error()
		if t.ErrorMessage != nil {
			why = *t.ErrorMessage
		}
		failures = append(failures, fmt.Sprintf("%s (%.500s)", t.Topic, why))
	}
	return failures
}

// createAs executes req as if the client of r had sent it. A throttle time is dropped, because a muted connection would
// cost the member its session. The quota still rejects topics.
func (b *Broker) createAs(
	ctx context.Context, r *wire.Request, req *kmsg.CreateTopicsRequest,
) (*kmsg.CreateTopicsResponse, error) {
	if b.o.Cluster != nil {
		resp, err := b.forwardFirstUse(ctx, r, req)
		created, _ := resp.(*kmsg.CreateTopicsResponse)
		return created, err
	}
	// A single broker calls the handler directly, so the audit events that Handle would record are recorded here.
	own := &wire.Request{
		Key:      req.Key(),
		Version:  req.Version,
		ClientID: r.ClientID,
		Body:     req,
		Session:  r.Session,
		Received: r.Received,
	}
	resp := b.createTopics(own, req)
	requestAudit{b, own}.createTopics(resp)
	return resp, nil
}

// failureText returns a sentence to append to a status, or "" if there are no failures.
func failureText(failures []string) string {
	if len(failures) == 0 {
		return ""
	}
	if more := len(failures) - failuresNamedMax; more > 0 {
		failures = append(failures[:failuresNamedMax], fmt.Sprintf(changeNotNamedFormat, more))
	}
	return " Failed to create them: " + strings.Join(failures, ", ") + "."
}

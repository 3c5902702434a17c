package broker

import (
	"context"
	"errors"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
	"ottla/internal/security/audit"
)

// The broker that executes a change records its events: the controller for a forwarded request, with the client's
// identity. They are derived from the response, so a new reason to refuse a change needs no code here. Only where a
// response does not tell a change from a repetition, the handler records the successes itself, with logDone.

// describer records the events of a request from its response.
type describer func(a requestAudit, resp wire.Response)

// requestAudit records the events of one request.
type requestAudit struct {
	b       *Broker
	request *wire.Request
}

// audited returns the reply, or one that also records events if the request is a change. It must be applied inside the
// ownership check, because a change that was made needs its event even if the response is never sent.
func (b *Broker) audited(r *wire.Request, reply wire.Reply) wire.Reply {
	if describe := describerOf(r); describe != nil {
		return auditedReply{Reply: reply, audit: requestAudit{b, r}, describe: describe}
	}
	return reply
}

type auditedReply struct {
	wire.Reply
	audit    requestAudit
	describe describer
}

// Wait implements wire.Reply.
func (p auditedReply) Wait(ctx context.Context) (wire.Response, error) {
	resp, err := p.Reply.Wait(ctx)
	if err == nil && resp != nil {
		p.describe(p.audit, resp)
	} else if lost := unconfirmedResponse(p.audit.request.Body); lost != nil {
		// The change continues without its client.
		p.describe(p.audit, lost)
	}
	return resp, err
}

// Done implements wire.Poller.
func (p auditedReply) Done() bool {
	x, can := p.Reply.(wire.Poller)
	return can && x.Done()
}

func (p auditedReply) recorded() bool {
	x, can := p.Reply.(recorder)
	return can && x.recorded()
}

// unconfirmedResponse returns a response in which every element of a change has timed out.
func unconfirmedResponse(request kmsg.Request) kmsg.Response {
	switch req := request.(type) {
	case *kmsg.DeleteGroupsRequest:
		resp := &kmsg.DeleteGroupsResponse{}
		for _, name := range distinct(req.Groups) {
			resp.Groups = append(resp.Groups, kmsg.DeleteGroupsResponseGroup{
				Group:     name,
				ErrorCode: codeRequestTimedOut,
			})
		}
		return resp
	case *kmsg.OffsetCommitRequest:
		resp := &kmsg.OffsetCommitResponse{Topics: make([]kmsg.OffsetCommitResponseTopic, len(req.Topics))}
		for i, t := range req.Topics {
			for range t.Partitions {
				resp.Topics[i].Partitions = append(resp.Topics[i].Partitions, kmsg.OffsetCommitResponseTopicPartition{
					ErrorCode: codeRequestTimedOut,
				})
			}
		}
		return resp
	case *kmsg.OffsetDeleteRequest:
		return &kmsg.OffsetDeleteResponse{ErrorCode: codeRequestTimedOut}
	case *kmsg.LeaveGroupRequest:
		return &kmsg.LeaveGroupResponse{ErrorCode: codeRequestTimedOut}
	}
	return changeError(request, codeRequestTimedOut, nil)
}

// auditUnforwarded records a change for which the controller has sent no response. If the controller has made the
// change after all, it has recorded that too.
func (b *Broker) auditUnforwarded(r *wire.Request, err error) {
	describe := describerOf(r)
	if describe == nil || migrationField(r.Body) != nil { // The command repeats its request until there is a result.
		return
	}
	code := codeRequestTimedOut
	why := "the controller did not respond"
	if errors.Is(err, ErrNoController) {
		code = codeNotController
		why = ErrNoController.Error()
	}
	describe(requestAudit{b, r}, changeError(r.Body, code, &why))
}

func actorOf(r *wire.Request) audit.Actor {
	return audit.Actor{Principal: r.Session.Principal, Client: r.ClientID, Address: r.Session.RemoteAddr}
}

func topicResource(name string) audit.Resource { return audit.Resource{Kind: "topic", Name: name} }
func groupResource(name string) audit.Resource { return audit.Resource{Kind: "group", Name: name} }

// resultOf returns the result that an error code stands for. It returns "" for the codes after which a client sends
// the same request to another broker, or a moment later.
func resultOf(code int16) audit.Result {
	switch code {
	case codeNone:
		return audit.OK
	case codeTopicAuthorizationFailed, codeGroupAuth, codeClusterAuth, codeTransactionalIDAuth:
		return audit.Denied
	case kerr.NotCoordinator.Code, codeCoordinatorLoadInProgress, codeNotLeaderOrFollower:
		return ""
	case codeRequestTimedOut, codeCoordinatorNotAvailable:
		return audit.Unknown
	case codeKafkaStorageError, codeNotController, codeLeaderNotAvailable, kerr.UnknownServerError.Code:
		return audit.Failed
	}
	return audit.Refused
}

// event returns the event of one resource, without details. If it has no Result, it must not be recorded.
func (a requestAudit) event(action *audit.Action, on audit.Resource, code int16) audit.Event {
	e := audit.Event{Action: action, Actor: actorOf(a.request), Resource: on, Result: resultOf(code)}
	if code != codeNone {
		e.Error = kerr.TypedErrorForCode(code).Message
	}
	return e
}

// record records the event of one resource. which describes the change, and why may be nil.
func (a requestAudit) record(
	action *audit.Action, on audit.Resource, code int16, why *string, which string, more ...slog.Attr,
) {
	e := a.event(action, on, code)
	if e.Result == "" {
		return
	}
	if code != codeNone && why != nil {
		e.Reason = *why
	}
	details := append([]slog.Attr{slog.String("which", which)}, more...)
	if e.Result == audit.OK {
		e.Limit = limitOf(a.request)
	}
	if action == audit.OffsetsReset && e.Result == audit.OK { // Resets repeat each other, with other offsets.
		e.More = func() []slog.Attr { return details }
	} else {
		e.Details = details
	}
	a.b.o.Audit.Record(e)
}

// limitOf returns the trail's limit for the successful changes of a request. Applications choose their client ids, so a
// request needs a limit if nothing else tells it from their ordinary work.
func limitOf(r *wire.Request) audit.Limit {
	switch req := r.Body.(type) {
	case *kmsg.OffsetCommitRequest:
		if isAdminClient(r.ClientID) {
			return audit.ToolLimit(partitionsHash(req))
		}
		return audit.CommitLimit()
	case *kmsg.InitProducerIDRequest:
		return audit.ToolLimit(0)
	case *kmsg.LeaveGroupRequest:
		if !namesOthers(req) {
			return audit.ToolLimit(0)
		}
	}
	return audit.Limit{}
}

// logDone records a successful change of one resource, unless which is empty.
func (b *Broker) logDone(action *audit.Action, on audit.Resource, which *changed, r *wire.Request, more ...slog.Attr) {
	if len(which.names) > 0 {
		requestAudit{b, r}.record(action, on, codeNone, nil, which.String(), more...)
	}
}

// parts collects the partitions or the members of one resource by their error codes. Each code gets one event.
type parts struct {
	codes []int16
	names map[int16]*changed
}

// with returns the list of the parts that have a code.
func (p *parts) with(code int16) *changed {
	if p.names == nil {
		p.names = map[int16]*changed{}
	}
	if p.names[code] == nil {
		p.codes = append(p.codes, code)
		p.names[code] = &changed{}
	}
	return p.names[code]
}

func (p *parts) add(code int16, name func() string) { p.with(code).add(codeNone, name) }

func (a requestAudit) recordParts(action *audit.Action, on audit.Resource, p *parts) {
	for _, code := range p.codes {
		a.record(action, on, code, nil, p.names[code].String())
	}
}

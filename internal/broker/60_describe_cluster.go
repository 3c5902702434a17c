package broker

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/fields"
	"ottla/internal/protocol/overview"
	"ottla/internal/protocol/sources"
	"ottla/internal/protocol/wire"
	"ottla/internal/security/acl"
)

// DescribeCluster, versions 0 to 2 (KIP-700).
//
// Version 1 says which endpoint type the client expects (KIP-919): this is a broker's,
// there are no controllers to talk to. Version 2 can include fenced brokers (KIP-1073);
// there are none. Everybody may ask; operations (KIP-430) are told to those who may DESCRIBE the cluster.
//
// A tagged field can ask who makes producers (sources.Tag). That needs DESCRIBE on the cluster.
// So does a request for the state of the volumes and the store (overview.Tag), which is served instead if both are set.

const (
	endpointBroker     = 1
	endpointController = 2

	codeMismatchedEndpointType  int16 = 114
	codeUnsupportedEndpointType int16 = 115
)

func (b *Broker) handleDescribeCluster(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.DescribeClusterRequest)
	resp := req.ResponseKind().(*kmsg.DescribeClusterResponse)
	resp.EndpointType, resp.ControllerID = endpointBroker, -1
	if req.Version >= 1 && req.EndpointType != endpointBroker {
		code, message := codeUnsupportedEndpointType, fmt.Sprintf("Unsupported endpoint type %d", req.EndpointType)
		if req.EndpointType == endpointController {
			code = codeMismatchedEndpointType
			message = "The request was sent to an endpoint of type BROKER, but we wanted an endpoint of type CONTROLLER"
		}
		resp.ErrorCode, resp.ErrorMessage = code, &message
		return wire.Ready(resp)
	}
	w := b.view(r.Session)
	for _, n := range w.nodes() {
		broker := kmsg.NewDescribeClusterResponseBroker()
		broker.NodeID, broker.Host, broker.Port, broker.Rack = n.id, n.host, n.port, n.rack
		resp.Brokers = append(resp.Brokers, broker)
	}
	resp.ClusterID, resp.ControllerID = b.clusterID(), w.controller()
	resp.ClusterAuthorizedOperations = operationsNotAsked
	if req.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = b.clusterOperations(r)
	}
	if _, found := fields.Tagged(&req.UnknownTags, acl.NoTopicTag); found {
		resp.UnknownTags.Set(acl.NoTopicTag, b.deniedOnAllTopics(r))
	}
	if _, found := fields.Tagged(&req.UnknownTags, overview.Tag); found && b.o.Overview != nil {
		return b.withOverview(r, resp)
	}
	return b.withSources(r, req, resp)
}

// withOverview adds the state of the brokers, the volumes and the store to resp.
func (b *Broker) withOverview(r *wire.Request, resp *kmsg.DescribeClusterResponse) wire.Reply {
	if !b.mayCluster(r, opDescribe) {
		resp.ErrorCode = codeClusterAuth
		return wire.Ready(resp)
	}
	return replyFunc(func(ctx context.Context) (wire.Response, error) {
		text, err := json.Marshal(b.o.Overview(ctx))
		resp.UnknownTags.Set(overview.Tag, text)
		return resp, err
	})
}

// withSources adds the answer to a question about the sources of producers, if the request has one.
func (b *Broker) withSources(r *wire.Request, req *kmsg.DescribeClusterRequest, resp *kmsg.DescribeClusterResponse) wire.Reply {
	switch q, err := b.sourcesQuestion(&req.UnknownTags); {
	case err != nil:
		resp.ErrorCode, resp.ErrorMessage = codeInvalidRequest, new(err.Error())
	case q == nil:
	case !b.mayCluster(r, opDescribe):
		resp.ErrorCode = codeClusterAuth
	case q.ActivityFrom != nil:
		resp.UnknownTags.Set(sources.Tag, sources.Encode(sources.Report{Activity: b.activityFor(r, *q.ActivityFrom)}))
	default:
		h := b.homeOf(r, inVolumeZero)
		if h == nil {
			return b.forwardSources(r, resp)
		}
		if h.Sources == nil {
			break
		}
		return replyFunc(func(ctx context.Context) (wire.Response, error) {
			report, err := b.sourcesReport(ctx, r, h, q)
			if resp.ErrorCode = b.code("read the sources of producers", err); err == nil {
				resp.UnknownTags.Set(sources.Tag, sources.Encode(report))
			}
			return resp, nil
		})
	}
	return wire.Ready(resp)
}

// forwardSources adds the controller's report on sources to resp.
func (b *Broker) forwardSources(r *wire.Request, resp *kmsg.DescribeClusterResponse) wire.Reply {
	f := newForwarded(r, r.Body)
	return replyFunc(func(ctx context.Context) (wire.Response, error) {
		if got, _, err := b.forward(ctx, f); err != nil {
			resp.ErrorCode, resp.ErrorMessage = codeRequestTimedOut, new("The controller did not respond.")
		} else {
			from := got.(*kmsg.DescribeClusterResponse)
			resp.ErrorCode, resp.ErrorMessage, resp.UnknownTags = from.ErrorCode, from.ErrorMessage, from.UnknownTags
		}
		return resp, nil
	})
}

// deniedOnAllTopics returns the content of acl.NoTopicTag. It tells users only about themselves, so it needs no
// permission.
func (b *Broker) deniedOnAllTopics(r *wire.Request) (denied []byte) {
	if b.o.Rules == nil {
		return nil
	}
	if !b.o.Rules.AllowedSome(requesterOf(r), opWrite, ofTopic) {
		denied = append(denied, byte(opWrite))
	}
	if !b.o.Rules.AllowedSome(requesterOf(r), opCreate, ofTopic) && !b.allowedOnCluster(r, opCreate) {
		denied = append(denied, byte(opCreate))
	}
	return denied
}

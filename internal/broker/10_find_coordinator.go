package broker

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/wire"
)

// FindCoordinator, versions 0 to 6.
//
// This broker is the coordinator of every group. The first who asks makes __consumer_offsets;
// Kafka answers COORDINATOR_NOT_AVAILABLE until it is there, here the answer waits for it. Any
// key is a group's, the empty one too.
//
// The same goes for transactions and __transaction_state. Share groups, which need version 6, are refused with
// INVALID_REQUEST, as Kafka refuses a kind of coordinator that it does not have (KafkaApis.getCoordinator), and with words that
// say so. COORDINATOR_NOT_AVAILABLE would be retried for ever without a word to the user.
// Keys come one at a time before version 4 (KIP-699).
//
// Rights: DESCRIBE on the group or the transactional id.

const (
	findCoordinatorBatchMin   = 4
	findCoordinatorMessageMin = 1
	findCoordinatorShareMin   = 6

	coordinatorGroup       int8 = 0
	coordinatorTransaction int8 = 1
	coordinatorShare       int8 = 2
)

func (b *Broker) handleFindCoordinator(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.FindCoordinatorRequest)
	if why := b.coordinatorRefusal(req); why != "" {
		return wire.Ready(b.coordinatorAnswer(r, req, &coordinatorAt{code: codeInvalidRequest, message: why}))
	}
	n := b.node(r.Session)
	resp := b.coordinatorAnswer(r, req, &coordinatorAt{node: n})
	ready, ensure, what := b.o.Groups.PartitionFor("") >= 0, b.o.Groups.EnsureTopic, "create the topic __consumer_offsets"
	if req.CoordinatorType == coordinatorTransaction {
		ready, ensure, what = b.o.Transactions.Ready(), b.o.Transactions.EnsureTopic, "create the topic __transaction_state"
	}
	if ready || resp.ErrorCode != codeNone || len(resp.Coordinators) > 0 && !slices.ContainsFunc(resp.Coordinators, coordinatorFound) {
		return wire.Ready(resp)
	}
	// Making the topic waits for the disk: that is for the second phase.
	return replyFunc(func(context.Context) (wire.Response, error) {
		if err := ensure(); err != nil {
			b.code(what, err)
			return b.coordinatorAnswer(r, req, &coordinatorAt{code: codeCoordinatorNotAvailable, message: "The coordinator is not available."}), nil
		}
		return resp, nil
	})
}

// coordinatorRefusal says why there is no coordinator of the kind that is asked for; empty: there is.
func (b *Broker) coordinatorRefusal(req *kmsg.FindCoordinatorRequest) string {
	switch kind := req.CoordinatorType; {
	case kind < 0 || kind > coordinatorShare:
		return "unknown coordinator type"
	case kind == coordinatorShare && req.Version < findCoordinatorShareMin:
		return "share groups need version 6 of FindCoordinator"
	case kind == coordinatorShare:
		return "this broker does not support share groups"
	case kind == coordinatorTransaction && b.o.Transactions == nil:
		return "this broker does not serve transactions"
	case b.o.Groups == nil:
		return "this broker does not serve consumer groups: assign partitions instead of subscribing"
	}
	return ""
}

// coordinatorAt is what is known of a coordinator: where it is, or why there is none.
type coordinatorAt struct {
	node    node
	code    int16
	message string
}

// coordinatorFor is f for a key, unless somebody may not know of it.
func (b *Broker) coordinatorFor(r *wire.Request, req *kmsg.FindCoordinatorRequest, key string, f *coordinatorAt) *coordinatorAt {
	switch {
	case req.CoordinatorType == coordinatorGroup && !b.may(r, opDescribe, ofGroup, key):
		f = &coordinatorAt{code: codeGroupAuth, message: errGroupAuth.Error()}
	case req.CoordinatorType == coordinatorTransaction && !b.may(r, opDescribe, ofTxn, key):
		f = &coordinatorAt{code: codeTransactionalIDAuth, message: "Transactional Id authorization failed."}
	}
	if f.code != codeNone {
		f.node = node{id: -1, port: -1}
	}
	return f
}

func coordinatorFound(c kmsg.FindCoordinatorResponseCoordinator) bool { return c.ErrorCode == codeNone }

func (b *Broker) coordinatorAnswer(r *wire.Request, req *kmsg.FindCoordinatorRequest, at *coordinatorAt) *kmsg.FindCoordinatorResponse {
	resp := req.ResponseKind().(*kmsg.FindCoordinatorResponse)
	if req.Version < findCoordinatorBatchMin {
		f := b.coordinatorFor(r, req, req.CoordinatorKey, at)
		resp.ErrorCode, resp.NodeID, resp.Host, resp.Port = f.code, f.node.id, f.node.host, f.node.port
		message := f.message
		if f.code == codeNone {
			message = "NONE" // so Kafka
		}
		if req.Version >= findCoordinatorMessageMin {
			resp.ErrorMessage = &message
		}
		return resp
	}
	for _, key := range req.CoordinatorKeys {
		f := b.coordinatorFor(r, req, key, at)
		c := kmsg.NewFindCoordinatorResponseCoordinator()
		c.Key, c.NodeID, c.Host, c.Port = key, f.node.id, f.node.host, f.node.port
		c.ErrorCode, c.ErrorMessage = f.code, &f.message
		resp.Coordinators = append(resp.Coordinators, c)
	}
	return resp
}

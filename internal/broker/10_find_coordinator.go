package broker

import (
	"context"
	"encoding/base64"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
	"ottla/internal/storage/catalog"
)

// FindCoordinator, versions 0 to 6.
//
// A group's coordinator is the leader of its partition of __consumer_offsets. The first request creates that topic;
// Kafka answers COORDINATOR_NOT_AVAILABLE until it is there, here the answer waits for it. Any
// key is a group's, the empty one too.
//
// The same applies to transactions and __transaction_state. Keys come one at a time before version 4 (KIP-699).
//
// Share consumers use the key type of groups. The type SHARE, with keys of the form group:topicId:partition, is for
// calls between Kafka's brokers. Ottla has no share coordinator, and returns the group's coordinator.
//
// A type that the broker does not serve gets INVALID_REQUEST, because clients would retry COORDINATOR_NOT_AVAILABLE
// forever.
//
// Permissions: DESCRIBE on the group or the transactional id, or CLUSTER_ACTION for the type SHARE.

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
	keys := req.CoordinatorKeys
	if req.Version < findCoordinatorBatchMin {
		keys = []string{req.CoordinatorKey}
	}
	found := make([]coordinatorAt, len(keys))
	for i, key := range keys {
		found[i] = b.checkCoordinatorKey(r, req, key)
	}
	first := slices.IndexFunc(found, func(c coordinatorAt) bool { return c.code == codeNone })
	if first < 0 {
		return wire.Ready(coordinatorResponse(req, found))
	}
	if t := b.topicByName(internalTopic(req.CoordinatorType)); t != nil {
		b.locateCoordinators(r, t, found)
		return wire.Ready(coordinatorResponse(req, found))
	}
	// Creating the topic waits for the disk, so it belongs in the second phase.
	return replyFunc(func(ctx context.Context) (wire.Response, error) {
		b.locateCoordinators(r, b.ensureInternalTopic(ctx, r, req.CoordinatorType, keys[first]), found)
		return coordinatorResponse(req, found), nil
	})
}

// coordinatorRefusal says why there is no coordinator of the kind that is asked for; empty: there is.
func (b *Broker) coordinatorRefusal(req *kmsg.FindCoordinatorRequest) string {
	switch kind := req.CoordinatorType; {
	case kind < 0 || kind > coordinatorShare:
		return "unknown coordinator type"
	case kind == coordinatorShare && req.Version < findCoordinatorShareMin:
		return "share groups need version 6 of FindCoordinator"
	case kind == coordinatorShare && !b.has(needsShares):
		return "this broker does not support share groups"
	case kind == coordinatorTransaction && !b.has(needsTransactions):
		return "this broker does not serve transactions"
	case !b.has(needsGroups):
		return "this broker does not serve consumer groups: assign partitions instead of subscribing"
	}
	return ""
}

// coordinatorAt is what is known of a coordinator: where it is, or why there is none.
type coordinatorAt struct {
	key     string
	id      string // the group or transactional id in key
	node    node
	code    int16
	message string
}

// checkCoordinatorKey returns an entry without a node. It has an error code if the key is rejected.
func (b *Broker) checkCoordinatorKey(r *wire.Request, req *kmsg.FindCoordinatorRequest, key string) coordinatorAt {
	c := coordinatorAt{key: key, id: key, node: node{id: -1, port: -1}}
	switch why := b.coordinatorRefusal(req); {
	case req.CoordinatorType == coordinatorGroup && !b.may(r, opDescribe, ofGroup, key):
		c.code, c.message = codeGroupAuth, errGroupAuth.Error()
	case req.CoordinatorType == coordinatorTransaction && !b.may(r, opDescribe, ofTxn, key):
		c.code, c.message = codeTransactionalIDAuth, "Transactional Id authorization failed."
	case why != "":
		c.code, c.message = codeInvalidRequest, why
	case req.CoordinatorType == coordinatorShare && !b.mayCluster(r, opClusterAction):
		c.code, c.message = codeClusterAuth, errClusterAuth.Error()
	case req.CoordinatorType == coordinatorShare:
		if c.id = groupOfShareKey(key); strings.TrimSpace(c.id) == "" {
			c.code, c.message = codeInvalidRequest, "the key must have the form group:topicId:partition"
		}
	}
	return c
}

// groupOfShareKey returns the group in a key of the type SHARE, or "" if the key is malformed.
func groupOfShareKey(key string) string {
	parts := strings.Split(key, ":")
	n := len(parts) - 2 // The group may contain colons.
	if n < 1 {
		return ""
	}
	if id, err := base64.RawURLEncoding.DecodeString(strings.TrimSuffix(parts[n], "==")); err != nil || len(id) != 16 {
		return ""
	}
	if _, err := strconv.ParseInt(parts[n+1], 10, 32); err != nil {
		return ""
	}
	return strings.Join(parts[:n], ":")
}

// locateCoordinators completes the entries that have no error. t is the internal topic, or nil if it is missing.
func (b *Broker) locateCoordinators(r *wire.Request, t *catalog.Topic, found []coordinatorAt) {
	w := b.view(r.Session)
	for i := range found {
		c := &found[i]
		if c.code != codeNone {
			continue
		}
		if t != nil {
			if n := w.node(w.leader(t.Number(shardOf(t, c.id))).id); n != nil {
				c.node = *n
				continue
			}
		}
		c.code, c.message = codeCoordinatorNotAvailable, "The coordinator is not available."
	}
}

func coordinatorResponse(req *kmsg.FindCoordinatorRequest, found []coordinatorAt) *kmsg.FindCoordinatorResponse {
	resp := req.ResponseKind().(*kmsg.FindCoordinatorResponse)
	if req.Version < findCoordinatorBatchMin {
		f := &found[0]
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
	for i := range found {
		f := &found[i]
		c := kmsg.NewFindCoordinatorResponseCoordinator()
		c.Key, c.NodeID, c.Host, c.Port = f.key, f.node.id, f.node.host, f.node.port
		c.ErrorCode, c.ErrorMessage = f.code, &f.message
		resp.Coordinators = append(resp.Coordinators, c)
	}
	return resp
}

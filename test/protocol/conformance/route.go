package conformance

import (
	"cmp"
	"context"
	"fmt"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The key types of FindCoordinator.
const groupKey, transactionKey, shareKey = 0, 1, 2

// router sends requests to the broker at addr. In a cluster, it asks that broker for the coordinator or leader of each
// request that needs one, and sends the request there. It caches no address.
type router struct {
	addr    string
	cluster bool
	conns   map[string]*conn // by address
	epochs  map[int64]int32  // by producer id; see recordEpoch
	// sessions has a connection for each share session, because a broker ends a session with its connection.
	sessions map[shareMember]*conn
}

func (r *router) to(addr string) *conn {
	if r.conns[addr] == nil {
		r.conns[addr] = &conn{addr: addr}
	}
	return r.conns[addr]
}

func (r *router) close() {
	for _, c := range r.conns {
		c.close()
	}
	for _, c := range r.sessions {
		c.close()
	}
	clear(r.sessions)
}

func (r *router) request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return r.requestAs(ctx, scriptClient, req)
}

func (r *router) requestAs(ctx context.Context, client string, req kmsg.Request) (all kmsg.Response, err error) {
	switch q := req.(type) {
	case *kmsg.ShareFetchRequest:
		t := head(q.Topics)
		return r.inSession(ctx, req, shareMember{orNull(q.GroupID), orNull(q.MemberID)}, t.TopicID,
			head(t.Partitions).Partition)
	case *kmsg.ShareAcknowledgeRequest:
		t := head(q.Topics)
		return r.inSession(ctx, req, shareMember{orNull(q.GroupID), orNull(q.MemberID)}, t.TopicID,
			head(t.Partitions).Partition)
	}
	if !r.cluster {
		return r.to(r.addr).requestAs(ctx, client, req)
	}
	if req.Key() == kmsg.ListTransactions.Int16() || req.Key() == kmsg.ListGroups.Int16() {
		return r.broadcast(ctx, req)
	}
	parts, err := r.split(ctx, req)
	if err != nil {
		return nil, err
	}
	for _, p := range parts {
		// Without a coordinator or leader, the script shows how the broker at r.addr rejects the request.
		resp, err := r.to(cmp.Or(p.addr, r.addr)).requestAs(ctx, client, p.req)
		if err != nil {
			return nil, err
		}
		all = merge(all, resp)
	}
	return all, r.recordEpoch(ctx, req, all)
}

// inSession sends a request on a member's connection. That goes to the leader of the first partition that the member
// has used.
func (r *router) inSession(
	ctx context.Context, req kmsg.Request, m shareMember, topic [16]byte, partition int32,
) (kmsg.Response, error) {
	if r.sessions[m] == nil {
		addr := r.addr
		if r.cluster && topic != [16]byte{} {
			resp, err := r.to(r.addr).request(ctx, &kmsg.MetadataRequest{
				Version: 12,
				Topics:  []kmsg.MetadataRequestTopic{{TopicID: topic}},
			})
			if err != nil {
				return nil, err
			}
			addr = cmp.Or(leaderIn(resp.(*kmsg.MetadataResponse), partition), addr)
		}
		r.sessions[m] = &conn{addr: addr}
	}
	return r.sessions[m].request(ctx, req)
}

// route returns the address of the broker for a request with one transactional id, group or partition, or "" if it has
// none.
func (r *router) route(ctx context.Context, req kmsg.Request) (string, error) {
	switch q := req.(type) {
	case *kmsg.InitProducerIDRequest:
		if q.TransactionalID != nil {
			return r.coordinator(ctx, transactionKey, *q.TransactionalID)
		}
	case *kmsg.AddPartitionsToTxnRequest:
		return r.coordinator(ctx, transactionKey, q.TransactionalID)
	case *kmsg.AddOffsetsToTxnRequest:
		return r.coordinator(ctx, transactionKey, q.TransactionalID)
	case *kmsg.EndTxnRequest:
		return r.coordinator(ctx, transactionKey, q.TransactionalID)
	case *kmsg.TxnOffsetCommitRequest:
		return r.coordinator(ctx, groupKey, q.Group)
	case *kmsg.OffsetCommitRequest:
		return r.coordinator(ctx, groupKey, q.Group)
	case *kmsg.OffsetFetchRequest:
		if q.Version >= 8 {
			return r.coordinator(ctx, groupKey, head(q.Groups).Group)
		}
		return r.coordinator(ctx, groupKey, q.Group)
	case *kmsg.JoinGroupRequest:
		return r.coordinator(ctx, groupKey, q.Group)
	case *kmsg.SyncGroupRequest:
		return r.coordinator(ctx, groupKey, q.Group)
	case *kmsg.ConsumerGroupHeartbeatRequest:
		return r.coordinator(ctx, groupKey, q.Group)
	case *kmsg.OffsetDeleteRequest:
		return r.coordinator(ctx, groupKey, q.Group)
	case *kmsg.DescribeGroupsRequest:
		return r.coordinator(ctx, groupKey, head(q.Groups))
	case *kmsg.ConsumerGroupDescribeRequest:
		return r.coordinator(ctx, groupKey, head(q.Groups))
	case *kmsg.DeleteGroupsRequest:
		return r.coordinator(ctx, groupKey, head(q.Groups))
	case *kmsg.ShareGroupHeartbeatRequest:
		return r.coordinator(ctx, groupKey, q.GroupID)
	case *kmsg.ShareGroupDescribeRequest:
		return r.coordinator(ctx, groupKey, head(q.GroupIDs))
	case *kmsg.DescribeShareGroupOffsetsRequest:
		return r.coordinator(ctx, groupKey, head(q.Groups).GroupID)
	case *kmsg.AlterShareGroupOffsetsRequest:
		return r.coordinator(ctx, groupKey, q.GroupID)
	case *kmsg.DeleteShareGroupOffsetsRequest:
		return r.coordinator(ctx, groupKey, q.GroupID)
	case *kmsg.StreamsGroupHeartbeatRequest:
		return r.coordinator(ctx, groupKey, q.Group)
	case *kmsg.StreamsGroupDescribeRequest:
		return r.coordinator(ctx, groupKey, head(q.Groups))
	case *kmsg.DeleteRecordsRequest:
		return r.leader(ctx, q.Topics[0].Topic, q.Topics[0].Partitions[0].Partition)
	}
	return "", nil
}

// head returns the first element, or the zero value if there is none.
func head[T any](list []T) (first T) {
	if len(list) > 0 {
		first = list[0]
	}
	return first
}

func address(host string, port int32) string { return net.JoinHostPort(host, fmt.Sprint(port)) }

// coordinator returns the address of a key's coordinator, or "" if it has none.
func (r *router) coordinator(ctx context.Context, keyType int8, key string) (string, error) {
	resp, err := r.to(r.addr).request(ctx, &kmsg.FindCoordinatorRequest{
		Version:         3,
		CoordinatorType: keyType,
		CoordinatorKey:  key,
	})
	if err != nil {
		return "", err
	}
	if found := resp.(*kmsg.FindCoordinatorResponse); found.ErrorCode == 0 {
		return address(found.Host, found.Port), nil
	}
	return "", nil
}

func (r *router) metadata(ctx context.Context, topic string) (*kmsg.MetadataResponse, error) {
	resp, err := r.to(r.addr).request(ctx, &kmsg.MetadataRequest{
		Version: 12,
		Topics:  []kmsg.MetadataRequestTopic{{Topic: &topic}},
	})
	if err != nil {
		return nil, err
	}
	return resp.(*kmsg.MetadataResponse), nil
}

// leader is like coordinator, for a partition.
func (r *router) leader(ctx context.Context, topic string, partition int32) (string, error) {
	metadata, err := r.metadata(ctx, topic)
	if err != nil {
		return "", err
	}
	return leaderIn(metadata, partition), nil
}

// leaderIn returns the address of the leader for a partition of the first topic, or "" if it has none.
func leaderIn(metadata *kmsg.MetadataResponse, partition int32) string {
	for _, p := range head(metadata.Topics).Partitions {
		for _, b := range metadata.Brokers {
			if p.Partition == partition && p.Leader == b.NodeID {
				return address(b.Host, b.Port)
			}
		}
	}
	return ""
}

// broadcast merges the responses of all brokers.
func (r *router) broadcast(ctx context.Context, req kmsg.Request) (all kmsg.Response, err error) {
	metadata, err := r.to(r.addr).request(ctx, &kmsg.MetadataRequest{Version: 12})
	if err != nil {
		return nil, err
	}
	for _, b := range metadata.(*kmsg.MetadataResponse).Brokers {
		resp, err := r.to(address(b.Host, b.Port)).request(ctx, req)
		if err != nil {
			return nil, err
		}
		all = merge(all, resp)
	}
	return all, nil
}

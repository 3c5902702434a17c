package conformance

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// part is the share of a request that goes to one broker.
type part struct {
	addr string
	req  kmsg.Request
}

// split divides a request wherever the next partition or transactional id belongs to another broker. The merged
// responses therefore keep the order of the request, and a request for a single broker remains whole.
func (r *router) split(ctx context.Context, req kmsg.Request) ([]part, error) {
	itself := func(p int32) int32 { return p }
	switch q := req.(type) {
	case *kmsg.ProduceRequest:
		return byLeader(ctx, r, q.Topics,
			func(t *kmsg.ProduceRequestTopic) (string, *[]kmsg.ProduceRequestTopicPartition) {
				return t.Topic, &t.Partitions
			},
			func(p kmsg.ProduceRequestTopicPartition) int32 { return p.Partition },
			func(some []kmsg.ProduceRequestTopic) kmsg.Request { c := *q; c.Topics = some; return &c })
	case *kmsg.FetchRequest:
		return byLeader(ctx, r, q.Topics,
			func(t *kmsg.FetchRequestTopic) (string, *[]kmsg.FetchRequestTopicPartition) {
				return t.Topic, &t.Partitions
			},
			func(p kmsg.FetchRequestTopicPartition) int32 { return p.Partition },
			func(some []kmsg.FetchRequestTopic) kmsg.Request { c := *q; c.Topics = some; return &c })
	case *kmsg.ListOffsetsRequest:
		return byLeader(ctx, r, q.Topics,
			func(t *kmsg.ListOffsetsRequestTopic) (string, *[]kmsg.ListOffsetsRequestTopicPartition) {
				return t.Topic, &t.Partitions
			},
			func(p kmsg.ListOffsetsRequestTopicPartition) int32 { return p.Partition },
			func(some []kmsg.ListOffsetsRequestTopic) kmsg.Request { c := *q; c.Topics = some; return &c })
	case *kmsg.DescribeProducersRequest:
		return byLeader(ctx, r, q.Topics,
			func(t *kmsg.DescribeProducersRequestTopic) (string, *[]int32) { return t.Topic, &t.Partitions }, itself,
			func(some []kmsg.DescribeProducersRequestTopic) kmsg.Request { c := *q; c.Topics = some; return &c })
	case *kmsg.WriteTxnMarkersRequest: // scripts send one marker
		return byLeader(ctx, r, q.Markers[0].Topics,
			func(t *kmsg.WriteTxnMarkersRequestMarkerTopic) (string, *[]int32) { return t.Topic, &t.Partitions },
			itself,
			func(some []kmsg.WriteTxnMarkersRequestMarkerTopic) kmsg.Request {
				c := *q
				c.Markers = []kmsg.WriteTxnMarkersRequestMarker{q.Markers[0]}
				c.Markers[0].Topics = some
				return &c
			})
	case *kmsg.DescribeTransactionsRequest:
		return byBroker(q.TransactionalIDs,
			func(id string) (string, error) { return r.coordinator(ctx, transactionKey, id) },
			func(some []string) kmsg.Request { c := *q; c.TransactionalIDs = some; return &c })
	case *kmsg.AddPartitionsToTxnRequest:
		if q.Version >= 4 {
			type transaction = kmsg.AddPartitionsToTxnRequestTransaction
			return byBroker(q.Transactions,
				func(t transaction) (string, error) { return r.coordinator(ctx, transactionKey, t.TransactionalID) },
				func(some []transaction) kmsg.Request { c := *q; c.Transactions = some; return &c })
		}
	}
	addr, err := r.route(ctx, req)
	return []part{{addr, req}}, err
}

// byBroker builds a request for each run of items with the same address. An item without one joins its neighbor.
func byBroker[T any](
	items []T, locate func(T) (string, error), build func([]T) kmsg.Request,
) (parts []part, err error) {
	start := 0
	current := ""
	for i, item := range items {
		addr, err := locate(item)
		if err != nil {
			return nil, err
		}
		if addr != "" && current != "" && addr != current {
			parts = append(parts, part{current, build(items[start:i])})
			start = i
		}
		current = cmp.Or(addr, current)
	}
	return append(parts, part{current, build(items[start:])}), nil
}

// byLeader is like byBroker, for the partitions of topics. fields returns a topic's name and its list of partitions.
func byLeader[T, P any](
	ctx context.Context, r *router, topics []T,
	fields func(*T) (string, *[]P), index func(P) int32, build func([]T) kmsg.Request,
) ([]part, error) {
	type item struct {
		topic     *T
		name      string
		partition P
	}
	var items []item
	for i := range topics {
		name, partitions := fields(&topics[i])
		for _, p := range *partitions {
			items = append(items, item{&topics[i], name, p})
		}
	}
	locate := func(x item) (string, error) { return r.leader(ctx, x.name, index(x.partition)) }
	return byBroker(items, locate, func(run []item) kmsg.Request {
		var some []T
		var partitions *[]P
		for i, x := range run {
			if i == 0 || x.topic != run[i-1].topic {
				some = append(some, *x.topic)
				_, partitions = fields(&some[len(some)-1])
				*partitions = nil
			}
			*partitions = append(*partitions, x.partition)
		}
		return build(some)
	})
}

// merge adds the response to a part to those of the earlier parts. all is nil for the first part.
func merge(all, next kmsg.Response) kmsg.Response {
	switch a := all.(type) {
	case nil:
		return next
	case *kmsg.ProduceResponse:
		a.Topics = append(a.Topics, next.(*kmsg.ProduceResponse).Topics...)
	case *kmsg.FetchResponse:
		n := next.(*kmsg.FetchResponse)
		a.ErrorCode = cmp.Or(a.ErrorCode, n.ErrorCode)
		a.Topics = append(a.Topics, n.Topics...)
	case *kmsg.ListOffsetsResponse:
		a.Topics = append(a.Topics, next.(*kmsg.ListOffsetsResponse).Topics...)
	case *kmsg.DescribeProducersResponse:
		a.Topics = append(a.Topics, next.(*kmsg.DescribeProducersResponse).Topics...)
	case *kmsg.WriteTxnMarkersResponse:
		a.Markers = append(a.Markers, next.(*kmsg.WriteTxnMarkersResponse).Markers...)
	case *kmsg.DescribeTransactionsResponse:
		a.TransactionStates = append(a.TransactionStates,
			next.(*kmsg.DescribeTransactionsResponse).TransactionStates...)
	case *kmsg.AddPartitionsToTxnResponse:
		n := next.(*kmsg.AddPartitionsToTxnResponse)
		a.ErrorCode = cmp.Or(a.ErrorCode, n.ErrorCode)
		a.Transactions = append(a.Transactions, n.Transactions...)
	case *kmsg.ListTransactionsResponse:
		n := next.(*kmsg.ListTransactionsResponse)
		a.ErrorCode = cmp.Or(a.ErrorCode, n.ErrorCode)
		a.TransactionStates = append(a.TransactionStates, n.TransactionStates...)
		a.UnknownStateFilters = n.UnknownStateFilters
	case *kmsg.ListGroupsResponse:
		n := next.(*kmsg.ListGroupsResponse)
		a.ErrorCode = cmp.Or(a.ErrorCode, n.ErrorCode)
		a.Groups = append(a.Groups, n.Groups...)
	default:
		panic("BUG: cannot merge responses to " + kmsg.NameForKey(all.Key()))
	}
	return all
}

// Package lists recognises the requests whose responses grow with a leak, and the failures after which they must not be
// repeated. Such a response has no pages, so Kafka builds all of it on its heap.
package lists

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Is reports whether the response to a request can grow with a leak.
func Is(req kmsg.Request) bool {
	switch kmsg.Key(req.Key()) {
	case kmsg.DescribeProducers, kmsg.ListTransactions, kmsg.DescribeTransactions, kmsg.ListGroups,
		kmsg.DescribeGroups, kmsg.ConsumerGroupDescribe, kmsg.ShareGroupDescribe, kmsg.StreamsGroupDescribe:
		return true
	}
	return false
}

// Failure returns the error of a request for a list if a lack of memory may have caused it, and otherwise nil. Kafka
// responds to an OutOfMemoryError with UNKNOWN_SERVER_ERROR, closes the connection, or exits.
func Failure(resp kmsg.Response, err error) error {
	switch {
	case err == nil && slices.Contains(codes(resp), kerr.UnknownServerError.Code):
		return errors.New(kerr.UnknownServerError.Message)
	case err == nil, isUnsent(err), errors.Is(err, context.Canceled), errors.Is(err, kgo.ErrClientClosed):
		return nil
	}
	return err
}

// isUnsent reports whether a request failed before the broker could work on it.
func isUnsent(err error) bool {
	// kgo has no exported error for this.
	const tooOld = "the broker has already indicated it will not know how to handle the request"
	op, isNetwork := errors.AsType[*net.OpError](err)
	rejected := errors.As(err, new(*kerr.Error)) // by the handshake of the connection
	return (isNetwork && op.Op == "dial") || rejected || strings.HasSuffix(err.Error(), tooOld)
}

// codes returns the error codes of a list.
func codes(resp kmsg.Response) (out []int16) {
	switch r := resp.(type) {
	case *kmsg.ListTransactionsResponse:
		out = append(out, r.ErrorCode)
	case *kmsg.ListGroupsResponse:
		out = append(out, r.ErrorCode)
	case *kmsg.DescribeProducersResponse:
		for _, t := range r.Topics {
			for i := range t.Partitions {
				out = append(out, t.Partitions[i].ErrorCode)
			}
		}
	case *kmsg.DescribeTransactionsResponse:
		for i := range r.TransactionStates {
			out = append(out, r.TransactionStates[i].ErrorCode)
		}
	case *kmsg.DescribeGroupsResponse:
		for i := range r.Groups {
			out = append(out, r.Groups[i].ErrorCode)
		}
	case *kmsg.ConsumerGroupDescribeResponse:
		for i := range r.Groups {
			out = append(out, r.Groups[i].ErrorCode)
		}
	case *kmsg.ShareGroupDescribeResponse:
		for i := range r.Groups {
			out = append(out, r.Groups[i].ErrorCode)
		}
	case *kmsg.StreamsGroupDescribeResponse:
		for i := range r.Groups {
			out = append(out, r.Groups[i].ErrorCode)
		}
	}
	return out
}

package broker

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
)

// DescribeTransactions, version 0 (KIP-664).
//
// The state is the last that is durable, also while a step is under way. The empty id is INVALID_REQUEST
// (TransactionCoordinator.handleDescribeTransactions). An answer takes no more memory than there is for answers: what does not fit is
// COORDINATOR_LOAD_IN_PROGRESS.
//
// Rights: DESCRIBE on each transactional id; those topics are left out that somebody may not DESCRIBE.

func (b *Broker) handleDescribeTransactions(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.DescribeTransactionsRequest)
	return replyFunc(func(ctx context.Context) (wire.Response, error) {
		resp := req.ResponseKind().(*kmsg.DescribeTransactionsResponse)
		held := newAllowance(r.Session)
		for _, id := range req.TransactionalIDs {
			if err := context.Cause(ctx); err != nil {
				held.release()
				return nil, err
			}
			resp.TransactionStates = append(resp.TransactionStates, b.describeTransaction(ctx, r, id, held))
		}
		return accounted{resp, held}, nil
	})
}

func (b *Broker) describeTransaction(ctx context.Context, r *wire.Request, id string, held *allowance) kmsg.DescribeTransactionsResponseTransactionState {
	x := kmsg.NewDescribeTransactionsResponseTransactionState()
	x.TransactionalID = id
	h, code := b.txnFor(r, opDescribe, id)
	if x.ErrorCode = code; code != codeNone {
		return x
	}
	if h.Transactions == nil {
		if x.ErrorCode = codeTransactionalIDNotFound; id == "" {
			x.ErrorCode = codeInvalidRequest
		}
		return x
	}
	t, err := h.Transactions.Describe(ctx, id)
	if err != nil {
		x.ErrorCode = codeOf(err)
		return x
	}
	if !held.take(groupAnswerBytes + int64(len(t.Partitions))*partitionAnswerBytes) {
		x.ErrorCode = codeCoordinatorLoadInProgress
		return x
	}
	x.State, x.TimeoutMillis, x.StartTimestamp = t.State.String(), t.TimeoutMillis, t.StartMillis
	x.ProducerID, x.ProducerEpoch = t.ProducerID, t.Epoch
	for _, p := range t.Partitions {
		if n := len(x.Topics); n == 0 || x.Topics[n-1].Topic != p.Topic {
			x.Topics = append(x.Topics, kmsg.DescribeTransactionsResponseTransactionStateTopic{Topic: p.Topic})
		}
		last := &x.Topics[len(x.Topics)-1]
		last.Partitions = append(last.Partitions, p.Index)
	}
	x.Topics = slices.DeleteFunc(x.Topics, func(t kmsg.DescribeTransactionsResponseTransactionStateTopic) bool {
		return !b.allowed(r, opDescribe, ofTopic, t.Topic)
	})
	return x
}

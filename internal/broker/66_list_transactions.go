package broker

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/txn"
	"ottla/internal/protocol/wire"
)

// ListTransactions, versions 0 to 2 (KIP-664, KIP-994, KIP-1152).
//
// All transactional ids that pass all filters that are given. States that nobody knows are named. A duration asks for those that
// began longer ago, ended or not, and lets all pass that never began; a pattern is for the whole id, and refused if it is none. Kafka's patterns are
// those of RE2, as Go's. The answer has no pages: as with ListGroups it is all or COORDINATOR_LOAD_IN_PROGRESS, where the memory for
// answers does not hold it. Ids that somebody may not DESCRIBE are left out.

const (
	// transactionPatternBytesMax bounds what is compiled as a pattern.
	transactionPatternBytesMax = 4 << 10
	// listTransactionsBytesMax bounds one answer: about two million transactional ids.
	listTransactionsBytesMax    = 128 << 20
	listTransactionsDurationMin = 1
)

func (b *Broker) handleListTransactions(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.ListTransactionsRequest)
	return replyFunc(func(ctx context.Context) (wire.Response, error) {
		held := newAllowance(r.Session)
		resp, err := b.listTransactions(ctx, r, req, held)
		if err != nil {
			held.release()
			return nil, err
		}
		return accounted{resp, held}, nil
	})
}

var errTooManyTransactions = errors.New("the list of transactional ids exceeds the available response memory")

func (b *Broker) listTransactions(ctx context.Context, r *wire.Request, req *kmsg.ListTransactionsRequest, held *allowance) (wire.Response, error) {
	resp := req.ResponseKind().(*kmsg.ListTransactionsResponse)
	passes, err := transactionFilter(req, resp, time.Now())
	if err != nil {
		resp.ErrorCode = codeInvalidRegularExpression
		return resp, nil
	}
	if !b.has(needsTransactions) {
		return resp, nil
	}
	bytes := int64(0)
	add := func(id string, t *txn.Txn) error {
		if !passes(id, t) || !b.allowed(r, opDescribe, ofTxn, id) {
			return nil
		}
		x := kmsg.NewListTransactionsResponseTransactionState()
		x.TransactionalID, x.ProducerID, x.TransactionState = id, t.ProducerID, t.State.String()
		if bytes += int64(len(id)) + 64; bytes > listTransactionsBytesMax {
			return errTooManyTransactions
		}
		for held.budget != nil && bytes > held.bytes {
			if !held.take(listGroupsStep) {
				return errTooManyTransactions
			}
		}
		resp.TransactionStates = append(resp.TransactionStates, x)
		return nil
	}
	resp.ErrorCode, err = b.listServed(r, func(h *openHome) error { return h.Transactions.List(ctx, add) })
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case errors.Is(err, errTooManyTransactions):
		b.log.Warn("ListTransactions rejected: the response exceeds the available memory; filter by state, id or duration",
			"transactions", len(resp.TransactionStates), "bytes", bytes)
		resp.ErrorCode, resp.TransactionStates = codeCoordinatorLoadInProgress, nil
	case err != nil:
		resp.ErrorCode, resp.TransactionStates = b.code("list transactions", err), nil
	}
	return resp, nil
}

// transactionFilter returns what the filters of a request let pass, and notes the states that nobody knows.
func transactionFilter(req *kmsg.ListTransactionsRequest, resp *kmsg.ListTransactionsResponse, now time.Time) (func(id string, t *txn.Txn) bool, error) {
	var pattern *regexp.Regexp
	if p := req.TransactionalIDPattern; p != nil && *p != "" {
		if len(*p) > transactionPatternBytesMax {
			return nil, errors.New("the pattern is too long")
		}
		if _, err := regexp.Compile(*p); err != nil { // alone: a parenthesis too much must not close the one around it
			return nil, err
		}
		pattern = regexp.MustCompile("^(?:" + *p + ")$")
	}
	var states []txn.State
	for _, name := range req.StateFilters {
		if s, known := txn.StateByName(name); known {
			states = append(states, s)
		} else {
			resp.UnknownStateFilters = append(resp.UnknownStateFilters, name)
		}
	}
	began := int64(-1) // the latest begin that passes; -1: any
	if req.Version >= listTransactionsDurationMin && req.DurationFilterMillis >= 0 {
		began = now.UnixMilli() - req.DurationFilterMillis
	}
	return func(id string, t *txn.Txn) bool {
		switch {
		case len(req.StateFilters) > 0 && !slices.Contains(states, t.State):
		case len(req.ProducerIDFilters) > 0 && !slices.Contains(req.ProducerIDFilters, t.ProducerID):
		case began >= 0 && t.StartMillis > began:
		case pattern != nil && !pattern.MatchString(id):
		default:
			return true
		}
		return false
	}, nil
}

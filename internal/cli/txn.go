package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/cli/connect"
	"ottla/internal/cli/usage"
)

func newTxn(env *Env) *cobra.Command {
	f := &clientFlags{}
	txn := &cobra.Command{
		Use:   "txn",
		Short: "List, describe and abort transactions, and find hanging ones",
		Args:  usage.WantSubcommand,
		RunE:  usage.ShowHelp,
	}
	f.Add(txn, env)
	txn.AddCommand(newTxnList(f), newTxnDescribe(f), newTxnHanging(f), newTxnAbort(f), newTxnProducers(f))
	return txn
}

// txnClient is the client of the txn commands.
type txnClient struct{ connect.Admin }

// transactions runs fn with a client and a deadline.
func (f *clientFlags) transactions(ctx context.Context, fn func(context.Context, txnClient) error) error {
	return f.Do(ctx, func(ctx context.Context, c connect.Admin) error { return fn(ctx, txnClient{c}) })
}

// txnError converts the error of a transaction request to a readable error. The last parameter is the Apache Kafka
// version that introduced the request.
func txnError(what string, err error, request, since string) error {
	switch {
	case err == nil:
		return nil
	case connect.IsTooOld(err):
		return connect.UnknownRequest{What: what, Request: request, Since: since}
	case errors.Is(err, kerr.TransactionalIDNotFound):
		return fmt.Errorf("%s: no such transactional id (see `ottla txn list`)", what)
	case errors.Is(err, kerr.TransactionalIDAuthorizationFailed):
		return fmt.Errorf("%s: permission denied: this user needs DESCRIBE on the transactional id, and WRITE to abort", what)
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return fmt.Errorf("%s: permission denied: this user needs ALTER on the cluster", what)
	}
	return fmt.Errorf("%s: %w", what, err)
}

// The states of transactions, as Kafka calls them.
const (
	txnOngoing = "Ongoing"
	txnEmpty   = "Empty"
)

var txnStates = []string{
	txnEmpty, txnOngoing, "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "PrepareEpochFence",
}

// txnInProgress reports whether a transaction in this state has started and not yet completed.
func txnInProgress(state string) bool {
	return state == txnOngoing || strings.HasPrefix(state, "Prepare")
}

// describeTxns describes transactional ids. problems holds the errors of individual ids; err is set if the request as a
// whole failed.
func (c txnClient) describeTxns(
	ctx context.Context, ids []string,
) (found map[string]txnDescription, problems map[string]error, err error) {
	found = map[string]txnDescription{}
	problems = map[string]error{}
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = ids
	for _, shard := range c.Raw.RequestSharded(ctx, req) {
		if shard.Err != nil {
			asked, ok := shard.Req.(*kmsg.DescribeTransactionsRequest)
			// Only a broker's error code is attributed to the ids of a shard. Any other failure fails the whole
			// request.
			if !ok || connect.IsTooOld(shard.Err) || !errors.As(shard.Err, new(*kerr.Error)) {
				return nil, nil, txnError("describing transactions", shard.Err, "DescribeTransactions", "3.0")
			}
			for _, id := range asked.TransactionalIDs {
				problems[id] = shard.Err
			}
			continue
		}
		for _, t := range shard.Resp.(*kmsg.DescribeTransactionsResponse).TransactionStates {
			if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
				problems[t.TransactionalID] = err
				continue
			}
			found[t.TransactionalID] = describedTxn(&t, shard.Meta.NodeID)
		}
	}
	return found, problems, nil
}

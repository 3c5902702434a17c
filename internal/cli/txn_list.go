package cli

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/scripts"
	"ottla/internal/cli/usage"
	"ottla/internal/client/query"
)

type txnSummary struct {
	ID          string `json:"id"`
	State       string `json:"state"`
	ProducerID  int64  `json:"producer_id"`
	Coordinator int32  `json:"coordinator"`
}

// txnFilter selects transactional ids. The zero value matches all.
type txnFilter struct {
	states      []string
	producerIDs []int64
	longerThan  time.Duration // 0 disables the duration filter
	pattern     string
	matches     *regexp.Regexp
}

func newTxnList(f *clientFlags) *cobra.Command {
	filter := txnFilter{}
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List transactional ids",
		Args:    usage.NoArgs,
		Example: `  ottla txn list --state Ongoing --longer-than 10m
  ottla txn list --pattern 'payments-.*'`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			wanted := filter
			if f.Env.Script.Name == scripts.Transactions && len(wanted.states) == 0 && wanted.longerThan > 0 {
				wanted.states = txnStates // Kafka's script also lists completed transactions
			}
			if err := wanted.check(); err != nil {
				return exit.Usage(err)
			}
			return f.transactions(cmd.Context(), func(ctx context.Context, c txnClient) error {
				found, err := c.listTxns(ctx, &wanted)
				if f.AwaitsTakeover(ctx, err) {
					return connect.ErrRepeat
				} else if err != nil && !query.IsIncomplete(err) {
					return err
				}
				if f.Output == output.JSON {
					return output.PrintListJSON(cmd.OutOrStdout(), found, err)
				}
				rows := make([][]string, 0, len(found))
				for _, t := range found {
					rows = append(rows, []string{
						t.ID, t.State, strconv.FormatInt(t.ProducerID, 10), strconv.Itoa(int(t.Coordinator)),
					})
				}
				heading := []string{"TRANSACTIONAL ID", "STATE", "PRODUCER", "COORDINATOR"}
				return output.PrintListTable(cmd.OutOrStdout(), heading, rows, err)
			})
		},
	}
	p := cmd.Flags()
	p.StringSliceVar(&filter.states, "state", nil,
		"list only transactions in these states: "+strings.Join(txnStates, ", "))
	p.Int64SliceVar(&filter.producerIDs, "producer-id", nil, "list only transactions of these producer `ids`")
	p.Lookup("producer-id").DefValue = "" // or the help shows "[]"
	p.DurationVar(&filter.longerThan, "longer-than", 0,
		"list only transactions running for longer than this, such as 10m")
	p.StringVar(&filter.pattern, "pattern", "", "list only transactional ids that fully match this regular expression")
	f.Env.CompleteChoice(cmd, "state", txnStates)
	return cmd
}

func (w *txnFilter) check() (err error) {
	if w.states, err = choices("--state", w.states, txnStates); err != nil {
		return err
	}
	if w.longerThan < 0 {
		return fmt.Errorf("--longer-than %v: want a duration of 0 or more", w.longerThan)
	}
	// Select only transactions in progress, because the broker's duration filter also matches completed ones.
	if w.longerThan > 0 && len(w.states) == 0 {
		w.states = slices.DeleteFunc(slices.Clone(txnStates), func(state string) bool { return !txnInProgress(state) })
	}
	return w.setPattern(w.pattern)
}

func (w *txnFilter) setPattern(pattern string) error {
	w.pattern = pattern
	if pattern == "" {
		return nil
	}
	var err error
	if w.matches, err = regexp.Compile(`^(?:` + pattern + `)$`); err != nil {
		return fmt.Errorf("--pattern %q: %w", pattern, err)
	}
	return nil
}

// setPrefix restricts the filter to ids that start with prefix.
func (w *txnFilter) setPrefix(prefix string) error {
	if prefix == "" {
		return nil
	}
	return w.setPattern(regexp.QuoteMeta(prefix) + `(?s:.*)`)
}

// accepts reports whether t passes the filter. It ignores longerThan, because ListTransactions returns no start times.
func (w *txnFilter) accepts(t *txnSummary) bool {
	if len(w.states) > 0 && !slices.Contains(w.states, t.State) {
		return false
	}
	if len(w.producerIDs) > 0 && !slices.Contains(w.producerIDs, t.ProducerID) {
		return false
	}
	return w.matches == nil || w.matches.MatchString(t.ID)
}

// listTxns queries all coordinators. Brokers silently omit ids that the user is not authorized to describe. With a
// *query.IncompleteError, it returns a part of the list.
func (c txnClient) listTxns(ctx context.Context, w *txnFilter) ([]txnSummary, error) {
	req := kmsg.NewPtrListTransactionsRequest()
	req.StateFilters = w.states
	req.ProducerIDFilters = w.producerIDs
	if w.longerThan > 0 {
		req.DurationFilterMillis = w.longerThan.Milliseconds()
	}
	if w.pattern != "" {
		req.TransactionalIDPattern = &w.pattern
	}
	out := []txnSummary{}
	var undated []string // ids from brokers that cannot filter by duration
	var failures []error
	shards := c.Raw.RequestSharded(ctx, req)
	for _, shard := range shards {
		if shard.Err != nil {
			failures = append(failures, txnError("listing transactions", shard.Err, "ListTransactions", "3.0"))
			continue
		}
		resp := shard.Resp.(*kmsg.ListTransactionsResponse)
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			what := fmt.Sprintf("listing the transactions of broker %d", shard.Meta.NodeID)
			failures = append(failures, txnError(what, err, "ListTransactions", "3.0"))
		}
		for _, t := range resp.TransactionStates {
			one := txnSummary{t.TransactionalID, t.TransactionState, t.ProducerID, shard.Meta.NodeID}
			if !w.accepts(&one) {
				continue
			}
			out = append(out, one)
			if w.longerThan > 0 && resp.Version < 1 {
				undated = append(undated, one.ID)
			}
		}
	}
	short, err := c.shorter(ctx, undated, w.longerThan)
	if err != nil {
		return nil, err
	}
	out = slices.DeleteFunc(out, func(t txnSummary) bool { return short[t.ID] })
	slices.SortFunc(out, func(a, b txnSummary) int { return strings.Compare(a.ID, b.ID) })
	return out, c.Query().ListError(ctx, "__transaction_state", len(shards), failures)
}

// shorter reports for each id whether its transaction has completed or has run for at most the given duration.
func (c txnClient) shorter(ctx context.Context, ids []string, than time.Duration) (map[string]bool, error) {
	out := map[string]bool{}
	for batch := range slices.Chunk(ids, describeBatch) {
		found, problems, err := c.describeTxns(ctx, batch)
		if err != nil {
			return nil, err
		}
		for _, id := range batch {
			if err := problems[id]; err != nil && !errors.Is(err, kerr.TransactionalIDNotFound) {
				return nil, txnError("transactional id "+phrase.Typed(id), err, "DescribeTransactions", "3.0")
			}
			started := found[id].Started // nil also if the id expired after it was listed
			out[id] = started == nil || time.Since(*started) <= than
		}
	}
	return out, nil
}

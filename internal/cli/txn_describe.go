package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
)

type txnDescription struct {
	txnSummary
	ProducerEpoch int16      `json:"producer_epoch"`
	TimeoutMillis int32      `json:"timeout_ms"`
	Started       *time.Time `json:"started"` // nil if no transaction is in progress
	// Partitions lists the current transaction's partitions. During commit or abort, it lists only those that still
	// need a marker.
	Partitions []txnPartition `json:"partitions"`
}

func newTxnDescribe(f *clientFlags) *cobra.Command {
	return &cobra.Command{
		Use:               "describe ID...",
		Short:             "Show the producer, the state and the partitions of transactional ids",
		Args:              usage.WantArgs(1, -1, "at least one transactional id"),
		ValidArgsFunction: f.completeTxns,
		Example:           "  ottla txn describe payments-3",
		RunE: func(cmd *cobra.Command, ids []string) error {
			return describeAll(f, cmd, ids, f.transactions, describeTxnBatch)
		},
	}
}

func describedTxn(t *kmsg.DescribeTransactionsResponseTransactionState, coordinator int32) txnDescription {
	d := txnDescription{
		txnSummary:    txnSummary{t.TransactionalID, t.State, t.ProducerID, coordinator},
		ProducerEpoch: t.ProducerEpoch,
		TimeoutMillis: t.TimeoutMillis,
		Partitions:    []txnPartition{},
	}
	if t.StartTimestamp > 0 && txnInProgress(t.State) { // brokers keep the start time after a transaction completes
		started := time.UnixMilli(t.StartTimestamp).UTC()
		d.Started = &started
	}
	for _, topic := range t.Topics {
		for _, p := range topic.Partitions {
			d.Partitions = append(d.Partitions, txnPartition{Topic: topic.Topic, Partition: p})
		}
	}
	slices.SortFunc(d.Partitions, func(a, b txnPartition) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return d
}

func (d *txnDescription) print(w io.Writer) error {
	output.PrintLine(w, "transactional id %s  state %s  producer %d  epoch %d  coordinator %d  timeout %s",
		phrase.Typed(d.ID), phrase.Typed(d.State), d.ProducerID, d.ProducerEpoch,
		d.Coordinator, phrase.Span(float64(d.TimeoutMillis)/1000))
	if d.Started != nil {
		fmt.Fprintf(w, "running for %s, since %s\n", ago(*d.Started), d.Started.Format(time.RFC3339))
	}
	if len(d.Partitions) == 0 {
		return nil
	}
	var rows [][]string
	for _, p := range d.Partitions {
		rows = append(rows, []string{p.Topic, strconv.Itoa(int(p.Partition))})
	}
	return output.PrintTable(w, []string{"TOPIC", "PARTITION"}, rows)
}

// ago formats the time elapsed since at. A time in the future, caused by clock skew, gives zero.
func ago(at time.Time) string { return phrase.Span(max(0, time.Since(at).Seconds())) }

// describeTxnBatch returns the descriptions in the order of batch, and an error for each id that has none.
func describeTxnBatch(ctx context.Context, c txnClient, batch []string) ([]txnDescription, []error, error) {
	found, problems, err := c.describeTxns(ctx, batch)
	if err != nil {
		return nil, nil, err
	}
	var out []txnDescription
	var errs []error
	for _, id := range batch {
		if d, ok := found[id]; ok {
			out = append(out, d)
			continue
		}
		errs = append(errs, txnError("transactional id "+phrase.Typed(id),
			cmp.Or(problems[id], error(kerr.TransactionalIDNotFound)), "DescribeTransactions", "3.0"))
	}
	return out, errs, nil
}

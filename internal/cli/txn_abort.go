package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
	"ottla/internal/base/timing"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
)

// abortFlags holds the flags of `txn abort`, which identify an open transaction on one partition.
type abortFlags struct {
	execute          bool
	topic            string
	partition        int32
	startOffset      int64
	producerID       int64
	producerEpoch    int16
	coordinatorEpoch int32
}

func newTxnAbort(f *clientFlags) *cobra.Command {
	a := abortFlags{}
	cmd := &cobra.Command{
		Use:     "abort ID",
		Aliases: []string{"forceTerminateTransaction"},
		Short:   "Abort a transaction by transactional id, or a hanging one on a partition",
		Long: `Aborts an open transaction.

With a transactional id, it bumps the producer epoch, as a restart of the application would. This
aborts the transaction on all its partitions. The application gets PRODUCER_FENCED, and must create
a new producer. Without --execute, the command only shows the transaction.

With --topic, --partition and --start-offset, it aborts a hanging transaction on that partition, as
listed by "ottla txn hanging". No application is affected.`,
		Example: `  ottla txn abort payments-3 --execute
  ottla txn abort --topic payments --partition 4 --start-offset 1200`,
		ValidArgsFunction: f.completeTxns,
		Args: func(cmd *cobra.Command, args []string) error {
			if err := a.check(cmd, args); err != nil {
				return exit.Usage(err)
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.transactions(cmd.Context(), func(ctx context.Context, c txnClient) error {
				if len(args) == 0 {
					return f.abortHanging(ctx, cmd, c, &a)
				}
				return f.abortID(ctx, cmd, c, args[0], a.execute)
			})
		},
	}
	p := cmd.Flags()
	p.BoolVar(&a.execute, "execute", false, "with a transactional id: abort the transaction instead of only showing it")
	p.StringVar(&a.topic, "topic", "", "topic of the hanging transaction")
	p.Int32Var(&a.partition, "partition", -1, "partition of the hanging transaction")
	p.Int64Var(&a.startOffset, "start-offset", -1, "first offset of the hanging transaction")
	p.Int64Var(&a.producerID, "producer-id", -1, "producer id of the hanging transaction, instead of --start-offset")
	p.Int16Var(&a.producerEpoch, "producer-epoch", -1, "producer epoch for --producer-id; needed only before Kafka 2.8")
	p.Int32Var(&a.coordinatorEpoch, "coordinator-epoch", -1,
		"coordinator epoch for --producer-id; needed only before Kafka 2.8")
	f.Env.CompleteFlag(cmd, "topic", f.CompleteTopics)
	return cmd
}

// partitionFlags lists the flags that identify a hanging transaction on a partition.
var partitionFlags = []string{
	"topic", "partition", "start-offset", "producer-id", "producer-epoch", "coordinator-epoch",
}

func (a *abortFlags) check(cmd *cobra.Command, args []string) error {
	given := cmd.Flags().Changed
	some := slices.ContainsFunc(partitionFlags, given)
	switch {
	case len(args) > 1:
		return fmt.Errorf("%s takes one transactional id, got %d", cmd.CommandPath(), len(args))
	case len(args) == 1 && some:
		return errors.New("specify either a transactional id, which aborts on all partitions, or --topic, --partition and --start-offset")
	case len(args) == 1:
		return nil
	case !some:
		return fmt.Errorf("%s requires a transactional id, or --topic, --partition and --start-offset", cmd.CommandPath())
	case a.topic == "" || a.partition < 0:
		return errors.New("specify the hanging transaction's --topic and --partition")
	case given("start-offset") == given("producer-id"):
		return errors.New("specify which transaction to abort, with either --start-offset or --producer-id")
	case given("start-offset") && a.startOffset < 0, given("producer-id") && a.producerID < 0:
		return errors.New("--start-offset and --producer-id must not be negative")
	}
	return nil
}

type abortedTxn struct {
	ID            string         `json:"id,omitempty"`
	Executed      bool           `json:"executed"`
	ProducerID    int64          `json:"producer_id"`
	ProducerEpoch int16          `json:"producer_epoch"`
	StartOffset   *int64         `json:"start_offset,omitempty"` // set only for a hanging transaction
	Partitions    []txnPartition `json:"partitions"`
}

// abortID aborts the transaction of a transactional id by bumping its producer epoch.
func (f *clientFlags) abortID(ctx context.Context, cmd *cobra.Command, c txnClient, id string, execute bool) error {
	what := "transactional id " + phrase.Typed(id)
	found, problems, err := c.describeTxns(ctx, []string{id})
	if err != nil {
		return err
	}
	d, ok := found[id]
	switch {
	case !ok:
		return txnError(what, cmp.Or(problems[id], error(kerr.TransactionalIDNotFound)), "DescribeTransactions", "3.0")
	case d.State != txnOngoing && txnInProgress(d.State):
		return fmt.Errorf("%s: the transaction is already completing (%s)", what, phrase.Typed(d.State))
	case d.State != txnOngoing:
		return fmt.Errorf("%s has no open transaction (%s)", what, phrase.Typed(d.State))
	}
	if execute {
		if err := c.fence(ctx, &d); err != nil {
			return txnError(what, err, "InitProducerId", "0.11")
		}
	}
	if f.Output == output.Text {
		w := cmd.OutOrStdout()
		if execute {
			output.PrintLine(w, "%s: the transaction of producer %d is aborted, and the producer is fenced (PRODUCER_FENCED)", phrase.Typed(id), d.ProducerID)
		} else {
			if err := d.print(w); err != nil {
				return err
			}
			fmt.Fprintln(w, "nothing was changed; --execute aborts this transaction. Its application then gets PRODUCER_FENCED, and must create a new producer")
		}
	}
	return f.Finish(cmd, abortedTxn{
		ID:            id,
		Executed:      execute,
		ProducerID:    d.ProducerID,
		ProducerEpoch: d.ProducerEpoch,
		Partitions:    d.Partitions,
	}, nil)
}

// fencePause is the delay between retries while the coordinator is still aborting the transaction.
const fencePause = 50 * time.Millisecond

// fence bumps the producer epoch and waits until the transaction is aborted. It keeps the application's transaction
// timeout.
func (c txnClient) fence(ctx context.Context, d *txnDescription) error {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID = &d.ID
	req.TransactionTimeoutMillis = d.TimeoutMillis
	for {
		resp, err := req.RequestWith(ctx, c.Raw)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if !errors.Is(err, kerr.ConcurrentTransactions) {
			return err
		}
		if !timing.Sleep(ctx, fencePause) {
			return fmt.Errorf("the coordinator is still aborting the transaction: %w", ctx.Err())
		}
	}
}

// abortHanging writes the abort marker for a hanging transaction, which no coordinator will complete.
func (f *clientFlags) abortHanging(ctx context.Context, cmd *cobra.Command, c txnClient, a *abortFlags) error {
	t, err := c.findHanging(ctx, a)
	// Such a broker cannot show whether the transaction hangs, so the flags are trusted.
	if connect.IsTooOld(err) {
		t, err = a.txnFromFlags()
	}
	if err != nil {
		return err
	}
	if err := c.writeAbort(ctx, t); err != nil {
		what := fmt.Sprintf("topic %s partition %d", phrase.Typed(t.Topic), t.Partition)
		return txnError(what, err, "WriteTxnMarkers", "0.11")
	}
	out := abortedTxn{
		Executed:      true,
		ProducerID:    t.ProducerID,
		ProducerEpoch: t.ProducerEpoch,
		Partitions:    []txnPartition{t.TopicPartition},
	}
	from := ""
	if t.StartOffset >= 0 {
		out.StartOffset = &t.StartOffset
		from = fmt.Sprintf(", from offset %d on,", t.StartOffset)
	}
	if f.Output == output.Text {
		output.PrintLine(cmd.OutOrStdout(), "topic %s partition %d: the transaction of producer %d, epoch %d%s is aborted",
			phrase.Typed(t.Topic), t.Partition, t.ProducerID, t.ProducerEpoch, from)
	}
	return f.Finish(cmd, out, nil)
}

// othersShownMax limits the open transactions that an error of findHanging lists.
const othersShownMax = 10

// findHanging returns the transaction that the flags select. It fails if the transaction is not open. It also fails if
// a coordinator still tracks the transaction, because the coordinator might commit it on its other partitions after it
// was aborted on this one.
func (c txnClient) findHanging(ctx context.Context, a *abortFlags) (*openTxn, error) {
	what := fmt.Sprintf("topic %s partition %d", phrase.Typed(a.topic), a.partition)
	at := txnPartition{Topic: a.topic, Partition: a.partition}
	if _, err := c.PartitionsOf(ctx, []string{a.topic}, a.partition); err != nil {
		return nil, err
	}
	open, errs, err := c.Query().DescribeOpen(ctx, []txnPartition{at})
	err = queryError(err)
	if err := cmp.Or(err, errors.Join(errs...)); err != nil {
		return nil, err
	}
	var others []string
	for i := range open {
		t := &open[i]
		// Exactly one of the two flags is set. The other is -1, which no open transaction has.
		if t.StartOffset != a.startOffset && t.ProducerID != a.producerID {
			others = append(others, fmt.Sprintf("at offset %d by producer %d", t.StartOffset, t.ProducerID))
			continue
		}
		if a.producerEpoch >= 0 && a.producerEpoch != t.ProducerEpoch {
			return nil, fmt.Errorf("%s: the transaction of producer %d has epoch %d, not %d",
				what, t.ProducerID, t.ProducerEpoch, a.producerEpoch)
		}
		if err := c.checkHanging(ctx, what, open[i:i+1]); err != nil {
			return nil, err
		}
		return t, nil
	}
	wanted := fmt.Sprintf("starts at offset %d", a.startOffset)
	if a.producerID >= 0 {
		wanted = fmt.Sprintf("belongs to producer %d", a.producerID)
	}
	if len(others) == 0 {
		return nil, fmt.Errorf("%s: no open transaction %s; the partition has no open transactions", what, wanted)
	}
	return nil, fmt.Errorf("%s: no open transaction %s; open transactions: %s",
		what, wanted, strings.Join(others[:min(len(others), othersShownMax)], ", "))
}

// checkHanging fails unless the only transaction in one is hanging. It fills in the transaction's owner.
func (c txnClient) checkHanging(ctx context.Context, what string, one []openTxn) error {
	t := &one[0]
	if err := queryError(c.Query().FindOwners(ctx, one)); err != nil {
		return err
	}
	if !t.Hanging {
		return fmt.Errorf("%s: this transaction is not hanging: it belongs to transactional id %s (%s), and its coordinator will complete it. To abort it: ottla txn abort %s",
			what, phrase.Typed(t.ID), phrase.Typed(t.State), phrase.LastArgument(t.ID))
	}
	// A transaction that has completed in the meantime has no owner either, so the partition is queried again. Confirm
	// gets a copy because it deletes from its argument.
	still, err := c.Query().Confirm(ctx, slices.Clone(one))
	if err != nil {
		return err
	}
	if len(still) == 0 {
		return fmt.Errorf("%s: the transaction of producer %d has just completed", what, t.ProducerID)
	}
	return nil
}

// txnFromFlags builds the transaction from the flags alone, for brokers that do not support DescribeProducers.
func (a *abortFlags) txnFromFlags() (*openTxn, error) {
	if a.producerID < 0 || a.producerEpoch < 0 {
		return nil, exit.Usage(errors.New("this broker cannot list open transactions, which needs Kafka 2.8 or later: specify --producer-id, --producer-epoch and --coordinator-epoch"))
	}
	return &openTxn{
		TopicPartition:   txnPartition{Topic: a.topic, Partition: a.partition},
		ProducerID:       a.producerID,
		ProducerEpoch:    a.producerEpoch,
		CoordinatorEpoch: a.coordinatorEpoch,
		StartOffset:      -1,
	}, nil
}

func (c txnClient) writeAbort(ctx context.Context, t *openTxn) error {
	topic := kmsg.NewWriteTxnMarkersRequestMarkerTopic()
	topic.Topic = t.Topic
	topic.Partitions = []int32{t.Partition}
	marker := kmsg.NewWriteTxnMarkersRequestMarker()
	marker.ProducerID = t.ProducerID
	marker.ProducerEpoch = t.ProducerEpoch
	marker.Topics = append(marker.Topics, topic)
	// The coordinator epoch is -1 if the producer has never completed a transaction. All brokers accept 0 in that case.
	marker.CoordinatorEpoch = max(t.CoordinatorEpoch, 0)
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	req.Markers = append(req.Markers, marker)
	resp, err := req.RequestWith(ctx, c.Raw)
	if err != nil {
		return err
	}
	// The request has one partition, so the first result is the only one.
	for _, m := range resp.Markers {
		for _, topic := range m.Topics {
			for _, p := range topic.Partitions {
				return kerr.ErrorForCode(p.ErrorCode)
			}
		}
	}
	return errors.New("the broker's response contains no partition")
}

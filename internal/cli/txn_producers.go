package cli

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/client/query"
)

// activeProducer is the state of one producer on one partition.
type activeProducer struct {
	Topic            string     `json:"topic"`
	Partition        int32      `json:"partition"`
	ProducerID       int64      `json:"producer_id"`
	ProducerEpoch    int16      `json:"producer_epoch"`
	CoordinatorEpoch int32      `json:"coordinator_epoch"`
	LastSequence     int32      `json:"last_sequence"`
	LastWrite        *time.Time `json:"last_write"`
	StartOffset      *int64     `json:"start_offset"` // first offset of the open transaction, or nil
}

func newTxnProducers(f *clientFlags) *cobra.Command {
	var partitions []int32
	cmd := &cobra.Command{
		Use:     "producers TOPIC",
		Aliases: []string{"describe-producers"},
		Short:   "List the active producers of a topic's partitions",
		Args:    usage.WantArgs(1, 1, "one topic name"),
		Long: `Lists the idempotent and transactional producers for which a topic's partitions keep state. It shows
each producer's last write, and the first offset of its open transaction.`,
		ValidArgsFunction: f.completeOneTopic,
		Example: `  ottla txn producers orders
  ottla txn producers orders --partition 0,1`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.transactions(cmd.Context(), func(ctx context.Context, c txnClient) error {
				topics := kadm.TopicsSet{}
				topics.Add(args[0], partitions...)
				found, err := c.DescribeProducers(ctx, topics)
				if err != nil {
					return txnError("listing producers", query.FirstShardError(err), "DescribeProducers", "2.8")
				}
				return f.printProducers(cmd, found)
			})
		},
	}
	cmd.Flags().Int32SliceVarP(&partitions, "partition", "p", nil,
		"`partitions` to list, separated by commas (default all)")
	cmd.Flags().Lookup("partition").DefValue = "" // or the help shows "[]"
	return cmd
}

func (f *clientFlags) printProducers(cmd *cobra.Command, found kadm.DescribedProducersTopics) error {
	var errs []error
	out := []activeProducer{}
	var rows [][]string
	for _, partition := range found.SortedPartitions() {
		if partition.Err != nil {
			what := fmt.Sprintf("topic %s partition %d", phrase.Typed(partition.Topic), partition.Partition)
			errs = append(errs, connect.BrokerError(what, partition.Err, partition.ErrMessage))
			continue
		}
		for _, p := range partition.ActiveProducers.Sorted() {
			one := activeProducer{
				Topic:            p.Topic,
				Partition:        p.Partition,
				ProducerID:       p.ProducerID,
				ProducerEpoch:    p.ProducerEpoch,
				CoordinatorEpoch: p.CoordinatorEpoch,
				LastSequence:     p.LastSequence,
			}
			last := "-"
			start := "-"
			if p.LastTimestamp >= 0 {
				at := time.UnixMilli(p.LastTimestamp).UTC()
				one.LastWrite = &at
				last = at.Format(time.RFC3339)
			}
			if p.CurrentTxnStartOffset >= 0 {
				one.StartOffset = &p.CurrentTxnStartOffset
				start = strconv.FormatInt(p.CurrentTxnStartOffset, 10)
			}
			out = append(out, one)
			rows = append(rows, []string{
				strconv.FormatInt(p.ProducerID, 10), strconv.Itoa(int(p.ProducerEpoch)), strconv.Itoa(int(p.Partition)),
				strconv.Itoa(int(p.LastSequence)), last, start,
			})
		}
	}
	if f.Output == output.Text {
		heading := []string{"PRODUCER", "EPOCH", "PARTITION", "SEQUENCE", "LAST WRITE", "OPEN FROM"}
		err := output.PrintTable(cmd.OutOrStdout(), heading, rows)
		if err != nil {
			return err
		}
	}
	return f.Finish(cmd, out, errs)
}

package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
	"ottla/internal/base/timing"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/client/query"
	"ottla/internal/storage/catalog"
)

const (
	rollKey = "segment.ms"
	// rollValue is the value of rollKey during a roll. It is long enough that a busy partition gets few extra segments,
	// and odd enough to be recognized by the next roll.
	rollValue = "3001"
	// rollWait also leaves the brokers time to apply the value.
	rollWait = 5 * time.Second
)

func newTopicRoll(f *clientFlags) *cobra.Command {
	return &cobra.Command{
		Use:   "roll TOPIC",
		Short: "Make Apache Kafka start new segments and write new producer snapshots",
		Long: `Makes Apache Kafka start a new segment in each partition of a topic, and write a new producer
snapshot. Kafka does neither for an idle partition, whose last snapshot keeps its expired producers.

The command lowers segment.ms for five seconds, and writes two transaction markers to each
partition. A marker takes an offset, but consumers do not receive it. No transaction is affected.
It restores segment.ms also after a failure or an interrupt.

It deletes nothing itself. But compaction and retention work on closed segments, so they can remove
records sooner than they would have. The command warns of that, but does not ask.

It needs ALTER and IDEMPOTENT_WRITE on the cluster, and DESCRIBE and ALTER_CONFIGS on the topic.`,
		Example:           "  ottla topic roll payments",
		Args:              usage.WantArgs(1, 1, "one topic name"),
		ValidArgsFunction: f.completeOneTopic,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, stop := f.Env.Interruptible(cmd.Context())
			defer stop()
			if err := f.rollTopic(ctx, args[0]); err != nil {
				return err
			}
			return f.Finish(cmd, outcome{Name: args[0]}, nil)
		},
	}
}

// rollTopic appends twice. Kafka rolls a segment only before an append, and writes a snapshot only if the log has grown
// since the last one. The first marker makes the log grow, and the second finds its segment too old.
func (f *clientFlags) rollTopic(ctx context.Context, topic string) error {
	// Kafka's transaction coordinator parses a marker in its log as a state record, and stops loading at that error.
	if topic == "__transaction_state" || topic == "__share_group_state" {
		return exit.Usagef("topic %s cannot be rolled: its coordinator does not expect transaction markers", topic)
	}
	resource := query.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: topic}
	lower := kadm.AlterConfig{Op: kadm.SetConfig, Name: rollKey, Value: new(rollValue)}
	var restore kadm.AlterConfig
	err := f.Query(ctx, func(ctx context.Context, c *query.Client) (err error) {
		restore, err = f.prepareRoll(ctx, c, resource, lower)
		return err
	})
	if err != nil {
		return err
	}
	mark := func(ctx context.Context, c txnClient) error { return c.markPartitions(ctx, topic) }
	// If the first marker fails, as for a missing permission, there is no setting to restore yet.
	if err := f.transactions(ctx, mark); err != nil {
		return err
	}
	// An interrupt cancels neither change. A cancelled request could take effect after the one that undoes it.
	alter := func(change kadm.AlterConfig) error {
		return f.Query(context.WithoutCancel(ctx), func(ctx context.Context, c *query.Client) error {
			return connect.TopicError(topic, c.Alter(ctx, resource, []kadm.AlterConfig{change}, false))
		})
	}
	undo := "ottla topic alter --unset " + rollKey
	if restore.Value != nil {
		undo = "ottla topic alter --set " + phrase.ShellWord(rollKey+"="+*restore.Value)
	}
	undo = "run this with the same connection flags: " + undo + " " + phrase.LastArgument(topic)
	output.PrintLine(f.Env.Stderr, "Lowering %s. If this command is killed, %s", rollKey, undo)
	// The change may take effect even if its request fails, so the old value is restored in any case.
	err = alter(lower)
	if err == nil {
		if timing.Sleep(ctx, rollWait) {
			err = f.transactions(ctx, mark)
		} else {
			err = fmt.Errorf("interrupted before topic %s was rolled", phrase.Typed(topic))
		}
	}
	if failed := alter(restore); failed != nil {
		return errors.Join(err, failed, fmt.Errorf("%s may still be %s. To restore it, %s", rollKey, rollValue, undo))
	}
	if err != nil {
		return errors.Join(err, fmt.Errorf("%s has its former value", rollKey))
	}
	f.Confirm("Wrote two markers to each partition of topic %s, and restored its %s.", phrase.Typed(topic), rollKey)
	return nil
}

// prepareRoll returns the change that undoes lower. It fails if the broker would reject lower, so that a topic which
// cannot be rolled gets no markers.
func (f *clientFlags) prepareRoll(
	ctx context.Context, c *query.Client, topic query.Resource, lower kadm.AlterConfig,
) (kadm.AlterConfig, error) {
	restore := kadm.AlterConfig{Op: kadm.DeleteConfig, Name: rollKey}
	settings, err := c.Settings(ctx, topic.Name)
	if err != nil {
		return restore, connect.TopicError(topic.Name, err)
	}
	for _, s := range settings {
		if s.Key != rollKey || !s.Own {
			continue
		}
		if s.Value == rollValue { // Restoring this value would make it permanent.
			return restore, fmt.Errorf("topic %s has %s=%s, so another roll is running or was killed. Wait for it, or restore the former value with ottla topic alter",
				phrase.Typed(topic.Name), rollKey, rollValue)
		}
		restore.Op = kadm.SetConfig
		restore.Value = &s.Value
	}
	changes := []kadm.AlterConfig{lower}
	err = c.Alter(ctx, topic, changes, true)
	protects := func(s query.Setting) bool { return s.Key == catalog.ProtectedKey && s.Value == "true" }
	if errors.Is(err, kerr.PolicyViolation) && slices.ContainsFunc(settings, protects) {
		// The broker's message would advise lifting the protection.
		return restore, fmt.Errorf("topic %s is protected, so it was not rolled. Keep the protection: Ottla needs no roll, which only renews the producer snapshots of Apache Kafka", phrase.Typed(topic.Name))
	}
	if err != nil {
		return restore, connect.TopicError(topic.Name, err)
	}
	loss := f.lossWarning(ctx, c, topic.Name, changes, true)
	if loss != "" {
		f.PrintWarning(loss)
	}
	return restore, nil
}

// markPartitions appends an abort marker to each partition of a topic. The producer id is new, so that the marker
// cannot end any transaction.
func (c txnClient) markPartitions(ctx context.Context, topic string) error {
	partitions, err := c.PartitionsOf(ctx, []string{topic}, -1)
	if err != nil {
		return err
	}
	var producer *kmsg.InitProducerIDResponse
	err = query.Retry(ctx, func() (err error) {
		if producer, err = kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, c.Raw); err != nil {
			return err
		}
		return kerr.ErrorForCode(producer.ErrorCode)
	})
	if err != nil {
		return fmt.Errorf("failed to get a producer id for the markers: %w", err)
	}
	for _, p := range partitions {
		t := &openTxn{TopicPartition: p, ProducerID: producer.ProducerID, ProducerEpoch: producer.ProducerEpoch}
		if err := query.Retry(ctx, func() error { return c.writeAbort(ctx, t) }); err != nil {
			what := fmt.Sprintf("topic %s partition %d", phrase.Typed(topic), p.Partition)
			return txnError(what, err, "WriteTxnMarkers", "0.11")
		}
	}
	return nil
}

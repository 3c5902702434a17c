package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/client/query"
	"ottla/internal/protocol/sources"
)

type (
	openTxn      = query.OpenTransaction
	txnPartition = query.TopicPartition
)

// hangingFlags holds the flags that limit the search for open transactions.
type hangingFlags struct {
	topics     []string
	partition  int32 // -1 selects all partitions
	all        bool
	longerThan time.Duration
}

func newTxnHanging(f *clientFlags) *cobra.Command {
	h := hangingFlags{}
	cmd := &cobra.Command{
		Use:     "hanging",
		Aliases: []string{"find-hanging"},
		Short:   "Find hanging transactions, which no coordinator will complete",
		Args:    usage.NoArgs,
		Long: `Finds transactions that are open on a partition although no coordinator tracks them there. They
never complete, so consumers with isolation.level=read_committed cannot read past their first
record.`,
		Example: `  ottla txn hanging
  ottla txn hanging --topic orders --all --longer-than 15m`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if h.partition >= 0 && len(h.topics) != 1 {
				return exit.Usage(errors.New("--partition requires exactly one --topic"))
			}
			return f.transactions(cmd.Context(), func(ctx context.Context, c txnClient) error {
				found, errs, err := c.openTxns(ctx, &h)
				if err != nil {
					return err
				}
				if f.AwaitsTakeover(ctx, errs...) {
					return connect.ErrRepeat
				}
				for i := range found {
					if t := &found[i]; t.Hanging {
						t.Abort = f.command("txn abort --topic %s --partition %d --start-offset %d",
							phrase.ShellWord(t.Topic), t.Partition, t.StartOffset)
					}
				}
				if len(h.topics) == 0 {
					f.WarnIfHidden(ctx, query.On(c.Raw), kmsg.ACLResourceTypeTopic)
				}
				missing := joinByTopic(errs)
				if f.Output == output.JSON {
					return output.PrintListJSON(cmd.OutOrStdout(), found, missing)
				}
				if len(found) > 0 || missing == nil { // an unread partition may have one
					if err := printOpenTxns(cmd, found, h.all); err != nil {
						return err
					}
				}
				return missing
			})
		},
	}
	p := cmd.Flags()
	p.StringArrayVar(&h.topics, "topic", nil, "scan only this topic; repeatable")
	p.Int32Var(&h.partition, "partition", -1, "scan only this partition of the topic")
	p.DurationVar(&h.longerThan, "longer-than", 0, "show only transactions idle for longer than this, such as 15m")
	p.BoolVar(&h.all, "all", false, "show all open transactions with their transactional ids, not only hanging ones")
	f.Env.CompleteFlag(cmd, "topic", f.CompleteTopics)
	return cmd
}

// joinByTopic is like errors.Join, but has one line for all partitions of a topic that have failed for one reason.
func joinByTopic(errs []error) error {
	type failure struct{ topic, cause string }
	partitions := map[failure][]int32{}
	causes := map[failure]error{}
	var joined []error
	for _, err := range errs {
		if p, is := errors.AsType[*query.PartitionError](err); is {
			key := failure{p.Topic, p.Err.Error()}
			partitions[key] = append(partitions[key], p.Partition)
			causes[key] = p.Err
		} else {
			joined = append(joined, err)
		}
	}
	byTopicAndCause := func(a, b failure) int {
		return cmp.Or(strings.Compare(a.topic, b.topic), strings.Compare(a.cause, b.cause))
	}
	for _, key := range slices.SortedFunc(maps.Keys(causes), byTopicAndCause) {
		var numbers []string
		for _, p := range slices.Sorted(slices.Values(partitions[key])) {
			numbers = append(numbers, strconv.Itoa(int(p)))
		}
		joined = append(joined,
			fmt.Errorf("topic %s partition %s: %w", phrase.Typed(key.topic), strings.Join(numbers, ","), causes[key]))
	}
	return errors.Join(joined...)
}

func printOpenTxns(cmd *cobra.Command, found []openTxn, all bool) error {
	w := cmd.OutOrStdout()
	if len(found) == 0 {
		if all {
			fmt.Fprintln(w, "no open transactions")
		} else {
			fmt.Fprintln(w, "no hanging transactions")
		}
		return nil
	}
	heading := []string{"TOPIC", "PARTITION", "PRODUCER", "EPOCH", "START", "LAST WRITE", "AGO", "WAITING"}
	if all {
		heading = append(heading, "STATE", "TRANSACTIONAL ID")
	}
	named := slices.ContainsFunc(found, func(t openTxn) bool { return t.Source != nil })
	if named {
		heading = append(heading, "SOURCE")
	}
	var rows [][]string
	var commands []string
	for i := range found {
		t := &found[i]
		last := "-"
		since := "-"
		if t.LastWrite != nil {
			last = t.LastWrite.Format(time.RFC3339)
			since = ago(*t.LastWrite)
		}
		row := []string{
			t.Topic, strconv.Itoa(int(t.Partition)), strconv.FormatInt(t.ProducerID, 10),
			strconv.Itoa(int(t.ProducerEpoch)),
			strconv.FormatInt(t.StartOffset, 10), last, since, strconv.FormatInt(t.Waiting, 10),
		}
		if all {
			state := output.Dash(t.State)
			if t.Hanging {
				state = "hangs"
			}
			row = append(row, state, output.Dash(t.ID))
		}
		if named {
			row = append(row, sourceText(t.Source))
		}
		rows = append(rows, row)
		if t.Hanging {
			commands = append(commands, t.Abort)
		}
	}
	if err := output.PrintTable(w, heading, rows); err != nil {
		return err
	}
	if len(commands) > 0 {
		fmt.Fprintln(w, "\nHanging transactions never complete on their own. To abort them, run:")
	}
	for _, command := range commands {
		fmt.Fprintln(w, "  "+command)
	}
	return nil
}

// command formats an ottla command line for the same cluster. It omits -X settings, which may contain passwords.
func (f *clientFlags) command(format string, args ...any) string {
	line := "ottla " + fmt.Sprintf(format, args...)
	if f.Bootstrap != "" {
		line += " --bootstrap " + phrase.ShellWord(f.Bootstrap)
	}
	if f.Config != "" {
		line += " --config " + phrase.ShellWord(f.Config)
	}
	return line
}

// openTxns returns the hanging transactions on the selected partitions, or all open ones with --all. errs holds the
// errors of individual partitions.
func (c txnClient) openTxns(ctx context.Context, h *hangingFlags) (out []openTxn, errs []error, err error) {
	partitions, err := c.PartitionsOf(ctx, h.topics, h.partition)
	if err != nil {
		return nil, nil, err
	}
	out, errs, err = c.Query().OpenTransactions(ctx, partitions, h.longerThan)
	return slices.DeleteFunc(out, func(t openTxn) bool { return !t.Hanging && !h.all }), errs, queryError(err)
}

// queryError is like txnError, for errors from package query.
func queryError(err error) error {
	if failed, is := errors.AsType[*query.RequestError](err); is {
		return txnError(failed.What, query.FirstShardError(failed.Err), failed.Request, failed.Since)
	}
	return err
}

func sourceText(s *sources.Source) string {
	if s == nil {
		return "-"
	}
	return s.String()
}

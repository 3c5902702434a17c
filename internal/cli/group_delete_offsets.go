package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/client/query"
)

type offsetDeletion struct {
	Group    string          `json:"group"`
	Executed bool            `json:"executed"`
	Offsets  []deletedOffset `json:"offsets"`
	Former   string          `json:"former,omitempty"` // the file that restores the offsets
}

type deletedOffset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Committed int64  `json:"committed"`
	Error     string `json:"error,omitempty"`
}

func newGroupDeleteOffsets(f *clientFlags) *cobra.Command {
	r := &resetFlags{}
	cmd := &cobra.Command{
		Use:   "delete-offsets GROUP",
		Short: "Delete the offsets of a group in topics that it no longer reads",
		Long: `Delete the offsets of a group in topics that it no longer reads.

The group may keep running, unless a member subscribes to the topic. A share group must have no
members. A consumer that subscribes to the topic later starts at its auto.offset.reset.

Without --execute, it only shows the offsets. With --execute, it also prints them on standard error,
in the form that "ottla group reset-offsets --from-file" takes to restore them.`,
		Example: `  ottla group delete-offsets billing --topic clicks
  ottla group delete-offsets billing --topic clicks --topic views:0,1 --execute`,
		Args:              usage.WantArgs(1, 1, "one group"),
		ValidArgsFunction: f.completeGroups,
		RunE: func(cmd *cobra.Command, names []string) error {
			if len(r.topics) == 0 {
				return exit.Usage(errors.New("specify --topic NAME[:PARTITION,...]"))
			}
			if r.dryRun && r.execute && cmd.Flags().Changed("execute") {
				return exit.Usage(errors.New("--execute and --dry-run are mutually exclusive"))
			}
			r.execute = r.execute && !r.dryRun // Kafka's scripts imply --execute.
			if err := r.parseTopics(); err != nil {
				return exit.Usage(err)
			}
			return f.Query(cmd.Context(), func(ctx context.Context, c *query.Client) error {
				return f.deleteOffsets(ctx, cmd, c, names[0], r)
			})
		},
	}
	p := cmd.Flags()
	p.StringArrayVar(&r.topics, "topic", nil, "topic whose offsets to delete, NAME or NAME:PARTITION,...; repeatable")
	p.BoolVar(&r.execute, "execute", false, "delete the offsets")
	p.BoolVar(&r.dryRun, "dry-run", false, "only show the offsets (the default)")
	return cmd
}

func (f *clientFlags) deleteOffsets(
	ctx context.Context, cmd *cobra.Command, c *query.Client, name string, r *resetFlags,
) error {
	details, err := f.awaitGroups(ctx, c, name)
	if err != nil {
		return err
	}
	g := details[0]
	if g.Err != nil {
		return describeError(g)
	}
	moves, err := g.PlanDeletion(r.partitionsByTopic)
	if err != nil {
		return deletionError(name, err)
	}
	doc := &offsetDeletion{Group: name, Executed: r.execute}
	if r.execute {
		// Repeat only the deletion. A new plan would lack the offsets that the first attempt has deleted.
		err = f.Repeat(ctx, func() error {
			err := c.DeleteOffsets(ctx, g.Group, moves)
			isMoving := func(m query.Move) bool { return f.AwaitsTakeover(ctx, m.Err) }
			if f.AwaitsTakeover(ctx, err) || slices.ContainsFunc(moves, isMoving) {
				return connect.ErrRepeat
			}
			return err
		})
		if !query.IsRejected(err) {
			doc.Former = query.FormerOffsets(nil, moves)
		}
	}
	if doc.Former != "" && (err != nil || f.Output != output.JSON) {
		defer fmt.Fprintf(f.Env.Stderr, "%s\n%s", restoreHeading, doc.Former)
	}
	if err != nil {
		return deletionError(name, err)
	}
	errs := doc.add(moves)
	if f.Output == output.Text {
		errs = append(errs, doc.print(cmd.OutOrStdout()))
	}
	if r.execute && errors.Join(errs...) == nil {
		partitions := output.Quantity(len(moves), "partition")
		f.Confirm("Deleted the offsets of group %s on %s.", phrase.Typed(name), partitions)
	}
	return f.Finish(cmd, doc, errs)
}

// deletionError explains why a group's offsets were not deleted.
func deletionError(group string, err error) error {
	failed, hasTopic := errors.AsType[*query.TopicError](err)
	switch {
	case hasTopic && errors.Is(err, kerr.GroupSubscribedToTopic):
		return fmt.Errorf("group %s: members subscribe to topic %s; remove it from their subscription, or stop them",
			phrase.Typed(group), phrase.Typed(failed.Topic))
	case hasTopic && errors.Is(err, query.ErrNothingToDelete):
		return fmt.Errorf("group %s has no offset in the selected partitions of topic %s (see `ottla group describe`)",
			phrase.Typed(group), phrase.Typed(failed.Topic))
	}
	return groupError(group, err)
}

// add lists the moves, and returns an error for each topic in which one has failed.
func (d *offsetDeletion) add(moves []query.Move) (errs []error) {
	failed := map[string]bool{}
	for _, m := range moves {
		o := deletedOffset{Topic: m.Topic, Partition: m.Partition, Committed: m.Committed}
		if m.Err != nil {
			o.Error = m.Err.Error()
		}
		if m.Err != nil && !failed[m.Topic] {
			failed[m.Topic] = true
			errs = append(errs, deletionError(d.Group, &query.TopicError{Topic: m.Topic, Err: m.Err}))
		}
		d.Offsets = append(d.Offsets, o)
	}
	return errs
}

func (d *offsetDeletion) print(w io.Writer) error {
	var rows [][]string
	for _, o := range d.Offsets {
		rows = append(rows, []string{o.Topic, strconv.Itoa(int(o.Partition)), known(&o.Committed), o.Error})
	}
	if err := output.PrintTable(w, []string{"TOPIC", "PARTITION", "COMMITTED", ""}, rows); err != nil {
		return err
	}
	if !d.Executed {
		output.PrintLine(w, "nothing was changed; --execute deletes these offsets")
	}
	return nil
}

// printUnsubscribed prints a line for each topic to which no member subscribes.
func (d *groupDescription) printUnsubscribed(w io.Writer) {
	for _, line := range d.unsubscribedAdvice {
		output.PrintLine(w, "%s", line)
	}
}

// unsubscribedAdvice returns the lines of printUnsubscribed. Their commands reach the same cluster as this one.
func (f *clientFlags) unsubscribedAdvice(g query.Group, topics []string) (lines []string) {
	action := "run"
	if g.IsShare() {
		action = "stop the members and run"
	}
	for _, topic := range topics {
		command := f.command("group delete-offsets --topic %s --execute", phrase.ShellWord(topic))
		lines = append(lines, fmt.Sprintf("no member subscribes to %s: its consumer has died, or the topic is retired; check for a dead consumer first, and only if the topic is retired, %s: %s %s",
			phrase.Typed(topic), action, command, phrase.LastArgument(g.Name)))
	}
	return lines
}

package leakcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/cmdenv"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/protocol/sources"
)

// NewProducers returns the command `ottla producers`.
func NewProducers(env *cmdenv.Env) *cobra.Command {
	f := &connect.Client{}
	cmd := &cobra.Command{
		Use:   "producers",
		Short: "Show which clients create producers on an Ottla broker",
		Args:  usage.WantSubcommand,
		RunE:  usage.ShowHelp,
	}
	f.Add(cmd, env)
	cmd.AddCommand(newProducersTop(f), newProducersDescribe(f))
	return cmd
}

func newProducersTop(f *connect.Client) *cobra.Command {
	count := 0
	bySource := false
	cmd := &cobra.Command{
		Use:   "top",
		Short: "List the applications that create the most producers",
		Args:  usage.NoArgs,
		Long: fmt.Sprintf(`Lists the applications that create producers. Leaking applications come first, then those with the
highest rate. The command needs DESCRIBE on the cluster. Advice on a leak goes to standard error.

An application is a user and client id, summed over all addresses. A source is an application at one
address with one client library. Numbers and random parts of client ids are replaced by *:
producer-17 becomes producer-*, and mailer-7d9f8c6b5d-x2k4q becomes mailer-*-*.

A birth is a producer's first batch on a partition. The columns are:
  BIRTHS/S  births per second, averaged over the last %d seconds
  LIVING    producer-partition pairs with a write within producer.id.expiration.ms; Apache Kafka keeps each on its heap
  SLOWED    births throttled by producer_birth_rate
  TRIAL     births that producer_birth_rate_trial would have throttled`, sources.RateSeconds),
		Example: `  ottla producers top
  ottla producers top --sources -n 50`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if count < 1 {
				return exit.Usagef("--count %d: want at least 1", count)
			}
			return f.Do(cmd.Context(), func(ctx context.Context, c connect.Admin) error {
				report, err := sources.Ask(ctx, c.Raw, sources.Question{Top: count})
				if err == nil && f.Output == output.Text {
					err = printSources(cmd.OutOrStdout(), &report, bySource)
					printAdvice(cmd.ErrOrStderr(), &report)
				}
				if err != nil {
					return sourcesError(err)
				}
				if err := report.Incomplete(); err != nil {
					return f.Finish(cmd, report, []error{err})
				}
				return f.Finish(cmd, report, nil)
			})
		},
	}
	cmd.Flags().IntVarP(&count, "count", "n", 20, "how many rows to show")
	cmd.Flags().BoolVar(&bySource, "sources", false, "show a row for each address and client library")
	return cmd
}

func sourcesError(err error) error {
	switch {
	case errors.Is(err, sources.ErrUnsupported), connect.IsTooOld(err):
		return fmt.Errorf("%w. `ottla investigate` finds a leak on any cluster", sources.ErrUnsupported)
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return errors.New("listing the sources of producers: permission denied: this user needs DESCRIBE on the cluster")
	}
	return err
}

func printSources(w io.Writer, r *sources.Report, bySource bool) error {
	output.PrintLine(w, "%.1f births a second, %d living, %s",
		r.BirthsPerSecond, r.Living, phrase.Plural(float64(r.Sources), "source", "sources"))
	if len(r.Top) == 0 {
		return nil
	}
	heading := []string{"BIRTHS/S", "LIVING", "BIRTHS", "USER", "CLIENT ID", "ADDRESS", "LIBRARY", "TOPICS"}
	const userColumn = 3 // The columns of quotas are inserted before it, if any row has a figure for them.
	applications := r.Rows(bySource)
	limited := slices.ContainsFunc(applications, func(u sources.Application) bool { return u.Slowed+u.WouldSlow > 0 })
	if limited {
		heading = slices.Insert(heading, userColumn, "SLOWED", "TRIAL")
	}
	var rows [][]string
	for _, u := range applications {
		row := []string{
			strconv.FormatFloat(u.BirthsPerSecond, 'f', 1, 64), strconv.FormatInt(u.Living, 10),
			strconv.FormatInt(u.Births, 10),
			output.Dash(u.User), output.Dash(u.ClientID), output.Dash(u.Where()),
			output.Dash(strings.Join(u.Libraries, ",")),
			output.Dash(topicNames(&u.Usage)),
		}
		if u.Source == (sources.Source{}) {
			row[userColumn] = sources.Others
		}
		if limited {
			row = slices.Insert(row, userColumn, strconv.FormatInt(u.Slowed, 10), strconv.FormatInt(u.WouldSlow, 10))
		}
		rows = append(rows, row)
	}
	return output.PrintTable(w, heading, rows)
}

func printAdvice(w io.Writer, r *sources.Report) {
	for _, c := range r.Crowded {
		fmt.Fprintln(w)
		output.PrintLine(w, "%s", c.Finding())
	}
	if caution := r.Caution(); caution != "" {
		fmt.Fprintln(w)
		output.PrintLine(w, "%s", caution)
	}
	if scope := r.Scope(); scope != "" && len(r.Top) > 0 {
		fmt.Fprintln(w)
		output.PrintLine(w, "No leak is evident. %s Run `ottla investigate`.", scope)
	}
	for _, a := range r.Advice() {
		fmt.Fprintln(w)
		output.PrintLine(w, "This looks like a leak. %s", a.Finding)
		output.PrintLine(w, "A quota can slow the leak. Start with a trial quota, which delays no client and shows its effect in the TRIAL column. Run this with your connection flags:")
		output.PrintLine(w, "  ottla %s", a.Trial)
		output.PrintLine(w, "%s", a.Affected)
		if a.Enforce != "" {
			output.PrintLine(w, "If that is acceptable, set producer_birth_rate in the same way.")
		}
	}
}

func topicNames(u *sources.Usage) string {
	const shown = 3
	var names []string
	for _, t := range u.Topics[:min(len(u.Topics), shown)] {
		names = append(names, t.Name)
	}
	if u.MoreTopics || len(u.Topics) > shown {
		names = append(names, "...")
	}
	return strings.Join(names, ",")
}

// describedProducer is a producer id and the client that it was issued to.
type describedProducer struct {
	ProducerID int64 `json:"producer_id"`
	// Source is nil if unknown, and empty if the broker does not track this client individually.
	Source *sources.Source `json:"source"`
}

func newProducersDescribe(f *connect.Client) *cobra.Command {
	topic := ""
	cmd := &cobra.Command{
		Use:   "describe ID...",
		Short: "Show which client a producer id was issued to",
		Args:  usage.WantArgs(1, sources.QuestionIDsMax, fmt.Sprintf("1 to %d producer ids", sources.QuestionIDsMax)),
		Long: `Shows which client a producer id was issued to. The broker keeps this for the last 2 million ids.
"ottla txn producers TOPIC" lists ids.

The command needs DESCRIBE on the cluster or, with --topic, READ on that topic.`,
		Example: `  ottla producers describe 4012
  ottla producers describe 4012 4013 --topic orders`,
		RunE: func(cmd *cobra.Command, args []string) error {
			ids := make([]int64, len(args))
			for i, arg := range args {
				var err error
				if ids[i], err = strconv.ParseInt(arg, 10, 64); err != nil || ids[i] < 0 {
					return exit.Usagef("%q is not a producer id (see `ottla txn producers TOPIC`)", arg)
				}
			}
			return f.Do(cmd.Context(), func(ctx context.Context, c connect.Admin) error {
				found, err := sourcesOf(ctx, c, ids, topic)
				if err != nil {
					return sourcesError(err)
				}
				return printDescribedProducers(f, cmd, ids, found, topic)
			})
		},
	}
	cmd.Flags().StringVar(&topic, "topic", "", "search only the producers of this topic")
	f.Env.CompleteFlag(cmd, "topic", f.CompleteTopics)
	return cmd
}

func printDescribedProducers(
	f *connect.Client, cmd *cobra.Command, ids []int64, found []*sources.Source, topic string,
) error {
	var errs []error
	out := make([]describedProducer, len(ids))
	for i, id := range ids {
		out[i] = describedProducer{id, found[i]}
		switch {
		case found[i] == nil && topic != "":
			errs = append(errs, fmt.Errorf("producer %d: not found on topic %s, or its client is no longer recorded", id, phrase.Typed(topic)))
		case found[i] == nil:
			errs = append(errs, fmt.Errorf("producer %d: unknown client: the id is not among the last 2 million that this cluster issued, or was issued just before a crash", id))
		case f.Output == output.Text:
			output.PrintLine(cmd.OutOrStdout(), "producer %d: %s", id, found[i])
		}
	}
	return f.Finish(cmd, out, errs)
}

// sourcesOf returns the client of each producer id, in the order of ids. If topic is set, it searches only that topic's
// producers.
func sourcesOf(ctx context.Context, c connect.Admin, ids []int64, topic string) ([]*sources.Source, error) {
	if topic == "" {
		report, err := sources.Ask(ctx, c.Raw, sources.Question{IDs: ids})
		return report.OfIDs, err
	}
	if !c.Query().KnowsSources(ctx) {
		return nil, sources.ErrUnsupported
	}
	partitions, err := c.PartitionsOf(ctx, []string{topic}, -1)
	out := make([]*sources.Source, len(ids))
	// Send one request per partition, because the producers of a single partition can fill a response.
	for _, p := range partitions {
		known, err := c.Query().SourcesOn(ctx, p)
		if err != nil {
			return nil, connect.ExplainDenied(err, kmsg.ACLOperationRead, topic, "")
		}
		for i, id := range ids {
			if s := known[id]; s != nil {
				out[i] = s
			}
		}
	}
	return out, err
}

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/cli/connect"
	"ottla/internal/cli/output"
	"ottla/internal/cli/scripts"
	"ottla/internal/cli/usage"
	"ottla/internal/client/query"
)

// listedGroup is a row of `group list`.
type listedGroup struct {
	query.Group
	*GroupFigures // nil unless the list is wide
}

// GroupFigures are the columns that --wide adds to `group list`. nil is unknown.
type GroupFigures struct {
	Members *int64 `json:"members"`
	Lag     *int64 `json:"lag"`
}

// groupList holds the flags of `group list`.
type groupList struct {
	*clientFlags
	states, types []string
	topic         string
	wide          wideFlag
}

func newGroupList(f *clientFlags) *cobra.Command {
	l := &groupList{clientFlags: f}
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List groups",
		Args:    usage.NoArgs,
		Example: `  ottla group list
  ottla group list --topic orders
  ottla group list --state Empty`,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if l.states, err = choices("--state", l.states, groupStates); err != nil {
				return err
			}
			if l.types, err = choices("--type", l.types, groupTypes); err != nil {
				return err
			}
			return f.Query(cmd.Context(), func(ctx context.Context, c *query.Client) error {
				return l.run(ctx, cmd, c)
			})
		},
	}
	flags := cmd.Flags()
	flags.StringSliceVar(&l.states, "state", nil, "only groups in these states: "+strings.Join(groupStates, ", "))
	flags.StringSliceVar(&l.types, "type", nil, "only groups of these types: "+strings.Join(groupTypes, ", "))
	flags.StringVar(&l.topic, "topic", "", "only groups that read this topic or have offsets in it, with their lag there")
	l.wide.add(cmd, "members and lag")
	return cmd
}

func (l *groupList) run(ctx context.Context, cmd *cobra.Command, c *query.Client) error {
	if l.topic != "" {
		if _, err := c.Topic(ctx, l.topic); err != nil {
			return connect.TopicError(l.topic, err)
		}
	}
	// An incomplete list is still printed. missing then makes the command fail afterwards.
	groups, missing := c.FindGroups(ctx, l.states, l.types)
	if l.AwaitsTakeover(ctx, missing) {
		return connect.ErrRepeat
	} else if missing != nil && !query.IsIncomplete(missing) {
		return missing
	}
	if len(groups) == 0 {
		l.WarnIfHidden(ctx, c, kmsg.ACLResourceTypeGroup)
	}
	rows := []listedGroup{}
	for _, g := range groups {
		if l.Env.Script.Selects(g) {
			rows = append(rows, listedGroup{Group: g})
		}
	}
	if l.topic != "" {
		c.SetLimits(query.Limits{Loads: listLoadsMax})
		readers, err := l.withFigures(ctx, c, rows)
		if l.AwaitsTakeover(ctx, err) {
			return connect.ErrRepeat
		} else if err != nil {
			missing = cmp.Or(missing, fmt.Errorf("the list may lack groups that read the topic: %w", err))
		}
		rows = readers
	}
	l.wide.noteTooLong(l.clientFlags, cmd, len(rows))
	isWide := l.wide.applies(l.clientFlags, cmd, len(rows))
	if isWide && l.topic == "" {
		limited, cancel := l.wide.limit(ctx, c)
		defer cancel()
		var err error
		rows, err = l.withFigures(limited, c, rows)
		noteUnknown(cmd, "members and lags", err)
	}
	return l.print(cmd, rows, isWide, missing)
}

// withFigures returns the rows with their figures, and the first failure. With --topic, it returns only the groups that
// are known to read that topic.
func (l *groupList) withFigures(
	ctx context.Context, c *query.Client, rows []listedGroup,
) (out []listedGroup, failure error) {
	names := make([]string, len(rows))
	for i := range rows {
		names[i] = rows[i].Name
	}
	details, lagsErr := c.DescribeGroups(ctx, names...)
	failure = lagsErr
	for i, d := range details {
		positions := slices.DeleteFunc(d.Positions, func(p query.Position) bool {
			return l.topic != "" && p.Topic != l.topic
		})
		figures := &GroupFigures{}
		if d.Err == nil {
			figures.Members = new(int64(len(d.Members)))
		} else if !errors.Is(d.Err, kerr.GroupIDNotFound) { // That group was deleted after it was listed.
			failure = cmp.Or(failure, describeError(d))
		}
		if d.Err == nil && lagsErr == nil {
			figures.Lag = ifKnown(query.Lag(positions))
		}
		if l.topic == "" || len(positions) > 0 {
			out = append(out, listedGroup{rows[i].Group, figures})
		}
	}
	return out, failure
}

func (l *groupList) print(cmd *cobra.Command, groups []listedGroup, isWide bool, missing error) error {
	// --topic has loaded the figures for its selection. JSON must show them only for a wide list.
	if !isWide {
		for i := range groups {
			groups[i].GroupFigures = nil
		}
	}
	if l.Output == output.JSON {
		return output.PrintListJSON(cmd.OutOrStdout(), groups, missing)
	}
	if l.printsAs(scripts.Groups) && len(l.states)+len(l.types) == 0 && !isWide {
		for _, g := range groups {
			output.PrintLine(cmd.OutOrStdout(), "%s", g.Name)
		}
		return missing
	}
	heading := []string{"GROUP", "TYPE", "PROTOCOL", "STATE"}
	if isWide {
		heading = append(heading, "MEMBERS", "LAG")
	}
	var rows [][]string
	for _, g := range groups {
		row := []string{g.Name, output.Dash(g.Type), output.Dash(g.ProtocolType), output.Dash(g.State)}
		if isWide {
			row = append(row, known(g.Members), known(g.Lag))
		}
		rows = append(rows, row)
	}
	return output.PrintListTable(cmd.OutOrStdout(), heading, rows, missing)
}

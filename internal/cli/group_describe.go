package cli

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/client/query"
)

type groupDescription struct {
	*query.GroupDetail
	Partitions []groupPartition `json:"partitions"`
	// TotalLag is the sum of the known lags. It is null if that is 0, but the group is not known to be caught up.
	TotalLag   *int64 `json:"total_lag"`
	LagUnknown int    `json:"lag_unknown,omitempty"` // partitions
	// UnsubscribedTopics have offsets, but none of the running members subscribes to them. Only Ottla reports them.
	UnsubscribedTopics []string `json:"unsubscribed_topics,omitempty"`
	unsubscribedAdvice []string
	// ChangelogTopics are the result of query.GroupDetail.FaustChangelogs.
	ChangelogTopics []string `json:"faust_changelogs,omitempty"`
	groupRetention
	waiting
	// TotalInFlight is set for a share group, if the broker reports it.
	TotalInFlight *int64 `json:"total_in_flight,omitempty"`
	// DeadLetters is set for a share group that is known to have a dead-letter topic.
	DeadLetters *deadLetters `json:"dead_letters,omitempty"`
}

// groupPartition is a partition of a topic in which the group has an assignment or a committed offset.
type groupPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Committed *int64 `json:"committed"` // null: nothing was committed; for a share group, its start offset
	End       *int64 `json:"end_offset"`
	Lag       *int64 `json:"lag"`                 // null: not known
	Uncounted int64  `json:"uncounted,omitempty"` // see query.Position.Uncounted
	Member    string `json:"member,omitempty"`
	InFlight  *int64 `json:"in_flight,omitempty"`      // as TotalInFlight
	Gone      int64  `json:"deleted_unread,omitempty"` // see query.Position.Gone
	LoneGone  bool   `json:"lone_offset_deleted,omitempty"`
	Metadata  string `json:"metadata,omitempty"`
	Error     string `json:"error,omitempty"`
	waiting
}

func newGroupDescribe(f *clientFlags) *cobra.Command {
	all := false
	cmd := &cobra.Command{
		Use: "describe GROUP...", Short: "Show members, committed offsets and lag of groups",
		ValidArgsFunction: f.completeGroups,
		Example: `  ottla group describe billing
  ottla group describe --all-groups -o json`,
		RunE: func(cmd *cobra.Command, names []string) (err error) {
			switch {
			case !all && len(names) == 0:
				return usage.WantArgs(1, -1, "at least one group")(cmd, names)
			case all && len(names) > 0:
				return exit.Usage(errors.New("--all-groups and group names are mutually exclusive"))
			case all:
				names, err = f.groupNames(cmd.Context(), f.Env.Script.Selects)
			}
			if err != nil && (!query.IsIncomplete(err) || len(names) == 0) {
				return err
			}
			return describePart(f, cmd, names, err, f.Query, f.describeGroups)
		},
	}
	cmd.Flags().BoolVar(&all, "all-groups", false, "describe all groups")
	return cmd
}

// describeGroups returns the failures of single groups in errs, and in err a failure that concerns all.
func (f *clientFlags) describeGroups(ctx context.Context, c *query.Client, names []string) (out []groupDescription, errs []error, err error) {
	details, err := f.awaitGroups(ctx, c, names...)
	if err != nil {
		return nil, nil, err
	}
	c.AddBacklogs(ctx, details...)
	c.CheckMemory(ctx, details...)
	for _, d := range details {
		switch {
		case slices.ContainsFunc(d.Positions, func(p query.Position) bool { return f.AwaitsTakeover(ctx, p.Err) }):
			return nil, nil, connect.ErrRepeat
		case d.Err == nil:
			out = append(out, describedGroup(d))
			out[len(out)-1].groupSkip = f.skipOfGroup(d)
			out[len(out)-1].unsubscribedAdvice = f.unsubscribedAdvice(d.Group, d.Unsubscribed())
		case connect.IsNoResponse(d.Err), len(names) == 1 && query.IsDenied(d.Err):
			return nil, errs, d.Err
		default:
			errs = append(errs, describeError(d))
		}
	}
	if slices.ContainsFunc(out, func(d groupDescription) bool { return len(d.Partitions) == 0 }) {
		f.WarnIfHidden(ctx, c, kmsg.ACLResourceTypeTopic)
	}
	addDeadLetters(ctx, c, out)
	return out, errs, nil
}

func describedGroup(g *query.GroupDetail) groupDescription {
	d := groupDescription{GroupDetail: g, Partitions: []groupPartition{}, TotalInFlight: ifKnown(query.InFlight(g.Positions))}
	for _, p := range g.Positions {
		row := groupPartition{Topic: p.Topic, Partition: p.Partition, Committed: ifKnown(p.Committed), End: ifKnown(p.End), Lag: ifKnown(p.Lag()), Metadata: p.Metadata}
		row.InFlight, row.Gone, row.LoneGone = p.InFlight, p.Gone(), p.LoneOffsetGone()
		row.waiting = waitingOf(g.WaitingAt(p.TopicPartition))
		row.Uncounted = p.Uncounted()
		if p.Member != nil {
			row.Member = p.Member.ID
		}
		if p.Err != nil {
			row.Error = p.Err.Error()
		}
		d.Partitions = append(d.Partitions, row)
	}
	d.ChangelogTopics = g.FaustChangelogs()
	d.groupRetention = retentionOfGroup(g)
	d.waiting = waitingOf(g.Waiting())
	d.UnsubscribedTopics = g.Unsubscribed()
	total, unknown := query.KnownLag(g.Positions)
	if d.LagUnknown = unknown; total > 0 || query.Lag(g.Positions) == 0 {
		d.TotalLag = &total
	}
	return d
}

func ifKnown(n int64) *int64 {
	if n == query.Unknown {
		return nil
	}
	return &n
}

func (d *groupDescription) print(w io.Writer) error {
	output.PrintLine(w, "group %s  type %s  protocol %s  state %s  assignor %s  coordinator %d", phrase.Typed(d.Name), output.Dash(d.Type), phrase.Typed(output.Dash(d.ProtocolType)),
		output.Dash(d.State), phrase.Typed(output.Dash(d.Assignor)), d.Coordinator)
	if note := d.MemoryNote(); note != "" {
		output.PrintLine(w, "%s", phrase.Typed(note))
	}
	if d.DeadLetters != nil {
		d.DeadLetters.print(w)
	}
	var members [][]string
	for i := range d.Members {
		m := &d.Members[i]
		members = append(members, []string{m.ID, output.Dash(deref(m.Instance)), m.Client, strings.TrimPrefix(m.Host, "/"), assignmentText(m.Assignment)})
	}
	if len(members) > 0 {
		if err := output.PrintTable(w, []string{"MEMBER", "INSTANCE", "CLIENT", "HOST", "ASSIGNED"}, members); err != nil {
			return err
		}
	}
	if err := d.printTasks(w); err != nil {
		return err
	}
	if len(d.Partitions) == 0 {
		output.PrintLine(w, "no %ss", d.OffsetName())
		return nil
	}
	var rows [][]string
	heading := []string{"TOPIC", "PARTITION", "COMMITTED", "END", "LAG", "MEMBER", ""}
	if d.IsShare() {
		heading = []string{"TOPIC", "PARTITION", "START", "END", "LAG", "IN-FLIGHT", ""}
	}
	for _, p := range d.Partitions {
		held := output.Dash(p.Member)
		if d.IsShare() {
			held = known(p.InFlight)
		}
		remark := cmp.Or(p.Error, p.stallRemark())
		if p.Uncounted > 0 && remark == "" {
			remark = strconv.FormatInt(p.Uncounted, 10) + " not counted"
		}
		if p.LoneGone {
			remark = "1 deleted unread, perhaps a transaction marker"
		}
		if p.Gone > 0 {
			remark = strconv.FormatInt(p.Gone, 10) + " deleted unread"
		}
		rows = append(rows, []string{p.Topic, strconv.Itoa(int(p.Partition)), known(p.Committed), known(p.End), known(p.Lag), held, remark})
	}
	if err := output.PrintTable(w, heading, rows); err != nil {
		return err
	}
	d.printTotal(w)
	return nil
}

// printTasks prints the tasks of a streams group's members.
func (d *groupDescription) printTasks(w io.Writer) error {
	if !d.IsStreams() || len(d.Members) == 0 {
		return nil
	}
	var rows [][]string
	for _, m := range d.Members {
		rows = append(rows, []string{m.ID, output.Dash(m.Process), output.Dash(m.Endpoint), m.Active.String(), m.Standby.String()})
	}
	if err := output.PrintTable(w, []string{"MEMBER", "PROCESS", "ENDPOINT", "ACTIVE", "STANDBY"}, rows); err != nil {
		return err
	}
	if note := d.NotReadyNote(); note != "" {
		output.PrintLine(w, "%s", phrase.Typed(note))
	}
	return nil
}

func (d *groupDescription) printTotal(w io.Writer) {
	// Uncounted records are no failure. They have a line of their own, so that scripts still find the number here.
	hasError := slices.ContainsFunc(d.Partitions, func(p groupPartition) bool { return p.Error != "" })
	hasFailed := hasError || query.LacksOrigin(d.Positions)
	switch {
	case !hasFailed && d.TotalLag != nil:
		output.PrintLine(w, "total lag %d", *d.TotalLag)
	case !hasFailed:
		output.PrintLine(w, "total lag unknown: no record is known to be unread, but some are not counted")
	case d.TotalLag == nil:
		output.PrintLine(w, "total lag unknown: the lag of %s is unavailable", output.Quantity(d.LagUnknown, "partition"))
	default:
		output.PrintLine(w, "total lag at least %d: the lag of %s is unavailable", *d.TotalLag, output.Quantity(d.LagUnknown, "partition"))
	}
	d.printWaiting(w)
	d.printRetention(w)
	if d.TotalInFlight != nil {
		output.PrintLine(w, "records in flight %d", *d.TotalInFlight)
	} else if d.IsShare() {
		output.PrintLine(w, "records in flight unknown: the cluster did not report them")
	}
	if n := query.Unread(d.Positions); n > 0 {
		effect := "all these records count as lag"
		if uncounted := query.Uncounted(d.Positions); uncounted > 0 {
			effect = "the lag omits " + output.Quantity(uncounted, "record") + " that the group may have read or skipped"
		}
		output.PrintLine(w, "no %s on %s with records: %s", d.OffsetName(), output.Quantity(n, "partition"), effect)
	}
	d.printUnsubscribed(w)
}

// assignmentText writes an assignment as orders:0,1 payments:3.
func assignmentText(assignment map[string][]int32) string {
	var parts []string
	for _, topic := range slices.Sorted(maps.Keys(assignment)) {
		var numbers []string
		for _, n := range assignment[topic] {
			numbers = append(numbers, strconv.Itoa(int(n)))
		}
		parts = append(parts, topic+":"+strings.Join(numbers, ","))
	}
	return output.Dash(strings.Join(parts, " "))
}

func deref(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

func known(n *int64) string {
	if n == nil {
		return "-"
	}
	return strconv.FormatInt(*n, 10)
}

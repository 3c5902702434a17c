package console

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/url"
	"slices"
	"strings"

	"ottla/internal/query"
)

type groupRow struct {
	query.Group
	Topics  []string // the group's topics, up to readersShown; More is the number omitted
	More    int
	Lag     int64
	Outlook string
	Unread  int // partitions that have records, but no committed offset
}

func (r *request) groupRow(g query.Group, positions []query.Position) groupRow {
	topics := query.TopicsOf(positions)
	row := groupRow{Group: g, Topics: topics[:min(len(topics), readersShown)], More: max(len(topics)-readersShown, 0), Lag: query.Lag(positions)}
	row.Unread = query.Unread(positions)
	row.Outlook = outlook(row.Lag, r.trend("group", g.Name, row.Lag))
	return row
}

// groupProblem returns why a group cannot be shown, or nil.
func groupProblem(d *query.GroupDetail) error {
	if errors.Is(d.Err, query.ErrGroupType) {
		return invalid("This is a %s group: %v.", d.Type, d.Err)
	}
	return d.Err
}

func (r *request) groups() error {
	all, err := r.cluster.Groups(r.ctx)
	if err != nil {
		return err
	}
	excluded := r.filter()
	shown, pager := paged(r, slices.DeleteFunc(all, func(g query.Group) bool { return excluded(g.Name) }))
	names := make([]string, len(shown))
	for i, g := range shown {
		names[i] = g.Name
	}
	details, err := r.cluster.DescribeGroups(r.ctx, names...)
	if err != nil {
		return err
	}
	rows := make([]groupRow, len(shown))
	for i, g := range shown {
		rows[i] = r.groupRow(g, details[i].Positions)
		if len(details[i].Positions) == 0 {
			rows[i].Outlook = cmp.Or(r.errorText(groupProblem(details[i])), rows[i].Outlook)
		}
	}
	return r.show("groups", "groups", "Groups", map[string]any{"Rows": rows, "Pager": pager})
}

type positionRow struct {
	query.Position
	Outlook string
	Held    int64 // InFlight, or query.Unknown
}

// preview describes the effect of an offset reset before it is applied.
type preview struct {
	Moves          []query.Move // the largest offset changes; at most rowsMax
	More           int
	New            int // number of partitions without a committed offset
	Again, Skipped int64
}

// describeGroup describes the group specified in the URL.
func (r *request) describeGroup() (*query.GroupDetail, error) {
	details, err := r.cluster.DescribeGroups(r.ctx, r.groupName())
	if err != nil {
		return nil, err
	}
	return details[0], groupProblem(details[0])
}

func (r *request) group() error {
	d, err := r.describeGroup()
	if err != nil {
		return err
	}
	name, positions := d.Name, d.Positions
	data := map[string]any{"Group": r.groupRow(d.Group, positions), "Members": len(d.Members), "Topics": query.TopicsOf(positions)}
	data["InFlight"] = query.InFlight(positions)
	if r.get("to") != "" && !r.isRefresh() {
		moves, err := r.plan(positions)
		data["Preview"], data["PreviewMissing"] = previewOf(moves), r.errorText(err)
	}
	slices.SortStableFunc(positions, func(a, b query.Position) int { return query.CompareLags(a.Lag(), b.Lag()) })
	shown, pager := paged(r, positions)
	if pager.Total <= rowsMax { // Everything fits on one page, so use an order that is stable as lags change.
		slices.SortFunc(shown, func(a, b query.Position) int {
			return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
	}
	rows := make([]positionRow, len(shown))
	for i, p := range shown {
		rows[i] = positionRow{p, outlook(p.Lag(), r.trend(fmt.Sprint(p.TopicPartition), name, p.Lag())), query.InFlight(shown[i : i+1])}
		if p.Err != nil {
			rows[i].Outlook = "unknown: " + p.Err.Error()
		} else if p.Uncommitted() && p.Lag() == 0 {
			rows[i].Outlook = "no records"
		}
	}
	data["Rows"], data["Pager"] = rows, pager
	return r.show("group", "groups", name, data)
}

func previewOf(moves []query.Move) *preview {
	if len(moves) == 0 {
		return nil
	}
	p := &preview{More: max(len(moves)-rowsMax, 0)}
	p.Again, p.Skipped = query.Totals(moves)
	for _, m := range moves {
		if m.Uncommitted() {
			p.New++
		}
	}
	slices.SortStableFunc(moves, func(a, b query.Move) int { return cmp.Compare(b.Again()+b.Skipped(), a.Again()+a.Skipped()) })
	p.Moves = moves[:min(len(moves), rowsMax)]
	return p
}

// plan returns the offset changes for the reset specified in the URL.
func (r *request) plan(positions []query.Position) (_ []query.Move, err error) {
	var reset query.Reset
	switch to := r.get("to"); to {
	case "start":
		reset.To = query.ToEarliest
	case "end":
		reset.To = query.ToLatest
	case "time":
		reset.To = query.ToTime
		reset.Time, err = r.timeField("time")
	case "offset", "shift":
		minValue := int64(0)
		if reset.To = query.ToOffset; to == "shift" {
			minValue, reset.To = math.MinInt64, query.ShiftBy
		}
		if reset.Number, err = r.integer("number", 0, minValue, math.MaxInt64); r.get("number") == "" {
			err = invalid("Enter a number: the new offset, or the amount to shift by.")
		}
	default:
		err = invalid("Unknown reset target %.50q. Use start, end, time, offset or shift.", to)
	}
	if err != nil {
		return nil, err
	}
	reset.Topics = map[string][]int32{}
	topic := r.get("topic")
	for _, p := range positions {
		// When shifting, skip partitions that have no committed offset to shift from.
		if (topic == "" || topic == p.Topic) && (reset.To != query.ShiftBy || !p.Uncommitted()) {
			reset.Topics[p.Topic] = append(reset.Topics[p.Topic], p.Partition)
		}
	}
	if len(reset.Topics) == 0 {
		return nil, invalid("The group has no offsets to reset in the selected topics.")
	}
	return r.cluster.PlanReset(r.ctx, positions, reset)
}

func (r *request) resetGroup() error {
	d, err := r.describeGroup()
	if err != nil {
		return err
	}
	moves, err := r.plan(d.Positions)
	if err == nil {
		err = r.cluster.Commit(r.ctx, d.Group, moves)
	}
	for _, m := range moves {
		err = cmp.Or(err, m.Err)
	}
	if err != nil {
		return err
	}
	return r.done("reset", "/group", "name", d.Name)
}

// groupName returns the group specified in the URL. Forms send the name escaped twice, because browsers alter line
// breaks and invalid UTF-8 in form fields.
func (r *request) groupName() string {
	if name, err := url.QueryUnescape(r.get("escaped")); err == nil && name != "" {
		return name
	}
	return r.get("name")
}

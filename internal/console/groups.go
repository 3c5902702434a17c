package console

import (
	"cmp"
	"fmt"
	"math"
	"net/url"
	"slices"
	"strings"

	"ottla/internal/query"
)

type groupRow struct {
	query.Group
	Topics  []string // the first few
	More    int
	Lag     int64
	Outlook string
}

func topicsOf(positions []query.Position) (topics []string) {
	for _, p := range positions {
		topics = append(topics, p.Topic)
	}
	return slices.Compact(topics)
}

func (r *request) groupRow(g query.Group, positions []query.Position) groupRow {
	topics := topicsOf(positions)
	row := groupRow{Group: g, Topics: topics[:min(len(topics), readersShown)], More: max(len(topics)-readersShown, 0), Lag: query.Lag(positions)}
	if len(positions) == 0 {
		row.Lag = query.Unknown
	}
	row.Outlook = outlook(row.Lag, r.trend("group", g.Name, row.Lag))
	return row
}

func (r *request) groups() error {
	all, err := r.cluster.Groups(r.ctx)
	if err != nil {
		return err
	}
	leftOut := r.filter()
	shown, pager := paged(r, slices.DeleteFunc(all, func(g query.Group) bool { return leftOut(g.Name) }))
	names := make([]string, len(shown))
	for i, g := range shown {
		names[i] = g.Name
	}
	positions, errs, err := r.cluster.Positions(r.ctx, names...)
	if err != nil {
		return err
	}
	rows := make([]groupRow, len(shown))
	for i, g := range shown {
		rows[i] = r.groupRow(g, positions[g.Name])
		rows[i].Outlook = cmp.Or(r.why(errs[g.Name]), rows[i].Outlook)
	}
	return r.show("groups", "groups", "Groups", map[string]any{"Rows": rows, "Pager": pager})
}

type positionRow struct {
	query.Position
	Outlook, Member string
}

// preview is a reset that is not made yet.
type preview struct {
	Moves          []query.Move // the largest
	More           int
	New            int // partitions of which the group has no offset yet
	Again, Skipped int64
}

func (r *request) positions(group string) ([]query.Position, error) {
	all, errs, err := r.cluster.Positions(r.ctx, group)
	return all[group], cmp.Or(err, errs[group])
}

func (r *request) group() error {
	name := r.groupName()
	members, err := r.cluster.Members(r.ctx, name)
	if err != nil {
		return err
	}
	positions, err := r.positions(name)
	if err != nil {
		return err
	}
	data := map[string]any{"Group": r.groupRow(query.Group{Name: name, State: members.State}, positions), "Members": members.Count, "Topics": topicsOf(positions)}
	if r.get("to") != "" && !r.refreshes() {
		moves, err := r.plan(positions)
		data["Preview"], data["PreviewMissing"] = previewOf(moves), r.why(err)
	}
	slices.SortStableFunc(positions, func(a, b query.Position) int { return cmp.Compare(b.Lag(), a.Lag()) })
	shown, pager := paged(r, positions)
	if pager.Total <= rowsMax { // then rows keep their places while lags change
		slices.SortFunc(shown, func(a, b query.Position) int {
			return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
	}
	rows := make([]positionRow, len(shown))
	for i, p := range shown {
		rows[i] = positionRow{p, outlook(p.Lag(), r.trend(fmt.Sprint(p.TopicPartition), name, p.Lag())), members.Owners[p.TopicPartition]}
	}
	data["Rows"], data["Pager"] = rows, pager
	return r.show("group", "groups", name, data)
}

func previewOf(moves []query.Move) *preview {
	if len(moves) == 0 {
		return nil
	}
	p := &preview{More: max(len(moves)-rowsMax, 0)}
	for _, m := range moves {
		p.Again, p.Skipped = p.Again+m.Again(), p.Skipped+m.Skipped()
		if m.Committed == query.Unknown {
			p.New++
		}
	}
	slices.SortStableFunc(moves, func(a, b query.Move) int { return cmp.Compare(b.Again()+b.Skipped(), a.Again()+a.Skipped()) })
	p.Moves = moves[:min(len(moves), rowsMax)]
	return p
}

// plan returns the moves of the reset that the query describes.
func (r *request) plan(positions []query.Position) (_ []query.Move, err error) {
	reset := query.Reset{Topic: r.get("topic")}
	switch to := r.get("to"); to {
	case "start":
	case "end":
		reset.End = true
	case "time":
		reset.Time, err = r.moment("time")
	case "offset", "shift":
		least, n := int64(0), new(int64)
		if to == "shift" {
			least, reset.Shift = -math.MaxInt64, n
		} else {
			reset.Offset = n
		}
		if *n, err = r.integer("number", 0, least, math.MaxInt64); r.get("number") == "" {
			err = invalid("A reset to an offset, or by a number of offsets, needs that number.")
		}
	default:
		err = invalid("A reset goes to start, end, time, offset or shift, not to %.50q.", to)
	}
	if err != nil {
		return nil, err
	}
	moves, err := r.cluster.PlanReset(r.ctx, positions, reset)
	if err == nil && len(moves) == 0 {
		err = invalid("The group has no offsets there that could be reset.")
	}
	return moves, err
}

func (r *request) resetGroup() error {
	name := r.groupName()
	positions, err := r.positions(name)
	if err != nil {
		return err
	}
	moves, err := r.plan(positions)
	if err == nil {
		err = r.cluster.Commit(r.ctx, name, moves)
	}
	if err != nil {
		return err
	}
	return r.done("reset", "/group", "name", name)
}

// groupName is the group that the query names. A form has it escaped once more, because browsers change line breaks and invalid UTF-8 in its fields.
func (r *request) groupName() string {
	if name, err := url.QueryUnescape(r.get("escaped")); err == nil && name != "" {
		return name
	}
	return r.get("name")
}

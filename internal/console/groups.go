package console

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"ottla/internal/client/query"
)

type groupRow struct {
	query.Group
	Topics  []string // the group's topics, up to readersShown; More is the number omitted
	More    int
	Lag     int64
	Outlook string
	Wait    wait // set by addBacklogs
	trend   Trend
	past    *curve             // the lag in the last hour
	Unread  int                // partitions that have records, but no committed offset
	detail  *query.GroupDetail // nil until the lag is known
	unused  bool               // the group is known to have no offsets
}

// Retention returns the group's losses, and the time until the next.
func (g groupRow) Retention() query.Retention { return g.detail.Retention() }

// addBacklogs requests the broker's figures for the rows that a page shows, unless they have too many partitions.
// It then completes their outlooks.
func (r *request) addBacklogs(rows []groupRow) {
	var details []*query.GroupDetail
	for _, row := range rows {
		if !row.detail.NotChecked() {
			details = append(details, row.detail)
		}
	}
	r.cluster.AddBacklogs(r.ctx, details...)
	for i := range rows {
		row := &rows[i]
		row.Wait = r.groupWait(row.detail)
		row.Outlook = cmp.Or(row.Outlook, groupOutlook(row.Group, row.Lag, row.trend, row.Wait))
	}
}

// Members returns the number of members, or query.Unknown.
func (g groupRow) Members() int {
	if g.detail.Err != nil {
		return query.Unknown
	}
	return len(g.detail.Members)
}

func (r *request) groupRow(g query.Group, d *query.GroupDetail) groupRow {
	positions := d.Positions
	topics := query.TopicsOf(positions)
	row := groupRow{
		Group:  g,
		detail: d,
		Topics: topics[:min(len(topics), readersShown)],
		More:   max(len(topics)-readersShown, 0),
		Lag:    query.Lag(positions),
	}
	row.Unread = query.Unread(positions)
	past, trend := r.lagHistory(g.Name, positions)
	row.past = past
	row.trend = r.trend("group", g.Name, positions).orPast(trend)
	return row
}

// groupOutlook is like outlook. A share group without lag may have failed on every record, so it is not "caught up".
func groupOutlook(g query.Group, lag int64, t Trend, w wait) string {
	text := w.outlook(lag, t)
	if g.IsShare() && text == caughtUp {
		return "nothing to deliver"
	}
	return text
}

// groupProblem returns why a group cannot be shown, or nil.
func groupProblem(d *query.GroupDetail) error {
	if errors.Is(d.Err, query.ErrGroupType) {
		return invalid("This is a %s group: %v.", d.Type, d.Err)
	}
	return d.Err
}

// lagSortedMax is the largest number of groups that are sorted by lag, which needs the offsets of them all.
const lagSortedMax = 1000

var groupColumns = columns[groupRow]{
	"name":  by(func(g groupRow) string { return g.Name }),
	"state": by(func(g groupRow) string { return g.State }),
	"lag": by(func(g groupRow) uint64 {
		if g.unused || g.detail == nil {
			return 0
		}
		return uint64(query.CountedLag(g.detail.Positions)) // An unknown lag may be the worst.
	}),
}

func (r *request) groups() error {
	all, err := r.cluster.Groups(r.ctx)
	if err != nil {
		return err
	}
	var rows []groupRow
	excluded := r.filter()
	data := map[string]any{}
	fallback := "-lag"
	for _, g := range all {
		if !excluded(g.Name) {
			rows = append(rows, groupRow{Group: g})
		}
	}
	if topic := strings.TrimSpace(r.get("topic")); topic != "" {
		readers, err := r.readersOf(topic, rows)
		data["ReadersMissing"] = r.errorText(r.needing(err, need("DESCRIBE", "topic", topic)))
		rows = readers
	}
	// Sorting by lag needs the offsets of all groups. Any other order needs only those of the visible page.
	byLag := r.sortsBy("", "lag")
	if byLag && len(rows) > lagSortedMax {
		byLag = false
		fallback = "name"
		data["Unsorted"] = lagSortedMax
	} else if byLag {
		err = r.addLags(rows)
	}
	if err = cmp.Or(err, sortRows(r, rows, fallback, groupColumns)); err != nil {
		return err
	}
	rows, data["Pager"] = paged(r, rows)
	if !byLag {
		if err := r.addLags(rows); err != nil {
			return err
		}
	}
	r.addBacklogs(rows)
	data["Rows"] = rows
	return r.show("groups", "groups", "Groups", data)
}

// readersOf returns the rows whose groups read a topic. With an error, it returns a part of them.
func (r *request) readersOf(topic string, rows []groupRow) ([]groupRow, error) {
	t, err := r.cluster.Topic(r.ctx, topic)
	if err != nil {
		return nil, err
	}
	groups := make([]query.Group, len(rows))
	for i := range rows {
		groups[i] = rows[i].Group
	}
	readers, err := r.cluster.Readers(r.ctx, groups, t)
	reads := map[string]bool{}
	for _, reader := range readers[topic] {
		reads[reader.Group] = true
	}
	return slices.DeleteFunc(rows, func(g groupRow) bool { return !reads[g.Name] }), err
}

// addLags completes rows that have only their Group.
func (r *request) addLags(rows []groupRow) error {
	names := make([]string, len(rows))
	for i := range rows {
		names[i] = rows[i].Name
	}
	details, err := r.describeGroups(names...)
	if err != nil {
		return err
	}
	for i, d := range details {
		rows[i] = r.groupRow(rows[i].Group, d)
		if len(d.Positions) == 0 {
			reason := r.needing(groupProblem(d), need("DESCRIBE", "group", d.Name))
			rows[i].Outlook = r.errorText(reason)
			rows[i].unused = d.Err == nil
		}
	}
	return nil
}

var positionColumns = columns[query.Position]{
	"partition": func(a, b query.Position) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	},
	"lag": func(a, b query.Position) int { return query.CompareLags(b.Lag(), a.Lag()) },
	"end": by(func(p query.Position) int64 { return p.End }),
	"member": by(func(p query.Position) string {
		if p.Member == nil {
			return ""
		}
		return p.Member.Client + " " + p.Member.Host
	}),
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
	IsBound        bool // Again and Skipped are upper bounds
}

// Caveat returns the sentences that qualify the numbers.
func (p *preview) Caveat() string {
	if p.IsBound {
		return query.BoundNote + " " + query.GapsNote
	}
	return query.GapsNote
}

// describeGroup describes the group specified in the URL.
func (r *request) describeGroup() (*query.GroupDetail, error) {
	details, err := r.describeGroups(r.groupName())
	if err != nil {
		return nil, err
	}
	return details[0], groupProblem(details[0])
}

func (r *request) group() error {
	if r.get("former") != "" {
		return r.downloadFormer()
	}
	d, err := r.describeGroup()
	if err != nil {
		return err
	}
	name := d.Name
	positions := d.Positions
	only := []groupRow{r.groupRow(d.Group, d)}
	r.addBacklogs(only)
	row := only[0]
	data := map[string]any{
		"Group": row, "Retention": row.Retention(), "Members": len(d.Members), "Topics": query.TopicsOf(positions),
	}
	data["Undo"] = r.undos(name)
	data["InFlight"] = query.InFlight(positions)
	data["WaitingLetters"] = query.WaitingLetters(positions)
	data["Blocked"] = query.BlockedLetters(positions)
	data["NotReady"] = d.NotReadyNote()
	r.cluster.CheckMemory(r.ctx, d)
	data["NoMemory"] = d.MemoryNote()
	if d.MayHaveDeadLetters() {
		data["Letters"] = r.groupLetters(name)
	}
	if d.IsStreams() {
		data["Threads"] = d.Members[:min(len(d.Members), rowsMax)]
		data["MoreThreads"] = max(len(d.Members)-rowsMax, 0)
	}
	if r.get("to") != "" && !r.isRefresh() {
		moves, err := r.plan(positions)
		data["Preview"] = previewOf(moves)
		data["PreviewMissing"] = r.errorText(err)
	}
	fallback := "-lag"
	if len(positions) <= rowsMax { // Everything fits on one page, so use an order that is stable as lags change.
		fallback = "partition"
	}
	if err := sortRows(r, positions, fallback, positionColumns); err != nil {
		return err
	}
	shown, pager := paged(r, positions)
	rows := make([]positionRow, len(shown))
	for i, p := range shown {
		own := shown[i : i+1]
		trend := r.trend(fmt.Sprint(p.TopicPartition), name, own)
		w := r.console.stalls.waitOf(d, own, d.WaitingAt(p.TopicPartition), time.Now())
		rows[i] = positionRow{Position: p, Outlook: groupOutlook(d.Group, p.Lag(), trend, w), Held: query.InFlight(own)}
		if p.Err != nil {
			rows[i].Outlook = "unknown: " + p.Err.Error()
		} else if p.Uncommitted() && p.Lag() == 0 {
			rows[i].Outlook = "no records"
		} else if d.IsFaustChangelog(p.Topic) {
			rows[i].Outlook = "never committed: taken for a Faust changelog"
		} else if p.Lag() == query.Unknown {
			rows[i].Outlook = "unknown: no commit"
		}
	}
	data["Rows"] = rows
	data["Pager"] = pager
	return r.show("group", "groups", name, data)
}

func previewOf(moves []query.Move) *preview {
	if len(moves) == 0 {
		return nil
	}
	p := &preview{More: max(len(moves)-rowsMax, 0)}
	p.Again, p.Skipped = query.Totals(moves)
	for _, m := range moves {
		p.IsBound = p.IsBound || m.IsBound()
		if m.Uncommitted() {
			p.New++
		}
	}
	sortStable(moves, func(a, b query.Move) int { return cmp.Compare(b.Again()+b.Skipped(), a.Again()+a.Skipped()) })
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
	case "offset", "shift", "past":
		minValue := int64(0)
		reset.To = query.ToOffset
		if to == "shift" {
			minValue = math.MinInt64
			reset.To = query.ShiftBy
		}
		reset.Number, err = r.integer("number", 0, minValue, math.MaxInt64)
		if r.get("number") == "" {
			err = invalid("Enter a number: the new offset, or the amount to shift by.")
		}
	default:
		err = invalid("Unknown reset target %.50q. Use start, end, time, offset, shift or past.", to)
	}
	if err != nil {
		return nil, err
	}
	if reset.Topics, err = r.resetScope(positions, reset.To); err != nil {
		return nil, err
	}
	moves, err := r.cluster.PlanReset(r.ctx, positions, reset)
	if errors.Is(err, query.ErrNotChecked) {
		return nil, invalid("This reset covers too many partitions for one page. Select a topic or a partition, or use ottla group reset-offsets.")
	}
	if err == nil && r.get("to") == "past" {
		// resetScope has limited this target to one partition.
		if err := r.passRecord(&moves[0]); err != nil {
			return nil, err
		}
	}
	return moves, err
}

// resetScope returns the partitions that the URL selects, of which there is at least one.
func (r *request) resetScope(positions []query.Position, to query.Target) (map[string][]int32, error) {
	topic := r.get("topic")
	scope := map[string][]int32{}
	partition, err := r.integer("partition", query.AllPartitions, 0, math.MaxInt32)
	switch all := partition == query.AllPartitions; {
	case err != nil:
		return nil, err
	case all && r.get("to") == "past":
		return nil, invalid("Enter the partition of the record.")
	case !all && topic == "" && len(query.TopicsOf(positions)) > 1:
		return nil, invalid("Select the topic of partition %d.", partition)
	}
	for _, p := range positions {
		selected := (topic == "" || topic == p.Topic) &&
			(partition == query.AllPartitions || partition == int64(p.Partition))
		// When shifting, skip partitions that have no committed offset to shift from.
		if selected && (to != query.ShiftBy || !p.Uncommitted()) {
			scope[p.Topic] = append(scope[p.Topic], p.Partition)
		}
	}
	if len(scope) == 0 {
		return nil, invalid("The group has no offsets to reset in the selected partitions.")
	}
	return scope, nil
}

// passRecord extends a move past the first committed record at or after its target. Adding one is not enough, because
// a stuck group's offset can be that of a marker, or of a record that compaction has removed.
func (r *request) passRecord(m *query.Move) error {
	from := m.To
	unreadable := error(nil)
	q := query.Read{
		Topic:     m.Topic,
		Partition: m.Partition,
		From:      query.FromOffset,
		Offset:    from,
		Limit:     1,
		ScanMax:   scanDefault,
	}
	at, err := r.cluster.Read(r.ctx, q, query.Sink{
		Record: func(record *query.Record) error {
			m.To = record.Offset + 1
			return nil
		},
		Problem: func(err error) {
			unreadable = invalid("Failed to find the record: %v. Reset to an offset instead.", err)
		},
	})
	switch err = cmp.Or(err, unreadable); {
	case err != nil:
		return err
	case at.Pending > 0: // These records precede the one that was found, and may yet be committed.
		return &problem{http.StatusConflict, "The next record belongs to an open transaction, or to one whose outcome is unknown. Wait for it to end, look for a hanging transaction on the Broker page, or reset to an offset."}
	case m.To == from:
		return invalid("There is no record to skip at or after offset %d.", from)
	}
	return nil
}

func (r *request) resetGroup() error {
	d, err := r.describeGroup()
	if err != nil {
		return err
	}
	moves, err := r.plan(d.Positions)
	if err == nil {
		err = r.commitReset(d.Group, moves)
	}
	for _, m := range moves {
		err = cmp.Or(err, r.needing(m.Err, need("READ", "group", d.Name), need("READ", "topic", m.Topic)))
	}
	if err != nil {
		return err
	}
	return r.done("reset", "/group", "name", d.Name)
}

func (r *request) deleteGroup() error {
	name := r.groupName()
	if err := r.confirmName("group", name); err != nil {
		return err
	}
	deleted, err := r.cluster.DeleteGroups(r.ctx, name)
	if err = cmp.Or(err, deleted[name]); err != nil {
		return err
	}
	return r.done("group-deleted", "/groups")
}

// groupName returns the group specified in the URL. Forms send the name escaped twice, because browsers alter line
// breaks and invalid UTF-8 in form fields.
func (r *request) groupName() string {
	if name, err := url.QueryUnescape(r.get("escaped")); err == nil && name != "" {
		return name
	}
	return r.get("name")
}

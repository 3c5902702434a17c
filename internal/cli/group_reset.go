package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/scripts"
	"ottla/internal/cli/usage"
	"ottla/internal/client/query"
)

// resetFlags say what to reset and to where: exactly one target.
type resetFlags struct {
	topics                   []string
	allTopics, allGroups     bool
	share                    bool
	execute, dryRun, export  bool
	datetime, duration, file string
	reset                    query.Reset
	fromFile                 []offsetLine
	offsets                  offsetsByGroup     // those of fromFile for the groups that are reset
	partitionsByTopic        map[string][]int32 // nil list: all partitions
	several                  bool               // the command line does not specify exactly one group
	former                   strings.Builder    // the former offsets for standard error
}

var resetTargets = []struct {
	flag string
	to   query.Target
}{
	{"to-earliest", query.ToEarliest}, {"to-latest", query.ToLatest}, {"to-offset", query.ToOffset}, {"shift-by", query.ShiftBy},
	{"to-datetime", query.ToTime}, {"by-duration", query.ToTime}, {"to-current", query.ToCurrent}, {"from-file", query.ToOffsets},
}

func newGroupReset(f *clientFlags) *cobra.Command {
	r := &resetFlags{}
	cmd := &cobra.Command{
		Use: "reset-offsets GROUP...", Short: "Move the committed offsets of a group that has no members",
		Long: `Move the committed offsets of a group that has no members.

Without --execute, it only shows the new offsets. An offset that is out of range is replaced by the
nearest valid one. With --execute, it also prints the former offsets on standard error, in the form
that --from-file takes to undo the reset.

For a share group, it sets the start offset. All records from there on are delivered again,
including accepted ones. A missing group is created as a consumer group, or with --share as a share
group.

--export and --from-file use the CSV format of kafka-consumer-groups.sh: TOPIC,PARTITION,OFFSET for
one group, and GROUP,TOPIC,PARTITION,OFFSET for several. A name that a spreadsheet would take for a
formula gets an apostrophe, which only this command removes. The OFFSET none, which Kafka's script
rejects, removes the group's offset.`,
		Example: `  ottla group reset-offsets billing --topic orders --to-earliest
  ottla group reset-offsets billing --topic orders:0,1 --shift-by -100 --execute
  ottla group reset-offsets billing --all-topics --to-datetime 2026-01-31T12:00:00Z --execute
  ottla group reset-offsets billing --all-topics --by-duration 24h --execute
  ottla group reset-offsets billing --all-topics --to-current --export > offsets.csv
  ottla group reset-offsets billing --from-file offsets.csv --execute
  ottla group reset-offsets --share workers --topic jobs --to-earliest --execute`,
		ValidArgsFunction: f.completeGroups,
		RunE: func(cmd *cobra.Command, names []string) error {
			if !r.allGroups && len(names) == 0 {
				return usage.WantArgs(1, -1, "at least one group")(cmd, names)
			}
			if err := r.check(cmd.Flags(), names, f.Output); err != nil {
				return exit.Usage(err)
			}
			return f.resetGroups(cmd, names, r)
		},
	}
	p := cmd.Flags()
	p.StringArrayVar(&r.topics, "topic", nil, "topic to reset, NAME or NAME:PARTITION,...; repeatable")
	p.BoolVar(&r.allTopics, "all-topics", false, "reset all partitions that have a committed offset")
	p.BoolVar(&r.allGroups, "all-groups", false, "reset all consumer groups, or with --share all share groups")
	p.BoolVar(&r.share, "share", false, "require share groups, and create a missing group as one")
	p.BoolVar(&r.execute, "execute", false, "commit the new offsets")
	p.BoolVar(&r.dryRun, "dry-run", false, "only show the new offsets (the default)")
	p.BoolVar(&r.export, "export", false, "print the new offsets as CSV, for --from-file")
	p.Bool("to-earliest", false, "reset to the earliest available offset")
	p.Bool("to-latest", false, "reset to the end, skipping all existing records")
	p.Bool("to-current", false, "keep the committed offset, or reset to the end if there is none")
	p.Int64Var(&r.reset.Number, "to-offset", 0, "reset to this offset")
	p.Int64Var(&r.reset.Number, "shift-by", 0, "shift the offset by this amount; negative values move it back")
	p.StringVar(&r.datetime, "to-datetime", "", "reset to the first record at or after a time, such as 2026-01-31 or 2026-01-31T12:00:00Z (default zone UTC)")
	p.StringVar(&r.duration, "by-duration", "", "reset to this long ago, such as 90m, 36h, 7d or P1DT12H")
	p.StringVar(&r.file, "from-file", "", "reset to the offsets in a CSV file, which also selects the partitions; - is standard input")
	return cmd
}

func (r *resetFlags) check(p *pflag.FlagSet, groups []string, format string) (err error) {
	var all, given []string
	for _, t := range resetTargets {
		all = append(all, t.flag)
		if flag := p.Lookup(t.flag); flag.Changed && (flag.Value.Type() != "bool" || flag.Value.String() == "true") {
			given, r.reset.To = append(given, t.flag), t.to
		}
	}
	switch {
	case len(given) != 1:
		return errors.New("specify exactly one of --" + strings.Join(all, ", --"))
	case r.allTopics == (len(r.topics) > 0) && r.reset.To != query.ToOffsets:
		return errors.New("specify either --topic NAME[:PARTITION,...] or --all-topics")
	case r.execute && r.dryRun:
		return errors.New("--execute and --dry-run are mutually exclusive")
	case r.allGroups && len(groups) > 0:
		return errors.New("--all-groups and group names are mutually exclusive")
	case r.export && format == output.JSON:
		return errors.New("--export and --output json are mutually exclusive")
	}
	switch given[0] {
	case "to-datetime":
		r.reset.Time, err = parseMoment(r.datetime, time.Now())
	case "by-duration":
		var ago time.Duration
		ago, err = phrase.ParseDuration(r.duration)
		r.reset.Time = time.Now().Add(-ago)
	case "from-file":
		r.fromFile, err = readOffsets(r.file, groups)
	}
	if err != nil {
		return fmt.Errorf("--%s: %w", given[0], err)
	}
	return r.parseTopics()
}

func (r *resetFlags) parseTopics() error {
	r.partitionsByTopic = map[string][]int32{}
	for _, t := range r.topics {
		name, list, some := strings.Cut(t, ":")
		before, seen := r.partitionsByTopic[name]
		if !some || seen && before == nil {
			r.partitionsByTopic[name] = nil
			continue
		}
		for text := range strings.SplitSeq(list, ",") {
			n, err := strconv.ParseInt(text, 10, 32)
			if err != nil || n < 0 {
				return fmt.Errorf("--topic %q: want NAME or NAME:PARTITION,...", t)
			}
			if !slices.Contains(before, int32(n)) {
				before = append(before, int32(n))
			}
		}
		r.partitionsByTopic[name] = before
	}
	return nil
}

type resetDocument struct {
	Group    string        `json:"group"`
	Executed bool          `json:"executed"`
	Offsets  []resetOffset `json:"offsets"`
	Again    int64         `json:"read_again"`
	Skipped  int64         `json:"skipped"`
	IsBound  bool          `json:"upper_bound,omitempty"` // Again and Skipped are upper bounds
	Former   string        `json:"former,omitempty"`      // the file that undoes the reset
}

type resetOffset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      *int64 `json:"from"` // null: nothing was committed
	To        int64  `json:"to"`   // -1: the offset is removed
	Error     string `json:"error,omitempty"`
	// Only a share group has these fields, because they do not follow from its offsets.
	Again   *int64 `json:"read_again,omitempty"`
	Skipped *int64 `json:"skipped,omitempty"`
	IsBound bool   `json:"upper_bound,omitempty"`
}

// resetGroups resets each group within a deadline of its own. As in Kafka's script, a group that cannot be reset does
// not stop the others.
func (f *clientFlags) resetGroups(cmd *cobra.Command, names []string, r *resetFlags) (err error) {
	several := len(names) != 1
	r.several = several
	if r.allGroups {
		wanted := query.Group.OfConsumers
		if r.share {
			wanted = query.Group.IsShare
		} else if f.Env.Script.Name == scripts.Streams {
			wanted = query.Group.IsStreams
		}
		if names, err = f.groupNames(cmd.Context(), wanted); err != nil {
			return err
		}
	}
	if r.fromFile != nil {
		if err := f.selectFromFile(cmd.Context(), names, r); err != nil {
			return err
		}
	}
	docs, errs := []*resetDocument{}, []error(nil)
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) { // a group that is named twice is shifted once
		err := f.Query(cmd.Context(), func(ctx context.Context, c *query.Client) error {
			doc, err := f.resetGroup(ctx, c, name, r)
			if doc != nil {
				docs = append(docs, doc)
			}
			return err
		})
		if err != nil && several && !strings.HasPrefix(err.Error(), "group ") {
			err = fmt.Errorf("group %s: %w", phrase.Typed(name), err)
		}
		if errs = append(errs, err); connect.IsNoResponse(err) {
			break
		}
	}
	errs = append(errs, f.printResets(cmd, docs, r, several))
	f.printFormer(r.former.String())
	switch {
	case several:
		return f.Finish(cmd, docs, errs)
	case len(docs) == 1:
		return f.Finish(cmd, docs[0], errs)
	}
	return errors.Join(errs...)
}

// selectFromFile sets r.offsets, and warns of the input that has no effect.
func (f *clientFlags) selectFromFile(ctx context.Context, groups []string, r *resetFlags) (err error) {
	if len(r.topics) > 0 {
		if !f.Env.Script.IsForGroups() {
			return exit.Usage(errors.New("--topic cannot be combined with --from-file, which resets every partition in the file"))
		}
		f.PrintWarning("--topic is ignored: --from-file resets every partition in the file")
	}
	var existing []string
	if slices.ContainsFunc(r.fromFile, offsetLine.hasSpacesAroundGroup) {
		if existing, err = f.groupNames(ctx, func(query.Group) bool { return true }); err != nil {
			return fmt.Errorf("%s has spaces around a group's name, and the check for such a group failed: %w", r.file, err)
		}
	}
	offsets, skipped, err := selectOffsets(r.fromFile, groups, existing)
	if err != nil {
		return exit.Usage(fmt.Errorf("--from-file: %s: %w", r.file, err))
	}
	if skipped > 0 {
		f.PrintWarning(fmt.Sprintf("%s: skipped %s of other groups", r.file, output.Quantity(skipped, "line")))
	}
	r.offsets = offsets
	return nil
}

// resetGroup plans the reset of one group, and commits it with --execute. If the broker rejects single partitions, it
// returns both a document and an error.
func (f *clientFlags) resetGroup(ctx context.Context, c *query.Client, name string, r *resetFlags) (*resetDocument, error) {
	details, err := f.awaitGroups(ctx, c, name)
	if err != nil {
		return nil, err
	}
	g, reset := details[0], r.reset
	reset.Topics, reset.Offsets = r.partitionsByTopic, r.offsets[name]
	if r.share {
		if err := g.CheckShare(); err != nil {
			return nil, groupError(name, err)
		}
		g.Type = query.TypeShare
	}
	isNew := errors.Is(g.Err, kerr.GroupIDNotFound) && f.Env.Script.Name != scripts.Streams // the commit creates it
	switch {
	case g.Err != nil && !isNew:
		return nil, describeError(g)
	case !isNew && g.State != "Empty":
		return nil, fmt.Errorf("group %s is in state %s; offsets can only be reset while a group has no members", phrase.Typed(name), g.State)
	case reset.To == query.ToOffsets && len(reset.Offsets) == 0:
		return nil, fmt.Errorf("group %s: %s has no offsets for this group", phrase.Typed(name), r.file)
	}
	if n := query.WaitingLetters(g.Positions); n > 0 {
		f.PrintWarning(fmt.Sprintf("the broker rejects a reset of group %s until its dead letters are written (%d waiting); see `ottla group describe`", phrase.Typed(name), n))
	}
	moves, err := c.PlanReset(ctx, g.Positions, reset)
	if errors.Is(err, query.ErrNoOffsets) {
		return nil, fmt.Errorf("%w: specify topics with --topic", err)
	} else if err != nil {
		return nil, connect.NamedError(err)
	}
	doc, errs := &resetDocument{Group: name, Executed: r.execute}, []error(nil)
	if r.execute {
		if doc.Former, err = f.commitReset(ctx, c, g.Group, moves, r); err != nil {
			return nil, groupError(name, err)
		}
	}
	for _, m := range moves {
		o := resetOffset{Topic: m.Topic, Partition: m.Partition, From: ifKnown(m.Committed), To: m.To}
		if g.IsShare() {
			o.Again, o.Skipped, o.IsBound = new(m.Again()), new(m.Skipped()), m.IsBound()
			doc.IsBound = doc.IsBound || o.IsBound
		}
		if m.Err != nil {
			o.Error = m.Err.Error()
			errs = append(errs, fmt.Errorf("group %s: topic %s partition %d: %w", phrase.Typed(name), m.Topic, m.Partition, m.Err))
		}
		doc.Offsets = append(doc.Offsets, o)
	}
	doc.Again, doc.Skipped = query.Totals(moves)
	switch unread := query.Unread(g.Positions); {
	case isNew && !r.execute:
		output.PrintLine(f.Env.Stderr, "group %s does not exist: --execute creates it (see `ottla group list`)", phrase.Typed(name))
	case isNew && slices.ContainsFunc(moves, func(m query.Move) bool { return m.Err == nil && m.To != query.Unknown }):
		output.PrintLine(f.Env.Stderr, "group %s did not exist, and was created with these offsets", phrase.Typed(name))
	case unread > 0 && r.allTopics && r.fromFile == nil:
		f.PrintWarning(fmt.Sprintf("group %s: --all-topics omits %s with records but no committed offset; --topic includes them", phrase.Typed(name), output.Quantity(unread, "partition")))
	}
	return doc, errors.Join(errs...)
}

// commitReset applies moves, and returns the file that undoes them. It also adds the file to r.former, unless a JSON
// document will have it. A commit that has failed without a clear result may still take effect.
func (f *clientFlags) commitReset(ctx context.Context, c *query.Client, g query.Group, moves []query.Move, r *resetFlags) (string, error) {
	// Repeat only the commit. A new plan could shift the offsets twice.
	err := f.Repeat(ctx, func() error {
		err := c.Commit(ctx, g, moves)
		if f.AwaitsTakeover(ctx, err) || slices.ContainsFunc(moves, func(m query.Move) bool { return f.AwaitsTakeover(ctx, m.Err) }) {
			return connect.ErrRepeat
		}
		return err
	})
	if query.IsRejected(err) {
		return "", err
	}
	former := query.FormerOffsets(groupColumn(g.Name, r.several), moves)
	if err != nil || f.Output != output.JSON {
		r.former.WriteString(former)
	}
	return former, err
}

func (f *clientFlags) printResets(cmd *cobra.Command, docs []*resetDocument, r *resetFlags, several bool) error {
	if f.Output != output.Text || len(docs) == 0 {
		return nil
	}
	w := cmd.OutOrStdout()
	for _, d := range docs {
		if r.export {
			if err := d.export(w, several); err != nil {
				return err
			}
			continue
		}
		if several {
			output.PrintLine(w, "group %s", phrase.Typed(d.Group))
		}
		if err := d.print(cmd); err != nil {
			return err
		}
	}
	for _, d := range docs {
		if failed := slices.ContainsFunc(d.Offsets, func(o resetOffset) bool { return o.Error != "" }); d.Executed && !failed {
			f.Confirm("Reset the offsets of group %s on %s.", phrase.Typed(d.Group), output.Quantity(len(d.Offsets), "partition"))
		}
	}
	if !r.execute && !r.export {
		fmt.Fprintln(w, "nothing was changed; --execute commits these offsets")
	}
	return nil
}

// print writes the offsets of one group and, for a preview, their effect.
func (d *resetDocument) print(cmd *cobra.Command) error {
	upTo := map[bool]string{true: "up to "}
	heading := []string{"TOPIC", "PARTITION", "FROM", "TO"}
	var rows [][]string
	for _, o := range d.Offsets {
		row := []string{o.Topic, strconv.Itoa(int(o.Partition)), known(o.From), known(ifKnown(o.To))}
		if o.Again != nil && !d.Executed {
			heading = append(heading[:len(row)], "AGAIN", "SKIPPED")
			row = append(row, upTo[o.IsBound]+known(o.Again), upTo[o.IsBound]+known(o.Skipped))
		}
		rows = append(rows, append(row, o.Error))
	}
	if err := output.PrintTable(cmd.OutOrStdout(), append(heading, ""), rows); err != nil || d.Executed {
		return err
	}
	w, bound := cmd.ErrOrStderr(), upTo[d.IsBound]
	output.PrintLine(w, "group %s would read %s%s again and skip %s%d", phrase.Typed(d.Group), bound, output.Quantity(d.Again, "record"), bound, d.Skipped)
	if d.IsBound {
		output.PrintLine(w, "%s", query.BoundNote)
	}
	if d.Again > 0 || d.Skipped > 0 {
		output.PrintLine(w, "%s", query.GapsNote)
	}
	return nil
}

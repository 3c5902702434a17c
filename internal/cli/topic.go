package cli

import (
	"bufio"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/scripts"
	"ottla/internal/cli/usage"
	"ottla/internal/client/query"
)

func newTopic(env *Env) *cobra.Command {
	f := &clientFlags{}
	topic := &cobra.Command{Use: "topic", Short: "List, create, describe, alter and delete topics", Args: usage.WantSubcommand, RunE: usage.ShowHelp}
	f.Add(topic, env)
	topic.AddCommand(newTopicList(f), newTopicCreate(f), newTopicDescribe(f), newTopicAlter(f), newTopicDelete(f), newTopicDeleteRecords(f), newTopicRoll(f))
	return topic
}

// topicID writes an id as Kafka's tools do.
func topicID(id kadm.TopicID) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

type topicSummary struct {
	Name       string `json:"name"`
	ID         string `json:"id"`
	Partitions int    `json:"partitions"`
	Replicas   int    `json:"replicas"`
	Internal   bool   `json:"internal"`
}

func summaryOf(t *query.Topic) topicSummary {
	s := topicSummary{Name: t.Name, ID: topicID(t.ID), Partitions: len(t.Partitions), Internal: t.Internal}
	if len(t.Partitions) > 0 {
		s.Replicas = len(t.Partitions[0].Replicas)
	}
	return s
}

func newTopicList(f *clientFlags) *cobra.Command {
	internal := false
	var wide wideFlag
	cmd := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List topics", Args: usage.NoArgs,
		Example: `  ottla topic list
  ottla topic list -b kafka1.example.com:9092 --internal -o json`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.Query(cmd.Context(), func(ctx context.Context, c *query.Client) error {
				all, err := c.Topics(ctx)
				if err != nil {
					return err
				}
				if len(all) == 0 {
					f.WarnIfHidden(ctx, c, kmsg.ACLResourceTypeTopic)
				}
				var listed []*query.Topic
				topics := []topicSummary{}
				for _, t := range all {
					if internal || !t.Internal {
						listed = append(listed, t)
						topics = append(topics, summaryOf(t))
					}
				}
				if f.printsAs(scripts.Topics) {
					return f.printTopicNames(cmd.OutOrStdout(), topics)
				}
				wide.noteTooLong(f, cmd, len(topics))
				if wide.applies(f, cmd, len(topics)) {
					limited, cancel := wide.limit(ctx, c)
					defer cancel()
					return f.printWideTopics(limited, cmd, c, listed)
				}
				if f.Output == output.JSON {
					return output.PrintJSON(cmd.OutOrStdout(), topics)
				}
				var rows [][]string
				for _, t := range topics {
					rows = append(rows, []string{t.Name, strconv.Itoa(t.Partitions), strconv.Itoa(t.Replicas), t.ID})
				}
				return output.PrintTable(cmd.OutOrStdout(), []string{"NAME", "PARTITIONS", "REPLICAS", "ID"}, rows)
			})
		},
	}
	cmd.Flags().BoolVar(&internal, "internal", false, "also list internal topics")
	wide.add(cmd, "size and retention")
	if f.Env.Linked {
		cmd.Flags().String("topic", "", "with text output, list only the topics that match this regular expression")
	}
	return cmd
}

func newTopicCreate(f *clientFlags) *cobra.Command {
	var (
		partitions  int32
		replication int16
		configs     []string
		ifNotExists bool
	)
	cmd := &cobra.Command{
		Use: "create TOPIC...", Short: "Create topics", Args: usage.WantArgs(1, -1, "at least one topic name"),
		Example: "  ottla topic create orders --partitions 6 --set retention.ms=7d --set retention.bytes=10GiB",
		RunE: func(cmd *cobra.Command, names []string) error {
			// The broker would reject only this name, and create the other topics without the setting.
			if i := slices.IndexFunc(names, func(name string) bool { return strings.Contains(name, "=") }); i >= 0 && !f.Env.Linked {
				return fmt.Errorf("%s is not a valid topic name, so no topic was created; put --set before each KEY=VALUE", phrase.Typed(names[i]))
			}
			values := map[string]*string{}
			for _, s := range configs {
				key, value, err := usage.Setting("--set", s)
				if err != nil {
					return err
				}
				values[key] = &value
			}
			return f.Query(cmd.Context(), func(ctx context.Context, c *query.Client) error {
				responses, err := c.CreateTopics(ctx, query.NewTopics{Names: names, Partitions: partitions, Replicas: replication, Settings: values})
				if err != nil {
					return err
				}
				f.warnOfMissingUnit(configs)
				f.warnOfStrayName(names)
				return f.printCreated(cmd, responses, values, ifNotExists)
			})
		},
	}
	cmd.Flags().Int32VarP(&partitions, "partitions", "p", -1, "number of partitions; -1: the broker's default")
	cmd.Flags().Int16Var(&replication, "replication-factor", -1, "replicas of each partition; -1: the broker's default")
	cmd.Flags().StringArrayVar(&configs, "set", nil, "topic configuration, key=value, such as retention.ms=7d; repeatable")
	cmd.Flags().BoolVar(&ifNotExists, "if-not-exists", false, "do not fail if a topic already exists")
	return cmd
}

type createdTopic struct {
	Name       string `json:"name"`
	ID         string `json:"id,omitempty"`
	Partitions int32  `json:"partitions,omitempty"`
	Error      string `json:"error,omitempty"`
}

func (f *clientFlags) printCreated(cmd *cobra.Command, responses kadm.CreateTopicResponses, values map[string]*string, ifNotExists bool) error {
	keys := slices.Sorted(maps.Keys(values))
	var errs []error
	out := []createdTopic{}
	for _, name := range slices.Sorted(maps.Keys(responses)) {
		r := responses[name]
		created := createdTopic{Name: name}
		switch {
		case r.Err == nil:
			created.ID, created.Partitions = topicID(r.ID), r.NumPartitions
		case ifNotExists && errors.Is(r.Err, kerr.TopicAlreadyExists):
		default:
			err := usage.SuggestKey(connect.TopicError(name, r.Err), keys)
			errs, created.Error = append(errs, err), err.Error()
		}
		if f.printsAs(scripts.Topics) {
			printCreatedAsKafka(cmd.OutOrStdout(), name, r.Err, ifNotExists)
		} else if created.Error == "" && f.Output == output.Text {
			output.PrintLine(cmd.OutOrStdout(), "%s", phrase.Typed(created.Name))
		}
		if r.Err == nil {
			f.confirmCreated(r, values)
		} else if created.Error == "" {
			f.Confirm("Topic %s already exists; nothing was changed.", phrase.Typed(name))
		}
		out = append(out, created)
	}
	return f.Finish(cmd, out, errs)
}

func (f *clientFlags) confirmCreated(r kadm.CreateTopicResponse, values map[string]*string) {
	var details []string
	if r.NumPartitions > 0 { // Kafka before 2.4 does not report it.
		details = append(details, output.Quantity(int(r.NumPartitions), "partition"))
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		details = append(details, withWords(key, *values[key]))
	}
	f.Confirm("Created topic %s%s.", phrase.Typed(r.Topic), strings.TrimSuffix(" with "+phrase.List(details), " with "))
}

func newTopicDelete(f *clientFlags) *cobra.Command {
	ifExists, internal := false, false
	cmd := &cobra.Command{
		Use: "delete TOPIC...", Aliases: []string{"rm"}, Short: "Delete topics and their data", Args: usage.WantArgs(1, -1, "at least one topic name"),
		ValidArgsFunction: f.CompleteTopics,
		Example: `  ottla topic delete greetings
  ottla topic delete orders-test payments-test --if-exists`,
		RunE: func(cmd *cobra.Command, names []string) error {
			names, err := f.selectTopics(cmd, names, true)
			if err != nil {
				return err
			}
			return f.Query(cmd.Context(), func(ctx context.Context, c *query.Client) error {
				if !internal {
					if err := refuseInternal(ctx, c, names); err != nil {
						return err
					}
				}
				if !ifExists {
					if err := refuseStrayName(ctx, c, names); err != nil {
						return err
					}
				}
				results, err := c.DeleteTopics(ctx, names...)
				if err != nil {
					return err
				}
				return f.printOutcomes(cmd, "topic", results, func(name string, err error) error {
					if ifExists && errors.Is(err, kerr.UnknownTopicOrPartition) {
						return nil
					}
					return connect.TopicError(name, err)
				})
			})
		},
	}
	cmd.Flags().BoolVar(&ifExists, "if-exists", false, "do not fail if a topic does not exist")
	cmd.Flags().BoolVar(&internal, "internal", false, "allow deleting internal topics, such as __consumer_offsets with all committed offsets")
	return cmd
}

// refuseInternal says no to topics that the broker keeps for itself: one wrong name would make all groups begin anew.
func refuseInternal(ctx context.Context, c *query.Client, names []string) error {
	topics, err := c.Topics(ctx, names...)
	if err != nil {
		return err
	}
	for _, t := range topics {
		if t.Internal {
			return exit.Usagef("topic %s is internal: to delete it and the broker state that it holds, pass --internal", t.Name)
		}
	}
	return nil
}

type outcome struct {
	Name  string `json:"name"`
	Error string `json:"error,omitempty"`
	// Unknown is set if the change may have taken effect despite Error, or may still do so.
	Unknown bool `json:"unknown,omitempty"`
}

// printOutcomes prints the names of the deleted topics or groups. explain rewords a result, and returns nil for a
// success, or for a missing resource that is no error.
func (f *clientFlags) printOutcomes(cmd *cobra.Command, kind string, results map[string]error, explain func(name string, err error) error) error {
	var errs []error
	out := []outcome{}
	for _, name := range slices.Sorted(maps.Keys(results)) {
		one := outcome{Name: name}
		if err := explain(name, results[name]); err != nil {
			errs, one.Error, one.Unknown = append(errs, err), err.Error(), query.IsUnknown(err)
		} else if f.Output == output.Text && !f.printsAs(scripts.Topics) {
			output.PrintLine(cmd.OutOrStdout(), "%s", phrase.Typed(name))
		}
		if results[name] == nil {
			f.Confirm("Deleted %s %s.", kind, phrase.Typed(name))
		} else if one.Error == "" && errors.Is(results[name], errGoneAfterRetry) {
			f.Confirm("There is no %s %s now.", kind, phrase.Typed(name))
		} else if one.Error == "" {
			f.Confirm("There is no %s %s; nothing was changed.", kind, phrase.Typed(name))
		}
		out = append(out, one)
	}
	return f.Finish(cmd, out, errs)
}

func newTopicAlter(f *clientFlags) *cobra.Command {
	var (
		partitions   int
		set, unset   []string
		validateOnly bool
	)
	cmd := &cobra.Command{
		Use: "alter TOPIC", Short: "Add partitions to a topic or change its configuration", Args: usage.WantArgs(1, 1, "one topic name"),
		Example: "  ottla topic alter orders --partitions 12 --set retention.ms=1d --unset segment.bytes",
		Long: `Adds partitions to a topic or changes its configuration. It warns if the change can delete records,
but does not ask. To see the warning without making the change, add --validate-only.`,
		ValidArgsFunction: f.completeOneTopic,
		RunE: func(cmd *cobra.Command, args []string) error {
			changes, err := configChanges(set, unset)
			if err != nil {
				return err
			}
			if len(changes) == 0 && partitions == 0 {
				return exit.Usage(errors.New("nothing to change: specify --partitions, --set or --unset"))
			}
			if partitions < 0 || partitions > math.MaxInt32 {
				return exit.Usagef("--partitions %d: want 1 to %d", partitions, math.MaxInt32)
			}
			if validateOnly && partitions > 0 {
				return exit.Usage(errors.New("--validate-only applies to --set and --unset, not to --partitions"))
			}
			if _, err := f.selectTopics(cmd, args, true); err != nil {
				return err
			}
			f.warnOfMissingUnit(set)
			return f.Query(cmd.Context(), func(ctx context.Context, c *query.Client) error {
				return f.alterTopic(ctx, cmd, c, args[0], partitions, changes, validateOnly)
			})
		},
	}
	cmd.Flags().IntVarP(&partitions, "partitions", "p", 0, "new number of partitions; it can only grow")
	cmd.Flags().StringArrayVar(&set, "set", nil, "topic configuration to set, key=value, such as retention.ms=7d; repeatable")
	cmd.Flags().StringArrayVar(&unset, "unset", nil, "topic configuration key to reset to its default; repeatable")
	cmd.Flags().BoolVar(&validateOnly, "validate-only", false, validateOnlyHelp)
	return cmd
}

func configChanges(set, unset []string) ([]kadm.AlterConfig, error) {
	var changes []kadm.AlterConfig
	for _, s := range set {
		key, value, err := usage.Setting("--set", s)
		if err != nil {
			return nil, err
		}
		changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: key, Value: &value})
	}
	for _, key := range unset {
		changes = append(changes, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: key})
	}
	return changes, nil
}

// refuseUnknownKeys finds keys to unset that a topic does not have. Brokers take such a request for done.
func refuseUnknownKeys(ctx context.Context, c *query.Client, name string, changes []kadm.AlterConfig) error {
	unset := slices.DeleteFunc(slices.Clone(changes), func(c kadm.AlterConfig) bool { return c.Op != kadm.DeleteConfig })
	if len(unset) == 0 {
		return nil
	}
	settings, err := c.Settings(ctx, name)
	if err != nil {
		return connect.TopicError(name, err)
	}
	var known []string
	for _, s := range settings {
		known = append(known, s.Key)
	}
	for _, c := range unset {
		if !slices.Contains(known, c.Name) {
			return fmt.Errorf("topic %s has no configuration key %q%s", name, c.Name, usage.DidYouMean(c.Name, known))
		}
	}
	return nil
}

func keysOf(changes []kadm.AlterConfig) (keys []string) {
	for _, c := range changes {
		keys = append(keys, c.Name)
	}
	return keys
}

// alterTopic changes the configuration first: it is the part that can be taken back.
func (f *clientFlags) alterTopic(ctx context.Context, cmd *cobra.Command, c *query.Client, name string, partitions int, changes []kadm.AlterConfig, validateOnly bool) error {
	if len(changes) > 0 {
		if err := refuseUnknownKeys(ctx, c, name, changes); err != nil {
			return err
		}
		first, lifts := withLift(changes)
		loss := f.lossWarning(ctx, c, name, first, validateOnly)
		if err := c.Alter(ctx, query.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: name}, first, validateOnly); err != nil {
			f.warnIfUnknown(loss, err)
			return usage.SuggestKey(connect.TopicError(name, err), keysOf(changes))
		}
		if lifts && !validateOnly {
			if err := unsetProtected(ctx, c, name); err != nil {
				return err
			}
		}
		for _, change := range changes {
			if change.Op == kadm.DeleteConfig {
				f.Confirm("%s %s for topic %s.", verb("Unset", "Would unset", validateOnly), phrase.Typed(change.Name), phrase.Typed(name))
			} else {
				f.Confirm("%s %s for topic %s.", verb("Set", "Would set", validateOnly), withWords(change.Name, *change.Value), phrase.Typed(name))
			}
		}
		if loss != "" {
			f.PrintWarning(loss)
		}
	}
	if partitions > 0 {
		err := connect.TopicError(name, c.GrowTopic(ctx, name, partitions))
		if err != nil && len(changes) > 0 {
			return &query.PartialError{Done: "the configuration was changed", Cause: err}
		} else if err != nil {
			return err
		}
		f.Confirm("Topic %s now has %s. Records with the same key may go to another partition than before.", phrase.Typed(name), output.Quantity(partitions, "partition"))
	}
	if f.Output == output.Text && !f.printsAs(scripts.Topics) {
		output.PrintLine(cmd.OutOrStdout(), "%s", phrase.Typed(name))
	}
	return f.Finish(cmd, outcome{Name: name}, nil)
}

type topicDescription struct {
	topicSummary
	PartitionList []partitionDescription `json:"partition_list"`
	Configs       []configDescription    `json:"configs"`
	terminal      bool                   // see wordsSuffix
}

type partitionDescription struct {
	Partition   int32   `json:"partition"`
	Leader      int32   `json:"leader"`
	LeaderEpoch int32   `json:"leader_epoch"`
	Replicas    []int32 `json:"replicas"`
	Start       int64   `json:"start_offset"`
	End         int64   `json:"end_offset"`
	Error       string  `json:"error,omitempty"`
}

type configDescription struct {
	Name    string `json:"name"`
	Value   string `json:"value"`
	Source  string `json:"source"`
	Default bool   `json:"default"`
	Pinned  bool   `json:"pinned,omitempty"`
}

// describeConfig describes an entry with the given text for its value.
func describeConfig(c *query.Config, value string) configDescription {
	d := configDescription{Name: c.Name, Value: value, Source: c.Source.String(), Default: !c.Own, Pinned: c.Pinned}
	if c.Pinned {
		d.Source = kmsg.ConfigSourceDynamicTopicConfig.String()
	}
	return d
}

func newTopicDescribe(f *clientFlags) *cobra.Command {
	all, underReplicated, at := false, false, ""
	cmd := &cobra.Command{
		Use: "describe TOPIC...", Short: "Show partitions, offsets and configuration of topics",
		ValidArgsFunction: f.CompleteTopics,
		Example: `  ottla topic describe orders
  ottla topic describe orders --time 2026-01-31T12:00:00Z
  ottla topic describe --under-replicated-partitions`,
		RunE: func(cmd *cobra.Command, names []string) error {
			names, err := f.selectTopics(cmd, names, false)
			switch {
			case err != nil:
				return err
			case underReplicated:
				return f.describeUnderReplicated(cmd, names)
			case len(names) == 0 && f.Env.Script.Name != scripts.Topics:
				return usage.WantArgs(1, -1, "at least one topic name")(cmd, names)
			case at != "" && len(names) > 0:
				return f.describeOffsets(cmd, names, at)
			case f.printsAs(scripts.Topics):
				return f.describeAsKafka(cmd, names)
			}
			return f.describeTopics(cmd, names, all)
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "also show configuration keys with their default values")
	cmd.Flags().BoolVar(&underReplicated, "under-replicated-partitions", false, "show only under-replicated partitions; checks all topics if none is given")
	cmd.Flags().StringVar(&at, "time", "", "show only each partition's offset at this `time`: a date, time or duration as for consume --from, earliest, latest, or max-timestamp for the record with the highest timestamp")
	return cmd
}

func (f *clientFlags) describeTopics(cmd *cobra.Command, names []string, all bool) error {
	var configs []configDescription
	pinned := map[string][]configDescription{}
	err := describeAll(f, cmd, names, f.Query, func(ctx context.Context, c *query.Client, batch []string) ([]topicDescription, []error, error) {
		described, errs, err := describeTopics(ctx, c, batch, all || f.Output == output.JSON)
		for i := range described {
			described[i].terminal, configs = f.Env.Terminal, described[i].Configs
			if slices.ContainsFunc(configs, func(c configDescription) bool { return c.Pinned }) {
				pinned[described[i].Name] = configs
			}
		}
		return described, errs, err
	})
	if len(names) == 1 {
		f.noteWords(configs)
	}
	for _, name := range slices.Sorted(maps.Keys(pinned)) {
		f.notePins(name, pinned[name])
	}
	return err
}

// describeAll asks for descriptions in batches, and prints each batch as it comes.
func describeAll[T, C any, P interface {
	*T
	print(io.Writer) error
}](f *clientFlags, cmd *cobra.Command, names []string, with func(context.Context, func(context.Context, C) error) error,
	ask func(ctx context.Context, client C, batch []string) (described []T, problems []error, err error)) error {
	return describePart[T, C, P](f, cmd, names, nil, with, ask)
}

// describePart is like describeAll. missing is nil, or the reason why names is incomplete.
func describePart[T, C any, P interface {
	*T
	print(io.Writer) error
}](f *clientFlags, cmd *cobra.Command, names []string, missing error, with func(context.Context, func(context.Context, C) error) error,
	ask func(ctx context.Context, client C, batch []string) (described []T, problems []error, err error)) error {
	out, errs := []T{}, []error(nil)
	for batch := range slices.Chunk(names, describeBatch) {
		err := with(cmd.Context(), func(ctx context.Context, client C) error {
			described, problems, err := ask(ctx, client, batch)
			if errors.Is(err, connect.ErrRepeat) || f.AwaitsTakeover(ctx, slices.Concat(problems, []error{err})...) {
				return connect.ErrRepeat
			}
			errs = append(errs, problems...)
			if err != nil {
				return err
			}
			for i := range described {
				if err := f.printDescription(cmd, len(out)+i > 0, P(&described[i])); err != nil {
					return err
				}
			}
			out = append(out, described...)
			return nil
		})
		if err != nil {
			errs = append(errs, err)
			break
		}
	}
	if f.Output == output.JSON {
		missing = output.PrintListJSON(cmd.OutOrStdout(), out, missing)
	}
	return errors.Join(append(errs, missing)...)
}

// printDescription prints one of several descriptions as text, if that is asked for.
func (f *clientFlags) printDescription(cmd *cobra.Command, follows bool, d interface{ print(io.Writer) error }) error {
	if f.Output != output.Text {
		return nil
	}
	w := bufio.NewWriter(cmd.OutOrStdout())
	if follows {
		fmt.Fprintln(w)
	}
	return errors.Join(d.print(w), w.Flush())
}

// existingTopics returns the topics that exist, and an error for each of the others.
func existingTopics(ctx context.Context, c *query.Client, names []string) (out []*query.Topic, errs []error, err error) {
	topics, err := c.Topics(ctx, names...)
	for _, t := range topics {
		if t.Err != nil {
			errs = append(errs, connect.TopicError(t.Name, t.Err))
		} else {
			out = append(out, t)
		}
	}
	return out, errs, err
}

// describeTopics asks for all topics at once. errs says what is wrong with single ones, err that there is no answer.
func describeTopics(ctx context.Context, c *query.Client, names []string, all bool) (out []topicDescription, errs []error, err error) {
	topics, errs, err := existingTopics(ctx, c, names)
	if err != nil || len(topics) == 0 {
		return nil, errs, err
	}
	if err := c.FindOffsets(ctx, topics...); err != nil {
		return nil, errs, err
	}
	configs, configErrs, err := c.TopicConfigs(ctx, names...)
	if err != nil {
		return nil, errs, err
	}
	for _, t := range topics {
		if err := configErrs[t.Name]; err != nil {
			errs = append(errs, connect.TopicError(t.Name, err))
			continue
		}
		d, missing := topicDescription{topicSummary: summaryOf(t)}, error(nil)
		for _, p := range t.Partitions {
			line := partitionDescription{p.Index, p.Leader, p.LeaderEpoch, p.Replicas, p.Start, p.End, ""}
			if p.Err != nil {
				line.Error = p.Err.Error()
			}
			if p.Records() == query.Unknown {
				missing = cmp.Or(missing, p.Err)
			}
			d.PartitionList = append(d.PartitionList, line)
		}
		if missing != nil {
			errs = append(errs, fmt.Errorf("topic %s: failed to read some of its offsets: %w", phrase.Typed(t.Name), missing))
		}
		for _, config := range configs[t.Name] {
			if config.Own || all {
				d.Configs = append(d.Configs, describeConfig(&config, deref(config.Value)))
			}
		}
		out = append(out, d)
	}
	return out, errs, nil
}

func (d *topicDescription) print(w io.Writer) error {
	output.PrintLine(w, "topic %s  id %s", phrase.Typed(d.Name), d.ID)
	var rows [][]string
	for _, p := range d.PartitionList {
		rows = append(rows, []string{strconv.Itoa(int(p.Partition)), strconv.Itoa(int(p.Leader)), strconv.Itoa(int(p.LeaderEpoch)),
			strconv.FormatInt(p.Start, 10), strconv.FormatInt(p.End, 10), p.Error})
	}
	if err := output.PrintTable(w, []string{"PARTITION", "LEADER", "EPOCH", "START", "END", ""}, rows); err != nil {
		return err
	}
	for _, c := range d.Configs {
		mark := ""
		if c.Default {
			mark = "  (default)"
		} else if c.Pinned && d.terminal { // Scripts read the lines of a topic's own settings as KEY=VALUE.
			mark = "  (pinned)"
		}
		output.PrintLine(w, "%s=%s%s%s", c.Name, c.Value, wordsSuffix(d.terminal, c.Name, c.Value), mark)
	}
	return nil
}

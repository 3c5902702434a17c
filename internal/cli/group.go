package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/scripts"
	"ottla/internal/cli/usage"
	"ottla/internal/client/query"
)

func newGroup(env *Env) *cobra.Command {
	f := &clientFlags{}
	group := &cobra.Command{Use: "group", Short: "List, describe, configure, reset and delete consumer, share and streams groups", Args: usage.WantSubcommand, RunE: usage.ShowHelp}
	f.Add(group, env)
	group.AddCommand(newGroupList(f), newGroupDescribe(f), newGroupAlter(f), newGroupDelete(f), newGroupReset(f))
	group.AddCommand(newGroupDeleteOffsets(f))
	return group
}

// errGoneAfterRetry replaces GROUP_ID_NOT_FOUND in the response to a repeated deletion.
var errGoneAfterRetry = &query.Refusal{
	Err: kerr.GroupIDNotFound, Message: "the group does not exist now; the request was repeated, and an earlier attempt may have deleted it",
}

// groupError puts a refusal that has to do with a group into words.
func groupError(name string, err error) error {
	name = phrase.Typed(name)
	switch {
	case errors.Is(err, errGoneAfterRetry):
		return fmt.Errorf("group %s: %w", name, errGoneAfterRetry)
	case errors.Is(err, kerr.GroupIDNotFound):
		return fmt.Errorf("group %s: no such group (see `ottla group list`)", name)
	case errors.Is(err, kerr.NonEmptyGroup):
		return fmt.Errorf("group %s has active members; stop them first", name)
	case errors.Is(err, kerr.CoordinatorNotAvailable):
		return fmt.Errorf("group %s: %w If this lasts on Ottla, see `ottla cluster status`", name, err)
	case errors.Is(err, query.ErrNoShareGroups):
		return fmt.Errorf("%w. An Ottla cluster needs a current version and a store above level 1: see `ottla cluster upgrade`. "+
			"Apache Kafka needs version 4.2 or later, with the feature share.version=1", err)
	}
	return connect.BrokerError("group "+name, err, "")
}

// describeError returns why a group could not be described, or nil.
func describeError(d *query.GroupDetail) error {
	if errors.Is(d.Err, query.ErrGroupType) {
		return fmt.Errorf("group %s is a %s group (%s); %w", phrase.Typed(d.Name), d.Type, d.State, d.Err)
	}
	return groupError(d.Name, d.Err)
}

// awaitGroups describes groups. Like Kafka's scripts, their equivalents accept only their own types of groups.
func (f *clientFlags) awaitGroups(ctx context.Context, c *query.Client, names ...string) ([]*query.GroupDetail, error) {
	details, err := c.AwaitGroups(ctx, names...)
	for _, d := range details {
		script := f.Env.Script.Name
		if script == scripts.Groups && (d.IsShare() || d.IsStreams()) || script == scripts.Streams && d.Type != "" && !d.IsStreams() {
			d.Err = fmt.Errorf("%w by kafka-%s.sh: use `ottla group`", query.ErrGroupType, script)
		}
	}
	return details, err
}

// checkDeletable returns an error if kafka-streams-groups.sh is to delete a group that may be of another type.
func (f *clientFlags) checkDeletable(ctx context.Context, c *query.Client, name string) error {
	if f.Env.Script.Name != scripts.Streams {
		return nil
	}
	details, err := c.AwaitGroups(ctx, name)
	if err != nil || details[0].IsStreams() {
		return err
	}
	return cmp.Or(details[0].Err, errors.New("the group is not a streams group; use `ottla group delete`"))
}

// groupNames returns the names of the groups that wanted accepts.
func (f *clientFlags) groupNames(ctx context.Context, wanted func(query.Group) bool) (names []string, err error) {
	err = f.Query(ctx, func(ctx context.Context, c *query.Client) error {
		groups, err := c.Groups(ctx)
		names = nil // those of an earlier attempt
		for _, g := range groups {
			if wanted(g) {
				names = append(names, g.Name)
			}
		}
		return err
	})
	return names, err
}

// The states and types that Kafka has.
var (
	groupStates = []string{"Stable", "Empty", "Dead", "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling", "NotReady"}
	groupTypes  = []string{"classic", "consumer", "share", "streams"}
)

// choices returns what was given as it is spelt in allowed.
func choices(flag string, given, allowed []string) (out []string, err error) {
	for _, g := range given {
		i := slices.IndexFunc(allowed, func(a string) bool { return strings.EqualFold(a, strings.TrimSpace(g)) })
		if i < 0 {
			return nil, exit.Usagef("%s %q%s: allowed: %s", flag, g, usage.DidYouMean(g, allowed), strings.Join(allowed, ", "))
		}
		out = append(out, allowed[i])
	}
	return out, nil
}

func newGroupAlter(f *clientFlags) *cobra.Command {
	a := &alterFlags{}
	cmd := &cobra.Command{
		Use: "alter GROUP", Short: "Change the configuration of a group", Args: usage.WantArgs(1, 1, "one group"),
		Long: `Changes the configuration of a group, such as the share.* keys of a share group. The group does not
have to exist yet. "ottla configs --describe --all --group GROUP" shows all keys and their values.`,
		Example: `  ottla group alter workers --set share.auto.offset.reset=earliest
  ottla group alter workers --set share.record.lock.duration.ms=1m
  ottla group alter workers --set errors.deadletterqueue.topic.name=dlq.jobs
  ottla group alter workers --unset share.record.lock.duration.ms`,
		ValidArgsFunction: f.completeGroups,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.run(f, cmd, resource{kmsg.ConfigResourceTypeGroupConfig, args[0]})
		},
	}
	a.add(cmd)
	return cmd
}

func newGroupDelete(f *clientFlags) *cobra.Command {
	ifExists := false
	cmd := &cobra.Command{
		Use: "delete GROUP...", Aliases: []string{"rm"}, Short: "Delete groups that have no members, with their committed offsets",
		Args: usage.WantArgs(1, -1, "at least one group"), ValidArgsFunction: f.completeGroups,
		Example: `  ottla group delete billing
  ottla group delete billing-test mailer-test --if-exists`,
		RunE: func(cmd *cobra.Command, names []string) error {
			results, attempts := map[string]error{}, map[string]int64{}
			return f.Query(cmd.Context(), func(ctx context.Context, c *query.Client) error {
				// If a request has a group whose coordinator is moving, kgo repeats all of it, and reports the groups
				// that it has just deleted as missing. So each group gets a separate request.
				for _, name := range names {
					if _, done := results[name]; done {
						continue
					}
					if err := f.checkDeletable(ctx, c, name); err != nil {
						results[name] = err
						continue
					}
					before := f.ChangesSent()
					result, err := c.DeleteGroups(ctx, name)
					attempts[name] += f.ChangesSent() - before
					if attempts[name] > 1 && errors.Is(result[name], kerr.GroupIDNotFound) {
						result[name] = errGoneAfterRetry
					}
					if f.AwaitsTakeover(ctx, err, result[name]) {
						return connect.ErrRepeat
					} else if err != nil {
						return err
					}
					maps.Copy(results, result)
				}
				return f.printOutcomes(cmd, "group", results, func(name string, err error) error {
					if ifExists && errors.Is(err, kerr.GroupIDNotFound) {
						return nil
					}
					return groupError(name, err)
				})
			})
		},
	}
	cmd.Flags().BoolVar(&ifExists, "if-exists", false, "do not fail if a group does not exist")
	return cmd
}

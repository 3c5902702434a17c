package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/client/query"
	"ottla/internal/security/acl"
)

const oneUserName = "one user name; it prompts for the password, or reads --password-file FILE"

func newUser(env *Env) *cobra.Command {
	f := &clientFlags{}
	cmd := &cobra.Command{
		Use:   "user",
		Short: "List, add and remove users that authenticate with a password (SCRAM)",
		Args:  usage.WantSubcommand,
		RunE:  usage.ShowHelp,
	}
	f.Add(cmd, env)
	cmd.AddCommand(newUserList(f), newUserAdd(f), newUserPassword(f), newUserRemove(f))
	return cmd
}

func mechanismNames() (out []string) {
	for _, m := range query.Mechanisms() {
		out = append(out, m.String())
	}
	return out
}

type userMechanism struct {
	Mechanism  string `json:"mechanism"`
	Iterations int32  `json:"iterations"`
}

type userSummary struct {
	Name       string          `json:"name"`
	Mechanisms []userMechanism `json:"mechanisms"`
	SuperUser  *bool           `json:"super_user"` // nil if the cluster does not expose super.users
}

// userError converts the error of a SCRAM credential request to a readable error.
func userError(name string, err error, message string) error {
	what := "user " + phrase.Typed(name)
	switch {
	case errors.Is(err, kerr.ResourceNotFound):
		return fmt.Errorf("%s: no such user (see `ottla user list`)", what)
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return errUsersDenied
	}
	return connect.BrokerError(what, err, message)
}

var errUsersDenied = errors.New("permission denied: listing users needs DESCRIBE on the cluster, and changing them needs ALTER")

// describeUsers returns the SCRAM mechanisms of the given users, or of all users if names is empty.
func describeUsers(
	ctx context.Context, q *query.Client, names ...string,
) (found kadm.DescribedUserSCRAMs, errs []error, err error) {
	found, err = q.Users(ctx, names...)
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		err = errUsersDenied
	}
	if err != nil {
		return nil, nil, fmt.Errorf("listing users: %w", err)
	}
	for _, user := range found.Sorted() {
		if user.Err != nil {
			errs = append(errs, userError(user.User, user.Err, user.ErrMessage))
			delete(found, user.User)
		}
	}
	return found, errs, nil
}

func newUserList(f *clientFlags) *cobra.Command {
	return &cobra.Command{
		Use:               "list [USER]...",
		Aliases:           []string{"ls", "describe"},
		Short:             "List users with their SCRAM mechanisms and super user status",
		ValidArgsFunction: f.completeUsers,
		Example: `  ottla user list
  ottla user list payments -o json`,
		RunE: func(cmd *cobra.Command, names []string) error {
			return f.Query(cmd.Context(), func(ctx context.Context, q *query.Client) error {
				found, errs, err := describeUsers(ctx, q, names...)
				if err != nil {
					return err
				}
				supers, available := q.SuperUsers(ctx)
				heading := []string{"USER", "MECHANISMS"}
				if available {
					heading = append(heading, "SUPER USER")
				}
				out := []userSummary{}
				var rows [][]string
				for _, user := range found.Sorted() {
					one := userSummary{Name: user.User, Mechanisms: []userMechanism{}}
					var mechanisms []string
					for _, c := range user.CredInfos {
						one.Mechanisms = append(one.Mechanisms, userMechanism{c.Mechanism.String(), c.Iterations})
						mechanisms = append(mechanisms,
							fmt.Sprintf("%s (%d iterations)", c.Mechanism, c.Iterations))
					}
					row := []string{user.User, strings.Join(mechanisms, ", ")}
					if available {
						super := slices.Contains(supers, "User:"+user.User)
						one.SuperUser = &super
						cell := "no"
						if super {
							cell = "yes"
						}
						row = append(row, cell)
					}
					out = append(out, one)
					rows = append(rows, row)
				}
				if f.Output == output.Text && len(rows) > 0 {
					if err := output.PrintTable(cmd.OutOrStdout(), heading, rows); err != nil {
						return err
					}
				} else if f.Output == output.Text && len(errs) == 0 {
					fmt.Fprintln(cmd.OutOrStdout(), "no users")
				}
				return f.Finish(cmd, out, errs)
			})
		},
	}
}

// credentialFlags holds the flags that define a SCRAM credential.
type credentialFlags struct {
	file       string
	mechanisms []string
	iterations int32
}

func (c *credentialFlags) add(cmd *cobra.Command, env *Env, mechanisms string) {
	p := cmd.Flags()
	p.StringVar(&c.file, "password-file", "", "file with the password; - is standard input")
	p.StringSliceVar(&c.mechanisms, "mechanism", nil, mechanisms)
	p.Int32Var(&c.iterations, "iterations", query.ScramIterations,
		"SCRAM iteration count, 4096 to 16384; higher values slow down password guessing")
	env.CompleteChoice(cmd, "mechanism", mechanismNames())
}

// chosen validates the flags and returns the mechanisms in --mechanism, or defaults if that flag is unset.
func (c *credentialFlags) chosen(defaults []kadm.ScramMechanism) (out []kadm.ScramMechanism, err error) {
	if c.iterations < 4096 || c.iterations > query.ScramIterations {
		return nil, exit.Usagef("--iterations %d: want 4096 to %d", c.iterations, query.ScramIterations)
	}
	names, err := choices("--mechanism", c.mechanisms, mechanismNames())
	if err != nil || len(names) == 0 {
		return defaults, err
	}
	for _, m := range query.Mechanisms() {
		if slices.Contains(names, m.String()) {
			out = append(out, m)
		}
	}
	return out, nil
}

// passwordHelp is the help text on the ways to supply a password.
const passwordHelp = "The command prompts for the password, or reads it from --password-file or the environment variable " +
	passwordVariable + ". The password is salted and hashed locally, so brokers never see it."

func newUserAdd(f *clientFlags) *cobra.Command {
	c := credentialFlags{}
	cmd := &cobra.Command{
		Use:     "add USER",
		Aliases: []string{"create"},
		Short:   "Add a user",
		Args:    usage.WantArgs(1, 1, oneUserName),
		Long:    "Adds a user. " + passwordHelp,
		Example: `  ottla user add payments
  ottla acl add --user payments --produce --topic orders`,
		RunE: func(cmd *cobra.Command, args []string) error {
			chosen, err := c.chosen(query.Mechanisms())
			if err != nil {
				return err
			}
			if name, typed := strings.CutPrefix(args[0], acl.UserType); typed {
				f.PrintWarning(fmt.Sprintf("the prefix %s becomes part of the user name, so ACLs must repeat it; you probably want: ottla user add %s", acl.UserType, phrase.ShellWord(name)))
			}
			return f.setPassword(cmd, args[0], &c, func(current []kadm.ScramMechanism) ([]kadm.ScramMechanism, error) {
				if len(current) > 0 {
					return nil, fmt.Errorf("user %s already exists; to change the password: ottla user password %s",
						phrase.Typed(args[0]), phrase.ShellWord(args[0]))
				}
				return chosen, nil
			})
		},
	}
	c.add(cmd, f.Env, "SCRAM mechanisms to enable: "+strings.Join(mechanismNames(), ", ")+" (default both)")
	return cmd
}

func newUserPassword(f *clientFlags) *cobra.Command {
	c := credentialFlags{}
	cmd := &cobra.Command{
		Use:               "password USER",
		Aliases:           []string{"passwd"},
		Short:             "Change the password of a user",
		Args:              usage.WantArgs(1, 1, oneUserName),
		Long:              "Changes a user's password. Existing connections remain open. " + passwordHelp,
		ValidArgsFunction: f.completeUsers,
		Example: `  ottla user password payments
  ottla user password payments --password-file password.txt`,
		RunE: func(cmd *cobra.Command, args []string) error {
			// Invalid flags fail before the command connects. The default mechanisms are known only afterwards.
			if _, err := c.chosen(nil); err != nil {
				return err
			}
			return f.setPassword(cmd, args[0], &c, func(current []kadm.ScramMechanism) ([]kadm.ScramMechanism, error) {
				if len(current) == 0 {
					return nil, userError(args[0], kerr.ResourceNotFound, "")
				}
				return c.chosen(current)
			})
		},
	}
	c.add(cmd, f.Env, "SCRAM mechanisms to set the password for: "+strings.Join(mechanismNames(), ", ")+
		" (default: the user's current mechanisms)")
	return cmd
}

// setPassword sets a user's password. choose receives the user's current mechanisms and returns those to set.
func (f *clientFlags) setPassword(
	cmd *cobra.Command, name string, c *credentialFlags,
	choose func(current []kadm.ScramMechanism) ([]kadm.ScramMechanism, error),
) error {
	if name == "" {
		return exit.Usage(errors.New("the user name is empty; check for an unset shell variable"))
	}
	var to []kadm.ScramMechanism
	done := "Changed the password of"
	err := f.Query(cmd.Context(), func(ctx context.Context, q *query.Client) error {
		current, err := q.MechanismsOf(ctx, name)
		if err != nil {
			return userError(name, err, "")
		}
		if len(current) == 0 {
			done = "Added"
		}
		to, err = choose(current)
		return err
	})
	if err != nil {
		return err
	}
	password, err := newPassword(f.Env, c.file, name) // outside f.Query, so that the prompt has no deadline
	if err != nil {
		return err
	}
	return f.Query(cmd.Context(), func(ctx context.Context, q *query.Client) error {
		if err := q.SetPassword(ctx, name, password, to, c.iterations); err != nil {
			return userError(name, err, "")
		}
		return f.printUsers(cmd, done, []string{name}, nil)
	})
}

// printUsers prints the changed users. done starts the confirmation, as in "Added".
func (f *clientFlags) printUsers(cmd *cobra.Command, done string, names []string, errs []error) error {
	out := []outcome{}
	for _, name := range names {
		out = append(out, outcome{Name: name})
		if f.Output == output.Text {
			output.PrintLine(cmd.OutOrStdout(), "%s", phrase.Typed(name))
		}
		f.Confirm("%s user %s.", done, phrase.Typed(name))
	}
	return f.Finish(cmd, out, errs)
}

func newUserRemove(f *clientFlags) *cobra.Command {
	return &cobra.Command{
		Use:               "remove USER...",
		Aliases:           []string{"rm", "delete"},
		Short:             "Remove users",
		Args:              usage.WantArgs(1, -1, "at least one user name"),
		ValidArgsFunction: f.completeUsers,
		Long: `Removes users, so that they can no longer authenticate. Existing connections remain open.

A user's ACLs are kept, and apply to any later user with the same name. To remove them, use "ottla
acl remove --user USER".`,
		Example: "  ottla user remove payments",
		RunE: func(cmd *cobra.Command, names []string) error {
			return f.Query(cmd.Context(), func(ctx context.Context, q *query.Client) error {
				var errs []error
				var removed []string
				for _, name := range names {
					if err := q.DeleteUser(ctx, name); err != nil {
						errs = append(errs, userError(name, err, ""))
						continue
					}
					removed = append(removed, name)
				}
				return f.printUsers(cmd, "Removed", removed, errs)
			})
		},
	}
}

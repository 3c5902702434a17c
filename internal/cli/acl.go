package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/scripts"
	"ottla/internal/cli/usage"
	"ottla/internal/security/acl"
)

func newACL(env *Env) *cobra.Command {
	f := &clientFlags{}
	cmd := &cobra.Command{
		Use:   "acl",
		Short: "List, add and remove ACLs (access rules)",
		Args:  usage.WantSubcommand,
		RunE:  usage.ShowHelp,
	}
	f.Add(cmd, env)
	cmd.AddCommand(newACLList(f), newACLAdd(f), newACLRemove(f))
	return cmd
}

// aclClient is the client of the acl commands.
type aclClient struct{ connect.Admin }

// acls runs fn with a client and a deadline.
func (f *clientFlags) acls(ctx context.Context, fn func(context.Context, aclClient) error) error {
	return f.Do(ctx, func(ctx context.Context, c connect.Admin) error { return fn(ctx, aclClient{c}) })
}

// aclError converts the error of an ACL request to a readable error.
func aclError(what string, err error, needs kmsg.ACLOperation) error {
	switch {
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return fmt.Errorf("%s: permission denied: this user needs %s on the cluster", what, acl.OperationName(needs))
	case errors.Is(err, kerr.SecurityDisabled):
		return fmt.Errorf("%s: ACLs are disabled on this cluster, so every client has full access. To enable them, set authorizer.class.name on the brokers", what)
	}
	return connect.BrokerError(what, err, "")
}

// find returns the ACLs that match at least one filter, sorted and without duplicates.
func (c aclClient) find(ctx context.Context, filters []acl.Filter) ([]acl.Rule, error) {
	all, err := c.Query().ACLs(ctx)
	if err != nil {
		return nil, aclError("listing ACLs", err, kmsg.ACLOperationDescribe)
	}
	return slices.DeleteFunc(all, func(r acl.Rule) bool {
		return !slices.ContainsFunc(filters, func(f acl.Filter) bool { return f.Matches(&r) })
	}), nil
}

// shownRule is the printable form of an ACL.
type shownRule struct {
	Principal  string `json:"principal"`
	Host       string `json:"host"`
	Permission string `json:"permission"`
	Operation  string `json:"operation"`
	Resource   string `json:"resource"`
	Pattern    string `json:"pattern"`
	Name       string `json:"name"`
	Error      string `json:"error,omitempty"`
}

func showRule(r *acl.Rule) shownRule {
	return shownRule{
		Principal:  r.Principal,
		Host:       r.Host,
		Permission: r.Permission.String(),
		Operation:  acl.OperationName(r.Operation),
		Resource:   r.Resource.String(),
		Pattern:    r.Pattern.String(),
		Name:       r.Name,
	}
}

func showRules(rules []acl.Rule) []shownRule {
	out := make([]shownRule, len(rules))
	for i := range rules {
		out[i] = showRule(&rules[i])
	}
	return out
}

func printRules(w io.Writer, rules []shownRule) error {
	rows := make([][]string, 0, len(rules))
	for _, r := range rules {
		// The table is a confirmation, so it omits the ACLs whose change has failed.
		if r.Error == "" {
			rows = append(rows, []string{r.Principal, r.Host, r.Permission, r.Operation, r.Resource, r.Pattern, r.Name})
		}
	}
	if len(rows) == 0 {
		return nil
	}
	heading := []string{"PRINCIPAL", "HOST", "PERMISSION", "OPERATION", "RESOURCE", "PATTERN", "NAME"}
	return output.PrintTable(w, heading, rows)
}

func newACLList(f *clientFlags) *cobra.Command {
	flags := ruleFlags{command: "list"}
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List ACLs",
		Args:    usage.NoArgs,
		Long: `Lists ACLs. If you specify a resource, the list includes every ACL that applies to it: by exact
name, by prefix, or by wildcard.`,
		Example: `  ottla acl list --user payments
  ottla acl list --topic orders`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			filters, err := flags.filters()
			if err != nil {
				return exit.Usage(err)
			}
			return f.acls(cmd.Context(), func(ctx context.Context, c aclClient) error {
				found, err := c.find(ctx, filters)
				if err != nil {
					return err
				}
				if f.Output == output.Text && len(found) == 0 {
					fmt.Fprintln(cmd.OutOrStdout(), "no ACLs")
				} else if f.Output == output.Text {
					if err := printRules(cmd.OutOrStdout(), showRules(found)); err != nil {
						return err
					}
				}
				return f.Finish(cmd, showRules(found), nil)
			})
		},
	}
	flags.add(cmd, f)
	return cmd
}

func newACLAdd(f *clientFlags) *cobra.Command {
	flags := ruleFlags{command: "add"}
	cmd := &cobra.Command{
		Use:     "add",
		Aliases: []string{"create"},
		Short:   "Add ACLs that allow or deny operations",
		Args:    usage.NoArgs,
		Long:    "Adds ACLs and prints them. Existing ACLs are unchanged.",
		Example: `  ottla acl add --user payments --produce --topic orders
  ottla acl add --user billing --consume --topic orders --group billing
  ottla acl add --user billing --consume --topic orders- --group billing- --prefix
  ottla acl add --user guest --operation read --topic salaries --deny`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			rules, err := flags.rules()
			if err != nil {
				return exit.Usage(err)
			}
			f.warnOfSuspectRules(rules)
			return f.acls(cmd.Context(), func(ctx context.Context, c aclClient) error {
				return f.addRules(ctx, cmd, c, rules)
			})
		},
	}
	flags.add(cmd, f)
	return cmd
}

// warnOfSuspectRules warns about ACLs that are valid but probably do not match as intended.
func (f *clientFlags) warnOfSuspectRules(rules []acl.Rule) {
	var before []string
	for i := range rules {
		if why, _ := rules[i].Lint(acl.Flags()); why != "" && !slices.Contains(before, why) {
			before = append(before, why)
			f.PrintWarning(why)
		}
	}
}

func (f *clientFlags) addRules(ctx context.Context, cmd *cobra.Command, c aclClient, rules []acl.Rule) error {
	results, err := c.Query().CreateACLs(ctx, rules...)
	if err != nil {
		return fmt.Errorf("adding ACLs: %w", err)
	}
	out := showRules(rules)
	var errs []error
	for i, err := range results {
		if err != nil {
			err := aclError("ACL "+rules[i].String(), err, kmsg.ACLOperationAlter)
			out[i].Error = err.Error()
			errs = append(errs, err)
		}
	}
	if f.Output == output.Text {
		if err := printRules(cmd.OutOrStdout(), out); err != nil {
			return err
		}
	}
	if n := len(out) - len(errs); n > 0 {
		f.Confirm("Added %s.", output.Quantity(n, "ACL"))
	}
	return f.Finish(cmd, out, errs)
}

// removeBatch is the maximum number of ACLs in one DeleteACLs request.
const removeBatch = 1000

func newACLRemove(f *clientFlags) *cobra.Command {
	flags := ruleFlags{command: "remove"}
	execute := false
	cmd := &cobra.Command{
		Use:     "remove",
		Aliases: []string{"rm", "delete"},
		Short:   "Remove ACLs",
		Args:    usage.NoArgs,
		Long: "Removes ACLs. Given the same flags as `ottla acl add`, it removes exactly the ACLs added by that command. With fewer flags, it only lists the matching ACLs, and --execute removes them.\n\n" +
			"A resource name matches only ACLs with that exact name; prefixed and wildcard ACLs are kept.",
		Example: `  ottla acl remove --user payments --produce --topic orders
  ottla acl remove --user payments --execute`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			filters, err := flags.filters()
			if err != nil {
				return exit.Usage(err)
			}
			exact := !slices.ContainsFunc(filters, mayMatchSeveral)
			return f.acls(cmd.Context(), func(ctx context.Context, c aclClient) error {
				found, err := c.find(ctx, filters)
				switch {
				case err != nil:
					return err
				case len(found) == 0:
					return errors.New("no ACL matches (see `ottla acl list`)")
				}
				removes := execute || exact
				if err := f.removeRules(ctx, cmd, c, found, removes); err != nil {
					return err
				}
				if removes || f.Env.Script.Name != scripts.ACLs {
					return nil
				}
				return errors.New("nothing was removed: this command cannot ask for confirmation, so it needs --force")
			})
		},
	}
	flags.add(cmd, f)
	cmd.Flags().BoolVar(&execute, "execute", false, "remove all matching ACLs")
	cmd.Flags().BoolVar(&execute, "force", false, "")
	_ = cmd.Flags().MarkHidden("force") // for compatibility with kafka-acls.sh
	return cmd
}

// mayMatchSeveral reports whether a filter leaves a field open, so that it is not the same as one ACL.
func mayMatchSeveral(f acl.Filter) bool {
	_, isOneRule := f.Rule()
	return !isOneRule
}

// removeRules prints the rules, and removes them if execute is set.
func (f *clientFlags) removeRules(
	ctx context.Context, cmd *cobra.Command, c aclClient, rules []acl.Rule, execute bool,
) error {
	out := showRules(rules)
	var errs []error
	for i := 0; execute && i < len(rules); i += removeBatch {
		some := rules[i:min(i+removeBatch, len(rules))]
		results, err := c.Query().DeleteACLs(ctx, some...)
		if err != nil {
			return fmt.Errorf("removing ACLs: %w", err)
		}
		for j, err := range results {
			if err != nil {
				err := aclError("ACL "+some[j].String(), err, kmsg.ACLOperationAlter)
				out[i+j].Error = err.Error()
				errs = append(errs, err)
			}
		}
	}
	if f.Output == output.Text {
		w := cmd.OutOrStdout()
		if err := printRules(w, out); err != nil {
			return err
		}
		if !execute {
			fmt.Fprintln(w, "nothing was changed; --execute removes these ACLs")
		} else if n := len(out) - len(errs); n > 0 {
			f.Confirm("Removed %s.", output.Quantity(n, "ACL"))
		}
	}
	return f.Finish(cmd, struct {
		Executed bool        `json:"executed"`
		Rules    []shownRule `json:"rules"`
	}{execute, out}, errs)
}

// completeOperations provides shell completion for ACL operations.
var completeOperations = cobra.FixedCompletions(operationNames(), cobra.ShellCompDirectiveNoFileComp)

func operationNames() (out []string) {
	for op := kmsg.ACLOperationAll; acl.OperationName(op) != kmsg.ACLOperationUnknown.String(); op++ {
		out = append(out, strings.ToLower(strings.ReplaceAll(acl.OperationName(op), "_", "-")))
	}
	return out
}

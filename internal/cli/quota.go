package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/phrase"
	"ottla/internal/base/timing"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/client/query"
)

func newQuota(env *Env) *cobra.Command {
	f := &clientFlags{}
	cmd := &cobra.Command{
		Use:   "quota",
		Short: "List, set and delete quotas for users, client ids and IP addresses",
		Args:  usage.WantSubcommand,
		RunE:  usage.ShowHelp,
	}
	f.Add(cmd, env)
	cmd.AddCommand(newQuotaList(f), newQuotaSet(f), newQuotaDelete(f))
	return cmd
}

// Quota entity types, as named in the Kafka protocol.
const (
	quotaUser     = query.QuotaUser
	quotaClientID = query.QuotaClientID
	quotaIP       = query.QuotaIP
)

var quotaTypes = query.QuotaTypes()

// quotaHelp describes the quotas of Apache Kafka 4.3 and Ottla. The cluster decides which keys and values are valid.
const quotaHelp = `Quotas for users, client ids, or both combined:
  producer_byte_rate         bytes per second produced to each broker
  consumer_byte_rate         bytes per second fetched from each broker
  request_percentage         thread time on each broker; 100 is one thread
  controller_mutation_rate   partitions created or deleted per second

Only on Ottla, with client id patterns as shown by "ottla producers top":
  producer_birth_rate        new producers per second, counted for each partition that they write to
  producer_birth_rate_trial  a dry run of that quota; "ottla producers top" shows its effect

Start with the trial. A quota on a default client id, such as rdkafka or producer-*, applies to
every application that sets no client id.

Quotas for IP addresses:
  connection_creation_rate   new connections per second to each broker`

var quotaKeys = query.QuotaKeys(true)

// quotaFlags holds the flags that select a quota entity.
type quotaFlags struct {
	names    [3]string // indexed like quotaTypes
	defaults []string
	given    func(flag string) bool
}

func (q *quotaFlags) add(cmd *cobra.Command, env *Env) {
	p := cmd.Flags()
	q.given = p.Changed
	for i, help := range []string{"a user name, without the User: prefix", "a client id", "an IP address"} {
		p.StringVar(&q.names[i], quotaTypes[i], "", help)
	}
	p.StringSliceVar(&q.defaults, "default", nil, "select the default quota of an entity type: user, client-id or ip")
	env.CompleteChoice(cmd, "default", quotaTypes)
}

// entity returns the entity that the flags select, which may be empty.
func (q *quotaFlags) entity() (out kadm.ClientQuotaEntity, err error) {
	defaults, err := choices("--default", q.defaults, quotaTypes)
	if err != nil {
		return nil, err
	}
	for i, typ := range quotaTypes {
		switch named := q.given(typ); {
		case named && slices.Contains(defaults, typ):
			return nil, exit.Usagef("--%s and --default %s are mutually exclusive", typ, typ)
		case named && q.names[i] == "":
			return nil, exit.Usagef("--%s is empty; check for an unset shell variable", typ)
		case named:
			out = append(out, kadm.ClientQuotaEntityComponent{Type: typ, Name: &q.names[i]})
		case slices.Contains(defaults, typ):
			out = append(out, kadm.ClientQuotaEntityComponent{Type: typ})
		}
	}
	return out, nil
}

// requiredEntity is like entity, but fails if the flags select none.
func (q *quotaFlags) requiredEntity() (kadm.ClientQuotaEntity, error) {
	out, err := q.entity()
	if err == nil && len(out) == 0 {
		err = exit.Usage(errors.New("specify an entity: --user, --client-id, both, or --ip; for a default quota, use --default with user, client-id or ip"))
	}
	return out, err
}

// entityName formats a quota entity for messages.
func entityName(entity kadm.ClientQuotaEntity) string {
	var parts []string
	for _, e := range entity {
		what := strings.ReplaceAll(e.Type, "-", " ")
		if e.Name == nil {
			parts = append(parts, "default for "+what+"s")
		} else {
			parts = append(parts, what+" "+phrase.Typed(*e.Name))
		}
	}
	return strings.Join(parts, ", ")
}

// quotaError converts the error of a quota request to a readable error.
func quotaError(entity kadm.ClientQuotaEntity, err error, message string) error {
	what := "quotas"
	if len(entity) > 0 {
		what += " of " + entityName(entity)
	}
	ofIP := slices.ContainsFunc(entity, func(e kadm.ClientQuotaEntityComponent) bool { return e.Type == quotaIP })
	var brokerErr *kadm.ErrAndMessage
	if errors.As(err, &brokerErr) {
		err = brokerErr.Err
		message = cmp.Or(message, brokerErr.ErrMessage)
	}
	switch {
	case connect.IsTooOld(err) && message == "":
		return fmt.Errorf("%s: managing quotas needs Kafka 2.6 or later. On this cluster, use Kafka's kafka-configs.sh --zookeeper", what)
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return fmt.Errorf("%s: permission denied: this user needs DESCRIBE_CONFIGS on the cluster, and ALTER_CONFIGS to change quotas", what)
	// A cluster without IP quotas has no error code for that, so only its message shows it.
	case ofIP && strings.Contains(message, "entity type"):
		return fmt.Errorf("%s: this cluster does not support IP quotas, which need Kafka 2.8 or later", what)
	}
	return connect.BrokerError(what, err, message)
}

// describeQuotas is like query.Client.FindQuotas, with sorted entities and a readable error.
func describeQuotas(
	ctx context.Context, c connect.Admin, exactly bool, entity kadm.ClientQuotaEntity,
	more ...kadm.DescribeClientQuotaComponent,
) (out kadm.DescribedClientQuotas, err error) {
	out, err = c.Query().FindQuotas(ctx, exactly, entity, more...)
	if err != nil {
		return nil, quotaError(entity, err, "")
	}
	slices.SortFunc(out, func(a, b kadm.DescribedClientQuota) int {
		return strings.Compare(entityName(a.Entity), entityName(b.Entity))
	})
	return out, nil
}

// alterQuotas is like query.Client.AlterQuotas, with a readable error.
func alterQuotas(
	ctx context.Context, c connect.Admin, entity kadm.ClientQuotaEntity, ops []kadm.AlterClientQuotaOp,
	validateOnly bool,
) error {
	err := c.Query().AlterQuotas(ctx, entity, ops, validateOnly)
	if err == nil {
		return nil
	}
	message := ""
	hint := ""
	if refusal, is := errors.AsType[*query.Refusal](err); is {
		message = refusal.Message
	}
	// The cluster decides which keys exist, so a key gets a suggestion only if its error names that key.
	for _, op := range ops {
		if !slices.Contains(quotaKeys, op.Key) && strings.Contains(message, op.Key) {
			hint = usage.DidYouMean(op.Key, quotaKeys)
		}
	}
	return fmt.Errorf("%w%s", quotaError(entity, err, message), hint)
}

// unsetQuotas returns the operations that remove the given quotas of an entity, or all its quotas if keys is empty. It
// fails for a quota that is not set, because Kafka would silently report success.
func unsetQuotas(
	ctx context.Context, c connect.Admin, entity kadm.ClientQuotaEntity, keys []string,
) (ops []kadm.AlterClientQuotaOp, err error) {
	current, err := describeQuotas(ctx, c, true, entity)
	if err != nil {
		return nil, err
	}
	var has []string
	for _, q := range current {
		for _, value := range q.Values {
			has = append(has, value.Key)
		}
	}
	if len(keys) == 0 {
		keys = has
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("%s has no quotas (see `ottla quota list`)", entityName(entity))
	}
	for _, key := range keys {
		if !slices.Contains(has, key) {
			return nil, fmt.Errorf("%s has no quota %s%s; current quotas: %s",
				entityName(entity), key, usage.DidYouMean(key, has), cmp.Or(strings.Join(has, ", "), "none"))
		}
		ops = append(ops, kadm.AlterClientQuotaOp{Key: key, Remove: true})
	}
	return ops, nil
}

// parseQuotas parses KEY=NUMBER arguments. Numbers must be positive; further validation is left to the cluster.
func parseQuotas(args []string) (ops []kadm.AlterClientQuotaOp, err error) {
	for _, arg := range args {
		key, text, err := usage.KeyAndValue("quota", arg)
		if err != nil {
			return nil, err
		}
		plain, err := phrase.ParseSetting(key, text)
		if err != nil {
			return nil, exit.Usagef("quota %s: %w", key, err)
		}
		value, err := strconv.ParseFloat(plain, 64)
		if err != nil || math.IsInf(value, 0) || math.IsNaN(value) {
			if !slices.Contains(quotaKeys, key) { // The unit is known only for a known key.
				key += usage.DidYouMean(key, quotaKeys)
			}
			return nil, exit.Usagef("quota %s: %q is not a number, such as 5000000 or 0.5", key, text)
		}
		if value <= 0 { // Apache Kafka before 3.0 would accept this value and block the client indefinitely
			return nil, exit.Usagef("quota %s: %s must be above 0; to remove the limit, use `ottla quota delete`", key, text)
		}
		if slices.ContainsFunc(ops, func(op kadm.AlterClientQuotaOp) bool { return op.Key == key }) {
			return nil, exit.Usagef("quota %s is specified twice", key)
		}
		ops = append(ops, kadm.AlterClientQuotaOp{Key: key, Value: value})
	}
	return ops, nil
}

// shownQuota is the printable form of an entity and its quotas. Its fields are named after the flags.
type shownQuota struct {
	User     *string            `json:"user,omitempty"`
	ClientID *string            `json:"client_id,omitempty"`
	IP       *string            `json:"ip,omitempty"`
	Default  []string           `json:"default,omitempty"`
	Quotas   map[string]float64 `json:"quotas"`
}

func showQuota(entity kadm.ClientQuotaEntity, quotas map[string]float64) shownQuota {
	out := shownQuota{Quotas: quotas}
	for _, e := range entity {
		switch {
		case e.Name == nil:
			out.Default = append(out.Default, e.Type)
		case e.Type == quotaUser:
			out.User = e.Name
		case e.Type == quotaClientID:
			out.ClientID = e.Name
		case e.Type == quotaIP:
			out.IP = e.Name
		}
	}
	return out
}

// rows returns one table row per quota.
func (q *shownQuota) rows(terminal bool) (out [][]string) {
	cell := func(name *string, typ string) string {
		switch {
		case name != nil:
			return *name
		case slices.Contains(q.Default, typ):
			return "<default>"
		}
		return "-"
	}
	for _, key := range slices.Sorted(maps.Keys(q.Quotas)) {
		value := quotaValue(q.Quotas[key])
		value += strings.TrimPrefix(wordsSuffix(terminal, key, value), " ")
		out = append(out, []string{
			cell(q.User, quotaUser), cell(q.ClientID, quotaClientID), cell(q.IP, quotaIP), key, value,
		})
	}
	return out
}

func quotaValue(v float64) string { return strconv.FormatFloat(v, 'f', -1, 64) }

// confirmQuotas confirms each quota that was set or deleted.
func (f *clientFlags) confirmQuotas(entity kadm.ClientQuotaEntity, ops []kadm.AlterClientQuotaOp, validateOnly bool) {
	for _, op := range ops {
		if op.Remove {
			f.Confirm("%s the quota %s of %s.",
				verb("Deleted", "Would delete", validateOnly), op.Key, entityName(entity))
		} else {
			f.Confirm("%s the quota %s of %s.",
				verb("Set", "Would set", validateOnly), withWords(op.Key, quotaValue(op.Value)), entityName(entity))
		}
	}
}

func (f *clientFlags) printQuotas(cmd *cobra.Command, quotas []shownQuota, document any) error {
	if f.Output == output.Text {
		var rows [][]string
		for i := range quotas {
			rows = append(rows, quotas[i].rows(f.Env.Terminal)...)
		}
		heading := []string{"USER", "CLIENT ID", "IP", "QUOTA", "VALUE"}
		if len(rows) == 0 {
			output.PrintLine(cmd.OutOrStdout(), "no quotas")
		} else if err := output.PrintTable(cmd.OutOrStdout(), heading, rows); err != nil {
			return err
		}
	}
	return f.Finish(cmd, document, nil)
}

func showQuotas(found kadm.DescribedClientQuotas) []shownQuota {
	out := make([]shownQuota, 0, len(found))
	for _, q := range found {
		values := map[string]float64{}
		for _, value := range q.Values {
			values[value.Key] = value.Value
		}
		out = append(out, showQuota(q.Entity, values))
	}
	return out
}

func newQuotaList(f *clientFlags) *cobra.Command {
	q := quotaFlags{}
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls", "describe"},
		Short:   "List quotas",
		Args:    usage.NoArgs,
		Long:    "Lists all quotas, or those of a user, a client id or an IP address.\n\n" + quotaHelp,
		Example: "  ottla quota list\n  ottla quota list --client-id mailer",
		RunE: func(cmd *cobra.Command, _ []string) error {
			entity, err := q.entity()
			if err != nil {
				return err
			}
			return f.despiteResets(cmd.Context(), func(ctx context.Context, c connect.Admin) error {
				found, err := describeQuotas(ctx, c, false, entity)
				if err != nil {
					return err
				}
				shown := showQuotas(found)
				return f.printQuotas(cmd, shown, shown)
			})
		},
	}
	q.add(cmd, f.Env)
	return cmd
}

const validateOnlyHelp = "validate the change without applying it"

func newQuotaSet(f *clientFlags) *cobra.Command {
	q := quotaFlags{}
	validateOnly := false
	cmd := &cobra.Command{
		Use:     "set QUOTA=VALUE...",
		Aliases: []string{"add", "alter"},
		Short:   "Set quotas for a user, a client id, both combined, or an IP address",
		Args:    usage.WantArgs(1, -1, "at least one QUOTA=VALUE"),
		Long:    "Sets quotas and prints them. Other quotas of the same user, client id or address are unchanged. Changes apply immediately, also to open connections.\n\n" + quotaHelp,
		Example: `  ottla quota set --client-id mailer producer_byte_rate=5MiB
  ottla quota set --user payments --client-id audit request_percentage=1
  ottla quota set --default user consumer_byte_rate=50MiB
  ottla quota set --client-id 'mailer-*' producer_birth_rate_trial=5
  ottla quota set --ip 10.0.0.7 connection_creation_rate=1`,
		RunE: func(cmd *cobra.Command, args []string) error {
			entity, err := q.requiredEntity()
			if err != nil {
				return err
			}
			ops, err := parseQuotas(args)
			if err != nil {
				return err
			}
			return f.despiteResets(cmd.Context(), func(ctx context.Context, c connect.Admin) error {
				if err := alterQuotas(ctx, c, entity, ops, validateOnly); err != nil {
					return err
				}
				// The change is confirmed even if the table cannot be printed.
				defer f.confirmQuotas(entity, ops, validateOnly)
				return f.printAlteredQuotas(cmd, entity, ops)
			})
		},
	}
	q.add(cmd, f.Env)
	cmd.Flags().BoolVar(&validateOnly, "validate-only", false, validateOnlyHelp)
	return cmd
}

// printAlteredQuotas prints the quotas that were set, or removed.
func (f *clientFlags) printAlteredQuotas(
	cmd *cobra.Command, entity kadm.ClientQuotaEntity, ops []kadm.AlterClientQuotaOp,
) error {
	values := map[string]float64{}
	for _, op := range ops {
		values[op.Key] = op.Value
	}
	shown := showQuota(entity, values)
	return f.printQuotas(cmd, []shownQuota{shown}, shown)
}

func newQuotaDelete(f *clientFlags) *cobra.Command {
	q := quotaFlags{}
	validateOnly := false
	cmd := &cobra.Command{
		Use:     "delete [QUOTA]...",
		Aliases: []string{"rm", "remove"},
		Short:   "Delete quotas for a user, a client id, both combined, or an IP address",
		Long: "Deletes the given quotas, or all quotas of the user, client id or address, and prints their names.\n\n" +
			quotaHelp,
		Example: "  ottla quota delete --client-id mailer producer_byte_rate\n  ottla quota delete --ip 10.0.0.7",
		RunE: func(cmd *cobra.Command, args []string) error {
			entity, err := q.requiredEntity()
			if err != nil {
				return err
			}
			return f.despiteResets(cmd.Context(), func(ctx context.Context, c connect.Admin) error {
				ops, err := unsetQuotas(ctx, c, entity, args)
				if err != nil {
					return err
				}
				if err := alterQuotas(ctx, c, entity, ops, validateOnly); err != nil {
					return err
				}
				out := []outcome{}
				for _, op := range ops {
					out = append(out, outcome{Name: op.Key})
					if f.Output == output.Text {
						output.PrintLine(cmd.OutOrStdout(), "%s", op.Key)
					}
				}
				f.confirmQuotas(entity, ops, validateOnly)
				return f.Finish(cmd, out, nil)
			})
		},
	}
	q.add(cmd, f.Env)
	cmd.Flags().BoolVar(&validateOnly, "validate-only", false, validateOnlyHelp)
	return cmd
}

// resetPause is the time between two attempts of despiteResets.
const resetPause = 200 * time.Millisecond

// despiteResets runs fn with a client, and retries until --timeout while the broker resets connections. This lets an
// operator remove a connection quota while working on a machine that exceeds it. fn must be idempotent.
func (f *clientFlags) despiteResets(ctx context.Context, fn func(context.Context, connect.Admin) error) error {
	ctx, cancel := context.WithTimeout(ctx, f.Timeout)
	defer cancel()
	for first := true; ; first = false {
		err := f.Do(ctx, fn)
		if !errors.Is(err, syscall.ECONNRESET) {
			return err
		}
		if first {
			f.PrintWarning("the broker resets connections, as it does above a connection limit; retrying until --timeout")
		}
		if !timing.Sleep(ctx, resetPause) {
			return err
		}
	}
}

package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/security/acl"
)

// entityType is a value of --entity-type.
type entityType struct {
	name, flag string                  // the value, and the shorthand flag
	kind       kmsg.ConfigResourceType // 0 for entities that have quotas instead of configs
	quota      string                  // the entity type in quota requests; empty for entities that have configs
}

// entityTypes lists the entity types of kafka-configs.sh. An entity is selected by --entity-type with --entity-name or
// --entity-default, or by a shorthand flag such as --topic.
var entityTypes = []entityType{
	{"topics", "topic", kmsg.ConfigResourceTypeTopic, ""},
	{"brokers", "broker", kmsg.ConfigResourceTypeBroker, ""},
	{"broker-loggers", "broker-logger", kmsg.ConfigResourceTypeBrokerLogger, ""},
	{"groups", "group", kmsg.ConfigResourceTypeGroupConfig, ""},
	{"client-metrics", "client-metrics", kmsg.ConfigResourceTypeClientMetrics, ""},
	{"users", "user", 0, quotaUser},
	{"clients", "client", 0, quotaClientID},
	{"ips", "ip", 0, quotaIP},
}

// scriptEntity is one --entity-type with its --entity-name or --entity-default. If neither is given, the fields "named"
// and "all" are both false.
type scriptEntity struct {
	typeIndex int // index into entityTypes
	name      string
	named     bool
	all       bool // set by --entity-default
}

// scriptFlags holds the flags of kafka-configs.sh.
type scriptFlags struct {
	clientFlags
	alter, describe, all bool
	set, unset           []string
	types                []int          // indexes into entityTypes
	names                []scriptEntity // names[i] is the entity name given for types[i]
}

// funcValue is a pflag.Value that calls a function for each occurrence of the flag, in command-line order.
type funcValue struct {
	use  func(value string) error
	kind string
}

func (e funcValue) Set(value string) error { return e.use(value) }
func (e funcValue) String() string         { return "" }
func (e funcValue) Type() string           { return e.kind }

func newConfigs(env *Env) *cobra.Command {
	f := &scriptFlags{}
	cmd := &cobra.Command{
		Use:     "kafka-configs.sh",
		Aliases: []string{"kafka-configs", "configs"},
		Hidden:  true,
		Args:    usage.NoArgs,
		Short:   "Show and change configurations and quotas with the syntax of Kafka's script",
		Long: `Accepts the flags of Apache Kafka's kafka-configs.sh, and prints the same output for --describe. The
native equivalents are ottla topic, ottla broker, ottla quota and ottla user.`,
		Example: `  ottla kafka-configs.sh --bootstrap-server HOST:9092 --describe --all --entity-type brokers --entity-name 1
  ottla kafka-configs.sh --bootstrap-server HOST:9092 --alter --entity-type clients --entity-name mailer --add-config producer_byte_rate=5000000`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			entities, err := f.entities()
			if err != nil {
				return exit.Usage(err)
			}
			if f.alter {
				return f.runAlter(cmd, entities)
			}
			return f.runDescribe(cmd, entities)
		},
	}
	f.clientFlags.Add(cmd, env)
	p := cmd.Flags()
	p.BoolVar(&f.describe, "describe", false, "show the configuration")
	p.BoolVar(&f.alter, "alter", false, "change the configuration with --add-config and --delete-config")
	p.BoolVar(&f.all, "all", false, "with --describe: also show defaults and static broker values")
	p.StringArrayVar(&f.set, "add-config", nil, "KEY=VALUE,KEY=[VALUE,VALUE]")
	p.StringSliceVar(&f.unset, "delete-config", nil, "KEY,KEY")
	p.Var(funcValue{f.addType, "TYPE"}, "entity-type",
		"topics, brokers, broker-loggers, groups, client-metrics, users, clients or ips")
	useName := func(name string) error {
		f.names = append(f.names, scriptEntity{name: name, named: true})
		return nil
	}
	p.Var(funcValue{useName, "NAME"}, "entity-name",
		"name of the entity; repeat it to combine a user and a client id")
	useDefault := func(string) error {
		f.names = append(f.names, scriptEntity{all: true})
		return nil
	}
	entityDefault := p.VarPF(funcValue{useDefault, ""}, "entity-default", "",
		"select the default for the entity type, instead of a named entity")
	entityDefault.NoOptDefVal = "true"
	p.Bool("force", false, "")
	_ = p.MarkHidden("force") // ignored, because the command never prompts for confirmation
	for i, typ := range entityTypes {
		selectName := func(name string) error {
			f.types = append(f.types, i)
			return useName(name)
		}
		selectDefault := func(string) error {
			f.types = append(f.types, i)
			return useDefault("")
		}
		short := "short for --entity-type " + typ.name
		p.Var(funcValue{selectName, "NAME"}, typ.flag, short+" --entity-name")
		if typ.kind == 0 || typ.kind == kmsg.ConfigResourceTypeBroker {
			flag := p.VarPF(funcValue{selectDefault, ""}, typ.flag+"-defaults", "", short+" --entity-default")
			flag.NoOptDefVal = "true"
		}
	}
	return cmd
}

func (f *scriptFlags) addType(name string) error {
	var known []string
	for i, typ := range entityTypes {
		if strings.TrimSuffix(name, "s") == strings.TrimSuffix(typ.name, "s") {
			f.types = append(f.types, i)
			return nil
		}
		known = append(known, typ.name)
	}
	return fmt.Errorf("allowed: %s%s", strings.Join(known, ", "), usage.DidYouMean(name, known))
}

// entities validates the flags and returns the selected entities: a single one, or a user and a client id.
func (f *scriptFlags) entities() ([]scriptEntity, error) {
	if f.alter == f.describe {
		return nil, errors.New("specify either --describe or --alter")
	}
	if len(f.types) == 0 && len(f.names) > 0 {
		f.types = []int{0} // topics
	}
	if len(f.types) == 0 || len(f.names) > len(f.types) {
		return nil, errors.New("specify --entity-type, with at most one --entity-name or --entity-default per type")
	}
	out := make([]scriptEntity, len(f.types))
	for i, typ := range f.types {
		if i < len(f.names) {
			out[i] = f.names[i]
		}
		out[i].typeIndex = typ
		if out[i].named && out[i].name == "" {
			return nil, errors.New("an entity name is empty; check for an unset shell variable")
		}
	}
	if len(out) == 2 && entityTypes[out[0].typeIndex].quota == quotaClientID { // put the user first
		slices.Reverse(out)
	}
	first := entityTypes[out[0].typeIndex]
	isUserAndClient := len(out) == 2 && first.quota == quotaUser &&
		entityTypes[out[1].typeIndex].quota == quotaClientID
	hasDefault := first.quota != "" || first.kind == kmsg.ConfigResourceTypeBroker
	altersUnnamed := f.alter && slices.ContainsFunc(out, func(e scriptEntity) bool { return !e.named && !e.all })
	isUnnamedLogger := !out[0].named && first.kind == kmsg.ConfigResourceTypeBrokerLogger
	switch {
	case len(out) > 1 && !isUserAndClient:
		return nil, errors.New("only the entity types users and clients can be combined")
	case out[0].all && !hasDefault:
		return nil, fmt.Errorf("%s do not support --entity-default", first.name)
	case f.alter && len(f.set)+len(f.unset) == 0:
		return nil, errors.New("--alter requires --add-config or --delete-config")
	case f.describe && len(f.set)+len(f.unset) > 0:
		return nil, errors.New("--add-config and --delete-config require --alter")
	case altersUnnamed, isUnnamedLogger:
		return nil, fmt.Errorf("--entity-type %s requires --entity-name", first.name)
	}
	return out, nil
}

// quotaEntity converts entities to the form used in quota requests. Entity types given without a name go into the
// second result, as filters that match every name.
func quotaEntity(entities []scriptEntity) (entity kadm.ClientQuotaEntity, any []kadm.DescribeClientQuotaComponent) {
	for i := range entities {
		e := &entities[i]
		typ := entityTypes[e.typeIndex].quota
		switch {
		case e.named:
			entity = append(entity, kadm.ClientQuotaEntityComponent{Type: typ, Name: &e.name})
		case e.all:
			entity = append(entity, kadm.ClientQuotaEntityComponent{Type: typ})
		default:
			any = append(any, kadm.DescribeClientQuotaComponent{Type: typ, MatchType: kmsg.QuotasMatchTypeAny})
		}
	}
	return entity, any
}

// runAlter changes configs, passwords or quotas, depending on the entity type and the keys.
func (f *scriptFlags) runAlter(cmd *cobra.Command, entities []scriptEntity) error {
	set, err := scriptSettings(f.set)
	if err != nil {
		return exit.Usage(err)
	}
	if typ := entityTypes[entities[0].typeIndex]; typ.kind != 0 {
		return f.alterConfigs(cmd, resource{kind: typ.kind, name: entities[0].name}, set)
	}
	entity, _ := quotaEntity(entities) // With --alter, no entity is a filter.
	if f.changesPasswords(set) {
		if len(entity) != 1 || entity[0].Type != quotaUser || entity[0].Name == nil {
			return exit.Usage(errors.New("a password belongs to a single user: specify only --entity-type users --entity-name NAME"))
		}
		return f.alterPasswords(cmd, *entity[0].Name, set)
	}
	return f.alterEntityQuotas(cmd, entity, set)
}

func (f *scriptFlags) alterConfigs(cmd *cobra.Command, r resource, set []scriptSetting) error {
	var changes []kadm.AlterConfig
	for i := range set {
		// The broker rejects a value that cannot be converted, in the words that the script's callers expect.
		if plain, err := usage.PlainSetting(set[i].key, set[i].value); err == nil {
			set[i].value = plain
		}
		changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: set[i].key, Value: &set[i].value})
	}
	for _, key := range f.unset {
		changes = append(changes, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: strings.TrimSpace(key)})
	}
	return f.Do(cmd.Context(), func(ctx context.Context, c connect.Admin) error {
		return f.alterResource(ctx, cmd, c, r, changes, false)
	})
}

func (f *scriptFlags) alterEntityQuotas(cmd *cobra.Command, entity kadm.ClientQuotaEntity, set []scriptSetting) error {
	var quotas []string
	for _, s := range set {
		quotas = append(quotas, s.key+"="+s.value)
	}
	ops, err := parseQuotas(quotas)
	if err != nil {
		return err
	}
	return f.Do(cmd.Context(), func(ctx context.Context, c connect.Admin) error {
		if len(f.unset) > 0 {
			unset, err := unsetQuotas(ctx, c, entity, f.unset)
			if err != nil {
				return err
			}
			ops = append(ops, unset...)
		}
		if err := alterQuotas(ctx, c, entity, ops, false); err != nil {
			return err
		}
		name := entityName(entity)
		if f.Output == output.Text {
			output.PrintLine(cmd.OutOrStdout(), "%s", name)
		}
		f.confirmQuotas(entity, ops, false)
		return f.Finish(cmd, outcome{Name: name}, nil)
	})
}

// changesPasswords reports whether the command changes SCRAM credentials rather than quotas.
func (f *scriptFlags) changesPasswords(set []scriptSetting) bool {
	isPassword := func(s scriptSetting) bool { return isSCRAM(s.key) || strings.Contains(s.value, "password=") }
	return slices.ContainsFunc(set, isPassword) || slices.ContainsFunc(f.unset, isSCRAM)
}

// isSCRAM reports whether key looks like a SCRAM mechanism. Like changesPasswords, it matches loosely. Otherwise a
// mistyped mechanism would be treated as a quota key, and the error about its invalid value would show the password.
func isSCRAM(key string) bool {
	return strings.HasPrefix(strings.ToUpper(strings.TrimSpace(key)), "SCRAM")
}

func (f *scriptFlags) alterPasswords(cmd *cobra.Command, user string, set []scriptSetting) error {
	upserts, deletions, err := credentials(user, set, f.unset)
	if err != nil {
		return exit.Usage(err)
	}
	if why, _ := acl.LintPrincipal(acl.UserType + user); len(upserts) > 0 && why != "" {
		f.PrintWarning(why)
	}
	return f.Do(cmd.Context(), func(ctx context.Context, c connect.Admin) error {
		if err := c.Query().AlterUser(ctx, user, deletions, upserts); err != nil {
			return userError(user, err, "")
		}
		return f.printUsers(cmd, "Changed the credentials of", []string{user}, nil)
	})
}

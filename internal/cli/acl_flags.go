package cli

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/cli/exit"
	"ottla/internal/cli/scripts"
	"ottla/internal/cli/usage"
	"ottla/internal/security/acl"
)

// ruleFlags holds the flags that select ACLs. They select every combination of principal, operation and resource. The
// hidden flags are those of kafka-acls.sh, which can allow and deny in one command.
type ruleFlags struct {
	command string // the subcommand of `ottla acl`

	users, principals, hosts    []string
	names                       [len(ruleResources)][]string // indexed like ruleResources
	cluster                     bool
	operations                  []string
	presets                     [len(rolePresets)]bool // indexed like rolePresets
	prefix, deny, encoded       bool
	patternType                 string
	allowPrincipals, allowHosts []string
	denyPrincipals, denyHosts   []string
}

// ruleResources lists the resource types that are selected by name.
var ruleResources = [...]struct {
	kind kmsg.ACLResourceType
	help string
}{
	{kmsg.ACLResourceTypeTopic, "topic name, or * for all topics; repeatable"},
	{kmsg.ACLResourceTypeGroup, "consumer group or share group; repeatable"},
	{kmsg.ACLResourceTypeTransactionalId, "transactional id; repeatable"},
	{kmsg.ACLResourceTypeDelegationToken, "delegation token; repeatable"},
	{kmsg.ACLResourceTypeUser, "principal that delegation tokens are created for, as TYPE:NAME; repeatable"},
}

// rolePreset is a flag, such as --produce, that expands to the operations that a role needs.
type rolePreset struct {
	// help is empty for the hidden flags that emulate kafka-acls.sh. Like that script, they also create ACLs for
	// operations that are already implied, such as DESCRIBE along with WRITE.
	flag, help string
	needs      []kmsg.ACLResourceType
	operations map[kmsg.ACLResourceType][]kmsg.ACLOperation
}

var rolePresets = [...]rolePreset{
	{
		flag:       "produce",
		help:       "the permissions to produce to --topic, and to use --transactional-id if given",
		needs:      acl.Producer().Needs,
		operations: acl.Producer().Operations,
	},
	{
		flag:       "consume",
		help:       "the permissions to consume from --topic as a member of --group",
		needs:      acl.Consumer().Needs,
		operations: acl.Consumer().Operations,
	},
	{
		flag:  "producer",
		needs: []kmsg.ACLResourceType{kmsg.ACLResourceTypeTopic},
		operations: map[kmsg.ACLResourceType][]kmsg.ACLOperation{
			kmsg.ACLResourceTypeTopic: {
				kmsg.ACLOperationWrite, kmsg.ACLOperationDescribe, kmsg.ACLOperationCreate,
			},
			kmsg.ACLResourceTypeTransactionalId: {kmsg.ACLOperationWrite, kmsg.ACLOperationDescribe},
		},
	},
	{
		flag:  "consumer",
		needs: []kmsg.ACLResourceType{kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeGroup},
		operations: map[kmsg.ACLResourceType][]kmsg.ACLOperation{
			kmsg.ACLResourceTypeTopic: {kmsg.ACLOperationRead, kmsg.ACLOperationDescribe},
			kmsg.ACLResourceTypeGroup: {kmsg.ACLOperationRead},
		},
	},
	{
		flag: "idempotent",
		operations: map[kmsg.ACLResourceType][]kmsg.ACLOperation{
			kmsg.ACLResourceTypeCluster: {kmsg.ACLOperationIdempotentWrite},
		},
	},
}

// presetIdempotent is the index of --idempotent, which must remain the last of rolePresets.
const presetIdempotent = len(rolePresets) - 1

func (f *ruleFlags) add(cmd *cobra.Command, client *clientFlags) {
	p := cmd.Flags()
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if client.Env.Script.Name != scripts.ACLs {
			return nil
		}
		if err := f.followScript(); err != nil {
			return exit.Usage(err)
		}
		return nil
	}
	hidden := func(name string) { _ = p.MarkHidden(name) } // cannot fail, because the flag exists
	p.StringArrayVar(&f.users, "user", nil, "user name; repeatable")
	p.StringArrayVar(&f.principals, "principal", nil, "principal as TYPE:NAME, instead of --user; repeatable")
	p.StringArrayVar(&f.hosts, "host", nil, "client IP address, or * for any; repeatable")
	for i, r := range ruleResources {
		p.StringArrayVar(&f.names[i], acl.ResourceFlag(r.kind), nil, r.help)
	}
	p.BoolVar(&f.cluster, acl.ResourceFlag(kmsg.ACLResourceTypeCluster), false, "select the cluster resource")
	p.StringSliceVar(&f.operations, "operation", nil, "individual operations: "+strings.Join(operationNames(), ", "))
	p.BoolVar(&f.prefix, "prefix", false, "treat resource names as prefixes")
	p.BoolVar(&f.deny, "deny", false, "use DENY ACLs, which take precedence over ALLOW")
	p.BoolVar(&f.encoded, acl.EncodedFlag, false,
		"names are URL-encoded (%27 is a single quote); used by commands suggested in the broker's log")
	p.StringVar(&f.patternType, "resource-pattern-type", "", "")
	hidden("resource-pattern-type")
	client.Env.CompleteFlag(cmd, "topic", client.CompleteTopics)
	client.Env.CompleteFlag(cmd, "group", client.completeGroups)
	client.Env.CompleteFlag(cmd, "operation", completeOperations)
	if f.command == "list" {
		return
	}
	for i, w := range rolePresets {
		p.BoolVar(&f.presets[i], w.flag, false, w.help)
		if w.help == "" {
			hidden(w.flag)
		}
	}
	ofScript := map[string]*[]string{
		"allow-principal": &f.allowPrincipals,
		"allow-host":      &f.allowHosts,
		"deny-principal":  &f.denyPrincipals,
		"deny-host":       &f.denyHosts,
	}
	for name, to := range ofScript {
		p.StringArrayVar(to, name, nil, "")
		hidden(name)
	}
}

// complete reports whether the flags specify a principal, a resource and an operation. If so, omitted fields take the
// defaults of a new ACL instead of matching any value.
func (f *ruleFlags) complete() bool {
	hasResource := f.cluster || f.presets[presetIdempotent] || f.hasNamedResource()
	return f.command != "list" && f.hasPrincipal() && hasResource && f.hasOperation()
}

func (f *ruleFlags) hasPrincipal() bool {
	return len(f.users)+len(f.principals) > 0 || f.hasScriptPrincipal()
}

// hasScriptPrincipal reports whether a principal is given with one of the flags of kafka-acls.sh.
func (f *ruleFlags) hasScriptPrincipal() bool {
	return len(f.allowPrincipals)+len(f.denyPrincipals) > 0
}

// hasNamedResource reports whether the flags select a resource other than the cluster.
func (f *ruleFlags) hasNamedResource() bool {
	return slices.ContainsFunc(f.names[:], func(names []string) bool { return len(names) > 0 })
}

// hasOperation reports whether the flags select an operation, directly or by a preset.
func (f *ruleFlags) hasOperation() bool {
	return len(f.operations) > 0 || slices.Contains(f.presets[:], true)
}

// defaultToAll sets the operation to ALL, as kafka-acls.sh does, if --allow-principal or --deny-principal is given
// without an operation.
func (f *ruleFlags) defaultToAll() {
	if f.hasScriptPrincipal() && !f.hasOperation() {
		f.operations = []string{acl.OperationName(kmsg.ACLOperationAll)}
	}
}

func (f *ruleFlags) hasPreset(flag string) bool {
	return f.presets[slices.IndexFunc(rolePresets[:], func(p rolePreset) bool { return p.flag == flag })]
}

// followScript interprets the flags as kafka-acls.sh does. It returns an error for a flag that the script would
// silently ignore, because either applying or ignoring it could grant or remove more access than intended.
func (f *ruleFlags) followScript() error {
	lists := append(f.names[:], f.principals, f.allowPrincipals, f.allowHosts, f.denyPrincipals, f.denyHosts)
	for _, names := range lists {
		for i := range names {
			names[i] = strings.TrimSpace(names[i])
		}
	}
	named := f.hasNamedResource()
	literal := f.patternType == "" || strings.EqualFold(f.patternType, "literal")
	switch {
	case f.command == "list" && len(f.operations) > 0:
		return errors.New("kafka-acls.sh --list ignores --operation; `ottla acl list` filters by it")
	case f.command != "list" && len(f.principals) > 0:
		return errors.New("--principal requires --list; use --allow-principal or --deny-principal")
	case (f.hasPreset("producer") || f.hasPreset("consumer")) && len(f.operations)+len(f.denyPrincipals) > 0:
		return errors.New("--producer and --consumer cannot be combined with --operation or --deny-principal; use a separate command")
	case f.presets[presetIdempotent] && !f.hasPreset("producer"):
		return errors.New("--idempotent requires --producer")
	case f.cluster && !literal:
		return errors.New("kafka-acls.sh ignores --cluster unless --resource-pattern-type is literal; use a separate command for the cluster")
	case f.command == "remove" && !named && !f.cluster:
		return errors.New("specify a resource: --topic, --group, --cluster, --transactional-id, --delegation-token or --user-principal")
	case f.command == "remove" && !f.hasPrincipal() && f.hasOperation():
		return errors.New("without --allow-principal or --deny-principal, kafka-acls.sh ignores the operations and removes every ACL of the resource; specify a principal, or omit the operations")
	}
	if f.command == "list" && !named && !f.cluster {
		f.patternType = "" // without a resource, the script lists all ACLs
	} else if f.patternType == "" && !f.prefix {
		f.patternType = "literal"
	}
	f.defaultToAll()
	return nil
}

// rules returns the ACLs to create. It fails if the flags do not specify them completely.
func (f *ruleFlags) rules() ([]acl.Rule, error) {
	f.defaultToAll()
	if !f.complete() {
		return nil, errors.New("specify a user (--user), an operation (--produce, --consume or --operation) and a resource (--topic, --group, --transactional-id or --cluster)")
	}
	filters, err := f.filters()
	if err != nil {
		return nil, err
	}
	out := make([]acl.Rule, len(filters))
	for i := range filters {
		rule, _ := filters[i].Rule()
		if err := rule.CheckNew(acl.Flags()); err != nil {
			return nil, err
		}
		out[i] = rule
	}
	// Presets and --operation can overlap. Sorting lets Compact drop the duplicates.
	slices.SortFunc(out, func(a, b acl.Rule) int { return a.Compare(&b) })
	return slices.Compact(out), nil
}

// checkHosts rejects a host flag without its corresponding principal flag. The host would be ignored, and the ACLs
// would apply to all addresses.
func (f *ruleFlags) checkHosts() error {
	switch {
	case len(f.allowHosts) > 0 && len(f.allowPrincipals) == 0:
		return errors.New("--allow-host requires --allow-principal; with --user, use --host")
	case len(f.denyHosts) > 0 && len(f.denyPrincipals) == 0:
		return errors.New("--deny-host requires --deny-principal; for all users, use --deny-principal 'User:*'")
	case f.hasScriptPrincipal() && len(f.users)+len(f.principals) == 0 && (len(f.hosts) > 0 || f.deny):
		return errors.New("--host and --deny require --user; with --allow-principal, use --allow-host; to deny access, use --deny-principal and --deny-host")
	}
	return nil
}

// subject is the principal, host and permission type of an ACL filter.
type subject struct {
	principal, host *string // nil matches any value
	permission      kmsg.ACLPermissionType
}

// ruleTarget is the resource and operation of an ACL filter.
type ruleTarget struct {
	kind      kmsg.ACLResourceType
	pattern   kmsg.ACLResourcePatternType
	name      *string
	operation kmsg.ACLOperation
}

// filters returns the ACL filters that the flags select: one for each combination of principal, host, resource and
// operation.
func (f *ruleFlags) filters() ([]acl.Filter, error) {
	hostsErr := f.checkHosts()
	decodeErr := f.decode()
	if err := errors.Join(hostsErr, decodeErr); err != nil {
		return nil, err
	}
	targets, err := f.targets()
	if err != nil {
		return nil, err
	}
	var out []acl.Filter
	for _, s := range f.subjects() {
		for _, t := range targets {
			out = append(out, acl.Filter{
				Resource:   t.kind,
				Pattern:    t.pattern,
				Name:       t.name,
				Principal:  s.principal,
				Host:       s.host,
				Operation:  t.operation,
				Permission: s.permission,
			})
		}
	}
	return out, nil
}

// decode unescapes all names if --url-encoded is set.
func (f *ruleFlags) decode() error {
	if !f.encoded {
		return nil
	}
	f.encoded = false // prevents decoding twice
	lists := append(f.names[:],
		f.users, f.principals, f.hosts, f.allowPrincipals, f.allowHosts, f.denyPrincipals, f.denyHosts)
	for _, names := range lists {
		for i, name := range names {
			decoded, err := url.QueryUnescape(name)
			if err != nil {
				return fmt.Errorf("--%s: %w", acl.EncodedFlag, err)
			}
			names[i] = decoded
		}
	}
	return nil
}

func (f *ruleFlags) subjects() (out []subject) {
	add := func(principals, hosts []string, permission kmsg.ACLPermissionType) {
		for _, p := range pointers(principals) {
			for _, h := range pointers(hosts) {
				out = append(out, subject{principal: p, host: h, permission: permission})
			}
		}
	}
	principals := slices.Clone(f.principals)
	for _, user := range f.users {
		principals = append(principals, acl.UserType+strings.TrimPrefix(user, acl.UserType))
	}
	permission := kmsg.ACLPermissionTypeAny
	hosts := f.hosts
	// Complete flags stand for the ACLs that add would create, so that remove with the same flags removes only those.
	if f.complete() {
		permission = kmsg.ACLPermissionTypeAllow
		hosts = orAnyHost(hosts)
	}
	if f.deny {
		permission = kmsg.ACLPermissionTypeDeny
	}
	// An empty list matches every principal, which must not widen a selection by the flags of the script.
	if len(principals) > 0 || !f.hasScriptPrincipal() {
		add(principals, hosts, permission)
	}
	if len(f.allowPrincipals) > 0 {
		add(f.allowPrincipals, orAnyHost(f.allowHosts), kmsg.ACLPermissionTypeAllow)
	}
	if len(f.denyPrincipals) > 0 {
		add(f.denyPrincipals, orAnyHost(f.denyHosts), kmsg.ACLPermissionTypeDeny)
	}
	return out
}

func orAnyHost(hosts []string) []string {
	if len(hosts) == 0 {
		return []string{acl.AnyHost}
	}
	return hosts
}

// pointers converts texts to filter values. If texts is empty, it returns a single nil, which matches any value.
func pointers(texts []string) []*string {
	if len(texts) == 0 {
		return []*string{nil}
	}
	out := make([]*string, len(texts))
	for i := range texts {
		out[i] = &texts[i]
	}
	return out
}

func (f *ruleFlags) targets() (out []ruleTarget, err error) {
	pattern, err := f.pattern()
	if err != nil {
		return nil, err
	}
	given := map[kmsg.ACLResourceType][]string{}
	for i, r := range ruleResources {
		if len(f.names[i]) > 0 {
			given[r.kind] = f.names[i]
		}
	}
	if f.cluster || f.presets[presetIdempotent] {
		given[kmsg.ACLResourceTypeCluster] = []string{acl.ClusterName}
	}
	if len(given) == 0 {
		given[kmsg.ACLResourceTypeAny] = nil
	}
	for _, kind := range slices.Sorted(maps.Keys(given)) {
		operations, err := f.operationsOn(kind, given)
		if err != nil {
			return nil, err
		}
		for _, name := range pointers(given[kind]) {
			for _, op := range operations {
				t := ruleTarget{kind: kind, pattern: pattern, name: name, operation: op}
				// The cluster has one fixed name, so a prefix applies only to the other resources of the command.
				if kind == kmsg.ACLResourceTypeCluster && pattern == kmsg.ACLResourcePatternTypePrefixed {
					t.pattern = kmsg.ACLResourcePatternTypeLiteral
				} else if kind == kmsg.ACLResourceTypeAny && f.patternType == "" && !f.prefix {
					t.pattern = kmsg.ACLResourcePatternTypeAny
				}
				out = append(out, t)
			}
		}
	}
	return out, nil
}

func (f *ruleFlags) pattern() (kmsg.ACLResourcePatternType, error) {
	switch {
	case f.patternType != "":
		pattern, err := kmsg.ParseACLResourcePatternType(f.patternType)
		if err != nil {
			return 0, fmt.Errorf("--resource-pattern-type %q: allowed: literal, prefixed; list and remove also accept match and any", f.patternType)
		}
		return pattern, nil
	case f.prefix:
		return kmsg.ACLResourcePatternTypePrefixed, nil
	case f.command == "list":
		return kmsg.ACLResourcePatternTypeMatch, nil
	}
	return kmsg.ACLResourcePatternTypeLiteral, nil
}

// operationsOn returns the selected operations for one resource type. given holds all resources on the command line.
func (f *ruleFlags) operationsOn(
	kind kmsg.ACLResourceType, given map[kmsg.ACLResourceType][]string,
) (out []kmsg.ACLOperation, err error) {
	for _, name := range f.operations {
		op, err := acl.ParseOperation(name)
		if err != nil || op == kmsg.ACLOperationAny {
			return nil, fmt.Errorf("--operation %q%s: allowed: %s",
				name, usage.DidYouMean(name, operationNames()), strings.Join(operationNames(), ", "))
		}
		out = append(out, op)
	}
	var wanted []string
	for i, w := range rolePresets {
		if !f.presets[i] {
			continue
		}
		wanted = append(wanted, "--"+w.flag)
		for _, need := range w.needs {
			if given[need] == nil {
				return nil, fmt.Errorf("--%s requires --%s", w.flag, acl.ResourceFlag(need))
			}
		}
		out = append(out, w.operations[kind]...)
	}
	switch {
	case len(out) > 0:
		return out, nil
	case len(wanted) > 0:
		return nil, fmt.Errorf("%s cannot be applied to --%s: use a separate command with --operation for that resource",
			strings.Join(wanted, " and "), acl.ResourceFlag(kind))
	}
	// Only a filter gets here: rules has required an operation or a preset.
	return []kmsg.ACLOperation{kmsg.ACLOperationAny}, nil
}

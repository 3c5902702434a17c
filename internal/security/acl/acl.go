// Package acl defines access rules (Kafka ACLs) and decides whether they allow a request. It does no I/O, so the caller
// must make a change durable before applying it.
//
// Rules have the semantics of Kafka's StandardAuthorizer. A rule allows or denies an operation to a principal,
// optionally only from one address. It applies to one resource name, to all names, or to all names with a prefix. Deny
// rules take precedence over allow rules, and an operation that no rule allows is denied.
package acl

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Wildcards and well-known names.
const (
	AnyName      = "*"
	AnyHost      = "*"
	AnyPrincipal = "User:*"
	// UserType is the prefix of a user's principal.
	UserType = "User:"
	// ClusterName is the name of the one resource of type cluster.
	ClusterName = "kafka-cluster"
)

// namesBytesMax limits the total length of a rule's resource name, principal and host. Key escapes each byte to at most
// four, and the result must fit in a catalog entry (64 KiB).
const namesBytesMax = 16_000

// ErrRule indicates an invalid rule.
var ErrRule = errors.New("invalid ACL")

// Rule is one ACL. It allows or denies a principal an operation on the matching resources.
type Rule struct {
	Resource   kmsg.ACLResourceType
	Pattern    kmsg.ACLResourcePatternType // literal or prefixed
	Name       string                      // with a literal pattern, AnyName matches every resource of the type
	Principal  string                      // TYPE:NAME
	Host       string                      // an address, or AnyHost
	Operation  kmsg.ACLOperation
	Permission kmsg.ACLPermissionType
}

// resourceOperations lists the operations that Kafka defines for each resource type (AclEntry.supportedOperations).
var resourceOperations = map[kmsg.ACLResourceType][]kmsg.ACLOperation{
	kmsg.ACLResourceTypeTopic: {
		kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationCreate, kmsg.ACLOperationDescribe,
		kmsg.ACLOperationDelete, kmsg.ACLOperationAlter, kmsg.ACLOperationDescribeConfigs,
		kmsg.ACLOperationAlterConfigs,
	},
	kmsg.ACLResourceTypeGroup: {
		kmsg.ACLOperationRead, kmsg.ACLOperationDescribe, kmsg.ACLOperationDelete, kmsg.ACLOperationDescribeConfigs,
		kmsg.ACLOperationAlterConfigs,
	},
	kmsg.ACLResourceTypeCluster: {
		kmsg.ACLOperationCreate, kmsg.ACLOperationClusterAction, kmsg.ACLOperationDescribeConfigs,
		kmsg.ACLOperationAlterConfigs, kmsg.ACLOperationIdempotentWrite, kmsg.ACLOperationAlter,
		kmsg.ACLOperationDescribe,
	},
	kmsg.ACLResourceTypeTransactionalId: {kmsg.ACLOperationDescribe, kmsg.ACLOperationWrite, operationTwoPhaseCommit},
	kmsg.ACLResourceTypeDelegationToken: {kmsg.ACLOperationDescribe},
	kmsg.ACLResourceTypeUser:            {kmsg.ACLOperationCreateTokens, kmsg.ACLOperationDescribeTokens},
}

// operationTwoPhaseCommit is Kafka's TWO_PHASE_COMMIT (KIP-939).
const operationTwoPhaseCommit kmsg.ACLOperation = 15

// Operations returns the operations that apply to a resource type. A rule may specify another operation, but it then
// matches no request.
func Operations(t kmsg.ACLResourceType) []kmsg.ACLOperation { return resourceOperations[t] }

// invalid is an error that describes why a rule is invalid. It matches ErrRule.
type invalid string

// Error implements error.
func (i invalid) Error() string { return string(i) }

// Is makes errors.Is match ErrRule.
func (i invalid) Is(target error) bool { return target == ErrRule }

// Check returns an error if the rule is invalid. It runs Kafka's checks in Kafka's order and with its messages
// (AclApis, AclControlManager.validateNewAcl). It also rejects a malformed principal, which could match no client.
func (r *Rule) Check() error {
	kind, name, found := strings.Cut(r.Principal, ":")
	switch {
	case r.Resource == kmsg.ACLResourceTypeCluster && r.Name != ClusterName:
		return invalid("The only valid name for the CLUSTER resource is " + ClusterName)
	case r.Name == "":
		return invalid("Invalid empty resource name")
	case resourceOperations[r.Resource] == nil:
		return invalid("Invalid resourceType " + r.Resource.String())
	case r.Pattern != kmsg.ACLResourcePatternTypeLiteral && r.Pattern != kmsg.ACLResourcePatternTypePrefixed:
		return invalid("Invalid patternType " + r.Pattern.String())
	case r.Operation <= kmsg.ACLOperationAny || r.Operation > operationTwoPhaseCommit:
		return invalid("Invalid operation " + OperationName(r.Operation))
	case r.Permission != kmsg.ACLPermissionTypeAllow && r.Permission != kmsg.ACLPermissionTypeDeny:
		return invalid("Invalid permissionType " + r.Permission.String())
	case !found || kind == "" || name == "":
		return invalid(fmt.Sprintf("Invalid principal %q: want TYPE:NAME, for example User:alice", r.Principal))
	case r.Host == "":
		return invalid("Invalid empty host; use * for all hosts")
	case len(r.Name)+len(r.Principal)+len(r.Host) > namesBytesMax:
		return invalid(fmt.Sprintf("The resource name, principal and host of an ACL are limited to %d bytes in total", namesBytesMax))
	}
	return nil
}

// Key encodes the rule as a storage key. The encoding must never change, because later versions delete stored rules by
// their key. All non-ASCII characters are escaped, because the set that %q escapes depends on Go's Unicode tables.
func (r *Rule) Key() string {
	return fmt.Sprintf("%d %d %d %d %+q %+q %+q",
		r.Resource, r.Pattern, r.Operation, r.Permission, r.Name, r.Principal, r.Host)
}

// ParseKey is the inverse of Key.
func ParseKey(key string) (r Rule, err error) {
	n, err := fmt.Sscanf(key, "%d %d %d %d %q %q %q",
		&r.Resource, &r.Pattern, &r.Operation, &r.Permission, &r.Name, &r.Principal, &r.Host)
	if err != nil {
		return Rule{}, fmt.Errorf("%w: %q is malformed after %d fields: %w", ErrRule, key, n, err)
	}
	return r, r.Check()
}

// Filter selects rules. The zero value matches every rule, and a nil field matches any value.
type Filter struct {
	Resource kmsg.ACLResourceType // 0 or ANY matches every resource type
	// 0 or ANY matches every pattern type. MATCH selects all rules that apply to the resource called Name, including
	// prefix and wildcard rules.
	Pattern    kmsg.ACLResourcePatternType
	Name       *string
	Principal  *string
	Host       *string
	Operation  kmsg.ACLOperation      // 0 or ANY matches every operation
	Permission kmsg.ACLPermissionType // 0 or ANY matches both allow and deny rules
}

// Check returns an error if a filter from a request contains an unknown enum value. It also rejects 0, which clients
// send for a field that they have not set, and which Matches would treat as a wildcard.
func (f *Filter) Check() error {
	switch {
	case f.Resource != kmsg.ACLResourceTypeAny && resourceOperations[f.Resource] == nil,
		f.Pattern < kmsg.ACLResourcePatternTypeAny || f.Pattern > kmsg.ACLResourcePatternTypePrefixed,
		f.Operation < kmsg.ACLOperationAny || f.Operation > operationTwoPhaseCommit,
		f.Permission < kmsg.ACLPermissionTypeAny || f.Permission > kmsg.ACLPermissionTypeAllow:
		return invalid("The filter has unknown elements.")
	}
	return nil
}

// Rule returns the only rule that the filter can match, if the filter specifies every field.
func (f *Filter) Rule() (r Rule, only bool) {
	if f.Name == nil || f.Principal == nil || f.Host == nil {
		return Rule{}, false
	}
	r = Rule{
		Resource:   f.Resource,
		Pattern:    f.Pattern,
		Name:       *f.Name,
		Principal:  *f.Principal,
		Host:       *f.Host,
		Operation:  f.Operation,
		Permission: f.Permission,
	}
	return r, r.Check() == nil
}

// Compare orders rules by resource, then by principal, host, operation and permission.
func (r *Rule) Compare(other *Rule) int {
	return cmp.Or(
		cmp.Compare(r.Resource, other.Resource),
		strings.Compare(r.Name, other.Name),
		cmp.Compare(r.Pattern, other.Pattern),
		strings.Compare(r.Principal, other.Principal),
		strings.Compare(r.Host, other.Host),
		cmp.Compare(r.Operation, other.Operation),
		cmp.Compare(r.Permission, other.Permission),
	)
}

// Matches reports whether the filter matches a rule, like Kafka's AclBindingFilter.
func (f *Filter) Matches(r *Rule) bool {
	is := func(want *string, got string) bool { return want == nil || *want == got }
	resource := f.Resource <= kmsg.ACLResourceTypeAny || f.Resource == r.Resource
	operation := f.Operation <= kmsg.ACLOperationAny || f.Operation == r.Operation
	permission := f.Permission <= kmsg.ACLPermissionTypeAny || f.Permission == r.Permission
	if !resource || !operation || !permission {
		return false
	}
	return is(f.Principal, r.Principal) && is(f.Host, r.Host) && f.matchesName(r)
}

func (f *Filter) matchesName(r *Rule) bool {
	switch {
	case f.Pattern == kmsg.ACLResourcePatternTypeMatch:
		return f.Name == nil || r.appliesTo(*f.Name)
	case f.Pattern > kmsg.ACLResourcePatternTypeAny && f.Pattern != r.Pattern:
		return false
	}
	return f.Name == nil || *f.Name == r.Name
}

// appliesTo reports whether the rule's pattern matches a resource name.
func (r *Rule) appliesTo(name string) bool {
	if r.Pattern == kmsg.ACLResourcePatternTypePrefixed {
		return strings.HasPrefix(name, r.Name)
	}
	return r.Name == name || r.Name == AnyName
}

// implied maps an operation to the operations that implicitly allow it. For example, READ implies DESCRIBE.
var implied = map[kmsg.ACLOperation][]kmsg.ACLOperation{
	kmsg.ACLOperationDescribe: {
		kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationDelete, kmsg.ACLOperationAlter,
	},
	kmsg.ACLOperationDescribeConfigs: {kmsg.ACLOperationAlterConfigs},
}

// Requester identifies a client by its principal and address.
type Requester struct {
	Principal string // TYPE:NAME
	Host      netip.Addr
}

// NoTopicTag is a tagged field of DescribeCluster, which is empty in a request. In the response, it has one byte for
// each of the operations WRITE and CREATE that the user may perform on no topic at all. Other brokers ignore it.
const NoTopicTag = 0x4f41

package acl

import (
	"fmt"
	"net/url"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
)

// resourceFlags maps each resource type to its flag of `ottla acl`.
var resourceFlags = map[kmsg.ACLResourceType]string{
	kmsg.ACLResourceTypeTopic: "topic", kmsg.ACLResourceTypeGroup: "group", kmsg.ACLResourceTypeCluster: "cluster",
	kmsg.ACLResourceTypeTransactionalId: "transactional-id", kmsg.ACLResourceTypeDelegationToken: "delegation-token",
	kmsg.ACLResourceTypeUser: "user-principal",
}

// ResourceFlag returns the flag of `ottla acl` that selects resources of type t.
func ResourceFlag(t kmsg.ACLResourceType) string { return resourceFlags[t] }

// EncodedFlag is the flag of `ottla acl` that marks names as URL-encoded.
const EncodedFlag = "url-encoded"

const twoPhaseCommit = "TWO_PHASE_COMMIT" // kmsg does not define this operation yet

// OperationName returns Kafka's name for an operation.
func OperationName(op kmsg.ACLOperation) string {
	if op == operationTwoPhaseCommit {
		return twoPhaseCommit
	}
	return op.String()
}

// ParseOperation parses an operation name in any common spelling: DESCRIBE_CONFIGS, describe-configs, DescribeConfigs.
func ParseOperation(name string) (kmsg.ACLOperation, error) {
	separators := strings.NewReplacer("-", "", "_", "")
	if strings.EqualFold(separators.Replace(name), strings.ReplaceAll(twoPhaseCommit, "_", "")) {
		return operationTwoPhaseCommit, nil
	}
	return kmsg.ParseACLOperation(name)
}

// String formats the rule as arguments for `ottla acl`. The result is always a single line. See AddCommand for how
// names are escaped.
func (r *Rule) String() string {
	// One flag marks all names as encoded, so one unsafe name encodes them all.
	encoded := !isPasteSafe(r.Name) || !isPasteSafe(r.Principal) || !isPasteSafe(r.Host)
	name := func(s string) string {
		if encoded {
			s = url.QueryEscape(s)
		}
		return phrase.QuoteShell(s, "%")
	}
	var b strings.Builder
	if user, isUser := strings.CutPrefix(r.Principal, UserType); isUser {
		b.WriteString("--user " + name(user))
	} else {
		b.WriteString("--principal " + name(r.Principal))
	}
	fmt.Fprintf(&b, " --operation %s --%s", OperationName(r.Operation), ResourceFlag(r.Resource))
	if r.Resource != kmsg.ACLResourceTypeCluster {
		b.WriteString(" " + name(r.Name))
	}
	if r.Pattern == kmsg.ACLResourcePatternTypePrefixed {
		b.WriteString(" --prefix")
	}
	if r.Host != AnyHost {
		b.WriteString(" --host " + name(r.Host))
	}
	if r.Permission == kmsg.ACLPermissionTypeDeny {
		b.WriteString(" --deny")
	}
	if encoded {
		b.WriteString(" --" + EncodedFlag)
	}
	return b.String()
}

// AddCommand returns the command line that creates the rule.
//
// Operators copy these commands from the log, which escapes quotation marks and backslashes. A shell would interpret
// those escapes differently, so a topic name chosen by any client could close a quote and inject a command. Names that
// contain these characters are therefore URL-encoded.
func (r *Rule) AddCommand() string { return "ottla acl add " + r.String() }

// RemoveCommand returns the command line that removes the rule.
func (r *Rule) RemoveCommand() string { return "ottla acl remove " + r.String() }

// isPasteSafe reports whether a name needs no escaping, either in the log or within single quotes in a shell.
func isPasteSafe(name string) bool {
	needsEscape := func(r rune) bool { return !unicode.IsPrint(r) || strings.ContainsRune(`'"\`, r) }
	return utf8.ValidString(name) && !strings.ContainsFunc(name, needsEscape)
}

package acl

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Kafka accepts rules that can never match a request. Ottla does too, because ACL tools rely on that, but it warns
// about them.

// topicNameMax is the maximum length of a topic name in bytes.
const topicNameMax = 249

// topicNameCharacters lists the characters that are valid in a topic name.
const topicNameCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

// Terms are the words with which Lint refers to the parts of a rule, in the place where the user has entered it.
type Terms struct {
	Resource             func(kmsg.ACLResourceType) string
	Operation, Host      string
	WithPrefix, NoPrefix string // follow a name that is, or is not, a prefix
	SeveralTopics        string // how to enter several topics
}

// Flags returns the terms of `ottla acl`.
func Flags() Terms {
	return Terms{
		Resource:      func(kind kmsg.ACLResourceType) string { return "--" + ResourceFlag(kind) },
		Operation:     "--operation",
		Host:          "--host",
		WithPrefix:    "--prefix",
		NoPrefix:      "without --prefix",
		SeveralTopics: "repeat the flag",
	}
}

// Lint explains why a rule probably does not do what was intended, and how to fix it. It returns "" for a plausible
// rule. The boolean result is true if the rule cannot match any request on any broker. It is false if the rule could
// still match an unusual name, or a custom principal on a Kafka broker.
func (r *Rule) Lint(in Terms) (why string, never bool) {
	if why, never := r.lintResource(in); why != "" {
		return why, never
	}
	if all := Operations(r.Resource); r.Operation != kmsg.ACLOperationAll && !slices.Contains(all, r.Operation) {
		names := []string{OperationName(kmsg.ACLOperationAll)}
		for _, op := range all {
			names = append(names, OperationName(op))
		}
		return fmt.Sprintf("%s %s does not apply to %s; allowed: %s",
			in.Operation, OperationName(r.Operation), in.Resource(r.Resource), strings.Join(names, ", ")), true
	}
	if r.Host != AnyHost {
		host, err := netip.ParseAddr(r.Host)
		switch {
		case err != nil:
			return fmt.Sprintf("%s %s: want an IP address; ACLs do not support host names or subnets", in.Host, displayName(r.Host)), true
		case host.IsUnspecified():
			return fmt.Sprintf("%s %s: no client has this address; to match any address, use %[1]s '*'", in.Host, displayName(r.Host)), true
		}
	}
	if r.Principal == AnyPrincipal {
		return "", false
	}
	return LintPrincipal(r.Principal)
}

// CheckNew rejects an ACL that is invalid, or that a broker would accept although it can never match.
func (r *Rule) CheckNew(in Terms) error {
	if err := r.Check(); err != nil {
		return err
	}
	if why, never := r.Lint(in); never {
		return invalid(why)
	}
	return nil
}

// lintResource is the part of Lint that checks the resource name.
func (r *Rule) lintResource(in Terms) (why string, never bool) {
	prefixed := r.Pattern == kmsg.ACLResourcePatternTypePrefixed
	field := in.Resource(r.Resource)
	begin := strings.TrimRight(r.Name, AnyName)
	isTopic := r.Resource == kmsg.ACLResourceTypeTopic
	switch {
	case r.Name == AnyName && !prefixed:
		return "", false
	case begin == "":
		return fmt.Sprintf("%s '%s': this matches only names with a literal *. To match all names, use %s '*', %s",
			field, r.Name, field, in.NoPrefix), isTopic
	case isTopic && strings.Contains(r.Name, AnyName) && strings.Trim(begin, topicNameCharacters) == "":
		return fmt.Sprintf("%s %s: a topic name cannot contain *. To match a prefix, use %s %s %s",
			field, displayName(r.Name), field, begin, in.WithPrefix), true
	case isTopic && (strings.Trim(r.Name, topicNameCharacters) != "" || len(r.Name) > topicNameMax):
		return fmt.Sprintf("%s %s: invalid topic name; names consist of up to %d letters, digits, '.', '_' and '-'. For several topics, %s",
			field, displayName(r.Name), topicNameMax, in.SeveralTopics), true
	case r.Resource == kmsg.ACLResourceTypeUser && !prefixed:
		if !strings.Contains(r.Name, ":") {
			return fmt.Sprintf("%s %s: want TYPE:NAME, for example User:alice", field, displayName(r.Name)), true
		}
		return LintPrincipal(r.Name)
	case strings.HasSuffix(r.Name, AnyName):
		return fmt.Sprintf("%s %s: the * is matched literally, not as a wildcard. To match a prefix, use %s %s %s",
			field, displayName(r.Name), field, displayName(begin), in.WithPrefix), false
	}
	return "", false
}

var (
	// severalPrincipals matches a list of principals that was given as a single one.
	severalPrincipals = regexp.MustCompile(`(?i)[,\s]user:`)
	// blankInName matches a certificate subject as OpenSSL prints it. Kafka's form has no spaces after the commas.
	blankInName = regexp.MustCompile(`^\w+ ?=.*[^\\], +\w+ ?=`)
)

// LintPrincipal explains why a principal probably matches no client, and how to fix it. It returns "" for a plausible
// principal. A client's principal is User:NAME, with the name taken from SASL or from its certificate. The boolean
// result is true if the principal cannot match a client on any broker.
func LintPrincipal(principal string) (why string, never bool) {
	kind, name, _ := strings.Cut(principal, ":")
	about := "principal " + displayName(principal) + ": "
	switch {
	case name == "":
		return about + "the name is missing; want User:NAME", true
	case kind+":" != UserType && strings.EqualFold(strings.TrimSpace(kind)+":", UserType):
		return about + "want " + UserType + displayName(name) + ", because the type is case-sensitive", true
	case kind+":" != UserType:
		about += "principals have the form User:NAME; groups and roles exist only on Kafka with a custom principal.builder.class, so list each user"
		return about, false
	case severalPrincipals.MatchString(principal):
		return about + "this is treated as a single user name; list each user separately", false
	case strings.HasPrefix(name, UserType):
		return about + "the prefix User: appears twice", false
	case strings.TrimSpace(name) != name:
		return about + "the leading or trailing space is treated as part of the name", false
	case blankInName.MatchString(name):
		return about + "write a certificate subject without spaces around = or after commas: CN=alice,O=Example", false
	case strings.HasSuffix(name, AnyName):
		return about + "the * is matched literally; the only wildcard is User:*, which matches all users", false
	}
	return "", false
}

// displayName formats a name for a message, and quotes it if it contains special characters.
func displayName(name string) string {
	if isPasteSafe(name) {
		return name
	}
	return fmt.Sprintf("%q", name)
}

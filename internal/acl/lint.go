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

// Lint explains why a rule probably does not do what was intended, and how to fix it. It returns "" for a plausible
// rule. never is true if the rule cannot match any request on any broker. Otherwise it could still match an unusual
// name, or a custom principal on a Kafka broker.
func (r *Rule) Lint() (why string, never bool) {
	if why, never := r.lintResource(); why != "" {
		return why, never
	}
	if all := Operations(r.Resource); r.Operation != kmsg.ACLOperationAll && !slices.Contains(all, r.Operation) {
		names := []string{OperationName(kmsg.ACLOperationAll)}
		for _, op := range all {
			names = append(names, OperationName(op))
		}
		return fmt.Sprintf("--operation %s: there is none on --%s: allowed: %s", OperationName(r.Operation), ResourceFlag(r.Resource), strings.Join(names, ", ")), true
	}
	if r.Host != AnyHost {
		host, err := netip.ParseAddr(r.Host)
		switch {
		case err != nil:
			return fmt.Sprintf("--host %s: want an IP address: rules know neither names nor networks", displayName(r.Host)), true
		case host.IsUnspecified():
			return fmt.Sprintf("--host %s: no request comes from it; any address is --host '*'", displayName(r.Host)), true
		}
	}
	if r.Principal == AnyPrincipal {
		return "", false
	}
	return LintPrincipal(r.Principal)
}

// lintResource is the part of Lint that checks the resource name.
func (r *Rule) lintResource() (why string, never bool) {
	prefixed, flag := r.Pattern == kmsg.ACLResourcePatternTypePrefixed, "--"+ResourceFlag(r.Resource)
	begin := strings.TrimRight(r.Name, AnyName)
	switch {
	case r.Name == AnyName && !prefixed:
		return "", false
	case begin == "":
		return fmt.Sprintf("%s '%s': these are names that have the character *. For all: %s '*', without --prefix", flag, r.Name, flag), r.Resource == kmsg.ACLResourceTypeTopic
	case r.Resource == kmsg.ACLResourceTypeTopic && strings.Contains(r.Name, AnyName) && strings.Trim(begin, topicNameCharacters) == "":
		return fmt.Sprintf("%s %s: no topic has * in its name. For all that begin alike: %s %s --prefix", flag, displayName(r.Name), flag, begin), true
	case r.Resource == kmsg.ACLResourceTypeTopic && (strings.Trim(r.Name, topicNameCharacters) != "" || len(r.Name) > topicNameMax):
		return fmt.Sprintf("%s %s: no topic can be called so: names have up to %d letters, digits, '.', '_' and '-'. For several topics repeat the flag", flag, displayName(r.Name), topicNameMax), true
	case r.Resource == kmsg.ACLResourceTypeUser && !prefixed:
		if !strings.Contains(r.Name, ":") {
			return fmt.Sprintf("%s %s: want TYPE:NAME, for example User:alice", flag, displayName(r.Name)), true
		}
		return LintPrincipal(r.Name)
	case strings.HasSuffix(r.Name, AnyName):
		return fmt.Sprintf("%s %s: * is a character of the name there. For all that begin alike: %s %s --prefix", flag, displayName(r.Name), flag, displayName(begin)), false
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
// principal. A client's principal is User:NAME, with the name taken from SASL or from its certificate. See Rule.Lint
// for the result never.
func LintPrincipal(principal string) (why string, never bool) {
	kind, name, _ := strings.Cut(principal, ":")
	about := "principal " + displayName(principal) + ": "
	switch {
	case name == "":
		return about + "it has no name: want User:NAME", true
	case kind+":" != UserType && strings.EqualFold(strings.TrimSpace(kind)+":", UserType):
		return about + "want " + UserType + displayName(name) + ": small and capital letters count", true
	case kind+":" != UserType:
		return about + "clients are called User:NAME, and belong to no groups or roles, unless a Kafka has its own principal.builder.class: name each user", false
	case severalPrincipals.MatchString(principal):
		return about + "that is the name of one user: name each by itself", false
	case strings.HasPrefix(name, UserType):
		return about + "User: is there twice", false
	case strings.TrimSpace(name) != name:
		return about + "the blank counts as a part of the name", false
	case blankInName.MatchString(name):
		return about + "the name in a certificate has no blanks around = and behind commas: CN=alice,O=Example", false
	case strings.HasSuffix(name, AnyName):
		return about + "* is a character of the name there: all users are User:*, and there is nothing for some of them", false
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

package survey

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
	"ottla/internal/security/acl"
)

// Closes reports whether a rule denies all writes to its topics. Such a rule is never copied, even if its topics are
// not selected: they may belong to an earlier or a later cut-over.
func Closes(r acl.Rule) bool {
	return r.Resource == ofTopic && r.Permission == kmsg.ACLPermissionTypeDeny && r.Operation == kmsg.ACLOperationWrite &&
		r.Principal == acl.AnyPrincipal && r.Host == acl.AnyHost
}

// CloseCommands returns the lines of a shell script that makes the source reject writes to the topics, and leaves reads
// as they are. Lines that start with # are comments. Without "ottla", each command is one of Kafka's own.
//
// A DENY rule is better, because open transactions can still complete. But it is used only for a topic that is known to
// have ACLs. Any other topic is either used by super users, which ignore the rule, or open to all users through
// allow.everyone.if.no.acl.found, and then its first rule would lock the readers out. Such a topic gets a size limit
// of 1, because Ottla takes 0 for no limit.
func (s *Source) CloseCommands(ctx context.Context, brokers, names []string) (lines []string) {
	rules, _ := s.Rules(ctx) // If they are unknown, the size limit works on any source.
	ruled, bare := splitByRules(sorted(names), rules)
	server := " --bootstrap-server " + phrase.ShellWord(strings.Join(brokers, ","))
	if len(ruled) > 0 {
		lines = append(lines, "# Add --command-config FILE to log in. Super users can still write.")
	}
	for batch := range slices.Chunk(ruled, namesPerRequest) {
		words := []string{"ottla kafka-acls.sh" + server + " --add --deny-principal 'User:*' --operation Write"}
		for _, topic := range batch {
			words = append(words, "--topic="+phrase.ShellWord(topic))
		}
		lines = append(lines, strings.Join(words, " "))
	}
	if len(bare) > 0 {
		lines = append(lines, "# Stop transactional producers first: with this limit, Kafka cannot complete their transactions.")
	}
	for _, topic := range bare {
		lines = append(lines, "ottla kafka-configs.sh"+server+" --alter --topic="+phrase.ShellWord(topic)+" --add-config max.message.bytes=1")
	}
	return lines
}

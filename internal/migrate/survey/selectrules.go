package survey

import (
	"slices"
	"sort"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/security/acl"
)

const (
	ofTopic       = kmsg.ACLResourceTypeTopic
	ofGroup       = kmsg.ACLResourceTypeGroup
	ofTransaction = kmsg.ACLResourceTypeTransactionalId
)

// selectRules returns the rules that concern the sorted topics and groups:
//
//   - those that match one of them;
//   - those that apply to a principal with access to one of them, on any resource but a topic;
//   - the DENY rules that narrow any of these, and the rules on the cluster.
func selectRules(all []acl.Rule, topics, groups []string) []acl.Rule {
	matches := func(r acl.Rule) bool { return len(covered(r, ofTopic, topics))+len(covered(r, ofGroup, groups)) > 0 }
	principals := map[string]bool{acl.AnyPrincipal: true}
	// If every user may read a topic, any group may be used for it. The same holds for writes and transactional ids.
	whole := map[kmsg.ACLResourceType]bool{kmsg.ACLResourceTypeCluster: true}
	for _, r := range all {
		if allows(r) && matches(r) {
			principals[r.Principal] = true
			if r.Principal == acl.AnyPrincipal && r.Resource == ofTopic {
				whole[ofGroup] = whole[ofGroup] || includes(r, kmsg.ACLOperationRead)
				whole[ofTransaction] = whole[ofTransaction] || includes(r, kmsg.ACLOperationWrite)
			}
		}
	}
	needed := func(r acl.Rule) bool {
		return matches(r) || whole[r.Resource] || r.Resource != ofTopic && principals[r.Principal]
	}
	granted := slices.DeleteFunc(slices.Clone(all), func(r acl.Rule) bool { return !allows(r) || !needed(r) })
	return slices.DeleteFunc(slices.Clone(all), func(r acl.Rule) bool {
		return !needed(r) && (allows(r) || !slices.ContainsFunc(granted, func(allow acl.Rule) bool { return narrows(r, allow) }))
	})
}

func allows(r acl.Rule) bool { return r.Permission == kmsg.ACLPermissionTypeAllow }

func includes(r acl.Rule, op kmsg.ACLOperation) bool {
	return r.Operation == op || r.Operation == kmsg.ACLOperationAll
}

// narrows reports whether some request may match both rules. It ignores hosts, which have several spellings, and
// assumes that every operation implies DESCRIBE and DESCRIBE_CONFIGS.
func narrows(deny, allow acl.Rule) bool {
	return (deny.Principal == allow.Principal || deny.Principal == acl.AnyPrincipal || allow.Principal == acl.AnyPrincipal) &&
		(includes(allow, deny.Operation) || includes(deny, kmsg.ACLOperationDescribe) || includes(deny, kmsg.ACLOperationDescribeConfigs)) &&
		len(covered(deny, allow.Resource, []string{allow.Name}))+len(covered(allow, deny.Resource, []string{deny.Name})) > 0
}

// covered returns the part of the sorted names, which are resources of the given type, that the rule applies to.
func covered(r acl.Rule, resource kmsg.ACLResourceType, names []string) []string {
	if r.Resource != resource {
		return nil
	}
	i, found := slices.BinarySearch(names, r.Name)
	switch rest := names[i:]; {
	case r.Pattern == kmsg.ACLResourcePatternTypePrefixed:
		return rest[:sort.Search(len(rest), func(k int) bool { return !strings.HasPrefix(rest[k], r.Name) })]
	case r.Name == acl.AnyName:
		return names
	case found:
		return rest[:1]
	}
	return nil
}

// splitByRules divides the sorted topics into those that some rule applies to, and the others.
func splitByRules(topics []string, rules []acl.Rule) (ruled, bare []string) {
	has := map[string]bool{}
	for _, r := range rules {
		for _, topic := range covered(r, ofTopic, topics) {
			has[topic] = true
		}
	}
	for _, topic := range topics {
		if has[topic] {
			ruled = append(ruled, topic)
		} else {
			bare = append(bare, topic)
		}
	}
	return ruled, bare
}

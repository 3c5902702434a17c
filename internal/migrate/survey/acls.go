package survey

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/security/acl"
)

const ofTopic = kmsg.ACLResourceTypeTopic

// Rules returns all ACLs of the source in order. It fails with kerr.SecurityDisabled if there is no authorizer.
func (s *Source) Rules(ctx context.Context) (out []acl.Rule, err error) {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	resp, err := req.RequestWith(ctx, s.client)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			out = append(out, acl.Rule{Resource: r.ResourceType, Pattern: r.ResourcePatternType, Name: r.ResourceName,
				Principal: a.Principal, Host: a.Host, Operation: a.Operation, Permission: a.PermissionType})
		}
	}
	slices.SortFunc(out, func(a, b acl.Rule) int { return a.Compare(&b) })
	return slices.Compact(out), kerr.ErrorForCode(resp.ErrorCode)
}

// splitByRules divides the sorted topics into those that some rule applies to, and the others.
func splitByRules(topics []string, rules []acl.Rule) (ruled, bare []string) {
	has := map[string]bool{}
	for _, r := range rules {
		for _, topic := range r.Covered(ofTopic, topics) {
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

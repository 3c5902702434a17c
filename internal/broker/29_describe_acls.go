package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
	"ottla/internal/security/acl"
)

// DescribeAcls, versions 1 to 3 (KIP-140, KIP-290).
//
// It needs DESCRIBE on the cluster. Without an authorizer the answer is SECURITY_DISABLED, in Kafka's words (AclApis), so that kafka-acls
// says so. The rules are looked up in the second phase: they are those that the requests before it on this connection have left.
//
// A filter with an element that nobody knows is INVALID_REQUEST. Kafka closes the connection if it is 0, and finds nothing if it is another
// number.

func (b *Broker) handleDescribeACLs(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.DescribeACLsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeACLsResponse)
	if resp.ErrorCode, resp.ErrorMessage = b.checkACLRequest(r, opDescribe, "No Authorizer is configured on the broker"); resp.ErrorCode != codeNone {
		return wire.Ready(resp)
	}
	f := acl.Filter{Resource: req.ResourceType, Pattern: req.ResourcePatternType, Name: req.ResourceName, Principal: req.Principal, Host: req.Host,
		Operation: req.Operation, Permission: req.PermissionType}
	if err := f.Check(); err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeInvalidRequest, clientMessage(codeInvalidRequest, err)
		return wire.Ready(resp)
	}
	return replyFunc(func(context.Context) (wire.Response, error) {
		resp.Resources = describedRules(b.o.Rules.Find(&f))
		return resp, nil
	})
}

// describedRules has one element for each pattern: the rules of one are next to each other.
func describedRules(rules []acl.Rule) (out []kmsg.DescribeACLsResponseResource) {
	for i := range rules {
		r := &rules[i]
		if i == 0 || r.Resource != rules[i-1].Resource || r.Name != rules[i-1].Name || r.Pattern != rules[i-1].Pattern {
			of := kmsg.NewDescribeACLsResponseResource()
			of.ResourceType, of.ResourceName, of.ResourcePatternType = r.Resource, r.Name, r.Pattern
			out = append(out, of)
		}
		of, one := &out[len(out)-1], kmsg.NewDescribeACLsResponseResourceACL()
		one.Principal, one.Host, one.Operation, one.PermissionType = r.Principal, r.Host, r.Operation, r.Permission
		of.ACLs = append(of.ACLs, one)
	}
	return out
}

package query

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/security/acl"
)

// ACLs returns all ACLs, sorted. The error is kerr.SecurityDisabled if the cluster has no authorizer.
func (c *Client) ACLs(ctx context.Context) (out []acl.Rule, err error) {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType = kmsg.ACLResourceTypeAny
	req.ResourcePatternType = kmsg.ACLResourcePatternTypeAny
	req.Operation = kmsg.ACLOperationAny
	req.PermissionType = kmsg.ACLPermissionTypeAny
	resp, err := req.RequestWith(ctx, c.raw)
	if err != nil {
		return nil, err
	}
	for _, of := range resp.Resources {
		for _, x := range of.ACLs {
			out = append(out, acl.Rule{
				Resource:   of.ResourceType,
				Pattern:    of.ResourcePatternType,
				Name:       of.ResourceName,
				Principal:  x.Principal,
				Host:       x.Host,
				Operation:  x.Operation,
				Permission: x.PermissionType,
			})
		}
	}
	slices.SortFunc(out, func(a, b acl.Rule) int { return a.Compare(&b) })
	return out, codeError(resp.ErrorCode, resp.ErrorMessage)
}

// CreateACLs creates ACLs, and returns the result for each.
func (c *Client) CreateACLs(ctx context.Context, rules ...acl.Rule) (results []error, err error) {
	req := kmsg.NewPtrCreateACLsRequest()
	for i := range rules {
		r := &rules[i]
		x := kmsg.NewCreateACLsRequestCreation()
		x.ResourceType = r.Resource
		x.ResourceName = r.Name
		x.ResourcePatternType = r.Pattern
		x.Principal = r.Principal
		x.Host = r.Host
		x.Operation = r.Operation
		x.PermissionType = r.Permission
		req.Creations = append(req.Creations, x)
	}
	resp, err := req.RequestWith(ctx, c.raw)
	if err != nil {
		return nil, err
	}
	for _, x := range resp.Results {
		results = append(results, codeError(x.ErrorCode, x.ErrorMessage))
	}
	return onePerRule(results, rules)
}

// DeleteACLs deletes exactly the given ACLs, and returns the result for each.
func (c *Client) DeleteACLs(ctx context.Context, rules ...acl.Rule) (results []error, err error) {
	req := kmsg.NewPtrDeleteACLsRequest()
	for i := range rules {
		r := &rules[i]
		x := kmsg.NewDeleteACLsRequestFilter()
		x.ResourceType = r.Resource
		x.ResourceName = &r.Name
		x.ResourcePatternType = r.Pattern
		x.Principal = &r.Principal
		x.Host = &r.Host
		x.Operation = r.Operation
		x.PermissionType = r.Permission
		req.Filters = append(req.Filters, x)
	}
	resp, err := req.RequestWith(ctx, c.raw)
	if err != nil {
		return nil, err
	}
	for _, x := range resp.Results {
		err := codeError(x.ErrorCode, x.ErrorMessage)
		for _, match := range x.MatchingACLs {
			err = cmp.Or(err, codeError(match.ErrorCode, match.ErrorMessage))
		}
		results = append(results, err)
	}
	return onePerRule(results, rules)
}

func onePerRule(results []error, rules []acl.Rule) ([]error, error) {
	if len(results) != len(rules) {
		return nil, fmt.Errorf("the broker returned %d results for %d ACLs", len(results), len(rules))
	}
	return results, nil
}

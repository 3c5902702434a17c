package query

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/security/acl"
)

// Permissions holds the operations that a user may and may not perform on one resource. An operation that is neither
// allowed nor denied is unknown. In the zero value, all are unknown.
type Permissions struct{ allowed, denied int32 }

// Allows reports whether op is known to be allowed.
func (p Permissions) Allows(op kmsg.ACLOperation) bool { return p.allowed&(1<<op) != 0 }

// Denies reports whether op is known to be denied.
func (p Permissions) Denies(op kmsg.ACLOperation) bool { return p.denied&(1<<op) != 0 }

// impliesDescribe is the set of operations that include DESCRIBE.
const impliesDescribe = 1<<kmsg.ACLOperationDescribe | 1<<kmsg.ACLOperationRead | 1<<kmsg.ACLOperationWrite |
	1<<kmsg.ACLOperationDelete | 1<<kmsg.ACLOperationAlter

// permissionsOf interprets the error code and the authorized operations (KIP-430) of a response.
func permissionsOf(code int16, operations int32) Permissions {
	switch {
	case IsDenied(kerr.ErrorForCode(code)), code == 0 && operations == 0:
		// Brokers report no operations to a user without DESCRIBE, who may still have CREATE or ALTER_CONFIGS.
		return Permissions{denied: impliesDescribe}
	case code != 0, operations < 0:
		return Permissions{}
	}
	return Permissions{operations, ^operations}
}

// Permissions returns the user's permissions on a topic, a group or the cluster. They are unknown if the request fails,
// the broker is too old, or the resource does not exist. A topic without a name stands for any topic.
func (c *Client) Permissions(ctx context.Context, kind kmsg.ACLResourceType, name string) Permissions {
	switch kind {
	case kmsg.ACLResourceTypeTopic:
		if name == "" {
			return c.anyTopicPermissions(ctx)
		}
		return c.topicPermissions(ctx, name)
	case kmsg.ACLResourceTypeGroup:
		return c.groupPermissions(ctx, name)
	case kmsg.ACLResourceTypeCluster:
		return c.clusterPermissions(ctx)
	default:
		return Permissions{}
	}
}

// describeCluster requests the user's operations on the cluster. It needs Kafka 2.8.
func (c *Client) describeCluster(ctx context.Context) (*kmsg.DescribeClusterResponse, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeClusterAuthorizedOperations = true
	return req.RequestWith(ctx, c.raw)
}

func (c *Client) clusterPermissions(ctx context.Context) Permissions {
	resp, err := c.describeCluster(ctx)
	if err != nil {
		return Permissions{}
	}
	return permissionsOf(resp.ErrorCode, resp.ClusterAuthorizedOperations)
}

// ClusterPermissions is like Permissions on the cluster, for a caller that must not take a failure for a permission. It
// returns the reason why they are unknown, and also reads them from Kafka 2.3 to 2.7, which has them in Metadata.
func (c *Client) ClusterPermissions(ctx context.Context) (Permissions, error) {
	resp, err := c.describeCluster(ctx)
	if err == nil {
		return permissionsOf(resp.ErrorCode, resp.ClusterAuthorizedOperations), kerr.ErrorForCode(resp.ErrorCode)
	}
	if !IsUnsupported(err) {
		return Permissions{}, err
	}
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{} // null would list all topics
	req.IncludeClusterAuthorizedOperations = true
	metadata, err := req.RequestWith(ctx, c.raw)
	if err != nil {
		return Permissions{}, err
	}
	return permissionsOf(0, metadata.AuthorizedOperations), nil
}

// anyTopicPermissions returns the operations that are denied on all topics. Only Ottla reports them.
func (c *Client) anyTopicPermissions(ctx context.Context) (p Permissions) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.UnknownTags.Set(acl.NoTopicTag, nil)
	resp, err := req.RequestWith(ctx, c.raw)
	if err != nil {
		return p
	}
	resp.UnknownTags.Each(func(tag uint32, operations []byte) {
		if tag == acl.NoTopicTag {
			for _, op := range operations {
				p.denied |= 1 << op
			}
		}
	})
	return p
}

// topicPermissions prefers DescribeTopicPartitions, because Metadata lists every partition of the topic.
func (c *Client) topicPermissions(ctx context.Context, name string) Permissions {
	req := kmsg.NewPtrDescribeTopicPartitionsRequest()
	req.Topics = []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: name}}
	req.ResponsePartitionLimit = 1
	if resp, err := req.RequestWith(ctx, c.raw); err == nil && len(resp.Topics) == 1 {
		return permissionsOf(resp.Topics[0].ErrorCode, resp.Topics[0].AuthorizedOperations)
	} else if !IsUnsupported(err) {
		return Permissions{}
	}
	all, _, _ := c.TopicPermissions(ctx, []string{name}) // After a failure, they are unknown.
	return all[name]
}

// TopicPermissions returns the user's permissions on one or more distinct topics, with one request. errs holds the
// per-topic errors.
func (c *Client) TopicPermissions(
	ctx context.Context, topics []string,
) (out map[string]Permissions, errs map[string]error, err error) {
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = false
	req.IncludeTopicAuthorizedOperations = true
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, c.raw)
	if err != nil {
		return nil, nil, err
	}
	out = map[string]Permissions{}
	errs = map[string]error{}
	for _, t := range resp.Topics {
		if t.Topic != nil {
			out[*t.Topic] = permissionsOf(t.ErrorCode, t.AuthorizedOperations)
			errs[*t.Topic] = kerr.ErrorForCode(t.ErrorCode)
		}
	}
	return out, errs, nil
}

// groupPermissions tries the request for each type of group, until one finds the group.
func (c *Client) groupPermissions(ctx context.Context, name string) Permissions {
	names := []string{name}
	for _, req := range []kmsg.Request{
		&kmsg.DescribeGroupsRequest{Groups: names, IncludeAuthorizedOperations: true},
		&kmsg.ConsumerGroupDescribeRequest{Groups: names, IncludeAuthorizedOperations: true},
		&kmsg.ShareGroupDescribeRequest{GroupIDs: names, IncludeAuthorizedOperations: true},
	} {
		resp, err := c.raw.Request(ctx, req)
		if IsDenied(err) { // by FindCoordinator
			return Permissions{denied: impliesDescribe}
		} else if err != nil {
			break
		}
		code, operations := groupOperations(resp)
		if code == kerr.GroupIDNotFound.Code { // It may be of the next type.
			continue
		}
		if code == kerr.TopicAuthorizationFailed.Code { // concerns a topic of the group, and not the group
			return Permissions{}
		}
		return permissionsOf(code, operations)
	}
	return Permissions{}
}

// groupOperations returns the error code and the authorized operations from the description of one group.
func groupOperations(resp kmsg.Response) (code int16, operations int32) {
	code = kerr.GroupIDNotFound.Code
	switch resp := resp.(type) {
	case *kmsg.DescribeGroupsResponse:
		for _, g := range resp.Groups {
			code = g.ErrorCode
			operations = g.AuthorizedOperations
		}
	case *kmsg.ConsumerGroupDescribeResponse:
		for _, g := range resp.Groups {
			code = g.ErrorCode
			operations = g.AuthorizedOperations
		}
	case *kmsg.ShareGroupDescribeResponse:
		for _, g := range resp.Groups {
			code = g.ErrorCode
			operations = g.AuthorizedOperations
		}
	}
	return code, operations
}

// DeniedResource returns the type of the resource to which err denies access, or 0 for any other error.
func DeniedResource(err error) kmsg.ACLResourceType {
	switch err := FirstShardError(err); {
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return kmsg.ACLResourceTypeTopic
	case errors.Is(err, kerr.GroupAuthorizationFailed):
		return kmsg.ACLResourceTypeGroup
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return kmsg.ACLResourceTypeCluster
	case errors.Is(err, kerr.TransactionalIDAuthorizationFailed):
		return kmsg.ACLResourceTypeTransactionalId
	}
	return 0
}

// IsDenied reports whether err is an authorization failure.
func IsDenied(err error) bool { return DeniedResource(err) != 0 }

// MayHide reports whether ACLs may hide topics or groups from the user. Brokers silently omit those from a list, but
// they do report the denial of a name that does not exist. A rule that denies only certain names goes undetected.
func (c *Client) MayHide(ctx context.Context, kind kmsg.ACLResourceType) bool {
	if !c.Permissions(ctx, kind, "ottla-permission-probe").Denies(kmsg.ACLOperationDescribe) {
		return false
	}
	// DESCRIBE on the cluster is enough to list all groups.
	return kind != kmsg.ACLResourceTypeGroup || !c.clusterPermissions(ctx).Allows(kmsg.ACLOperationDescribe)
}

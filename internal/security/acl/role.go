package acl

import "github.com/twmb/franz-go/pkg/kmsg"

// Role is the set of operations that a kind of client needs.
type Role struct {
	Needs      []kmsg.ACLResourceType // the resources that must be specified; the others in Operations are optional
	Operations map[kmsg.ACLResourceType][]kmsg.ACLOperation
}

// Producer returns the role of a client that produces to a topic, optionally with a transactional id.
func Producer() Role {
	return Role{
		Needs: []kmsg.ACLResourceType{kmsg.ACLResourceTypeTopic},
		Operations: map[kmsg.ACLResourceType][]kmsg.ACLOperation{
			kmsg.ACLResourceTypeTopic:           {kmsg.ACLOperationWrite},
			kmsg.ACLResourceTypeTransactionalId: {kmsg.ACLOperationWrite},
		},
	}
}

// Consumer returns the role of a client that consumes from a topic as a member of a group.
func Consumer() Role {
	return Role{
		Needs: []kmsg.ACLResourceType{kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeGroup},
		Operations: map[kmsg.ACLResourceType][]kmsg.ACLOperation{
			kmsg.ACLResourceTypeTopic: {kmsg.ACLOperationRead}, kmsg.ACLResourceTypeGroup: {kmsg.ACLOperationRead},
		},
	}
}

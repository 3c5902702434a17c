package broker

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
	"ottla/internal/security/acl"
	"ottla/internal/storage/catalog"
)

// This file holds the permission checks that several handlers share. Each handler performs its other checks itself, at
// the same point as Kafka.

// Authorization errors, with Kafka's messages.
var (
	errTopicAuth   = catalog.Refuse(kerr.TopicAuthorizationFailed, "Topic authorization failed.")
	errGroupAuth   = catalog.Refuse(kerr.GroupAuthorizationFailed, "Group authorization failed.")
	errClusterAuth = catalog.Refuse(kerr.ClusterAuthorizationFailed, "Cluster authorization failed.")
)

// topicFor looks up a topic by id or by name, and checks that the client may perform op on it. Only an authorized
// client learns whether a topic with a given name exists. Any client can get UNKNOWN_TOPIC_ID, because that error
// reveals nothing.
func (b *Broker) topicFor(r *wire.Request, op kmsg.ACLOperation, byID bool, name string, id [16]byte) topicRef {
	if !byID && !b.may(r, op, ofTopic, name) {
		return topicRef{code: codeTopicAuthorizationFailed}
	}
	ref := b.findTopic(r, byID, name, id)
	if byID && ref.t != nil && !b.may(r, op, ofTopic, ref.t.Name) {
		return topicRef{code: codeTopicAuthorizationFailed}
	}
	return ref
}

// groupFor checks that the client may perform op on a group. It returns the home of the group's coordinator, or an
// error code.
func (b *Broker) groupFor(r *wire.Request, op kmsg.ACLOperation, group string) (*openHome, int16) {
	if !b.may(r, op, ofGroup, group) {
		return nil, codeGroupAuth
	}
	return b.groupHome(r, group)
}

// namedGroupFor is like groupFor, but rejects the empty group id.
func (b *Broker) namedGroupFor(r *wire.Request, op kmsg.ACLOperation, group string) (*openHome, int16) {
	if group == "" && b.allowed(r, op, ofGroup, group) {
		return nil, codeInvalidGroupID
	}
	return b.groupFor(r, op, group)
}

// txnFor is like groupFor for a transactional id.
func (b *Broker) txnFor(r *wire.Request, op kmsg.ACLOperation, id string) (*openHome, int16) {
	if !b.may(r, op, ofTxn, id) {
		return nil, codeTransactionalIDAuth
	}
	return b.txnHome(r, id)
}

// allowedOnCluster is like mayCluster, but does not log a denial. It is for callers that then check an alternative
// permission.
func (b *Broker) allowedOnCluster(r *wire.Request, op kmsg.ACLOperation) bool {
	return b.allowed(r, op, ofCluster, acl.ClusterName)
}

// mayCreateTopic reports whether the client has the CREATE permission on the cluster or on the named topic.
func (b *Broker) mayCreateTopic(r *wire.Request, name string) bool {
	return b.allowedOnCluster(r, opCreate) || b.may(r, opCreate, ofTopic, name)
}

// clusterOperations returns the operations that the client may perform on the cluster, or 0 if it lacks DESCRIBE.
// That is no denial, because the request succeeds. The console sends one for most pages, to choose what to offer.
func (b *Broker) clusterOperations(r *wire.Request) int32 {
	if !b.allowedOnCluster(r, opDescribe) {
		return 0
	}
	return b.operations(r, ofCluster, acl.ClusterName)
}

// authorizeConfig returns an error if the client may not perform op on the configuration of a resource. The caller must
// reject unknown resource types.
func (b *Broker) authorizeConfig(r *wire.Request, op kmsg.ACLOperation, t catalog.ResourceType, name string) error {
	switch t {
	case catalog.ResourceTopic:
		if !b.may(r, op, ofTopic, name) {
			return errTopicAuth
		}
	case catalog.ResourceGroup:
		if !b.may(r, op, ofGroup, name) {
			return errGroupAuth
		}
	case catalog.ResourceBroker, catalog.ResourceBrokerLogger, catalog.ResourceClientMetrics:
		if !b.mayCluster(r, op) {
			return errClusterAuth
		}
	}
	return nil
}

// alterAllowed calls alter with the changes that the client is authorized to make. It returns an error or nil for each
// element of changes, in order. replace is set if the changes replace whole configurations.
func (b *Broker) alterAllowed(
	r *wire.Request, changes []catalog.ResourceChange, replace bool, alter func([]catalog.ResourceChange) []error,
) []error {
	out := make([]error, len(changes))
	allowed := make([]catalog.ResourceChange, 0, len(changes))
	for i := range changes {
		out[i] = b.authorizeConfig(r, opAlterConfigs, changes[i].Type, changes[i].Name)
		if out[i] == nil {
			out[i] = b.checkRegistryConfig(&changes[i], replace)
		}
		if out[i] == nil {
			allowed = append(allowed, changes[i])
		}
	}
	// made and allowed have one element for each change that has no error so far, in the same order.
	made := alter(allowed)
	for i := range out {
		if out[i] == nil {
			out[i] = made[0]
			made = made[1:]
			changes[i].Protection = allowed[0].Protection
			changes[i].Changed = out[i] == nil && allowed[0].Changed
			allowed = allowed[1:]
		}
	}
	return out
}

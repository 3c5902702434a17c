package broker

import (
	"log/slog"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
	"ottla/internal/protocol/wire"
	"ottla/internal/security/acl"
	"ottla/internal/security/audit"
)

// Short names for ACL operations and resource types.
const (
	opRead            = kmsg.ACLOperationRead
	opWrite           = kmsg.ACLOperationWrite
	opCreate          = kmsg.ACLOperationCreate
	opDelete          = kmsg.ACLOperationDelete
	opAlter           = kmsg.ACLOperationAlter
	opDescribe        = kmsg.ACLOperationDescribe
	opClusterAction   = kmsg.ACLOperationClusterAction
	opDescribeConfigs = kmsg.ACLOperationDescribeConfigs
	opAlterConfigs    = kmsg.ACLOperationAlterConfigs
	opIdempotentWrite = kmsg.ACLOperationIdempotentWrite

	ofTopic   = kmsg.ACLResourceTypeTopic
	ofGroup   = kmsg.ACLResourceTypeGroup
	ofCluster = kmsg.ACLResourceTypeCluster
	ofTxn     = kmsg.ACLResourceTypeTransactionalId
)

// may reports whether the client may perform op on a resource. It logs a denial together with the command that would
// grant access. To filter a list without logging, use allowed.
func (b *Broker) may(r *wire.Request, op kmsg.ACLOperation, t kmsg.ACLResourceType, name string) bool {
	if b.allowed(r, op, t, name) {
		return true
	}
	d := denial{principal: r.Session.Principal, operation: op, resource: t, name: name}
	b.logDenial(r, d, acl.Rule{Resource: t, Name: name, Operation: op})
	return false
}

// allowed is like may, but does not log a denial. It is used to omit resources that the client may not see from a list.
func (b *Broker) allowed(r *wire.Request, op kmsg.ACLOperation, t kmsg.ACLResourceType, name string) bool {
	if r.Session != nil && r.Session.Principal == wire.Sampler {
		return op == opDescribe
	}
	return b.o.Rules == nil || b.o.Rules.Allowed(requesterOf(r), op, t, name)
}

// mayCluster reports whether the client may perform op on the cluster, and logs a denial.
func (b *Broker) mayCluster(r *wire.Request, op kmsg.ACLOperation) bool {
	return b.may(r, op, ofCluster, acl.ClusterName)
}

// maySomeTopic reports whether the client may perform op on at least one topic. A client that may write to some topic
// may obtain a producer id (KIP-679). The log message for a denial suggests granting IDEMPOTENT_WRITE, which needs no
// topic name.
func (b *Broker) maySomeTopic(r *wire.Request, op kmsg.ACLOperation) bool {
	if b.o.Rules == nil || b.o.Rules.AllowedSome(requesterOf(r), op, ofTopic) {
		return true
	}
	missing := acl.Rule{Resource: ofCluster, Name: acl.ClusterName, Operation: opIdempotentWrite}
	b.logDenial(r, denial{principal: r.Session.Principal, operation: op, resource: ofTopic}, missing)
	return false
}

// operations returns the operations that the client may perform on a resource, as a bit field indexed by operation code
// (KIP-430).
func (b *Broker) operations(r *wire.Request, t kmsg.ACLResourceType, name string) int32 {
	var out int32
	for _, op := range acl.Operations(t) {
		if b.allowed(r, op, t, name) {
			out |= 1 << op
		}
	}
	return out
}

func requesterOf(r *wire.Request) acl.Requester {
	return acl.Requester{Principal: r.Session.Principal, Host: r.Session.RemoteAddr.Addr()}
}

// denial is an operation that a client may not perform. name is empty if no specific resource was requested.
type denial struct {
	principal string
	operation kmsg.ACLOperation
	resource  kmsg.ACLResourceType
	name      string
}

// logDenial counts a denial and logs it with the command that would grant access. allow holds the resource and
// operation of the ACL to suggest. If a deny ACL matches, the command removes that ACL instead.
func (b *Broker) logDenial(r *wire.Request, d denial, allow acl.Rule) {
	b.o.Metrics.Access.Refused.Inc()
	b.o.Audit.Record(audit.Event{
		Action:   audit.AccessDeny,
		Actor:    actorOf(r),
		Resource: aclResource(d.resource, d.name),
		Result:   audit.Denied,
		Details:  []slog.Attr{slog.String("operation", acl.OperationName(d.operation))},
		More:     func() []slog.Attr { return []slog.Attr{slog.String("to_allow", b.commandToAllow(r, d, allow))} },
	})
}

func (b *Broker) commandToAllow(r *wire.Request, d denial, allow acl.Rule) string {
	allow.Principal = d.principal
	allow.Host = acl.AnyHost
	allow.Pattern = kmsg.ACLResourcePatternTypeLiteral
	allow.Permission = kmsg.ACLPermissionTypeAllow
	command := ""
	if denying, found := b.o.Rules.Denying(requesterOf(r), allow.Operation, allow.Resource, allow.Name); found {
		command = denying.RemoveCommand()
	} else if allow.Name != acl.AnyName && allow.Principal != acl.AnyPrincipal && allow.Check() == nil {
		// Suggest only a valid ACL without wildcards. For example, a group named "" or "*" gets no suggestion, because
		// only an ACL for all groups could allow it.
		command = allow.AddCommand()
	}
	if len(command) > phrase.LogValueBytesMax {
		command = "" // The log would cut it, which drops flags and leaves a quote open.
	}
	return command
}

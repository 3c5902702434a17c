package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/iolock"
	"ottla/internal/protocol/wire"
	"ottla/internal/security/acl"
	"ottla/internal/storage/catalog"
)

// This file holds the code that DescribeAcls, CreateAcls and DeleteAcls share.

const (
	// ruleChangesMax is the maximum number of ACLs that one request can create or delete (Kafka's
	// QuorumController.MAX_RECORDS_PER_USER_OP).
	ruleChangesMax = 10_000
	// rulesListedMax is the maximum number of ACLs in one response. It is needed because each filter of a DeleteAcls
	// request can match every ACL.
	rulesListedMax = 2 * catalog.TableEntriesMax
	// noAuthorizer is Kafka's error message (AclApis) for an ACL change while authorization is disabled.
	noAuthorizer = "No Authorizer is configured."
)

// ruleChanges serializes ACL changes, so that the ACLs in effect always match the durable ones.
type ruleChanges struct{ iolock.Mutex }

// checkACLRequest returns the error that rejects an ACL request as a whole, or codeNone. disabledMessage is the message
// to return if authorization is disabled.
func (b *Broker) checkACLRequest(
	r *wire.Request, needs kmsg.ACLOperation, disabledMessage string,
) (code int16, why *string) {
	switch {
	case !b.mayCluster(r, needs):
		why := "Cluster authorization failed: " + acl.OperationName(needs) + " on the cluster is needed."
		return codeClusterAuth, &why
	case b.o.Rules == nil:
		return codeSecurityDisabled, &disabledMessage
	}
	return codeNone, nil
}

// storeRules makes an ACL change durable and then applies it. ledger has the entries of a copy that belong to the
// same step. The caller must hold b.rules.
func (b *Broker) storeRules(add, remove []acl.Rule, ledger ...catalog.Entry) error {
	switch n := len(add) + len(remove); {
	case n == 0:
		return nil
	case n > ruleChangesMax:
		return catalog.Refuse(catalog.ErrPolicyViolation, "Unable to perform excessively large batch operation.")
	}
	entries := make([]catalog.Entry, 0, len(add)+len(remove))
	for i := range add {
		entries = append(entries, catalog.Entry{Key: add[i].Key()})
	}
	for i := range remove {
		entries = append(entries, catalog.Entry{Key: remove[i].Key(), Removed: true})
	}
	err := b.o.Catalog.SetTables(map[catalog.Table][]catalog.Entry{
		catalog.TableACLs: entries, catalog.TableCopiedAccess: ledger,
	})
	if err != nil {
		return err
	}
	// The ACLs take effect only now, so no request is authorized by a change that a crash could undo.
	b.o.Rules.Change(add, remove)
	return nil
}

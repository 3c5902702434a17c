package broker

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/migrate"
	"ottla/internal/protocol/wire"
	"ottla/internal/security/acl"
	"ottla/internal/security/audit"
	"ottla/internal/security/quota"
)

// This file has the events of ACLs, quotas, users and copies. See audit.go.

func aclResource(t kmsg.ACLResourceType, name string) audit.Resource {
	return audit.Resource{Kind: cmp.Or(acl.ResourceFlag(t), "acl"), Name: name}
}

// logRules records an event for each ACL that was added or removed.
func (b *Broker) logRules(action *audit.Action, rules []acl.Rule, who audit.Actor) {
	for i := range rules {
		b.o.Audit.Record(audit.Event{
			Action:   action,
			Actor:    who,
			Resource: aclResource(rules[i].Resource, rules[i].Name),
			Result:   audit.OK,
			Details:  []slog.Attr{slog.String("which", rules[i].String())},
		})
	}
}

func (a requestAudit) createACLs(resp wire.Response) {
	for i, x := range resp.(*kmsg.CreateACLsResponse).Results {
		c := &a.request.Body.(*kmsg.CreateACLsRequest).Creations[i]
		if x.ErrorCode != codeNone {
			rule := acl.Rule{
				Resource:   c.ResourceType,
				Pattern:    c.ResourcePatternType,
				Name:       c.ResourceName,
				Principal:  c.Principal,
				Host:       c.Host,
				Operation:  c.Operation,
				Permission: c.PermissionType,
			}
			a.record(audit.ACLCreate, aclResource(rule.Resource, rule.Name), x.ErrorCode, x.ErrorMessage, rule.String())
		}
	}
}

func (a requestAudit) deleteACLs(resp wire.Response) {
	for i, x := range resp.(*kmsg.DeleteACLsResponse).Results {
		f := &a.request.Body.(*kmsg.DeleteACLsRequest).Filters[i]
		if x.ErrorCode != codeNone {
			principal := quoted(clipped(textOr(f.Principal, "any")))
			which := fmt.Sprintf("%s for principal %s", acl.OperationName(f.Operation), principal)
			on := aclResource(f.ResourceType, textOr(f.ResourceName, ""))
			a.record(audit.ACLDelete, on, x.ErrorCode, x.ErrorMessage, which)
		}
	}
}

// textOr returns the text of a nullable field, or ifNull.
func textOr(field *string, ifNull string) string {
	if field == nil {
		return ifNull
	}
	return *field
}

// quotaResource returns a resource such as "quota user/ann/client-id/<default>".
func quotaResource(entity quota.Entity) audit.Resource {
	var path []string
	for _, kind := range quota.Kinds {
		if n := entity.Name(kind); n.Given() {
			path = append(path, kind, cmp.Or(n.Text, "<default>"))
		}
	}
	return audit.Resource{Kind: "quota", Name: strings.Join(path, "/")}
}

func (b *Broker) logQuota(action *audit.Action, entity quota.Entity, limits quota.Limits, who audit.Actor) {
	b.o.Audit.Record(audit.Event{
		Action:   action,
		Actor:    who,
		Resource: quotaResource(entity),
		Result:   audit.OK,
		Details:  []slog.Attr{slog.String("which", clipped(entity.Key())+" now "+limits.Text())},
	})
}

func quotaAction(e *kmsg.AlterClientQuotasRequestEntry) *audit.Action {
	if slices.ContainsFunc(e.Ops, func(op kmsg.AlterClientQuotasRequestEntryOp) bool { return !op.Remove }) {
		return audit.QuotaSet
	}
	return audit.QuotaDelete
}

// logQuotas records the entries of a request that have changed an entity. current has the new limits of these entities.
func (b *Broker) logQuotas(
	r *wire.Request, resp *kmsg.AlterClientQuotasResponse, current map[quota.Entity]quota.Limits,
) {
	for i, x := range resp.Entries {
		e := &r.Body.(*kmsg.AlterClientQuotasRequest).Entries[i]
		if x.ErrorCode == codeNone {
			if limits, differs := current[entityOfEntry(e)]; differs {
				b.logQuota(quotaAction(e), entityOfEntry(e), limits, actorOf(r))
			}
		}
	}
}

func (a requestAudit) alterQuotas(resp wire.Response) {
	for i, x := range resp.(*kmsg.AlterClientQuotasResponse).Entries {
		if x.ErrorCode == codeNone {
			continue
		}
		e := &a.request.Body.(*kmsg.AlterClientQuotasRequest).Entries[i]
		on := audit.Resource{Kind: "quota"}
		if _, invalid := quotaKeysOf(e.Entity); invalid == "" {
			on = quotaResource(entityOfEntry(e))
		}
		var keys changed
		for _, op := range e.Ops {
			keys.add(codeNone, func() string {
				if op.Remove {
					return quoted(clipped(op.Key)) + " unset"
				}
				return fmt.Sprintf("%s=%v", quoted(clipped(op.Key)), op.Value)
			})
		}
		a.record(quotaAction(e), on, x.ErrorCode, x.ErrorMessage, keys.String())
	}
}

func (b *Broker) hasUser(name string) bool {
	for mechanism := range scramMechanisms {
		if b.iterations(name, mechanism) != 0 {
			return true
		}
	}
	return false
}

// logUser records a change of a user that has succeeded. existed reports whether the user had a password before it. The
// caller must hold b.userChange.
func (b *Broker) logUser(r *wire.Request, x *userChange, existed bool) {
	action := audit.PasswordSet
	switch {
	case x.credential == nil && b.hasUser(x.name):
		action = audit.PasswordDelete
	case x.credential == nil:
		action = audit.UserDelete
	case !existed:
		action = audit.UserCreate
	}
	isNew := true
	if x.credential != nil {
		key := r.Session.RemoteAddr.String() + " " + r.Session.Principal + " " + x.name
		isNew = b.userLog.next(key, 1<<x.mechanism)
	}
	if isNew || action != audit.PasswordSet {
		on := audit.Resource{Kind: "user", Name: x.name}
		requestAudit{b, r}.record(action, on, codeNone, nil, quoted(clipped(x.name)))
	}
}

func (a requestAudit) alterUsers(resp wire.Response) {
	deletes := map[string]bool{}
	for _, d := range a.request.Body.(*kmsg.AlterUserSCRAMCredentialsRequest).Deletions {
		deletes[d.Name] = true
	}
	for _, x := range resp.(*kmsg.AlterUserSCRAMCredentialsResponse).Results {
		action := audit.PasswordSet
		switch {
		case x.ErrorCode == codeNone:
			continue
		case deletes[x.User]:
			action = audit.PasswordDelete
		case !a.b.hasUser(x.User):
			action = audit.UserCreate
		}
		on := audit.Resource{Kind: "user", Name: x.User}
		a.record(action, on, x.ErrorCode, x.ErrorMessage, quoted(clipped(x.User)))
	}
}

var migrateActions = map[migrate.Operation]*audit.Action{
	migrate.Start: audit.MigrateStart, migrate.Finish: audit.MigrateFinish, migrate.Abort: audit.MigrateAbort,
	migrate.Forget: audit.MigrateForget, migrate.Check: audit.MigrateCheck, migrate.Status: audit.MigrateCheck,
	migrate.Resume: audit.MigrateStart,
}

// migrationAudit returns the function that records the result of a request of `ottla migrate`, which may end after r
// does. It returns nil for a status that names no source.
func (b *Broker) migrationAudit(r *wire.Request, req *migrate.Request) func(migrate.Ending) {
	action := migrateActions[req.Operation]
	if action == nil || (req.Operation == migrate.Status && req.Source == nil) {
		return nil
	}
	if req.DryRun {
		action = audit.MigrateCheck
	}
	patterns := strings.Join(req.Topics, ",")
	details := []slog.Attr{
		slog.String("operation", string(req.Operation)), slog.String("topics", patterns), slog.Bool("force", req.Force),
	}
	if len(req.Accept) > 0 || req.DryRun {
		details = append(details, slog.String("accept", fmt.Sprint(req.Accept)), slog.Bool("dry_run", req.DryRun))
	}
	if req.Source != nil { // Only the addresses are not secret.
		details = append(details, slog.String("source", strings.Join(req.Source.Brokers, ",")))
	}
	who := actorOf(r)
	return func(end migrate.Ending) {
		e := audit.Event{
			Action:   action,
			Actor:    who,
			Resource: audit.Resource{Kind: "topics", Name: patterns},
			Result:   audit.OK,
			Details:  details,
		}
		if end.Err != nil {
			e.Result = migrateResults[end.Stage]
			e.Reason = end.Err.Error()
		}
		if end.Err != nil || action == audit.MigrateCheck || len(end.Topics) == 0 {
			b.o.Audit.Record(e)
			return
		}
		for i := range end.Topics {
			e.Resource = topicResource(end.Topics[i].Name)
			e.More = func() []slog.Attr { return copyDetails(&end.Topics[i]) }
			b.o.Audit.Record(e)
		}
	}
}

// copyDetails tells a restore and a standby from a migration, and has the state in which a request has left the copy.
func copyDetails(t *migrate.Topic) []slog.Attr {
	kind := "migration"
	if t.Backup {
		kind = "restore"
	} else if t.Standby {
		kind = "standby"
	}
	details := []slog.Attr{slog.String("copy", kind), slog.String("state", string(t.State))}
	if t.SourceName != "" {
		details = append(details, slog.String("source_name", t.SourceName))
	}
	return details
}

var migrateResults = map[migrate.Stage]audit.Result{
	migrate.Unauthorized: audit.Denied,
	migrate.NotStarted:   audit.Refused,
	migrate.Ran:          audit.Failed,
	migrate.Interrupted:  audit.Unknown,
}

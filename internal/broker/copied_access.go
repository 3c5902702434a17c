package broker

import (
	"maps"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/security/acl"
	"ottla/internal/security/audit"
	"ottla/internal/security/quota"
	"ottla/internal/storage/catalog"
)

// StoreCopiedACLs adds and removes valid rules for a copy, in one durable step with the entries for
// catalog.TableCopiedAccess. The broker must have the original catalog and an authorizer.
func (b *Broker) StoreCopiedACLs(add, remove []acl.Rule, ledger []catalog.Entry) error {
	if len(add)+len(remove) == 0 {
		return b.o.Catalog.SetEntries(catalog.TableCopiedAccess, ledger)
	}
	b.rules.Lock()
	defer b.rules.Unlock()
	if err := b.storeRules(add, remove, ledger...); err != nil {
		return err
	}
	b.logRules(audit.MigrateACLCreate, add, audit.Copier)
	b.logRules(audit.MigrateACLDelete, remove, audit.Copier)
	return nil
}

// CheckCopiedQuota returns the entity of an entry from the source of a copy, or the reason why the entry is rejected.
func CheckCopiedQuota(e *kmsg.AlterClientQuotasRequestEntry) (entity quota.Entity, reason string) {
	_, reason = quotaRefusal(e)
	if reason != "" {
		return quota.Entity{}, reason
	}
	return entityOfEntry(e), ""
}

// StoreCopiedQuotas is like StoreCopiedACLs, for valid quotas. A value of 0 removes a limit, and the other limits of an
// entity are unchanged.
func (b *Broker) StoreCopiedQuotas(values map[quota.Entity]quota.Limits, ledger []catalog.Entry) error {
	b.quotaChange.Lock()
	defer b.quotaChange.Unlock()
	changed := map[quota.Entity]quota.Limits{}
	for entity := range values {
		// Work on a copy, because the limits in effect must not change before the new ones are durable.
		limits := quota.Limits{}
		maps.Copy(limits, b.o.Quotas.Entities()[entity])
		for key, value := range values[entity] {
			if value == 0 {
				limits.Remove(key)
			} else {
				limits.Set(entity, key, value)
			}
		}
		changed[entity] = limits
	}
	if err := b.storeQuotas(changed, ledger...); err != nil {
		return err
	}
	for entity, limits := range changed {
		b.logQuota(audit.MigrateQuota, entity, limits, audit.Copier)
	}
	return nil
}

package broker

import (
	"fmt"
	"maps"

	"ottla/internal/security/acl"
	"ottla/internal/security/quota"
	"ottla/internal/storage/catalog"
)

// TableChanged applies the controller's changes of users, ACLs or quotas to this broker. It implements
// catalog.Options.OnTable: each key occurs at most once, and after an error nothing has changed. An invalid entry is
// never skipped, because it might be one that denies access.
func (b *Broker) TableChanged(t catalog.Table, entries []catalog.Entry) error {
	switch {
	case t == catalog.TableUsers && b.o.Logins != nil:
		return b.usersChanged(entries)
	case t == catalog.TableACLs && b.o.Rules != nil:
		return b.aclsChanged(entries)
	case t == catalog.TableQuotas:
		return b.quotasChanged(entries)
	}
	return nil
}

func (b *Broker) usersChanged(entries []catalog.Entry) error {
	set := make(map[string]string, len(entries))
	var removed []string
	for _, e := range entries {
		if e.Removed {
			removed = append(removed, e.Key)
		} else {
			set[e.Key] = e.Value
		}
	}
	// A user's entry also specifies whether it is a super user, which the ACL checks must follow.
	setSuperUser := func(name string, super bool) {
		if b.o.Rules != nil {
			b.o.Rules.SetSuperUser(acl.UserType+name, super)
		}
	}
	return b.o.Logins.Update(set, removed, setSuperUser)
}

// aclsChanged changes all ACLs in one call, so that no request is checked against a mix of old and new ones.
func (b *Broker) aclsChanged(entries []catalog.Entry) error {
	var add, remove []acl.Rule
	for _, e := range entries {
		rule, err := acl.ParseKey(e.Key)
		switch {
		case err != nil:
			return fmt.Errorf("failed to parse an ACL in the catalog: %w", err)
		case e.Removed:
			remove = append(remove, rule)
		default:
			add = append(add, rule)
		}
	}
	b.o.Rules.Change(add, remove)
	return nil
}

// quotasChanged relies on the catalog to serialize its calls. It must not take quotaChange, whose holder may be waiting
// for the catalog.
func (b *Broker) quotasChanged(entries []catalog.Entry) error {
	all := maps.Clone(b.o.Quotas.Entities()) // An invalid entry must leave the quotas in effect unchanged.
	for _, e := range entries {
		entity, err := quota.ParseKey(e.Key)
		if err != nil {
			return fmt.Errorf("failed to parse a quota in the catalog: %w", err)
		}
		if e.Removed {
			delete(all, entity)
			continue
		}
		limits, err := quota.ParseLimits(e.Value)
		if err != nil {
			return fmt.Errorf("failed to parse a quota in the catalog: %w", err)
		}
		all[entity] = limits
	}
	b.o.Quotas.Replace(all)
	return nil
}

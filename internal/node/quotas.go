package node

import (
	"fmt"
	"net/netip"
	"time"

	"ottla/internal/security/quota"
	"ottla/internal/storage/catalog"
)

// openQuotas loads the client quotas from the catalog.
func (a *access) openQuotas() error {
	all := map[quota.Entity]quota.Limits{}
	for key, text := range a.catalog.Entries(catalog.TableQuotas) {
		entity, err := quota.ParseKey(key)
		if err == nil {
			all[entity], err = quota.ParseLimits(text)
		}
		if err != nil {
			return fmt.Errorf("failed to parse a quota in the catalog: %w", err)
		}
	}
	a.quotas = quota.NewManager(all)
	return nil
}

// connectionWait returns how long the connection rate quota of an IP address delays a new connection, or 0 if the
// connection is admitted. It implements server.Options.ConnectionWait.
func (a *access) connectionWait(from netip.Addr) time.Duration {
	if wait, admitted := a.quotas.Admit(quota.Client{IP: from.String()}, quota.Connections, 1, time.Now()); !admitted {
		return wait
	}
	return 0
}

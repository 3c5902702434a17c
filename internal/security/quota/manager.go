package quota

import (
	"hash/maphash"
	"maps"
	"sync"
	"sync/atomic"
	"time"
)

// metersMax limits the number of meters. Beyond it, additional clients share one meter per quota key.
const metersMax = 100_000

// Client identifies the client that usage is charged to.
type Client struct {
	User, ClientID, IP string
	// NarrowID is the client id with only its numbers replaced by "*". It is set only for the Births and BirthsTrial
	// quotas, for which ClientID has all its generated parts replaced.
	NarrowID string
}

// Manager holds the current limits and tracks the usage of clients. It is safe for concurrent use.
type Manager struct {
	seed   maphash.Seed
	limits atomic.Pointer[map[Entity]Limits]
	keys   atomic.Pointer[map[string]bool] // quota keys for which at least one limit is set
	mu     struct {
		sync.Mutex
		meters map[meter]usage
		swept  time.Time // when idle meters were last dropped
	}
}

// meter identifies one usage counter: a quota key and the user, client id or address that it is tracked for.
type meter struct {
	key string
	who uint64 // hash of the Client, whose id can be 32 KiB long; 0 for the shared overflow meter
}

// NewManager returns a Manager with the given limits.
func NewManager(all map[Entity]Limits) *Manager {
	m := &Manager{seed: maphash.MakeSeed()}
	m.mu.meters = map[meter]usage{}
	m.Replace(all)
	return m
}

// Replace replaces all limits. If any limit for a quota key changes, the usage of all clients is reset for that key.
func (m *Manager) Replace(all map[Entity]Limits) {
	all = maps.Clone(all)
	if all == nil {
		all = map[Entity]Limits{}
	}
	var before map[Entity]Limits
	if old := m.limits.Load(); old != nil {
		before = *old
	}
	keys := map[string]bool{}
	changed := map[string]bool{}
	for entity, limits := range all {
		for key, limit := range limits {
			keys[key] = true
			changed[key] = changed[key] || before[entity][key] != limit
		}
	}
	// The first loop cannot see the limits that were removed.
	for entity, limits := range before {
		for key, limit := range limits {
			changed[key] = changed[key] || all[entity][key] != limit
		}
	}
	m.limits.Store(&all)
	m.keys.Store(&keys)
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.mu.meters, func(id meter, _ usage) bool { return changed[id.key] })
}

// Entities returns the current limits.
func (m *Manager) Entities() map[Entity]Limits { return *m.limits.Load() }

// Has reports whether any entity has a limit for key. If not, usage for that key need not be counted.
func (m *Manager) Has(key string) bool { return (*m.keys.Load())[key] }

// find returns the limit that applies to a client, and the identity under which its usage is tracked. It follows
// Kafka's precedence (ClientQuotaManager): the most specific user wins, and then the most specific client id.
func (m *Manager) find(c Client, key string) (limit float64, who Client, found bool) {
	all := *m.limits.Load()
	if key == Connections {
		for _, ip := range []Name{{Text: c.IP}, {Default: true}} {
			limit, found = all[Entity{IP: ip}][key]
			if found {
				return limit, Client{IP: c.IP}, true
			}
		}
		return 0, Client{}, false
	}
	user := Name{Text: c.User}
	client := Name{Text: c.ClientID}
	every := Name{Default: true}
	for _, e := range [...]Entity{
		{User: user, ClientID: client}, {User: user, ClientID: every}, {User: user},
		{User: every, ClientID: client}, {User: every, ClientID: every}, {User: every},
		{ClientID: client}, {ClientID: every},
	} {
		who = Client{}
		if c.NarrowID != "" && e.ClientID == client {
			limit, who, found = findFolded(all, e, c, key)
		} else {
			limit, found = all[e][key]
			countsByNarrowID := e.ClientID.Default && c.NarrowID != "" && all[e][key+wideSuffix] == 0
			if countsByNarrowID {
				who.NarrowID = c.NarrowID
			} else if e.ClientID.Given() {
				who.ClientID = c.ClientID
			}
		}
		if !found {
			continue
		}
		// Usage is tracked by the parts that the entity has, so all users share a quota on a client id alone.
		if e.User.Given() {
			who.User = c.User
		}
		return limit, who, true
	}
	return 0, Client{}, false
}

// Empty reports whether no limits are set.
func (m *Manager) Empty() bool { return len(*m.limits.Load()) == 0 }

// Limited reports whether a limit for key applies to the client.
func (m *Manager) Limited(c Client, key string) bool {
	_, found := m.Limit(c, key)
	return found
}

// Limit returns the limit that applies to a client, if there is one.
func (m *Manager) Limit(c Client, key string) (limit float64, found bool) {
	if m.Has(key) {
		limit, _, found = m.find(c, key)
	}
	return limit, found
}

// Count charges an amount to the client's quota, and returns how long the client must wait.
func (m *Manager) Count(c Client, key string, amount float64, now time.Time) time.Duration {
	wait, _ := m.charge(c, key, amount, false, now)
	return wait
}

// Admit is like Count, but charges nothing and returns false if the client is still over its quota from earlier usage.
// The decision does not depend on amount, so even an operation that exceeds the limit by itself can be admitted.
func (m *Manager) Admit(c Client, key string, amount float64, now time.Time) (wait time.Duration, admitted bool) {
	return m.charge(c, key, amount, true, now)
}

// charge adds an amount to the client's meter for key. It implements Count and Admit.
func (m *Manager) charge(c Client, key string, amount float64, mayReject bool, now time.Time) (time.Duration, bool) {
	if !m.Has(key) {
		return 0, true
	}
	limit, who, found := m.find(c, key)
	if !found {
		return 0, true
	}
	id := meter{key, maphash.Comparable(m.seed, who)}
	r := ruleOf(key, limit)
	m.mu.Lock()
	defer m.mu.Unlock()
	u, known := m.mu.meters[id]
	if !known && len(m.mu.meters) >= metersMax {
		m.sweepLocked(now)
		if len(m.mu.meters) >= metersMax {
			id.who = 0 // the shared overflow meter
			u = m.mu.meters[id]
		}
	}
	if debt := u.debt(r, now); mayReject && debt >= waitMin {
		return min(debt, r.waitMax), false
	}
	debt := u.charge(r, cost(amount, limit), now)
	m.mu.meters[id] = u
	if debt < waitMin {
		return 0, true
	}
	return min(debt, r.waitMax), true
}

// sweepLocked drops the meters of clients that have regained their full allowance. It runs at most once a second.
func (m *Manager) sweepLocked(now time.Time) {
	if now.Sub(m.mu.swept) < time.Second {
		return
	}
	m.mu.swept = now
	maps.DeleteFunc(m.mu.meters, func(id meter, u usage) bool { return now.Sub(u.paid) > ruleOf(id.key, 1).burst })
}

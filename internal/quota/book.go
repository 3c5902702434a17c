package quota

import (
	"hash/maphash"
	"maps"
	"sync"
	"sync/atomic"
	"time"
)

// metersMax bounds the meters: of more clients the rest shares one for each limit.
const metersMax = 100_000

// Client is who does something.
type Client struct {
	User, ClientID, IP string
	// NarrowID is set for the limits on births, for which ClientID is folded. It has only its numbers folded.
	NarrowID string
}

// Book has the limits in force, and the meters. It is safe for concurrent use.
type Book struct {
	seed   maphash.Seed
	limits atomic.Pointer[map[Entity]Limits]
	keys   atomic.Pointer[map[string]bool] // of which there is any
	mu     struct {
		sync.Mutex
		meters map[meter]usage
		swept  time.Time // when those that say nothing were dropped last
	}
}

// meter is what a limit counts for: one user, one client id, or both.
type meter struct {
	key string
	who uint64 // a hash of the Client, whose id can have 32 KiB; 0: all that have found no room
}

// NewBook returns a book with some limits.
func NewBook(all map[Entity]Limits) *Book {
	b := &Book{seed: maphash.MakeSeed()}
	b.mu.meters = map[meter]usage{}
	b.Replace(all)
	return b
}

// Replace puts other limits in force. What was done before does not count against a key of which any limit has changed.
func (b *Book) Replace(all map[Entity]Limits) {
	if all = maps.Clone(all); all == nil {
		all = map[Entity]Limits{}
	}
	var before map[Entity]Limits
	if old := b.limits.Load(); old != nil {
		before = *old
	}
	keys, changed := map[string]bool{}, map[string]bool{}
	for entity, limits := range all {
		for key, limit := range limits {
			keys[key], changed[key] = true, changed[key] || before[entity][key] != limit
		}
	}
	for entity, limits := range before {
		for key, limit := range limits {
			changed[key] = changed[key] || all[entity][key] != limit
		}
	}
	b.limits.Store(&all)
	b.keys.Store(&keys)
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.mu.meters, func(m meter, _ usage) bool { return changed[m.key] })
}

// Entities returns the limits in force.
func (b *Book) Entities() map[Entity]Limits { return *b.limits.Load() }

// Has says whether anybody has a limit of this key: if not, nothing needs to be counted.
func (b *Book) Has(key string) bool { return (*b.keys.Load())[key] }

// find returns the limit that counts for a client, and for whom it is counted, by Kafka's order (ClientQuotaManager): the more is said of the user the better,
// then the more is said of the client id.
func (b *Book) find(c Client, key string) (limit float64, who Client, found bool) {
	all := *b.limits.Load()
	if key == Connections {
		for _, ip := range []Name{{Text: c.IP}, {Default: true}} {
			if limit, found = all[Entity{IP: ip}][key]; found {
				return limit, Client{IP: c.IP}, true
			}
		}
		return 0, Client{}, false
	}
	user, client, every := Name{Text: c.User}, Name{Text: c.ClientID}, Name{Default: true}
	for _, e := range [...]Entity{
		{User: user, ClientID: client}, {User: user, ClientID: every}, {User: user},
		{User: every, ClientID: client}, {User: every, ClientID: every}, {User: every},
		{ClientID: client}, {ClientID: every},
	} {
		who = Client{}
		if c.NarrowID != "" && e.ClientID == client {
			limit, who, found = findFolded(all, e, c, key)
		} else if limit, found = all[e][key]; e.ClientID.Given() {
			who.ClientID = c.ClientID
		}
		if !found {
			continue
		}
		if e.User.Given() {
			who.User = c.User
		}
		return limit, who, true
	}
	return 0, Client{}, false
}

// Empty says that nobody has a limit.
func (b *Book) Empty() bool { return len(*b.limits.Load()) == 0 }

// Limited says whether a client has a limit of this key.
func (b *Book) Limited(c Client, key string) bool {
	_, found := b.Limit(c, key)
	return found
}

// Limit returns the limit that applies to a client, if there is one.
func (b *Book) Limit(c Client, key string) (limit float64, found bool) {
	if b.Has(key) {
		limit, _, found = b.find(c, key)
	}
	return limit, found
}

// Count notes that a client has done so much, and returns for how long it has to wait now.
func (b *Book) Count(c Client, key string, amount float64, now time.Time) time.Duration {
	wait, _ := b.charge(c, key, amount, false, now)
	return wait
}

// Admit is like Count, but charges nothing and reports false if the client still has to wait for its earlier usage. The
// amount plays no part in the decision, so that one above the limit is admitted too.
func (b *Book) Admit(c Client, key string, amount float64, now time.Time) (wait time.Duration, admitted bool) {
	return b.charge(c, key, amount, true, now)
}

// charge adds an amount to the client's meter of a key.
func (b *Book) charge(c Client, key string, amount float64, mayReject bool, now time.Time) (time.Duration, bool) {
	if !b.Has(key) {
		return 0, true
	}
	limit, who, found := b.find(c, key)
	if !found {
		return 0, true
	}
	m, r := meter{key, maphash.Comparable(b.seed, who)}, ruleOf(key, limit)
	b.mu.Lock()
	defer b.mu.Unlock()
	u, known := b.mu.meters[m]
	if !known && len(b.mu.meters) >= metersMax {
		b.forgetLocked(now)
		if len(b.mu.meters) >= metersMax {
			m.who = 0
			u = b.mu.meters[m]
		}
	}
	if debt := u.debt(r, now); mayReject && debt >= waitMin {
		return min(debt, r.waitMax), false
	}
	debt := u.charge(r, cost(amount, limit), now)
	if b.mu.meters[m] = u; debt < waitMin {
		return 0, true
	}
	return min(debt, r.waitMax), true
}

// forgetLocked drops the meters that say nothing any more, once a second.
func (b *Book) forgetLocked(now time.Time) {
	if now.Sub(b.mu.swept) < time.Second {
		return
	}
	b.mu.swept = now
	maps.DeleteFunc(b.mu.meters, func(m meter, u usage) bool { return now.Sub(u.paid) > ruleOf(m.key, 1).burst })
}

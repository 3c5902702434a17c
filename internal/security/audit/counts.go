package audit

import (
	"hash/maphash"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"time"
)

// All events other than successful changes and reads can arrive in floods, and so can the changes that have a Limit.
// Within a window, the first events of each kind are listed, and the others are counted. Every event is either listed
// or in exactly one count.
//
// Each pair of an action and a result has separate limits, so a flood of one displaces no other.
const (
	// window is how long events are counted before their number is written.
	window = time.Minute
	// attemptKindsMax limits the kinds of unsuccessful changes and reads, and attemptsListedMax the listed events of
	// each kind. That is more than 1, so that each attempt of a person has a line.
	attemptKindsMax   = 100
	attemptsListedMax = 10
	// routineKindsMax limits the kinds of denials, of successful logins and of other routine events.
	routineKindsMax = 1000
	// failedLoginKindsMax limits the kinds of failed logins, which are warnings.
	failedLoginKindsMax = 45
	// sendersMax limits the senders by which events of further kinds are counted. The rest have one count.
	sendersMax = 45
)

// Limit bounds the lines of a successful change that looks like the ordinary work of applications. The zero value
// lists every one.
type Limit struct {
	pool  pool
	scope uint64 // events that differ in it are of different kinds
}

// pool separates limits, so that applications cannot displace the events of administrators.
type pool uint8

const (
	unlimited pool = iota
	tools
	firstCommits
)

// ToolLimit returns the limit for a change that only its client id attributes to an administrator's tool. For a reset,
// scope is a hash of the partitions, so that a script that resets them one by one has a line for each.
func ToolLimit(scope uint64) Limit { return Limit{tools, scope} }

// CommitLimit returns the limit for a commit that may be a reset, or the work of an application.
func CommitLimit() Limit { return Limit{pool: firstCommits} }

// precision specifies what the events of one count have in common.
type precision uint8

const (
	sameKind precision = iota
	sameSender
	sameAction
)

// budget identifies the counts that share a limit.
type budget struct {
	action *Action
	result Result
	pool   pool
	precision
}

// countKey has a hash in place of names, which can be long.
type countKey struct {
	budget
	host netip.Addr
	hash uint64
}

type count struct {
	countKey
	event           Event // the common fields, bounded and copied
	listed, omitted int
}

// counts is the state of the current window.
type counts struct {
	mu     sync.Mutex
	closed bool
	end    *time.Timer // nil if no window is open
	byKey  map[countKey]*count
	all    []*count // in the order of their first events
	used   map[budget]int
}

var seed = maphash.MakeSeed()

func (e *Event) isFailedLogin() bool { return e.Action.class == login && e.Result != OK }

// limits returns how many kinds of events like e a window tells apart, and how many events of each kind it lists.
func (e *Event) limits() (kinds, listed int) {
	switch {
	case e.Limit.pool != unlimited:
		return routineKindsMax, attemptsListedMax
	case e.Action.class == notable:
		return attemptKindsMax, attemptsListedMax
	case e.isFailedLogin():
		return failedLoginKindsMax, 1
	}
	return routineKindsMax, 1
}

// common returns the fields that the events of a count share. The client id is not among them, because many clients
// generate one for each connection.
func (e *Event) common(p precision) Event {
	out := Event{Action: e.Action, Result: e.Result}
	switch {
	case p == sameKind:
		out.Principal = e.Principal
		out.Resource = e.Resource
		out.Error = e.Error
		out.Details = e.Details
		out.Limit = e.Limit
	case p == sameSender && !e.isFailedLogin(): // A client that guesses passwords invents its names.
		out.Principal = e.Principal
	}
	return out
}

func (e *Event) key(p precision) countKey {
	key := countKey{budget: budget{e.Action, e.Result, e.Limit.pool, p}}
	common := e.common(p)
	if p != sameAction {
		key.host = e.Address.Addr()
	}
	names := [...]string{common.Principal, common.Resource.Kind, common.Resource.Name, common.Error}
	key.hash = maphash.Comparable(seed, names)
	key.hash += common.Limit.scope
	for _, a := range common.Details {
		key.hash = maphash.Comparable(seed, [...]uint64{key.hash, maphash.String(seed, a.Value.String())})
	}
	return key
}

// kept returns a copy of common that refers to none of its strings, which may be parts of a large request.
func kept(common Event) Event {
	own := func(s string) string { return strings.Clone(s[:min(len(s), nameBytesMax)]) }
	common.Principal = own(common.Principal)
	common.Resource.Name = own(common.Resource.Name)
	details := make([]slog.Attr, len(common.Details))
	for i, a := range common.Details {
		details[i] = a
		if a.Value.Kind() == slog.KindString {
			details[i].Value = slog.StringValue(own(a.Value.String()))
		}
	}
	common.Details = details
	return common
}

// admit reports whether to list an event. Otherwise it counts it.
func (t *Trail) admit(e *Event) bool {
	if t == nil {
		return false
	}
	if e.Action.class == notable && e.Result == OK && e.Limit.pool == unlimited {
		return true
	}
	kinds, listed := e.limits()
	c := &t.counts
	c.mu.Lock()
	defer c.mu.Unlock()
	// After Close, no count would be written, so each event is listed.
	if c.closed {
		return true
	}
	if c.end == nil {
		c.byKey = map[countKey]*count{}
		c.used = map[budget]int{}
		c.end = time.AfterFunc(window, t.flush)
	}
	n := c.findLocked(e, sameKind, kinds)
	if n != nil && n.listed < listed {
		n.listed++
		return true
	}
	// If there are too many kinds, the event is counted by its sender, or else by its action. That has only one key in
	// its budget, so it always succeeds.
	if n == nil {
		n = c.findLocked(e, sameSender, sendersMax)
	}
	if n == nil {
		n = c.findLocked(e, sameAction, 1)
	}
	n.omitted++
	return false
}

// findLocked returns the count of an event, and adds it if necessary. It returns nil if that would exceed the limit.
func (c *counts) findLocked(e *Event, p precision, limit int) *count {
	key := e.key(p)
	n := c.byKey[key]
	if n == nil && c.used[key.budget] < limit {
		n = &count{countKey: key, event: kept(e.common(p))}
		c.byKey[key] = n
		c.all = append(c.all, n)
		c.used[key.budget]++
	}
	return n
}

// flush writes the counts, and closes the window. It holds the lock, so that Close waits for a flush in progress.
func (t *Trail) flush() {
	c := &t.counts
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.end == nil {
		return
	}
	c.end.Stop()
	for _, n := range c.all {
		if n.omitted > 0 {
			t.writeCount(n)
		}
	}
	c.end = nil
	c.byKey = nil
	c.all = nil
	c.used = nil
}

func (t *Trail) writeCount(n *count) {
	address := ""
	if n.host.IsValid() {
		address = n.host.String()
	}
	attrs := append([]slog.Attr{slog.Int("times", n.omitted), slog.Duration("within", window)}, n.event.Details...)
	attrs = append(attrs, n.event.fields(address)...)
	switch warns := n.event.isFailedLogin(); {
	case warns && n.precision == sameKind:
		t.warn("login failed again", attrs)
	case warns && n.precision == sameSender:
		t.warn("more logins from this address failed; too many user names to list", attrs)
	case warns:
		t.warn("more logins failed; too many addresses to list", attrs)
	case n.precision == sameKind:
		t.notice("an event was repeated", attrs)
	case n.precision == sameSender:
		t.notice("more events from this client; too many to list", attrs)
	default:
		t.notice("more events; too many clients to list", attrs)
	}
}

package sim

import (
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// The ledger is the one model of the simulated clusters. It records what was requested and acknowledged, what the
// operator asked to remove, and which losses Ottla reported. It knows nothing of Ottla's mechanisms.
//
//	ledger_test.go          the rules, changes and records
//	ledger_topics_test.go   topics, and what may remove their records
//	ledger_values_test.go   offsets, settings, ACLs and schemas
//	ledger_queues_test.go   the jobs of share groups
//	ledger_losses_test.go   reported losses, restores and switches
//	ledger_client_test.go   a client that keeps the ledger
//	ledger_read_test.go     a consumer
//	ledger_audit_test.go    the comparison of records
//	ledger_erasure_test.go  the search for marks, and what is due for removal

// ledgerRule is a promise to users.
type ledgerRule int

const (
	ruleVanishes ledgerRule = iota + 1
	ruleReturns
	ruleErased
	ruleRefusal
	ruleClaim
	ruleWayOut
	ruleBudget
)

var ledgerRules = map[ledgerRule]string{
	ruleVanishes: "nothing vanishes in silence",
	ruleReturns:  "nothing returns in silence",
	ruleErased:   "erased means gone",
	ruleRefusal:  "a refusal has no effect",
	ruleClaim:    "each claim is true",
	ruleWayOut:   "there is a way out",
	ruleBudget:   "budgets hold",
}

// violation is an error that breaks a rule.
type violation struct {
	rule ledgerRule
	text string
}

func (v violation) Error() string {
	return fmt.Sprintf("rule %d, %s: %s", v.rule, ledgerRules[v.rule], v.text)
}

func (r ledgerRule) broken(format string, args ...any) error {
	return violation{r, fmt.Sprintf(format, args...)}
}

// ledger is safe for concurrent use.
type ledger struct {
	c *simCluster // the primary; it changes only while no client runs

	violated atomic.Pointer[violation] // the first that was reported

	// These are called for each request to create or delete a topic. They change only while no client runs.
	creationHooks, deletionHooks []func(*ledgerTopic, *ledgerChange)

	clockMu sync.Mutex
	latest  time.Time // the last result of now

	mu      sync.Mutex
	records []*ledgerRecord // by their numbers
	values  []*ledgerValue
	changes []*ledgerChange
	queues  []*ledgerQueue
	settled []time.Time // the end of each audit at rest
	rewound time.Time   // when the primary, or a topic, last returned to a copy
	// disrupted is the last event that may cost a running producer its state, such as a deletion or a reported loss.
	disrupted          time.Time
	disruptedAll       time.Time // the last of those events that was not a deletion in one topic
	restored           time.Time // the last return of everything to an older copy
	compacted, expired int       // how many records an audit has found removed for these reasons
}

// now returns a later time at each call. It orders events between which the fake clock has not advanced.
func (l *ledger) now() time.Time {
	l.clockMu.Lock()
	defer l.clockMu.Unlock()
	l.latest = l.latest.Add(time.Nanosecond)
	if time.Now().After(l.latest) {
		l.latest = time.Now()
	}
	return l.latest
}

// report fails the test if err is the first error. Later ones are mostly its consequences. An error that names no rule
// is a request that has failed although it must succeed.
func (l *ledger) report(what string, err error) {
	if err == nil || l.c.t.Failed() {
		return
	}
	var v violation
	if !errors.As(err, &v) {
		v = violation{ruleWayOut, err.Error()}
		err = v
	}
	l.violated.CompareAndSwap(nil, &violation{v.rule, what + ": " + v.text})
	l.c.note("FAILURE: %s: %v", what, err)
	l.c.t.Errorf("%s: %v", what, err)
}

// txnFate is the state of a change as its client knows it.
type txnFate string

const (
	fateOpen      txnFate = "open"
	fateUnknown   txnFate = "of unknown outcome"
	fateCommitted txnFate = "committed"
	fateAborted   txnFate = "aborted"
	fateRefused   txnFate = "refused"
)

// ledgerChange is a transaction, or a request that changes anything but the end of a log. Guarded by ledger.mu.
type ledgerChange struct {
	to   simRoute // the coordinator that makes it durable
	fate txnFate
	sent time.Time
	// ended is when the client learned the outcome. For an unknown outcome it is the end of the next audit at rest,
	// after which the change must no longer take effect. It is zero until then.
	ended time.Time
	// excused is set if a reported loss covers the change. It may then have taken effect in part.
	excused bool
	// whenCommitted is called once, under ledger.mu.
	whenCommitted func()
}

// send enters a request just before it is sent. Its outcome is unknown until decide or conclude.
func (l *ledger) send(to simRoute) *ledgerChange {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sendLocked(to)
}

func (l *ledger) sendLocked(to simRoute) *ledgerChange {
	change := &ledgerChange{to: to, fate: fateUnknown, sent: l.now()}
	l.changes = append(l.changes, change)
	return change
}

func (l *ledger) openTransaction(id string) *ledgerChange {
	txn := l.send(toTransaction(id))
	l.decide(txn, fateOpen)
	return txn
}

func (l *ledger) decide(change *ledgerChange, fate txnFate) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.decideLocked(change, fate)
}

func (l *ledger) decideLocked(change *ledgerChange, fate txnFate) {
	change.fate = fate
	if fate != fateOpen && fate != fateUnknown {
		change.ended = l.now()
	}
	if fate == fateCommitted && change.whenCommitted != nil {
		change.whenCommitted()
		change.whenCommitted = nil
	}
}

// conclude enters the result of a request that the client may have repeated. An earlier attempt can have taken effect,
// so an error leaves the outcome unknown.
func (l *ledger) conclude(change *ledgerChange, err error) {
	if err == nil {
		l.decide(change, fateCommitted)
	}
}

// mayTakeEffect reports whether the change has taken effect, or still can.
func (c *ledgerChange) mayTakeEffect() bool { return c.fate == fateCommitted || c.fate == fateUnknown }

// heldAt reports whether the change was acknowledged by t, and no reported loss covers it.
func (c *ledgerChange) heldAt(t time.Time) bool {
	return c.fate == fateCommitted && !c.excused && !c.ended.After(t)
}

// A mark is markPrefix, six digits and markSuffix. In an object, a checksum may interrupt a mark. The suffix is as long
// as a checksum, so that one which starts with a digit cannot turn the mark into another.
const (
	markPrefix, markSuffix = "~marked~", "~end"
	markBytes              = len(markPrefix) + 6 + len(markSuffix)
)

// numberHeader has the number of a record, by which a consumer also recognises a tombstone.
const numberHeader = "n"

// ledgerRecord is a record that a producer has sent. Its sender may set key, tombstone and timestamp before that. All
// other fields are guarded by ledger.mu.
type ledgerRecord struct {
	place     ledgerPlace
	number    int
	key       string
	tombstone bool
	hasty     bool // it is sent with acks=1
	timestamp time.Time
	producer  int64
	txn       *ledgerChange // nil outside a transaction
	created   time.Time

	offset  int64     // -1 until it is acknowledged or read
	stored  time.Time // when that was
	refused bool      // its only attempt got a final error
	excused bool      // a reported loss covers it, so it may be absent or at another offset
	// gone is when its removal was acknowledged, or when it was first found absent. That is never too early.
	gone time.Time
	// keptUntil is set if the record was surely stored until the operator's request that removed it.
	keptUntil time.Time
	seen      time.Time // when an audit at rest last read it, unless the topic has returned to a copy since
	revived   time.Time // when an audit at rest first read it after a restore had undone its removal
}

func (r *ledgerRecord) mark() string {
	return fmt.Sprintf("%s%06d%s", markPrefix, r.number, markSuffix)
}

// value has the mark twice, because a checksum or the end of an object may divide one.
func (r *ledgerRecord) value() []byte {
	if r.tombstone {
		return nil
	}
	return []byte(r.mark() + " " + r.mark())
}

func (r *ledgerRecord) String() string {
	kind := "record"
	if r.tombstone {
		kind = "tombstone"
	}
	return fmt.Sprintf("%s %d (%v, key %s, offset %d, producer %d, sent at %s, %s)",
		kind, r.number, r.place, r.key, r.offset, r.producer, clockTime(r.created), r.state())
}

// clockTime has the day of the simulation, and the time as the brokers' log has it.
func clockTime(t time.Time) string {
	start := historyStart
	if t.Before(start) {
		start = time.Date(2000, time.January, 1, 0, 0, 0, 0, time.UTC) // of a test that is no history
	}
	return fmt.Sprintf("day %d %s", 1+t.Sub(start)/day, t.UTC().Format("15:04:05.000"))
}

func (r *ledgerRecord) state() txnFate {
	switch {
	case r.refused:
		return fateRefused
	case r.txn == nil:
		return fateCommitted
	}
	return r.txn.fate
}

// heldAt reports whether the record was acknowledged and committed by t, and no reported loss covers it.
func (r *ledgerRecord) heldAt(t time.Time) bool {
	acknowledged := r.offset >= 0 && !r.stored.After(t) && !r.excused
	return acknowledged && (r.txn == nil || r.txn.heldAt(t))
}

// add enters a record just before it is sent.
func (l *ledger) add(p ledgerPlace, producer int64, txn *ledgerChange) *ledgerRecord {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := len(l.records)
	r := &ledgerRecord{
		place: p, number: n, key: strconv.Itoa(n % 4), timestamp: time.Now(),
		producer: producer, txn: txn, created: l.now(), offset: -1,
	}
	l.records = append(l.records, r)
	p.topic.records = append(p.topic.records, r)
	return r
}

func (l *ledger) acknowledge(r *ledgerRecord, offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	moved := r.offset >= 0 && r.offset != offset && !r.mayHaveMoved()
	if offset < 0 || moved {
		l.report("produce", ruleVanishes.broken("%v is acknowledged with offset %d", r, offset))
	}
	if r.offset != offset {
		r.offset, r.stored = offset, l.now()
	}
}

// mayHaveMoved reports whether a retry may have stored the record again, because its first copy no longer exists.
func (r *ledgerRecord) mayHaveMoved() bool { return r.excused || r.mayBeDeleted() }

// disrupt notes an event after which a running producer may get a final error.
func (l *ledger) disrupt() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.disruptLocked(l.now())
}

func (l *ledger) disruptLocked(at time.Time) { l.disrupted, l.disruptedAll = at, at }

// isTopicDisruptedSince is like isDisruptedSince, but ignores the deletions in other topics than t, which may be nil.
func (l *ledger) isTopicDisruptedSince(t *ledgerTopic, since time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.disruptedAll.After(since) || (t != nil && t.disrupted.After(since))
}

// settle is called after an audit of everything at rest. What has not happened by then must not happen later.
func (l *ledger) settle(topics []*ledgerTopic) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now()
	l.settled = append(l.settled, now)
	for _, change := range l.changes {
		if change.fate == fateUnknown && change.ended.IsZero() {
			change.ended = now
		}
	}
	for _, t := range topics {
		t.settle(now)
	}
}

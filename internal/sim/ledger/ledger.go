package ledger

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/sim/world"
)

// Rule is a promise to users.
type Rule int

// docs/internals/histories.md explains the rules.
const (
	RuleVanishes Rule = iota + 1
	RuleReturns
	ruleErased
	RuleRefusal
	RuleClaim
	RuleWayOut
	RuleBudget
	RuleResume
	RuleOperator
	RuleQuiet
)

// Rules has the words for each rule.
var Rules = map[Rule]string{
	RuleVanishes: "nothing vanishes in silence",
	RuleReturns:  "nothing returns in silence",
	ruleErased:   "erased means gone",
	RuleRefusal:  "a refusal has no effect",
	RuleClaim:    "each claim is true",
	RuleWayOut:   "there is a way out",
	RuleBudget:   "budgets hold",
	RuleResume:   "applications resume as they are",
	RuleOperator: "the operator knows only what is printed",
	RuleQuiet:    "while nothing is wrong, nothing warns",
}

// Violation is an error that breaks a rule.
type Violation struct {
	Rule Rule
	Text string
}

func (v Violation) Error() string {
	return fmt.Sprintf("rule %d, %s: %s", v.Rule, Rules[v.Rule], v.Text)
}

// Broken returns a Violation of the rule.
func (r Rule) Broken(format string, args ...any) error {
	return Violation{r, fmt.Sprintf(format, args...)}
}

// Ledger is safe for concurrent use.
type Ledger struct {
	C *world.Cluster // the primary; it changes only while no client runs

	Violated atomic.Pointer[Violation] // the first that was reported

	// These are called for each request to create or delete a topic. They change only while no client runs.
	CreationHooks, DeletionHooks []func(*Topic, *Change)

	// Codecs are those that the producers use in turn. If set, topics may compress too. It changes like the hooks.
	Codecs []int8

	// OffsetRetention is offsets.retention.minutes, or 0 if no offset may expire. It is set before the first commit.
	OffsetRetention time.Duration

	clockMu sync.Mutex
	latest  time.Time // the last result of Now

	Mu      sync.Mutex
	Records []*Record // by their numbers
	values  []*Value
	changes []*Change
	queues  []*Queue
	last    lastBatches
	settled []time.Time // the end of each audit at rest
	Rewound time.Time   // when the primary, or a topic, last returned to a copy
	// Disrupted is the last event that may cost any running producer its state, such as a reported loss.
	Disrupted          time.Time
	deletions          map[string][]*Removal // the requests to delete each topic, by its name
	Restored           time.Time             // the last return of everything to an older copy
	Compacted, Expired int                   // how many records an audit has found removed for these reasons
}

// Now returns a later time at each call. It orders events between which the fake clock has not advanced.
func (l *Ledger) Now() time.Time {
	l.clockMu.Lock()
	defer l.clockMu.Unlock()
	l.latest = l.latest.Add(time.Nanosecond)
	if time.Now().After(l.latest) {
		l.latest = time.Now()
	}
	return l.latest
}

// Report fails the test if err is the first error. Later ones are mostly its consequences. An error that names no rule
// is a request that has failed although it must succeed.
func (l *Ledger) Report(what string, err error) {
	if err == nil || l.C.T.Failed() {
		return
	}
	var v Violation
	if !errors.As(err, &v) {
		v = Violation{RuleWayOut, err.Error()}
		err = v
	}
	l.Violated.CompareAndSwap(nil, &Violation{v.Rule, what + ": " + v.Text})
	l.C.Note("FAILURE: %s: %v", what, err)
	l.C.T.Errorf("%s: %v", what, err)
}

// TxnFate is the state of a change as its client knows it.
type TxnFate string

const (
	FateOpen      TxnFate = "open"
	FateUnknown   TxnFate = "of unknown outcome"
	FateCommitted TxnFate = "committed"
	FateAborted   TxnFate = "aborted"
	FateRefused   TxnFate = "refused"
)

// Change is a transaction, or a request that changes anything but the end of a log. Guarded by Ledger.Mu.
type Change struct {
	To   world.Route // the coordinator that makes it durable
	Fate TxnFate
	Sent time.Time
	// ended is when the client learned the outcome. For an unknown outcome it is the end of the next audit at rest,
	// after which the change must no longer take effect. It is zero until then.
	ended time.Time
	// timeout is that of a transaction. It starts with the first write.
	timeout time.Duration
	// Excused is set if a reported loss covers the change. It may then have taken effect in part.
	Excused bool
	excuse  *Excuse // why, or nil if a test has set Excused itself
	// WhenCommitted is called once, under Ledger.Mu.
	WhenCommitted func()
}

// Send enters a request just before it is sent. Its outcome is unknown until Decide or Conclude.
func (l *Ledger) Send(to world.Route) *Change {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	return l.sendLocked(to)
}

func (l *Ledger) sendLocked(to world.Route) *Change {
	change := &Change{To: to, Fate: FateUnknown, Sent: l.Now()}
	l.changes = append(l.changes, change)
	return change
}

func (l *Ledger) openTransaction(id string, timeout time.Duration) *Change {
	txn := l.Send(world.ToTransaction(id))
	l.Mu.Lock()
	defer l.Mu.Unlock()
	txn.timeout = timeout
	l.decideLocked(txn, FateOpen)
	return txn
}

// Decide enters the outcome of a change.
func (l *Ledger) Decide(change *Change, fate TxnFate) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	l.decideLocked(change, fate)
}

func (l *Ledger) decideLocked(change *Change, fate TxnFate) {
	change.Fate = fate
	if fate != FateOpen && fate != FateUnknown {
		change.ended = l.Now()
	}
	if fate == FateCommitted && change.WhenCommitted != nil {
		change.WhenCommitted()
		change.WhenCommitted = nil
	}
}

// Conclude enters the result of a request that the client may have repeated. An earlier attempt can have taken effect,
// so an error leaves the outcome unknown.
func (l *Ledger) Conclude(change *Change, err error) {
	if err == nil {
		l.Decide(change, FateCommitted)
	}
}

// MayTakeEffect reports whether the change has taken effect, or still can.
func (c *Change) MayTakeEffect() bool { return c.Fate == FateCommitted || c.Fate == FateUnknown }

// heldAt reports whether the change was acknowledged by t, and no reported loss covers it.
func (c *Change) heldAt(t time.Time) bool {
	return c.Fate == FateCommitted && !c.Excused && !c.ended.After(t)
}

// A mark is markPrefix, six digits and markSuffix. In an object, a checksum may interrupt a mark. The suffix is as long
// as a checksum, so that one which starts with a digit cannot turn the mark into another.
const (
	markPrefix = "~marked~"
	markSuffix = "~end"
	markBytes  = len(markPrefix) + 6 + len(markSuffix)
)

// NumberHeader has the number of a record, by which a consumer also recognises a tombstone.
const NumberHeader = "n"

// Record is a record that a producer has sent. Its sender may set Key, Tombstone and Timestamp before that. All
// other fields are guarded by Ledger.Mu.
type Record struct {
	Place     Place
	Number    int
	Key       string
	Tombstone bool
	Hasty     bool // it is sent with acks=1
	Timestamp time.Time
	producer  int64
	Txn       *Change // nil outside a transaction
	Created   time.Time
	bytes     int // its share of the most that its batch takes in a log

	Offset  int64     // -1 until it is acknowledged or read
	Stored  time.Time // when that was
	Refused bool      // its only attempt got a final error
	Excused bool      // a reported loss covers it, so it may be absent or at another offset
	excuse  *Excuse   // why, or nil if it was never acknowledged, or a test has set Excused itself
	// Gone is when its removal was acknowledged, or when it was first found absent. That is never too early.
	Gone time.Time
	// keptUntil is set if the record was surely stored until the operator's request that removed it.
	keptUntil  time.Time
	returnedBy *Excuse   // why it may be back although it was gone, until an audit at rest finds out
	acked      time.Time // when a producer last got its present offset, or zero
	cut        time.Time // set with Excused if the log may have lost its end, but not before this time
	seen       time.Time // when an audit at rest last read it, unless the topic has returned to a copy since
	revived    time.Time // when an audit at rest first read it after a restore had undone its removal
	lost       time.Time // equals Gone if only a reported loss or a restore explains its absence
	// leftTxn is set when Txn is cleared after a loss. A copy from before the marker still hides the record.
	leftTxn bool
	// absences are the times in which the log continued without the record, until a restore brought it back.
	absences []absence
}

func (r *Record) mark() string {
	return fmt.Sprintf("%s%06d%s", markPrefix, r.Number, markSuffix)
}

// value has the mark twice, because a checksum or the end of an object may divide one.
func (r *Record) value() []byte {
	if r.Tombstone {
		return nil
	}
	return []byte(r.mark() + " " + r.mark())
}

func (r *Record) String() string {
	kind := "record"
	if r.Tombstone {
		kind = "tombstone"
	}
	return fmt.Sprintf("%s %d (%v, key %s, offset %d, producer %d, sent at %s, %s)",
		kind, r.Number, r.Place, r.Key, r.Offset, r.producer, ClockTime(r.Created), r.State())
}

// ClockTime has the day of the simulation, and the time as the brokers' log has it.
func ClockTime(t time.Time) string {
	start := world.HistoryStart
	if t.Before(start) {
		start = time.Date(2000, time.January, 1, 0, 0, 0, 0, time.UTC) // of a test that is no history
	}
	return fmt.Sprintf("day %d %s", 1+t.Sub(start)/world.Day, t.UTC().Format("15:04:05.000"))
}

// State returns the outcome of the record's transaction. Without one, the record is committed unless refused.
func (r *Record) State() TxnFate {
	switch {
	case r.Refused:
		return FateRefused
	case r.Txn == nil:
		return FateCommitted
	}
	return r.Txn.Fate
}

// HeldAt reports whether the record was acknowledged and committed by t, and no reported loss covers it.
func (r *Record) HeldAt(t time.Time) bool {
	acknowledged := r.Offset >= 0 && !r.Stored.After(t) && !r.Excused
	return acknowledged && (r.Txn == nil || r.Txn.heldAt(t))
}

// Add enters a record just before it is sent.
func (l *Ledger) Add(p Place, producer int64, txn *Change) *Record {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	n := len(l.Records)
	r := &Record{
		Place:     p,
		Number:    n,
		Key:       strconv.Itoa(n % 4),
		Timestamp: time.Now(),
		producer:  producer,
		Txn:       txn,
		Created:   l.Now(),
		Offset:    -1,
	}
	l.Records = append(l.Records, r)
	p.Topic.Records = append(p.Topic.Records, r)
	return r
}

// Acknowledge enters the offset that a producer has got for a record.
func (l *Ledger) Acknowledge(r *Record, offset int64) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	moved := r.Offset >= 0 && r.Offset != offset && !r.MayHaveMoved()
	if offset < 0 || moved {
		l.Report("produce", RuleVanishes.Broken("%v is acknowledged with offset %d", r, offset))
	}
	if r.Offset != offset {
		r.Offset = offset
		r.Stored = l.Now()
	}
	r.acked = l.Now()
}

// MayHaveMoved reports whether a retry may have stored the record again, because its first copy no longer exists.
func (r *Record) MayHaveMoved() bool { return r.Excused || r.MayBeDeleted() }

// Settle is called after an audit of everything at rest. What has not happened by then must not happen later.
func (l *Ledger) Settle(topics []*Topic) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	now := l.Now()
	l.settled = append(l.settled, now)
	for _, change := range l.changes {
		if change.Fate == FateUnknown && change.ended.IsZero() {
			change.ended = now
		}
	}
	for _, t := range topics {
		t.settle(now)
	}
}

// FateOf returns the state of a change.
func (l *Ledger) FateOf(change *Change) TxnFate {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	return change.Fate
}

// DecideIfOpen is like Decide, unless the client has already asked to end the transaction.
func (l *Ledger) DecideIfOpen(txn *Change, fate TxnFate) {
	if l.FateOf(txn) == FateOpen {
		l.Decide(txn, fate)
	}
}

// RecordNumbered returns the record with the number in its header.
func (l *Ledger) RecordNumbered(n int) *Record {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	return l.Records[n]
}

// HasOpenTransaction reports whether an application has records in a transaction that it has not ended.
func (l *Ledger) HasOpenTransaction() bool {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	return slices.ContainsFunc(l.Records, func(r *Record) bool { return r.State() == FateOpen })
}

// AbortOpenTransactions enters that no client will commit a transaction that is open now.
func (l *Ledger) AbortOpenTransactions() {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	for _, change := range l.changes {
		if change.Fate == FateOpen {
			l.decideLocked(change, FateAborted)
		}
	}
}

package ledger

import (
	"cmp"
	"slices"
	"time"

	"ottla/internal/sim/world"
)

// ReportedLoss is what Ottla has told the operator. It must name a place and a time, because otherwise one early
// warning would excuse everything after it.
type ReportedLoss struct {
	Covers   func(world.Route) bool // reports whether the loss includes what that leader or coordinator stores
	From, To time.Time              // of the acknowledgements
	// Failed is when the storage failed, if that was before To. The logs may have continued without their ends since.
	Failed time.Time
}

func everywhere(world.Route) bool { return true }

func (x ReportedLoss) includes(t time.Time) bool { return !t.Before(x.From) && !t.After(x.To) }

// mayIncludeEndOf reports whether a change may have been completed in the time of the loss.
func (x ReportedLoss) mayIncludeEndOf(c *Change) bool {
	return x.includes(c.ended) || c.isCommitInDoubt()
}

// isCommitInDoubt reports whether the change is a transaction whose commit has had no response since the last rest.
func (c *Change) isCommitInDoubt() bool {
	return c.To == world.ToTransaction(c.To.Name) && c.Fate == FateUnknown && c.ended.IsZero()
}

var excuseLostWrite = NewExcuse("a reported loss undoes the write of a value",
	"Offsets, topics, settings and ACLs may be back at older values: docs/reference/postgres.md#after-a-loss.")

// Excuse lets what was acknowledged within a reported loss be absent, and what was removed within it return. The next
// audit at rest finds out which, and that then holds. An aborted record is never excused.
func (l *Ledger) Excuse(x ReportedLoss) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	l.Disrupted = l.Now()
	for _, change := range l.changes {
		if x.Covers(change.To) && x.mayIncludeEndOf(change) {
			change.Excused = true
			change.excuse = excuseLostWrite
		}
	}
	for _, v := range l.values {
		for i, w := range v.Writes {
			if x.Covers(v.Home) && x.mayIncludeEndOf(w.Change) && !w.Excused {
				v.Writes[i].Change = w.excusedCopy(excuseLostWrite)
			}
		}
		if x.Covers(v.Home) {
			v.excuseOpenWrite(x, l.Now())
		}
	}
	for _, q := range l.queues {
		q.excuse(x)
	}
	for _, r := range l.Records {
		r.excuseIn(x)
		for _, removal := range r.Place.Topic.Removals {
			removal.inLoss = removal.inLoss || removal.isInDoubt()
		}
	}
}

var excuseUndoneRemoval = NewExcuse("a reported loss undoes a removal",
	"The records may be back: docs/reference/postgres.md#after-a-loss.")

var excuseLostRecord = NewExcuse("a reported loss takes the end of a partition",
	"Ottla has named the volume and the time: docs/reference/postgres.md#after-a-loss.")

var excuseTornTransaction = NewExcuse("a reported loss tears a transaction",
	"That includes one whose commit had no response yet: docs/reference/postgres.md#after-a-loss.")

var excuseLostTopic = NewExcuse("a reported loss undoes the creation of a topic",
	"Its records go with it: docs/reference/postgres.md#after-a-loss.")

// excuseIn is called for a reported loss, which has already excused the changes and the values that it covers.
func (r *Record) excuseIn(x ReportedLoss) {
	inPartition := x.Covers(r.Place.Route())
	cut := cmp.Or(x.Failed, x.To)
	switch {
	case !r.Gone.IsZero():
		if (inPartition || x.Covers(world.ToController())) && x.includes(r.Gone) {
			r.allowReturn(excuseUndoneRemoval)
		}
	case inPartition && x.includes(r.Stored):
		r.excuseWithEnd(excuseLostRecord, cut)
	case r.Txn != nil && x.mayIncludeEndOf(r.Txn) && (inPartition || r.Txn.Excused):
		r.excuseWithEnd(excuseTornTransaction, cut)
	case r.Place.Topic.creationIsExcused():
		r.excuseWithEnd(excuseLostTopic, cut)
	}
}

// excuseWithEnd lets the record be lost together with all that followed it in the log at the given time.
func (r *Record) excuseWithEnd(e *Excuse, cut time.Time) {
	if !r.Excused {
		r.cut = cut
	}
	r.Excuse(e)
}

// allowReturn lets a record that was gone be present or absent.
func (r *Record) allowReturn(e *Excuse) {
	r.Gone = time.Time{}
	r.Excused = true
	r.returnedBy = e
	r.excuse = nil
	r.cut = time.Time{}
}

// excusedCopy leaves the change itself binding, because its other values may be stored elsewhere.
func (c *Change) excusedCopy(e *Excuse) *Change {
	lost := *c
	lost.Excused = true
	lost.excuse = e
	return &lost
}

var excuseLostOpenWrite = NewExcuse("a transaction that was open at a reported loss commits without its offset",
	"The volumes end at different moments: docs/reference/postgres.md#after-a-loss.")

// excuseOpenWrite lets an open transaction commit without its write, as it may without a record that the loss covers.
// The value then stays what it was, which is entered as another write of that transaction.
func (v *Value) excuseOpenWrite(x ReportedLoss, now time.Time) {
	i := slices.IndexFunc(v.Writes, func(w Write) bool { return w.Fate == FateOpen && x.includes(w.entered) })
	if i < 0 {
		return
	}
	txn := v.Writes[i].Change
	before := Value{Writes: v.Writes[:i]}
	for _, value := range before.possible(now) {
		v.Writes = append(v.Writes, Write{Value: value, Change: txn, allowedBy: excuseLostOpenWrite})
	}
}

// creationIsExcused reports whether a reported loss covers the latest creation of the topic, and so all its records.
func (t *Topic) creationIsExcused() bool {
	if t.existence == nil || len(t.existence.Writes) == 0 {
		return false
	}
	last := t.existence.Writes[len(t.existence.Writes)-1]
	return last.Value == topicExists && last.Excused
}

// Rewind enters the return to a copy that is complete until the given time: a restore, or a switch to a standby. It is
// stricter than a loss, because the records that the operator has deleted since then must be back. A nil topic stands
// for everything.
func (l *Ledger) Rewind(only *Topic, completeUntil time.Time) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	now := l.Now()
	l.Disrupted = now
	l.Rewound = now
	for _, q := range l.queues {
		switch only {
		case nil:
			q.rewind(completeUntil)
		case q.Topic:
			q.RewindToStarts(completeUntil)
		case q.letters:
			q.rewindLetters(completeUntil)
		}
	}
	if only == nil {
		l.Restored = now
	}
	topics := map[*Topic]bool{}
	for _, r := range l.Records {
		if only == nil || r.Place.Topic == only {
			topics[r.Place.Topic] = true
			r.rewind(completeUntil, now)
		}
	}
	for t := range topics {
		t.rewind(completeUntil, now)
	}
	for _, v := range l.values {
		if only == nil || v.Topic == only {
			v.Rewind(completeUntil)
		}
	}
}

var excuseOlderLog = NewExcuse("a copy lacks the end of a partition",
	"A restore or a forced switch has printed the time until which it is complete: docs/operate/standby.md.")

var excuseRestoredRecord = NewExcuse("a copy has a record that was removed after its time",
	"The operator has asked for that older state: docs/operate/back-up.md.")

func (r *Record) rewind(to, now time.Time) {
	r.seen = time.Time{}
	if r.revived.After(to) {
		r.revived = time.Time{}
	}
	if r.Gone.After(to) {
		if !r.cut.IsZero() {
			r.absences = append(r.absences, absence{r.cut, now})
		}
		if r.Excused || r.keptUntil.Before(to) {
			r.allowReturn(excuseRestoredRecord)
		}
		r.Gone = time.Time{}
		r.keptUntil = time.Time{}
	}
	if !r.HeldAt(to) {
		r.excuseWithEnd(excuseOlderLog, now)
	}
}

// rewind keeps the later removals possible until the next audit at rest, since a copy can be newer than it claims. The
// caller must therefore check the copy with AuditCopy.
func (t *Topic) rewind(to, now time.Time) {
	for _, x := range t.Removals {
		if x.closed.IsZero() {
			x.closed = now
		}
	}
	for _, x := range t.Retentions {
		if x.until.After(to) {
			x.until = time.Time{}
		}
		if x.Change != nil && x.ended.After(to) {
			x.Change = x.excusedCopy(nil)
		}
	}
}

// Excuse lets the record be absent, or at another offset. The audit that finds it so counts the excuse. The caller
// must hold Ledger.Mu.
func (r *Record) Excuse(e *Excuse) {
	if !r.Excused {
		r.Excused = true
		r.excuse = e
	}
}

var excuseOlderValue = NewExcuse("a copy lacks the later writes of a value",
	"A restore or a forced switch has printed the time until which it is complete: docs/operate/standby.md.")

// Rewind lets the writes after the given time be absent, because a copy has replaced the value.
func (v *Value) Rewind(to time.Time) { v.RewindFor(excuseOlderValue, to) }

// RewindFor is like Rewind with another excuse.
func (v *Value) RewindFor(e *Excuse, to time.Time) {
	for i, w := range v.Writes {
		if w.ended.After(to) || w.isCommitInDoubt() {
			v.Writes[i].Change = w.excusedCopy(e)
		}
	}
}

// RequestedUntil returns a copy of v without the later writes.
func (l *Ledger) RequestedUntil(v *Value, until time.Time) *Value {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	then := *v
	then.expiry.frozen = until
	then.Writes = slices.DeleteFunc(slices.Clone(v.Writes), func(w Write) bool { return w.Sent.After(until) })
	return &then
}

var excuseUncompacted = NewExcuse("older values of a key are back after a switch, or a restore from a standby",
	"A standby does not compact: docs/reference/migration.md#compacted-topics.")

// AllowOlderValues lets the records return that compaction has removed only on the primary.
func (l *Ledger) AllowOlderValues(t *Topic) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	for _, r := range t.Records {
		if !r.Gone.IsZero() && t.Compacts {
			r.allowReturn(excuseUncompacted)
		}
	}
}

// ReviveCleaned lets a standby have records that compaction has removed on the primary. It does not compact until the
// switch. until is the time of its copy.
func (l *Ledger) ReviveCleaned(t *Topic, until time.Time) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	for _, r := range t.Records {
		requested := slices.ContainsFunc(t.Removals, func(x *Removal) bool {
			return x.MayCover(r) && x.heldAt(until)
		})
		// A loss also excuses the records that compaction has removed in its time.
		reason := r.removable(l.Now())
		lost := r.Excused && reason != ByCompaction && reason != ByExpiry
		if !requested && !lost && t.Compacts && !r.Gone.IsZero() {
			r.returnedBy = excuseUncompacted
			r.cut = time.Time{}
			r.Gone = time.Time{}
		}
	}
}

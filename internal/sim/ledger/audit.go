package ledger

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// errUnstable is the state of a partition in which a transaction has yet to end.
var errUnstable = errors.New("a transaction hangs")

// Audit compares all partitions of a topic with the ledger. Unless all clients are at rest, it covers only the records
// below the last stable offset.
func (l *Ledger) Audit(t *Topic, atRest bool) {
	k := l.Client()
	defer k.Close()
	for index := range t.Partitions {
		p := Place{t, index}
		x, err := k.Consume(p)
		if err == nil && atRest && x.Stable != x.End {
			err = fmt.Errorf("%w at offset %d of %d", errUnstable, x.Stable, x.End)
		}
		if err == nil {
			err = l.Compare(p, x, atRest)
		}
		l.Report("audit of "+p.String(), err)
	}
}

// AuditAtRest is like Audit, for a topic that may not exist, and in which applications may keep transactions open. It
// waits for the end of all other transactions.
func (l *Ledger) AuditAtRest(k *Client, t *Topic) error {
	return k.checkPartitions(t, k.consumeStable, func(p Place, x *Consumed) error { return l.Compare(p, x, true) })
}

// checkPartitions calls check for each partition that the topic may have. One that does not exist counts as empty.
func (k *Client) checkPartitions(
	t *Topic, read func(Place) (*Consumed, error), check func(Place, *Consumed) error,
) error {
	count, err := k.PartitionsOf(t)
	if err != nil {
		return err
	}
	for index := range t.Partitions {
		p := Place{t, index}
		x := &Consumed{began: k.L.Now()}
		if index < count {
			x, err = read(p)
		}
		if err == nil {
			err = check(p, x)
		}
		if err != nil {
			return fmt.Errorf("%v: %w", p, err)
		}
	}
	return nil
}

// consumeStable reads a partition once no transaction holds back its readers, except one that its client keeps open.
func (k *Client) consumeStable(p Place) (x *Consumed, err error) {
	err = k.Retry(func() error {
		x, err = k.Consume(p)
		if err == nil && x.Stable != x.End && !k.L.isOpenAt(p, x) {
			return fmt.Errorf("%w at offset %d of %d", errUnstable, x.Stable, x.End)
		}
		return err
	})
	return x, err
}

// isOpenAt reports whether an open transaction starts at the last stable offset, or before the start of the log.
func (l *Ledger) isOpenAt(p Place, x *Consumed) bool {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	return slices.ContainsFunc(p.Topic.Records, func(r *Record) bool {
		return r.Place == p && r.State() == FateOpen && r.Offset <= x.Stable
	})
}

// Compare checks a partition of the primary, and enters what it shows. atRest means that no request is on its way.
func (l *Ledger) Compare(p Place, x *Consumed, atRest bool) error {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	present, err := l.checkPresent(p, x)
	if err != nil {
		return err
	}
	if err := l.checkSuffix(p, x, present); err != nil {
		return err
	}
	now := l.Now()
	for _, got := range x.Records {
		r := l.Records[got.Number]
		if !r.Gone.IsZero() && r.Gone.Before(x.began) {
			return RuleReturns.Broken("%v is back; it was gone at %s", r, ClockTime(r.Gone))
		}
		if atRest {
			r.noteSpared(got.Offset)
			l.observePresent(r, got.Offset, now)
		}
	}
	if err := l.checkErasedKeys(p, x, present, x.began); err != nil {
		return err
	}
	for _, r := range p.Topic.Records {
		if r.Place != p || present[r] || !r.Gone.IsZero() {
			continue
		}
		if err := l.observeAbsent(r, x, atRest, now); err != nil {
			return err
		}
	}
	return p.Topic.checkWholeRemovals()
}

var excuseMovedRecord = NewExcuse("a retry stores a record at another offset",
	"A reported loss or the deletion of its topic may have taken its first copy.")

// checkPresent checks what holds for the records of any copy of a partition at any time. It returns their set.
func (l *Ledger) checkPresent(p Place, x *Consumed) (map[*Record]bool, error) {
	present := map[*Record]bool{}
	lastOf := map[int64]*Record{} // by producer id
	for _, got := range x.Records {
		if got.Number >= len(l.Records) {
			return nil, RuleReturns.Broken("no client has sent the record at offset %d", got.Offset)
		}
		r := l.Records[got.Number]
		moved := r.Offset >= 0 && r.Offset != got.Offset && !r.MayHaveMoved()
		changed := got.checkContent(r)
		previous := lastOf[r.producer]
		overtaken := previous != nil && r.producer >= 0 && r.Number < previous.Number
		switch {
		case present[r]:
			return nil, RuleVanishes.Broken("%v is doubled at offset %d", r, got.Offset)
		case r.Place != p || moved:
			return nil, RuleVanishes.Broken("%v has moved to offset %d of %v", r, got.Offset, p)
		case changed != nil:
			return nil, changed
		case overtaken:
			return nil, RuleVanishes.Broken("%v is out of order, after %v", r, previous)
		case r.State() == FateRefused:
			return nil, RuleRefusal.Broken("%v is visible", r)
		case r.State() == FateOpen || r.State() == FateAborted:
			return nil, RuleReturns.Broken("%v is visible", r)
		}
		if r.Offset >= 0 && r.Offset != got.Offset {
			excuseMovedRecord.Use()
		}
		present[r] = true
		lastOf[r.producer] = r
	}
	return present, nil
}

var excuseMissedTombstone = NewExcuse("an erased key is back after a switch",
	"The status has reported missed tombstones for its topic: docs/reference/migration.md#compacted-topics.")

// ExcuseTombstones enters a warning that a copy of the topic may lack tombstones.
func (l *Ledger) ExcuseTombstones(t *Topic) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	for _, r := range t.Records {
		if r.Tombstone {
			r.Excuse(excuseMissedTombstone)
		}
	}
}

// checkErasedKeys fails if a consumer gets a record without the tombstone that followed it before the given time.
func (l *Ledger) checkErasedKeys(p Place, x *Consumed, present map[*Record]bool, asOf time.Time) error {
	newest := map[string]ConsumedRecord{}
	for _, got := range x.Records {
		newest[l.Records[got.Number].Key] = got
	}
	for _, r := range p.Topic.Records {
		got, has := newest[r.Key]
		erases := r.Place == p && r.Tombstone && r.HeldAt(asOf) && !r.MayBeDeleted()
		// The consumer may have read the record just before compaction removed it. Its tombstone then stays a while.
		withheld := r.Offset >= x.Stable && x.Stable < x.End
		outlived := has && !present[r] && !withheld && l.Records[got.Number].Stored.Before(r.Created) &&
			got.Offset < r.Offset
		if erases && outlived {
			return RuleReturns.Broken("%v is visible, although %v has erased it", l.Records[got.Number], r)
		}
		if outlived && r.Place == p && r.excuse == excuseMissedTombstone {
			excuseMissedTombstone.Use()
		}
	}
	return nil
}

// observePresent makes a record that was read at rest as binding as an acknowledged one.
func (l *Ledger) observePresent(r *Record, offset int64, now time.Time) {
	undone := func(x *Removal) bool { return x.Fate == FateCommitted && x.MayCover(r) }
	if slices.ContainsFunc(r.Place.Topic.Removals, undone) { // A copy from before the restore need not have it.
		r.revived = now
		r.Stored = now
	}
	r.seen = now
	if r.Offset != offset {
		r.acked = time.Time{}
	}
	if r.Offset != offset || r.Excused {
		r.Offset = offset
		r.Stored = now
		r.Excused = false
	}
	r.returnedBy.Use()
	r.returnedBy = nil
	r.excuse = nil
	r.cut = time.Time{}
	if r.Txn == nil {
		return
	}
	switch {
	case r.Txn.Excused: // The loss may have torn the transaction, so the record no longer depends on it.
		r.Txn = nil
		r.leftTxn = true
		r.Stored = now
	case r.Txn.Fate == FateUnknown:
		l.decideLocked(r.Txn, FateCommitted)
	}
}

// observeAbsent fails if nothing explains the absence of a record. Otherwise it notes, if it can, that it is gone.
func (l *Ledger) observeAbsent(r *Record, x *Consumed, atRest bool, now time.Time) error {
	withheld := x.Stable < x.End && (r.Offset < 0 || r.Offset >= x.Stable || r.Excused)
	if withheld || r.Created.After(x.began) {
		return nil
	}
	if atRest {
		r.returnedBy = nil
	}
	reason := r.removable(now)
	if reason == ByRetention && r.Offset >= x.Start && r.Offset < x.End {
		reason = r.cleanable(now) // Retention moves the start of the log.
	}
	if reason == ByCompaction && !r.isReplaced(now) {
		if !atRest { // The record that replaces it may be on its way.
			return nil
		}
		reason = ""
		if r.mayBeExpiredTombstone(now) {
			reason = ByExpiry
		}
	}
	// This audit may just have found another record of the same transaction, and so that it has committed.
	held := r.HeldAt(x.began) || (atRest && r.Stored.Before(x.began) && r.HeldAt(l.Now()))
	switch {
	case held && reason == "":
		return RuleVanishes.Broken("%v is lost; the log has the offsets from %d to %d", r, x.Start, x.End)
	case held && (atRest || reason != byRequest):
		r.noteTaken(now)
		r.Gone = now
		if reason == ByRetention {
			l.Expired++
		} else if reason != byRequest {
			l.Compacted++
		}
	case !atRest || r.State() == FateOpen || r.State() == FateAborted:
		return nil // Its absence proves nothing.
	case r.State() == FateUnknown && r.Offset >= 0 && !r.Excused && !r.Txn.Excused && reason == "":
		l.decideLocked(r.Txn, FateAborted)
	default: // It was never acknowledged, or a reported loss covers it.
		if reason == "" && r.Offset >= 0 {
			r.excuse.Use()
			r.lost = now
		}
		r.Gone = now
		r.Excused = true
	}
	return nil
}

// AuditCopy checks the claim that another cluster has all that the primary had committed to a topic by asOf. It enters
// nothing in the ledger.
func (l *Ledger) AuditCopy(k *Client, t *Topic, asOf time.Time) error {
	return k.checkPartitions(t, k.Consume, func(p Place, x *Consumed) error { return l.compareCopy(p, x, asOf) })
}

var excuseWithheld = NewExcuse("a copy withholds the records after an open transaction",
	"That transaction may have held back the primary's readers too, since a marker follows its commit after any delay.")

func (l *Ledger) compareCopy(p Place, x *Consumed, asOf time.Time) error {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	present, err := l.checkPresent(p, x)
	if err != nil {
		return err
	}
	now := l.Now()
	// A transaction that was open at that time also held back the readers of the primary.
	heldBack := x.Stable < x.End && l.mayHaveBeenOpen(p, x.Stable, asOf)
	for _, r := range p.Topic.Records {
		withheld := heldBack && r.Offset >= x.Stable && r.Offset < x.End
		if r.Place != p || present[r] || !r.HeldAt(asOf) {
			continue
		}
		if withheld {
			excuseWithheld.Use()
			continue
		}
		// A copy keeps a topic that was deleted afterwards. A standby still follows the other kinds of removal.
		otherRemoval := r.mayHaveExpired(now) || p.Topic.Compacts || r.mayBeTruncated()
		keptAfterwards := r.keptUntil.After(asOf) && r.MayBeDeleted() && !otherRemoval
		if keptAfterwards || (r.Gone.IsZero() && r.removable(now) == "") {
			return RuleClaim.Broken("%v is missing, and was committed before %s; the copy has the offsets from %d to %d", r, ClockTime(asOf), x.Start, x.End)
		}
	}
	return l.checkErasedKeys(p, x, present, asOf)
}

// AuditDeletions fails if another cluster has a record that the operator had deleted by asOf.
func (l *Ledger) AuditDeletions(k *Client, t *Topic, asOf time.Time) error {
	l.Mu.Lock()
	deleted := slices.DeleteFunc(slices.Clone(t.Records), func(r *Record) bool { return !r.wasDeletedBy(asOf) })
	l.Mu.Unlock()
	if len(deleted) == 0 {
		return nil
	}
	count, err := k.PartitionsOf(t)
	if err != nil {
		return err
	}
	for index := range count {
		x, err := k.Consume(Place{t, index})
		if err != nil {
			return err
		}
		for _, got := range x.Records {
			if r := l.RecordNumbered(got.Number); slices.Contains(deleted, r) {
				return RuleReturns.Broken("%v is in the copy, although it was deleted before %s", r, ClockTime(asOf))
			}
		}
	}
	return nil
}

// mayBeTruncated reports whether a request may have moved the start of the log past the record.
func (r *Record) mayBeTruncated() bool {
	return slices.ContainsFunc(r.Place.Topic.Removals, func(x *Removal) bool {
		return x.partition != AllPartitions && x.MayCover(r)
	})
}

// wasDeletedBy reports whether a request had moved the start of the log past the record by the given time. A standby
// keeps a deleted topic, and does not compact.
func (r *Record) wasDeletedBy(t time.Time) bool {
	deletes := func(x *Removal) bool { return x.partition != AllPartitions && x.heldAt(t) && x.MayCover(r) }
	return !r.Gone.IsZero() && r.Gone.Before(t) && slices.ContainsFunc(r.Place.Topic.Removals, deletes)
}

// mayHaveBeenOpen reports whether a transaction that starts at or before an offset may have lacked its marker at the
// given time. A marker follows the client's result after any delay, but before the next audit at rest ends.
func (l *Ledger) mayHaveBeenOpen(p Place, offset int64, at time.Time) bool {
	var settled time.Time
	for _, t := range l.settled {
		if t.Before(at) {
			settled = t
		}
	}
	return slices.ContainsFunc(p.Topic.Records, func(r *Record) bool {
		return r.Place == p && r.Offset <= offset && r.Txn != nil &&
			(r.Txn.ended.IsZero() || r.Txn.ended.After(settled))
	})
}

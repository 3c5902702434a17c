package ledger

import (
	"cmp"
	"slices"
	"time"
)

// This file checks the shape of what is absent. Each record may have a reason, and their set still be impossible: a
// loss takes the end of a log, a deletion takes all that it covers or nothing, and compaction leaves the last
// record of a key.

// checkSuffix fails if a loss or a switch has left a hole.
func (l *Ledger) checkSuffix(p Place, x *Consumed, present map[*Record]bool) error {
	now := l.Now()
	for _, r := range p.Topic.Records {
		lost := r.Place == p && !present[r] && r.Offset >= 0 && !r.cut.IsZero() && r.State() == FateCommitted
		if !lost || !r.Gone.IsZero() {
			continue
		}
		hasOtherReason := r.mayHaveExpired(now) || r.mayBeTruncated() || r.cleanable(now) != ""
		if hasOtherReason {
			continue
		}
		for _, got := range x.Records {
			later := l.Records[got.Number]
			if got.Offset == later.Offset && later.provesSurvivalOf(r) {
				return RuleVanishes.Broken("%v has left a hole; the log has kept the later %v", r, later)
			}
		}
	}
	return nil
}

// provesSurvivalOf reports whether a log that has r must also show an earlier record that a loss covers. Both must
// have been in the same log before it was cut, since the log then uses its offsets again.
func (r *Record) provesSurvivalOf(earlier *Record) bool {
	sameLog := r.acked.After(earlier.Created) && r.acked.Before(earlier.cut) && !earlier.wasAbsentAt(r.acked) &&
		!slices.ContainsFunc(r.Place.Topic.Removals, func(x *Removal) bool {
			return x.MayCover(earlier) && x.Sent.Before(r.acked)
		})
	// The marker of a transaction may be in the lost end, unless the same producer has committed a later record.
	transactional := earlier.Txn != nil || earlier.leftTxn
	marked := !transactional || earlier.producer == r.producer
	return sameLog && marked && r.Offset > earlier.Offset
}

// absence is the time from the cut that took a record to the restore that brought it back. What was written in it
// belongs to another branch of the log, to which a further restore can return.
type absence struct{ from, until time.Time }

func (r *Record) wasAbsentAt(t time.Time) bool {
	return slices.ContainsFunc(r.absences, func(x absence) bool { return t.After(x.from) && t.Before(x.until) })
}

// isInDoubt reports whether the outcome of the request is unknown, and no audit at rest or restore has followed it.
func (x *Removal) isInDoubt() bool { return x.Fate == FateUnknown && x.closed.IsZero() }

// mustCover reports whether the record is gone if the request has taken effect.
func (x *Removal) mustCover(r *Record) bool {
	inRange := x.partition == AllPartitions || (x.partition == r.Place.Index && r.Offset < x.below)
	return inRange && r.HeldAt(x.Sent) && r.acked.Before(x.Sent)
}

// noteSpared enters that an audit at rest has found the record at the given offset.
func (r *Record) noteSpared(offset int64) {
	for _, x := range r.Place.Topic.Removals {
		if x.isInDoubt() && r.Offset == offset && x.mustCover(r) {
			x.spared = r
		}
	}
}

// noteTaken enters that an audit has missed an acknowledged record. If only requests explain that, one of them has
// taken effect.
func (r *Record) noteTaken(now time.Time) {
	causes := slices.DeleteFunc(slices.Clone(r.Place.Topic.Removals), func(x *Removal) bool { return !x.MayCover(r) })
	if r.mayHaveExpired(now) || r.cleanable(now) != "" || len(causes) == 0 {
		return
	}
	r.Place.Topic.takings = append(r.Place.Topic.takings, taking{r, causes})
}

// taking is an absent record, with all requests that can have removed it.
type taking struct {
	record *Record
	causes []*Removal
}

var excuseTornRemoval = NewExcuse("a deletion of unknown outcome is undone in part by a reported loss",
	"The volumes end at different moments: docs/reference/postgres.md#after-a-loss.")

// checkWholeRemovals fails if a request of unknown outcome has removed some of its records, and spared others.
func (t *Topic) checkWholeRemovals() error {
	for _, taken := range t.takings {
		if slices.ContainsFunc(taken.causes, func(x *Removal) bool { return x.spared == nil }) {
			continue
		}
		if slices.ContainsFunc(taken.causes, func(x *Removal) bool { return x.inLoss }) {
			excuseTornRemoval.Use()
			continue
		}
		return RuleVanishes.Broken("%v is lost, but the deletion of unknown outcome has spared %v", taken.record, taken.causes[0].spared)
	}
	return nil
}

var excuseUnseenTombstone = NewExcuse("a tombstone of unknown outcome may have erased a key, and expired",
	"No consumer has read the partition while it would have shown that tombstone.")

var excuseLostSuccessor = NewExcuse("a key is compacted by a record that a reported loss covers",
	"That record had arrived, and a copy may have met the gap that compaction left before it.")

// isReplaced reports whether a later record of the same key is known to have been committed to the log, so that
// compaction may have removed r. An audit at rest must first enter the records that it has found.
func (r *Record) isReplaced(by time.Time) bool {
	var excuse *Excuse
	for _, later := range r.Place.Topic.Records {
		if !r.MayPrecede(later) {
			continue
		}
		arrived := later.Offset >= 0 && later.State() == FateCommitted
		switch {
		case arrived && !later.Excused:
			return true
		case later.Offset >= 0 && later.Excused && (arrived || later.Txn.Excused):
			excuse = excuseLostSuccessor
		case later.mayBeExpiredTombstone(cmp.Or(later.Gone, by)): // One that was absent sooner has never arrived.
			excuse = excuseUnseenTombstone
		}
	}
	excuse.Use()
	return excuse != nil
}

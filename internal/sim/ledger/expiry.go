package ledger

import (
	"slices"
	"time"
)

// expirySlack covers the time between an event and its entry in the ledger, such as the audit after a restore.
const expirySlack = 10 * time.Minute

var idleOffsetExpires = NewExcuse("an idle offset expires", "As in Kafka, a group without members loses an offset offsets.retention.minutes after its commit, or after the last restore (docs/operate/back-up.md).")

// offsetExpiry is the part of a Value by which a committed offset expires. Guarded by Ledger.Mu.
type offsetExpiry struct {
	retention time.Duration // 0 if the value never expires
	restores  []time.Time   // at each, the retention has started again
	frozen    time.Time     // if set, the value stands for a copy from that time
}

// isObserved reports whether an audit has added the write. No client has sent it.
func (w Write) isObserved() bool { return w.Sent.Equal(w.ended) }

// mayHaveExpired reports whether the group may have been idle for its retention at the given time.
func (v *Value) mayHaveExpired(by time.Time) bool {
	var active time.Time
	for _, w := range v.Writes {
		if w.Value != "" && !w.isObserved() && (active.IsZero() || w.heldAt(by)) {
			active = w.Sent
		}
	}
	if v.expiry.retention == 0 || active.IsZero() {
		return false
	}
	for _, restored := range v.expiry.restores {
		if restored.After(active) && !restored.After(by) {
			active = restored
		}
	}
	return by.Sub(active) >= v.expiry.retention-expirySlack
}

// mayHaveExpiredBeforeCommit reports whether the offset may have expired before a commit that came after asOf. A
// cluster with all changes up to that time may have the expiry without the commit.
func (v *Value) mayHaveExpiredBeforeCommit(asOf time.Time) bool {
	return slices.ContainsFunc(v.Writes, func(w Write) bool {
		return w.Value != "" && w.Fate == FateCommitted && w.ended.After(asOf) && v.mayHaveExpired(w.Sent)
	})
}

// expiryExplains reports whether got is the absence of an offset that may have expired.
func (v *Value) expiryExplains(got string, asOf time.Time) bool {
	by := v.expiry.frozen
	if by.IsZero() {
		by = time.Now()
	}
	return got == "" && (v.mayHaveExpired(by) || v.mayHaveExpiredBeforeCommit(asOf))
}

// RenewOffsets enters that the retention of offsets starts again, because a copy that was completed at the given time
// is restored. An offset may have expired before that time. A nil topic stands for everything.
func (l *Ledger) RenewOffsets(only *Topic, copied time.Time) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	for _, v := range l.values {
		if only != nil && v.Topic != only {
			continue
		}
		if v.mayHaveExpired(copied) {
			v.Writes = append(v.Writes, Write{Change: l.sendLocked(v.Home)}) // The next audit finds the outcome.
		}
		v.expiry.restores = append(slices.Clip(v.expiry.restores), time.Now())
	}
}

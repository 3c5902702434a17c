package migrate

import "time"

// SourceRestored is the Problem of the copies whose source has gone back to an earlier state.
const SourceRestored = "the source was restored from a backup, or has accepted a loss or a damaged catalog, so " +
	"nothing more is copied, and this cluster may now hold the only copy of some records; either switch to it with " +
	"`ottla migrate finish --topics PATTERN --force`, or save each topic with `ottla consume TOPIC -o json > FILE`, " +
	"delete it here, and repeat `ottla migrate start`; first read docs/runbooks/migration-stuck.md"

// A Problem contains one of these if the source's log has gone back, or may have. Decisions use its Code.
const (
	SourceRecreated = "the topic was deleted and created again on the source"
	SourceTruncated = "the source's log was truncated, or its topic was recreated"
	SourceEpochOld  = "the source reports an older leader epoch than before"
)

// A restart or a takeover adds 1 to the leader epochs of an Ottla. A restore sets them from the clock, to the seconds
// since 2026. The first restore therefore adds far more than EpochMargin. A later one adds only the seconds since the
// previous one, which are at least those for which the copy has existed.
const (
	// clockEpochMin is the lowest leader epoch that counts as set from the clock. Each move adds EpochMargin.
	clockEpochMin = 5 * EpochMargin
	// restartsMin is the number of restarts that never counts as a restore, however young the copy is.
	restartsMin = 10
)

// EpochsSet returns when the first epoch of the copy was derived from the epochs of the source.
func (r Record) EpochsSet() time.Time {
	if r.Resumed.IsZero() {
		return r.Started
	}
	return r.Resumed
}

// RestoredEpoch returns the lowest leader epoch of the source which shows that it was restored after EpochsSet.
// epochBase is the first epoch of the copy.
func (r Record) RestoredEpoch(epochBase int32) int32 {
	first := epochBase - EpochMargin
	if first < clockEpochMin || r.Unrestored.IsZero() {
		return epochBase
	}
	seconds := int64(r.Unrestored.Sub(r.EpochsSet()) / time.Second)
	return first + int32(min(max(seconds, restartsMin), EpochMargin))
}

// IsUnrestoredDue reports whether Unrestored is worth a write at the given time. It is each time that the age of the
// copy has doubled, until RestoredEpoch has reached epochBase.
func (r Record) IsUnrestoredDue(epochBase int32, now time.Time) bool {
	switch {
	case epochBase-EpochMargin < clockEpochMin:
		return false
	case r.Unrestored.IsZero():
		return true
	}
	stored := max(r.Unrestored.Sub(r.EpochsSet()), restartsMin*time.Second)
	return r.RestoredEpoch(epochBase) < epochBase && now.Sub(r.EpochsSet()) >= 2*stored
}

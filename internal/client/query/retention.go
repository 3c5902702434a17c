package query

import (
	"time"

	"ottla/internal/protocol/backlog"
)

// warnDivisor divides a topic's retention to give the time below which a group has little left, as in the alert rule.
const warnDivisor = 4

// Retention summarizes what retention has done to a group's unread records, and when it will do more.
type Retention struct {
	// Lost is the number of records that were deleted before the group read them. Gone of them are still after its
	// position. The group has moved past the others, which only Ottla reports.
	Lost, Gone int64
	LostAt     time.Time // when the broker last counted a loss; zero if unknown
	// LeftSeconds is the time until retention deletes the next unread record, in the topic LeftTopic. It is Unknown if
	// no record is at risk, or if the cluster does not report it.
	LeftSeconds int64
	LeftTopic   string
	IsShort     bool // in some topic in which the group is behind, less than a quarter of the retention is left
	// Expiry is the group's other deadline, which may be earlier.
	Expiry Expiry
	// Failure is why the broker's figures are missing, if the request for them has failed. Lost may then be too low.
	Failure string
}

// Retention combines the group's positions with its Backlog, which may be nil.
func (d *GroupDetail) Retention() Retention {
	r := Retention{Gone: Gone(d.Positions), LeftSeconds: Unknown}
	r.Lost = r.Gone
	if d.BacklogErr != nil {
		r.Failure = d.BacklogErr.Error()
	}
	if d.Backlog == nil {
		return r
	}
	gone := map[string]int64{}
	for _, p := range d.Positions {
		gone[p.Topic] += p.Gone()
	}
	for _, t := range d.Backlog.Topics {
		lost := max(t.Lost, d.raisedPast(t))
		r.Lost = add(r.Lost, max(lost-gone[t.Name], 0)) // Usually the broker has counted those that are gone.
		if t.LostAt.After(r.LostAt) {
			r.LostAt = t.LostAt
		}
		if t.RetentionLeftSeconds == nil {
			continue
		}
		left := max(*t.RetentionLeftSeconds, 0)
		if r.LeftSeconds == Unknown || left < r.LeftSeconds {
			r.LeftSeconds = left
			r.LeftTopic = t.Name
		}
		if !t.KeepsUp && t.RetentionSeconds != nil && left < *t.RetentionSeconds/warnDivisor {
			r.IsShort = true
		}
	}
	r.Expiry = expiryOf(d.Backlog, r.LeftSeconds)
	return r
}

// raisedPast returns the deleted offsets that the broker measures from the group's original offsets. The positions do
// not show these after a restore or a copy, because the broker then raises them to the start of the log.
func (d *GroupDetail) raisedPast(t backlog.Topic) (offsets int64) {
	for _, p := range t.Partitions {
		if !d.IsShare() && p.Lag != nil && p.Deleted > 1 { // See Position.LoneOffsetGone.
			offsets = add(offsets, p.Deleted)
		}
	}
	return offsets
}

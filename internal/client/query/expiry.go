package query

import "ottla/internal/protocol/backlog"

const (
	// expiryWarnDivisor is like warnDivisor, for the retention of offsets.
	expiryWarnDivisor = 2
	// sameDeadlineShare is the part of the time left by which two deadlines may differ, and still read the same. With
	// the defaults, both are a week away when a consumer stops, and their order would otherwise flip with each record.
	sameDeadlineShare = 0.01
)

// Expiry is when a group loses an offset that unread records follow. It then resumes at its auto.offset.reset.
// It is zero if no such offset expires, or if the cluster does not report it.
type Expiry struct {
	LeftSeconds int64
	Topic       string
	IsShort     bool // less than half of the offset's retention is left
	IsFirst     bool // it comes before retention deletes an unread record
}

// expiryOf returns the earliest expiry. retentionLeft is Retention.LeftSeconds.
func expiryOf(r *backlog.Report, retentionLeft int64) Expiry {
	var e Expiry
	for _, t := range r.Topics {
		if t.ExpiryLeftSeconds == nil {
			continue
		}
		left := max(*t.ExpiryLeftSeconds, 0)
		if e.Topic == "" || left < e.LeftSeconds {
			e.LeftSeconds = left
			e.Topic = t.Name
			e.IsShort = t.ExpirySeconds != nil && left < *t.ExpirySeconds/expiryWarnDivisor
		}
	}
	isSooner := float64(e.LeftSeconds) < float64(retentionLeft)*(1-sameDeadlineShare)
	e.IsFirst = e.Topic != "" && (retentionLeft == Unknown || isSooner)
	return e
}

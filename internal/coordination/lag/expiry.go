package lag

import (
	"context"

	"ottla/internal/coordination/coordinator"
	"ottla/internal/protocol/backlog"
)

// expiredLoggedMax limits the offsets that one sweep of a coordinator logs. It applies separately to the watched groups
// and to the others, so that a leak of groups cannot displace an application.
const expiredLoggedMax = 10_000

// addExpiry reports the earliest expiry of an offset that unread records follow, or may follow. Other offsets expire
// without a loss.
func addExpiry(t *backlog.Topic, now int64, positions []coordinator.Position) {
	var first coordinator.Expiry
	for index, position := range positions {
		lag := t.Partitions[index].Lag
		e := position.Expiry
		isCaughtUp := lag != nil && *lag == 0
		if isCaughtUp || !e.Applies() {
			continue
		}
		if !first.Applies() || e.At < first.At {
			first = e
		}
	}
	if first.Applies() {
		t.ExpiryLeftSeconds = new(min((max(first.At, now)-now)/1000, secondsMax))
		t.ExpirySeconds = new(min(max(first.PeriodMillis/1000, 1), secondsMax))
	}
}

// ExpiryLog writes expired offsets to the log. isComplete is false if a limit has cut the list short.
type ExpiryLog func(group string, offsets []coordinator.ExpiredOffset, isComplete bool)

// expirySweep counts and logs the expired offsets of one sweep.
type expirySweep struct {
	tracker *Tracker
	probe   Prober
	log     ExpiryLog
	// logged counts offsets, by whether their group is watched.
	logged map[bool]int
	warned bool
}

// NewExpiryObserver returns the observer for one sweep of the coordinator. It is not safe for concurrent use.
func (t *Tracker) NewExpiryObserver(log ExpiryLog) coordinator.ExpiryObserver {
	s := &expirySweep{tracker: t, probe: t.opts.NewProber(), log: log, logged: map[bool]int{}}
	return s.observe
}

// observe logs all offsets if any has unread records. Without the others, a restored group would skip the records that
// reach their partitions after the expiry.
func (s *expirySweep) observe(ctx context.Context, group string, offsets []coordinator.ExpiredOffset) func() {
	s.tracker.mu.Lock()
	isWatched := s.tracker.watched[group] != nil
	s.tracker.mu.Unlock()
	left := expiredLoggedMax - s.logged[isWatched]
	unread := s.countUnread(ctx, offsets, left > 0)
	if unread == 0 {
		return nil
	}
	n := min(len(offsets), left)
	s.logged[isWatched] += n
	if n > 0 {
		s.log(group, offsets[:n], n == len(offsets))
	}
	if n < len(offsets) && !s.warned {
		s.warned = true
		s.tracker.opts.Logger.Warn("too many offsets with unread records have expired; the rest are counted, but not logged",
			"first_group", group, "limit", expiredLoggedMax)
	}
	return func() { s.tracker.opts.Metrics.ExpiredUnread.Add(float64(unread)) }
}

// countUnread returns the number of offsets whose lag is not known to be 0. Unless mayRead is set, it reads no log, and
// so takes a transaction marker for a record.
func (s *expirySweep) countUnread(ctx context.Context, offsets []coordinator.ExpiredOffset, mayRead bool) (n int) {
	var queries []Query
	for _, o := range offsets {
		if len(queries) == 0 || queries[len(queries)-1].Topic != o.TopicID {
			queries = append(queries, Query{Topic: o.TopicID})
		}
		q := &queries[len(queries)-1]
		q.Probes = append(q.Probes, Probe{Index: o.Partition, Position: o.Offset, KeepClosed: !mayRead})
	}
	s.probe(ctx, queries)
	for _, q := range queries {
		for i := range q.Probes {
			if q.Probes[i].Outcome == Unavailable || q.Probes[i].lag(false, false) != 0 {
				n++
			}
		}
	}
	return n
}

package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"ottla/internal/base/metrics"
	"ottla/internal/base/phrase"
	"ottla/internal/protocol/migrate"
)

const (
	pollTimeout   = 5 * time.Second  // for the reports of the volumes
	staleAfter    = 15 * time.Second // without a fetch, after which contact with the source counts as lost
	openTooLong   = 3 * time.Second  // after which a transaction that holds up a copy is reported
	rateSamples   = 15               // one for each copyingInterval
	keepsUpFactor = 3                // a copy keeps up if it copies this many times its lag within rateSamples
	storeInterval = 5 * time.Minute  // between writes of a growing source's ends to the catalog
)

// completeInterval is the time between writes of a standby's complete times. After a restart, their age counts as lag.
// So it leaves minutes for the restart and for an open transaction, before the alert for five minutes of lag fires.
const completeInterval = 2 * time.Minute

type partitionID struct {
	topic topicID
	index int32
}

// reports is the result of one call to the volumes.
type reports struct {
	partitions map[partitionID]migrate.Progress
	err        error
}

func newReports(list []migrate.Progress, err error) reports {
	r := reports{make(map[partitionID]migrate.Progress, len(list)), err}
	for _, p := range list {
		p.Code = migrate.CodeOf(p.Code, p.Problem)
		r.partitions[partitionID{p.Topic, p.Partition}] = p
	}
	return r
}

// poll returns the current reports. It calls no volume if cs is empty.
func (m *Manager) poll(ctx context.Context, cs copies) reports {
	if len(cs) == 0 {
		return reports{}
	}
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	return newReports(m.opts.Volumes.Progress(ctx))
}

// of returns a report for each partition of a topic. One that is not Loaded always has a Problem.
func (r reports) of(c topicCopy) []migrate.Progress {
	list := make([]migrate.Progress, c.PartitionCount())
	for i := range list {
		p, ok := r.partitions[partitionID{c.ID, int32(i)}]
		switch {
		case !ok && r.err != nil:
			p.Problem = fmt.Sprintf("partition %d: its volume has not reported: %v", i, r.err)
		case !ok:
			p.Problem = fmt.Sprintf("partition %d: its volume has not reported", i)
		case !p.Loaded:
			p.Problem = cmp.Or(p.Problem, fmt.Sprintf("partition %d: its log is being loaded", i))
		}
		list[i] = p
	}
	return list
}

// summary adds up the reports of a topic.
type summary struct {
	loaded   bool // all partitions are; otherwise end is too low
	end      int64
	source   extent // at is the oldest contact, and zero if a partition has had none
	problem  string
	diverged stopReason
}

func summarize(list []migrate.Progress) summary {
	s := summary{loaded: true}
	for i, p := range list {
		s.loaded = s.loaded && p.Loaded
		s.end += max(p.End, p.SourceStart) // offsets that the source has deleted are not lag
		s.source.start += p.SourceStart
		s.source.end += max(p.SourceEnd, p.End)
		if i == 0 || p.Contact.Before(s.source.at) {
			s.source.at = p.Contact
		}
		s.problem = cmp.Or(s.problem, p.Problem)
		if p.Diverged {
			s.diverged = cmp.Or(s.diverged, stopReason{p.Code, p.Problem})
		}
	}
	return s
}

// tracker is the state of a topic's copy that is kept only in memory. It is guarded by Manager.mu.
type tracker struct {
	partitions []trackedPartition
	bytes      int64     // copied while this manager was watching
	samples    []sample  // the last rateSamples, oldest first
	source     extent    // outlives the reports of a volume that moves
	complete   time.Time // see migrate.Topic.CompleteUntil

	// The source had count partitions at the time counted. Later, it may have got records in one that the copy lacks.
	count   int
	counted time.Time

	described time.Time      // the start of the last query whose settings were applied
	problem   string         // from following the source, or from completing Closing
	skipped   []migrate.Item // settings

	offsets  sourceOffsets
	released sourceOffsets // the older ones that a standby may store; see holdback.go

	logEnd     int64 // the sum of the source's log ends, as of logEndRead
	logEndRead time.Time
	grew       time.Time // when the source was last seen to grow

	// These describe a decision, and are set for its first topic.
	offsetsFailing time.Time // since when the last offsets could not be stored
	skippedGroups  []migrate.Item
}

type trackedPartition struct {
	seen       bool
	end, bytes int64
	contact    time.Time
	advanced   time.Time // or was seen caught up

	// goal is an earlier state of the source, unless its time is zero. A copy of a busy source may never be seen to
	// equal it, but it passes each such goal.
	goal     extent
	complete time.Time // the time of the last goal that was passed
}

// hasPassed reports whether a copy has the records of a goal, and has followed its deletions. A restart would forget
// those that are still to be followed. A hold keeps the deleted records on purpose.
func hasPassed(p migrate.Progress, goal extent) bool {
	return p.End >= goal.end && (p.Start >= goal.start || p.RemovalHeld)
}

// pursue updates the goal with the report of a loaded partition.
func (tp *trackedPartition) pursue(p migrate.Progress) {
	if hasPassed(p, tp.goal) {
		tp.complete = later(tp.complete, tp.goal.at)
		tp.goal = extent{}
	}
	if p.Diverged { // Its offsets no longer refer to the source's records.
		return
	}
	source := extent{p.SourceStart, p.SourceEnd, p.Contact}
	switch {
	case hasPassed(p, source):
		tp.complete = later(tp.complete, source.at)
	case tp.goal.at.IsZero():
		tp.goal = source
	}
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

type sample struct {
	at              time.Time
	bytes, end, lag int64
}

func (m *copyState) trackerLocked(id topicID) *tracker {
	if m.trackers[id] == nil {
		m.trackers[id] = &tracker{}
	}
	return m.trackers[id]
}

// track calls f with a topic's tracker, under the lock.
func (m *copyState) track(id topicID, f func(*tracker)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f(m.trackerLocked(id))
}

// lastKnown returns the newest observation of a topic's source.
func (m *copyState) lastKnown(c topicCopy) (e extent) {
	m.track(c.ID, func(t *tracker) { e = t.source.merge(storedExtent(c.Record)) })
	return e
}

// completeUntil returns the value of migrate.Topic.CompleteUntil for a copy that has not ended.
func (m *copyState) completeUntil(c topicCopy) (until time.Time) {
	m.track(c.ID, func(t *tracker) { until = later(t.complete, c.CompleteUntil).UTC() })
	return until
}

// observe updates the trackers and the metrics. Only the loop calls it, so reports arrive in order.
func (m *Manager) observe(active copies, r reports) {
	var series []metrics.TopicCopy
	for _, c := range active {
		list := r.of(c)
		m.track(c.ID, func(t *tracker) {
			advanced := t.advance(c, list)
			t.sample(summarize(list))
			row := t.describe(c, list)
			one := metrics.TopicCopy{Topic: c.Name, Lag: row.Lag, Bytes: t.bytes, Advanced: advanced}
			if c.rules().exportsCompleteness {
				one.Complete = cmp.Or(row.CompleteUntil, c.Started)
			}
			series = append(series, one)
		})
	}
	m.opts.Metrics.Set(series)
}

// advance applies the reports, and returns when the slowest partition last advanced or was seen caught up.
func (t *tracker) advance(c topicCopy, list []migrate.Progress) (slowest time.Time) {
	now := time.Now()
	slowest = now
	complete := t.counted
	for i, p := range list {
		if i == len(t.partitions) {
			// The bytes of an older copy may have been counted by an earlier manager.
			t.partitions = append(t.partitions, trackedPartition{advanced: now, seen: now.Sub(c.Started) < pollTimeout})
		}
		tp := &t.partitions[i]
		if p.Loaded {
			caughtUp := !p.Contact.IsZero() && !p.Contact.Equal(tp.contact) && p.End >= p.SourceEnd && p.Problem == ""
			if c.State == migrate.Copying && (caughtUp || p.End > tp.end) {
				tp.advanced = now
			}
			if p.Bytes < tp.bytes {
				tp.bytes = 0 // the volume was reopened
			}
			if tp.seen {
				t.bytes += p.Bytes - tp.bytes
			}
			tp.seen = true
			tp.end = p.End
			tp.bytes = p.Bytes
			tp.contact = p.Contact
			if c.State == migrate.Copying {
				tp.pursue(p)
			}
		}
		if tp.complete.Before(complete) {
			complete = tp.complete
		}
		if tp.advanced.Before(slowest) {
			slowest = tp.advanced
		}
	}
	if len(list) >= t.count {
		t.complete = later(t.complete, complete)
	}
	return slowest
}

func (t *tracker) sample(s summary) {
	if s.source.end > t.source.end && time.Since(t.source.at) < quietPeriod {
		t.grew = time.Now()
	}
	t.source = t.source.merge(s.source)
	if !s.loaded { // The sum of the ends is too low, and would distort the rate.
		t.samples = nil
		return
	}
	if s.source.at.IsZero() && s.end == 0 { // Nothing has been fetched yet.
		return
	}
	if n := len(t.samples); n == 0 || time.Since(t.samples[n-1].at) >= copyingInterval {
		recent := t.samples[max(0, n+1-rateSamples):]
		t.samples = append(recent, sample{time.Now(), t.bytes, s.end, t.source.after(s.end)})
	}
}

// describe returns the status of a copy, without the addresses of its source.
func (t *tracker) describe(c topicCopy, list []migrate.Progress) migrate.Topic {
	out := migrate.Topic{
		Name:                c.Name,
		State:               c.State,
		Partitions:          int32(c.PartitionCount()),
		Problem:             c.Problem,
		Started:             c.Started,
		Ended:               c.Ended,
		Forced:              c.Forced,
		AbortedTransactions: c.AbortedTransactions,
		Standby:             c.Standby,
	}
	if c.Outcome != migrate.Finished || c.Forced {
		out.CompleteUntil = later(t.complete, c.CompleteUntil).UTC()
	}
	source := storedExtent(c.Record)
	if c.State.Ended() {
		if c.isOfRestored() { // Its advice to delete the topic no longer applies.
			out.Problem = "the copy had stopped, because the source was restored to an earlier state"
		}
		out.Contact = source.at
		out.Offsets = new(source.after(0))
		out.Lag = new(source.after(c.CopiedEnd))
		return out
	}
	s := summarize(list)
	source = source.merge(t.source).merge(s.source)
	out.Contact = source.at
	out.Offsets = new(source.after(0))
	out.Problem = cmp.Or(c.Problem, s.diverged.text, t.problem, s.problem)
	stale := time.Since(source.at) > staleAfter
	if stale && out.Problem == "" && c.State == migrate.Copying {
		out.Problem = "no contact with the source since " + phrase.ClockSeconds(source.at)
	}
	lag := source.after(s.end)
	current := !stale && !s.source.at.IsZero() && out.Problem == ""
	// A lag that was seen earlier is a lower bound, which is of use only if it is above 0.
	if s.loaded && (lag > 0 || current) {
		out.Lag = &lag
	}
	out.Problem = cmp.Or(out.Problem, t.openTransaction(list))
	var shrinks float64 // offsets per second
	if n := len(t.samples); n > 1 {
		first := t.samples[0]
		last := t.samples[n-1]
		seconds := last.at.Sub(first.at).Seconds()
		out.BytesPerSecond = float64(last.bytes-first.bytes) / seconds
		shrinks = float64(first.lag-last.lag) / seconds
		// The lag of a copy that keeps up with a busy source never shrinks, because it consists of the latest writes.
		// The time left is then the time to copy these.
		if copied := last.end - first.end; copied >= max(first.lag, lag)*keepsUpFactor {
			shrinks = float64(copied) / seconds
		}
	}
	if out.Lag == nil || out.Problem != "" { // The time left is unknown.
		return out
	}
	switch {
	case lag == 0:
		out.SecondsLeft = new(0.0)
	case shrinks > 0:
		out.SecondsLeft = new(float64(lag) / shrinks)
	}
	return out
}

// openTransaction describes the first partition that a transaction on the source holds up, if there is one.
func (t *tracker) openTransaction(list []migrate.Progress) string {
	for i, p := range list[:min(len(list), len(t.partitions))] {
		if p.End >= p.SourceStable && p.End < p.SourceEnd && time.Since(t.partitions[i].advanced) >= openTooLong {
			return fmt.Sprintf("partition %d: waiting for an open transaction on the source, at offset %d", i, p.SourceStable)
		}
	}
	return ""
}

// stopDiverged stops the copies that a volume reports as diverged.
func (m *Manager) stopDiverged(cs copies, r reports) error {
	for key := range filter(cs, r.showsRestore).bySource() {
		if err := m.stopRestored(m.sources()[key].ClusterID); err != nil {
			return err
		}
	}
	return m.stop(cs, func(c topicCopy) stopReason { return summarize(r.of(c)).diverged })
}

// recordProgress stores the facts that must survive a restart: that a copy has diverged, and the ends of the source.
// Each write goes to all brokers, so the ends are stored rarely, and then for all topics in one step.
func (m *Manager) recordProgress(active copies, r reports) error {
	copying := active.in(migrate.Copying)
	err := errors.Join(m.recordTombstones(active, r), m.stopDiverged(copying, r))
	for _, c := range copying {
		known := m.lastKnown(c)
		newer := known.at.Sub(c.Contact)
		lost := time.Since(known.at) > staleAfter
		if (lost && newer > 0) || (known.end != c.SourceEnd && newer > storeInterval) {
			return errors.Join(err, m.updateCopying(copying, func(c *topicCopy) {
				m.lastKnown(*c).storeIn(&c.Record)
				c.CompleteUntil = m.completeUntil(*c)
			}))
		}
	}
	return errors.Join(err, m.storeCompleteTimes(copying.standbys()))
}

// storeCompleteTimes keeps the stored times of standbys within completeInterval of the true ones, also if a topic is
// idle, or has just caught up after an outage. A restarted standby reports the stored time until it has caught up
// again, and an open transaction on the source delays that.
func (m *Manager) storeCompleteTimes(standbys copies) error {
	var soon copies // They share the write.
	due := false
	for _, c := range standbys {
		unstored := m.completeUntil(c).Sub(c.CompleteUntil)
		due = due || unstored > completeInterval
		if unstored > completeInterval/2 {
			soon = append(soon, c)
		}
	}
	if !due {
		return nil
	}
	return m.updateCopying(soon, func(c *topicCopy) { c.CompleteUntil = m.completeUntil(*c) })
}

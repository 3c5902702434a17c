package lag

import (
	"math"

	"ottla/internal/coordination/coordinator"
	"ottla/internal/coordination/group"
	"ottla/internal/protocol/backlog"
	"ottla/internal/storage/partition"
)

// This file only computes. All times and durations are in milliseconds.

const (
	// abandonedMillis is the time without members and commits after which a group is abandoned.
	abandonedMillis = 7 * 24 * 3_600_000
	// The time after which an unreadable record is tried again doubles between these bounds. The first is short,
	// because the store may have failed only once. OttlaGroupStalled and OttlaGroupNearRetention tolerate a gap of
	// three minutes in their series, so one failure does not reset these alerts.
	rereadMillisMin = 2 * 60_000
	rereadMillisMax = 3_600_000
	// lingerMillis is how long a topic without offsets is measured after its subscribers have left. It covers the
	// pauses of a consumer that crashes at its first record, which Kubernetes extends to five minutes.
	lingerMillis = 10 * 60_000
	// A partition's growth is measured over one to two windows. A window is a part of the age of the unread records,
	// so that a slow topic has a steady rate, and one that was filled at once is soon idle.
	growthWindowMin     = 5 * 60_000
	growthWindowsPerAge = 16
	// urgentShare is the part of the retention below which the time left raises an alert.
	urgentShare = 0.25
	// secondsMax keeps absurd settings and timestamps from overflowing.
	secondsMax = 1 << 50
	// unknown is the value of a lag or an age that could not be measured.
	unknown = -1
)

// partitionState is the part of a measurement that the next one needs.
type partitionState struct {
	measured bool  // whether the lag has ever been known
	position int64 // as in Probe
	isOrigin bool  // The group has no commit, and position is where its lag is counted from.
	progress int64 // It changes when the group finishes any record.
	// stalledSince is when unread records were first seen at this progress, or 0.
	stalledSince int64
	rereadAt     int64
	rereadPause  int64 // the time between the last failure and rereadAt
	next         partition.Search
	older, newer endSample
	pace         pace
}

// endSample is the end of a log at a time.
type endSample struct{ at, end int64 }

// continues reports whether s can be compared with an earlier sample: that exists, and neither the clock nor the log
// has gone back since.
func (s endSample) continues(earlier endSample) bool {
	return earlier.at != 0 && s.at >= earlier.at && s.end >= earlier.end
}

// topicState is like partitionState, for a topic.
type topicState struct {
	id         [16]byte
	partitions []partitionState
	// subscribedAt is when members were last seen to subscribe, or 0 if the group has an offset in the topic.
	subscribedAt int64
}

// groupState is like partitionState, for a group. It is not modified after its measurement.
type groupState struct {
	// used is the time of the last commit. A share group stores none, so for it this is the last evidence of work.
	used int64
	// advanced is when used was last seen to change.
	advanced   int64
	hadMembers bool
	topics     map[string]topicState
}

// partitions returns a copy of the states of a topic's partitions. g may be nil.
func (g *groupState) partitions(t *coordinator.TopicPositions) []partitionState {
	states := make([]partitionState, len(t.Partitions))
	if g != nil && g.topics[t.Name].id == t.ID {
		copy(states, g.topics[t.Name].partitions)
	}
	return states
}

// lingering returns the topics without offsets that the group had recently subscribed to. g may be nil.
func (g *groupState) lingering(now int64) (topics []group.TopicInfo) {
	if g == nil {
		return nil
	}
	for name, t := range g.topics {
		if t.subscribedAt != 0 && now-t.subscribedAt < lingerMillis {
			topics = append(topics, group.TopicInfo{Name: name, ID: t.id, Partitions: int32(len(t.partitions))})
		}
	}
	return topics
}

// measurement is the measurement of one group. Its probes are sent between newMeasurement and finish.
type measurement struct {
	name      string
	positions *coordinator.Positions
	before    *groupState // nil for the first measurement
	state     *groupState
	queries   []Query // for each topic
}

// newMeasurement prepares a probe for each partition of a group. It copies the states of before, which may be nil.
func newMeasurement(now int64, name string, positions *coordinator.Positions, before *groupState) *measurement {
	m := &measurement{name: name, positions: positions, before: before}
	m.state = &groupState{topics: make(map[string]topicState, len(positions.Topics))}
	for i := range positions.Topics {
		t := &positions.Topics[i]
		states := before.partitions(t)
		q := Query{Topic: t.ID, Probes: make(Probes, len(states))}
		if positions.Share {
			q.Share = []byte(name)
		}
		began := positions.Began(t)
		for index := range states {
			p := &q.Probes[index]
			p.Index = int32(index)
			p.Position = t.Partitions[index].Offset
			states[index].prepare(now, p, began, positions.Share)
		}
		state := topicState{id: t.ID, partitions: states}
		// A changelog must not linger: without members, nothing shows that it is one, and it would count as stalled.
		if t.Uncommitted && positions.SubscriptionKnown && !t.FaustChangelog {
			state.subscribedAt = now
		} else if t.Uncommitted && before != nil {
			state.subscribedAt = before.topics[t.Name].subscribedAt
		}
		m.state.topics[t.Name] = state
		m.queries = append(m.queries, q)
	}
	return m
}

// prepare completes a probe that has the committed offset as its Position. began is the result of
// coordinator.Positions.Began. See origin.go for partitions without a commit.
func (s *partitionState) prepare(now int64, p *Probe, began int64, isShare bool) {
	p.Next = s.next
	hasCommit := p.Position >= 0
	switch {
	case isShare || hasCommit:
		s.isOrigin = false
	case s.isOrigin:
		p.Position = s.position
	default:
		p.Since = began
	}
	// After a failed read, the log is not read again before rereadAt, unless the position is known to have changed.
	// The start offset of a share group, and an origin that is still sought, arrive only with the response.
	positionKnown := !isShare && p.Since <= 0
	hasMoved := positionKnown && p.Position != s.position
	p.KeepClosed = now < s.rereadAt && !hasMoved
}

// finish computes the figures, except for lost records. started is when the tracker started.
func (m *measurement) finish(now, started int64) *backlog.Report {
	g := m.positions
	state := m.state
	r := &backlog.Report{Topics: make([]backlog.Topic, len(g.Topics))}
	sums := make([]*topicSum, len(g.Topics))
	for i := range g.Topics {
		sums[i] = m.measureTopic(now, i)
		r.Topics[i] = sums[i].topic(g.Topics[i].Name, g.Topics[i].Unsubscribed)
		addExpiry(&r.Topics[i], now, g.Topics[i].Partitions)
		r.Topics[i].FaustChangelog = g.Topics[i].FaustChangelog
	}
	state.used = lastUsed(now, started, g, sums)
	state.hadMembers = g.Members > 0
	if m.before != nil {
		state.used = max(state.used, m.before.used)
		state.advanced = m.before.advanced
		if state.used > m.before.used {
			state.advanced = now
		}
	}
	r.Abandoned = g.Members == 0 && now-state.used >= abandonedMillis
	return r
}

// lastUsed returns the latest time at which one measurement shows a group to have been in use. That is its last commit.
// A share group stores no such time, so its members and its progress are the evidence.
func lastUsed(now, started int64, g *coordinator.Positions, sums []*topicSum) int64 {
	if !g.Share {
		return g.Committed
	}
	if g.Members > 0 {
		return now
	}
	used := g.Committed // when its partitions were last assigned
	if used == 0 {
		used = started
	}
	for _, sum := range sums {
		// A first measurement cannot show progress. But the group has finished all records before its oldest unfinished
		// one, so it counts as used until that arrived. This does not hold if retention has deleted them instead.
		ageShowsUse := sum.first && sum.deleted == 0 && sum.age > 0
		if sum.moved {
			used = now
		} else if ageShowsUse {
			used = max(used, now-sum.age)
		}
	}
	return used
}

// measureTopic applies the responses for the i-th topic to its partitions' states, and combines their figures.
func (m *measurement) measureTopic(now int64, i int) *topicSum {
	t := &m.positions.Topics[i]
	probes := m.queries[i].Probes
	states := m.state.topics[t.Name].partitions
	sum := &topicSum{partitions: make([]backlog.Partition, len(probes))}
	began := m.positions.Began(t)
	for index := range probes {
		var f figures
		if m.positions.Share || t.Partitions[index].Offset >= 0 {
			f = states[index].measure(now, &probes[index], t.Partitions[index].Committed, m.positions.Share)
		} else {
			f = states[index].measureUncommitted(now, &probes[index], began)
		}
		if t.FaustChangelog && f.origin != nil { // The workers wrote these records, so none of them counts as unread.
			f.origin = new(probes[index].End)
			f.stalled = 0
		}
		// Members that have committed nothing in a topic may store their offsets elsewhere. They may then have read
		// its records, so no lag is reported unless the partition is empty.
		mayHaveRecords := f.lag != 0 || f.uncounted > 0
		if t.Uncommitted && mayHaveRecords {
			f = figures{lag: unknown, age: unknown, stalled: f.stalled, origin: f.origin}
		}
		sum.add(index, f)
	}
	return sum
}

// figures describe the backlog of one partition.
type figures struct {
	lag, age         int64 // either may be unknown
	stalled, deleted int64
	deadline         deadline
	// deadlineUnknown is set if retention may come earlier than deadline says.
	deadlineUnknown bool
	first, moved    bool // whether this is the first known lag, and whether the group has made progress
	keepsUp         bool
	// origin is set if the lag does not count from a commit. uncounted is the number of offsets before it.
	origin    *int64
	uncounted int64
}

// isLagKnown reports whether the lag may be shown. It is a lower bound if offsets are uncounted, so 0 means nothing.
func (f *figures) isLagKnown() bool { return f.lag > 0 || (f.lag == 0 && f.uncounted == 0) }

// deadline is the time left, as a part of a retention. The zero value means never.
type deadline struct {
	applies         bool
	left, retention float64
}

func (d deadline) isUrgent() bool { return d.applies && d.left < d.retention*urgentShare }

// worse returns the deadline that needs attention first. A short retention must not hide an urgent deadline.
func worse(a, b deadline) deadline {
	if !b.applies {
		return a
	}
	if !a.applies {
		return b
	}
	if a.isUrgent() != b.isUrgent() {
		if a.isUrgent() {
			return a
		}
		return b
	}
	if b.left < a.left {
		return b
	}
	return a
}

// postponeRead doubles the pause after a failed read.
func (s *partitionState) postponeRead(now int64) {
	s.rereadPause = min(max(2*s.rereadPause, rereadMillisMin), rereadMillisMax)
	s.rereadAt = now + s.rereadPause
}

// measure updates the state with the response to its probe. committed is the time of the position's commit, or 0.
func (s *partitionState) measure(now int64, p *Probe, committed int64, isShare bool) figures {
	f := figures{lag: unknown, age: unknown, deadlineUnknown: true}
	if p.Outcome == Unavailable {
		return f
	}
	s.noteRead(now, p)
	f.deleted = p.deletedUnread()
	f.lag = p.lag(isShare, now < s.rereadAt)
	if f.lag == unknown {
		return f
	}
	f.first, f.moved = s.noteProgress(p)
	rate, hasRate := s.growth(now, p)
	if f.lag == 0 {
		s.stalledSince = 0
		f.age = 0
		f.deadlineUnknown = false
		f.keepsUp = s.pace.update(now, p, f)
		return f
	}
	if p.hasNextTime() {
		f.age = max(now-p.Next.Timestamp, 0)
	}
	f.stalled = s.noteStall(now, p, committed, f.first)
	if s.isOrigin { // There is no position that retention could reach.
		f.deadlineUnknown = false
	} else if p.Next.Found {
		f.deadline, f.deadlineUnknown = p.deadline(now, rate, hasRate)
	}
	f.keepsUp = s.pace.update(now, p, f)
	return f
}

// noteRead keeps the result of the search for the next record, and postpones the next read if this one has failed.
func (s *partitionState) noteRead(now int64, p *Probe) {
	if p.Position != s.position { // Earlier failures were at another record.
		s.rereadAt = 0
		s.rereadPause = 0
	}
	if p.Outcome == Unreadable {
		s.postponeRead(now)
	}
	s.position = p.Position
	s.next = p.Next
}

// noteProgress reports whether this is the first known lag, and whether the group has finished a record since the last.
func (s *partitionState) noteProgress(p *Probe) (first, moved bool) {
	progress := p.Position + p.Finished
	first = !s.measured
	moved = s.measured && progress != s.progress
	if first || moved {
		s.measured = true
		s.progress = progress
		s.stalledSince = 0
	}
	return first, moved
}

// noteStall returns how long a group with unread records has made no progress.
func (s *partitionState) noteStall(now int64, p *Probe, committed int64, isFirst bool) (stalled int64) {
	if s.stalledSince == 0 {
		s.stalledSince = now
		// A stall may predate the first measurement, as after a restart. It then started with the last commit or with
		// the arrival of the next record, whichever was later.
		if isFirst && p.hasNextTime() && committed > 0 {
			s.stalledSince = min(max(committed, p.Next.Timestamp), now)
		}
	}
	return max(now-s.stalledSince, 0)
}

// hasNextTime reports whether the next unread record was found, and has a timestamp.
func (p *Probe) hasNextTime() bool { return p.Next.Found && p.Next.Timestamp >= 0 }

// deletedUnread returns the number of offsets between the position and the start of the log, if they may have had
// records.
func (p *Probe) deletedUnread() int64 {
	// A search has found no record in [Next.From, Next.Offset), which reaches at least to the start of the log.
	knownEmpty := p.Position >= p.Next.From
	if p.Position < 0 || knownEmpty {
		return 0
	}
	return max(p.Start-p.Position, 0)
}

// lag returns the offsets that the group can still read, or unknown. unreadable is set if the search for the next
// record has failed; all offsets up to the end then count.
func (p *Probe) lag(isShare, unreadable bool) int64 {
	switch {
	case p.Position > p.End: // The position is not in this log.
		return unknown
	case !p.Next.Found && p.Next.Offset >= p.End: // The remaining offsets have no record.
		return 0
	case isShare && p.Position < 0: // Its first fetch decides where it starts.
		return unknown
	case p.Next.Found, unreadable:
		return max(p.End-max(p.Position, p.Start)-p.Finished, 0)
	}
	return unknown // The search is incomplete, and the next probe continues it.
}

// growth records the end of the log, and returns the recent offsets per millisecond.
func (s *partitionState) growth(now int64, p *Probe) (rate float64, known bool) {
	window := int64(growthWindowMin)
	sample := endSample{at: now, end: p.End}
	if p.Next.Found && p.Next.Newest > 0 {
		window = max(window, (now-p.Next.Newest)/growthWindowsPerAge)
	}
	switch {
	case !sample.continues(s.newer):
		s.older = sample
		s.newer = sample
	case now-s.newer.at >= window:
		s.older = s.newer
		s.newer = sample
	}
	if now == s.older.at {
		return 0, false
	}
	return float64(p.End-s.older.end) / float64(now-s.older.at), true
}

// deadline returns when retention by time or by size deletes the next record. rate and hasRate are the results of
// partitionState.growth. isUnknown is set if that may happen earlier.
func (p *Probe) deadline(now int64, rate float64, hasRate bool) (d deadline, isUnknown bool) {
	newest := p.Next.Newest
	if p.Next.ByBatch {
		newest = p.Next.Timestamp
	}
	age := float64(now) - float64(newest)
	if p.RetentionMillis >= 0 {
		isUnknown = newest < 0 // Retention then uses the time of the file.
		retention := float64(p.RetentionMillis)
		d = deadline{applies: !isUnknown, left: max(retention-age, 0), retention: retention}
	}
	if p.RetentionBytes < 0 {
		return d, isUnknown // The size of the log is unlimited.
	}
	bytesPerMilli := rate * float64(p.BytesPerOffset)
	switch {
	case p.BytesAfter >= p.RetentionBytes:
		d = worse(d, deadline{applies: true, retention: max(age, 1)})
	case !hasRate:
		isUnknown = true
	case bytesPerMilli > 0:
		left := float64(p.RetentionBytes-p.BytesAfter) / bytesPerMilli
		lifetime := float64(p.RetentionBytes) / bytesPerMilli
		if !d.applies || left < d.left { // Only the limit that comes first deletes the record.
			d = deadline{applies: true, left: left, retention: lifetime}
		}
	}
	return d, isUnknown
}

// topicSum combines the figures of partitions.
type topicSum struct {
	figures
	lagUnknown, ageUnknown bool
	behind                 bool // The group does not keep up in some partition.
	partitions             []backlog.Partition
}

func (s *topicSum) add(index int, f figures) {
	s.partitions[index] = backlog.Partition{Index: int32(index), Deleted: f.deleted, CountedFrom: f.origin}
	if f.isLagKnown() {
		s.partitions[index].Lag = new(f.lag)
		s.lag = saturatingSum(s.lag, f.lag)
	}
	if f.lag > 0 {
		s.partitions[index].StalledSeconds = new(f.stalled / 1000)
	}
	if f.lag > 0 && f.age != unknown {
		s.partitions[index].AgeSeconds = new(f.age / 1000)
	}
	s.uncounted = saturatingSum(s.uncounted, f.uncounted)
	s.behind = s.behind || !f.keepsUp
	s.lagUnknown = s.lagUnknown || f.lag == unknown
	s.ageUnknown = s.ageUnknown || f.age == unknown
	s.age = max(s.age, f.age)
	s.stalled = max(s.stalled, f.stalled)
	s.deleted = saturatingSum(s.deleted, f.deleted)
	s.deadline = worse(s.deadline, f.deadline)
	s.deadlineUnknown = s.deadlineUnknown || f.deadlineUnknown
	s.first = s.first || f.first
	s.moved = s.moved || f.moved
}

// saturatingSum adds n to a sum that is not negative, and stops at the largest int64.
func saturatingSum(sum, n int64) int64 {
	return sum + min(n, math.MaxInt64-sum)
}

// topic omits the figures that an unknown partition could change, except those that are alarming already.
func (s *topicSum) topic(name string, unsubscribed bool) backlog.Topic {
	t := backlog.Topic{Name: name, Deleted: s.deleted, Partitions: s.partitions}
	t.Unsubscribed = unsubscribed
	t.Uncounted = s.uncounted
	t.KeepsUp = !s.behind
	if !s.lagUnknown && s.isLagKnown() {
		t.Lag = new(s.lag)
	}
	if !s.ageUnknown && s.isLagKnown() {
		t.AgeSeconds = new(s.age / 1000)
	}
	switch {
	case unsubscribed: // The members are not stuck, but have left the topic behind.
		t.StalledSeconds = new(int64(0))
	case !s.lagUnknown, s.stalled >= 1000:
		t.StalledSeconds = new(s.stalled / 1000)
	}
	if s.deadline.isUrgent() || (s.deadline.applies && !s.deadlineUnknown) {
		t.RetentionLeftSeconds = new(int64(min(s.deadline.left/1000, secondsMax)))
		t.RetentionSeconds = new(int64(min(max(math.Ceil(s.deadline.retention/1000), 1), secondsMax)))
	}
	return t
}

package ledger

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/coordination/share"
	"ottla/internal/sim/world"
)

// A queue is a share group on a topic, whose records are its jobs. It makes two promises: a job whose acceptance or
// rejection was confirmed is not delivered again, and no other job is lost. Dead letters add a third: each rejected job
// has one.
//
//	queues.go         the first two promises
//	letters.go        the third
//	queue_client.go   the clients that keep the ledger

// Queue is what the clients know of one share group on one topic. It is safe for concurrent use.
type Queue struct {
	l     *Ledger
	Group string
	Topic *Topic

	// The following fields are guarded by Ledger.Mu.
	earliest      bool // share.auto.offset.reset surely is earliest
	Acks          map[*Record][]*JobAck
	Moves         []*QueueMove
	lastDelivered map[*Record]time.Time // when each job used up its deliveries
	countsSince   time.Time             // the last call of ForgetCounts
	faultsNoted   time.Time             // the last call of NoteFaults
	markers       []*heldMarker
	losses        []int32   // the partitions that a reported loss has covered
	letters       *Topic    // nil if the group has no dead-letter topic
	lettersSince  time.Time // from when it surely has it; zero if that is in doubt
}

// Delivery is an offset that a worker holds.
type Delivery struct {
	Record *Record // nil for a transaction's marker
	offset int64
	count  int16
	Ack    int8
	// fetched is when the request for it was sent. The lock of a job is no older.
	fetched time.Time
}

// JobAck is the acknowledgement of a delivery.
type JobAck struct {
	*Change
	Delivery
	// sentMillis is Sent by the brokers' clock. Ledger.Now runs ahead of that, and may be in the next millisecond.
	sentMillis    int64
	letterSeen    time.Time // when an audit first found its dead letter
	letterExcused bool      // a reported loss covers its dead letter
}

// jobLock is the duration of a lock in QueueSettings.
const jobLock = 5 * time.Second

// deliveriesMax is the limit of deliveries in QueueSettings.
const deliveriesMax = 10

// wasLate reports whether the lock may have expired first. If the start offset has passed the job since, the broker
// confirms the acknowledgement and ignores it, as Kafka does.
func (a *JobAck) wasLate() bool { return a.ended.Sub(a.fetched) >= jobLock }

// heldMarker is the delivery of a transaction's marker. Like a job, it holds the start offset back until it is
// acknowledged.
type heldMarker struct {
	partition int32
	offset    int64
	fetched   time.Time // when the request was sent
	acks      []*Change
}

// StartAnew is the start of a move after which the topic is new to the group, such as the deletion of either.
const StartAnew = -1

// QueueMove is a request that moves start offsets.
type QueueMove struct {
	*Change
	partition int32 // or AllPartitions
	start     int64
	// fetched has the first fetch from each partition after a move with StartAnew. Later jobs must be delivered.
	fetched map[int32]time.Time
}

// AddQueue enters a share group that reads a topic.
func (l *Ledger) AddQueue(group string, topic *Topic) *Queue {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	q := &Queue{l: l, Group: group, Topic: topic, Acks: map[*Record][]*JobAck{}}
	q.lastDelivered = map[*Record]time.Time{}
	l.queues = append(l.queues, q)
	return q
}

// SetEarliest enters whether the group surely has share.auto.offset.reset=earliest.
func (q *Queue) SetEarliest(surely bool) {
	q.l.Mu.Lock()
	defer q.l.Mu.Unlock()
	q.earliest = surely
}

// Move enters a reset or a deletion as part of a change.
func (q *Queue) Move(partition int32, start int64, change *Change) {
	q.l.Mu.Lock()
	defer q.l.Mu.Unlock()
	q.moveLocked(partition, start, change)
}

func (q *Queue) moveLocked(partition int32, start int64, change *Change) {
	q.Moves = append(q.Moves, &QueueMove{change, partition, start, map[int32]time.Time{}})
}

func (m *QueueMove) covers(partition int32) bool {
	return m.partition == AllPartitions || m.partition == partition
}

// mayFollow reports whether the move can have taken effect after another change.
func (m *QueueMove) mayFollow(other *Change) bool {
	return m.MayTakeEffect() && (m.ended.IsZero() || m.ended.After(other.Sent))
}

// jobStates is a set of the states that a job can be in.
type jobStates uint8

const (
	jobOpen     jobStates = 1 << iota // it has yet to be delivered
	jobFinished                       // a worker has accepted or rejected it
	jobSkipped                        // it is below a start offset that the operator chose
)

// stateAfter returns the states in which a move leaves the job at the given offset.
func (q *Queue) stateAfter(m *QueueMove, r *Record, offset int64) jobStates {
	if m.start == StartAnew {
		fetched, has := m.fetched[r.Place.Index]
		if q.earliest || (has && r.Created.After(fetched)) {
			return jobOpen
		}
		return jobOpen | jobSkipped
	}
	switch {
	case offset >= m.start, !m.ended.IsZero() && r.Created.After(m.ended):
		return jobOpen
	case r.HeldAt(m.Sent):
		return jobSkipped
	}
	return jobOpen | jobSkipped
}

// states returns what the job at the given offset can be, once the changes that were confirmed by asOf have happened.
func (q *Queue) states(r *Record, offset int64, asOf time.Time) jobStates {
	held := &Change{}
	states := jobOpen
	moves := slices.DeleteFunc(slices.Clone(q.Moves), func(m *QueueMove) bool { return !m.covers(r.Place.Index) })
	acks := slices.DeleteFunc(slices.Clone(q.Acks[r]), func(a *JobAck) bool {
		return a.Ack == share.Release || a.offset != offset
	})
	for _, m := range moves {
		if m.heldAt(asOf) {
			held = m.Change
			states = q.stateAfter(m, r, offset)
		}
	}
	for _, a := range acks {
		if a.heldAt(asOf) && a.Sent.After(held.Sent) {
			held = a.Change
			states = jobFinished
		}
	}
	for _, m := range moves {
		if m.mayFollow(held) {
			states |= q.stateAfter(m, r, offset)
		}
	}
	for _, a := range acks {
		if a.MayTakeEffect() && a.Sent.After(held.Sent) { // An earlier one has lost its lock.
			states |= jobFinished
		}
	}
	if q.lastDelivered[r].After(held.Sent) {
		states |= jobFinished
	}
	return states
}

// blame returns the rule for a job that must not be in the given state. A refusal may have put it there.
func (q *Queue) blame(r *Record, offset int64, state jobStates, otherwise Rule) Rule {
	for _, m := range slices.Backward(q.Moves) {
		if !m.covers(r.Place.Index) {
			continue
		}
		if m.heldAt(q.l.Now()) {
			break
		}
		if m.Fate == FateRefused && q.stateAfter(m, r, offset)&state != 0 {
			return RuleRefusal
		}
	}
	return otherwise
}

// BlameLast attributes a failure without a fault to the last reset or deletion, if that was refused.
func (q *Queue) BlameLast(err error) error {
	q.l.Mu.Lock()
	defer q.l.Mu.Unlock()
	if err != nil && len(q.Moves) > 0 && q.Moves[len(q.Moves)-1].Fate == FateRefused {
		return RuleRefusal.Broken("group %s is blocked after a refused reset or deletion: %v", q.Group, err)
	}
	return err
}

// fetched enters the success of a fetch that was sent at the given time. The partition then has a start offset.
func (q *Queue) fetched(partition int32, sent time.Time) {
	q.l.Mu.Lock()
	defer q.l.Mu.Unlock()
	for _, m := range q.Moves {
		_, has := m.fetched[partition]
		if !has && m.MayTakeEffect() && !m.ended.IsZero() && m.ended.Before(sent) {
			m.fetched[partition] = q.l.Now()
		}
	}
}

// deliver checks a job in the response to a request that was sent at the given time.
func (q *Queue) deliver(sent time.Time, partition int32, got ConsumedRecord, count int16) (Delivery, error) {
	l := q.l
	l.Mu.Lock()
	defer l.Mu.Unlock()
	_, err := l.checkPresent(Place{q.Topic, partition}, &Consumed{Records: []ConsumedRecord{got}})
	if err != nil {
		return Delivery{}, err
	}
	r := l.Records[got.Number]
	if r.Offset < 0 {
		r.Offset = got.Offset
		r.Stored = l.Now()
	}
	switch {
	case !r.Gone.IsZero() && r.Gone.Before(sent):
		err = RuleReturns.Broken("%v is delivered; it was gone at %s", r, ClockTime(r.Gone))
	case q.states(r, got.Offset, sent)&jobOpen == 0:
		err = q.blame(r, got.Offset, jobOpen, RuleReturns).Broken("%v is delivered after it was finished or skipped", r)
	case count <= q.counted(r, got.Offset, sent):
		err = q.blame(r, got.Offset, jobOpen, RuleVanishes).Broken("the delivery count of %v is back at %d", r, count)
	}
	if count >= deliveriesMax {
		q.lastDelivered[r] = l.Now()
	}
	if err == nil {
		q.countRepetition(r, got.Offset)
	}
	return Delivery{r, got.Offset, count, share.Accept, sent}, err
}

// countRepetition counts the excuse for the delivery of a job that a worker had finished.
func (q *Queue) countRepetition(r *Record, offset int64) {
	acks := q.Acks[r]
	if len(acks) == 0 {
		return
	}
	last := acks[len(acks)-1]
	if last.Fate == FateCommitted && last.Ack != share.Release && last.offset == offset {
		last.excuse.Use()
	}
}

// deliverMarker is like deliver, for a transaction's marker.
func (q *Queue) deliverMarker(sent time.Time, partition int32, offset int64) Delivery {
	q.l.Mu.Lock()
	defer q.l.Mu.Unlock()
	q.markers = append(q.markers, &heldMarker{partition: partition, offset: offset, fetched: sent})
	return Delivery{offset: offset, Ack: share.Gap}
}

// counted returns the job's delivery count at its last confirmed release, unless a move may have cleared it.
func (q *Queue) counted(r *Record, offset int64, asOf time.Time) (count int16) {
	for _, a := range q.Acks[r] {
		cleared := a.Sent.Before(q.countsSince) || slices.ContainsFunc(q.Moves, func(m *QueueMove) bool {
			return m.covers(r.Place.Index) && m.mayFollow(a.Change)
		})
		if a.Ack == share.Release && a.offset == offset && a.heldAt(asOf) && !cleared {
			count = a.count
		}
	}
	return count
}

// ForgetCounts enters the cut-over to a copy, which has no delivery counts: docs/reference/migration.md#share-groups.
// Unlike RewindToStarts, it lets no finished job run again.
func (q *Queue) ForgetCounts() {
	q.l.Mu.Lock()
	defer q.l.Mu.Unlock()
	q.countsSince = q.l.Now()
}

// acknowledge enters acknowledgements of one partition just before they are sent.
func (q *Queue) acknowledge(partition int32, all []Delivery) *Change {
	q.l.Mu.Lock()
	defer q.l.Mu.Unlock()
	change := q.l.sendLocked(world.ToLeader(q.Topic.Name, partition))
	for _, d := range all {
		if d.Record != nil {
			a := &JobAck{Change: change, Delivery: d, sentMillis: time.Now().UnixMilli()}
			q.Acks[d.Record] = append(q.Acks[d.Record], a)
			continue
		}
		for _, m := range q.markers {
			if m.partition == partition && m.offset == d.offset && d.Ack != share.Release {
				m.acks = append(m.acks, change)
			}
		}
	}
	return change
}

var excuseSkippedJob = NewExcuse("a group skips a job from before its first fetch, or one that met a reset",
	"With share.auto.offset.reset=latest it starts at the end, also after the group or the topic was deleted: docs/reference/queues.md.")

// concludeAck enters the response to acknowledgements, which a worker never repeats. The broker checks the session and
// the locks before it changes anything. After other errors the change may be in its memory, or even durable.
func (l *Ledger) concludeAck(change *Change, err error) {
	refusals := []error{errLockLost, kerr.ShareSessionNotFound, kerr.InvalidShareSessionEpoch}
	if slices.ContainsFunc(refusals, func(refusal error) bool { return errors.Is(err, refusal) }) {
		l.Decide(change, FateRefused)
		return
	}
	l.Conclude(change, err)
}

// CheckPassed fails if a job below an offset has yet to be delivered, although the group will never get it.
func (q *Queue) CheckPassed(partition int32, below int64) error {
	q.l.Mu.Lock()
	defer q.l.Mu.Unlock()
	now := q.l.Now()
	for _, r := range q.Topic.Records {
		if r.Place.Index != partition || r.Offset >= below || !r.HeldAt(now) || !r.Gone.IsZero() {
			continue
		}
		if r.removable(now) != "" {
			continue
		}
		switch q.states(r, r.Offset, now) {
		case jobOpen:
			if slices.ContainsFunc(q.Acks[r], func(a *JobAck) bool { return a.Fate == FateRefused }) {
				return RuleRefusal.Broken("group %s has skipped %v after a refused acknowledgement", q.Group, r)
			}
			return q.blame(r, r.Offset, jobSkipped, RuleVanishes).Broken("group %s has lost %v", q.Group, r)
		case jobOpen | jobSkipped:
			excuseSkippedJob.Use()
		}
	}
	return nil
}

// excuse is called for a reported loss, which has already excused the acknowledgements that it covers. A move is stored
// by the coordinator and by the partitions. If either has lost it, the topic may be new to the group.
func (q *Queue) excuse(x ReportedLoss) {
	for index := range q.Topic.Partitions {
		covered := x.Covers(world.ToGroup(q.Group)) || x.Covers(world.ToController()) ||
			x.Covers(world.ToLeader(q.Topic.Name, index))
		if covered {
			q.losses = append(q.losses, index)
		}
		lost := false
		for _, m := range q.Moves {
			if covered && m.covers(index) && m.MayTakeEffect() &&
				(x.includes(m.ended) || x.includes(m.fetched[index])) {
				m.Change = m.asExcused(nil)
				lost = true
			}
		}
		if lost {
			q.moveLocked(index, StartAnew, q.l.sendLocked(world.ToGroup(q.Group)))
		}
	}
	q.excuseLetters(x)
}

var excuseLostShareState = NewExcuse("a share group has no state in a partition after a loss",
	"Its fetches fail, and a reset must cure that: docs/reference/postgres.md#after-a-loss.")

// MayHaveLostState reports whether err is what a fetch gets if a reported loss has taken the state of the partition.
// It counts that excuse.
func (q *Queue) MayHaveLostState(partition int32, err error) bool {
	q.l.Mu.Lock()
	defer q.l.Mu.Unlock()
	lost := errors.Is(err, kerr.UnknownServerError) && slices.Contains(q.losses, partition)
	if lost {
		excuseLostShareState.Use()
	}
	return lost
}

// asExcused returns a copy of a change that a reported loss covers. An outcome that is not known yet needs none.
func (c *Change) asExcused(e *Excuse) *Change {
	if c.ended.IsZero() || c.Excused {
		return c
	}
	return c.excusedCopy(e)
}

var excuseOlderAcks = NewExcuse("a copy lacks the later acknowledgements of jobs",
	"Those jobs run again after a restore or a forced switch: docs/operate/standby.md.")

// rewind enters the return to a copy of the brokers' files.
func (q *Queue) rewind(to time.Time) {
	for _, acks := range q.Acks {
		for _, a := range acks {
			if a.ended.After(to) {
				a.Change = a.asExcused(excuseOlderAcks)
			}
		}
	}
	for _, m := range q.Moves {
		if m.ended.After(to) {
			m.Change = m.asExcused(nil)
		}
		maps.DeleteFunc(m.fetched, func(_ int32, at time.Time) bool { return at.After(to) })
	}
	q.rewindLetters(to)
}

var excuseOnlyStarts = NewExcuse("finished jobs after the first open one run again on a copy",
	"A copy has one start offset for each partition: docs/reference/migration.md#share-groups.")

// RewindToStarts enters the return to a copy that has only the start offsets. The jobs after the first open one of a
// partition may be delivered again, with new counts. The copy keeps a start offset until the source has another.
func (q *Queue) RewindToStarts(to time.Time) {
	q.rewind(to)
	for _, m := range q.Moves {
		if m.start == StartAnew && len(m.fetched) < int(q.Topic.Partitions) {
			m.Change = m.asExcused(nil)
		}
	}
	firstOpen := map[int32]int64{}
	for _, r := range q.Topic.Records {
		waits := slices.ContainsFunc(q.Acks[r], func(a *JobAck) bool {
			return a.Ack == share.Reject && a.letterExcused
		})
		open := q.states(r, r.Offset, to)&jobOpen != 0 || (waits && q.letters != nil)
		first, has := firstOpen[r.Place.Index]
		if open && r.State() != FateAborted && r.Created.Before(to) && (!has || r.Offset < first) {
			firstOpen[r.Place.Index] = r.Offset
		}
	}
	for _, m := range q.markers {
		passed := slices.ContainsFunc(m.acks, func(ack *Change) bool { return ack.heldAt(to) })
		first, has := firstOpen[m.partition]
		if !passed && m.fetched.Before(to) && (!has || m.offset < first) {
			firstOpen[m.partition] = m.offset
		}
	}
	for r, acks := range q.Acks {
		first, has := firstOpen[r.Place.Index]
		for _, a := range acks {
			if a.Ack == share.Release || (has && a.offset >= first) {
				a.Change = a.asExcused(excuseOnlyStarts)
			}
		}
	}
}
